//! Adopts successors: the incarnations that an abandoned history wrote in place of those that the restored rows name.
//!
//! The former incarnation is not condemned. What is left of it becomes an orphan once the chunk is whole again.

use std::ops::Bound;

use cairn_model::format_version::LEVEL_OF_POOLS;
use cairn_model::{ChunkId, Incarnation, limits};
use cairn_wire::jobs::CODING_CHANGE;
use cairn_wire::metadata::{AdoptSuccessors, MissingShard, Refusal, Reply, Successor};
use cairn_wire::pools::{PoolCoding, PoolSet};
use cairn_wire::successors::{is_unreadable, lacks_shards};

use super::chunk_classes::{self, SharedChunk};
use super::chunks::chunk_id;
use super::{
    Context, Stop, Transaction, jobs, malformed, missing, refuse, repairs, shard_locations,
};
use crate::keyspace::KeyKind as _;
use crate::keyspace::chunk::{ChunkKey, ChunkRow, ChunkState};
use crate::keyspace::cluster::{ClusterKey, ClusterRow};
use crate::keyspace::condemned::CondemnedKey;
use crate::keyspace::partition::PartitionKey;

/// Whether the incarnations of older generations have to stay, because one of them may be needed for this chunk.
pub(super) fn may_be_needed(
    txn: &Transaction<'_>,
    cluster: &ClusterRow,
    chunk: ChunkId,
) -> Result<bool, Stop> {
    let row = txn
        .get(&ChunkKey(chunk))?
        .filter(|row| row.state() == ChunkState::Live);
    Ok(cluster.has_level(LEVEL_OF_POOLS)
        && row.is_some_and(|row| row.suspect || lacks_shards(&row.missing)))
}

/// Makes successors the current incarnations of their chunks. `number` in the reply counts them.
pub(super) fn adopt(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &AdoptSuccessors,
) -> Result<Reply, Stop> {
    let before = context.cluster()?;
    if command.successors.len() > limits::SUCCESSORS_PER_ENTRY {
        return malformed("too many chunks for one entry");
    }
    if command.generation != before.generation || !before.is_indexed() {
        return refuse(Refusal::RowChanged);
    }
    let pools = PoolSet::new(&before.classes, &before.pools);
    let mut cluster = before.clone();
    cluster.pools = pools.all().to_vec();
    let epochs = condemned_epochs(txn, &cluster)?;
    let mut reply = Reply::default();
    let mut lists_classes = false;
    for one in &command.successors {
        let id = chunk_id(one.domain, &one.sha256)?;
        let Some(old) = txn.get(&ChunkKey(id))? else {
            continue;
        };
        let Some(mut new) = succeed(txn, &cluster, &old, one)? else {
            continue;
        };
        if !pardon(txn, &epochs, id, &new)? {
            continue;
        }
        // The class that has written the successor counts too, so that the chunk keeps a better protection.
        let users = &chunk_classes::users(&pools, &old) | &chunk_classes::users(&pools, &new);
        SharedChunk::of(&users).note(&cluster, &mut new);
        lists_classes |= !new.classes.is_empty();
        repairs::store(txn, id, Some(&new))?;
        reply.number += 1;
    }
    // The totals do not show that such a chunk is due, so the job has to look at all chunks again.
    if lists_classes {
        cluster.coding_changes += 1;
        txn.put(&ClusterKey, &cluster);
        jobs::wake(txn, context, CODING_CHANGE)?;
    }
    Ok(reply)
}

/// The row with the successor. `None` if the chunk needs none, or could not be read with this one.
fn succeed(
    txn: &Transaction<'_>,
    cluster: &ClusterRow,
    old: &ChunkRow,
    one: &Successor,
) -> Result<Option<ChunkRow>, Stop> {
    let older = |bytes: &[u8]| {
        Incarnation::from_bytes(bytes).filter(|stamp| {
            u32::from(stamp.group) == cluster.group
                && u32::from(stamp.generation) < cluster.generation
        })
    };
    let is_sound = one.table_digest.len() == 16 && one.places.len() <= limits::REBUILD_SOURCES_MAX;
    let stored = PoolCoding::of(&one.incarnation, one.coding).filter(|_| is_sound);
    let Some((stamp, stored)) = older(&one.incarnation).zip(stored) else {
        return malformed("the incarnation, coding, table digest or places of a successor");
    };
    let is_wanted = old.state() == ChunkState::Live
        && older(&old.incarnation).is_some()
        && is_unreadable(old.coding, &old.missing);
    let is_open = (cluster.pools.iter()).any(|pool| pool.id() == stored.pool && !pool.is_closed);
    let partition = txn.get(&PartitionKey(
        stamp.partition_number(cluster.partition_bits),
    ))?;
    let partition = partition.filter(|row| row.current.len() >= stored.coding.shards());
    let Some(partition) = partition.filter(|_| is_wanted && is_open) else {
        return Ok(None);
    };
    let mut absent = Vec::new();
    for (shard, slot) in (0..).zip(0..stored.coding.shards()) {
        let places = one.places.iter().filter(|place| place.shard == shard);
        let mut disks = places
            .map(|place| &place.disk)
            .filter(|disk| shard_locations::stays(cluster, disk));
        // A move may have passed this incarnation already, so only its next disk counts.
        if !disks
            .clone()
            .any(|disk| partition.write_disk(slot) == Some(disk))
        {
            let found = disks.next().cloned().unwrap_or_default();
            absent.push(MissingShard {
                shard,
                found,
                ..MissingShard::default()
            });
        }
    }
    let mut new = ChunkRow {
        incarnation: one.incarnation.clone(),
        coding: one.coding,
        table_digest: one.table_digest.clone(),
        missing: Vec::new(),
        suspect: false,
        classes: Vec::new(),
        frame_ends: one.frame_ends.clone(),
        ..old.clone()
    };
    if !new.frames().is_valid() {
        return malformed("the frames of a successor");
    }
    missing::add_missing(cluster, &mut new, &partition, &absent)?;
    Ok((!is_unreadable(new.coding, &new.missing)).then_some(new))
}

/// The epochs in which a successor may be condemned. Those of a freeze pile up, and have none: no orphan is judged, and a
/// chunk whose own incarnation is condemned never has one of an older generation again.
fn condemned_epochs(txn: &Transaction<'_>, cluster: &ClusterRow) -> Result<Vec<u64>, Stop> {
    let frozen_from = u64::from(cluster.frozen_since) << limits::GENERATION_SESSION_BITS;
    let end = if cluster.is_frozen() {
        frozen_from
    } else {
        u64::MAX
    };
    let position = |epoch: u64| [&[CondemnedKey::PREFIX][..], &epoch.to_be_bytes()].concat();
    let mut epochs: Vec<u64> = Vec::new();
    loop {
        let next = epochs.last().map_or(0, |last| last + 1);
        let bounds = (
            Bound::Included(position(next)),
            Bound::Included(position(end)),
        );
        match txn.scan_range::<CondemnedKey>(bounds, 1)?.pop() {
            Some((key, _)) => epochs.push(key.epoch),
            None => return Ok(epochs),
        }
    }
}

/// Takes back that the incarnation of a row is condemned. Returns false if its deletion has begun.
fn pardon(
    txn: &mut Transaction<'_>,
    epochs: &[u64],
    chunk: ChunkId,
    row: &ChunkRow,
) -> Result<bool, Stop> {
    let Some(incarnation) = Incarnation::from_bytes(&row.incarnation) else {
        return Ok(false);
    };
    for &epoch in epochs {
        let key = CondemnedKey {
            epoch,
            chunk,
            incarnation,
        };
        match txn.get(&key)? {
            Some(condemned) if condemned.deleting => return Ok(false),
            Some(_) => txn.delete(&key),
            None => {}
        }
    }
    Ok(true)
}
