//! `/v1/space`: what holds the space of the disks.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_api::space::SpaceReport;
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, reply};
use crate::api_error::ApiError;
use crate::space::report;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(show))]
pub(super) struct Description;

/// Shows what holds the space of the disks, and how to free it
///
/// The sizes of the object data can be some seconds old.
#[utoipa::path(
    get, path = "/v1/space", operation_id = "space", tag = "usage",
    responses((status = 200, body = SpaceReport))
)]
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let contents = gateway.content_survey.contents(&gateway.service).await?;
    let cluster = gateway.service.cluster().cluster_info().await?;
    reply(StatusCode::OK, &report(&cluster, &contents, |_| true))
}
