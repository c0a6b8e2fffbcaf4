//! Passes the requests of `mc admin` to `cairn_admin`, which also has the JSON API and the console.

use std::sync::Arc;

use axum::body::Body;
use cairn_admin::minio_admin::{self, MinioAnswer};
use http::{Request, Response};

use crate::state::AppState;
use crate::{pipeline, traces};

/// Answers a request with a path of MinIO's admin API, which can also be one for a bucket named `minio`.
pub(crate) async fn answer_minio(inner: &Arc<AppState>, request: Request<Body>) -> Response<Body> {
    let agent = minio_admin::agent(&request);
    let is_from_console = minio_admin::is_from_console(request.extensions());
    if !is_from_console && !minio_admin::is_asked(&inner.admin, agent).await {
        return pipeline::respond(axum::extract::State(Arc::clone(inner)), request).await;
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

#[cfg(test)]
mod tests;
