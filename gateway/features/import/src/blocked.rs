//! Reports a live import that cannot finish as a fault, because clients depend on its source until the end. What a takeover
//! has left behind is a fault too, because no command has reported it.

use std::time::Duration;

use cairn_api::imports::{Omission, OmissionKind};
use cairn_api::states::JobState;
use cairn_boxed::boxed;
use cairn_job_runner::JobOutline;
use cairn_s3::{BucketName, S3Error};
use cairn_service::Service;
use cairn_world::{Fault, FaultKind};

use crate::{Import, MINIO_VOLUME, Specification, list_omissions};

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
            self.clock.next_round(CHECK_EVERY).await;
        }
    }

    /// Describes the first live imports that are blocked, and the omissions of a takeover.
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
                    remedy: format!("Keep the source. Correct the cause, and run `cairn admin job resume {}`. Cancelling the job with --force abandons the uncopied objects", job.name),
                });
            }
        }
        // Differences include the changes that clients have made since the takeover.
        let is_missing = |entry: &Omission| {
            entry.is_open()
                && entry.source == MINIO_VOLUME
                && entry.kind != OmissionKind::Difference
        };
        let missing = list_omissions(service, &is_missing).await?;
        let (variables, missing): (Vec<_>, Vec<_>) = missing
            .into_iter()
            .partition(|entry| entry.scope == Omission::SCOPE_OF_VARIABLES);
        faults.extend(variables.into_iter().take(REPORTED_MAX).map(|entry| Fault {
            kind: FaultKind::Variable,
            part: entry.name,
            problem: "this setting of MinIO has no effect".to_owned(),
            remedy: format!(
                "{} `cairn admin omission list` shows the entry",
                entry.remedy
            ),
        }));
        let count = missing.len();
        // The names of MinIO's server settings reveal no bucket and no user.
        let settings: String = missing
            .iter()
            .filter(|entry| entry.kind == OmissionKind::Setting && entry.bucket.is_none())
            .map(|entry| format!(", {}", entry.name))
            .take(REPORTED_MAX)
            .collect();
        if count > 0 {
            faults.push(Fault {
                kind: FaultKind::Import,
                part: "MinIO".to_owned(),
                problem: format!("the move from MinIO has left objects, settings or IAM records behind (open omissions: {count}{settings})"),
                remedy: "Keep any files of MinIO. Run `cairn admin omission list`, and repair or accept each entry".to_owned(),
            });
        }
        Ok(faults)
    }

    async fn obstacle(&self, service: &Service, job: &JobOutline) -> Option<String> {
        let known = match job.status {
            JobState::Done | JobState::Cancelled => return None,
            JobState::Waiting
            | JobState::Running
            | JobState::Pausing
            | JobState::Failed
            | JobState::Unrecognized(_) => {
                return job.error.clone();
            }
            JobState::Paused => job.error.clone(),
            JobState::Resting => Some(format!(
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
        let specification = Specification::stored(&live.specification)?;
        let checked = live.store.check(&live.from).await;
        checked.map_err(|error| specification.ask_for_new_keys(&live.store, None, error))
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
        other.status == JobState::Done
            && other.submitted > job.submitted
            && other.specification.get("to") == job.specification.get("to")
    };
    Ok(match service.unfinished_import(&bucket).await? {
        Some(linked) => linked == job.name,
        None => !all.iter().any(has_finished_since),
    })
}
