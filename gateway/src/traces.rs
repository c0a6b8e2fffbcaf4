//! The traces of requests begin in the gateway.

use std::borrow::Cow;

use axum::body::Body;
use cairn_rpc::trace::{self, Context};
use cairn_telemetry::{RequestId, TraceParent};
use http::{HeaderMap, HeaderName, Request, Response};

use crate::state::AppState;

const TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");

/// Returns the context of a request, and the name of its first span.
pub(crate) fn context(
    inner: &AppState,
    id: RequestId,
    request: &Request<Body>,
) -> (Context, Cow<'static, str>) {
    let context = Context::of_client(id, parent(request.headers()), inner.recorder.as_ref());
    let name = if context.is_recorded() {
        Cow::Owned(request.method().as_str().to_owned())
    } else {
        Cow::Borrowed("")
    };
    (context, name)
}

/// Returns the trace that the client has begun. A second header makes both invalid.
fn parent(headers: &HeaderMap) -> Option<TraceParent> {
    let mut all = headers.get_all(TRACEPARENT).iter();
    let first = all.next()?.to_str().ok()?;
    all.next().is_none().then(|| first.parse().ok()).flatten()
}

/// Names the first span of a request after its operation.
pub(crate) fn name(operation: &'static str) {
    trace::describe(|span| span.name = operation.into());
}

/// Adds the status of a response to the first span.
pub(crate) fn answered(response: Response<Body>) -> Response<Body> {
    trace::describe(|span| {
        let status = response.status();
        span.add("http.response.status_code", u64::from(status.as_u16()));
        if status.is_server_error() {
            span.failure = Some(status.to_string());
        }
    });
    response
}

#[cfg(test)]
mod tests;
