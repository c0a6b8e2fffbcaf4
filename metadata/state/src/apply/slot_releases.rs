//! Releases of slots: the permission to delete the shards of a slot from a disk that the slot has left.
//!
//! ```text
//!   CutOver, BeginReleases ──> the row names (slot, disk, epoch) ──> EndReleases
//!                              no slot of the row can move to that disk
//! ```
//!
//! This is the only deletion of shards whose chunks are alive. A slot that returns to the disk gives the row a new epoch,
//! and a storage node carries out a release only at the epoch that it knows. So a release can end at any time, whatever
//! messages are still on their way.

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_GROWTH;
use cairn_model::incarnation::pool_of;
use cairn_model::limits;
use cairn_wire::metadata::{BeginReleases, EndReleases, Reply, SlotRelease};

use super::{Context, Stop, Transaction, generation, malformed, shard_locations};
use crate::keyspace::cluster::ClusterRow;
use crate::keyspace::partition::{PartitionKey, PartitionRow, ReleasedDisk};

/// Adds a release to a row. Nothing is deleted from lost disks. If the row has too many releases, the shards are found
/// again later.
pub(super) fn add(cluster: &ClusterRow, row: &mut PartitionRow, slot: u32, disk: Bytes) {
    let is_known = (row.releases.iter()).any(|known| known.slot == slot && known.disk == disk);
    if cluster.has_level(LEVEL_OF_GROWTH)
        && shard_locations::stays(cluster, &disk)
        && !is_known
        && row.releases.len() < limits::PARTITION_RELEASES_MAX
    {
        let epoch = row.epoch;
        row.releases.push(ReleasedDisk { slot, disk, epoch });
    }
}

/// Begins releases for shards that were found on disks which their slots have left.
pub(super) fn begin(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: BeginReleases,
) -> Result<Reply, Stop> {
    // After a restore such a shard may be the only one.
    generation::require_thawed(context)?;
    check(&command.releases)?;
    for release in command.releases {
        let key = PartitionKey(release.partition);
        let Some(mut row) = txn.get(&key)?.filter(|row| row.epoch == release.epoch) else {
            continue;
        };
        let slot = usize::try_from(release.slot).unwrap_or(usize::MAX);
        let Some(current) = row.current.get(slot) else {
            return malformed("no such slot");
        };
        if *current == release.disk || row.next_of(slot) == Some(&release.disk) {
            return malformed("the slot is on the disk that is to be released");
        }
        add(context.cluster()?, &mut row, release.slot, release.disk);
        txn.put(&key, &row);
    }
    Ok(Reply::default())
}

/// Ends releases. Those that do not exist, or have begun at another epoch, are skipped.
pub(super) fn end(txn: &mut Transaction<'_>, command: &EndReleases) -> Result<Reply, Stop> {
    check(&command.releases)?;
    for release in &command.releases {
        let key = PartitionKey(release.partition);
        let ended = ReleasedDisk {
            slot: release.slot,
            disk: release.disk.clone(),
            epoch: release.epoch,
        };
        if let Some(mut row) = txn.get(&key)?.filter(|row| row.releases.contains(&ended)) {
            row.releases.retain(|known| *known != ended);
            txn.put(&key, &row);
        }
    }
    Ok(Reply::default())
}

fn check(releases: &[SlotRelease]) -> Result<(), Stop> {
    if releases.len() > limits::SLOTS_PER_ENTRY {
        return malformed("too many slots for one entry");
    }
    if releases
        .iter()
        .any(|release| release.pool != u32::from(pool_of(release.partition)))
    {
        return malformed("no such pool");
    }
    Ok(())
}
