//! The service `cairn.v1.Jobs`.

use std::time::Duration;

use cairn_model::{DomainId, limits};
use cairn_service::account_shares::Place;
use futures_util::{StreamExt as _, stream};
use http::Method;
use serde_json::{Value, json};
use tonic::{Code, Status};

use crate::call::{Call, SHORT};
use crate::counterpart::{Counterpart, Sender};
use crate::messages::{Job, JobList, JobRequest, ListJobsRequest, ReportPiece, SubmitJobRequest};
use crate::reply::{self, Reply};
use crate::{documents, refusal};

pub(crate) const SERVICE: &str = "cairn.v1.Jobs";

const JOBS: &str = "/v1/jobs";
/// The time between two looks at a job that is watched.
const LOOK_EVERY: Duration = Duration::from_secs(1);

pub(crate) async fn answer(mut call: Call, method: &str) -> Reply {
    let account = call.authenticate(JOBS).await?;
    let request = match method {
        "SubmitJob" => submission(call.message(limits::JOB_SUBMISSION_LEN_MAX).await?)?,
        "GetJob" => of_job(&mut call, Method::GET).await?,
        "PauseJob" => of_job(&mut call, Method::POST).await?.segment("pause"),
        "ResumeJob" => of_job(&mut call, Method::POST).await?.segment("resume"),
        "CancelJob" => of_job(&mut call, Method::POST).await?.segment("cancel"),
        "ListJobs" => return list(call).await,
        "WatchJob" => return watch(call, account).await,
        "ReadJobFailures" => return failures(call).await,
        _ => return Err(refusal::unknown(method)),
    };
    reply::document::<Job>(call.sender.send(request).await?).await
}

/// Reads the name of a job, and begins a request about it.
async fn of_job(call: &mut Call, method: Method) -> Result<Counterpart, Status> {
    let JobRequest { name } = call.message(SHORT).await?;
    Ok(Counterpart::new(method, JOBS).segment(&name))
}

fn submission(asked: SubmitJobRequest) -> Result<Counterpart, Status> {
    let specification = serde_json::from_str::<Value>(&asked.specification)
        .map_err(|error| refusal::invalid(&format!("The specification is not JSON: {error}")))?;
    let document = json!({
        "kind": asked.kind,
        "name": Some(asked.name).filter(|name| !name.is_empty()),
        "specification": specification,
        "share": asked.share,
        "report": asked.report.map(|report| json!({ "bucket": report.bucket, "prefix": report.prefix })),
    });
    Ok(Counterpart::new(Method::POST, JOBS).json(&document))
}

async fn list(mut call: Call) -> Reply {
    let ListJobsRequest {} = call.message(SHORT).await?;
    let response = call
        .sender
        .send(Counterpart::new(Method::GET, JOBS))
        .await?;
    reply::document::<JobList>(response).await
}

async fn failures(mut call: Call) -> Reply {
    let request = of_job(&mut call, Method::GET).await?.segment("failures");
    let (headers, mut report) = documents::whole(call.sender.send(request).await?).await?;
    let longest = usize::try_from(limits::GRPC_FRAME_LEN).unwrap_or(usize::MAX);
    let pieces = std::iter::from_fn(move || {
        let data = report.split_to(report.len().min(longest));
        (!data.is_empty()).then_some(Ok(ReportPiece { data }))
    });
    Ok(reply::many(&headers, stream::iter(pieces)))
}

async fn watch(mut call: Call, account: DomainId) -> Reply {
    let JobRequest { name } = call.message(SHORT).await?;
    let sender = call.sender;
    let request = Counterpart::new(Method::GET, JOBS).segment(&name);
    let (headers, first) = documents::read::<Job>(sender.send(request).await?).await?;
    let place = sender.service.reserve_reader(account);
    let watch = Watch {
        _place: place.map_err(|error| refusal::of_error(&error))?,
        sender,
        last: first.clone(),
    };
    let later = stream::try_unfold(watch, Watch::next);
    Ok(reply::many(
        &headers,
        stream::iter([Ok(first)]).chain(later),
    ))
}

/// A job that is watched. Every look is a request of its own, so a client that loses its permission loses the stream.
struct Watch {
    sender: Sender,
    last: Job,
    _place: Place,
}

impl Watch {
    /// Waits until the job has changed. Returns `None` after it has ended.
    async fn next(mut self) -> Result<Option<(Job, Self)>, Status> {
        while !matches!(self.last.status.as_str(), "cancelled" | "done" | "failed") {
            self.sender.service.clock.sleep(LOOK_EVERY).await;
            if self.sender.host.is_stopping() {
                return Err(reply::stopping());
            }
            let request = Counterpart::new(Method::GET, JOBS).segment(&self.last.name);
            let (_, job) = match self.sender.send(request).await {
                Ok(response) => documents::read::<Job>(response).await?,
                Err(refused)
                    if matches!(refused.code(), Code::Unavailable | Code::ResourceExhausted) =>
                {
                    continue;
                }
                Err(refused) => return Err(refused),
            };
            if job != self.last {
                self.last = job.clone();
                return Ok(Some((job, self)));
            }
        }
        Ok(None)
    }
}
