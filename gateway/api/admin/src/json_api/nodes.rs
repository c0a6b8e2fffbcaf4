//! `/v1/nodes/{id}`: says whether a node may be stopped, declares it lost, and removes it.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_requests::json;
use cairn_service::cluster::LoseNode;
use cairn_wire::metadata::StopVerdict;
use http::{Request, Response, StatusCode};
use serde::Deserialize;

use super::{admit, cluster};
use crate::api_error::ApiError;
use crate::state::AdminState;

/// The document that says how a node is declared lost.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct LoseDocument {
    #[serde(default)]
    force: bool,
}

/// `POST /v1/nodes/{id}/lost`
pub(crate) async fn lose(
    State(gateway): State<Arc<AdminState>>,
    Path(id): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let LoseDocument { force } =
        json::read(&document, "how it is lost").map_err(ApiError::invalid)?;
    let control = gateway.service.cluster();
    let cluster = control.lose_node(parse(&id)?, LoseNode { force }).await?;
    Ok(cluster::answer(&cluster))
}

/// `DELETE /v1/nodes/{id}`
pub(crate) async fn remove(
    State(gateway): State<Arc<AdminState>>,
    Path(id): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let cluster = gateway.service.cluster().remove_node(parse(&id)?).await?;
    Ok(cluster::answer(&cluster))
}

/// `GET /v1/nodes/{id}/ok-to-stop`
pub(crate) async fn check_stop(
    State(gateway): State<Arc<AdminState>>,
    Path(id): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let node = match id.as_str() {
        "self" => gateway.node.get().copied().unwrap_or_default(),
        id => parse(id)?,
    };
    let answer = gateway.service.cluster().check_stop(node).await?;
    let verdict = match answer.verdict() {
        StopVerdict::Yes => "yes",
        StopVerdict::NotYet => "not-yet",
        StopVerdict::No => "no",
    };
    let document = serde_json::json!({
        "node": format!("{node:016x}"),
        "verdict": verdict,
        "reasons": answer.reasons,
    });
    Ok(json::answer(StatusCode::OK, &document))
}

pub(super) fn parse(id: &str) -> Result<u64, ApiError> {
    let is_plain = id.len() == 16 && id.bytes().all(|digit| digit.is_ascii_hexdigit());
    let node = u64::from_str_radix(id, 16).ok().filter(|_| is_plain);
    node.ok_or_else(|| ApiError::invalid("a node is named by 16 hexadecimal digits"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_16_hexadecimal_digits() {
        assert_eq!(parse("00000000000000ff").unwrap(), 255);
        for bad in ["", "ff", "00000000000000fg", "+0000000000000ff"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }
}
