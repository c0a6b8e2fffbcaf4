//! Answers with jobs and the pages of their data.

use std::ops::Bound;

use cairn_model::limits;
use cairn_wire::metadata::{GetJob, Job, JobAnswer, JobPage, JobState, JobsAnswer, ListJobs};

use super::{QueryError, Rows, page_size};
use crate::apply::ApplyError;
use crate::keyspace::KeyKind as _;
use crate::keyspace::job::{JobKey, JobPageKey};
use crate::keyspace::session::SessionKey;

/// A page of the jobs.
pub(crate) fn list(rows: &Rows<'_>, query: &ListJobs) -> Result<JobsAnswer, ApplyError> {
    let limit = page_size(query.limit, limits::JOBS_PER_ANSWER);
    let mut answer = JobsAnswer::default();
    let after = JobKey(query.after.clone()).encode();
    for row in rows.scan_from::<JobKey>(Bound::Excluded(&after), &[JobKey::PREFIX]) {
        let job = with_gateway(rows, row?.1)?;
        if query.free && (job.state() != JobState::Active || job.session != 0) {
            continue;
        }
        if answer.jobs.len() >= limit {
            answer.truncated = true;
            break;
        }
        answer.jobs.push(job);
    }
    Ok(answer)
}

/// Adds the gateway that works on a job, or removes the session if it has ended.
fn with_gateway(rows: &Rows<'_>, job: Job) -> Result<Job, ApplyError> {
    let session = match job.session {
        0 => None,
        session => rows.get(&SessionKey(session))?,
    };
    Ok(match session.filter(|session| !session.ended) {
        Some(session) => Job {
            gateway: session.gateway,
            ..job
        },
        None => Job {
            session: 0,
            is_abandoned: job.session != 0,
            ..job
        },
    })
}

/// A job and pages of one of its series.
pub(crate) fn get(rows: &Rows<'_>, query: GetJob) -> Result<JobAnswer, QueryError> {
    let Some(job) = rows.get(&JobKey(query.name.clone()))? else {
        return Ok(JobAnswer::default());
    };
    let Ok(series) = u8::try_from(query.series) else {
        return Err(QueryError::Malformed("series of pages"));
    };
    let from = JobPageKey {
        job: query.name.clone(),
        series,
        number: query.page,
    };
    let (from, prefix) = (from.encode(), JobPageKey::of_series(&query.name, series));
    let limit = page_size(query.pages, limits::JOB_PAGES_PER_ANSWER);
    let mut pages = Vec::new();
    let found = rows.scan_from::<JobPageKey>(Bound::Included(&from), &prefix);
    for row in found.take(limit) {
        let (key, row) = row?;
        pages.push(JobPage {
            series: key.series.into(),
            number: key.number,
            document: row.document,
        });
    }
    Ok(JobAnswer {
        job: Some(with_gateway(rows, job)?),
        pages,
    })
}

/// Whether operators have paused a job. One that does not exist is not paused.
pub(crate) fn is_paused(rows: &Rows<'_>, name: &str) -> Result<bool, ApplyError> {
    let job = rows.get(&JobKey(name.to_owned()))?;
    Ok(job.is_some_and(|job| job.state() == JobState::Paused))
}
