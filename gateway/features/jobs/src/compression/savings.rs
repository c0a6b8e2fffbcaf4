//! What compression and deduplication save in the whole store. It follows from counters, so no object is read.

use cairn_api::compression::Savings;
use cairn_api::usage::Usage;
use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_model::quota::QuotaHolder;
use cairn_objects::{Code, S3Error};

use super::buckets::{self, CompressionControl};

/// Nothing counts the bytes that are in the metadata instead of in chunks. So each version is taken to have as many
/// there as it can.
fn least_in_chunks(usage: &Usage) -> u64 {
    usage
        .bytes
        .saturating_sub(usage.versions.saturating_mul(limits::INLINE_LEN_MAX))
}

impl CompressionControl<'_> {
    /// Returns what compression and deduplication save.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn savings(&self) -> Result<Savings, S3Error> {
        let service = self.0.service();
        let mut savings = Savings::default();
        let mut in_chunks: u64 = 0;
        let mut next = Some(String::new());
        while let Some(after) = next {
            let page = service.list_usage(QuotaHolder::Bucket, &after).await?;
            for usage in &page.usages {
                savings.object_bytes = savings.object_bytes.saturating_add(usage.bytes);
                in_chunks = in_chunks.saturating_add(least_in_chunks(usage));
            }
            next = page.next;
        }
        let chunks = service.cluster().read_repair().await?;
        if chunks.counting {
            let why = "The chunks are still being counted after an upgrade.";
            return Err(S3Error::because(Code::ServiceUnavailable, why));
        }
        savings.saved_by_deduplication = in_chunks.saturating_sub(chunks.chunk_bytes);
        savings.saved_by_compression = chunks.saved_bytes;
        let problem = buckets::problem(service).await?;
        for row in buckets::list(service).await? {
            if buckets::exists(service, &row.document).await? {
                savings.buckets.push(row.document.report(problem.clone()));
            }
        }
        savings
            .buckets
            .sort_by(|one, other| one.bucket.cmp(&other.bucket));
        Ok(savings)
    }
}
