//! The background work of the cluster, as jobs that operators can see. Only the movement of data can be paused.
//!
//! | job | the metadata leader |
//! |---|---|
//! | `data-movement` | moves data to new disks and away from leaving ones |
//! | `metadata-audit` | counts all rows of the metadata once a day |
//! | `repair` | rebuilds missing shards |

use cairn_objects::{S3Error, Timestamp};
use cairn_wire::jobs::DATA_MOVEMENT;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::JobState;

use super::Jobs;
use super::info::{JobInfo, JobStatus};
use super::manage::{JobError, Steer};

const AUDIT: &str = "metadata-audit";
const REPAIR: &str = "repair";

/// Returns whether a name is that of background work.
pub(super) fn is_system(name: &str) -> bool {
    [DATA_MOVEMENT, AUDIT, REPAIR].contains(&name)
}

fn running(is_running: bool) -> JobStatus {
    if is_running {
        JobStatus::Running
    } else {
        JobStatus::Resting
    }
}

impl Jobs {
    /// Describes the background work. `jobs` are the rows of all jobs.
    pub(super) async fn system_jobs(&self, jobs: &[wire::Job]) -> Result<Vec<JobInfo>, S3Error> {
        let cluster = self.service.read_cluster().await?;
        let status = self.service.read_status().await?;
        let moving = u64::try_from(cluster.moves.len()).unwrap_or(u64::MAX);
        let is_paused = jobs
            .iter()
            .any(|job| job.name == DATA_MOVEMENT && job.state() == JobState::Paused);
        let movement = JobInfo {
            expected: Some(moving),
            ..JobInfo::of_system(
                DATA_MOVEMENT,
                if is_paused {
                    JobStatus::Paused
                } else {
                    running(moving != 0)
                },
            )
        };
        let work = status.work.unwrap_or_default();
        let repair = JobInfo {
            expected: Some(work.owed),
            ..JobInfo::of_system(REPAIR, running(work.owed != 0 || work.lost_slots != 0))
        };
        let audit = JobInfo::of_system(AUDIT, JobStatus::Resting);
        let audit = match status.mark {
            None => audit,
            Some(last) => JobInfo {
                objects: last.rows,
                failures: last.discrepancies,
                changed: Some(Timestamp::from_millis(last.finished_ms)),
                ..audit
            },
        };
        Ok(vec![movement, audit, repair])
    }

    /// Pauses or resumes the movement of data.
    pub(super) async fn steer_system_job(&self, name: &str, steer: Steer) -> Result<(), JobError> {
        if name != DATA_MOVEMENT || steer == Steer::Cancel {
            let reason =
                "this work protects the data: only data-movement can be paused and resumed";
            return Err(JobError::NotNow(reason));
        }
        self.require_jobs().await?;
        // The row exists once the movement of data was paused for the first time.
        self.create_job(name).await?;
        self.put_job_state(name, steer).await
    }
}
