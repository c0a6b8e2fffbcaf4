//! Deletes a bucket.

use cairn_boxed::boxed;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Versioning;
use cairn_wire::metadata::entry::Command;

use crate::{BucketPermit, Service};

impl Service {
    /// Deletes an empty bucket. Older versions and delete markers count as content.
    ///
    /// # Errors
    /// `BucketNotEmpty`, `NoSuchBucket` and `ServiceUnavailable`.
    #[boxed]
    pub async fn delete_bucket(&self, access: &BucketPermit) -> Result<(), S3Error> {
        let bucket = access.bucket();
        let name = bucket.name.as_str();
        // The command makes every voter search for the first object. The search passes all rows
        // that were deleted recently, and it blocks other commands. This query finds most buckets
        // that are not empty without a command.
        let first = wire::ListObjects {
            bucket: bucket.id,
            limit: 1,
            ..Default::default()
        };
        if !self.path.metadata.objects(first).await?.objects.is_empty() {
            return Err(not_empty(bucket));
        }
        if self.unfinished_import(bucket).await?.is_some() {
            let message = "The bucket has objects that are not imported yet.";
            return Err(S3Error::because(Code::BucketNotEmpty, message).with("BucketName", name));
        }
        let session = self.enter().await?;
        let command = Command::DeleteBucket(wire::DeleteBucket {
            name: name.to_owned(),
            bucket: bucket.id,
            origin: None,
        });
        let outcome = session.propose(command).await;
        self.buckets.remove(name);
        match outcome.map_err(S3Error::from) {
            Ok(_) => Ok(()),
            Err(refused) if refused.code() == Code::BucketNotEmpty => Err(not_empty(bucket)),
            Err(refused) => Err(refused.with("BucketName", name)),
        }
    }
}

fn not_empty(bucket: &wire::Bucket) -> S3Error {
    let error = match bucket.versioning() {
        Versioning::None => S3Error::new(Code::BucketNotEmpty),
        // A listing of its objects may be empty.
        Versioning::Enabled | Versioning::Suspended => {
            let message = "The bucket you tried to delete is not empty. You must delete all versions in the bucket.";
            S3Error::because(Code::BucketNotEmpty, message)
        }
    };
    error.with("BucketName", bucket.name.as_str())
}
