//! Keeps the [index by incarnation and the totals of partitions](crate::keyspace::chunk_index) in step with the chunk
//! rows, and likewise those of the [chunks that are due](crate::keyspace::due_chunk).
//!
//! A store that is older than these rows gets them in steps, in the order of its chunk rows. A chunk after the position
//! of these steps is left to them, so that none is counted twice.

use std::ops::Bound;

use cairn_model::format_version::LEVEL_OF_GROWTH;
use cairn_model::planted::{Bug, planted};
use cairn_model::{ChunkId, limits};
use cairn_store::prefix_end;
use cairn_wire::metadata::Reply;

use super::{ApplyError, Context, Stop, Transaction, reply_with};
use crate::keyspace::chunk::{ChunkKey, ChunkRow};
use crate::keyspace::chunk_index::{
    ChunkTotal, IncarnationKey, IndexingKey, IndexingRow, TotalRow,
};
use crate::keyspace::cluster::{ClusterKey, ClusterRow};
use crate::keyspace::due_chunk::{DueChunkKey, DueTotalKey};
use crate::keyspace::{KeyKind, Present};

/// Follows the change of a chunk's row from `before` to `after`.
pub(super) fn update(
    txn: &mut Transaction<'_>,
    chunk: ChunkId,
    before: Option<&ChunkRow>,
    after: Option<&ChunkRow>,
) -> Result<(), ApplyError> {
    let cluster = txn.cluster()?;
    let Some(cluster) = cluster.filter(|cluster| cluster.has_level(LEVEL_OF_GROWTH)) else {
        return Ok(());
    };
    if cluster.is_indexing && !txn.get(&IndexingKey)?.unwrap_or_default().covers(chunk) {
        return Ok(());
    }
    replace(txn, cluster.partition_bits, chunk, before, after)
}

fn replace(
    txn: &mut Transaction<'_>,
    bits: u32,
    chunk: ChunkId,
    before: Option<&ChunkRow>,
    after: Option<&ChunkRow>,
) -> Result<(), ApplyError> {
    let old_key = before.and_then(|row| IncarnationKey::of(chunk, row));
    let new_key = after.and_then(|row| IncarnationKey::of(chunk, row));
    let is_left_out = planted(Bug::IndexLacksChunk) && chunk.sha256.0 < [32; 32];
    if old_key != new_key {
        move_key(txn, old_key, new_key.filter(|_| !is_left_out));
    }
    let due_key = |row| DueChunkKey::of(chunk, row);
    move_key(txn, before.and_then(due_key), after.and_then(due_key));
    let part = |row| ChunkTotal::of(row, bits).map(|part| (part.key, part.row));
    move_part(txn, before.and_then(part), after.and_then(part))?;
    let due_part = |row| DueTotalKey::of(row, bits);
    move_part(txn, before.and_then(due_part), after.and_then(due_part))
}

fn move_key<K>(txn: &mut Transaction<'_>, old: Option<K>, new: Option<K>)
where
    K: KeyKind<Row = Present> + PartialEq,
{
    if old == new {
        return;
    }
    if let Some(key) = old {
        txn.delete(&key);
    }
    if let Some(key) = new {
        txn.put(&key, &Present {});
    }
}

fn move_part<K>(
    txn: &mut Transaction<'_>,
    old: Option<(K, TotalRow)>,
    new: Option<(K, TotalRow)>,
) -> Result<(), ApplyError>
where
    K: KeyKind<Row = TotalRow> + PartialEq,
{
    if old == new {
        return Ok(());
    }
    if let Some((key, row)) = old {
        let rest = txn.get(&key)?.unwrap_or_default().minus(row);
        if rest.chunks == 0 {
            txn.delete(&key);
        } else {
            txn.put(&key, &rest);
        }
    }
    if let Some((key, row)) = new {
        let sum = txn.get(&key)?.unwrap_or_default().plus(row);
        txn.put(&key, &sum);
    }
    Ok(())
}

/// Whether there are chunks that would have to be indexed if the level rose now.
pub(super) fn has_chunks(txn: &Transaction<'_>) -> Result<bool, ApplyError> {
    Ok(!txn.scan::<ChunkKey>(&[ChunkKey::PREFIX], 1)?.is_empty())
}

/// Indexes the next chunks of an older store. The number in the reply is 0 if none is left.
pub(super) fn add_next(txn: &mut Transaction<'_>, context: &Context) -> Result<Reply, Stop> {
    let cluster = context.cluster()?;
    if !cluster.is_indexing {
        return Ok(Reply::default());
    }
    let from = match txn.get(&IndexingKey)? {
        Some(row) => Bound::Excluded(row.reached.to_vec()),
        None => Bound::Included(vec![ChunkKey::PREFIX]),
    };
    let bounds = (from, prefix_end(&[ChunkKey::PREFIX]));
    let rows = txn.scan_range::<ChunkKey>(bounds, limits::ENTRY_CHUNK_COUNTERS_MAX)?;
    for (key, row) in &rows {
        replace(txn, cluster.partition_bits, key.0, None, Some(row))?;
    }
    let Some((last, _)) = rows.get(limits::ENTRY_CHUNK_COUNTERS_MAX - 1) else {
        let row = ClusterRow {
            is_indexing: false,
            ..cluster.clone()
        };
        txn.put(&ClusterKey, &row);
        txn.delete(&IndexingKey);
        return Ok(Reply::default());
    };
    let reached = last.encode().into();
    txn.put(&IndexingKey, &IndexingRow { reached });
    Ok(reply_with(rows.len() as u64))
}
