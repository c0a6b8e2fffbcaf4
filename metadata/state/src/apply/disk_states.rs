//! What the planner needs to know besides the members: the sizes and kinds of the disks, which of them are absent, and what an
//! operator has said about repair.

use bytes::Bytes;
use cairn_model::limits;
use cairn_wire::metadata::{
    AnnounceMaintenance, ChangeEvent, ChangeRecord, DiskKind, MarkAbsent, NodeMaintenance, Origin,
    PutDiskKinds, PutRepairSettings, Refusal, Reply, WeighDisks,
};

use super::{Context, Stop, Transaction, changes, malformed, refuse};
use crate::keyspace::cluster::{ClusterKey, ClusterRow};

/// Sets the sizes of disks. Those that are no members are skipped.
pub(super) fn weigh(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: WeighDisks,
) -> Result<Reply, Stop> {
    let mut cluster = context.cluster()?.clone();
    if command.rooms.len() > limits::DISKS_MAX {
        return malformed("more disks than there can be");
    }
    for room in command.rooms {
        if cluster.has_disk(&room.disk) {
            cluster.rooms.retain(|known| known.disk != room.disk);
            cluster.rooms.push(room);
        }
    }
    txn.put(&ClusterKey, &cluster);
    Ok(Reply::default())
}

/// Sets the kinds of disks. A detected kind replaces none, because a change moves data.
pub(super) fn put_kinds(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: PutDiskKinds,
) -> Result<Reply, Stop> {
    let mut cluster = context.cluster()?.clone();
    if command.kinds.len() > limits::DISKS_MAX {
        return malformed("more disks than there can be");
    }
    for one in command.kinds {
        if !matches!(one.kind(), DiskKind::Ssd | DiskKind::Hdd) {
            return malformed("the kind of a disk");
        }
        if !cluster.has_disk(&one.disk) {
            return refuse(Refusal::NoSuchDisk);
        }
        match cluster
            .kinds
            .iter_mut()
            .find(|known| known.disk == one.disk)
        {
            Some(_) if command.is_detected => {}
            Some(known) => *known = one,
            None => cluster.kinds.push(one),
        }
    }
    txn.put(&ClusterKey, &cluster);
    if command.is_detected {
        return Ok(Reply::default());
    }
    log(txn, context, command.origin.as_ref())
}

/// Marks a disk as absent, so that its slots move away, or takes the mark back.
pub(super) fn mark_absent(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: MarkAbsent,
) -> Result<Reply, Stop> {
    let mut cluster = context.cluster()?.clone();
    let member = cluster.disks.iter().find(|one| one.disk == command.disk);
    let Some(node) = member.map(|member| member.node) else {
        return refuse(Refusal::NoSuchDisk);
    };
    if cluster.absent.contains(&command.disk) != command.is_back {
        return Ok(Reply::default());
    }
    let event = if command.is_back {
        cluster.absent.retain(|disk| *disk != command.disk);
        ChangeEvent::DiskStays
    } else {
        // An operator may have spoken after the leader has decided.
        let is_announced =
            |one: &NodeMaintenance| one.node == node && one.until_ms > context.now_ms;
        if cluster.is_lost(&command.disk) || cluster.maintenance.iter().any(is_announced) {
            return refuse(Refusal::RowChanged);
        }
        cluster.absent.push(command.disk.clone());
        ChangeEvent::DiskLeaving
    };
    changes::log_member(txn, context, event, node, command.disk)?;
    txn.put(&ClusterKey, &cluster);
    Ok(Reply::default())
}

/// Forgets a disk that is lost or removed.
pub(super) fn forget(cluster: &mut ClusterRow, disk: &Bytes) {
    cluster.absent.retain(|known| known != disk);
    cluster.rooms.retain(|known| known.disk != disk);
    cluster.rollbacks.retain(|known| known.disk != disk);
}

/// Changes the rate, the deadline or the wait for silent disks.
pub(super) fn put_settings(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &PutRepairSettings,
) -> Result<Reply, Stop> {
    let mut cluster = context.cluster()?.clone();
    let mut settings = cluster.repair.unwrap_or_default();
    if let Some(rate) = command.rate {
        if (1..limits::REPAIR_RATE_MIN).contains(&rate) {
            return malformed("the rate is too low");
        }
        settings.rate = rate;
        if rate != 0 {
            settings.deadline_ms = 0;
        }
    }
    match command.deadline_in_ms {
        None => {}
        Some(0) => settings.deadline_ms = 0,
        Some(_) if command.rate.is_some_and(|rate| rate != 0) => {
            return malformed("a rate and a deadline exclude each other");
        }
        Some(time @ 1..=limits::REPAIR_DURATION_MS_MAX) => {
            settings.deadline_ms = context.now_ms.saturating_add(time);
            settings.rate = 0;
        }
        Some(_) => return malformed("the deadline is too far away"),
    }
    if let Some(wait) = command.begin_after_ms {
        let waits = limits::REPAIR_BEGIN_AFTER_MS_MIN..=limits::REPAIR_DURATION_MS_MAX;
        if !waits.contains(&wait) && wait != 0 && wait != u64::MAX {
            return malformed("the wait for a silent disk is too short or too long");
        }
        settings.begin_after_ms = wait;
    }
    cluster.repair = Some(settings);
    txn.put(&ClusterKey, &cluster);
    log(txn, context, command.origin.as_ref())
}

/// Announces or ends the maintenance of a node that has disks.
pub(super) fn announce(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &AnnounceMaintenance,
) -> Result<Reply, Stop> {
    let mut cluster = context.cluster()?.clone();
    if !cluster.disks.iter().any(|disk| disk.node == command.node) {
        return refuse(Refusal::NoSuchNode);
    }
    if command.duration_ms > limits::REPAIR_DURATION_MS_MAX {
        return malformed("the maintenance is too long");
    }
    let goes_on = |one: &NodeMaintenance| one.node != command.node && one.until_ms > context.now_ms;
    cluster.maintenance.retain(goes_on);
    if command.duration_ms != 0 {
        cluster.maintenance.push(NodeMaintenance {
            node: command.node,
            until_ms: context.now_ms.saturating_add(command.duration_ms),
        });
    }
    txn.put(&ClusterKey, &cluster);
    log(txn, context, command.origin.as_ref())
}

fn log(
    txn: &mut Transaction<'_>,
    context: &Context,
    origin: Option<&Origin>,
) -> Result<Reply, Stop> {
    let record = ChangeRecord {
        event: ChangeEvent::SettingsChanged.into(),
        ..ChangeRecord::default()
    };
    changes::log_administration(txn, context, None, record, origin)?;
    Ok(Reply::default())
}
