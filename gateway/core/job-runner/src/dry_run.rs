//! Dry runs: the steps of a job, without a row and without changes.
//!
//! Each request does one step, and the caller brings the cursor for the next. So the code that does the work also says what
//! it would do, and the result has no limit.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::window::Window;
use cairn_identity::Origin;
use cairn_model::limits;
use cairn_objects::{ObjectKey, S3Error, Timestamp};
use cairn_service::Service;
use cairn_service::usage::PlannedUsage;
use cairn_wire::metadata as wire;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::{Mutex, mpsc};

use super::kind::{Next, SharedWork, Submission, Tally};
use super::pace::Pace;
use super::{JobError, Jobs, tuning};

/// What a step of a dry run has instead of the row of a job.
#[derive(Debug)]
pub struct DryRun {
    data: Bytes,
    pieces: AtomicU32,
    planned: Mutex<PlannedUsage>,
}

impl DryRun {
    pub(super) fn data(&self, offset: u64) -> Bytes {
        let most = limits::JOB_PAGE_LEN_MAX * limits::JOB_PAGES_PER_ANSWER as usize;
        let start = usize::try_from(offset)
            .unwrap_or(usize::MAX)
            .min(self.data.len());
        self.data.slice(start..self.data.len().min(start + most))
    }

    pub(super) fn goes_on(&self) -> bool {
        self.pieces.fetch_add(1, Ordering::Relaxed) + 1 < tuning::DRY_RUN_PIECES
    }

    /// Pretends to write a copy of `source`.
    ///
    /// # Errors
    /// Those of [`Service::plan_version`].
    #[boxed]
    pub async fn add_version(
        &self,
        service: &Service,
        bucket: &wire::Bucket,
        key: &ObjectKey,
        source: &wire::Object,
    ) -> Result<(), S3Error> {
        let mut planned = self.planned.lock().await;
        service
            .plan_version(bucket, &mut planned, key, source)
            .await
    }
}

/// What the row of a job would say. The caller can change it, but learns nothing that another dry run would not tell.
#[derive(Debug, Serialize, Deserialize)]
struct Position {
    began_ms: u64,
    cursor: Value,
    failed: u64,
    planned: PlannedUsage,
}

impl Position {
    fn first(began_ms: u64) -> Self {
        Self {
            began_ms,
            cursor: Value::Null,
            failed: 0,
            planned: PlannedUsage::default(),
        }
    }
}

/// The result of a step of a dry run.
#[derive(Debug)]
pub struct DryRunStep {
    /// What the job would do.
    pub tally: Tally,
    /// Where the next step begins, if there is one.
    pub next: Option<Value>,
    /// The warning that the submission would get. Only the first step has it.
    pub warning: Option<String>,
}

impl Jobs {
    /// Does a step of a job without changing anything. `after` is `next` of the previous step.
    ///
    /// # Errors
    /// `Invalid` for a kind without a dry run; the errors of the submission and the step.
    #[boxed]
    pub async fn dry_run(
        &self,
        origin: &Origin,
        kind: &str,
        specification: &Value,
        after: Option<Value>,
    ) -> Result<DryRunStep, JobError> {
        let service = self.service();
        let Some(known) = self.kind(kind).filter(|known| known.kind.has_dry_run()) else {
            return Err(JobError::Invalid(format!(
                "jobs of the kind {kind:?} have no dry run"
            )));
        };
        let name = self.name_for(kind);
        self.check_submitter(origin, known.kind.as_ref(), &name)
            .await?;
        let submission = Submission {
            origin,
            specification,
            is_dry_run: true,
        };
        let prepared = known.kind.prepare(service, &submission).await?;
        let mut warning = None;
        let mut position = if let Some(after) = after {
            serde_json::from_value(after)
                .map_err(|error| JobError::Invalid(format!("after: {error}")))?
        } else {
            let stored = Submission {
                specification: &prepared.specification,
                ..submission
            };
            warning = known.kind.warning(service, &stored).await;
            Position::first(service.metadata_time().await?)
        };
        let dry_run = Arc::new(DryRun {
            data: prepared.data,
            pieces: AtomicU32::new(0),
            planned: Mutex::new(position.planned),
        });
        let shared = Arc::new(SharedWork {
            service: Arc::clone(&self.service),
            name,
            origin: origin.clone(),
            submitted: Timestamp::from_millis(position.began_ms),
            is_repeated: false,
            was_interrupted: false,
            troubles: 0,
            counted: 0,
            failed: position.failed,
            dry_run: Some(Arc::clone(&dry_run)),
            window: Window::new(&service.path),
            specification: prepared.specification,
            cursor: position.cursor.take(),
            pace: Pace::new(100, tuning::JOB_STEP, service.clock.as_ref()),
            finished: std::sync::Mutex::default(),
            interims: mpsc::channel(1).0,
        });
        let step = known.kind.step(&shared.work()).await?;
        let next = match step.next {
            Next::Continue(cursor) => {
                position.cursor = cursor;
                let failed = step.tally.failures.len() as u64;
                position.failed = position.failed.saturating_add(failed);
                position.planned = std::mem::take(&mut *dry_run.planned.lock().await);
                Some(serde_json::json!(position))
            }
            Next::Rest { .. } | Next::Done => None,
        };
        Ok(DryRunStep {
            tally: step.tally,
            next,
            warning,
        })
    }
}
