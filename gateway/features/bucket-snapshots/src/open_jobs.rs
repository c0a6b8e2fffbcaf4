//! Finds out whether a job reads a snapshot.
//!
//! A job can start between this check and the deletion of the snapshot. So the deletion names the jobs that were checked,
//! and the metadata refuses it if another job is open. A job that is stored after the deletion fails before its first change.

use cairn_job_runner::snapshots_read_by;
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

    pub(crate) fn read(&self, snapshot: BucketSnapshotAlias<'_>) -> bool {
        let alias = snapshot.to_string();
        let mut jobs = self.0.iter();
        jobs.any(|(_, specification)| snapshots_read_by(specification).contains(&alias))
    }

    pub(crate) fn as_checked(&self) -> CheckedJobs {
        CheckedJobs {
            names: self.0.iter().map(|(name, _)| name.clone()).collect(),
        }
    }
}
