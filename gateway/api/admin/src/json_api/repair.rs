//! `/v1/repair` and `/v1/nodes/{id}/maintenance`: the state of repair and balancing, and their settings.

use cairn_api::repair::Repair;
use cairn_api::routes;
use cairn_model::typed;
use cairn_service::cluster::{BeginAfter, RepairChange, RepairDeadline, RepairRate};

use super::call::Call;
use super::nodes;
use crate::api_error::{ApiError, ApiResult};

pub(super) async fn show(call: Call<routes::Repair>) -> ApiResult<Repair> {
    Ok(call.service.cluster().repair_info().await?)
}

pub(super) async fn change(call: Call<routes::ChangeRepair>) -> ApiResult<Repair> {
    let document = call.document("settings of the repair")?;
    let change = RepairChange {
        rate: member("rate", document.rate, read_rate)?,
        deadline: member("deadline", document.deadline, read_deadline)?,
        begin_after: member("begin_after", document.begin_after, read_wait)?,
    };
    Ok(call.service.cluster().change_repair(change).await?)
}

pub(super) async fn begin_maintenance(call: Call<routes::BeginMaintenance>) -> ApiResult<Repair> {
    let document = call.document("a maintenance")?;
    let seconds = typed::seconds(&document.duration.unwrap_or_default(), 1);
    let seconds = seconds.map_err(ApiError::invalid)?;
    let cluster = call.service.cluster();
    let announced = cluster.announce_maintenance(nodes::parse(&call.route.id)?, Some(seconds));
    Ok(announced.await?)
}

pub(super) async fn end_maintenance(call: Call<routes::EndMaintenance>) -> ApiResult<Repair> {
    let cluster = call.service.cluster();
    let ended = cluster.announce_maintenance(nodes::parse(&call.route.id)?, None);
    Ok(ended.await?)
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
