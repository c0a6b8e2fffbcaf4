//! Enables and suspends the versioning of a bucket.

use cairn_boxed::boxed;
use cairn_data::error;
use cairn_data::metadata::CommitError;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{Refusal, Versioning};

use crate::{BucketPermit, Service, tuning};

impl Service {
    /// Changes the versioning of a bucket.
    ///
    /// The objects of a bucket from before the feature level of versions are counted first. The leader
    /// does this in the background, and this method waits for a moment.
    ///
    /// # Errors
    /// - `ServiceUnavailable` with the reason while the objects are being counted.
    /// - `InvalidBucketState` if object lock, a replication rule or being a site prevents the suspension.
    /// - `NoSuchBucket`, `ServiceUnavailable`.
    #[boxed]
    pub async fn put_versioning(
        &self,
        access: &BucketPermit,
        versioning: Versioning,
    ) -> Result<(), S3Error> {
        let bucket = access.bucket();
        if bucket.versioning() == versioning {
            return Ok(());
        }
        let command = Command::PutVersioning(wire::PutVersioning {
            bucket: bucket.id,
            versioning: versioning.into(),
            ..Default::default()
        });
        let deadline = self.clock.monotonic() + tuning::COUNTING_PATIENCE;
        loop {
            let outcome = self.enter().await?.propose(command.clone()).await;
            // The cached row has the old revision.
            self.buckets.remove(&bucket.name);
            let Err(refused) = outcome else {
                return Ok(());
            };
            let is_counting = is_refused(&refused, Refusal::TooSoon);
            if !is_counting || self.clock.monotonic() >= deadline {
                let error = explain(refused, bucket);
                return Err(match error.code() {
                    Code::InvalidBucketState => error,
                    _ => error.with("BucketName", bucket.name.as_str()),
                });
            }
            self.clock.sleep(tuning::COUNTING_PAUSE).await;
        }
    }
}

fn is_refused(error: &CommitError, reason: Refusal) -> bool {
    matches!(error, CommitError::Refused { refusal, .. } if *refusal == reason)
}

fn explain(refused: CommitError, bucket: &wire::Bucket) -> S3Error {
    if is_refused(&refused, Refusal::TooSoon) {
        return error::still_counting();
    }
    if is_refused(&refused, Refusal::InUse) {
        let message = "A replication configuration is present on this bucket, so you cannot change the versioning \
                       state. To change the versioning state, first delete the replication configuration.";
        return S3Error::because(Code::InvalidBucketState, message);
    }
    if is_refused(&refused, Refusal::BucketState) && !bucket.object_lock {
        let message = "This cluster is a site, and the versioning of a bucket that sites share cannot be suspended.";
        return S3Error::because(Code::InvalidBucketState, message);
    }
    if is_refused(&refused, Refusal::BucketState) {
        let message = "An Object Lock configuration is present on this bucket, so the versioning state cannot be \
                       changed.";
        return S3Error::because(Code::InvalidBucketState, message);
    }
    S3Error::from(refused)
}
