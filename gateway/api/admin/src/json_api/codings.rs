//! `/v1/codings`: the codings of the storage classes with their rules, and changes of them.

use cairn_api::codings::{CodingPlan, Codings};
use cairn_api::routes;
use cairn_model::typed;
use cairn_service::cluster::CodingChange;
use cairn_wire::metadata::DiskKind;

use super::call::Call;
use crate::api_error::{ApiError, ApiResult};

pub(super) async fn list(call: Call<routes::Codings>) -> ApiResult<Codings> {
    Ok(call.service.cluster().codings().await?)
}

pub(super) async fn set(call: Call<routes::SetCoding>) -> ApiResult<CodingPlan> {
    let document = call.document("a coding")?;
    let coding = cairn_model::Coding::parse(&document.coding.replace(' ', ""));
    let kinds = [DiskKind::Ssd, DiskKind::Hdd, DiskKind::Any];
    let change = CodingChange {
        class: call.route.class.clone(),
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
    Ok(call.service.cluster().change_coding(&change).await?)
}

/// Reads the name of one of some kinds of disks.
pub(super) fn kind(name: &str, kinds: &[DiskKind]) -> ApiResult<DiskKind> {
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
