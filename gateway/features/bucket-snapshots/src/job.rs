//! The permanent job that carries out the schedules of snapshots.

use cairn_boxed::boxed;
use cairn_job_runner::{AfterRest, Failure, Kind, Step, Tally, Work};
use cairn_objects::{S3Error, Timestamp};
use cairn_service::Service;
use serde_json::Value;

use crate::{JOB_NAME, StoredSchedule};

/// Periods are whole minutes, so the job looks at the schedules when a minute begins.
const MINUTE_MS: u64 = 60_000;

/// The kind of the job.
#[derive(Debug)]
pub struct BucketSnapshotsJob;

#[boxed]
impl Kind for BucketSnapshotsJob {
    fn name(&self) -> &'static str {
        JOB_NAME
    }

    fn is_permanent(&self) -> bool {
        true
    }

    fn is_on_demand(&self) -> bool {
        true
    }

    async fn after_rest(&self, service: &Service, _cursor: &Value) -> Result<AfterRest, S3Error> {
        // The pause ends when the next minute begins.
        let pause_ms = MINUTE_MS - service.clock.wall() % MINUTE_MS;
        let due = StoredSchedule::due(service).await?;
        Ok(AfterRest::work_or_wait(!due.is_empty(), pause_ms))
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        let after: String = work.cursor()?.unwrap_or_default();
        let next_ms = (work.service.clock.wall() / MINUTE_MS + 1) * MINUTE_MS;
        let mut tally = Tally::default();
        let mut due = StoredSchedule::due(work.service).await?;
        due.retain(|schedule| schedule.name() > after.as_str());
        for mut schedule in due {
            match schedule.carry_out(work.service, work.origin).await {
                Ok(()) => tally.objects += 1,
                Err(error) => tally.failures.push(Failure {
                    bucket: schedule.bucket().to_owned(),
                    key: String::new(),
                    version_id: None,
                    error,
                }),
            }
            if !work.goes_on().await {
                return Step::onward(&schedule.name(), tally);
            }
        }
        Step::rest(&"", Timestamp::from_millis(next_ms), tally)
    }
}
