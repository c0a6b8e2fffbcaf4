//! `POST /cas/missing`: returns the listed chunks that the client must upload, and leases the
//! others.

use axum::body::Body;
use cairn_model::limits;
use cairn_requests::Caller;
use cairn_requests::json::{self, JsonError};
use http::{Response, StatusCode};
use serde_json::json;

use super::documents::{self, MissingQuery};

pub(super) async fn answer(caller: &Caller, body: Body) -> Result<Response<Body>, JsonError> {
    let (document, _memory) = documents::read(caller, body, limits::CAS_MISSING_LEN_MAX).await?;
    let MissingQuery { chunks } = MissingQuery::parse(&document)?;
    let missing = caller.service().missing_chunks(&caller.origin.user, chunks);
    let missing: Vec<String> = missing.await?.iter().map(ToString::to_string).collect();
    Ok(json::answer(StatusCode::OK, &json!({ "missing": missing })))
}
