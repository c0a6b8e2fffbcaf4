//! Determines where the shards of an upload are, and which of them are missing on the disks where
//! they belong.
//!
//! A gateway places shards by the partition row that it knows, and names the epoch of that row. If
//! the row has changed since, it still tells on which disk each slot was written at that epoch:
//!
//! ```text
//!   that disk is now             the shard is
//!   the slot's disk              in place
//!   another disk of the cluster  missing in place, and can be fetched from there
//!   lost or removed              missing
//! ```
//!
//! The shards that readers find must be as many as an upload needs to be acknowledged. Readers look
//! on the slot's disk and, while the slot moves, on the disk that it leaves. With fewer shards the
//! client has to upload again.
//!
//! Without this check, a shard that was written just before its slot moved would be lost: the move
//! copies the shards of the chunk rows that exist, and the row of this chunk is written later.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_model::planted::{Bug, planted};
use cairn_model::{Coding, Incarnation};
use cairn_wire::metadata::{ExtentWrite, MissingShard, Refusal};
use cairn_wire::pools::PoolCoding;

use super::{Context, Stop, Transaction, malformed, refuse};
use crate::keyspace::chunk::ChunkRow;
use crate::keyspace::cluster::ClusterRow;
use crate::keyspace::partition::{PartitionKey, PartitionRow};

/// The missing shards of an upload.
pub(super) fn missing_shards(
    context: &Context,
    row: &PartitionRow,
    extent: &ExtentWrite,
    stored: PoolCoding,
) -> Result<Vec<MissingShard>, Stop> {
    let cluster = context.cluster()?;
    let coding = stored.coding;
    let least = cluster.least_shards(stored);
    let unwritten: BTreeSet<usize> = (extent.missing.iter())
        .filter_map(|missing| usize::try_from(missing.shard).ok())
        .collect();
    let is_unknown = |shard: &usize| *shard >= coding.shards();
    if unwritten.len() != extent.missing.len() || unwritten.iter().any(is_unknown) {
        return malformed("the debt names a shard twice, or one that is none");
    }
    let mut readable = 0;
    let mut missing = Vec::new();
    for shard in 0..coding.shards() {
        let Some(home) = row.write_disk(shard) else {
            return malformed("the coding has more shards than a partition has slots");
        };
        let Some(written) = written_disk(row, shard, extent.epoch) else {
            return refuse(Refusal::RetryUpload);
        };
        let is_stored = !unwritten.contains(&shard) && (written == home || stays(cluster, written));
        let is_seen = written == home || row.current.get(shard) == Some(written);
        readable += usize::from(is_stored && is_seen);
        if is_stored && written == home {
            continue;
        }
        missing.push(MissingShard {
            shard: u32::try_from(shard).unwrap_or(u32::MAX),
            disk: home.clone(),
            found: if is_stored {
                written.clone()
            } else {
                Bytes::new()
            },
        });
    }
    if readable >= least {
        return Ok(missing);
    }
    if coding.shards() - unwritten.len() < least {
        return malformed("the debt breaks the ack rule");
    }
    refuse(Refusal::RetryUpload)
}

/// The disk on which a slot was written at an epoch, or `None` if the row no longer tells.
fn written_disk(row: &PartitionRow, slot: usize, epoch: u64) -> Option<&Bytes> {
    if planted(Bug::MoveNotRecorded) {
        return row.write_disk(slot);
    }
    row.write_disk_at(slot, epoch)
}

/// Whether a disk belongs to the cluster and is not lost.
pub(super) fn stays(cluster: &ClusterRow, disk: &Bytes) -> bool {
    cluster.has_disk(disk) && !cluster.is_lost(disk)
}

/// How many shards of a stored chunk are missing or were on a lost disk. The chunk's row does not
/// mention the latter before they are repaired.
pub(super) fn count_missing(
    txn: &Transaction<'_>,
    cluster: &ClusterRow,
    chunk: &ChunkRow,
    stamp: Incarnation,
    coding: Coding,
) -> Result<usize, Stop> {
    count_missing_of(txn, cluster, chunk, stamp, coding, stamp.session.0)
}

/// Like [`count_missing`], as if `session` had written the chunk.
pub(super) fn count_missing_of(
    txn: &Transaction<'_>,
    cluster: &ClusterRow,
    chunk: &ChunkRow,
    stamp: Incarnation,
    coding: Coding,
    session: u64,
) -> Result<usize, Stop> {
    let row = txn.get(&PartitionKey(
        stamp.partition_number(cluster.partition_bits),
    ))?;
    let row = row.unwrap_or_default();
    let is_missing = |shard: &usize| {
        let is_it = |missing: &MissingShard| usize::try_from(missing.shard) == Ok(*shard);
        let is_listed = chunk.missing.iter().any(is_it);
        is_listed || may_be_lost(cluster, &row, *shard, session)
    };
    Ok((0..coding.shards()).filter(is_missing).count())
}

/// Whether a shard that is not listed as missing may have been stored only on a lost disk.
///
/// Sessions that began after the slot's move write on the new disk. A shard of an older session may
/// have been copied there already or not, so both disks count.
fn may_be_lost(cluster: &ClusterRow, row: &PartitionRow, shard: usize, session: u64) -> bool {
    match row.next_of(shard) {
        Some(next) if session > row.gate(shard) => cluster.is_lost(next),
        next => {
            let mut disks = row.current.get(shard).into_iter().chain(next);
            disks.any(|disk| cluster.is_lost(disk))
        }
    }
}

/// The disks besides those of the partition on which missing shards were found. A deletion must
/// reach them too.
pub(super) fn elsewhere(missing: &[MissingShard]) -> Vec<Bytes> {
    let found = missing.iter().map(|shard| &shard.found);
    let found: BTreeSet<Bytes> = found.filter(|disk| !disk.is_empty()).cloned().collect();
    found.into_iter().collect()
}
