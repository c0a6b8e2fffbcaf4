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

#[cfg(test)]
mod tests {
    use cairn_service_testing::TestGateway;

    use super::*;

    #[tokio::test]
    async fn a_failed_fork_deletes_only_the_bucket_that_it_has_created() {
        let gateway = TestGateway::new();
        for bucket in ["photos", "taken"] {
            gateway.create_versioned_bucket(bucket).await;
        }
        let root = gateway.root().await;
        let snapshots = BucketSnapshots::open(&gateway.service, &root, "photos", None)
            .await
            .unwrap();
        snapshots.create("monday").await.unwrap();
        for (to, code, exists) in [
            ("new", Code::SlowDown, false),
            ("taken", Code::BucketAlreadyExists, true),
        ] {
            let to = BucketName::parse(to).unwrap();
            let refused = async { Err::<(), _>(S3Error::new(Code::SlowDown)) };
            let error = snapshots.fork("monday", &to, refused).await.unwrap_err();
            assert_eq!(error.code(), code);
            assert_eq!(gateway.service.bucket(&to).await.unwrap().is_some(), exists);
        }
    }
}
