//! Finds the buckets whose rows are incomplete, because some of their objects are still only in the old store.
//!
//! Whatever works on the rows of a whole bucket must wait for the import, refuse the bucket, or report it.

use cairn_boxed::boxed;
use cairn_objects::settings::Kind;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::JobState;

use crate::Service;

impl Service {
    /// Returns the name of the job that is importing a bucket live. The setting of a cancelled import can stay, so the job decides.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn unfinished_import(
        &self,
        bucket: &wire::Bucket,
    ) -> Result<Option<String>, S3Error> {
        let settings = match self.settings(bucket).await {
            Err(gone) if gone.code() == Code::NoSuchBucket => return Ok(None),
            settings => settings?,
        };
        let Some(source) = &settings.import_source else {
            return Ok(None);
        };
        let query = wire::GetJob {
            name: source.job.clone(),
            ..wire::GetJob::default()
        };
        let job = self.path.metadata.job(query).await?.job;
        let is_over = |job: &wire::Job| matches!(job.state(), JobState::Done | JobState::Cancelled);
        Ok(job.filter(|job| !is_over(job)).map(|job| job.name))
    }

    /// Refuses a bucket that is being imported live. `what` needs all of its objects.
    ///
    /// # Errors
    /// `InvalidBucketState`, `ServiceUnavailable`.
    #[boxed]
    pub async fn require_imported(&self, bucket: &wire::Bucket, what: &str) -> Result<(), S3Error> {
        let Some(job) = self.unfinished_import(bucket).await? else {
            return Ok(());
        };
        let message = format!(
            "The bucket is being imported, so {what} would miss the objects that have not arrived. Wait for the job {job}."
        );
        Err(S3Error::because(Code::InvalidBucketState, message))
    }

    /// Returns the names of all buckets that are being imported live.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn importing_buckets(&self) -> Result<Vec<String>, S3Error> {
        let (mut names, mut after) = (Vec::new(), 0);
        loop {
            let kind = Kind::ImportSource.number();
            let page = self
                .path
                .metadata
                .configured(wire::ListConfigured { kind, after })
                .await?;
            for bucket in page.buckets {
                if self.unfinished_import(&bucket).await?.is_some() {
                    names.push(bucket.name);
                }
            }
            if page.next == 0 {
                return Ok(names);
            }
            after = page.next;
        }
    }
}
