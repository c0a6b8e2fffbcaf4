//! Lists the buckets of a user.

use cairn_boxed::boxed;
use cairn_identity::User;
use cairn_model::limits::LIST_BUCKETS_MAX;
use cairn_objects::results::ListedBucket;
use cairn_objects::{S3Error, Timestamp};
use cairn_wire::metadata as wire;

use crate::Service;

/// Input of [`Service::list_buckets`].
#[derive(Clone, Debug)]
pub struct ListBuckets<'a> {
    /// The region of the buckets to list. `None` means all regions.
    pub region: Option<&'a str>,
    /// The prefix of the names to list. It is empty for all names.
    pub prefix: String,
    /// The name after which the page begins. It is empty for the first page.
    pub after: String,
    /// The maximum number of buckets in the page.
    pub limit: u32,
}

/// A page of buckets.
#[derive(Clone, Debug, Default)]
pub struct BucketPage {
    /// The buckets, sorted by name.
    pub buckets: Vec<ListedBucket>,
    /// The last name of this page, if another page follows.
    pub next: Option<String>,
}

impl Service {
    /// Lists the buckets of a user. Every user may list their own buckets.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn list_buckets(
        &self,
        user: &User,
        list: ListBuckets<'_>,
    ) -> Result<BucketPage, S3Error> {
        let limit = usize::try_from(list.limit).unwrap_or(usize::MAX);
        let query = wire::ListBuckets {
            owner: user.id.clone(),
            prefix: list.prefix,
            after: list.after,
            // The buckets of a region can be anywhere among the others.
            limit: list.region.map_or(list.limit, |_| LIST_BUCKETS_MAX),
        };
        let answer = self.path.metadata.buckets(query).await?;
        let last = answer.buckets.last().filter(|_| answer.truncated);
        let last = last.map(|bucket| bucket.name.clone());
        let mut buckets: Vec<ListedBucket> = answer
            .buckets
            .into_iter()
            .map(|bucket| ListedBucket {
                region: self.region_of(&bucket).to_owned(),
                name: bucket.name,
                created: Timestamp::from_millis(bucket.created_ms),
            })
            .filter(|bucket| list.region.is_none_or(|region| region == bucket.region))
            .collect();
        let next = if buckets.len() > limit {
            buckets.truncate(limit);
            buckets.last().map(|bucket| bucket.name.clone())
        } else {
            last
        };
        Ok(BucketPage { buckets, next })
    }
}
