//! `/v1/repair` and `/v1/nodes/{id}/maintenance`: the state of repair and balancing, and their settings.

use cairn_api::repair::{Maintenance, OfflineDisk, OldCoding, Protection, Repair, RepairSettings};
use cairn_api::routes;
use cairn_api::states::RebuildState;
use cairn_model::typed;
use cairn_s3::Timestamp;
use cairn_service::cluster::{
    AwayInfo, BeginAfter, MaintenanceInfo, RepairChange, RepairDeadline, RepairInfo, RepairRate,
};
use cairn_wire::metadata::{self as wire, Remedy};

use super::call::Call;
use super::{codings, nodes};
use crate::api_error::{ApiError, ApiResult};

pub(super) async fn show(call: Call<routes::Repair>) -> ApiResult<Repair> {
    Ok(render(&call.service.cluster().repair_info().await?))
}

pub(super) async fn change(call: Call<routes::ChangeRepair>) -> ApiResult<Repair> {
    let document = call.document("settings of the repair")?;
    let change = RepairChange {
        rate: member("rate", document.rate, read_rate)?,
        deadline: member("deadline", document.deadline, read_deadline)?,
        begin_after: member("begin_after", document.begin_after, read_wait)?,
    };
    Ok(render(&call.service.cluster().change_repair(change).await?))
}

pub(super) async fn begin_maintenance(call: Call<routes::BeginMaintenance>) -> ApiResult<Repair> {
    let document = call.document("a maintenance")?;
    let seconds = typed::seconds(&document.duration.unwrap_or_default(), 1);
    let seconds = seconds.map_err(ApiError::invalid)?;
    let cluster = call.service.cluster();
    let announced = cluster.announce_maintenance(nodes::parse(&call.route.id)?, Some(seconds));
    Ok(render(&announced.await?))
}

pub(super) async fn end_maintenance(call: Call<routes::EndMaintenance>) -> ApiResult<Repair> {
    let cluster = call.service.cluster();
    let ended = cluster.announce_maintenance(nodes::parse(&call.route.id)?, None);
    Ok(render(&ended.await?))
}

/// Reads a member of a document, if it is present.
fn member<T>(
    name: &str,
    text: Option<String>,
    read: fn(&str) -> Result<T, String>,
) -> ApiResult<Option<T>> {
    let read = text.map(|text| read(typed::trim(&text))).transpose();
    read.map_err(|why| ApiError::invalid(format!("{name}: {why}")))
}

fn read_rate(text: &str) -> Result<RepairRate, String> {
    match text {
        "unlimited" => Ok(RepairRate::Unlimited),
        _ => typed::size(text).map(RepairRate::BytesPerSecond),
    }
}

fn read_deadline(text: &str) -> Result<RepairDeadline, String> {
    match text {
        "none" => Ok(RepairDeadline::None),
        _ => typed::seconds(text, 1).map(RepairDeadline::InSeconds),
    }
}

fn read_wait(text: &str) -> Result<BeginAfter, String> {
    match text {
        "default" => Ok(BeginAfter::Default),
        "never" => Ok(BeginAfter::Never),
        _ => typed::seconds(text, 1).map(BeginAfter::Seconds),
    }
}

fn seconds(millis: u64) -> u64 {
    millis.div_ceil(1_000)
}

/// Returns the JSON form of the repair.
pub(super) fn render(repair: &RepairInfo) -> Repair {
    let state = &repair.state;
    // While the chunks are being counted, a 0 would claim that there is no work.
    let counted = |number: u64| (!state.counting).then_some(number);
    let maintenance = repair.maintenance.iter();
    let maintenance = maintenance.map(|node| render_maintenance(node, state.time_ms));
    let outdated = state
        .recoding
        .iter()
        .flat_map(|recoding| &recoding.outdated);
    let outdated = outdated.map(|old| OldCoding {
        coding: codings::text(old.coding),
        chunks: old.chunks,
        bytes: old.bytes,
        spare: old.spare,
    });
    Repair {
        counting: state.counting,
        protection: state.protection.iter().map(render_protection).collect(),
        least_spare: state.least_spare,
        degraded_chunks: counted(state.degraded_chunks),
        lost_bytes: RepairInfo::lost_bytes(state),
        repair_bytes: counted(state.repair_bytes),
        waiting_bytes: counted(state.waiting_bytes),
        balance_bytes: counted(state.balance_bytes),
        recoding_bytes: counted(RepairInfo::recoding_bytes(state)),
        recoding: state.recoding.as_ref().is_some_and(|work| {
            work.is_searching || work.due_chunks > 0 || !work.outdated.is_empty()
        }),
        old_codings: outdated.collect(),
        bytes_per_second: state.rate,
        limit: (state.limit != 0).then_some(state.limit),
        repair_seconds_left: state.repair_ends_in_ms.map(seconds),
        seconds_left: state.all_ends_in_ms.map(seconds),
        misses_deadline: state.misses_deadline,
        paused: state.paused,
        moving_slots: state.moving_slots,
        planned_slots: state.planned_slots,
        releasing_slots: state.releasing_slots,
        away: repair.away.iter().map(render_away).collect(),
        maintenance: maintenance.collect(),
        settings: render_settings(repair),
        progress: repair.progress(),
        warnings: repair.warnings(),
    }
}

fn render_protection(protection: &wire::Protection) -> Protection {
    Protection {
        spare: protection.spare,
        parity: protection.parity,
        spare_disks: protection
            .spare
            .saturating_add_unsigned(protection.more_disks),
        lacks_shards: RepairInfo::lacks_shards(protection),
        lost: protection.is_lost,
        chunks: protection.chunks,
        bytes: protection.bytes,
    }
}

fn render_away(away: &AwayInfo) -> OfflineDisk {
    let disk = &away.state;
    OfflineDisk {
        disk: hex::encode(&disk.disk),
        node: away.node.map(|node| format!("{node:016x}")),
        place: away.place.clone(),
        lost: disk.lost,
        away_seconds: disk.away_ms / 1_000,
        remedy: RebuildState::named(away.remedy()),
        begins_in_seconds: (disk.remedy() == Remedy::Waiting).then(|| seconds(disk.begins_in_ms)),
        lacking_bytes: (disk.remedy() == Remedy::NoRoom).then_some(disk.lacking),
        explanation: away.explanation(),
    }
}

fn render_maintenance(maintenance: &MaintenanceInfo, time_ms: u64) -> Maintenance {
    Maintenance {
        node: format!("{:016x}", maintenance.node),
        address: maintenance.address.clone(),
        until: Timestamp::from_millis(maintenance.until_ms).to_iso8601(),
        seconds_left: seconds(maintenance.until_ms.saturating_sub(time_ms)),
    }
}

fn render_settings(repair: &RepairInfo) -> RepairSettings {
    let settings = repair.settings();
    let deadline = (settings.deadline_ms != 0).then_some(settings.deadline_ms);
    let left = |deadline: u64| seconds(deadline.saturating_sub(repair.state.time_ms));
    RepairSettings {
        rate: (settings.rate != 0).then_some(settings.rate),
        deadline: deadline.map(|deadline| Timestamp::from_millis(deadline).to_iso8601()),
        deadline_in_seconds: deadline.map(left),
        begin_after_seconds: repair.begin_after_ms().map(seconds),
    }
}
