//! `/v1/disks/{id}`: sets the kinds of disks, lets them leave the cluster, and removes them.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_model::DiskId;
use cairn_requests::json;
use cairn_service::cluster::LeaveDisk;
use cairn_wire::metadata::DiskKind;
use http::{Request, Response};
use serde::Deserialize;

use super::{admit, cluster, codings};
use crate::api_error::ApiError;
use crate::state::AdminState;

/// The document that says how a disk leaves.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct LeaveDocument {
    lost: bool,
    #[serde(default)]
    force: bool,
}

/// The document that sets the kind of a disk.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct KindDocument {
    kind: String,
}

/// `PUT /v1/disks/{id}/kind`
pub(crate) async fn set_kind(
    State(gateway): State<Arc<AdminState>>,
    Path(id): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let document: KindDocument =
        json::read(&document, "the kind of a disk").map_err(ApiError::invalid)?;
    let kind = codings::kind(&document.kind, &[DiskKind::Ssd, DiskKind::Hdd])?;
    let cluster = gateway
        .service
        .cluster()
        .set_disk_kind(parse(&id)?, kind)
        .await?;
    Ok(cluster::answer(&cluster))
}

/// `POST /v1/disks/{id}/leave`
pub(crate) async fn leave(
    State(gateway): State<Arc<AdminState>>,
    Path(id): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let document = json::read(&document, "how it leaves").map_err(ApiError::invalid)?;
    let LeaveDocument { lost, force } = document;
    let leave = LeaveDisk {
        is_lost: lost,
        force,
    };
    let cluster = gateway
        .service
        .cluster()
        .leave_disk(parse(&id)?, leave)
        .await?;
    Ok(cluster::answer(&cluster))
}

/// `POST /v1/disks/{id}/stay`
pub(crate) async fn stay(
    State(gateway): State<Arc<AdminState>>,
    Path(id): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let cluster = gateway.service.cluster().keep_disk(parse(&id)?).await?;
    Ok(cluster::answer(&cluster))
}

/// `DELETE /v1/disks/{id}`
pub(crate) async fn remove(
    State(gateway): State<Arc<AdminState>>,
    Path(id): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let cluster = gateway.service.cluster().remove_disk(parse(&id)?).await?;
    Ok(cluster::answer(&cluster))
}

fn parse(id: &str) -> Result<DiskId, ApiError> {
    let disk = DiskId::from_hex(id);
    disk.ok_or_else(|| ApiError::invalid("a disk is named by 32 hexadecimal digits"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_32_hexadecimal_digits() {
        assert!(parse("00").is_err());
        assert!(parse(&"ab".repeat(16)).is_ok());
    }
}
