//! Writes chunk rows, and records what a repair has done.
//!
//! A chunk row lists the shards that are missing on the disks of the chunk's partition. The keys of
//! [`keyspace::missing`](crate::keyspace::missing) index these lists. [`store`] writes a row and
//! its index keys in the same entry.
//!
//! ```text
//!   RecordRepairs  shards were rebuilt               ──> they are no longer missing
//!   ClearSuspect   all shards were read and are good ──> the chunk is no longer suspect
//! ```
//!
//! Both commands name the incarnation and the partition's epoch on which the planner acted. If
//! either has changed, the command is refused.

use cairn_model::{ChunkId, Incarnation, limits};
use cairn_wire::metadata::{
    ClearSuspect, MissingShard, RecordRepairBatch, RecordRepairs, Refusal, Reply,
};

use super::chunks::chunk_id;
use super::{Context, Stop, Transaction, chunk_index, malformed, refuse, shard_locations};
use crate::keyspace::Present;
use crate::keyspace::chunk::{ChunkKey, ChunkRow, ChunkState};
use crate::keyspace::cluster::ClusterRow;
use crate::keyspace::missing::{MissingKey, index_keys};
use crate::keyspace::partition::PartitionKey;

/// The most chunk rows that one entry reads to see which shards they miss.
pub(super) const LOOKED_AT: usize = limits::ENTRY_CHUNK_COUNTERS_MAX;

/// Writes or deletes the row of a chunk together with its index keys. No other function writes
/// chunk rows.
pub(super) fn store(
    txn: &mut Transaction<'_>,
    chunk: ChunkId,
    row: Option<&ChunkRow>,
) -> Result<(), Stop> {
    let key = ChunkKey(chunk);
    let keys_of = |row: &ChunkRow| index_keys(chunk, row);
    let stored = txn.get(&key)?;
    chunk_index::update(txn, chunk, stored.as_ref(), row)?;
    super::usage::follow_chunk(txn, chunk.domain.0, stored.as_ref(), row)?;
    let before = stored.as_ref().map(keys_of).unwrap_or_default();
    let after = row.map(keys_of).unwrap_or_default();
    for old in before.difference(&after) {
        match old {
            MissingKey::Chunk(key) => txn.delete(key),
            MissingKey::Slot(key) => txn.delete(key),
            MissingKey::Disk(key) => txn.delete(key),
        }
    }
    for new in after.difference(&before) {
        match new {
            MissingKey::Chunk(key) => txn.put(key, &Present {}),
            MissingKey::Slot(key) => txn.put(key, &Present {}),
            MissingKey::Disk(key) => txn.put(key, &Present {}),
        }
    }
    match row {
        Some(row) => txn.put(&key, row),
        None => txn.delete(&key),
    }
    Ok(())
}

/// Whether missing shards of `chunks` forbid that a slot changes its disk or that a disk is
/// removed.
///
/// A shard forbids it if it is stored on another disk, from which it can still be fetched, and
/// `concerns` is true for it. A shard that is stored nowhere loses nothing and may be missing
/// forever.
///
/// Below feature level 3 every missing shard forbids it. With [`LOOKED_AT`] chunks or more the
/// answer is yes, because one entry may read only a bounded number of rows.
pub(super) fn forbid_change(
    txn: &Transaction<'_>,
    cluster: &ClusterRow,
    chunks: Vec<ChunkId>,
    concerns: impl Fn(&MissingShard) -> bool,
) -> Result<bool, Stop> {
    if !cluster.has_level(3) || chunks.len() >= LOOKED_AT {
        return Ok(!chunks.is_empty());
    }
    let forbids =
        |shard: &MissingShard| concerns(shard) && shard_locations::stays(cluster, &shard.found);
    for chunk in chunks {
        let row = txn.get(&ChunkKey(chunk))?;
        if row.is_some_and(|row| row.missing.iter().any(forbids)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Records that missing shards are durable now on the disks where they belong.
pub(super) fn settle(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &RecordRepairs,
) -> Result<Reply, Stop> {
    let chunk = chunk_id(command.domain, &command.sha256)?;
    let mut row = unchanged_row(txn, context, chunk, &command.incarnation, command.epoch)?;
    if command.repaired.is_empty() {
        return malformed("nothing is paid");
    }
    for rebuilt in &command.repaired {
        let place = row
            .missing
            .iter()
            .position(|missing| missing.shard == rebuilt.shard && missing.disk == rebuilt.disk);
        let Some(place) = place else {
            return refuse(Refusal::RowChanged);
        };
        row.missing.remove(place);
    }
    store(txn, chunk, Some(&row))?;
    Ok(Reply::default())
}

/// Records the repairs of several chunks. The number in the reply counts those that were not refused.
pub(super) fn settle_batch(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &RecordRepairBatch,
) -> Result<Reply, Stop> {
    if command.chunks.len() > limits::MISSING_CHUNKS_PER_ENTRY {
        return malformed("too many chunks for one entry");
    }
    let mut reply = Reply::default();
    for chunk in &command.chunks {
        // `settle` changes nothing before it refuses.
        match settle(txn, context, chunk) {
            Ok(_) => reply.number += 1,
            Err(Stop::Refused(..)) => {}
            Err(halt) => return Err(halt),
        }
    }
    Ok(reply)
}

/// Records that all shards of a chunk were read and are good, so that new references may use it
/// again.
///
/// The command is refused while shards are missing, or if the chunk was marked suspect again after
/// the check began.
pub(super) fn clear_suspect(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &ClearSuspect,
) -> Result<Reply, Stop> {
    let chunk = chunk_id(command.domain, &command.sha256)?;
    let mut row = unchanged_row(txn, context, chunk, &command.incarnation, command.epoch)?;
    if !row.suspect || row.suspicions != command.suspicions {
        return refuse(Refusal::RowChanged);
    }
    if !row.missing.is_empty() {
        return refuse(Refusal::ShardsMissing);
    }
    row.suspect = false;
    store(txn, chunk, Some(&row))?;
    Ok(Reply::default())
}

/// The row of a Live chunk, if its incarnation and its partition's epoch are still those on which
/// the planner acted.
fn unchanged_row(
    txn: &Transaction<'_>,
    context: &Context,
    chunk: ChunkId,
    incarnation: &[u8],
    epoch: u64,
) -> Result<ChunkRow, Stop> {
    let Some(stamp) = Incarnation::from_bytes(incarnation) else {
        return malformed("an incarnation is 16 bytes");
    };
    let row = txn
        .get(&ChunkKey(chunk))?
        .filter(|row| row.incarnation == incarnation && row.state() == ChunkState::Live);
    let Some(row) = row else {
        return refuse(Refusal::RowChanged);
    };
    let number = stamp.partition_number(context.cluster()?.partition_bits);
    let partition = txn.get(&PartitionKey(number))?;
    if partition.is_none_or(|partition| partition.epoch != epoch) {
        return refuse(Refusal::StaleEpoch);
    }
    Ok(row)
}
