//! `/v1/dev/reset`

use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::body::Body;
use axum::extract::State;
use axum::response::IntoResponse as _;
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, require_empty};
use crate::api_error::ApiError;
use crate::state::AdminState;
use crate::store_reset::ResetStep;

#[derive(OpenApi)]
#[openapi(paths(reset))]
pub(super) struct Description;

/// Deletes everything in the store of a development server
///
/// The server closes all connections, and serves the next request as after its first start. Other servers refuse with 403.
#[utoipa::path(
    post, path = "/v1/dev/reset", operation_id = "resetDevelopmentStore", tag = "cluster",
    responses((status = 204, description = "The store is reset."))
)]
pub(crate) async fn reset(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    require_empty(&admit(&gateway, request).await?)?;
    let Some(reset) = gateway.reset.as_ref() else {
        let message = "only `cairn dev server` can be reset, and this is an ordinary server";
        return Err(ApiError::new(
            StatusCode::FORBIDDEN,
            "NotADevelopmentServer",
            message,
        ));
    };
    if gateway.is_stopping.load(Ordering::Relaxed) && !reset.has_reached(ResetStep::Requested) {
        let message = "the server is stopping";
        return Err(ApiError::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "ServiceUnavailable",
            message,
        ));
    }
    reset.request().map_err(|why| {
        let message =
            format!("nothing was deleted, because the server could not start again: {why}");
        ApiError::new(StatusCode::CONFLICT, "CannotRestart", message)
    })?;
    reset.until(ResetStep::Disconnected).await;
    Ok(StatusCode::NO_CONTENT.into_response())
}
