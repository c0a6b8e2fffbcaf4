//! Creates the bucket of a fork. A job copies the objects into it.

use cairn_boxed::boxed;
use cairn_data::error;
use cairn_objects::{BucketName, Code, S3Error};
use cairn_policy::Resource;
use cairn_service::buckets::plain_bucket;
use cairn_wire::metadata::DeleteBucket;
use cairn_wire::metadata::entry::Command;

use crate::BucketSnapshots;

impl BucketSnapshots<'_> {
    /// Creates the bucket `to`, and then awaits `submission`, which starts the copy of a snapshot. If that fails, the
    /// empty bucket is deleted, so that the request can be repeated.
    ///
    /// # Errors
    /// `BucketAlreadyExists`, also for a bucket of the caller, and the errors of `submission`.
    pub async fn fork<T, E: From<S3Error>>(
        &self,
        name: &str,
        to: &BucketName,
        submission: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        self.service.snapshot_id(&self.access, name, "").await?;
        let bucket = self.create_target(to).await?;
        let submitted = submission.await;
        if submitted.is_err() {
            let command = Command::DeleteBucket(DeleteBucket {
                name: to.as_str().to_owned(),
                bucket,
                origin: None,
            });
            // The first error tells the client more than this one could.
            drop(self.service.enter().await?.propose(command).await);
        }
        submitted
    }

    /// Returns a warning if the bucket has a policy, which a fork does not get.
    #[must_use]
    pub fn warning_for_fork(&self, to: &str) -> Option<String> {
        let from = &self.access.bucket().name;
        self.access.settings().policy.is_some().then(|| {
            format!(
                "The fork {to} does not have the bucket policy of {from}, so users that this policy denies may be able to read the fork. Give {to} a policy of its own."
            )
        })
    }

    #[boxed]
    async fn create_target(&self, to: &BucketName) -> Result<u64, S3Error> {
        let origin = self.access.origin();
        self.service.identities.check_own(
            origin,
            "s3:CreateBucket",
            Resource::Bucket(to.as_str()),
        )?;
        // Only the buckets of one account share chunks.
        let owner = if origin.user.is_operator() {
            &self.access.bucket().owner
        } else {
            &origin.user.id
        };
        let view = self
            .service
            .path
            .views
            .get()
            .await
            .map_err(error::of_query)?;
        let mut command = plain_bucket(to, owner, view.blocks_public_access)?;
        if let Command::CreateBucket(create) = &mut command {
            create.is_local = self.access.bucket().is_local;
        }
        match self
            .service
            .enter()
            .await?
            .propose(command)
            .await
            .map_err(error::of_commit)
        {
            Ok(reply) => Ok(reply.number),
            Err(refused) if refused.code() == Code::BucketAlreadyExists => {
                let message = format!("A fork is a new bucket, but {} exists.", to.as_str());
                Err(S3Error::because(refused.code(), message))
            }
            Err(failed) => Err(failed),
        }
    }
}
