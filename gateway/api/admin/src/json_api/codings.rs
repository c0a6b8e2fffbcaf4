//! `/v1/codings`: the codings of the storage classes with their rules, and changes of them.

use cairn_api::codings::{Coding, CodingPlan, Codings};
use cairn_api::routes;
use cairn_model::typed;
use cairn_service::cluster::CodingChange;
use cairn_wire::metadata::{self as wire, DiskKind};

use super::call::Call;
use crate::api_error::{ApiError, ApiResult};

pub(super) async fn list(call: Call<routes::Codings>) -> ApiResult<Codings> {
    let cluster = call.service.cluster().read_cluster().await?;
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
    Ok(Codings { codings, given_up })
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
    let planned = call.service.cluster().change_coding(&change).await?;
    let command = planned.plan.command.unwrap_or_default();
    Ok(CodingPlan {
        coding: render(&command.storage_class, command.coding, command.rule),
        survives: planned.survives,
        writes_during_loss: planned.writes_during_loss,
        object_bytes: planned.plan.capacity,
        free_bytes: planned.plan.free,
        recoded_bytes: planned.plan.recoded_bytes,
        written_bytes: planned.plan.written_bytes,
        dry_run: change.is_dry_run,
    })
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

fn render(class: &str, coding: Option<wire::Coding>, rule: Option<wire::PoolRule>) -> Coding {
    let coding = coding.unwrap_or_default();
    let rule = rule.unwrap_or_default();
    Coding {
        storage_class: class.to_owned(),
        coding: format!("{}+{}", coding.data, coding.parity),
        failure_domain: rule.domain.clone(),
        shards_per_domain: rule.most_shards(),
        disk_kind: rule.kind().name().to_owned(),
    }
}
