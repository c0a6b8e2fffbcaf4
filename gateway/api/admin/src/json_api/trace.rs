//! `GET /v1/trace`: the requests to this gateway, live.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use cairn_api::trace::TraceLine;
use cairn_model::typed;
use cairn_requests::Caller;
use cairn_s3::BucketName;
use http::{Request, Response};
use serde_json::json;
use utoipa::OpenApi;

use crate::api_error::ApiError;
use crate::state::AdminState;
use crate::trace_listeners::{TraceFilter, TraceStream};

#[derive(OpenApi)]
#[openapi(paths(follow))]
pub(super) struct Description;

/// Streams the requests to this gateway, with the causes of refusals
///
/// Empty lines keep the connection open.
#[utoipa::path(
    get, path = "/v1/trace", operation_id = "trace", tag = "cluster",
    params(
        ("errors" = Option<bool>, Query, description = "Only failed requests."),
        ("bucket" = Option<String>, Query, description = "Only requests to this bucket.", example = "photos"),
    ),
    responses((status = 200, content_type = "application/x-ndjson", body = TraceLine))
)]
pub(crate) async fn follow(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (parts, _) = request.into_parts();
    let caller = Caller::admit(&gateway.authenticator, parts, None).await?;
    let query = caller.head.query();
    let errors = query.get("errors").map_or(Ok(false), typed::switch);
    let bucket = query.get("bucket").map(BucketName::parse_readable);
    let filter = TraceFilter {
        only_errors: errors.map_err(|why| ApiError::invalid(format!("errors: {why}")))?,
        bucket: bucket.transpose()?.map(|name| name.as_str().to_owned()),
        min_duration: Duration::ZERO,
    };
    let trace = TraceStream::open(&gateway, &caller.origin, &caller.head, filter).await?;
    Ok(trace.respond(|_, line| json!(line)))
}
