//! The background work of the cluster, as jobs that operators can see. Only the movement of data can be paused.
//!
//! | job | the metadata leader |
//! |---|---|
//! | `data-movement` | moves data to new disks and away from leaving ones |
//! | `metadata-audit` | counts all rows of the metadata once a day |
//! | `repair` | rebuilds missing shards |

use cairn_api::jobs::Job;
use cairn_api::states::JobState;
use cairn_objects::{S3Error, Timestamp};
use cairn_wire::jobs::DATA_MOVEMENT;
use cairn_wire::metadata as wire;

use super::Jobs;
use super::manage::{JobError, Steer};

const AUDIT: &str = "metadata-audit";
const REPAIR: &str = "repair";

/// Returns whether a name is that of background work.
pub(super) fn is_system(name: &str) -> bool {
    [DATA_MOVEMENT, AUDIT, REPAIR].contains(&name)
}

fn system_job(name: &str, status: JobState) -> Job {
    Job {
        name: name.to_owned(),
        kind: "system".to_owned(),
        status,
        ..Job::default()
    }
}

fn running(is_running: bool) -> JobState {
    if is_running {
        JobState::Running
    } else {
        JobState::Resting
    }
}

/// Describes a job with bytes to go. The leader measures one rate for repair and balancing together.
fn show_running(job: &mut Job, state: &wire::RepairAnswer, ends_in_ms: Option<u64>) {
    job.status = JobState::Running;
    job.bytes_per_second = state.rate as f64;
    job.seconds_left = ends_in_ms.map(|millis| millis.div_ceil(1_000));
    job.problem = state.obstacles.first().cloned();
}

/// Adds the bytes to go to the movement of data.
fn count_movement(job: &mut Job, state: &wire::RepairAnswer) {
    job.bytes_left = Some(state.balance_bytes);
    if state.balance_bytes > 0 {
        show_running(job, state, state.all_ends_in_ms);
    } else if state.repair_bytes > 0 {
        // The slots that move are those of the repair.
        job.status = JobState::Resting;
    }
}

/// Adds the bytes to go to the repair.
fn count_repair(job: &mut Job, state: &wire::RepairAnswer) {
    job.bytes_left = Some(state.repair_bytes.saturating_add(state.waiting_bytes));
    if state.repair_bytes > 0 {
        show_running(job, state, state.repair_ends_in_ms);
    } else if state.waiting_bytes > 0 {
        job.status = JobState::Waiting;
    }
    if state.waiting_bytes > 0 {
        let problem = "shards wait for disks that are offline: `cairn admin repair` says why";
        job.problem = Some(problem.to_owned());
        job.seconds_left = None;
    }
}

/// Shows the rows of a running audit instead of those of the last one.
fn count_audit(job: &mut Job, checks: &[wire::CheckProgress]) {
    if let Some(check) = checks
        .iter()
        .find(|check| check.kind() == wire::CheckKind::Audit)
    {
        job.status = JobState::Running;
        job.objects = check.done;
        job.expected = (check.total != 0).then_some(check.total);
    }
}

impl Jobs {
    /// Describes the background work. `jobs` are the rows of all jobs.
    pub(super) async fn system_jobs(&self, jobs: &[wire::Job]) -> Result<Vec<Job>, S3Error> {
        let cluster = self.service.cluster().read_cluster().await?;
        let status = self.service.cluster().read_status().await?;
        let moving = u64::try_from(cluster.moves.len()).unwrap_or(u64::MAX);
        let is_paused = jobs
            .iter()
            .any(|job| job.name == DATA_MOVEMENT && job.state() == wire::JobState::Paused);
        let state = self.service.cluster().read_repair().await?;
        let counted = Some(state).filter(|state| !state.counting);
        let work = status.work.unwrap_or_default();
        let mut movement = system_job(DATA_MOVEMENT, running(moving != 0));
        let mut repair = system_job(REPAIR, running(work.owed != 0 || work.lost_slots != 0));
        if let Some(state) = &counted {
            count_movement(&mut movement, state);
            count_repair(&mut repair, state);
        } else {
            movement.expected = Some(moving);
            repair.expected = Some(work.owed);
        }
        if is_paused {
            movement.status = JobState::Paused;
            movement.bytes_per_second = 0.0;
            movement.seconds_left = None;
        }
        let audit = system_job(AUDIT, JobState::Resting);
        let mut audit = match status.mark {
            None => audit,
            Some(last) => Job {
                objects: last.rows,
                failures: last.discrepancies,
                changed: Some(Timestamp::from_millis(last.finished_ms).to_iso8601()),
                ..audit
            },
        };
        count_audit(&mut audit, &status.checks);
        Ok(vec![movement, audit, repair])
    }

    /// Pauses or resumes the movement of data.
    pub(super) async fn steer_system_job(&self, name: &str, steer: Steer) -> Result<(), JobError> {
        if name != DATA_MOVEMENT || steer == Steer::Cancel {
            let reason =
                "this work protects the data: only data-movement can be paused and resumed";
            return Err(JobError::NotNow(reason));
        }
        // The row exists once the movement of data was paused for the first time.
        self.create_job(name).await?;
        self.put_job_state(name, steer).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repair_runs_with_its_bytes_or_waits_for_a_disk() {
        let mut state = wire::RepairAnswer {
            repair_bytes: 900,
            rate: 100,
            repair_ends_in_ms: Some(9_000),
            ..Default::default()
        };
        let mut repair = system_job(REPAIR, JobState::Resting);
        count_repair(&mut repair, &state);
        assert_eq!(repair.status, JobState::Running);
        assert_eq!(
            (repair.bytes_left, repair.seconds_left),
            (Some(900), Some(9))
        );
        let mut movement = system_job(DATA_MOVEMENT, JobState::Running);
        count_movement(&mut movement, &state);
        assert_eq!(movement.status, JobState::Resting);

        state.repair_bytes = 0;
        state.waiting_bytes = 70;
        count_repair(&mut repair, &state);
        assert_eq!(repair.status, JobState::Waiting);
        assert_eq!((repair.bytes_left, repair.seconds_left), (Some(70), None));
    }
}
