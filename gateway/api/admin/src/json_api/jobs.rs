//! `/v1/jobs`: submits, shows and steers jobs. Every user can submit jobs, which act with its permissions.

use cairn_api::jobs::{DryRunPage, Job, JobList, PlannedAction, PlannedChange, PlannedTotals};
use cairn_api::routes;
use cairn_identity::OperatorAction;
use cairn_jobs::{Effect, JobError, Steer, Tally};
use http::{StatusCode, Uri};
use serde_json::Value;

use super::call::{Call, PathParameters, route_of};
use super::handler::{RawResponse, raw_response};
use super::{continuation, tasks};
use crate::api_error::{ApiError, ApiResult};

impl From<JobError> for ApiError {
    fn from(error: JobError) -> Self {
        match error {
            JobError::Invalid(reason) => Self::invalid(reason),
            JobError::NoSuchJob => {
                let message = "there is no job with this name";
                Self::new(StatusCode::NOT_FOUND, "NoSuchJob", message)
            }
            JobError::NameTaken => {
                let message = "there is a job with this name";
                Self::new(StatusCode::CONFLICT, "JobExists", message)
            }
            JobError::TooMany => {
                let message = "there are too many jobs that have not ended: cancel one";
                Self::new(StatusCode::CONFLICT, "TooManyJobs", message)
            }
            JobError::NotNow(reason) => Self::new(StatusCode::CONFLICT, "NotNow", reason),
            JobError::Other(error) => error.into(),
        }
    }
}

pub(super) async fn list(call: Call<routes::ListJobs>) -> ApiResult<JobList> {
    let listing = match call.query().get("system") {
        None | Some("false") => {
            let jobs = call.jobs.list(&call.origin).await?;
            JobList { jobs, tasks: None }
        }
        Some("true") => {
            let identities = &call.service.identities;
            identities.check_operator(&call.origin, OperatorAction::ReadJobs)?;
            let mut jobs = call.jobs.list(&call.origin).await?;
            jobs.retain(|job| job.submitter.is_none());
            JobList {
                jobs,
                tasks: Some(tasks::list(&call).await?),
            }
        }
        Some(_) => return Err(ApiError::invalid("system: it must be true or false")),
    };
    Ok(listing)
}

pub(super) async fn submit(call: Call<routes::SubmitJob>) -> ApiResult<Job> {
    let job = call.document("a job")?;
    Ok(call.jobs.submit(&call.origin, job).await?)
}

pub(super) async fn dry_run(call: Call<routes::DryRunJob>) -> ApiResult<DryRunPage> {
    let asked = call.document("a dry run")?;
    let (mut totals, after): (PlannedTotals, Option<Value>) = match &asked.after {
        Some(after) => continuation::read(after)?,
        None => Default::default(),
    };
    let step = call
        .jobs
        .dry_run(&call.origin, &asked.kind, &asked.specification, after)
        .await?;
    let changes = planned(step.tally);
    for change in &changes {
        totals.add(change.action);
    }
    let next = step.next.map(|next| continuation::write(&(totals, next)));
    Ok(DryRunPage {
        changes,
        totals,
        next: next.transpose()?,
        warning: step.warning,
    })
}

fn planned(tally: Tally) -> Vec<PlannedChange> {
    let changes = tally.changes.into_iter().map(|change| {
        let (action, reason) = match change.effect {
            Effect::Created => (PlannedAction::Create, None),
            Effect::Replaced => (PlannedAction::Replace, None),
            Effect::Deleted => (PlannedAction::Delete, None),
            Effect::Kept(reason) => (PlannedAction::Keep, Some(reason.to_owned())),
        };
        PlannedChange {
            action,
            key: change.key,
            version_id: change.version_id,
            to: change.to,
            reason,
        }
    });
    let failures = tally.failures.into_iter().map(|failure| PlannedChange {
        action: PlannedAction::Fail,
        key: failure.key,
        version_id: failure.version_id,
        to: None,
        reason: Some(failure.error.to_string()),
    });
    changes.chain(failures).collect()
}

pub(super) async fn show(call: Call<routes::ShowJob>) -> ApiResult<Job> {
    Ok(call.jobs.describe(&call.origin, &call.route.name).await?)
}

pub(super) async fn failures(call: Call<routes::JobFailures>) -> RawResponse {
    let report = call.jobs.report(&call.origin, &call.route.name).await?;
    Ok(raw_response("text/csv", report))
}

pub(super) async fn steer(call: Call<routes::SteerJob>) -> ApiResult<Job> {
    let steer = steering(&call.route.change)?;
    let name = &call.route.name;
    if steer == Steer::Cancel && call.query().get("force") != Some("true") {
        call.jobs.check_cancellation(&call.origin, name).await?;
    }
    Ok(call.jobs.steer(&call.origin, name, steer).await?)
}

/// Treats a path with an unknown change like any other unknown path.
pub(super) fn check_change(path: &PathParameters, _: &Uri) -> ApiResult<()> {
    steering(&route_of::<routes::SteerJob>(path).change).map(drop)
}

fn steering(change: &str) -> ApiResult<Steer> {
    match change {
        "pause" => Ok(Steer::Pause),
        "resume" => Ok(Steer::Resume),
        "cancel" => Ok(Steer::Cancel),
        _ => Err(ApiError::not_found()),
    }
}
