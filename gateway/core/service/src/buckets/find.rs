//! Looks up buckets by name.

use cairn_boxed::boxed;
use cairn_identity::cache;
use cairn_objects::{BucketName, Code, S3Error};
use cairn_rpc::read_index;
use cairn_wire::metadata as wire;

use crate::{BucketAccess, Service};

impl Service {
    /// Returns a bucket by name. It reads the bucket's current row.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn bucket(&self, name: &BucketName) -> Result<Option<wire::Bucket>, S3Error> {
        self.read_bucket(name.as_str()).await
    }

    async fn read_bucket(&self, name: &str) -> Result<Option<wire::Bucket>, S3Error> {
        let begun = read_index::age_from(self.clock.monotonic());
        let query = wire::GetBucket {
            name: name.to_owned(),
            known_settings: None,
        };
        let answer = self.path.metadata.bucket(query).await?;
        self.encryption.learn(&answer);
        let found = answer.buckets.into_iter().next();
        self.buckets.put(name, begun, found.as_ref());
        Ok(found)
    }

    /// Returns a bucket by name. Its row may have been cached for up to a second.
    pub(crate) async fn cached_bucket(
        &self,
        name: &BucketName,
    ) -> Result<Option<wire::Bucket>, S3Error> {
        let now = self.clock.monotonic();
        match self.buckets.get(name.as_str(), now) {
            Some(bucket) => Ok(Some(bucket)),
            None => cache::after_miss(now, self.bucket(name)).await,
        }
    }

    /// Corrects the error of a write after [`Service::open_for_write`], because the cached
    /// row of its bucket may have been outdated. `NoSuchBucket` remains only if the bucket does not
    /// exist now. Otherwise the error becomes `ServiceUnavailable`, and the client can try again.
    #[boxed]
    pub(crate) async fn refused(&self, access: &BucketAccess, refused: S3Error) -> S3Error {
        if refused.code() != Code::NoSuchBucket {
            return refused;
        }
        let name = access.bucket().name.as_str();
        self.buckets.remove(name);
        match self.read_bucket(name).await {
            Ok(None) => refused.with("BucketName", name),
            Ok(Some(_)) => S3Error::new(Code::ServiceUnavailable),
            Err(error) => error,
        }
    }
}
