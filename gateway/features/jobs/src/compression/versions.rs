//! Compresses the chunks of some versions: short ones side by side, and long ones over several steps.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_data::chunk_reader::ChunkRow;
use cairn_data::compression::PlainChunks;
use cairn_data::{ReadError, error};
use cairn_model::{DomainId, limits};
use cairn_objects::{S3Error, VersionId};
use cairn_service::Service;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::ChangeEvent;
use cairn_wire::metadata::find_version::Which;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

use super::buckets::{BucketState, CompressedBytes};
use crate::rewriter::{ChunkRewriter, DueChunk, RewriteError};
use crate::{Failure, Tally, Work};

/// So many versions of up to `SHORT_LEN` share the waits for the disks. Each needs about 3 MiB of memory.
const AT_ONCE: usize = 8;
const SHORT_LEN: u64 = limits::MIB;

/// A version that may have plain chunks.
#[derive(Debug)]
pub(super) struct DueVersion {
    bucket: u64,
    bucket_name: String,
    key: Bytes,
    version: Bytes,
    is_versioned: bool,
    length: u64,
}

/// How far a long version is done.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct VersionOffset {
    /// In hexadecimal.
    version: String,
    offset: u64,
}

/// What became of some consecutive chunks of a version.
#[derive(Default)]
struct Outcome {
    done: CompressedBytes,
    /// Where the chunks after them begin.
    next: Option<u64>,
    /// Why they have to be tried again.
    trouble: Option<S3Error>,
}

impl DueVersion {
    pub(super) fn of_change(change: &wire::ChangeRecord) -> Option<Self> {
        let is_new = matches!(
            change.event(),
            ChangeEvent::ObjectPut
                | ChangeEvent::ObjectPosted
                | ChangeEvent::ObjectCopied
                | ChangeEvent::UploadCompleted
        );
        (is_new && change.length > limits::INLINE_LEN_MAX).then(|| Self {
            bucket: change.bucket,
            bucket_name: change.bucket_name.clone(),
            key: change.key.clone(),
            version: change.version.clone(),
            is_versioned: change.versioned,
            length: change.length,
        })
    }

    pub(super) fn of_listed(bucket: &BucketState, listed: &wire::ListedVersion) -> Option<Self> {
        (listed.length > limits::INLINE_LEN_MAX).then(|| Self {
            bucket: bucket.id,
            bucket_name: bucket.name.clone(),
            key: listed.key.clone(),
            version: listed.version.clone(),
            is_versioned: listed.versioned,
            length: listed.length,
        })
    }

    async fn compress_from(
        &self,
        service: &Service,
        rewriter: &ChunkRewriter<'_>,
        offset: u64,
    ) -> Outcome {
        let mut outcome = Outcome::default();
        outcome.trouble = self
            .try_to_compress(service, rewriter, offset, &mut outcome)
            .await
            .err();
        outcome
    }

    async fn try_to_compress(
        &self,
        service: &Service,
        rewriter: &ChunkRewriter<'_>,
        offset: u64,
        outcome: &mut Outcome,
    ) -> Result<(), S3Error> {
        let path = &service.path;
        let session = service.enter().await?;
        let version = Some(self.version.clone()).filter(|_| self.is_versioned);
        let query = wire::FindVersion {
            bucket: self.bucket_name.clone(),
            key: self.key.clone(),
            which: Some(Which::Version(version.unwrap_or_default())),
            ..wire::FindVersion::default()
        };
        let found = path
            .metadata
            .find_version(query)
            .await
            .map_err(error::of_query)?;
        // What has replaced this version has a later change of its own.
        let object = found.object.filter(|object| object.version == self.version);
        let Some((bucket, object)) = found.bucket.zip(object) else {
            return Ok(());
        };
        let page = PlainChunks::after(path, DomainId(bucket.domain), &object, offset).await;
        let page = page.map_err(error::of_query)?;
        let view = path.views.get().await.map_err(error::of_query)?;
        for stored in &page.rows {
            let row =
                ChunkRow::read(stored).ok_or_else(|| error::of_read(ReadError::Unavailable))?;
            let length = row.length;
            let chunk = DueChunk::new(&view, row, view.pools.leading_class(stored));
            match rewriter.compress(&session, &chunk).await {
                Ok(Some(stored_len)) => {
                    outcome.done.bytes_before += length;
                    outcome.done.bytes_after += stored_len;
                }
                Ok(None) => {}
                Err(RewriteError::Changed) => {
                    path.views
                        .newer_than(Some(&view))
                        .await
                        .map_err(error::of_query)?;
                    outcome.next = Some(offset);
                    return Ok(());
                }
                // With a disk away, the chunk may be readable later.
                Err(RewriteError::Lost) if path.nodes.missing().is_empty() => {
                    outcome.done.unreadable_chunks += 1;
                }
                Err(error @ (RewriteError::Lost | RewriteError::Failed(_))) => {
                    return Err(error.into());
                }
            }
        }
        outcome.next = page.next;
        Ok(())
    }

    fn unreadable(&self) -> Failure {
        Failure {
            bucket: self.bucket_name.clone(),
            key: String::from_utf8_lossy(&self.key).into_owned(),
            version_id: Some(VersionId::of_row(self.is_versioned, &self.version).to_string()),
            error: error::of_read(ReadError::Unavailable),
        }
    }
}

/// Compresses versions during one step, and counts what it has done.
pub(super) struct VersionCompressor<'a> {
    service: &'a Service,
    rewriter: ChunkRewriter<'a>,
    /// By the id of the bucket.
    pub(super) done: BTreeMap<u64, CompressedBytes>,
    pub(super) tally: Tally,
}

impl<'a> VersionCompressor<'a> {
    pub(super) async fn new(work: &'a Work<'a>) -> Result<Self, S3Error> {
        Ok(Self {
            service: work.service,
            rewriter: ChunkRewriter::with_leftover(work).await?,
            done: BTreeMap::new(),
            tally: Tally::default(),
        })
    }

    /// Works on the entries of a page until the step is over, and returns how many of them are complete. `begun` has the
    /// place in the next one.
    pub(super) async fn compress(
        &mut self,
        page: &[Option<DueVersion>],
        begun: &mut VersionOffset,
    ) -> Result<usize, S3Error> {
        let mut complete = 0;
        loop {
            let batch = next_batch(page, complete);
            let Some(last) = batch.keys().next_back() else {
                return Ok(page.len());
            };
            if self.rewriter.admit().await.is_none() {
                return Ok(complete);
            }
            complete = last + 1;
            let before = std::mem::take(begun);
            let mut calls = Vec::new();
            for due in batch.values() {
                let is_begun = before.version == hex::encode(&due.version);
                let offset = if is_begun { before.offset } else { 0 };
                calls.push(due.compress_from(self.service, &self.rewriter, offset));
            }
            let mut trouble = None;
            for ((&at, due), outcome) in batch.iter().zip(join_all(calls).await) {
                if let Some(offset) = outcome.next.filter(|_| at < complete) {
                    complete = at;
                    let version = hex::encode(&due.version);
                    *begun = VersionOffset { version, offset };
                }
                self.count(due, outcome.done, at < complete);
                trouble = trouble.or(outcome.trouble);
            }
            if let Some(error) = trouble {
                return Err(error);
            }
            if !self.rewriter.goes_on().await {
                return Ok(complete);
            }
        }
    }

    fn count(&mut self, due: &DueVersion, done: CompressedBytes, is_complete: bool) {
        self.done.entry(due.bucket).or_default().add(done);
        self.tally.bytes += done.bytes_before;
        if done.unreadable_chunks > 0 {
            // The report of the job ends with its next rest, which may be seconds away.
            let failure = due.unreadable();
            tracing::error!(bucket = failure.bucket, key = ?failure.key, version = failure.version_id, "a version cannot be read, and is not compressed");
            self.tally.failures.push(failure);
        } else if is_complete {
            self.tally.objects += 1;
        }
    }
}

/// Chooses one long version or some short ones, by their places in the page.
fn next_batch(page: &[Option<DueVersion>], from: usize) -> BTreeMap<usize, &DueVersion> {
    let mut batch = BTreeMap::new();
    let rest = page.iter().enumerate().skip(from);
    for (at, due) in rest
        .filter_map(|(at, due)| Some((at, due.as_ref()?)))
        .take(AT_ONCE)
    {
        let is_long = due.length > SHORT_LEN;
        if batch.is_empty() || !is_long {
            batch.insert(at, due);
        }
        if is_long {
            break;
        }
    }
    batch
}
