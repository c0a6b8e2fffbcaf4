//! A job that this gateway holds, and the loop of its steps.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use cairn_data::error;
use cairn_data::metadata::CommitError;
use cairn_data::origin::{self, Cause};
use cairn_data::session::Lease;
use cairn_data::window::Window;
use cairn_identity::Origin;
use cairn_objects::{Code, S3Error, Timestamp};
use cairn_service::Service;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{JobState, Refusal};
use tokio::sync::mpsc;

use super::kind::{Kind, Next, SharedWork, Step};
use super::manage::clean_up;
use super::metrics::Metrics;
use super::pace::Pace;
use super::progress::{self, Order, Progress};
use super::report::{self, Report};
use super::submitter::{self, Cluster, KeyRule, Standing};
use super::{pages, rows, tuning};

const LOG_TARGET: &str = "cairn_jobs::held";

/// A job that the newest session of this gateway holds.
pub(super) struct Held<'a> {
    pub(super) service: &'a Arc<Service>,
    pub(super) kind: &'a dyn Kind,
    pub(super) metrics: &'a Metrics,
    pub(super) name: String,
    pub(super) submitted: Timestamp,
    pub(super) order: Order,
    pub(super) progress: Progress,
    pub(super) report: Report,
    pub(super) lease: Arc<Lease>,
    /// How often the next step has failed in a row.
    pub(super) troubles: u32,
}

/// Why a step has no result.
enum Stopped {
    /// The job has to be left: another gateway may have it.
    Left,
    /// The job was paused or cancelled during a long step.
    Steered,
    /// No access key of the submitter lets the job work, for this reason.
    Locked(String),
    /// The step has failed.
    Failed(S3Error),
}

impl From<S3Error> for Stopped {
    fn from(error: S3Error) -> Self {
        Self::Failed(error)
    }
}

/// Returns whether trying again would fail in the same way.
fn is_final(error: &S3Error) -> bool {
    error.status() < 500 || error.status() == 501
}

impl Held<'_> {
    /// Works on the job until it ends, rests, is paused or belongs to another gateway.
    pub(super) async fn work(mut self) {
        loop {
            let goes_on = match self.turn().await {
                Ok(goes_on) => {
                    self.troubles = 0;
                    goes_on
                }
                Err(Stopped::Left) => false,
                Err(Stopped::Steered) => {
                    self.progress.is_partial = true;
                    self.store_progress(wire::StepJob::default()).await
                }
                Err(Stopped::Locked(reason)) => self.pause(reason).await,
                Err(Stopped::Failed(error)) if is_final(&error) => self.fail(&error).await,
                Err(Stopped::Failed(error)) => self.wait_after(&error).await,
            };
            if !goes_on {
                return self.clean_up().await;
            }
        }
    }

    /// Removes what the last step has left unfinished if the job was cancelled.
    async fn clean_up(&self) {
        let row = rows::one(self.service, &self.name).await;
        if matches!(row, Ok(Some(job)) if job.state() == JobState::Cancelled) {
            clean_up(self.service, self.kind, &self.name, &self.order).await;
        }
    }

    /// Does the next thing that the job needs. Returns whether the job goes on here.
    async fn turn(&mut self) -> Result<bool, Stopped> {
        if self.progress.is_incomplete {
            let message =
                "The gateway was lost before it had stored the whole job. Submit it again.";
            return Err(S3Error::because(Code::InvalidRequest, message).into());
        }
        if self.kind.waits_for_clock()
            && let Err(error) = self.service.require_followed_clock().await
        {
            // This is no failed step: some kinds give up after a few of those.
            let earlier = self.progress.problem.replace(error.to_string());
            let goes_on = self.store_progress(wire::StepJob::default()).await;
            self.service.clock.sleep(tuning::JOBS_EVERY).await;
            self.progress.problem = earlier;
            return Ok(goes_on);
        }
        let is_complete = self.progress.is_complete;
        if (is_complete || self.report.is_full()) && !self.hand_in_report().await? {
            return Ok(false);
        }
        if is_complete {
            return Ok(self.end(JobState::Done).await);
        }
        let begun = self.service.clock.monotonic();
        let step = self.step().await?;
        let took = self.service.clock.monotonic().saturating_sub(begun);
        Ok(self.finish_step(step, took).await)
    }

    /// Does the next step. Nothing that it has sent takes effect later.
    async fn step(&mut self) -> Result<Step, Stopped> {
        if self.progress.has_rested {
            self.progress.begin_pass();
            self.report.clear();
        }
        let mut saved = None;
        let done = self.try_step(&mut saved).await;
        if let Some(saved) = saved {
            self.progress = saved;
        }
        if let Err(Stopped::Failed(_) | Stopped::Steered) = &done {
            self.progress.lose_step();
        }
        self.lease.settled().await;
        done
    }

    /// Does the next step. If it takes long, its interim results are stored, and the job moves to newer sessions. `saved`
    /// is the progress that was stored in this way.
    async fn try_step(&mut self, saved: &mut Option<Progress>) -> Result<Step, Stopped> {
        let (interims, mut received) = mpsc::channel(1);
        let service = self.service;
        let (origin, keys) = self.standing().await?;
        if std::mem::replace(&mut self.progress.keys, keys) == KeyRule::Lacking {
            self.progress.problem = None;
        }
        if let Some(action) = self.kind.operator_action() {
            service.identities.check_operator(&origin, action)?;
        }
        let share = self.order.share.unwrap_or_else(|| self.kind.share());
        let cause = self.cause(&origin);
        let shared = Arc::new(SharedWork {
            service: Arc::clone(service),
            name: self.name.clone(),
            origin,
            submitted: self.submitted,
            is_repeated: self.progress.is_partial,
            troubles: self.troubles,
            counted: self.progress.objects,
            failed: self.progress.failures,
            dry_run: None,
            window: Window::new(&service.path),
            specification: self.order.specification.clone(),
            cursor: self.progress.cursor.clone(),
            pace: Pace::new(share, tuning::JOB_STEP, service.clock.as_ref()),
            interims,
        });
        let work = shared.work();
        let step = origin::follow(&cause, self.kind.step(&work));
        let mut step = pin!(self.lease.follow(step));
        let mut last_interim = service.clock.monotonic();
        loop {
            let interim = tokio::select! {
                biased;
                done = &mut step => return Ok(done?),
                Some(interim) = received.recv() => Some(interim),
                () = service.clock.sleep(tuning::JOB_MOVES) => None,
            };
            let partial = saved.get_or_insert_with(|| Progress {
                is_partial: true,
                ..self.progress.clone()
            });
            let (interim, stored) = interim.unzip();
            if let Some(interim) = interim {
                let now = service.clock.monotonic();
                let took = now.saturating_sub(std::mem::replace(&mut last_interim, now));
                self.metrics.add(&partial.add_interim(interim, took));
            }
            if self.is_steered().await {
                return Err(Stopped::Steered);
            }
            match self.standing().await {
                Err(Stopped::Failed(error)) if !is_final(&error) => {}
                standing => drop(standing?),
            }
            let moved = wire::StepJob {
                progress: progress::write(&*partial)?,
                ..wire::StepJob::default()
            };
            if !self.store(moved).await {
                return Err(Stopped::Left);
            }
            if let Some(stored) = stored {
                stored.send(()).ok();
            }
        }
    }

    /// Returns what the logs name as the cause of a step.
    fn cause(&self, origin: &Origin) -> Arc<Cause> {
        if self.order.submitter.is_none() {
            return Cause::of_job(&self.name, Arc::new(Cluster));
        }
        let cause = Cause::of_job(&self.name, Arc::clone(&origin.user));
        self.service.logs.follow_job(&cause);
        cause
    }

    /// Returns whether the job was paused or cancelled, as far as the metadata can be read now.
    async fn is_steered(&self) -> bool {
        let row = rows::one(self.service, &self.name).await;
        matches!(row, Ok(Some(job)) if job.state() != JobState::Active)
    }

    /// Returns for whom the job acts now, and which access keys count from now on.
    async fn standing(&self) -> Result<(Origin, KeyRule), Stopped> {
        let Some(submitter) = &self.order.submitter else {
            return Ok((
                submitter::origin_of(self.service, None).await?,
                KeyRule::Own,
            ));
        };
        match submitter
            .standing(self.service, &self.name, self.progress.keys)
            .await?
        {
            Standing::Acting(origin, keys) => Ok((origin, keys)),
            Standing::Locked(reason) => Err(Stopped::Locked(reason)),
        }
    }

    /// Pauses the job because no access key lets it work. Returns whether the job goes on here.
    async fn pause(&mut self, reason: String) -> bool {
        let command = Command::SteerJob(wire::SteerJob {
            name: self.name.clone(),
            state: JobState::Paused.into(),
        });
        // The job is paused before its row says so, because a job with this mark that is not paused counts as resumed.
        if let Err(refused) = self.lease.session().propose(command).await {
            return self.wait_after(&error::of_commit(refused)).await;
        }
        tracing::warn!(target: LOG_TARGET, job = self.name, reason, "a job was paused");
        self.progress.keys = KeyRule::Lacking;
        self.progress.problem = Some(reason);
        self.store_progress(wire::StepJob::default()).await
    }

    /// Stores a step that was done. Returns whether the job goes on here.
    async fn finish_step(&mut self, step: Step, took: Duration) -> bool {
        self.progress.is_partial = step.is_partial;
        self.metrics.add(&step.tally);
        let mut pages = self.report.add(&step.tally);
        let last = pages.pop();
        for page in pages {
            let page = wire::StepJob {
                page: Some(page),
                ..wire::StepJob::default()
            };
            if !self.store(page).await {
                return false;
            }
        }
        self.progress.add(&step, took);
        self.progress.report = self.report.length();
        self.store_progress(wire::StepJob {
            page: last,
            rests_until_ms: match step.next {
                Next::Rest { until, .. } => until.millis().max(1),
                Next::Continue(_) | Next::Done => 0,
            },
            ..wire::StepJob::default()
        })
        .await
    }

    /// Writes the report to an object, if the submitter asked for this. Returns whether the job goes on here.
    async fn hand_in_report(&mut self) -> Result<bool, S3Error> {
        let Some(destination) = self.order.report.clone() else {
            return Ok(true);
        };
        if self.progress.report == 0 {
            return Ok(true);
        }
        match self.write_report(&destination).await {
            Ok(()) => {}
            Err(error) if is_final(&error) => {
                // It stays in the metadata, where it can be read.
                tracing::warn!(target: LOG_TARGET, job = self.name, %error, "the report of a job could not be written");
                self.order.report = None;
                let problem = format!("The report could not be written. {error}");
                self.progress.problem = Some(problem);
                return Ok(true);
            }
            Err(error) => return Err(error),
        }
        self.report.clear();
        self.progress.report = 0;
        self.progress.report_objects += 1;
        let dropped = wire::StepJob {
            dropped: vec![pages::REPORT],
            ..wire::StepJob::default()
        };
        Ok(self.store_progress(dropped).await)
    }

    async fn write_report(&self, destination: &progress::Destination) -> Result<(), S3Error> {
        let origin = submitter::origin_of(self.service, self.order.submitter.as_ref()).await?;
        let report = report::read(self.service, &self.name, self.progress.report);
        let report = report.await?;
        let name = format!("{}-{}", self.name, self.progress.report_objects + 1);
        let cause = Cause::of_job(&self.name, Arc::clone(&origin.user));
        self.service.logs.follow_job(&cause);
        let written = report::write(self.service, &origin, destination, &name, report);
        let written = self.lease.follow(origin::follow(&cause, written)).await;
        self.lease.settled().await;
        written
    }

    /// Ends the job after an error that would occur again.
    async fn fail(&mut self, error: &S3Error) -> bool {
        tracing::warn!(target: LOG_TARGET, job = self.name, %error, "a job has failed");
        self.progress.problem = Some(error.to_string());
        self.end(JobState::Failed).await
    }

    async fn end(&mut self, state: JobState) -> bool {
        let dropped = match state {
            // A job that has failed can be resumed.
            JobState::Failed => Vec::new(),
            _ => vec![pages::DATA],
        };
        self.store_progress(wire::StepJob {
            ended: state.into(),
            dropped,
            ..wire::StepJob::default()
        })
        .await
    }

    /// Waits after an error that may pass. The row of the job tells operators the reason.
    async fn wait_after(&mut self, error: &S3Error) -> bool {
        tracing::warn!(target: LOG_TARGET, job = self.name, %error, "a step of a job has failed and will be repeated");
        self.progress.is_partial = true;
        self.progress.problem = Some(error.to_string());
        let pause = tuning::JOB_PAUSE * 2_u32.saturating_pow(self.troubles.min(8));
        self.troubles += 1;
        let clock = &self.service.clock;
        clock.sleep(pause.min(tuning::JOB_PAUSE_MAX)).await;
        self.store_progress(wire::StepJob::default()).await
    }

    async fn store_progress(&self, step: wire::StepJob) -> bool {
        let progress = progress::write(&self.progress).unwrap_or_default();
        self.store(wire::StepJob { progress, ..step }).await
    }

    /// Stores a step in the newest session, which then holds the job. Returns whether the job goes on here.
    async fn store(&self, step: wire::StepJob) -> bool {
        let mut pause = tuning::JOB_PAUSE;
        loop {
            let why = match self.try_to_store(step.clone()).await {
                Ok(holds) => return holds,
                Err(CommitError::Refused { refusal, detail }) => {
                    if !matches!(refusal, Refusal::RowChanged | Refusal::NoSuchKey) {
                        tracing::error!(target: LOG_TARGET, job = self.name, ?refusal, detail, "a step was refused");
                    }
                    return false;
                }
                // It may still be stored. Once the session has ended, any gateway can take the job.
                Err(CommitError::Unknown | CommitError::Protocol(_)) => return false,
                Err(why) => why,
            };
            tracing::warn!(target: LOG_TARGET, job = self.name, %why, "a step of a job cannot be stored yet");
            self.service.clock.sleep(pause).await;
            pause = (2 * pause).min(tuning::JOB_PAUSE_MAX);
        }
    }

    async fn try_to_store(&self, step: wire::StepJob) -> Result<bool, CommitError> {
        let newest = self.service.sessions.enter_newest().await?;
        let command = Command::StepJob(wire::StepJob {
            name: self.name.clone(),
            from: self.lease.session().id(),
            ..step
        });
        let reply = newest.persist(command).await?;
        self.lease.moved_to(newest);
        Ok(reply.number != 0)
    }
}
