//! `/v1/nodes/{id}`: says whether a node may be stopped, declares it lost, and removes it.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_api::cluster::{Cluster, NodeLoss, StopCheck, StopVerdict};
use cairn_requests::json;
use cairn_service::cluster::LoseNode;
use cairn_wire::metadata as wire;
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, cluster, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(lose, remove, check_stop))]
pub(super) struct Description;

/// Declares a stopped node and all its disks lost
///
/// This cannot be undone. The node has no roles until it is removed with its last disk.
#[utoipa::path(
    post, path = "/v1/nodes/{id}/lost", operation_id = "loseNode", tag = "cluster",
    params(("id" = String, Path, example = "000000000000002a")),
    request_body(content = NodeLoss, example = json!({"force": false})),
    responses((status = 200, body = Cluster))
)]
pub(crate) async fn lose(
    State(gateway): State<Arc<AdminState>>,
    Path(id): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let NodeLoss { force } = json::read(&document, "how it is lost").map_err(ApiError::invalid)?;
    let control = gateway.service.cluster();
    let cluster = control.lose_node(parse(&id)?, LoseNode { force }).await?;
    cluster::answer(&cluster)
}

/// Removes a node without disks
#[utoipa::path(
    delete, path = "/v1/nodes/{id}", operation_id = "removeNode", tag = "cluster",
    params(("id" = String, Path, example = "000000000000002a")),
    responses((status = 200, body = Cluster))
)]
pub(crate) async fn remove(
    State(gateway): State<Arc<AdminState>>,
    Path(id): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let cluster = gateway.service.cluster().remove_node(parse(&id)?).await?;
    cluster::answer(&cluster)
}

/// Says whether the quorum, writes and all readable data survive without a node
///
/// The response takes a few seconds, because it waits for new reports of the nodes.
#[utoipa::path(
    get, path = "/v1/nodes/{id}/ok-to-stop", operation_id = "checkNodeStop", tag = "cluster",
    params(("id" = String, Path, description = "The ID of the node, or `self` for the server that responds.", example = "self")),
    responses((status = 200, body = StopCheck))
)]
pub(crate) async fn check_stop(
    State(gateway): State<Arc<AdminState>>,
    Path(id): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let node = match id.as_str() {
        "self" => gateway.node.unwrap_or_default(),
        id => parse(id)?,
    };
    let answer = gateway.service.cluster().check_stop(node).await?;
    let verdict = match answer.verdict() {
        wire::StopVerdict::Yes => StopVerdict::Yes,
        wire::StopVerdict::NotYet => StopVerdict::NotYet,
        wire::StopVerdict::No => StopVerdict::No,
    };
    let check = StopCheck {
        node: format!("{node:016x}"),
        verdict,
        reasons: answer.reasons,
        untested_nodes: Some(Vec::new()),
    };
    reply(StatusCode::OK, &check)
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
