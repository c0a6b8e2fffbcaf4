//! Finds out whether a job reads a snapshot.
//!
//! A job can start between this check and the deletion of the snapshot. So the deletion names the jobs that were checked,
//! and the metadata refuses it if another job is open. A job that is stored after the deletion fails before its first change.

use cairn_model::bucket_snapshot::BucketSnapshotAlias;
use cairn_objects::S3Error;
use cairn_service::Service;
use cairn_wire::metadata::CheckedJobs;
use serde_json::Value;

/// The names and specifications of the active and paused jobs.
pub(crate) struct OpenJobs(Vec<(String, Value)>);

impl OpenJobs {
    pub(crate) async fn list(service: &Service) -> Result<Self, S3Error> {
        cairn_job_runner::open_jobs(service).await.map(Self)
    }

    /// A restore names the bucket and the snapshot. Other jobs name the alias, as their source or as the place of their list.
    pub(crate) fn read(&self, snapshot: BucketSnapshotAlias<'_>) -> bool {
        let alias = snapshot.to_string();
        self.0.iter().any(|(_, specification)| {
            let text = |place| specification.pointer(place).and_then(Value::as_str);
            let bucket = text("/objects/bucket");
            [bucket, text("/objects/list/object/bucket")].contains(&Some(alias.as_str()))
                || bucket == Some(snapshot.bucket) && text("/snapshot") == Some(snapshot.name)
        })
    }

    pub(crate) fn as_checked(&self) -> CheckedJobs {
        CheckedJobs {
            names: self.0.iter().map(|(name, _)| name.clone()).collect(),
        }
    }
}
