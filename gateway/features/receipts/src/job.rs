//! The job that writes the logs of receipts. Its lease makes one gateway the only writer.

use std::sync::Arc;

use async_trait::async_trait;
use cairn_job_runner::{Kind, Step, Tally, Work};
use cairn_objects::{S3Error, Timestamp};

use crate::{JOB_NAME, Receipts};

/// How long the job rests while no bucket has a log.
const REST_MS: u64 = 5_000;

/// The kind of the job.
#[derive(Debug)]
pub struct ReceiptsJob(pub Arc<Receipts>);

#[async_trait]
impl Kind for ReceiptsJob {
    fn name(&self) -> &'static str {
        JOB_NAME
    }

    fn is_permanent(&self) -> bool {
        true
    }

    fn is_on_demand(&self) -> bool {
        true
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        let mut tally = Tally::default();
        loop {
            let Some(entries) = self.0.write().await? else {
                let until = Timestamp::from_millis(work.service.clock.wall() + REST_MS);
                return Step::rest(&(), until, tally);
            };
            tally.objects += entries;
            if !work.goes_on().await {
                return Step::onward(&(), tally);
            }
        }
    }
}
