//! Records which shards are not where the rows expect them.
//!
//! After a restore the disks are compared with the chunk rows, and so is every stray shard before it
//! is released. Each shard is then recorded like one that an upload could not write, and is repaired in the same way:
//!
//! ```text
//!   the shard was found            it is recorded as
//!   on the disk of its slot        nothing
//!   on another disk                missing in place, and can be fetched from there
//!   nowhere                        missing
//! ```
//!
//! A chunk with fewer shards than an upload needs to be acknowledged becomes suspect. New
//! references do not use it, and a repair reads all of its shards.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_GROWTH;
use cairn_model::{Incarnation, limits};
use cairn_wire::metadata::{MissingShard, MissingShards, RecordMissing, Refusal, Reply};
use cairn_wire::pools::PoolCoding;

use super::chunks::chunk_id;
use super::{Context, Stop, Transaction, malformed, refuse, repairs, reply_with, shard_locations};
use crate::keyspace::chunk::{ChunkKey, ChunkRow, ChunkState};
use crate::keyspace::cluster::ClusterRow;
use crate::keyspace::partition::{PartitionKey, PartitionRow};

/// Records missing shards. Below [`LEVEL_OF_GROWTH`] this is possible only while deletion is frozen.
/// `number` in the reply counts the chunk rows that were changed.
pub(super) fn record(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &RecordMissing,
) -> Result<Reply, Stop> {
    let cluster = context.cluster()?;
    if command.chunks.len() > limits::MISSING_CHUNKS_PER_ENTRY {
        return malformed("too many chunks for one entry");
    }
    let is_allowed = cluster.is_frozen() || cluster.has_level(LEVEL_OF_GROWTH);
    if !is_allowed || command.generation != cluster.generation {
        return refuse(Refusal::RowChanged);
    }
    let mut recorded = 0;
    for chunk in &command.chunks {
        recorded += u64::from(record_one(txn, cluster, chunk)?);
    }
    Ok(reply_with(recorded))
}

/// Records the missing shards of one chunk. Returns false if the chunk's incarnation or its
/// partition's epoch has changed since the disks were read.
fn record_one(
    txn: &mut Transaction<'_>,
    cluster: &ClusterRow,
    missing: &MissingShards,
) -> Result<bool, Stop> {
    let chunk = chunk_id(missing.domain, &missing.sha256)?;
    let Some(stamp) = Incarnation::from_bytes(&missing.incarnation) else {
        return malformed("an incarnation is 16 bytes");
    };
    let row = txn
        .get(&ChunkKey(chunk))?
        .filter(|row| row.incarnation == missing.incarnation && row.state() == ChunkState::Live);
    let partition = txn.get(&PartitionKey(
        stamp.partition_number(cluster.partition_bits),
    ))?;
    let partition = partition.filter(|partition| partition.epoch == missing.epoch);
    let (Some(mut row), Some(partition)) = (row, partition) else {
        return Ok(false);
    };
    add_missing(cluster, &mut row, &partition, &missing.missing)?;
    repairs::store(txn, chunk, Some(&row))?;
    Ok(true)
}

/// Lists shards as missing in a row, which becomes suspect if too few are in place.
pub(super) fn add_missing(
    cluster: &ClusterRow,
    row: &mut ChunkRow,
    partition: &PartitionRow,
    missing: &[MissingShard],
) -> Result<(), Stop> {
    let Some(stored) = PoolCoding::of(&row.incarnation, row.coding) else {
        return malformed("a row whose coding cannot be read");
    };
    let coding = stored.coding;
    let named: BTreeSet<u32> = missing.iter().map(|one| one.shard).collect();
    if named.len() != missing.len() {
        return malformed("a shard is named twice");
    }
    row.missing.retain(|known| !named.contains(&known.shard));
    for one in missing {
        let slot = usize::try_from(one.shard).unwrap_or(usize::MAX);
        let Some(home) = partition
            .write_disk(slot)
            .filter(|_| slot < coding.shards())
        else {
            return malformed("the chunk has no such shard");
        };
        let found = if shard_locations::stays(cluster, &one.found) {
            one.found.clone()
        } else {
            Bytes::new()
        };
        // A shard that is nowhere may be missing forever. From level 3 on it names no disk, since a
        // disk that is named here cannot be removed.
        let disk = if found.is_empty() && cluster.has_level(3) {
            Bytes::new()
        } else {
            home.clone()
        };
        row.missing.push(MissingShard {
            shard: one.shard,
            disk,
            found,
        });
    }
    row.missing.sort_by_key(|one| one.shard);
    if coding.shards().saturating_sub(row.missing.len()) < cluster.least_shards(stored) {
        row.suspect = true;
        row.suspicions = row.suspicions.wrapping_add(1);
    }
    Ok(())
}
