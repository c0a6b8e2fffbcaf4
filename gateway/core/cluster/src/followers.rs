//! Measures the data of a storage class that follows `STANDARD`, for the plan of its first coding. The chunk rows do not
//! know such a class, so this lists the versions.

use cairn_model::limits;
use cairn_objects::S3Error;
use cairn_objects::storage_class::STANDARD;
use cairn_wire::metadata as wire;

use crate::ClusterControl;

/// The pages of versions after which the listing ends, because an operator waits for the plan.
const PAGES_MAX: u32 = 500;

/// The lengths of the versions that were listed, without those that the metadata stores.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Followers {
    /// Of the class.
    pub(super) class_bytes: u64,
    /// Of all classes that have the coding of `STANDARD`.
    pub(super) all_bytes: u64,
}

impl ClusterControl<'_> {
    /// Lists nothing for a class that has a coding.
    pub(super) async fn list_followers(&self, class: &str) -> Result<Followers, S3Error> {
        let metadata = &self.path.metadata;
        let cluster = self.read_cluster().await?;
        let pools = cluster.pool_set();
        let mut found = Followers::default();
        if pools.ruling(class) == class {
            return Ok(found);
        }
        let mut buckets = wire::ListUsage {
            limit: 1,
            ..wire::ListUsage::default()
        };
        let mut versions = None;
        for _ in 0..PAGES_MAX {
            if versions.is_none() {
                versions = self.next_bucket(&mut buckets).await?;
            }
            let Some(query) = versions.take() else {
                break;
            };
            let page = metadata.versions(query.clone()).await?;
            for listed in &page.versions {
                let named = listed.storage_class.as_str();
                if listed.length > limits::INLINE_LEN_MAX && pools.ruling(named) == STANDARD {
                    found.all_bytes += listed.length;
                    found.class_bytes += if named == class { listed.length } else { 0 };
                }
            }
            versions = page.truncated.then_some(wire::ListVersions {
                after_key: page.next_key,
                after_version: Some(page.next_version),
                ..query
            });
        }
        Ok(found)
    }

    /// Moves to the next bucket, and returns the query for its first versions.
    async fn next_bucket(
        &self,
        buckets: &mut wire::ListUsage,
    ) -> Result<Option<wire::ListVersions>, S3Error> {
        let metadata = &self.path.metadata;
        loop {
            let Some(next) = metadata.usages(buckets.clone()).await?.usages.pop() else {
                return Ok(None);
            };
            buckets.after.clone_from(&next.name);
            let asked = wire::GetBucket {
                name: next.name,
                known_settings: None,
            };
            let mut found = metadata.bucket(asked).await?;
            if let Some(bucket) = found.buckets.pop() {
                return Ok(Some(wire::ListVersions {
                    bucket: bucket.id,
                    limit: limits::LIST_KEYS_MAX,
                    ..wire::ListVersions::default()
                }));
            }
        }
    }
}
