//! Reports a live import that cannot finish as a fault, because clients depend on its source until the end.

use std::time::Duration;

use cairn_boxed::boxed;
use cairn_job_runner::{JobOutline, JobStatus};
use cairn_s3::{BucketName, S3Error};
use cairn_service::Service;
use cairn_world::{Fault, FaultKind};

use crate::{Import, Specification};

const CHECK_EVERY: Duration = Duration::from_secs(10);
/// A source that is offline blocks all of its buckets, and each check of a paused import can wait for a timeout.
const REPORTED_MAX: usize = 4;

impl Import {
    /// Updates [`Import::faults`] for as long as the future is polled.
    #[boxed]
    pub async fn watch_blocked(&self, service: &Service) {
        loop {
            // Without the metadata the last result stays, and the readiness check reports the outage.
            if let Ok(faults) = self.blocked(service).await {
                self.faults.set(faults);
            }
            self.clock.sleep(CHECK_EVERY).await;
        }
    }

    /// Describes the first live imports that are blocked.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn blocked(&self, service: &Service) -> Result<Vec<Fault>, S3Error> {
        let jobs = cairn_job_runner::outlines_of_kind(service, "import").await?;
        let mut faults = Vec::new();
        for job in &jobs {
            let Specification { live, to, .. } = Specification::stored(&job.specification)?;
            if live
                && faults.len() < REPORTED_MAX
                && let Some(cause) = self.obstacle(service, job).await
                && is_needed(service, job, &to, &jobs).await?
            {
                faults.push(Fault {
                    kind: FaultKind::Import,
                    part: format!("bucket {to}"),
                    problem: format!(
                        "the import is blocked, and requests for uncopied objects can fail: {}",
                        cause.trim_end_matches('.')
                    ),
                    remedy: format!("Keep the source. Correct the cause, and run `cairn admin job resume {}`. Cancelling the job abandons the uncopied objects", job.name),
                });
            }
        }
        Ok(faults)
    }

    async fn obstacle(&self, service: &Service, job: &JobOutline) -> Option<String> {
        let known = match job.status {
            JobStatus::Done | JobStatus::Cancelled => return None,
            JobStatus::Waiting | JobStatus::Running | JobStatus::Pausing | JobStatus::Failed => {
                return job.error.clone();
            }
            JobStatus::Paused => job.error.clone(),
            JobStatus::Resting => Some(format!(
                "some objects cannot be copied, which `cairn admin job show {} --failures` lists",
                job.name
            )),
        };
        // An idle job does not notice that its source is gone.
        self.check_source(service, &job.name)
            .await
            .err()
            .map(|error| error.message().to_owned())
            .or(known)
    }

    async fn check_source(&self, service: &Service, job: &str) -> Result<(), S3Error> {
        let Some(live) = self.find_live(service, job).await? else {
            return Ok(());
        };
        live.submitter()?;
        live.store.check(&live.from).await
    }
}

/// Returns whether the bucket `to` still depends on a job, or else waits for the job to prepare it.
async fn is_needed(
    service: &Service,
    job: &JobOutline,
    to: &str,
    all: &[JobOutline],
) -> Result<bool, S3Error> {
    let Some(bucket) = service.bucket(&BucketName::parse(to)?).await? else {
        return Ok(false);
    };
    let has_finished_since = |other: &JobOutline| {
        other.status == JobStatus::Done
            && other.submitted > job.submitted
            && other.specification.get("to") == job.specification.get("to")
    };
    Ok(match service.unfinished_import(&bucket).await? {
        Some(linked) => linked == job.name,
        None => !all.iter().any(has_finished_since),
    })
}
