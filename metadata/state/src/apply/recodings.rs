//! Storage classes with a coding of their own, and chunks that get another coding or are compressed.
//!
//! ```text
//!   copy, transition ──> 0x66 ──> a gateway reads each chunk and writes it again ──> RecodeChunk
//! ```
//!
//! The chunk row is the authority on the coding, so no object changes. Several objects can share a chunk.
//! It then [follows the strongest](super::chunk_classes) of their classes.

use cairn_model::format_version::LEVEL_OF_ISOLATION;
use cairn_model::{ChunkId, Coding, RowVersion, limits};
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::{
    Attributes, ChangeEvent, ChangeRecord, CompressChunk, Content, ExtentWrite, HealChunk,
    PutStorageClass, RecodeChunk, RecodeChunks, RecodedChunk, Refusal, Reply, StorageClass,
};
use cairn_wire::pools::{PoolCoding, PoolSet};

use super::chunk_classes::{self, SharedChunk, coding_of};
use super::chunks::{self, chunk_id};
use super::{
    Context, Stop, Transaction, changes, class_assignment, cluster, malformed, manifests, refuse,
    repairs, reply_with, versions,
};
use crate::keyspace::Present;
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::chunk::{ChunkKey, ChunkRow, ChunkState};
use crate::keyspace::cluster::ClusterKey;
use crate::keyspace::recoding::RecodingKey;

/// Gives a storage class a coding, or takes it away, in a cluster without pools. From [`LEVEL_OF_ISOLATION`] on, the
/// cluster then stores its only pool, and existing objects get the coding too.
pub(super) fn put_class(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: PutStorageClass,
) -> Result<Reply, Stop> {
    let mut row = context.cluster()?.clone();
    if !row.pools.is_empty() {
        return refuse(Refusal::RowChanged);
    }
    let (Some(class), Some(standard)) = (command.storage_class, row.classes.first().cloned())
    else {
        return malformed("no storage class");
    };
    let name = class.name.clone();
    let is_name = (1..=limits::STORAGE_CLASS_LEN_MAX).contains(&class.name.len());
    if !is_name || class.name == standard.name {
        return malformed("the name of a storage class");
    }
    row.classes.retain(|other| other.name != class.name);
    if class.coding.is_some() {
        let coding = cluster::coding_of(&class);
        let most = cluster::coding_of(&standard);
        let fits = |coding: Coding, most: Coding| {
            coding.shards() <= most.shards() && (coding.parity() > 0 || most.parity() == 0)
        };
        if !coding
            .zip(most)
            .is_some_and(|(coding, most)| fits(coding, most))
        {
            return malformed("the coding does not fit the partitions of the cluster");
        }
        row.classes.push(StorageClass {
            domain: standard.domain,
            ..class
        });
    }
    if row.classes.len() > limits::STORAGE_CLASSES_MAX {
        return refuse(Refusal::TooMany);
    }
    if row.has_level(LEVEL_OF_ISOLATION) && row.classes != context.cluster()?.classes {
        class_assignment::begin_search(txn, context, &mut row)?;
    }
    txn.put(&ClusterKey, &row);
    let record = ChangeRecord {
        event: ChangeEvent::StorageClassChanged.into(),
        name,
        ..ChangeRecord::default()
    };
    changes::log_administration(txn, context, None, record, command.origin.as_ref())?;
    Ok(Reply::default())
}

fn class_of(attributes: Option<&Attributes>) -> &str {
    attributes.map_or("", |attributes| &attributes.storage_class)
}

/// Whether content that was written for one storage class has another coding than a second class asks for.
pub(crate) fn differ(
    context: &Context,
    content: Option<&Content>,
    before: &str,
    now: &str,
) -> Result<bool, Stop> {
    let cluster = context.cluster()?;
    let has_chunks = content.and_then(manifests::manifest_of).is_some();
    Ok(cluster.classes.len() > 1
        && has_chunks
        && coding_of(cluster, before) != coding_of(cluster, now))
}

/// Whether parts may have another coding than the storage class of their object asks for. That is possible if they were
/// copied from an object of another class.
pub(super) fn differ_in_parts<'a>(
    context: &Context,
    mut parts: impl Iterator<Item = &'a Content>,
    class: &str,
) -> Result<bool, Stop> {
    let cluster = context.cluster()?;
    let wanted = coding_of(cluster, class);
    let differs = |extent: &ExtentWrite| {
        let named = extent.coding.and_then(|coding| coding.read());
        let coding = PoolCoding::of(&extent.incarnation, extent.coding);
        let coding = coding.or(named.map(|coding| PoolCoding { pool: 0, coding }));
        coding.is_some_and(|coding| !has_coding(coding, wanted))
    };
    let may_differ = |content: &Content| match &content.place {
        None | Some(Place::Inline(_)) => false,
        Some(Place::Extents(list)) => list.extents.iter().any(differs),
        Some(Place::Pages(_) | Place::PartPages(_)) => true,
    };
    Ok(cluster.classes.len() > 1 && parts.any(may_differ))
}

/// Whether a chunk has the coding of a class. A small chunk consists of copies.
fn has_coding(coding: PoolCoding, wanted: Option<PoolCoding>) -> bool {
    wanted.is_none_or(|wanted| coding.satisfies(wanted))
}

/// Notes that the chunks of a version have to be looked at, and perhaps written again.
pub(crate) fn note(txn: &mut Transaction<'_>, bucket: u64, key: &[u8], version: &[u8]) {
    if let Some(version) = RowVersion::from_bytes(version) {
        let key = key.to_vec();
        let key = RecodingKey {
            bucket,
            key,
            version,
        };
        txn.put(&key, &Present {});
    }
}

/// Whether a version waits for the coding of its storage class.
pub(super) fn is_noted(
    txn: &Transaction<'_>,
    bucket: u64,
    key: &[u8],
    version: &[u8],
) -> Result<bool, Stop> {
    let Some(version) = RowVersion::from_bytes(version) else {
        return Ok(false);
    };
    let key = key.to_vec();
    Ok(txn
        .get(&RecodingKey {
            bucket,
            key,
            version,
        })?
        .is_some())
}

/// Gives a chunk the incarnation with another coding that a gateway has written.
pub(super) fn recode(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &RecodeChunk,
) -> Result<Reply, Stop> {
    let Some(version) = RowVersion::from_bytes(&command.version) else {
        return malformed("a version is 12 bytes");
    };
    let Some(written) = &command.chunk else {
        let key = command.key.to_vec();
        txn.delete(&RecodingKey {
            bucket: command.bucket,
            key,
            version,
        });
        return Ok(Reply::default());
    };
    let Some(bucket) = txn.get(&BucketKey(command.bucket))? else {
        return refuse(Refusal::NoSuchBucket);
    };
    let found = versions::find(txn, bucket.id, &command.key, &command.version)?;
    let Some(object) = found.map(|found| found.row) else {
        return refuse(Refusal::NoSuchKey);
    };
    let cluster = context.cluster()?;
    let (coding, missing) = chunks::verify(txn, context, written)?;
    if !has_coding(
        coding,
        coding_of(cluster, class_of(object.attributes.as_ref())),
    ) {
        return refuse(Refusal::RowChanged);
    }
    let id = chunk_id(bucket.domain, &written.sha256)?;
    let Some(mut old) = row_as_read(txn, id, &command.from, written)? else {
        return refuse(Refusal::SourceChanged);
    };
    let mut new = chunks::fresh(written, missing);
    new.frame_ends.clone_from(&old.frame_ends);
    if old.refs > 1 || manifests::is_shared(txn, object.content.as_ref())? {
        let shared = chunk_classes::of_upload(cluster, Some(&old), coding);
        // Before there were pools, a coding with as much parity replaced the stored one.
        let parity_of = |row: &ChunkRow| row.coding.map(|coding| coding.parity);
        let is_equal = cluster.pools.is_empty() && parity_of(&old) == parity_of(&new);
        if shared.prefers_stored && !is_equal {
            shared.note(cluster, &mut old);
            repairs::store(txn, id, Some(&old))?;
            chunks::condemn_row(txn, id, &new)?;
            return Ok(Reply::default());
        }
        shared.note(cluster, &mut new);
    }
    replace(txn, id, &old, new)?;
    Ok(reply_with(1))
}

/// Gives chunks the incarnations that a gateway has written because their coding is given up.
pub(super) fn recode_chunks(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &RecodeChunks,
) -> Result<Reply, Stop> {
    let cluster = context.cluster()?;
    let is_short = command.chunks.len() <= limits::RECODED_CHUNKS_PER_ENTRY;
    let Some(pools) = cluster.pool_set().filter(|_| is_short) else {
        return malformed("too many chunks for one entry, or no coding has changed");
    };
    let mut reply = Reply::default();
    for item in &command.chunks {
        reply.number += u64::from(rewrite(txn, context, &pools, item, None)?);
    }
    Ok(reply)
}

/// Gives a chunk the compressed incarnation that a gateway has written.
pub(super) fn compress(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: CompressChunk,
) -> Result<Reply, Stop> {
    let cluster = context.cluster()?;
    let pools = PoolSet::new(&cluster.classes, &cluster.pools);
    let Some(item) = command.chunk.filter(|_| !command.frame_ends.is_empty()) else {
        return malformed("no chunk, or no frames");
    };
    Ok(reply_with(
        rewrite(txn, context, &pools, &item, Some(command.frame_ends))?.into(),
    ))
}

/// Gives a damaged chunk the incarnation that a gateway has written from a copy in another store. Unlike an upload it adds
/// no reference, so a chunk that was deleted meanwhile stays deleted.
pub(super) fn heal(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: HealChunk,
) -> Result<Reply, Stop> {
    let cluster = context.cluster()?;
    let pools = PoolSet::new(&cluster.classes, &cluster.pools);
    let Some(item) = command.chunk else {
        return malformed("no chunk");
    };
    Ok(reply_with(
        rewrite(txn, context, &pools, &item, Some(Vec::new()))?.into(),
    ))
}

/// Makes an incarnation the current one, or condemns it if it is no longer wanted. Without `frame_ends` it has the same
/// stored bytes as the one that was read. Returns whether the chunk has changed.
fn rewrite(
    txn: &mut Transaction<'_>,
    context: &Context,
    pools: &PoolSet<'_>,
    item: &RecodedChunk,
    frame_ends: Option<Vec<u32>>,
) -> Result<bool, Stop> {
    let Some(written) = &item.chunk else {
        return malformed("no chunk");
    };
    let (coding, missing) = chunks::verify(txn, context, written)?;
    let id = chunk_id(item.domain, &written.sha256)?;
    let is_current = |row: ChunkRow| row.incarnation == written.incarnation;
    if txn.get(&ChunkKey(id))?.is_some_and(is_current)
        || chunks::is_condemned(txn, context, id, &written.incarnation)?
    {
        return Ok(false);
    }
    let mut new = chunks::fresh(written, missing);
    let old = row_as_read(txn, id, &item.from, written)?;
    let is_wanted = |old: &ChunkRow| pools.suits(coding, &chunk_classes::users(pools, old));
    let Some(old) = old.filter(is_wanted) else {
        chunks::condemn_row(txn, id, &new)?;
        return Ok(false);
    };
    new.frame_ends = frame_ends.unwrap_or_else(|| old.frame_ends.clone());
    if !new.frames().is_valid() {
        return malformed("the frames do not fit the chunk");
    }
    SharedChunk::of(&chunk_classes::users(pools, &old)).note(context.cluster()?, &mut new);
    replace(txn, id, &old, new)?;
    Ok(true)
}

/// The row of a chunk, if it is alive and still has the incarnation that a gateway has read.
fn row_as_read(
    txn: &Transaction<'_>,
    id: ChunkId,
    from: &[u8],
    written: &ExtentWrite,
) -> Result<Option<ChunkRow>, Stop> {
    Ok(txn.get(&ChunkKey(id))?.filter(|old| {
        old.incarnation == from
            && old.state() == ChunkState::Live
            && old.length == written.chunk_length
    }))
}

/// Makes the incarnation of `new` the current one. The references stay.
fn replace(
    txn: &mut Transaction<'_>,
    id: ChunkId,
    old: &ChunkRow,
    new: ChunkRow,
) -> Result<(), Stop> {
    chunks::condemn_row(txn, id, old)?;
    let row = ChunkRow {
        refs: old.refs,
        leases: old.leases,
        encrypted: old.encrypted,
        ..new
    };
    repairs::store(txn, id, Some(&row))
}
