//! Finds the jobs that no gateway works on, and works on them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_data::session::Lease;
use cairn_objects::{S3Error, Timestamp};
use cairn_service::Service;
use cairn_telemetry::Registry;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;
use cairn_world::{idle, lock};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::{Notify, mpsc, watch};

use super::held::{Held, Tenure};
use super::kind::{AfterRest, Kind};
use super::metrics::Metrics;
use super::places::Places;
use super::progress::{self, Order, Progress};
use super::rates::RateMeter;
use super::report::Report;
use super::{rivals, rows, tuning};

/// A kind of job that this gateway can work on.
#[derive(Debug)]
pub(super) struct Known {
    pub(super) kind: Arc<dyn Kind>,
    metrics: Metrics,
}

/// Submits and shows jobs, and works on them.
#[derive(Debug)]
pub struct Jobs {
    pub(super) service: Arc<Service>,
    kinds: BTreeMap<&'static str, Known>,
    /// The names of the jobs that this gateway holds.
    active: Mutex<BTreeSet<String>>,
    places: Places,
    /// When this gateway asks again whether a job whose rest has ended has work.
    waiting: Mutex<BTreeMap<String, Duration>>,
    /// Notified when this gateway has submitted or resumed a job.
    pub(super) news: Notify,
    /// Becomes true when the gateway stops.
    stop: watch::Sender<bool>,
    /// Held while the gateway works on jobs.
    running: tokio::sync::Mutex<()>,
}

fn awaits_urgent_start(kind: &dyn Kind, job: &wire::Job) -> bool {
    progress::read::<Progress>(&job.progress).is_ok_and(|progress| progress.cursor.is_null())
        && progress::read::<Order>(&job.specification)
            .is_ok_and(|order| kind.has_urgent_start(&order.specification))
}

impl Jobs {
    /// Prepares the jobs of a gateway and registers their metrics. It works only on jobs of these `kinds`.
    #[must_use]
    pub fn new(service: Arc<Service>, kinds: Vec<Arc<dyn Kind>>, registry: &Registry) -> Self {
        let known = |kind: Arc<dyn Kind>| {
            let metrics = Metrics::new(registry, kind.name());
            (kind.name(), Known { kind, metrics })
        };
        Self {
            service,
            kinds: kinds.into_iter().map(known).collect(),
            active: Mutex::default(),
            places: Places::default(),
            waiting: Mutex::default(),
            news: Notify::new(),
            stop: watch::Sender::new(false),
            running: tokio::sync::Mutex::default(),
        }
    }

    /// Returns the object service that the jobs use.
    #[must_use]
    pub fn service(&self) -> &Service {
        &self.service
    }

    /// Returns the names of all kinds that this gateway works on.
    #[must_use]
    pub fn kind_names(&self) -> Vec<&'static str> {
        self.kinds.keys().copied().collect()
    }

    pub(super) fn kind(&self, name: &str) -> Option<&Known> {
        self.kinds.get(name)
    }

    /// Returns the names of the kinds that users can submit.
    pub(super) fn submitted_kinds(&self) -> impl Iterator<Item = &'static str> + '_ {
        let kinds = self.kinds.values().map(|known| known.kind.as_ref());
        kinds
            .filter(|kind| !kind.is_permanent())
            .map(|kind| kind.name())
    }

    fn active(&self) -> MutexGuard<'_, BTreeSet<String>> {
        lock(&self.active)
    }

    /// Returns for how long this gateway should take a job, and notes that it does. Permanent jobs do not wait for those of
    /// users.
    fn begin(&self, job: &wire::Job) -> Option<Tenure> {
        let kind = self.kind(&job.kind)?.kind.as_ref();
        let mut active = self.active();
        if active.contains(&job.name) {
            return None;
        }
        let tenure = if !kind.waits_for_other_jobs() || self.places.take(&job.name) {
            Tenure::UntilEnd
        } else if awaits_urgent_start(kind, job) {
            Tenure::FirstStep
        } else {
            return None;
        };
        active.insert(job.name.clone());
        Some(tenure)
    }

    /// Works on the jobs of the cluster until [`Jobs::stop`] is called.
    #[boxed]
    pub async fn keep(&self) {
        let _running = self.running.lock().await;
        let mut stop = self.stop.subscribe();
        let (found, jobs) = mpsc::unbounded_channel();
        let working = async { tokio::join!(self.find_jobs(&found), self.work_on(jobs)) };
        tokio::select! {
            _ = working => {}
            _ = stop.wait_for(|stop| *stop) => {}
        }
    }

    /// Leaves all jobs. Other gateways can take them as soon as the sessions of this one have ended.
    #[boxed]
    pub async fn stop(&self) {
        self.stop.send_replace(true);
        drop(self.running.lock().await);
    }

    /// Looks for jobs from time to time.
    async fn find_jobs(&self, found: &mpsc::UnboundedSender<(wire::Job, Tenure)>) {
        let mut has_permanent = false;
        let status = self.service.tasks.task("job-scheduler");
        loop {
            let looked = self.look_for_jobs(&mut has_permanent, found).await;
            status.end_with(&looked);
            if let Err(error) = looked {
                tracing::debug!(%error, "the jobs cannot be read now");
            }
            tokio::select! {
                () = self.service.clock.next_round(tuning::JOBS_EVERY) => {}
                () = self.news.notified() => {}
            }
        }
    }

    /// Finds jobs that no gateway works on.
    async fn look_for_jobs(
        &self,
        has_permanent: &mut bool,
        found: &mpsc::UnboundedSender<(wire::Job, Tenure)>,
    ) -> Result<(), S3Error> {
        if !*has_permanent {
            self.create_permanent_jobs().await?;
            *has_permanent = true;
        }
        let is_unreleased = self.is_unreleased().await?;
        for job in rows::all(&self.service, true).await? {
            if is_unreleased && self.needs_release(&job.kind) {
                continue;
            }
            if !self.is_due(&job).await || rivals::blocker(&self.service, &job).await.is_some() {
                continue;
            }
            if let Some(tenure) = self.begin(&job)
                && found.send((job, tenure)).is_err()
            {
                break;
            }
        }
        Ok(())
    }

    /// Returns whether the cached view shows a restored store that is not released.
    pub(super) async fn is_unreleased(&self) -> Result<bool, S3Error> {
        Ok(self.service.path.views.get().await?.is_unreleased)
    }

    /// Returns whether the jobs of a kind wait for the release of a restored store.
    pub(super) fn needs_release(&self, kind: &str) -> bool {
        self.kind(kind)
            .is_none_or(|known| !known.kind.is_maintenance())
    }

    /// Returns whether a job that no gateway holds should be taken now.
    async fn is_due(&self, job: &wire::Job) -> bool {
        let clock = &self.service.clock;
        let known = self.kind(&job.kind);
        let is_permanent = known.is_some_and(|known| known.kind.is_permanent());
        let left_ms = job.rests_until_ms.saturating_sub(clock.wall());
        if is_permanent && left_ms > tuning::REST_MAX_MS {
            return self.has_work(job).await;
        }
        if job.rests_until_ms == 0 || left_ms > 0 {
            if left_ms > 0 && Duration::from_millis(left_ms) <= idle::IDLE_ROUND {
                clock.note_activity();
            }
            // The job was woken or has worked, so an earlier answer of its kind no longer holds.
            lock(&self.waiting).remove(&job.name);
            return left_ms == 0;
        }
        self.has_work(job).await
    }

    /// Returns whether a job whose rest has ended should be taken.
    async fn has_work(&self, job: &wire::Job) -> bool {
        let now = self.service.clock.monotonic();
        if lock(&self.waiting)
            .get(&job.name)
            .is_some_and(|until| now < *until)
        {
            return false;
        }
        let (Some(known), Ok(progress)) = (
            self.kind(&job.kind),
            progress::read::<Progress>(&job.progress),
        ) else {
            return true;
        };
        let after_rest = known.kind.after_rest(&self.service, &progress.cursor).await;
        let (has_work, pause) = match after_rest {
            Ok(AfterRest::Wait(pause)) => (false, pause),
            // If the clock and the store's time differ, the next rest may seem to be over as soon as it begins.
            Ok(AfterRest::Work) | Err(_) => (true, tuning::JOBS_EVERY),
        };
        if known.kind.is_permanent() || !has_work {
            lock(&self.waiting).insert(job.name.clone(), now + pause);
        }
        has_work
    }

    /// Creates the permanent jobs that do not exist yet.
    async fn create_permanent_jobs(&self) -> Result<(), S3Error> {
        let all = rows::all(&self.service, false).await?;
        let kinds = self.kinds.values().map(|known| &known.kind);
        for kind in kinds.filter(|kind| kind.is_permanent() && !kind.is_on_demand()) {
            if all.iter().any(|job| job.name == kind.name()) {
                continue;
            }
            self.create_job(kind.name()).await?;
        }
        Ok(())
    }

    /// Creates the job of a permanent kind, unless it exists.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn require(&self, kind: &str) -> Result<(), S3Error> {
        self.create_job(kind).await?;
        self.news.notify_one();
        Ok(())
    }

    /// Creates a job without a submitter, unless there is one with this name.
    pub(super) async fn create_job(&self, name: &str) -> Result<(), CommitError> {
        let command = Command::SubmitJob(wire::SubmitJob {
            name: name.to_owned(),
            kind: name.to_owned(),
            ..wire::SubmitJob::default()
        });
        match self.service.sessions.enter().await?.propose(command).await {
            Err(CommitError::Refused {
                refusal: Refusal::InUse,
                ..
            }) => Ok(()),
            created => created.map(drop),
        }
    }

    /// Works on all jobs that are found, at the same time.
    async fn work_on(&self, mut found: mpsc::UnboundedReceiver<(wire::Job, Tenure)>) {
        let mut active = FuturesUnordered::new();
        loop {
            tokio::select! {
                Some((job, tenure)) = found.recv() => active.push(self.work_on_job(job, tenure)),
                Some(()) = active.next(), if !active.is_empty() => {
                    // There may be a place for another job now.
                    self.news.notify_one();
                }
            }
        }
    }

    async fn work_on_job(&self, job: wire::Job, tenure: Tenure) {
        if let Some(known) = self.kind(&job.kind) {
            match self.take_job(&job.name, known).await {
                Ok(Some(held)) => {
                    let _active = known.metrics.active.hold();
                    held.work(tenure).await;
                }
                // Another gateway was faster.
                Ok(None) => {}
                Err(error) => {
                    tracing::warn!(job = job.name, %error, "a job could not be taken");
                    self.service.clock.sleep(tuning::JOBS_EVERY).await;
                }
            }
        }
        self.places.free(&job.name);
        self.active().remove(&job.name);
    }

    /// Takes a job, unless another gateway has it.
    async fn take_job<'a>(
        &'a self,
        name: &str,
        known: &'a Known,
    ) -> Result<Option<Held<'a>>, S3Error> {
        let session = self.service.enter().await?;
        let command = Command::StepJob(wire::StepJob {
            name: name.to_owned(),
            ..wire::StepJob::default()
        });
        let is_interrupted = match session.propose(command).await {
            Ok(reply) => reply.number == 2,
            Err(CommitError::Refused {
                refusal: Refusal::RowChanged | Refusal::NoSuchKey,
                ..
            }) => return Ok(None),
            Err(refused) => return Err(refused.into()),
        };
        let lease = Lease::new(session);
        // From now on, only this gateway can change the row.
        let Some(job) = rows::one(&self.service, name).await? else {
            return Ok(None);
        };
        let order: Order = progress::read(&job.specification)?;
        let mut progress: Progress = progress::read(&job.progress)?;
        progress.stalled_seconds = None;
        if std::mem::take(&mut progress.is_interim) || is_interrupted {
            progress.is_partial = true;
            progress.lose_step();
        }
        let report = Report::open(&self.service, name, progress.report).await?;
        let meter = RateMeter::new(self.service.clock.monotonic(), progress.shown());
        Ok(Some(Held {
            service: &self.service,
            kind: known.kind.as_ref(),
            metrics: &known.metrics,
            places: &self.places,
            name: job.name,
            submitted: Timestamp::from_millis(job.submitted_ms),
            order,
            progress,
            report,
            lease,
            meter: Mutex::new(meter),
            troubles: 0,
            may_have_rivals: true,
        }))
    }
}
