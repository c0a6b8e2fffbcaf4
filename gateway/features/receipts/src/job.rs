//! The job that writes the logs of receipts. Its lease makes one gateway the only writer.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_job_runner::{AfterRest, Kind, Step, Tally, Work};
use cairn_objects::{Code, S3Error, Timestamp};
use cairn_service::Service;
use serde_json::Value;

use crate::{JOB_NAME, ReceiptError, Receipts};

/// How long the job rests before a gateway looks for work again.
const REST_MS: u64 = 1_000;

fn unavailable(error: &ReceiptError) -> S3Error {
    S3Error::because(Code::ServiceUnavailable, error.to_string())
}

/// The kind of the job.
#[derive(Debug)]
pub struct ReceiptsJob(pub Arc<Receipts>);

#[boxed]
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

    async fn after_rest(&self, _service: &Service, _cursor: &Value) -> Result<AfterRest, S3Error> {
        let has_work = self.0.has_work().await;
        let has_work = has_work.map_err(|error| unavailable(&error))?;
        Ok(AfterRest::work_or_wait(has_work, REST_MS))
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        let mut tally = Tally::default();
        while let Some(entries) = self.0.write().await? {
            tally.objects += entries;
            if work.goes_on().await {
                continue;
            }
            let may_rest = self.0.may_rest().await;
            if may_rest.map_err(|error| unavailable(&error))? {
                break;
            }
            return Step::onward(&(), tally);
        }
        let until = Timestamp::from_millis(work.service.clock.wall() + REST_MS);
        Step::rest(&(), until, tally)
    }
}
