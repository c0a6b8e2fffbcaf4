//! `/v1/disks/{id}`: sets the kinds of disks, lets them leave the cluster, and removes them.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_api::cluster::{Cluster, DiskDeparture, DiskKindSetting};
use cairn_model::DiskId;
use cairn_requests::json;
use cairn_service::cluster::LeaveDisk;
use cairn_wire::metadata::DiskKind;
use http::{Request, Response};
use utoipa::OpenApi;

use super::{admit, cluster, codings};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(set_kind, leave, stay, remove))]
pub(super) struct Description;

/// Sets the type of a disk
#[utoipa::path(
    put, path = "/v1/disks/{id}/kind", operation_id = "setDiskKind", tag = "cluster",
    params(("id" = String, Path, example = "01010101010101010101010101010101")),
    request_body(content = DiskKindSetting, example = json!({"kind": "ssd"})),
    responses((status = 200, body = Cluster))
)]
pub(crate) async fn set_kind(
    State(gateway): State<Arc<AdminState>>,
    Path(id): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let document: DiskKindSetting =
        json::read(&document, "the kind of a disk").map_err(ApiError::invalid)?;
    let kind = codings::kind(&document.kind, &[DiskKind::Ssd, DiskKind::Hdd])?;
    let cluster = gateway
        .service
        .cluster()
        .set_disk_kind(parse(&id)?, kind)
        .await?;
    cluster::answer(&cluster)
}

/// Drains a disk, or declares it lost
#[utoipa::path(
    post, path = "/v1/disks/{id}/leave", operation_id = "leaveDisk", tag = "cluster",
    params(("id" = String, Path, example = "01010101010101010101010101010101")),
    request_body(content = DiskDeparture, example = json!({"lost": false})),
    responses((status = 200, body = Cluster))
)]
pub(crate) async fn leave(
    State(gateway): State<Arc<AdminState>>,
    Path(id): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let document = json::read(&document, "how it leaves").map_err(ApiError::invalid)?;
    let DiskDeparture { lost, force } = document;
    let leave = LeaveDisk {
        is_lost: lost,
        force,
    };
    let cluster = gateway
        .service
        .cluster()
        .leave_disk(parse(&id)?, leave)
        .await?;
    cluster::answer(&cluster)
}

/// Cancels the drain of a disk
#[utoipa::path(
    post, path = "/v1/disks/{id}/stay", operation_id = "keepDisk", tag = "cluster",
    params(("id" = String, Path, example = "01010101010101010101010101010101")),
    responses((status = 200, body = Cluster))
)]
pub(crate) async fn stay(
    State(gateway): State<Arc<AdminState>>,
    Path(id): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let cluster = gateway.service.cluster().keep_disk(parse(&id)?).await?;
    cluster::answer(&cluster)
}

/// Removes a drained disk
#[utoipa::path(
    delete, path = "/v1/disks/{id}", operation_id = "removeDisk", tag = "cluster",
    params(("id" = String, Path, example = "01010101010101010101010101010101")),
    responses((status = 200, body = Cluster))
)]
pub(crate) async fn remove(
    State(gateway): State<Arc<AdminState>>,
    Path(id): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let cluster = gateway.service.cluster().remove_disk(parse(&id)?).await?;
    cluster::answer(&cluster)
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
