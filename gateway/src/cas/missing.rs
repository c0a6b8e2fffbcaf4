//! `POST /cas/missing`: returns the listed chunks that the client must upload, and leases the
//! others.

use axum::body::Body;
use cairn_model::limits;
use cairn_requests::json::{self, JsonError};
use http::{Response, StatusCode};
use serde_json::json;

use super::documents::{self, MissingQuery};
use super::reach::{ChunkReach, in_order};

pub(super) async fn answer(
    reach: &ChunkReach<'_>,
    body: Body,
) -> Result<Response<Body>, JsonError> {
    let caller = reach.caller;
    let target = reach.authorize_leases().await?;
    let (document, _memory) = documents::read(caller, body, limits::CAS_MISSING_LEN_MAX).await?;
    let MissingQuery { chunks } = MissingQuery::parse(&document)?;
    let mut missing = reach.hidden(&chunks).await?;
    let reached = chunks
        .iter()
        .copied()
        .filter(|hash| !missing.contains(hash))
        .collect();
    let absent = caller
        .service()
        .missing_chunks_for(&caller.origin.user, target.as_ref(), reached);
    missing.extend(absent.await?);
    let missing: Vec<String> = in_order(&chunks, missing)
        .iter()
        .map(ToString::to_string)
        .collect();
    Ok(json::answer(StatusCode::OK, &json!({ "missing": missing })))
}
