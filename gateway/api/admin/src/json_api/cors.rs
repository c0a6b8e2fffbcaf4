//! `/v1/cors`: the CORS origins of buckets without rules.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_api::cluster::DefaultCors;
use cairn_requests::json;
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(show, set))]
pub(super) struct Description;

/// Shows the CORS origins of buckets without rules
#[utoipa::path(
    get, path = "/v1/cors", operation_id = "defaultCors", tag = "cluster",
    responses((status = 200, body = DefaultCors))
)]
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let origins = gateway.service.cluster().cors_origins().await?;
    reply(StatusCode::OK, &DefaultCors { origins })
}

/// Replaces the CORS origins of buckets without rules
#[utoipa::path(
    put, path = "/v1/cors", operation_id = "setDefaultCors", tag = "cluster",
    request_body(content = DefaultCors, example = json!({"origins": ["https://app.example"]})),
    responses((status = 200, body = DefaultCors))
)]
pub(crate) async fn set(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let cors: DefaultCors = json::read(&document, "CORS origins").map_err(ApiError::invalid)?;
    gateway
        .service
        .cluster()
        .set_cors_origins(&cors.origins)
        .await?;
    reply(StatusCode::OK, &cors)
}
