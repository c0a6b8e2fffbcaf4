//! Binds a job to its buckets. A bucket that is deleted and created again has the same name, but other objects.

use cairn_objects::{Code, S3Error};
use cairn_service::BucketAccess;
use serde::{Deserialize, Serialize};

/// The ID of the bucket with which a job began. A job from below feature level 24 has none.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct BucketBinding(Option<u64>);

impl BucketBinding {
    /// Binds a new job.
    pub(super) fn to(access: &BucketAccess) -> Self {
        Self(Some(access.bucket().id))
    }

    pub(super) fn is_absent(&self) -> bool {
        self.0.is_none()
    }

    /// Refuses a bucket that has only the name of the job's bucket.
    pub(super) fn check(self, access: &BucketAccess) -> Result<(), S3Error> {
        let bucket = access.bucket();
        if self.0.is_none_or(|id| id == bucket.id) {
            return Ok(());
        }
        let message = format!(
            "The bucket {} was deleted and created again after the job was submitted.",
            bucket.name
        );
        Err(S3Error::because(Code::NoSuchBucket, message))
    }
}
