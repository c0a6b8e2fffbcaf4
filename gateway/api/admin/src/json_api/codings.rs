//! `/v1/codings`: the codings of the storage classes with their rules, and changes of them.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use cairn_api::codings::{Coding, CodingPlan, Codings, NewCoding};
use cairn_model::typed;
use cairn_requests::json;
use cairn_service::cluster::CodingChange;
use cairn_wire::metadata::{self as wire, DiskKind};
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{admit, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(list, set))]
pub(super) struct Description;

/// Lists the erasure-coding schemes, and those that are being phased out
#[utoipa::path(
    get, path = "/v1/codings", operation_id = "codings", tag = "cluster",
    responses((status = 200, body = Codings))
)]
pub(crate) async fn list(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let cluster = gateway.service.cluster().read_cluster().await?;
    let mut codings = Vec::new();
    let mut given_up = Vec::new();
    for pool in cluster.pool_set().all() {
        for one in &pool.uses {
            let shown = render(&one.storage_class, one.coding, pool.rule.clone());
            if pool.is_given_up() {
                given_up.push(shown);
            } else if !one.is_given_up {
                codings.push(shown);
            }
        }
    }
    reply(StatusCode::OK, &Codings { codings, given_up })
}

/// Changes the erasure-coding scheme of a storage class, and re-encodes its data
#[utoipa::path(
    put, path = "/v1/codings/{class}", operation_id = "setCoding", tag = "cluster",
    params(("class" = String, Path, example = "STANDARD")),
    request_body(content = NewCoding, example = json!({"coding": "4+2", "dry_run": true})),
    responses((status = 200, body = CodingPlan))
)]
pub(crate) async fn set(
    State(gateway): State<Arc<AdminState>>,
    Path(class): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let document = admit(&gateway, request).await?;
    let document: NewCoding = json::read(&document, "a coding").map_err(ApiError::invalid)?;
    let coding = cairn_model::Coding::parse(&document.coding.replace(' ', ""));
    let kinds = [DiskKind::Ssd, DiskKind::Hdd, DiskKind::Any];
    let change = CodingChange {
        class,
        coding: coding.map_err(|error| ApiError::invalid(error.to_string()))?,
        domain: document
            .failure_domain
            .map(|name| typed::trim(&name).to_ascii_lowercase()),
        shards_per_domain: document.shards_per_domain.map(u8::from),
        kind: document
            .disk_kind
            .map(|name| kind(&name, &kinds))
            .transpose()?,
        allows_no_parity: document.allow_no_parity,
        is_dry_run: document.dry_run,
    };
    let planned = gateway.service.cluster().change_coding(&change).await?;
    let command = planned.plan.command.unwrap_or_default();
    let plan = CodingPlan {
        coding: render(&command.storage_class, command.coding, command.rule),
        survives: planned.survives,
        writes_during_loss: planned.writes_during_loss,
        object_bytes: planned.plan.capacity,
        free_bytes: planned.plan.free,
        recoded_bytes: planned.plan.recoded_bytes,
        written_bytes: planned.plan.written_bytes,
        dry_run: change.is_dry_run,
    };
    reply(StatusCode::OK, &plan)
}

/// Reads the name of one of some kinds of disks.
pub(super) fn kind(name: &str, kinds: &[DiskKind]) -> Result<DiskKind, ApiError> {
    let found = kinds
        .iter()
        .find(|kind| kind.name().eq_ignore_ascii_case(typed::trim(name)));
    found.copied().ok_or_else(|| {
        let names: Vec<&str> = kinds.iter().map(|kind| kind.name()).collect();
        ApiError::invalid(format!(
            "the kind of a disk is one of: {}",
            names.join(", ")
        ))
    })
}

/// Writes a coding as `k+m`.
pub(super) fn text(coding: Option<wire::Coding>) -> String {
    let coding = coding.unwrap_or_default();
    format!("{}+{}", coding.data, coding.parity)
}

fn render(class: &str, coding: Option<wire::Coding>, rule: Option<wire::PoolRule>) -> Coding {
    let rule = rule.unwrap_or_default();
    Coding {
        storage_class: class.to_owned(),
        coding: text(coding),
        failure_domain: rule.domain.clone(),
        shards_per_domain: rule.most_shards(),
        disk_kind: rule.kind().name().to_owned(),
    }
}
