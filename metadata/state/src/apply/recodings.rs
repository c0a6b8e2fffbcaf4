//! Storage classes with a coding of their own, and chunks that get another coding.
//!
//! ```text
//!   copy, transition ──> 0x66 ──> a gateway reads each chunk and writes it again ──> RecodeChunk
//! ```
//!
//! The chunk row is the authority on the coding, so no object changes. Several objects can share a chunk.
//! It then keeps the number of parity shards that the most careful of them needs.

use cairn_model::{Coding, RowVersion, limits};
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::{
    Attributes, ChangeEvent, ChangeRecord, Content, ExtentWrite, PutStorageClass, RecodeChunk,
    Refusal, Reply, StorageClass,
};

use super::chunks::{self, chunk_id};
use super::{
    Context, Stop, Transaction, changes, cluster, malformed, manifests, refuse, repairs,
    shard_locations, versions,
};
use crate::keyspace::Present;
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::chunk::{ChunkKey, ChunkRow, ChunkState};
use crate::keyspace::cluster::{ClusterKey, ClusterRow};
use crate::keyspace::recoding::RecodingKey;

/// Gives a storage class a coding, or takes it away.
pub(super) fn put_class(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: PutStorageClass,
) -> Result<Reply, Stop> {
    let mut row = context.cluster()?.clone();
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
    txn.put(&ClusterKey, &row);
    let record = ChangeRecord {
        event: ChangeEvent::StorageClassChanged.into(),
        name,
        ..ChangeRecord::default()
    };
    changes::log_administration(txn, context, None, record, command.origin.as_ref())?;
    Ok(Reply::default())
}

/// The coding of the chunks of a class.
fn coding_of(cluster: &ClusterRow, class: &str) -> Option<Coding> {
    let own = cluster.classes.iter().find(|known| known.name == class);
    own.or(cluster.classes.first()).and_then(cluster::coding_of)
}

fn class_of(attributes: Option<&Attributes>) -> &str {
    attributes.map_or("", |attributes| &attributes.storage_class)
}

/// Whether content that was written for one storage class has another coding than a second class asks for.
pub(super) fn differ(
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
        let coding = extent.coding.and_then(|coding| coding.read());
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
fn has_coding(coding: Coding, wanted: Option<Coding>) -> bool {
    wanted.is_none_or(|wanted| coding == wanted || coding == wanted.copies())
}

/// Notes that the chunks of a version have to be looked at, and perhaps written again.
pub(super) fn note(txn: &mut Transaction<'_>, bucket: u64, key: &[u8], version: &[u8]) {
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
    let (coding, missing) = chunks::verify(txn, context, written)?;
    if !has_coding(
        coding,
        coding_of(context.cluster()?, class_of(object.attributes.as_ref())),
    ) {
        return refuse(Refusal::RowChanged);
    }
    let id = chunk_id(bucket.domain, &written.sha256)?;
    let old = txn.get(&ChunkKey(id))?;
    let is_read = |old: &ChunkRow| {
        old.incarnation == command.from
            && old.state() == ChunkState::Live
            && old.length == written.chunk_length
    };
    let Some(old) = old.filter(is_read) else {
        return refuse(Refusal::SourceChanged);
    };
    let before = old.coding.and_then(|coding| coding.read());
    let is_weaker = before.is_none_or(|before| coding.parity() < before.parity());
    if is_weaker && (old.refs > 1 || manifests::is_shared(txn, object.content.as_ref())?) {
        chunks::condemn(
            txn,
            id,
            &written.incarnation,
            shard_locations::elsewhere(&missing),
        )?;
        return Ok(Reply::default());
    }
    chunks::condemn(
        txn,
        id,
        &old.incarnation,
        shard_locations::elsewhere(&old.missing),
    )?;
    let row = ChunkRow {
        refs: old.refs,
        leases: old.leases,
        encrypted: old.encrypted,
        ..chunks::fresh(written, missing)
    };
    repairs::store(txn, id, Some(&row))?;
    Ok(Reply {
        number: 1,
        ..Reply::default()
    })
}
