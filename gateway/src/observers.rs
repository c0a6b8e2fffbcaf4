//! The place where a request ends for the audit log and the live trace.

use axum::body::Body;
use cairn_data::origin::Cause;
use cairn_requests::trail::Follower;
use cairn_service::accesses;
use http::{Request, Response, StatusCode};

use crate::audit::{Answered, Audit};
use crate::request_log::Asked;
use crate::request_trace::PendingTrace;
use crate::state::AppState;

/// A request that is being handled. It is recorded when this is dropped, so that a client cannot hide a change by
/// disconnecting.
pub(crate) struct ObservedRequest<'a> {
    gateway: &'a AppState,
    audit: Option<&'a Audit>,
    trace: Option<PendingTrace>,
    asked: Asked,
    cause: Option<&'a Cause>,
    trail: Follower,
    status: Option<StatusCode>,
}

impl<'a> ObservedRequest<'a> {
    /// Begins to observe a request. `api` is the name of its API in the trace.
    pub(crate) fn new<B>(
        gateway: &'a AppState,
        audit: Option<&'a Audit>,
        cause: Option<&'a Cause>,
        api: &'static str,
        request: &Request<B>,
    ) -> Self {
        let trace = PendingTrace::begin(gateway, api, request);
        let trail = match trace {
            Some(_) => Follower::with_diagnosis(),
            None => Follower::default(),
        };
        Self {
            gateway,
            audit,
            trace,
            asked: Asked::of(request),
            cause,
            trail,
            status: None,
        }
    }

    /// Handles the request, and records it.
    pub(crate) async fn follow(
        mut self,
        handled: impl Future<Output = Response<Body>>,
    ) -> Response<Body> {
        let response = self.trail.follow(handled).await;
        self.note_response(&response);
        response
    }

    /// Records a request that was refused before it was routed.
    pub(crate) fn refuse(mut self, refused: &cairn_s3::S3Error, response: &Response<Body>) {
        self.trail.note_failure(refused);
        self.note_response(response);
    }

    fn note_response(&mut self, response: &Response<Body>) {
        self.status = Some(response.status());
        if let Some(trace) = &mut self.trace {
            trace.response_bytes = http_body::Body::size_hint(response.body()).exact();
        }
    }
}

impl Drop for ObservedRequest<'_> {
    fn drop(&mut self) {
        let observer = self.audit.and(self.cause).and_then(Cause::observer);
        let answered = Answered {
            asked: &self.asked,
            hosts: &self.gateway.hosts,
            trail: self.trail.finish(),
            accesses: observer.map(accesses::of_request).unwrap_or_default(),
            status: self.status,
        };
        if let Some(trace) = self.trace.take() {
            trace.publish(self.gateway, &answered);
        }
        if let Some(audit) = self.audit {
            if self.gateway.service.logs.audits_reads() {
                audit.record_reads(&answered);
            }
            audit.record(answered);
        }
    }
}
