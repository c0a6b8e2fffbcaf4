//! Jobs: long-running work of the gateways. Their documents belong to the gateways. This module decides which session
//! holds a job, and stores each step together with that decision.
//!
//! A session holds a job for as long as it is open. The next session of the job therefore knows that every command of
//! the last holder has been applied or will be refused.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_model::limits;
use cairn_model::planted::{Bug, planted};
use cairn_wire::metadata::{
    ForkProgress, Job, JobPage, JobState, Refusal, Reply, SteerJob, StepJob, SubmitJob,
};

use super::{
    ApplyError, Context, Stop, Transaction, bucket_snapshots, malformed, refuse, reply_with,
};
use crate::keyspace::KeyKind as _;
use crate::keyspace::bucket::{BucketKey, BucketNameKey};
use crate::keyspace::job::{JobKey, JobPageKey, JobPageRow};
use crate::keyspace::session::SessionKey;
use crate::sites::hooks::{self, BucketEvent};

/// Whether an open session holds a job.
fn is_held(txn: &Transaction<'_>, job: &Job) -> Result<bool, ApplyError> {
    let session = match job.session {
        0 => None,
        session => txn.get(&SessionKey(session))?,
    };
    Ok(session.is_some_and(|session| !session.ended))
}

/// Whether an active or paused job meets a condition.
pub(super) fn has_open(
    txn: &Transaction<'_>,
    is_wanted: impl Fn(&Job) -> bool,
) -> Result<bool, Stop> {
    let jobs = txn.scan::<JobKey>(&[JobKey::PREFIX], limits::JOBS_MAX)?;
    let is_open = |job: &Job| matches!(job.state(), JobState::Active | JobState::Paused);
    Ok(jobs.iter().any(|(_, job)| is_open(job) && is_wanted(job)))
}

/// Whether a job is active or paused that is not among the named ones.
pub(super) fn has_open_besides(txn: &Transaction<'_>, names: &[String]) -> Result<bool, Stop> {
    let names: BTreeSet<&String> = names.iter().collect();
    has_open(txn, |job| !names.contains(&job.name))
}

/// Creates a job.
pub(super) fn submit(
    txn: &mut Transaction<'_>,
    context: &Context,
    mut command: SubmitJob,
) -> Result<Reply, Stop> {
    if !context.has_level(LEVEL_OF_SAFE_DEFAULTS) {
        command.snapshots.clear();
    }
    check_document(&command.snapshots.join(" ").into())?;
    let lengths = 1..=limits::JOB_NAME_LEN_MAX;
    if !lengths.contains(&command.name.len()) || !lengths.contains(&command.kind.len()) {
        return malformed("the name or the kind of a job has a wrong length");
    }
    check_document(&command.specification)?;
    check_document(&command.progress)?;
    let key = JobKey(command.name.clone());
    if txn.get(&key)?.is_some() {
        return refuse(Refusal::InUse);
    }
    make_room(txn)?;
    let target = match txn.get(&BucketNameKey(command.target_bucket))? {
        Some(named) => txn.get(&BucketKey(named.id))?,
        None => None,
    };
    let fork = target.filter(|bucket| bucket.fork_job == command.name);
    let job = Job {
        fork_bucket: fork.map_or(0, |bucket| bucket.id),
        name: command.name,
        kind: command.kind,
        specification: command.specification,
        progress: command.progress,
        snapshots: command.snapshots,
        state: JobState::Active.into(),
        session: if command.held { context.session } else { 0 },
        submitted_ms: context.now_ms,
        changed_ms: context.now_ms,
        ..Job::default()
    };
    txn.put(&key, &job);
    Ok(Reply::default())
}

/// Ends the rest of a permanent job, or creates the job.
pub(super) fn wake(txn: &mut Transaction<'_>, context: &Context, name: &str) -> Result<(), Stop> {
    let key = JobKey(name.to_owned());
    if let Some(mut job) = txn.get(&key)? {
        job.rests_until_ms = 0;
        txn.put(&key, &job);
        return Ok(());
    }
    let command = SubmitJob {
        name: name.to_owned(),
        kind: name.to_owned(),
        ..SubmitJob::default()
    };
    submit(txn, context, command).map(drop)
}

fn check_document(document: &Bytes) -> Result<(), Stop> {
    if document.len() > limits::JOB_DOCUMENT_LEN_MAX {
        refuse(Refusal::TooLarge)
    } else {
        Ok(())
    }
}

/// Deletes the job that ended first if there is no room for another one.
fn make_room(txn: &mut Transaction<'_>) -> Result<(), Stop> {
    let jobs = txn.scan::<JobKey>(&[JobKey::PREFIX], limits::JOBS_MAX)?;
    if jobs.len() < limits::JOBS_MAX {
        return Ok(());
    }
    let ended = jobs.into_iter().filter(|(_, job)| job.ended_ms != 0);
    match ended.min_by_key(|(_, job)| job.ended_ms) {
        Some((key, _)) => delete(txn, &key),
        None => refuse(Refusal::TooMany),
    }
}

/// Deletes a job with its pages.
pub(super) fn delete(txn: &mut Transaction<'_>, key: &JobKey) -> Result<(), Stop> {
    drop_pages(txn, &JobPageKey::of_job(&key.0))?;
    txn.delete(key);
    Ok(())
}

fn drop_pages(txn: &mut Transaction<'_>, prefix: &[u8]) -> Result<(), Stop> {
    let most = limits::JOB_SERIES_MAX * limits::JOB_PAGES_MAX;
    for (key, _) in txn.scan::<JobPageKey>(prefix, most as usize)? {
        txn.delete(&key);
    }
    Ok(())
}

/// Stores a step, or takes over a free job.
pub(super) fn step(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: StepJob,
) -> Result<Reply, Stop> {
    if context.session == 0 {
        return malformed("a job is held by a session");
    }
    check_document(&command.progress)?;
    let key = JobKey(command.name.clone());
    let Some(mut job) = txn.get(&key)? else {
        return refuse(Refusal::NoSuchKey);
    };
    let may = match command.from {
        0 => job.state() == JobState::Active && !is_held(txn, &job)?,
        from => job.session == from || planted(Bug::JobLeaseUnchecked),
    };
    if !may {
        return refuse(Refusal::RowChanged);
    }
    let is_interrupted = command.from == 0 && job.session != 0;
    for series in &command.dropped {
        let (series, _) = page_of(*series, 0)?;
        drop_pages(txn, &JobPageKey::of_series(&command.name, series))?;
    }
    if let Some(page) = command.page {
        put_page(txn, command.name, page)?;
    }
    if !command.progress.is_empty() {
        job.progress = command.progress;
    }
    job.rests_until_ms = command.rests_until_ms;
    let ended = JobState::try_from(command.ended).unwrap_or(JobState::Unknown);
    if job.state() != JobState::Cancelled && matches!(ended, JobState::Done | JobState::Failed) {
        job.state = ended.into();
        job.ended_ms = context.now_ms;
    }
    let holds = job.state() == JobState::Active && job.rests_until_ms == 0 && !command.released;
    job.session = if holds { context.session } else { 0 };
    job.changed_ms = context.now_ms;
    txn.put(&key, &job);
    bucket_snapshots::release(txn, &job)?;
    update_fork(txn, context, &job)?;
    Ok(reply_with(
        u64::from(holds) + u64::from(holds && is_interrupted),
    ))
}

/// Makes a fork name its job for as long as the job is open. Every request reads the row of its bucket, so gateways need
/// no other query. A failed job can be resumed.
fn update_fork(txn: &mut Transaction<'_>, context: &Context, job: &Job) -> Result<(), Stop> {
    let name = if job.ended_ms == 0 {
        job.name.as_str()
    } else {
        ""
    };
    let key = BucketKey(job.fork_bucket);
    if let Some(mut bucket) = txn.get(&key)?.filter(|bucket| bucket.fork_job != name) {
        let fork = ForkProgress {
            job: job.name.clone(),
            has_ended: job.ended_ms != 0,
        };
        hooks::on_bucket(txn, context, BucketEvent::ChangingFork(&bucket, fork))?;
        name.clone_into(&mut bucket.fork_job);
        txn.put(&key, &bucket);
    }
    Ok(())
}

fn page_of(series: u32, number: u32) -> Result<(u8, u32), Stop> {
    match u8::try_from(series) {
        Ok(short) if series < limits::JOB_SERIES_MAX && number < limits::JOB_PAGES_MAX => {
            Ok((short, number))
        }
        _ => malformed("number of a page"),
    }
}

fn put_page(txn: &mut Transaction<'_>, job: String, page: JobPage) -> Result<(), Stop> {
    let (series, number) = page_of(page.series, page.number)?;
    if !(1..=limits::JOB_PAGE_LEN_MAX).contains(&page.document.len()) {
        return refuse(Refusal::TooLarge);
    }
    let key = JobPageKey {
        job,
        series,
        number,
    };
    let document = page.document;
    txn.put(&key, &JobPageRow { document });
    Ok(())
}

/// Pauses, resumes or cancels a job, or replaces one of its pages. The session that holds it keeps it until its step has ended.
pub(super) fn steer(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: SteerJob,
) -> Result<Reply, Stop> {
    let key = JobKey(command.name.clone());
    let Some(mut job) = txn.get(&key)? else {
        return refuse(Refusal::NoSuchKey);
    };
    let is_over = matches!(job.state(), JobState::Done | JobState::Cancelled);
    let state = command.state();
    if let Some(page) = command.page
        && context.has_level(LEVEL_OF_SAFE_DEFAULTS)
    {
        if is_over {
            return refuse(Refusal::PreconditionFailed);
        }
        put_page(txn, command.name, page)?;
        return Ok(Reply::default());
    }
    let ended_ms = match state {
        JobState::Active | JobState::Paused => 0,
        JobState::Cancelled => context.now_ms,
        _ => return malformed("state of a job"),
    };
    if is_over {
        return refuse(Refusal::PreconditionFailed);
    }
    job.state = command.state;
    job.ended_ms = ended_ms;
    job.changed_ms = context.now_ms;
    txn.put(&key, &job);
    bucket_snapshots::release(txn, &job)?;
    update_fork(txn, context, &job)?;
    Ok(Reply::default())
}
