//! The standard service `grpc.health.v1.Health`. All services are serving if `/health/ready` succeeds.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream;
use http::{HeaderMap, Method};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::Status;

use self::messages::health_check_response::ServingStatus;
use self::messages::{
    HealthCheckRequest, HealthCheckResponse, HealthListRequest, HealthListResponse,
};
use crate::call::{IncomingCall, SHORT_MESSAGE_LEN};
use crate::counterpart::{CounterpartRequest, CounterpartSender};
use crate::reply::{self, CallReply};
use crate::{reflection, refusal};

#[expect(unreachable_pub, reason = "the code is generated")]
pub(crate) mod messages {
    include!(concat!(env!("OUT_DIR"), "/grpc.health.v1.rs"));
}

pub(crate) const SERVICE: &str = "grpc.health.v1.Health";

/// The time between two checks for a client that watches.
const CHECK_EVERY: Duration = Duration::from_secs(1);

pub(crate) async fn answer(
    mut call: IncomingCall,
    method: &str,
    places: &Arc<Semaphore>,
) -> CallReply {
    // A check needs no token, and a request with a signature would belong to a bucket named `health`.
    call.sender.headers.clear();
    if method == "List" {
        let HealthListRequest {} = call.message(SHORT_MESSAGE_LEN).await?;
        let status = check(&call.sender, "").await;
        let names = reflection::SERVICES.into_iter().chain([""]);
        let statuses = names
            .map(|name| (name.to_owned(), message(status)))
            .collect();
        return Ok(reply::one(
            &HeaderMap::new(),
            HealthListResponse { statuses },
        ));
    }
    if !matches!(method, "Check" | "Watch") {
        return Err(refusal::unknown(method));
    }
    let HealthCheckRequest { service } = call.message(SHORT_MESSAGE_LEN).await?;
    let sender = call.sender;
    if method == "Watch" {
        let watch = HealthWatch {
            _place: refusal::anonymous_place(places)?,
            sender,
            service,
            last: None,
        };
        return Ok(reply::many(
            &HeaderMap::new(),
            stream::try_unfold(watch, HealthWatch::next),
        ));
    }
    match check(&sender, &service).await {
        ServingStatus::ServiceUnknown => Err(Status::not_found("There is no such service.")),
        status => Ok(reply::one(&HeaderMap::new(), message(status))),
    }
}

async fn check(sender: &CounterpartSender, service: &str) -> ServingStatus {
    if !service.is_empty() && !reflection::SERVICES.contains(&service) {
        return ServingStatus::ServiceUnknown;
    }
    let request = CounterpartRequest::new(Method::GET, "/health/ready");
    match sender.send(request).await {
        Ok(_) => ServingStatus::Serving,
        Err(_) => ServingStatus::NotServing,
    }
}

fn message(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse {
        status: status.into(),
    }
}

struct HealthWatch {
    sender: CounterpartSender,
    service: String,
    last: Option<ServingStatus>,
    _place: OwnedSemaphorePermit,
}

impl HealthWatch {
    /// Returns the status at first, and then waits until it has changed.
    async fn next(mut self) -> Result<Option<(HealthCheckResponse, Self)>, Status> {
        loop {
            // A client learns that the gateway is no longer serving before its stream ends.
            let is_stopping = self.sender.host.is_stopping();
            let status = check(&self.sender, &self.service).await;
            if self.last != Some(status) {
                self.last = Some(status);
                return Ok(Some((message(status), self)));
            }
            if is_stopping {
                return Err(reply::stopping());
            }
            self.sender.service.clock.sleep(CHECK_EVERY).await;
        }
    }
}
