//! Submits the job that moves a folder, and follows it.

use std::time::Duration;

use cairn_api::jobs::{Job, NewJob};
use cairn_api::routes;
use cairn_api::states::JobState;
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use super::{MoveOrder, MovedFolder, random_text, read};
use crate::{Result, TransferError};

pub(super) const KIND: &str = "move";
/// The pauses between two requests for the state of a job grow, so that a small folder is done soon.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

pub(super) enum JobSubmission {
    Accepted { name: String },
    Denied(TransferError),
}

pub(super) fn new_name() -> String {
    format!("{KIND}-{}", random_text())
}

fn state(job: &Job) -> String {
    match &job.problem {
        Some(problem) => format!("{} ({problem})", job.status),
        None => job.status.to_string(),
    }
}

impl MoveOrder<'_> {
    /// Returns the refusal if the user may not see a job. Such a user would never learn the result.
    pub(super) fn denial_to_follow(&self, name: &str) -> Result<Option<TransferError>> {
        let described = self.store.request(routes::ShowJob::new(name))?;
        Ok((described.status == 403).then(|| described.refusal()))
    }

    pub(super) fn specification(&self) -> Value {
        json!({
            "objects": { "bucket": self.from.bucket, "prefix": self.from.key },
            "to": { "prefix": self.to.key },
            "overwrite": self.overwrites,
        })
    }

    pub(super) fn submit_job(&self) -> Result<JobSubmission> {
        // With a name, a request that is repeated cannot submit a second job.
        let name = new_name();
        if let Some(denial) = self.denial_to_follow(&name)? {
            return Ok(JobSubmission::Denied(denial));
        }
        let job = NewJob {
            kind: KIND.to_owned(),
            name: Some(name.clone()),
            specification: self.specification(),
            ..NewJob::default()
        };
        let answer = self
            .store
            .submit(routes::SubmitJob, &job)
            .map_err(|error| out_of_sight(&name, &error))?;
        match answer.success() {
            Err(error) if error.is_denied() => Ok(JobSubmission::Denied(error)),
            Err(error) if error.what != "JobExists" => {
                Err(TransferError::new("the store refuses the job", error))
            }
            _ => Ok(JobSubmission::Accepted { name }),
        }
    }

    pub(super) fn follow_job(&self, name: &str) -> Result<MovedFolder> {
        let output = self.store.output;
        let job = self
            .wait_for_job(name)
            .map_err(|error| out_of_sight(name, &error))?;
        if job.failures > 0
            && let Err(error) = self.report_failures(name)
        {
            output.note(&format!("the failures of {name} cannot be read: {error}"));
        }
        if job.undercounted {
            output.note(&format!("{name} was interrupted, and may have moved and replaced more objects than it has counted"));
        }
        let problem = (job.status != JobState::Done)
            .then(|| format!("the job {name} has ended as {}", state(&job)));
        Ok(MovedFolder {
            objects: job.objects,
            bytes: job.bytes,
            replaced: job.replaced,
            problems: problem.into_iter().collect(),
            failures: job.failures,
            staying: 0,
        })
    }

    fn wait_for_job(&self, name: &str) -> Result<Job> {
        let output = self.store.output;
        let mut pause = PAUSE_MIN;
        let mut was_paused = false;
        loop {
            let job: Job = read(self.store.request(routes::ShowJob::new(name))?)?;
            output.status(&format!(
                "{}: {} moved, {} skipped, {} failed",
                state(&job),
                job.objects,
                job.skipped,
                job.failures
            ));
            if job.ended.is_some() {
                return Ok(job);
            }
            let is_paused = job.status == JobState::Paused;
            if is_paused && !was_paused {
                output.note(&format!(
                    "the job is paused until `cairn admin job resume {name}`"
                ));
            }
            was_paused = is_paused;
            std::thread::sleep(pause);
            pause = PAUSE_MAX.min(pause * 2);
        }
    }

    fn report_failures(&self, name: &str) -> Result<()> {
        let report = self
            .store
            .request(routes::JobFailures::new(name))?
            .success()?;
        for line in String::from_utf8_lossy(&report.body).lines().skip(1) {
            // Keys are percent-encoded, so only the message can have a comma.
            let columns: Vec<_> = line.splitn(5, ',').collect();
            if let [_bucket, key, _version, code, message] = columns.as_slice() {
                let object = self.object(&percent_decode_str(key).decode_utf8_lossy());
                let unquoted = message
                    .strip_prefix('"')
                    .and_then(|rest| rest.strip_suffix('"'));
                let message = unquoted.unwrap_or(message).replace("\"\"", "\"");
                self.store
                    .output
                    .failure(&TransferError::new(object, format!("{code}: {message}")));
            }
        }
        Ok(())
    }
}

fn out_of_sight(name: &str, error: &TransferError) -> TransferError {
    TransferError::new(
        format!("the job may still be running (`cairn admin job show {name}`)"),
        error,
    )
}
