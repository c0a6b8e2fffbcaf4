//! Pages of chunk rows for the planner: the chunks that need a repair, and all chunks of a
//! partition.

use std::collections::BTreeSet;
use std::ops::Bound;

use bytes::Bytes;
use cairn_model::{Incarnation, limits};
use cairn_wire::metadata::{ChunkPage, GetChunkRows, GetMissingShards};

use crate::apply::ApplyError;
use crate::keyspace::KeyKind;
use crate::keyspace::chunk::{ChunkKey, ChunkState};
use crate::keyspace::chunk_index::IncarnationKey;
use crate::keyspace::cluster::ClusterKey;
use crate::keyspace::due_chunk::DueChunkKey;
use crate::keyspace::missing::RepairKey;
use crate::query::objects::chunk;
use crate::query::{QueryError, Rows, page_size};

/// Chunks that are suspect or have missing shards. Those that can lose the fewest further shards
/// come first.
pub(crate) fn to_repair(
    rows: &Rows<'_>,
    query: &GetMissingShards,
) -> Result<ChunkPage, QueryError> {
    let limit = page_size(query.limit, limits::CHUNK_PAGE_MAX);
    let mut page = ChunkPage::default();
    let start = start::<RepairKey>(&query.after)?;
    for row in rows.scan_from::<RepairKey>(Bound::Excluded(&start), &[RepairKey::PREFIX]) {
        let (key, _) = row?;
        let row = rows.get(&ChunkKey(key.chunk))?;
        let row = row.ok_or(ApplyError::Inconsistent(
            "missing shards of a chunk without a row",
        ))?;
        page.chunks.push(chunk(key.chunk, row));
        if page.chunks.len() >= limit {
            page.next = key.encode().into();
            break;
        }
    }
    Ok(page)
}

/// Chunks that may be read. An empty page is not always the last one.
pub(crate) fn all(rows: &Rows<'_>, query: &GetChunkRows) -> Result<ChunkPage, QueryError> {
    let cluster = rows.get(&ClusterKey)?;
    let bits = cluster.as_ref().map_or(1, |row| row.partition_bits);
    let asked: BTreeSet<u32> = query.partitions.iter().copied().collect();
    let is_asked =
        |stamp: Incarnation| asked.is_empty() || asked.contains(&stamp.partition_number(bits));
    if query.from_incarnation.is_empty() {
        by_name(rows, query, is_asked)
    } else if cluster.is_some_and(|cluster| cluster.is_indexed()) {
        if query.only_due {
            by_incarnation(rows, query, is_asked, |key: &DueChunkKey| key.0)
        } else {
            by_incarnation(rows, query, is_asked, |key: &IncarnationKey| *key)
        }
    } else {
        Err(QueryError::Malformed(
            "the index by incarnation is not complete",
        ))
    }
}

/// Follows an index by incarnation, and reads the rows only of those chunks that are asked for.
fn by_incarnation<K: KeyKind>(
    rows: &Rows<'_>,
    query: &GetChunkRows,
    is_asked: impl Fn(Incarnation) -> bool,
    chunk_of: fn(&K) -> IncarnationKey,
) -> Result<ChunkPage, QueryError> {
    let limit = page_size(query.limit, limits::CHUNK_PAGE_MAX);
    let prefix = [K::PREFIX];
    let start = if query.after.is_empty() {
        let from = Incarnation::from_bytes(&query.from_incarnation);
        let from = from.ok_or(QueryError::Malformed("an incarnation is 16 bytes"))?;
        [&prefix[..], &from.to_bytes()].concat()
    } else {
        start::<K>(&query.after)?
    };
    let mut page = ChunkPage::default();
    let found = rows.scan_from::<K>(Bound::Excluded(&start), &prefix);
    for (scanned, indexed) in (1..).zip(found) {
        let (indexed, _) = indexed?;
        let key = chunk_of(&indexed);
        if is_asked(key.incarnation) {
            let row = rows.get(&ChunkKey(key.chunk))?;
            let row = row.ok_or(ApplyError::Inconsistent("an indexed chunk has no row"))?;
            if row.state() != ChunkState::Deleting {
                page.chunks.push(chunk(key.chunk, row));
            }
        }
        if page.chunks.len() >= limit || scanned >= limits::CHUNK_SCAN_MAX {
            page.next = indexed.encode().into();
            page.reached = Bytes::copy_from_slice(&key.incarnation.to_bytes());
            break;
        }
    }
    Ok(page)
}

fn by_name(
    rows: &Rows<'_>,
    query: &GetChunkRows,
    is_asked: impl Fn(Incarnation) -> bool,
) -> Result<ChunkPage, QueryError> {
    let limit = page_size(query.limit, limits::CHUNK_PAGE_MAX);
    let taken = |incarnation: &Bytes| {
        query.partitions.is_empty() || Incarnation::from_bytes(incarnation).is_some_and(&is_asked)
    };
    let mut page = ChunkPage::default();
    let start = start::<ChunkKey>(&query.after)?;
    let found = rows.scan_from::<ChunkKey>(Bound::Excluded(&start), &[ChunkKey::PREFIX]);
    for (scanned, row) in (1..).zip(found) {
        let (key, row) = row?;
        // An open session may still read a condemned chunk.
        if row.state() != ChunkState::Deleting && taken(&row.incarnation) {
            page.chunks.push(chunk(key.0, row));
        }
        if page.chunks.len() >= limit || scanned >= limits::CHUNK_SCAN_MAX {
            page.next = key.encode().into();
            break;
        }
    }
    Ok(page)
}

/// The key after which a page begins. For the first page this is the bare prefix, which no row has
/// as its key.
fn start<K: KeyKind>(after: &Bytes) -> Result<Vec<u8>, QueryError> {
    if after.is_empty() {
        return Ok(vec![K::PREFIX]);
    }
    match K::decode(after) {
        Ok(key) => Ok(key.encode()),
        Err(_) => Err(QueryError::Malformed("no page ends there")),
    }
}
