//! A job that this gateway holds, and the loop of its steps.

use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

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
use cairn_world::lock;
use tokio::sync::{mpsc, oneshot};

use super::finished::Activity;
use super::kind::{Interim, Kind, Next, SharedWork, Step, Tally};
use super::manage::clean_up;
use super::metrics::Metrics;
use super::pace::Pace;
use super::places::Places;
use super::progress::{self, Heartbeat, Order, Progress};
use super::rates::RateMeter;
use super::report::{self, Report};
use super::submitter::{self, Cluster, KeyRule, Standing};
use super::{pages, rivals, rows, tuning};

/// A job that the newest session of this gateway holds.
pub(super) struct Held<'a> {
    pub(super) service: &'a Arc<Service>,
    pub(super) kind: &'a dyn Kind,
    pub(super) metrics: &'a Metrics,
    pub(super) places: &'a Places,
    pub(super) name: String,
    pub(super) submitted: Timestamp,
    pub(super) order: Order,
    pub(super) progress: Progress,
    pub(super) report: Report,
    pub(super) lease: Arc<Lease>,
    pub(super) meter: Mutex<RateMeter>,
    /// How often the next step has failed in a row.
    pub(super) troubles: u32,
    /// Whether the gateway has yet to find that no other job works on the same keys.
    pub(super) may_have_rivals: bool,
}

/// For how long a gateway takes a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tenure {
    UntilEnd,
    /// The gateway has no place for the job, whose start is urgent.
    FirstStep,
}

/// An interim result, and the channel that confirms that it is stored.
type Saving = (Interim, oneshot::Sender<()>);

/// Why a step has no result.
enum Stopped {
    /// The job has to be left: another gateway may have it.
    Left,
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
    pub(super) async fn work(mut self, tenure: Tenure) {
        if self.progress.is_partial {
            // The error is that of an earlier holder. If its cause remains, the next step reports the error again.
            self.progress.problem = None;
        }
        // The first heartbeat. A permanent job saves this write, because it is taken for every pass.
        if self.order.submitter.is_some() && !self.store_progress(wire::StepJob::default()).await {
            return self.clean_up().await;
        }
        loop {
            let goes_on = match self.turn(tenure).await {
                Ok(goes_on) => {
                    self.troubles = 0;
                    goes_on
                }
                Err(Stopped::Left) => false,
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
            clean_up(self.service, self.kind, &self.name, &self.order, None).await;
        }
    }

    /// Does the next thing that the job needs. Returns whether the job goes on here.
    async fn turn(&mut self, tenure: Tenure) -> Result<bool, Stopped> {
        if tenure == Tenure::FirstStep && !self.progress.cursor.is_null() {
            let release = wire::StepJob {
                released: true,
                ..wire::StepJob::default()
            };
            return Ok(self.store_progress(release).await);
        }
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
            self.is_steered_within(tuning::JOBS_EVERY).await;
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
        if self.may_have_rivals && !self.progress.cursor.is_null() {
            return Ok(self.wait_for_rivals().await?);
        }
        let (step, pause) = self.step().await?;
        Ok(self.finish_step(step).await && (self.progress.is_complete || self.wait(pause).await))
    }

    /// Waits once if another job works on the same keys. Returns whether the job goes on here.
    async fn wait_for_rivals(&mut self) -> Result<bool, S3Error> {
        let rival = match self.kind.exclusive_keys(&self.order.specification) {
            Some(keys) => rivals::oldest(self.service, self.kind, &self.name, &keys).await?,
            None => None,
        };
        let Some(rival) = rival else {
            self.may_have_rivals = false;
            let has_waited = self.progress.waits_for.take().is_some();
            return Ok(!has_waited || self.store_progress(wire::StepJob::default()).await);
        };
        let waiting = wire::StepJob {
            released: (rival.submitted_ms, &rival.name) < (self.submitted.millis(), &self.name),
            ..wire::StepJob::default()
        };
        self.progress.waits_for = Some(rival.name);
        let holds = self.store_progress(waiting).await;
        if holds {
            self.is_steered_within(tuning::JOB_LOOKS).await;
        }
        Ok(holds)
    }

    /// Does the next step, and returns the pause that follows. Nothing that the step has sent takes effect later.
    async fn step(&mut self) -> Result<(Step, Duration), Stopped> {
        // A job that may not begin another pass keeps the counts and the failures of its last pass.
        let origin = self.authorize().await?;
        if self.progress.has_rested {
            self.progress.begin_pass();
            *lock(&self.meter) =
                RateMeter::new(self.service.clock.monotonic(), self.progress.shown());
            self.report.clear();
        }
        self.progress.was_interrupted |= self.progress.is_partial;
        let (interims, received) = mpsc::channel(1);
        let shared = self.prepare_step(origin, interims);
        let mut progress = self.progress.clone();
        let done = self.run_step(&shared, received, &mut progress).await;
        self.lease.settled().await;
        self.progress = progress;
        let finished = std::mem::take(&mut *lock(&shared.finished));
        if let Ok(Some(step)) = done {
            self.progress.reach(&finished);
            return Ok((step, shared.pace.deferred()));
        }
        self.progress.interrupt(&finished);
        self.progress.lose_step();
        done?;
        let tally = Tally {
            healed: finished.healed,
            ..Tally::default()
        };
        let step = Step::interrupted(&self.progress.cursor, tally)?;
        Ok((step, Duration::ZERO))
    }

    /// Checks that the job may work, and returns for whom it acts.
    async fn authorize(&mut self) -> Result<Origin, Stopped> {
        let (origin, keys) = self.standing().await?;
        if std::mem::replace(&mut self.progress.keys, keys) == KeyRule::Lacking {
            self.progress.problem = None;
        }
        if let Some(action) = self.kind.operator_action() {
            self.service.identities.check_operator(&origin, action)?;
        }
        Ok(origin)
    }

    /// Returns what the next step gets to know.
    fn prepare_step(&self, origin: Origin, interims: mpsc::Sender<Saving>) -> Arc<SharedWork> {
        let service = self.service;
        let share = self.order.share.unwrap_or_else(|| self.kind.share());
        Arc::new(SharedWork {
            service: Arc::clone(service),
            name: self.name.clone(),
            origin,
            submitted: self.submitted,
            is_repeated: self.progress.is_partial,
            was_interrupted: self.progress.was_interrupted,
            troubles: self.troubles,
            counted: self.progress.objects,
            failed: self.progress.failures,
            dry_run: None,
            window: Window::new(&service.path),
            specification: self.order.specification.clone(),
            cursor: self.progress.cursor.clone(),
            pace: Pace::new(share, tuning::JOB_STEP, service.clock.as_ref()),
            finished: Mutex::default(),
            interims,
        })
    }

    /// Runs a step. If it takes long, its counts and interim results are stored, and the job moves to newer sessions. The
    /// interim results are added to `progress`. Returns `None` if a pause or a cancellation has dropped the step.
    async fn run_step(
        &self,
        shared: &Arc<SharedWork>,
        mut received: mpsc::Receiver<Saving>,
        progress: &mut Progress,
    ) -> Result<Option<Step>, Stopped> {
        let clock = &self.service.clock;
        let (cause, work) = (self.cause(&shared.origin), shared.work());
        let step = origin::follow(&cause, self.kind.step(&work));
        let mut step = pin!(self.lease.follow(step));
        let mut grace_end: Option<Duration> = None;
        let mut keeps_counts = self.kind.keeps_counts_when_dropped();
        let mut activity = Activity::new(clock.monotonic());
        loop {
            let grace = async move {
                match grace_end {
                    Some(end) => clock.sleep(end.saturating_sub(clock.monotonic())).await,
                    None => std::future::pending().await,
                }
            };
            let saving = tokio::select! {
                biased;
                done = &mut step => return Ok(Some(done?)),
                Some(saving) = received.recv() => Some(saving),
                () = grace => return Ok(None),
                is_steered = self.is_steered_within(tuning::JOB_LOOKS) => {
                    if is_steered {
                        // Storing would release the job, so the heartbeats continue only after a resume.
                        grace_end = grace_end.or_else(|| Some(self.ask_step_to_end(shared, keeps_counts)));
                        continue;
                    }
                    None
                }
            };
            let finished = lock(&shared.finished).clone();
            let (interim, stored) = saving.unzip();
            if let Some(interim) = interim {
                // A step that saves its counts has no end to wait for.
                keeps_counts = true;
                self.metrics.add(&progress.add_interim(interim));
                if self.is_steered().await {
                    return Ok(None);
                }
            }
            let mut interim = progress.during_step(&finished);
            // Only such a kind notes every item, and a permanent job can search for long without finding any.
            if self.kind.keeps_counts_when_dropped() && self.order.submitter.is_some() {
                interim.stalled_seconds = activity.stalled_seconds(&finished, clock.monotonic());
                if interim.shown().looked_at > progress.shown().looked_at {
                    // The job has got past the error of its previous step.
                    interim.problem = None;
                }
            }
            let mut storing = pin!(self.store_interim(interim));
            // The step keeps running, because it may hold a lock that storing needs.
            tokio::select! {
                biased;
                outcome = &mut storing => outcome?,
                done = &mut step => {
                    storing.await?;
                    return Ok(Some(done?));
                }
            }
            if let Some(stored) = stored {
                stored.send(()).ok();
            }
        }
    }

    /// Asks the step of a paused or cancelled job to end. Returns when the step is dropped, by the monotonic clock.
    fn ask_step_to_end(&self, shared: &SharedWork, keeps_counts: bool) -> Duration {
        shared.pace.stop();
        shared.window.close();
        let grace = if keeps_counts {
            tuning::JOB_GRACE
        } else {
            tuning::JOB_LONG_GRACE
        };
        self.service.clock.monotonic() + grace
    }

    /// Stores the progress of a step that is still running, unless the job may no longer work.
    async fn store_interim(&self, progress: Progress) -> Result<(), Stopped> {
        match self.standing().await {
            Err(Stopped::Failed(error)) if !is_final(&error) => {}
            standing => drop(standing?),
        }
        if self.store(&progress, wire::StepJob::default()).await {
            Ok(())
        } else {
            Err(Stopped::Left)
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

    /// Waits for at most `time`. Returns true as soon as the job is paused or cancelled.
    async fn is_steered_within(&self, time: Duration) -> bool {
        let clock = &self.service.clock;
        let end = clock.monotonic() + time;
        loop {
            let left = end.saturating_sub(clock.monotonic());
            if left.is_zero() {
                return false;
            }
            clock.sleep(left.min(tuning::JOB_STEERING_CHECKS)).await;
            if self.is_steered().await {
                return true;
            }
        }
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
            page: None,
        });
        // The job is paused before its row says so, because a job with this mark that is not paused counts as resumed.
        if let Err(refused) = self.lease.session().propose(command).await {
            return self.wait_after(&S3Error::from(refused)).await;
        }
        tracing::warn!(job = self.name, reason, "a job was paused");
        self.progress.keys = KeyRule::Lacking;
        self.progress.problem = Some(reason);
        self.store_progress(wire::StepJob::default()).await
    }

    /// Stores a step that was done. Returns whether the job goes on here.
    async fn finish_step(&mut self, step: Step) -> bool {
        self.progress.is_partial = step.is_partial;
        self.metrics.add(&step.tally);
        let mut pages = self.report.add(&step.tally);
        let last = pages.pop();
        for page in pages {
            // If the job was paused or cancelled, this is the last command that the metadata accepts from this gateway.
            let progress = Progress {
                is_interim: true,
                ..self.progress.clone()
            };
            let page = wire::StepJob {
                page: Some(page),
                ..wire::StepJob::default()
            };
            if !self.store(&progress, page).await {
                return false;
            }
        }
        self.progress.add(&step);
        self.progress.report = self.report.length();
        // A permanent job never expires, and the pages of an earlier pass name objects.
        let is_clean_pass = matches!(step.next, Next::Rest { .. }) && self.progress.report == 0;
        self.store_progress(wire::StepJob {
            dropped: Vec::from_iter(is_clean_pass.then_some(pages::REPORT)),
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
                tracing::warn!(job = self.name, %error, "the report of a job could not be written");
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
        tracing::warn!(job = self.name, %error, "a job has failed");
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
        tracing::warn!(job = self.name, %error, "a step of a job has failed and will be repeated");
        self.progress.is_partial = true;
        let pause = tuning::JOB_PAUSE * 2_u32.saturating_pow(self.troubles.min(8));
        let pause = pause.min(tuning::JOB_PAUSE_MAX);
        // The cause may pass long before the next attempt notices.
        self.progress.problem = Some(if pause > tuning::JOB_SILENCE {
            format!(
                "{error} (the next attempt follows within {} s)",
                pause.as_secs()
            )
        } else {
            error.to_string()
        });
        self.troubles += 1;
        // The cause can last until somebody acts, so other jobs get the place during a long pause.
        let had_place = pause > tuning::JOBS_EVERY && self.places.free(&self.name);
        let mut goes_on = self.wait(pause).await;
        while goes_on && had_place && !self.places.take(&self.name) {
            goes_on = self.wait(tuning::JOB_LOOKS).await;
        }
        goes_on
    }

    /// Waits between two steps. Returns whether the job goes on here.
    async fn wait(&self, mut left: Duration) -> bool {
        // Each write is a heartbeat, and notices a pause or a cancellation.
        while !left.is_zero() {
            let part = left.min(tuning::JOB_LOOKS);
            self.is_steered_within(part).await;
            left = left.saturating_sub(part);
            if !self.store_progress(wire::StepJob::default()).await {
                return false;
            }
        }
        true
    }

    async fn store_progress(&self, step: wire::StepJob) -> bool {
        self.store(&self.progress, step).await
    }

    /// Stores a step in the newest session, which then holds the job. Returns whether the job goes on here.
    async fn store(&self, progress: &Progress, step: wire::StepJob) -> bool {
        let mut pause = tuning::JOB_PAUSE;
        loop {
            let why = match self.try_to_store(progress, step.clone()).await {
                Ok(holds) => return holds,
                Err(CommitError::Refused { refusal, detail }) => {
                    if !matches!(refusal, Refusal::RowChanged | Refusal::NoSuchKey) {
                        tracing::error!(job = self.name, ?refusal, detail, "a step was refused");
                    }
                    return false;
                }
                // It may still be stored. Once the session has ended, any gateway can take the job.
                Err(CommitError::Unknown | CommitError::Protocol(_)) => return false,
                Err(why) => why,
            };
            tracing::warn!(job = self.name, %why, "a step of a job cannot be stored yet");
            self.service.clock.sleep(pause).await;
            pause = (2 * pause).min(tuning::JOB_PAUSE_MAX);
        }
    }

    async fn try_to_store(
        &self,
        progress: &Progress,
        step: wire::StepJob,
    ) -> Result<bool, CommitError> {
        let newest = self.service.sessions.enter_newest().await?;
        let clock = &self.service.clock;
        let rates = lock(&self.meter).measure(clock.monotonic(), progress.shown());
        let progress = Progress {
            objects_per_second: rates.objects,
            bytes_per_second: rates.bytes,
            heartbeat: Some(Heartbeat {
                session: newest.id(),
                wall_ms: clock.wall(),
            }),
            ..progress.clone()
        };
        let command = Command::StepJob(wire::StepJob {
            name: self.name.clone(),
            from: self.lease.session().id(),
            progress: progress::write(&progress).unwrap_or_default(),
            ..step
        });
        let reply = newest.persist(command).await?;
        self.lease.moved_to(newest);
        Ok(reply.number != 0)
    }
}
