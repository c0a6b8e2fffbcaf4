//! `DELETE /cas/leases`: ends all leases of the user for a target.

use axum::body::Body;
use cairn_requests::json::JsonError;
use http::{Response, StatusCode};

use super::reach::ChunkReach;

/// This needs no permission, so that it also works after the bucket is gone.
pub(super) async fn end(reach: &ChunkReach<'_>) -> Result<Response<Body>, JsonError> {
    let holder = reach
        .holder()
        .ok_or_else(|| JsonError::invalid("ending leases needs the header x-cairn-target"))?;
    reach.caller.service().end_all_leases(&holder).await?;
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    Ok(response)
}
