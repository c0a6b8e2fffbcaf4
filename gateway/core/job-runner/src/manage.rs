//! Submits, shows, pauses, resumes and cancels jobs.
//!
//! Users see the jobs that they have submitted, the root user of an account those of the whole account, and callers with
//! an operator action all of them. As on AWS, users need permissions such as `s3:CreateJob`.

use std::sync::Arc;

use bytes::Bytes;
use cairn_api::jobs::{Job, NewJob, ReportDestination};
use cairn_api::states::JobState;
use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_data::origin::{self, Cause};
use cairn_data::session::Entered;
use cairn_identity::{OperatorAction, Origin};
use cairn_model::limits;
use cairn_objects::{Code, S3Error};
use cairn_policy::Resource;
use cairn_service::Service;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;
use serde_json::Value;

use super::info::describe;
use super::kind::{CancelledJob, Kind, Prepared, Submission};
use super::progress::{self, Accuracy, Destination, Order, Progress};
use super::submitter::{KeyRule, Standing, Submitter};
use super::{Jobs, pages, report, rivals, rows, submitter, system};

/// The letters of the random part of a name. None looks like another one.
const LETTERS: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";
/// The length of the random part of a name.
const RANDOM_LEN: usize = 8;
/// Why a job does not run in a restored store.
const UNRELEASED: &str = "this store was restored from a backup, and runs no job until its operator runs `cairn backup release`";

/// The action that a user needs for its own jobs, and the operator action for all jobs.
#[derive(Clone, Copy)]
struct Needed {
    of_user: &'static str,
    of_operator: OperatorAction,
}

const DESCRIBE: Needed = Needed {
    of_user: "s3:DescribeJob",
    of_operator: OperatorAction::ReadJobs,
};
const STEER: Needed = Needed {
    of_user: "s3:UpdateJobStatus",
    of_operator: OperatorAction::ManageJobs,
};

/// What happens to a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Steer {
    /// It stops. A step that does not end soon is dropped, and repeated later.
    Pause,
    /// It goes on where it was paused or has failed.
    Resume,
    /// It stops in the same way, and ends. What it has done stays.
    Cancel,
}

/// Why a job was not submitted, shown or changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobError {
    /// The request is not valid, for this reason.
    Invalid(String),
    /// There is no job with this name, or the caller may not see it.
    NoSuchJob,
    /// There is a job with this name.
    NameTaken,
    /// There is no room for another job, because none has ended.
    TooMany,
    /// The state of the job does not allow it, for this reason.
    NotNow(&'static str),
    /// An error that is not specific to jobs.
    Other(S3Error),
}

impl From<S3Error> for JobError {
    fn from(error: S3Error) -> Self {
        Self::Other(error)
    }
}

impl From<CommitError> for JobError {
    fn from(refused: CommitError) -> Self {
        let CommitError::Refused { refusal, .. } = &refused else {
            return Self::Other(refused.into());
        };
        match refusal {
            Refusal::InUse => Self::NameTaken,
            Refusal::TooMany => Self::TooMany,
            Refusal::NoSuchKey => Self::NoSuchJob,
            Refusal::PreconditionFailed => Self::NotNow("the job is done or cancelled"),
            _ => Self::Other(refused.into()),
        }
    }
}

/// Names a new job in the audit log, with what it works on.
fn note_targets(name: &str, kind: &str, specification: &Value) {
    cairn_identity::trail::target("job", name);
    cairn_identity::trail::target("job-kind", kind);
    for (place, kind) in [
        ("/bucket", "bucket"),
        ("/objects/bucket", "bucket"),
        ("/to/bucket", "bucket"),
        ("/target", "backup-target"),
    ] {
        if let Some(name) = specification.pointer(place).and_then(Value::as_str) {
            cairn_identity::trail::target(kind, name);
        }
    }
}

fn check_name(name: &str) -> Result<(), JobError> {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    let has_length = (1..=limits::JOB_NAME_LEN_MAX).contains(&name.len());
    if has_length && name.bytes().all(is_allowed) {
        Ok(())
    } else {
        Err(JobError::Invalid(format!(
            "the name of a job has 1 to {} lower-case letters, digits and hyphens",
            limits::JOB_NAME_LEN_MAX
        )))
    }
}

/// Returns whether a caller without an operator action may see and steer a job.
fn is_visible(origin: &Origin, submitter: Option<&Submitter>) -> bool {
    let user = &origin.user;
    let Some(submitter) = submitter else {
        return false;
    };
    let is_own = || user.unique_id() == submitter.user;
    user.id == submitter.account && (user.is_account_root() || is_own())
}

impl Jobs {
    /// Submits a job, or [renews](Kind::renew) the job with its name. Returns its description.
    ///
    /// # Errors
    /// `Invalid`, `NameTaken`, `TooMany`; `AccessDenied` without `s3:CreateJob`, and those of [`Kind::prepare`].
    #[boxed]
    pub async fn submit(&self, origin: &Origin, new: NewJob) -> Result<Job, JobError> {
        let submitter = Submitter::of(origin)?;
        let kinds: Vec<&str> = self.submitted_kinds().collect();
        let known = self.kind(&new.kind);
        let Some(known) = known.filter(|_| kinds.contains(&new.kind.as_str())) else {
            let message = format!("there is no kind {:?}: {}", new.kind, kinds.join(", "));
            return Err(JobError::Invalid(message));
        };
        if new.share.is_some_and(|share| !(1..=100).contains(&share)) {
            let message = "the share of a job is a percentage from 1 to 100".to_owned();
            return Err(JobError::Invalid(message));
        }
        let is_named = new.name.is_some();
        let name = new.name.unwrap_or_else(|| self.name_for(&new.kind));
        check_name(&name)?;
        if system::is_system(&name) || self.kind(&name).is_some() {
            let message = format!("the name {name:?} is reserved: choose another one");
            return Err(JobError::Invalid(message));
        }
        self.check_submitter(origin, known.kind.as_ref(), &name)
            .await?;
        let submission = Submission {
            origin,
            specification: &new.specification,
            is_dry_run: false,
        };
        if is_named && let Some(job) = self.renew(known.kind.as_ref(), &name, &submission).await? {
            return Ok(job);
        }
        let report = new
            .report
            .map(|ReportDestination { bucket, prefix }| Destination { bucket, prefix });
        if known.kind.changes_objects() || report.is_some() {
            self.service.sessions.require_writable().await?;
        }
        if let Some(report) = &report {
            report::authorize(&self.service, origin, report, "report").await?;
        }
        let prepared = known.kind.prepare(&self.service, &submission).await?;
        let submission = Submission {
            specification: &prepared.specification,
            ..submission
        };
        let warning = known.kind.warning(&self.service, &submission).await;
        let order = Order {
            specification: prepared.specification.clone(),
            submitter: Some(submitter),
            share: new.share,
            report,
        };
        self.store_job(&name, &new.kind, &order, &prepared).await?;
        self.news.notify_one();
        // The job runs now, so the answer must not need another permission.
        let (job, order) = self.stored_job(&name).await?;
        Ok(Job {
            warning,
            ..self.info(job, order).await?
        })
    }

    /// Replaces the data of the job `name`, which keeps its state and progress. Returns `None` if the submission is no renewal.
    async fn renew(
        &self,
        kind: &dyn Kind,
        name: &str,
        submission: &Submission<'_>,
    ) -> Result<Option<Job>, JobError> {
        let is_open = |job: &wire::Job| job.kind == kind.name() && rows::is_open(job);
        let Some(job) = rows::one(&self.service, name).await?.filter(is_open) else {
            return Ok(None);
        };
        let order: Order = progress::read(&job.specification)?;
        if !self.oversees(submission.origin, STEER.of_operator)
            && !is_visible(submission.origin, order.submitter.as_ref())
        {
            return Ok(None);
        }
        let renewed = kind.renew(&self.service, &order.specification, submission);
        let Some(data) = renewed.await? else {
            return Ok(None);
        };
        note_targets(name, kind.name(), &order.specification);
        let command = Command::SteerJob(wire::SteerJob {
            name: name.to_owned(),
            page: pages::cut(pages::DATA, &data).next(),
            ..wire::SteerJob::default()
        });
        self.service.enter().await?.propose(command).await?;
        Ok(Some(self.info(job, order).await?))
    }

    /// Returns why the submitter could not do the next step of a job.
    async fn submitter_problem(
        &self,
        submitter: &Submitter,
        job: &Job,
        keys: KeyRule,
    ) -> Option<String> {
        let error = match submitter.standing(&self.service, &job.name, keys).await {
            Ok(Standing::Acting(origin, _)) => {
                let kind = &self.kind(&job.kind)?.kind;
                match self
                    .service
                    .identities
                    .check_operator(&origin, kind.operator_action()?)
                {
                    Ok(()) => {
                        return self
                            .write_problem(&origin, &kind.exclusive_keys(&job.specification)?)
                            .await;
                    }
                    Err(denied) => denied,
                }
            }
            // A job that has paused itself has stored the original reason.
            Ok(Standing::Locked(reason)) => return (keys != KeyRule::Lacking).then_some(reason),
            Err(error) => error,
        };
        (error.status() < 500).then(|| error.to_string())
    }

    /// Returns why the submitter may not write some of the keys of its job. One key stands for all, so a policy that denies
    /// single keys shows only in the list of failures.
    async fn write_problem(&self, origin: &Origin, keys: &Destination) -> Option<String> {
        let error = report::authorize(&self.service, origin, keys, "example")
            .await
            .err()?;
        let Destination { bucket, prefix } = keys;
        (error.code() == Code::AccessDenied)
            .then(|| format!("its submitter may not write every key of s3://{bucket}/{prefix}"))
    }

    /// Describes a job. In a restored store, its row may still name the session that held it during the backup.
    async fn info(&self, job: wire::Job, order: Order) -> Result<Job, S3Error> {
        let is_held_back = self.needs_release(&job.kind) && self.is_unreleased().await?;
        let blocker = rivals::blocker(&self.service, &job).await;
        let submitter = order.submitter.clone();
        let keys = progress::read::<Progress>(&job.progress)
            .unwrap_or_default()
            .keys;
        let has_stopped = job.session == 0;
        let mut info = describe(job, order, blocker, self.service.clock.wall())?;
        match info.status {
            JobState::Waiting | JobState::Running | JobState::Resting if is_held_back => {
                info.status = JobState::Waiting;
                info.problem = Some(UNRELEASED.to_owned());
                info.gateway = None;
                info.rests_until = None;
                info.objects_per_second = 0.0;
                info.bytes_per_second = 0.0;
            }
            JobState::Pausing if is_held_back => info.status = JobState::Paused,
            JobState::Cancelled if has_stopped => {
                let problem = self
                    .kind(&info.kind)
                    .and_then(|known| known.kind.cancellation_problem());
                info.problem = problem.map(str::to_owned).or(info.problem);
            }
            // No step notices that the submitter may no longer work, but the requests during a live import can fail.
            JobState::Waiting | JobState::Resting | JobState::Paused => {
                if let Some(submitter) = &submitter
                    && let Some(problem) = self.submitter_problem(submitter, &info, keys).await
                {
                    info.problem = Some(problem);
                }
            }
            _ => {}
        }
        Ok(info)
    }

    /// Returns a new name for a job of a kind.
    #[must_use]
    pub fn name_for(&self, kind: &str) -> String {
        let mut random = [0; RANDOM_LEN];
        self.service.entropy.fill(&mut random);
        let letter = |byte: u8| LETTERS.get(usize::from(byte % 32)).copied();
        let random = random.into_iter().filter_map(letter).map(char::from);
        format!("{kind}-{}", random.collect::<String>())
    }

    /// Stores a new job. Gateways work on it once its data is complete.
    async fn store_job(
        &self,
        name: &str,
        kind: &str,
        order: &Order,
        prepared: &Prepared,
    ) -> Result<(), JobError> {
        note_targets(name, kind, &order.specification);
        let data: &Bytes = &prepared.data;
        if data.len() as u64 > pages::SERIES {
            let most = pages::SERIES >> 20;
            let message =
                format!("the job has more than {most} MiB of data: store it as an object instead");
            return Err(JobError::Invalid(message));
        }
        let is_incomplete = !data.is_empty();
        let progress = |is_incomplete| {
            progress::write(&Progress {
                is_incomplete,
                accuracy: Accuracy::Exact,
                ..Progress::default()
            })
        };
        let session = self.service.enter().await?;
        let target = order.specification.pointer("/to/bucket");
        let submit = wire::SubmitJob {
            name: name.to_owned(),
            kind: kind.to_owned(),
            specification: progress::write(order)?,
            progress: progress(is_incomplete)?,
            held: is_incomplete,
            snapshots: rows::snapshots_read_by(&order.specification),
            target_bucket: target.and_then(Value::as_str).unwrap_or("").to_owned(),
        };
        session.propose(Command::SubmitJob(submit)).await?;
        if !is_incomplete {
            return Ok(());
        }
        for page in pages::cut(pages::DATA, data) {
            let page = wire::StepJob {
                page: Some(page),
                ..wire::StepJob::default()
            };
            self.step_new_job(&session, name, page).await?;
        }
        let last = wire::StepJob {
            progress: progress(false)?,
            released: true,
            ..wire::StepJob::default()
        };
        self.step_new_job(&session, name, last).await
    }

    async fn step_new_job(
        &self,
        session: &Entered,
        name: &str,
        step: wire::StepJob,
    ) -> Result<(), JobError> {
        let command = wire::StepJob {
            name: name.to_owned(),
            from: session.id(),
            ..step
        };
        session.propose(Command::StepJob(command)).await?;
        Ok(())
    }

    /// Returns the jobs that the caller may see, the newest first. With an operator action, that includes the background
    /// work.
    ///
    /// # Errors
    /// `AccessDenied` without `s3:ListJobs`, `ServiceUnavailable`.
    #[boxed]
    pub async fn list(&self, origin: &Origin) -> Result<Vec<Job>, JobError> {
        if self.oversees(origin, OperatorAction::ReadJobs) {
            return self.list_all().await;
        }
        self.check_job(origin, "s3:ListJobs", "*")?;
        self.list_for(Some(origin)).await
    }

    /// Returns the background work and the jobs of all accounts, for a caller whose operator action was checked.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn list_all(&self) -> Result<Vec<Job>, JobError> {
        self.list_for(None).await
    }

    /// Returns the jobs that a caller without an operator action sees, or all jobs.
    async fn list_for(&self, caller: Option<&Origin>) -> Result<Vec<Job>, JobError> {
        let mut jobs = rows::all(&self.service, false).await?;
        jobs.sort_by_key(|job| std::cmp::Reverse(job.submitted_ms));
        let mut listed = if caller.is_none() {
            self.system_jobs(&jobs).await?
        } else {
            Vec::new()
        };
        for job in jobs {
            let order: Order = progress::read(&job.specification)?;
            let is_seen = caller.is_none_or(|origin| is_visible(origin, order.submitter.as_ref()));
            if !system::is_system(&job.name) && is_seen {
                listed.push(self.info(job, order).await?);
            }
        }
        Ok(listed)
    }

    /// Describes a job.
    ///
    /// # Errors
    /// `NoSuchJob`; `AccessDenied` without `s3:DescribeJob`, `ServiceUnavailable`.
    #[boxed]
    pub async fn describe(&self, origin: &Origin, name: &str) -> Result<Job, JobError> {
        if system::is_system(name) && self.oversees(origin, DESCRIBE.of_operator) {
            return self.describe_system_job(name).await;
        }
        let (job, order) = self.visible_job(origin, DESCRIBE, name).await?;
        Ok(self.info(job, order).await?)
    }

    async fn describe_system_job(&self, name: &str) -> Result<Job, JobError> {
        let jobs = self.list_all().await?;
        let found = jobs.into_iter().find(|job| job.name == name);
        found.ok_or(JobError::NoSuchJob)
    }

    /// Returns the list of the objects for which a job has failed as CSV, without what was written to objects.
    ///
    /// # Errors
    /// As [`Jobs::describe`].
    #[boxed]
    pub async fn report(&self, origin: &Origin, name: &str) -> Result<Bytes, JobError> {
        let (job, _) = self.visible_job(origin, DESCRIBE, name).await?;
        let progress: Progress = progress::read(&job.progress)?;
        Ok(report::read(&self.service, name, progress.report).await?)
    }

    /// Checks that clients lose nothing if a job is cancelled.
    ///
    /// # Errors
    /// Those of [`Kind::check_cancellation`] and of [`Jobs::steer`].
    #[boxed]
    pub async fn check_cancellation(&self, origin: &Origin, name: &str) -> Result<(), JobError> {
        if system::is_system(name) {
            return Ok(());
        }
        let (job, order) = self.visible_job(origin, STEER, name).await?;
        if let Some(known) = self.kind(&job.kind) {
            known
                .kind
                .check_cancellation(&self.service, name, &order.specification)
                .await?;
        }
        Ok(())
    }

    /// Pauses, resumes or cancels a job. Returns its description.
    ///
    /// # Errors
    /// `NoSuchJob`, `NotNow`; `AccessDenied` without `s3:UpdateJobStatus`, `ServiceUnavailable`.
    #[boxed]
    pub async fn steer(&self, origin: &Origin, name: &str, steer: Steer) -> Result<Job, JobError> {
        if system::is_system(name) && self.oversees(origin, STEER.of_operator) {
            self.steer_system_job(name, steer).await?;
            return self.describe_system_job(name).await;
        }
        let (job, order) = self.visible_job(origin, STEER, name).await?;
        if order.submitter.is_none() && steer == Steer::Cancel {
            let reason = "a permanent job cannot be cancelled: pause it instead";
            return Err(JobError::NotNow(reason));
        }
        match (steer, &order.submitter) {
            (Steer::Resume, Some(submitter)) => self.resume(&job, submitter).await?,
            (Steer::Resume, None) | (Steer::Pause | Steer::Cancel, _) => {
                self.put_job_state(name, steer).await?
            }
        }
        self.news.notify_one();
        if steer == Steer::Cancel
            && let Some(known) = self.kind(&job.kind)
        {
            // A gateway that still works on the job does this too. Often there is none.
            clean_up(
                &self.service,
                known.kind.as_ref(),
                name,
                &order,
                Some(origin),
            )
            .await;
        }
        let (job, order) = self.stored_job(name).await?;
        Ok(self.info(job, order).await?)
    }

    /// Lets a submitted job continue now, with any access key of its submitter if its own key no longer works.
    async fn resume(&self, job: &wire::Job, submitter: &Submitter) -> Result<(), JobError> {
        let name = &job.name;
        let standing = submitter
            .standing(&self.service, name, KeyRule::Lacking)
            .await;
        let progress = match standing {
            Ok(Standing::Locked(_)) => {
                let reason =
                    "the job would pause again, because its submitter has no access key that works";
                return Err(JobError::NotNow(reason));
            }
            // An idle job has not noticed the loss of its key, and would pause. No step can advance this progress meanwhile.
            Ok(Standing::Acting(_, KeyRule::Any)) if job.session == 0 => {
                let stored: Progress = progress::read(&job.progress)?;
                match stored.keys {
                    KeyRule::Own => progress::write(&Progress {
                        keys: KeyRule::Lacking,
                        ..stored
                    })?,
                    KeyRule::Lacking | KeyRule::Any => Bytes::new(),
                }
            }
            // The next step reports an error.
            Ok(Standing::Acting(..)) | Err(_) => Bytes::new(),
        };
        self.put_job_state(name, Steer::Resume).await?;
        if job.rests_until_ms != 0 || !progress.is_empty() {
            self.wake(name, progress).await?;
        }
        Ok(())
    }

    /// Ends the rest of a job, by taking the job and releasing it in one entry. An empty `progress` keeps the stored progress.
    async fn wake(&self, name: &str, progress: Bytes) -> Result<(), S3Error> {
        let command = Command::StepJob(wire::StepJob {
            name: name.to_owned(),
            progress,
            released: true,
            ..wire::StepJob::default()
        });
        match self.service.enter().await?.propose(command).await {
            // A gateway has just taken the job.
            Ok(_)
            | Err(CommitError::Refused {
                refusal: Refusal::RowChanged,
                ..
            }) => Ok(()),
            Err(other) => Err(other.into()),
        }
    }

    pub(super) async fn put_job_state(&self, name: &str, steer: Steer) -> Result<(), JobError> {
        let state = match steer {
            Steer::Pause => wire::JobState::Paused,
            Steer::Resume => wire::JobState::Active,
            Steer::Cancel => wire::JobState::Cancelled,
        };
        let command = Command::SteerJob(wire::SteerJob {
            name: name.to_owned(),
            state: state.into(),
            page: None,
        });
        self.service.enter().await?.propose(command).await?;
        Ok(())
    }

    /// Reads a job that the caller may see, after checking its permission.
    async fn visible_job(
        &self,
        origin: &Origin,
        needed: Needed,
        name: &str,
    ) -> Result<(wire::Job, Order), JobError> {
        if self.oversees(origin, needed.of_operator) {
            return self.stored_job(name).await;
        }
        self.check_job(origin, needed.of_user, name)?;
        let (job, order) = self.stored_job(name).await?;
        if is_visible(origin, order.submitter.as_ref()) {
            Ok((job, order))
        } else {
            Err(JobError::NoSuchJob)
        }
    }

    async fn stored_job(&self, name: &str) -> Result<(wire::Job, Order), JobError> {
        let job = rows::one(&self.service, name)
            .await?
            .ok_or(JobError::NoSuchJob)?;
        let order: Order = progress::read(&job.specification)?;
        Ok((job, order))
    }

    /// Returns whether a caller may do something with the jobs of all accounts. The sessions of the root user may too.
    fn oversees(&self, origin: &Origin, action: OperatorAction) -> bool {
        origin.user.is_operator() || self.service.identities.may_operate(origin, action)
    }

    pub(super) fn check_job(
        &self,
        origin: &Origin,
        action: &str,
        name: &str,
    ) -> Result<(), S3Error> {
        let account = origin.user.account();
        let arn = format!("arn:aws:s3:{}:{account}:job/{name}", self.service.region);
        self.service
            .identities
            .check_own(origin, action, Resource::Other(&arn))
    }

    /// Checks that a job of this kind, or its dry run, may begin for the origin now.
    pub(super) async fn check_submitter(
        &self,
        origin: &Origin,
        kind: &dyn Kind,
        name: &str,
    ) -> Result<(), JobError> {
        match kind.operator_action() {
            Some(action) => self.service.identities.check_operator(origin, action)?,
            None => self.check_job(origin, "s3:CreateJob", name)?,
        }
        if self.needs_release(kind.name()) && self.service.path.views.is_unreleased().await? {
            return Err(JobError::NotNow(UNRELEASED));
        }
        Ok(())
    }
}

/// Removes what a cancelled job has left unfinished. The job stays cancelled if this is not possible now.
///
/// The submitter may have been deleted, or have lost its permissions. The user who cancels the job then tries with its own.
/// That user is unknown when the last step ends later, so the cluster steps in, but only for a job that was allowed a step.
pub(super) async fn clean_up(
    service: &Service,
    kind: &dyn Kind,
    name: &str,
    order: &Order,
    canceller: Option<&Origin>,
) {
    let cleaned = async {
        let jobs = rows::all(service, false).await?;
        let Some(row) = jobs.iter().find(|job| job.name == name) else {
            return Ok(());
        };
        let cursor = progress::read::<Progress>(&row.progress)?.cursor;
        let is_denial = |error: &S3Error| error.code() == Code::AccessDenied;
        let submitter = match submitter::origin_of(service, order.submitter.as_ref()).await {
            Err(gone) if is_denial(&gone) => None,
            found => Some(found?),
        };
        let cluster = submitter::origin_of(service, None).await?;
        let users = [
            submitter.as_ref(),
            canceller,
            (!cursor.is_null()).then_some(&cluster),
        ];
        let remains = rivals::Remains::new(kind, row, &jobs);
        let mut cleaned = Ok(());
        for user in users.into_iter().flatten() {
            let job = CancelledJob {
                name,
                origin: user,
                specification: &order.specification,
                cursor: &cursor,
                remains: remains.clone(),
            };
            let cause = Cause::of_job(name, Arc::clone(&user.user));
            cleaned = origin::follow(&cause, kind.clean_up(service, &job)).await;
            if !cleaned.as_ref().is_err_and(is_denial) {
                break;
            }
        }
        cleaned
    }
    .await;
    if let Err(error) = cleaned {
        tracing::warn!(job = name, %error, "a cancelled job has left something unfinished");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_short_and_plain() {
        for good in ["a", "copy-7k3f", "2026"] {
            assert_eq!(check_name(good), Ok(()));
        }
        for bad in ["", "A", "a b", "a/b", &"a".repeat(65)] {
            assert!(
                matches!(check_name(bad), Err(JobError::Invalid(_))),
                "{bad}"
            );
        }
    }
}
