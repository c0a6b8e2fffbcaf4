//! Connects the gateway with `cairn_admin`, which has the JSON API, `mc admin` and the console.

use std::sync::Arc;

use axum::body::Body;
use cairn_admin::minio_admin::{self, MinioAnswer};
use cairn_admin::{Console, OwnGateway, RequestHandler};
use cairn_requests::trail::{self, SignIn};
use futures_util::future::BoxFuture;
use http::{Request, Response};

use crate::gateway::Gateway;
use crate::observers::ObservedRequest;
use crate::state::AppState;
use crate::{app, backoff, traces};

/// Answers a request with a path of MinIO's admin API, which can also be one for a bucket named `minio`.
pub(crate) async fn answer_minio(inner: &Arc<AppState>, request: Request<Body>) -> Response<Body> {
    let agent = minio_admin::agent(&request);
    let is_from_console = minio_admin::is_from_console(request.extensions());
    if !is_from_console && !minio_admin::is_asked(&inner.admin, agent).await {
        return app::s3(axum::extract::State(Arc::clone(inner)), request).await;
    }
    let begun = inner.clock.monotonic();
    let MinioAnswer {
        operation,
        response,
    } = minio_admin::answer(&inner.admin, request).await;
    let took = inner.clock.monotonic().saturating_sub(begun);
    inner
        .metrics
        .answered(operation, response.status().as_u16(), took);
    traces::name(operation);
    response
}

impl Gateway {
    /// Answers a request to the console. Of these, only sign-ins have a line of their own in the audit log and the trace.
    pub(crate) async fn answer_console(
        &self,
        console: &Console,
        request: Request<Body>,
    ) -> Response<Body> {
        let own = self.for_console();
        let mut response = if console.is_sign_in(&request) {
            let audit = self.inner.audit.get();
            let observed = ObservedRequest::new(&self.inner, audit, None, "console", &request);
            let answered = async {
                trail::sign_in(SignIn::Attempted);
                console.respond(&own, request).await
            };
            observed.follow(answered).await
        } else {
            console.respond(&own, request).await
        };
        backoff::add_retry_after(&mut response, self.inner.ids.draw());
        response
    }

    /// Returns this gateway as its console reaches it.
    pub(crate) fn for_console(&self) -> OwnGateway {
        OwnGateway::new(Arc::clone(&self.inner.admin), Arc::new(self.clone()))
    }
}

impl RequestHandler for Gateway {
    fn handle(&self, request: Request<Body>) -> BoxFuture<'_, Response<Body>> {
        Box::pin(self.respond(request))
    }
}

#[cfg(test)]
mod tests;
