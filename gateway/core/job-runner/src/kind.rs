//! What a kind of job implements, and what its steps get to know.

use std::fmt::Debug;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::window::{Admission, Window};
use cairn_identity::{OperatorAction, Origin};
use cairn_objects::{Code, S3Error, Timestamp};
use cairn_service::{Service, accesses};
use cairn_wire::metadata::JobState;
use cairn_world::lock;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::{mpsc, oneshot};

use super::dry_run::DryRun;
use super::finished::{Finished, Repetition};
use super::pace::Pace;
use super::progress::Destination;
use super::rivals::Remains;
use super::{pages, rows, tuning};

/// A kind of long-running work, for example the deletion of many objects.
///
/// A job consists of steps. Each begins at the cursor that the last one has returned, works for as long as
/// [`Work::goes_on`] says, and returns the next cursor. The metadata stores cursor and counts with one command, so a
/// step counts completely or not at all, apart from the items that it passes to [`Work::note_finished`].
///
/// A step that was interrupted begins again at the same cursor, possibly on another gateway. Doing the same twice must
/// therefore have the same result as doing it once.
///
/// A kind without a submitter, such as the lifecycle of objects, is permanent: the gateways create its only job. It
/// never returns [`Next::Done`], but [`Next::Rest`] with the time at which it goes on.
#[boxed]
pub trait Kind: Debug + Send + Sync {
    /// Returns the name of the kind: lower-case letters and hyphens. It is stored with each job, so it never changes.
    fn name(&self) -> &'static str;

    /// Returns whether one job of this kind always exists. Users cannot submit others.
    fn is_permanent(&self) -> bool {
        false
    }

    /// Returns the operator action that the submitter needs instead of `s3:CreateJob`, for as long as the job runs.
    fn operator_action(&self) -> Option<OperatorAction> {
        None
    }

    /// Returns whether the job of a permanent kind exists only once [`Jobs::require`](super::Jobs::require) has asked for it.
    fn is_on_demand(&self) -> bool {
        false
    }

    /// Returns whether a job of this kind waits while the gateway works on several submitted jobs. A kind that does not
    /// wait needs a limit of its own.
    fn waits_for_other_jobs(&self) -> bool {
        !self.is_permanent()
    }

    /// Returns whether the first step of a job is short, and must not wait for other jobs.
    fn has_urgent_start(&self, _specification: &Value) -> bool {
        false
    }

    /// Returns the part of the time in which a job of this kind works, in percent, unless the submitter has chosen
    /// another one. It pauses for the rest, so that requests do not wait for it.
    fn share(&self) -> u32 {
        100
    }

    /// Checks the specification of a new job and whether its submitter may do what it asks for. Returns what is stored.
    /// It is not called for permanent jobs, whose specification is `null`.
    ///
    /// # Errors
    /// `InvalidArgument` that names the wrong element, `AccessDenied`, and those of the service.
    async fn prepare(
        &self,
        _service: &Service,
        _submission: &Submission<'_>,
    ) -> Result<Prepared, S3Error> {
        Err(S3Error::not_implemented("A second permanent job"))
    }

    /// Returns new data of at most one page for an unfinished job, if a submission under its name asks for the same work
    /// with other credentials. `stored` is the specification of that job.
    ///
    /// # Errors
    /// As [`Kind::prepare`].
    async fn renew(
        &self,
        _service: &Service,
        _stored: &Value,
        _submission: &Submission<'_>,
    ) -> Result<Option<Bytes>, S3Error> {
        Ok(None)
    }

    /// Returns whether the job waits while the store has not followed a jump of the clock. A job may go on only if none
    /// of its commands takes the store's time to that clock.
    fn waits_for_clock(&self) -> bool {
        true
    }

    /// Returns whether a submitted job writes, changes or deletes objects. A store that accepts no writes refuses such a job.
    fn changes_objects(&self) -> bool {
        false
    }

    /// Returns whether the steps of this kind change nothing if [`Work::dry_run`] says so, and tell in
    /// [`Tally::changes`] what they would do.
    fn has_dry_run(&self) -> bool {
        false
    }

    /// Returns whether [`Work::note_finished`] preserves all counts of a step that is dropped. A pause or a cancellation
    /// then waits only briefly for the step.
    fn keeps_counts_when_dropped(&self) -> bool {
        false
    }

    /// Returns the keys that no other job of this kind may work on at the same time. The first step of a job does not wait
    /// for other jobs, so that step must only prepare the work.
    fn exclusive_keys(&self, _specification: &Value) -> Option<Destination> {
        None
    }

    /// Returns what the submitter of a prepared job may not have intended.
    async fn warning(&self, _service: &Service, _prepared: &Submission<'_>) -> Option<String> {
        None
    }

    /// Returns the problem that a cancelled job shows, if its unfinished work can mislead clients.
    fn cancellation_problem(&self) -> Option<&'static str> {
        None
    }

    /// Checks that clients lose nothing if a job is cancelled. A forced cancellation skips this check.
    ///
    /// # Errors
    /// The loss, with the command that accepts it.
    async fn check_cancellation(
        &self,
        _service: &Service,
        _job: &str,
        _specification: &Value,
    ) -> Result<(), S3Error> {
        Ok(())
    }

    /// Returns whether the job only protects stored data. No other job runs in a restored store before its release.
    fn is_maintenance(&self) -> bool {
        false
    }

    /// Decides whether a job whose rest has ended has work. Taking a job and ending its step both write to the metadata, so
    /// a permanent job that only looks for work would keep the disks of an idle store awake. This method must only read.
    ///
    /// # Errors
    /// Those of the service. The job is taken then, so that its step reports the error.
    async fn after_rest(&self, _service: &Service, _cursor: &Value) -> Result<AfterRest, S3Error> {
        Ok(AfterRest::Work)
    }

    /// Does the next part of the work. Commands belong to the lease of the job if they are sent in a session from
    /// [`Service::enter`], as all methods of the service do, and in the same task or a task of [`Work::window`].
    ///
    /// # Errors
    /// An error with a status below 500 ends the job, which then has failed. After any other the step is repeated after
    /// a pause. What concerns a single object only belongs into [`Tally::failures`].
    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error>;

    /// Removes what a cancelled job has left unfinished, such as the upload of an object. This can happen more than
    /// once, and for the first time while the last step still works.
    ///
    /// # Errors
    /// Those of the service. They change nothing about the job.
    async fn clean_up(&self, _service: &Service, _job: &CancelledJob<'_>) -> Result<(), S3Error> {
        Ok(())
    }
}

/// What [`Kind::clean_up`] gets to know.
#[derive(Debug)]
pub struct CancelledJob<'a> {
    /// The name of the job.
    pub name: &'a str,
    /// For whom the clean-up acts.
    pub origin: &'a Origin,
    /// What the job was to do.
    pub specification: &'a Value,
    /// Where the next step would have begun.
    pub cursor: &'a Value,
    /// Which writes the job has to clean up.
    pub remains: Remains,
}

/// What a job does when its rest has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterRest {
    /// It does its next step.
    Work,
    /// It has nothing to do, and is asked again after this time. Its row stays as it is.
    Wait(Duration),
}

impl AfterRest {
    /// Works if there is work, and otherwise waits for `pause_ms`.
    #[must_use]
    pub fn work_or_wait(has_work: bool, pause_ms: u64) -> Self {
        if has_work {
            Self::Work
        } else {
            Self::Wait(Duration::from_millis(pause_ms))
        }
    }
}

/// A job that is being submitted.
#[derive(Clone, Copy, Debug)]
pub struct Submission<'a> {
    /// The submitter.
    pub origin: &'a Origin,
    /// What the job is to do, as the client has sent it.
    pub specification: &'a Value,
    /// Whether only a dry run follows, so that the preparation must change nothing.
    pub is_dry_run: bool,
}

impl Submission<'_> {
    /// Reads the specification.
    ///
    /// # Errors
    /// `InvalidArgument` that says what is wrong.
    pub fn read<T: DeserializeOwned>(&self) -> Result<T, S3Error> {
        T::deserialize(self.specification).map_err(|error| {
            let message = format!("the specification of the job: {error}");
            S3Error::because(Code::InvalidArgument, message)
        })
    }
}

/// What is stored of a new job.
#[derive(Clone, Debug)]
pub struct Prepared {
    /// The specification. It is often the submitted one, completed with what was missing.
    pub specification: Value,
    /// A longer text that belongs to the specification, such as an uploaded list of objects. [`Work::data`] returns it.
    pub data: Bytes,
}

impl Prepared {
    /// Stores a specification and its data.
    ///
    /// # Errors
    /// `InternalError` if it has no JSON form, which is a bug.
    pub fn of(data: Bytes, specification: &impl Serialize) -> Result<Self, S3Error> {
        Ok(Self {
            specification: write(specification)?,
            data,
        })
    }
}

/// A step that begins.
#[derive(Debug)]
pub struct Work<'a> {
    /// The object service.
    pub service: &'a Service,
    /// The name of the job.
    pub name: &'a str,
    /// For whom the job acts, with the permissions that this identity has now. Permanent jobs act for the cluster
    /// itself, to which everything is allowed.
    pub origin: &'a Origin,
    /// When the job was submitted, in state-machine time.
    pub submitted: Timestamp,
    /// Whether this step may repeat one that was interrupted after a part of its work.
    pub is_repeated: bool,
    /// Whether any earlier step was interrupted. That step may have finished more items than its repetition has reached.
    pub was_interrupted: bool,
    /// How often this step has failed in a row.
    pub troubles: u32,
    /// The objects that earlier steps have counted as processed.
    pub counted: u64,
    /// The objects for which earlier steps have failed.
    pub failed: u64,
    /// Present if the step must change nothing.
    pub dry_run: Option<&'a DryRun>,
    /// The window for the items that the step works on at the same time.
    pub window: &'a Window,
    /// The same step in a form that the tasks of the window can own.
    pub shared: &'a Arc<SharedWork>,
}

/// The owner of what a [`Work`] refers to.
#[derive(Debug)]
pub struct SharedWork {
    pub(super) service: Arc<Service>,
    pub(super) name: String,
    pub(super) origin: Origin,
    pub(super) submitted: Timestamp,
    pub(super) is_repeated: bool,
    pub(super) was_interrupted: bool,
    pub(super) troubles: u32,
    pub(super) counted: u64,
    pub(super) failed: u64,
    pub(super) dry_run: Option<Arc<DryRun>>,
    pub(super) window: Window,
    pub(super) specification: Value,
    pub(super) cursor: Value,
    pub(super) pace: Pace,
    pub(super) finished: Mutex<Finished>,
    /// Passes an interim result to the runner, which responds when it is stored.
    pub(super) interims: mpsc::Sender<(Interim, oneshot::Sender<()>)>,
}

impl SharedWork {
    /// Returns the step.
    #[must_use]
    pub fn work(self: &Arc<Self>) -> Work<'_> {
        Work {
            service: &self.service,
            name: &self.name,
            origin: &self.origin,
            submitted: self.submitted,
            is_repeated: self.is_repeated,
            was_interrupted: self.was_interrupted,
            troubles: self.troubles,
            counted: self.counted,
            failed: self.failed,
            dry_run: self.dry_run.as_deref(),
            window: &self.window,
            shared: self,
        }
    }
}

/// How far a long step has come. It is for work that cannot be cut into short steps.
#[derive(Clone, Debug, Default)]
pub struct Interim {
    /// The objects that the job has processed so far.
    pub objects: u64,
    /// The objects that it will have processed in the end, if this is known.
    pub expected: Option<u64>,
    /// The bytes that it has processed since the last interim result.
    pub new_bytes: u64,
    /// What else the description of the job shows. Its form depends on the kind.
    pub details: Value,
    /// Why the job makes no progress.
    pub problem: Option<String>,
}

impl Work<'_> {
    /// Returns the specification that [`Kind::prepare`] has returned.
    ///
    /// # Errors
    /// `InvalidArgument` if a newer release has written it.
    pub fn specification<T: DeserializeOwned>(&self) -> Result<T, S3Error> {
        read(&self.shared.specification, "specification")
    }

    /// Returns the cursor of the last step, or `None` in the first one.
    ///
    /// # Errors
    /// `InvalidArgument` if a newer release has written it.
    pub fn cursor<T: DeserializeOwned>(&self) -> Result<Option<T>, S3Error> {
        read(&self.shared.cursor, "cursor")
    }

    /// Returns the next part of the data of the job, from this offset on. It is empty at the end.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn data(&self, offset: u64) -> Result<Bytes, S3Error> {
        match self.dry_run {
            Some(dry_run) => Ok(dry_run.data(offset)),
            None => pages::read(self.service, self.name, pages::DATA, offset).await,
        }
    }

    /// Stores how far the step has come, without ending it. When this returns, the gateway held the job at some time after
    /// the call began. If the job was paused, cancelled or taken over, the step is dropped instead.
    #[boxed]
    pub async fn save(&self, interim: Interim) {
        let (stored, is_stored) = oneshot::channel();
        if self.shared.interims.send((interim, stored)).await.is_err() || is_stored.await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Counts items as soon as they are finished, wherever the cursor is. The description of the job then shows them, also
    /// if the step is dropped or fails. A step that returns must still have them in its own [`Tally`].
    pub fn note_finished(&self, tally: &Tally, repetition: Repetition) {
        lock(&self.shared.finished).add(tally, repetition);
    }

    /// Returns whether the runner has asked the step to end, because the job was paused or cancelled.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.shared.pace.is_stopped()
    }

    /// Returns whether the runner has noticed that the job is cancelled.
    #[boxed]
    pub async fn is_cancelled(&self) -> bool {
        self.is_stopping()
            && matches!(rows::one(self.service, self.name).await, Ok(Some(job)) if job.state() == JobState::Cancelled)
    }

    /// Returns which items the window starts before the step has to ask [`Work::goes_on`].
    #[must_use]
    pub fn admission(&self) -> Admission {
        let extra = if self.is_repeated {
            tuning::JOB_REPEAT_EXTRA
        } else {
            Duration::ZERO
        };
        self.shared.pace.admission(extra)
    }

    /// Pauses as the share of the job demands, and returns whether the step has time for more. A step asks this after
    /// each piece of work that took more than a few milliseconds.
    pub async fn goes_on(&self) -> bool {
        self.goes_on_within(100).await
    }

    /// Like [`Work::goes_on`], after work that the job does for at most `share` percent of the time.
    #[boxed]
    pub async fn goes_on_within(&self, share: u32) -> bool {
        accesses::hand_over().await;
        self.shared
            .pace
            .goes_on(share, self.service.clock.as_ref())
            .await
            && self.dry_run.is_none_or(DryRun::goes_on)
    }

    /// Waits for a time that does not count as work, and returns whether the step has time for more. A step that
    /// [is stopping](Work::is_stopping) does not wait.
    #[boxed]
    pub async fn goes_on_after(&self, wait: Duration) -> bool {
        accesses::hand_over().await;
        self.shared
            .pace
            .wait(wait, self.service.clock.as_ref())
            .await
    }
}

fn read<T: DeserializeOwned>(document: &Value, what: &str) -> Result<T, S3Error> {
    T::deserialize(document).map_err(|error| {
        let message = format!("this release cannot read the {what} of the job: {error}");
        S3Error::because(Code::InvalidArgument, message)
    })
}

/// The result of a step.
#[derive(Clone, Debug)]
pub struct Step {
    /// How the job goes on.
    pub next: Next,
    /// What was done.
    pub tally: Tally,
    /// Whether an error has ended the step, so that a part of the next one may have been done already.
    pub is_partial: bool,
}

/// How a job goes on after a step.
#[derive(Clone, Debug)]
pub enum Next {
    /// There is more to do, from this cursor on.
    Continue(Value),
    /// There is nothing to do until a point in time. A pass of a permanent job ends like this: the counts of the next
    /// step begin at 0 again.
    Rest {
        /// Where the next step begins.
        cursor: Value,
        /// When it begins.
        until: Timestamp,
    },
    /// The job is complete.
    Done,
}

impl Step {
    /// Continues at a cursor.
    ///
    /// # Errors
    /// `InternalError` if the cursor has no JSON form, which is a bug.
    pub fn onward(cursor: &impl Serialize, tally: Tally) -> Result<Self, S3Error> {
        let cursor = write(cursor)?;
        Ok(Self::then(Next::Continue(cursor), tally))
    }

    /// Continues at a cursor after an error. What the step has tried there may have been done already.
    ///
    /// # Errors
    /// As [`Step::onward`].
    pub fn interrupted(cursor: &impl Serialize, tally: Tally) -> Result<Self, S3Error> {
        Ok(Self {
            is_partial: true,
            ..Self::onward(cursor, tally)?
        })
    }

    /// Rests until a point in time and then continues at a cursor.
    ///
    /// # Errors
    /// As [`Step::onward`].
    pub fn rest(cursor: &impl Serialize, until: Timestamp, tally: Tally) -> Result<Self, S3Error> {
        let cursor = write(cursor)?;
        Ok(Self::then(Next::Rest { cursor, until }, tally))
    }

    /// Completes the job.
    #[must_use]
    pub fn done(tally: Tally) -> Self {
        Self::then(Next::Done, tally)
    }

    fn then(next: Next, tally: Tally) -> Self {
        Self {
            next,
            tally,
            is_partial: false,
        }
    }
}

fn write(document: &impl Serialize) -> Result<Value, S3Error> {
    serde_json::to_value(document).map_err(|error| {
        tracing::error!(%error, "a document of a job cannot be stored");
        S3Error::new(Code::InternalError)
    })
}

/// What a step has done.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    /// The objects or versions that were processed, without those in `failures`.
    pub objects: u64,
    /// The length of these objects.
    pub bytes: u64,
    /// The objects for which there was nothing to do.
    pub skipped: u64,
    /// The objects that the job will have looked at when it is complete, if the step has learned this.
    pub expected: Option<u64>,
    /// The objects for which the job has failed. They are listed in its report.
    pub failures: Vec<Failure>,
    /// The versions whose lost data was replaced. They are listed in its report too.
    pub healed: Vec<HealedVersion>,
    /// What has become of single objects, which `objects` and `skipped` count too.
    pub changes: Vec<ObjectChange>,
}

impl Tally {
    /// Describes processed objects of this total length.
    #[must_use]
    pub fn processed(objects: u64, bytes: u64) -> Self {
        Self {
            objects,
            bytes,
            ..Self::default()
        }
    }

    pub(super) fn count(&self, is_counted: impl Fn(&Effect) -> bool) -> u64 {
        self.changes
            .iter()
            .filter(|one| is_counted(&one.effect))
            .count() as u64
    }
}

/// What a job has done with an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectChange {
    /// The bucket.
    pub bucket: String,
    /// The key. For a copy or a move, this is the source.
    pub key: String,
    /// The version, if the job works on single versions.
    pub version_id: Option<String>,
    /// The key that a copy or a move has written.
    pub to: Option<String>,
    /// The change.
    pub effect: Effect,
}

/// The kind of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// An object was written where none existed.
    Created,
    /// An object was replaced.
    Replaced,
    /// The object or version was deleted.
    Deleted,
    /// The object was kept for this reason, which the report lists.
    Kept(&'static str),
}

/// A version whose lost data a job has replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HealedVersion {
    /// The bucket.
    pub bucket: String,
    /// The key.
    pub key: String,
    /// The version.
    pub version_id: String,
    /// Where the data has come from.
    pub message: String,
}

/// An object for which a job has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The bucket.
    pub bucket: String,
    /// The key.
    pub key: String,
    /// The version, if the job works on single versions.
    pub version_id: Option<String>,
    /// The reason.
    pub error: S3Error,
}
