//! `/v1/catalog`: finds and counts objects.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_catalog::SearchRequest;
use cairn_identity::Scope;
use cairn_requests::{Caller, json};
use cairn_s3::{Op, as_of};
use http::{Request, Response, StatusCode};

use crate::api_error::ApiError;
use crate::state::AdminState;

/// `GET /v1/catalog`
pub(crate) async fn search(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (parts, _) = request.into_parts();
    let caller = Caller::admit(&gateway.authenticator, parts, Some(Scope::Catalog)).await?;
    let head = &caller.head;
    let past = as_of::requested(head, Op::ListObjectsV2, head.now)?;
    let search = SearchRequest::parse(head.query(), past, head.now)?;
    let answer = gateway.catalog.search(&caller.origin, &search).await?;
    Ok(json::answer(StatusCode::OK, &answer))
}
