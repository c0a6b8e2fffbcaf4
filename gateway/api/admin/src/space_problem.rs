//! The problem of a store that is full or almost full.

use cairn_api::cluster::{Cluster, ClusterOverview, Disk};
use cairn_api::names::PartNames;
use cairn_api::states::{DiskTrouble, RepairCause};
use cairn_api::status::{Problem, ProblemKind, Severity, sentence};
use cairn_placement::amounts::size;
use cairn_service::cluster::ClusterInfo;

use crate::space;
use crate::state::AdminState;

/// A disk is almost full below a tenth of its size. By default, writes stop at a twentieth.
const ALMOST_FULL_DIVISOR: u64 = 10;

/// Whether other files have taken the space of a disk. The problem of this module stands for the fault that its node reports.
pub(crate) fn is_filled(disk: &Disk) -> bool {
    disk.condition == Some(DiskTrouble::Filled) && disk.leaving.is_none()
}

/// Returns the disks that are almost full, each after its free bytes and its size.
fn low_disks(cluster: &Cluster) -> Vec<(u64, u64, &Disk)> {
    let in_use = cluster
        .disks
        .iter()
        .filter(|disk| disk.ready == Some(true) && disk.leaving.is_none());
    in_use
        .filter_map(|disk| {
            let (free, total) = (disk.free?, disk.total?);
            // Clients can still fill the open segments when other files have taken the reserve.
            let lacks_reserve =
                disk.shared_device.is_none() && disk.usable.is_some() && disk.usable <= disk.used;
            let is_low = lacks_reserve || is_filled(disk) || free < total / ALMOST_FULL_DIVISOR;
            is_low.then_some((free, total, disk))
        })
        .collect()
}

/// Reports the disks that are almost full, and metadata without room. [`name_largest_holder`] completes the problem.
pub(crate) fn of_free_space(overview: &ClusterOverview, names: &PartNames) -> Option<Problem> {
    let low = low_disks(&overview.cluster);
    let repair = overview.cluster.repair.iter();
    let metadata = repair.flat_map(|one| &one.warning_details).find(|one| {
        [RepairCause::MetadataFull, RepairCause::MetadataNearlyFull].contains(&one.cause)
    });
    let Some(&(free, total, disk)) = low.iter().min_by_key(|(free, ..)| *free) else {
        return Some(ProblemKind::Space.warning(Severity::Warning, &metadata?.text));
    };
    let others = match low.len() - 1 {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let growth = if overview.cluster.is_single_server() {
        "restart the server with one more directory on another disk"
    } else {
        "add disks to the machines, or add a machine: append it to --peers if the servers have that option, and otherwise give it a token from `cairn token DIR`"
    };
    let severity = if low.iter().any(|(.., disk)| is_filled(disk)) {
        Severity::Critical
    } else {
        Severity::Warning
    };
    let title = format!("Low on free space: {}{others}", names.get(&disk.id));
    let left = format!("{} of {} is left", size(free), size(total));
    let left = match metadata {
        // The open segments of a filled disk still have space, which no object can use without its metadata.
        Some(warning) if warning.cause == RepairCause::MetadataFull => {
            "A disk with the metadata is full, so no space is left".to_owned()
        }
        Some(warning) => format!("{} {left}", sentence(&warning.text)),
        None => left,
    };
    let text = format!(
        "{left} for uploads, which cannot use the reserve (--keep-free). To add space, {growth}. `cairn admin space` shows what holds the space."
    );
    Some(ProblemKind::Space.problem(severity, title, text))
}

/// Adds the largest holder on the almost full disks that can be freed, and its command. A store with enough space reads nothing.
pub(crate) async fn name_largest_holder(
    gateway: &AdminState,
    info: &ClusterInfo,
    cluster: &Cluster,
    problems: &mut [Problem],
) {
    let low = low_disks(cluster);
    let Some(problem) = problems
        .iter_mut()
        .find(|problem| problem.kind == ProblemKind::Space && !low.is_empty())
    else {
        return;
    };
    // The problem already names the command that shows this error.
    let Ok(contents) = gateway.content_survey.contents(&gateway.service).await else {
        return;
    };
    let report = space::report(info, &contents, |disk| {
        let id = hex::encode(&disk.id);
        low.iter().any(|(.., low)| low.id == id)
    });
    let largest = report
        .holders
        .into_iter()
        .max_by_key(|holder| holder.freeable_bytes);
    if let Some(holder) = largest
        && let Some(advice) = holder.advice
    {
        let sharing = space::sharing_note(holder.object_bytes.and(report.shared_bytes));
        problem.text = format!(
            "{} {}The largest part that can be freed: {}, about {}. {advice}",
            problem.text,
            sharing.map(|note| note + " ").unwrap_or_default(),
            holder.title,
            size(holder.freeable_bytes)
        );
        problem.command = holder.command;
    }
}
