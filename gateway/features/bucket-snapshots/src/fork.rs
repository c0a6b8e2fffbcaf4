//! Creates the bucket of a fork. A job copies the objects into it.

use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_objects::{BucketName, Code, S3Error};
use cairn_policy::Resource;
use cairn_service::buckets::SourceBucket;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{CreateBucket, DeleteBucket, Refusal};

use crate::BucketSnapshots;

impl BucketSnapshots<'_> {
    /// Creates the bucket `to`, and then awaits `submission`, which starts the copy of a snapshot under the name `job`. If
    /// that fails, the empty bucket is deleted, so that the request can be repeated.
    ///
    /// # Errors
    /// `BucketAlreadyExists`, also for a bucket of the caller, `InvalidRequest` if the Deny statements cannot be copied,
    /// `NotImplemented` during an upgrade, and the errors of `submission`.
    pub async fn fork<T, E: From<S3Error>>(
        &self,
        name: &str,
        to: &BucketName,
        job: &str,
        submission: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        self.service.snapshot_id(&self.access, name, "").await?;
        // A gateway of an older release would serve a part of the fork.
        let views = &self.service.path.views;
        views
            .require_level(LEVEL_OF_SAFE_DEFAULTS, "Forks", "this request is refused")
            .await?;
        let bucket = self.create_target(name, to, job).await?;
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

    #[boxed]
    async fn create_target(
        &self,
        snapshot: &str,
        to: &BucketName,
        job: &str,
    ) -> Result<u64, S3Error> {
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
        let alias = self.alias(snapshot).to_string();
        let source = SourceBucket {
            name: &self.access.bucket().name,
            settings: self.access.settings(),
            snapshot: Some(&alias),
        };
        let command = Command::CreateBucket(CreateBucket {
            name: to.as_str().to_owned(),
            owner: owner.clone(),
            settings: self.service.inherited_settings(source, to).await?,
            is_local: self.access.bucket().is_local,
            fork_job: job.to_owned(),
            ..CreateBucket::default()
        });
        let outcome = self.service.enter().await?.propose(command).await;
        let reply = outcome.map_err(|refused| explain(refused, to))?;
        Ok(reply.number)
    }
}

fn explain(refused: CommitError, to: &BucketName) -> S3Error {
    let CommitError::Refused { refusal, detail } = &refused else {
        return refused.into();
    };
    match refusal {
        Refusal::BucketExists => {
            let message = format!("A fork is a new bucket, but {} exists.", to.as_str());
            S3Error::because(Code::BucketAlreadyExists, message)
        }
        Refusal::TooSoon => {
            let message = format!(
                "The site {detail} has not reported feature level {LEVEL_OF_SAFE_DEFAULTS}, so it would serve the fork before it is complete. A site reports that level about 30 seconds after its upgrade."
            );
            S3Error::because(Code::InvalidBucketState, message)
        }
        _ => refused.into(),
    }
}

#[cfg(test)]
mod tests {
    use cairn_fakes::keyspace::cluster::ClusterKey;
    use cairn_service_testing::{TestGateway, new_metadata};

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
            let error = snapshots
                .fork("monday", &to, "job", refused)
                .await
                .unwrap_err();
            assert_eq!(error.code(), code);
            assert_eq!(gateway.service.bucket(&to).await.unwrap().is_some(), exists);
        }
    }

    #[tokio::test]
    async fn a_fork_is_refused_during_an_upgrade() {
        let metadata = new_metadata();
        metadata.change_row(&ClusterKey, |row| row.level = LEVEL_OF_SAFE_DEFAULTS - 1);
        let gateway = TestGateway::over(metadata, 1);
        gateway.create_versioned_bucket("photos").await;
        let root = gateway.root().await;
        let snapshots = BucketSnapshots::open(&gateway.service, &root, "photos", None)
            .await
            .unwrap();
        snapshots.create("monday").await.unwrap();
        let to = BucketName::parse("trial").unwrap();
        let submission = async { Ok::<_, S3Error>(()) };
        let forked = snapshots.fork("monday", &to, "job", submission).await;
        assert_eq!(forked.unwrap_err().code(), Code::NotImplemented);
        assert!(gateway.service.bucket(&to).await.unwrap().is_none());
    }
}
