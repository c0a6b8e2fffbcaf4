//! Finds the disks of an object, for operators.

use cairn_boxed::boxed;
use cairn_data::shard_census::ShardCensus;
use cairn_objects::{ObjectKey, S3Error};

use super::Version;
use crate::Service;
use crate::access::BucketRequest;

impl Service {
    /// Counts the shards on each disk for a version that the caller may read.
    ///
    /// # Errors
    /// As [`Service::find_object`].
    #[boxed]
    pub async fn object_placement(
        &self,
        request: &BucketRequest<'_>,
        key: &ObjectKey,
        version: Version,
    ) -> Result<ShardCensus, S3Error> {
        let _session = self.enter().await?;
        let (access, found) = self.query_object(request, key, version, 0, false).await?;
        let object = self.present(&access, key, version, found.object).await?;
        Ok(ShardCensus::of_object(&self.path, access.domain(), &object).await?)
    }
}
