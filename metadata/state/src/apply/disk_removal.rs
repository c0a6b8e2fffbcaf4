//! Removes disks and nodes from the cluster.
//!
//! ```text
//!   MarkDisk     leaving: the disk gets no new slots, and the planner moves its shards to others
//!                lost:    in addition nothing is read from it, and the mark cannot be taken back
//!   RemoveDisk   when no partition row names the disk and no shard must be fetched from it
//!   RemoveNode   when the node has no disks
//!   LoseNode     all its disks are lost, and it has no role until it is removed with its last disk
//! ```

use bytes::Bytes;
use cairn_model::limits;
use cairn_wire::metadata::{
    ChangeEvent, Disk, LeavingDisk, LoseNode, MarkDisk, Refusal, RemoveDisk, RemoveNode, Reply,
    Role,
};

use super::{
    Context, Stop, Transaction, changes, disk_states, generation, join_tokens, malformed, refuse,
    repairs,
};
use crate::keyspace::KeyKind as _;
use crate::keyspace::cluster::{ClusterKey, ClusterRow};
use crate::keyspace::missing::MissingDiskKey;
use crate::keyspace::node::NodeKey;
use crate::keyspace::partition::PartitionKey;

/// Marks a disk as leaving or lost, or takes the mark back.
pub(super) fn mark(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: MarkDisk,
) -> Result<Reply, Stop> {
    let mut cluster = context.cluster()?.clone();
    let Some(mark) = command.disk else {
        return malformed("no disk");
    };
    require_member(&cluster, &mark.disk)?;
    let place = cluster
        .leaving
        .iter()
        .position(|known| known.disk == mark.disk);
    let known = place.and_then(|place| cluster.leaving.get(place).cloned());
    // Shards written since a disk was marked lost are not on it, so it cannot be used again.
    if known.is_some_and(|known| known.lost) && (command.stay || !mark.lost) {
        return refuse(Refusal::InUse);
    }
    if let Some(place) = place {
        cluster.leaving.remove(place);
    }
    let event = match (command.stay, mark.lost) {
        (true, _) => ChangeEvent::DiskStays,
        (false, true) => ChangeEvent::DiskLost,
        (false, false) => ChangeEvent::DiskLeaving,
    };
    let node = node_of(&cluster, &mark.disk);
    changes::log_member(txn, context, event, node, mark.disk.clone())?;
    if mark.lost && !command.stay {
        disk_states::forget(&mut cluster, &mark.disk);
    }
    if !command.stay {
        cluster.leaving.push(LeavingDisk {
            disk: mark.disk,
            lost: mark.lost,
        });
    }
    txn.put(&ClusterKey, &cluster);
    Ok(Reply::default())
}

/// Removes a marked disk that is not needed any more.
pub(super) fn remove_disk(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &RemoveDisk,
) -> Result<Reply, Stop> {
    // After a restore a disk that no partition row names may have the only copy of a shard.
    generation::require_thawed(context)?;
    let mut cluster = context.cluster()?.clone();
    require_member(&cluster, &command.disk)?;
    let marked = (cluster.leaving.iter()).any(|known| known.disk == command.disk);
    let rows = txn.scan::<PartitionKey>(&[PartitionKey::PREFIX], limits::POOL_SLOTS_MAX)?;
    let named = (rows.iter()).any(|(_, row)| row.disks().any(|disk| *disk == command.disk));
    let keys = MissingDiskKey::of(&command.disk);
    let missing = txn.scan::<MissingDiskKey>(&keys, repairs::LOOKED_AT)?;
    let chunks = missing.into_iter().map(|(key, _)| key.chunk).collect();
    // Nothing is read from a lost disk, whatever rows say of its shards.
    let needed = !(cluster.has_level(3) && cluster.is_lost(&command.disk))
        && repairs::forbid_change(txn, &cluster, chunks, |one| one.found == command.disk)?;
    if !marked || named || needed {
        return refuse(Refusal::InUse);
    }
    let holder = node_of(&cluster, &command.disk);
    if let Some(disk) = (cluster.disks.iter()).find(|disk| disk.disk == command.disk) {
        let disk = disk.clone();
        let (node, id) = (disk.node, disk.disk.clone());
        changes::log_member(txn, context, ChangeEvent::DiskRemoved, node, id)?;
        remember(txn, &mut cluster, disk)?;
    }
    for (key, mut row) in rows {
        if row
            .releases
            .iter()
            .any(|release| release.disk == command.disk)
        {
            row.releases.retain(|release| release.disk != command.disk);
            txn.put(&key, &row);
        }
    }
    disk_states::forget(&mut cluster, &command.disk);
    cluster.kinds.retain(|disk| disk.disk != command.disk);
    cluster.disks.retain(|disk| disk.disk != command.disk);
    cluster.leaving.retain(|disk| disk.disk != command.disk);
    txn.put(&ClusterKey, &cluster);
    remove_if_lost(txn, context, &cluster, holder)?;
    Ok(Reply::default())
}

/// Notes that a disk was removed, so that its node cannot add it again. The disk lacks all shards
/// that were written later, and no row says which.
fn remember(txn: &mut Transaction<'_>, cluster: &mut ClusterRow, disk: Disk) -> Result<(), Stop> {
    let key = NodeKey(disk.node);
    let mut node = txn.get(&key)?;
    let left = match &mut node {
        Some(node) => &mut node.left_disks,
        None => &mut cluster.left_disks,
    };
    if left.len() >= limits::LEFT_DISKS_MAX {
        left.remove(0);
    }
    left.push(disk.disk);
    if let Some(node) = node {
        txn.put(&key, &node);
    }
    Ok(())
}

/// The node of a disk.
fn node_of(cluster: &ClusterRow, disk: &Bytes) -> u64 {
    let known = cluster.disks.iter().find(|known| known.disk == *disk);
    known.map_or(0, |known| known.node)
}

fn require_member(cluster: &ClusterRow, disk: &Bytes) -> Result<(), Stop> {
    if cluster.has_disk(disk) {
        Ok(())
    } else {
        refuse(Refusal::NoSuchDisk)
    }
}

/// Removes a node that has no disks.
pub(super) fn remove_node(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &RemoveNode,
) -> Result<Reply, Stop> {
    let cluster = context.cluster()?;
    let key = NodeKey(command.node);
    if txn.get(&key)?.is_none() {
        return refuse(Refusal::NoSuchNode);
    }
    if cluster.disks.iter().any(|disk| disk.node == command.node) {
        return refuse(Refusal::InUse);
    }
    txn.delete(&key);
    join_tokens::revoke_of_node(txn, key.0)?;
    changes::log_member(txn, context, ChangeEvent::NodeRemoved, key.0, Bytes::new())?;
    Ok(Reply::default())
}

/// Declares a node and all its disks lost.
pub(super) fn lose_node(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &LoseNode,
) -> Result<Reply, Stop> {
    let mut cluster = context.cluster()?.clone();
    let key = NodeKey(command.node);
    let Some(mut node) = txn.get(&key)? else {
        return refuse(Refusal::NoSuchNode);
    };
    let mut others = txn.scan::<NodeKey>(&[NodeKey::PREFIX], limits::NODES_MAX)?;
    others.retain(|(other, row)| other.0 != key.0 && row.roles & Role::Metadata as u32 != 0);
    if others.is_empty() {
        return refuse(Refusal::InUse);
    }
    let mut disks = cluster.disks.clone();
    disks.retain(|disk| disk.node == key.0 && !cluster.is_lost(&disk.disk));
    for Disk { disk, .. } in disks {
        changes::log_member(txn, context, ChangeEvent::DiskLost, key.0, disk.clone())?;
        disk_states::forget(&mut cluster, &disk);
        cluster.leaving.retain(|known| known.disk != disk);
        cluster.leaving.push(LeavingDisk { disk, lost: true });
    }
    cluster.maintenance.retain(|one| one.node != key.0);
    join_tokens::revoke_of_node(txn, key.0)?;
    node.roles = Role::None as u32;
    txn.put(&key, &node);
    txn.put(&ClusterKey, &cluster);
    remove_if_lost(txn, context, &cluster, key.0)?;
    Ok(Reply::default())
}

/// Removes a lost node that has no disks left. Only [`lose_node`] leaves a node without roles.
fn remove_if_lost(
    txn: &mut Transaction<'_>,
    context: &Context,
    cluster: &ClusterRow,
    node: u64,
) -> Result<(), Stop> {
    let key = NodeKey(node);
    let row = txn.get(&key)?;
    let is_lost = row.is_some_and(|row| row.roles == Role::None as u32);
    if is_lost && cluster.disks.iter().all(|disk| disk.node != node) {
        txn.delete(&key);
        changes::log_member(txn, context, ChangeEvent::NodeRemoved, node, Bytes::new())?;
    }
    Ok(())
}
