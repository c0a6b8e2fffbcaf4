//! The service `cairn.v1.Jobs`.

use std::time::Duration;

use cairn_api::route::Route;
use cairn_api::routes;
use cairn_api::states::JobState;
use cairn_model::{DomainId, limits};
use cairn_service::account_shares::Place;
use futures_util::{StreamExt as _, stream};
use http::Method;
use serde_json::{Value, json};
use tonic::{Code, Status};

use crate::call::{IncomingCall, SHORT_MESSAGE_LEN};
use crate::counterpart::{CounterpartRequest, CounterpartSender};
use crate::messages::{Job, JobList, JobRequest, ListJobsRequest, ReportPiece, SubmitJobRequest};
use crate::reply::{self, CallReply};
use crate::{documents, refusal};

pub(crate) const SERVICE: &str = "cairn.v1.Jobs";

const JOBS: &str = routes::ListJobs::DECLARATION.path;
/// The time between two looks at a job that is watched.
const LOOK_EVERY: Duration = Duration::from_secs(1);

pub(crate) async fn answer(mut call: IncomingCall, method: &str) -> CallReply {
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
async fn of_job(call: &mut IncomingCall, method: Method) -> Result<CounterpartRequest, Status> {
    let JobRequest { name } = call.message(SHORT_MESSAGE_LEN).await?;
    Ok(CounterpartRequest::new(method, JOBS).segment(&name))
}

fn submission(asked: SubmitJobRequest) -> Result<CounterpartRequest, Status> {
    let specification = serde_json::from_str::<Value>(&asked.specification)
        .map_err(|error| refusal::invalid(&format!("The specification is not JSON: {error}")))?;
    let document = json!({
        "kind": asked.kind,
        "name": (!asked.name.is_empty()).then_some(asked.name),
        "specification": specification,
        "share": asked.share,
        "report": asked.report.map(|report| json!({ "bucket": report.bucket, "prefix": report.prefix })),
    });
    Ok(CounterpartRequest::new(Method::POST, JOBS).json(&document))
}

async fn list(mut call: IncomingCall) -> CallReply {
    let ListJobsRequest {} = call.message(SHORT_MESSAGE_LEN).await?;
    let response = call
        .sender
        .send(CounterpartRequest::new(Method::GET, JOBS))
        .await?;
    reply::document::<JobList>(response).await
}

async fn failures(mut call: IncomingCall) -> CallReply {
    let request = of_job(&mut call, Method::GET).await?.segment("failures");
    let response = call.sender.send(request).await?;
    let (parts, mut report) = documents::whole(response).await?.into_parts();
    let longest = usize::try_from(limits::GRPC_FRAME_LEN).unwrap_or(usize::MAX);
    let pieces = std::iter::from_fn(move || {
        let data = report.split_to(report.len().min(longest));
        (!data.is_empty()).then_some(Ok(ReportPiece { data }))
    });
    Ok(reply::many(&parts.headers, stream::iter(pieces)))
}

async fn watch(mut call: IncomingCall, account: DomainId) -> CallReply {
    let JobRequest { name } = call.message(SHORT_MESSAGE_LEN).await?;
    let sender = call.sender;
    let request = CounterpartRequest::new(Method::GET, JOBS).segment(&name);
    let (parts, body) = sender.send(request).await?.into_parts();
    let first: Job = documents::read(body).await?;
    let place = sender.service.reserve_reader(account);
    let watch = JobWatch {
        _place: place.map_err(|error| refusal::of_error(&error))?,
        sender,
        last: first.clone(),
    };
    let later = stream::try_unfold(watch, JobWatch::next);
    Ok(reply::many(
        &parts.headers,
        stream::iter([Ok(first)]).chain(later),
    ))
}

/// Returns whether the next look at a job can succeed.
fn is_passing(refused: &Status) -> bool {
    matches!(refused.code(), Code::Unavailable | Code::ResourceExhausted)
}

/// A job that is watched. Every look is a request of its own, so a client that loses its permission loses the stream.
struct JobWatch {
    sender: CounterpartSender,
    last: Job,
    _place: Place,
}

impl JobWatch {
    /// Waits until the job has changed. Returns `None` after it has ended.
    async fn next(mut self) -> Result<Option<(Job, Self)>, Status> {
        while !JobState::named(&self.last.status).has_ended() {
            self.sender.service.clock.sleep(LOOK_EVERY).await;
            if self.sender.host.is_stopping() {
                return Err(reply::stopping());
            }
            let request = CounterpartRequest::new(Method::GET, JOBS).segment(&self.last.name);
            let job: Job = match self.sender.send(request).await {
                Ok(response) => documents::read(response.into_body()).await?,
                Err(refused) if is_passing(&refused) => continue,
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
