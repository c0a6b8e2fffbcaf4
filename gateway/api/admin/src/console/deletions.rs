//! `POST /deletions`: the deleted objects below a prefix, found with the requests and the functions of `cairn undo`.

use axum::body::Body;
use cairn_api::deletions::{DeletionRuns, DeletionScan};
use cairn_api::route::Route as _;
use cairn_objects::VersionId;
use cairn_requests::json::{self, JsonError};
use http::{Request, Response, StatusCode, Uri};
use serde::Deserialize;
use serde_json::json;

use super::forward;
use super::visit::Visit;
use crate::OwnGateway;

pub(super) const PATH: &str = "/deletions";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DeletionQuery {
    bucket: String,
    prefix: String,
    /// The position from the previous response. Without a position, the response only says when the last run of deletions
    /// began.
    scan: Option<DeletionScan>,
}

pub(super) async fn find(
    gateway: &OwnGateway,
    visit: &Visit,
    request: Request<Body>,
) -> Result<Response<Body>, JsonError> {
    let credentials = super::credentials(gateway, visit).await?;
    let document = forward::read(gateway, request.into_body()).await?;
    let query: DeletionQuery = json::read(&document, "a query").map_err(JsonError::invalid)?;
    let wants_page = query.scan.is_some();
    let (mut scan, mut runs) = (query.scan.unwrap_or_default(), DeletionRuns::default());
    loop {
        let target = scan.search(&query.bucket, &query.prefix).target();
        let target: Uri = target.parse().map_err(|_| JsonError::not_found())?;
        let response = forward::get(gateway, &credentials, visit.client, &target).await?;
        if response.status() != StatusCode::OK {
            return Ok(response);
        }
        let page = forward::document(response).await?;
        let deletions = scan
            .advance(page, VersionId::written_ms)
            .map_err(|error| JsonError::invalid(error.to_string()))?;
        if wants_page {
            let page = json!({ "deletions": deletions, "scan": scan });
            return Ok(json::answer(StatusCode::OK, &page));
        }
        runs.add(&deletions);
        if scan.token.is_none() {
            let last_run = json!({ "since_ms": runs.last_start_ms() });
            return Ok(json::answer(StatusCode::OK, &last_run));
        }
    }
}
