//! Lists the storage classes of versions in the rows of their chunks.
//!
//! A chunk row knows only the class whose coding it was written with. That is the wrong class if the class of the version
//! had no coding at that time, if the gateway had an old view, or if the chunk came through the chunk API.
//!
//! ```text
//!   a coding changes ──> a gateway searches all versions ──> AssignClasses ──┬──> the chunk is due ──> RecodeChunks
//!   a version is written ────────────────────────────────────────────────────┘
//! ```

use std::collections::BTreeSet;

use cairn_model::format_version::LEVEL_OF_ISOLATION;
use cairn_model::{ChunkId, limits};
use cairn_wire::jobs::CODING_CHANGE;
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::{AssignClasses, Bucket, Reply};
use cairn_wire::pools::{PoolSet, STANDARD};

use super::chunk_classes::{SharedChunk, users};
use super::chunks::chunk_id;
use super::{Context, Stop, Transaction, jobs, malformed, manifests, recodings, repairs, versions};
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::chunk::{ChunkKey, ChunkState};
use crate::keyspace::cluster::{ClusterKey, ClusterRow};
use crate::keyspace::object::ObjectRow;

/// Why the classes of a chunk are reviewed.
#[derive(Clone, Copy)]
enum User<'a> {
    /// A version of this class uses it, and no other row has the manifest of that version.
    Alone(&'a str),
    /// A version of this class uses it, and shares its manifest.
    Sharing(&'a str),
    /// It has the same users as before.
    Unchanged,
}

impl<'a> User<'a> {
    fn of(txn: &Transaction<'_>, version: &'a ObjectRow) -> Result<Self, Stop> {
        let class = class_of(version);
        Ok(if manifests::is_shared(txn, version.content.as_ref())? {
            Self::Sharing(class)
        } else {
            Self::Alone(class)
        })
    }
}

fn class_of(version: &ObjectRow) -> &str {
    let named = version.attributes.as_ref();
    named.map_or("", |attributes| &attributes.storage_class)
}

/// Has all versions searched, if several classes have a coding. The caller stores the row, and counts the change.
pub(super) fn require_search(row: &mut ClusterRow) {
    row.searches_classes = row.has_level(LEVEL_OF_ISOLATION) && row.classes.len() > 1;
}

/// Like [`require_search`], for a cluster that may store no pools yet. The caller stores the row.
pub(super) fn begin_search(
    txn: &mut Transaction<'_>,
    context: &Context,
    row: &mut ClusterRow,
) -> Result<(), Stop> {
    row.pools = PoolSet::new(&row.classes, &row.pools).all().to_vec();
    row.coding_changes += 1;
    require_search(row);
    jobs::wake(txn, context, CODING_CHANGE)
}

/// Stores what a gateway has found. The number in the reply counts the chunk rows that have changed.
pub(super) fn assign(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &AssignClasses,
) -> Result<Reply, Stop> {
    let cluster = context.cluster()?;
    let named: usize = command.versions.iter().map(|one| one.sha256.len()).sum();
    if command.versions.len() > limits::ASSIGNED_VERSIONS_PER_ENTRY
        || named + command.reviewed.len() > limits::ENTRY_CHUNK_COUNTERS_MAX
    {
        return malformed("too many versions or chunks for one entry");
    }
    let mut reply = Reply::default();
    if let Some(bucket) = txn.get(&BucketKey(command.bucket))? {
        for one in &command.versions {
            let Some(found) = versions::find(txn, bucket.id, &one.key, &one.version)? else {
                continue;
            };
            let user = User::of(txn, &found.row)?;
            for sha256 in &one.sha256 {
                let chunk = chunk_id(bucket.domain, sha256)?;
                reply.number += u64::from(review(txn, cluster, chunk, user)?);
            }
        }
    }
    for one in &command.reviewed {
        let chunk = chunk_id(one.domain, &one.sha256)?;
        reply.number += u64::from(review(txn, cluster, chunk, User::Unchanged)?);
    }
    if cluster.searches_classes && command.searched == Some(cluster.coding_changes) {
        let row = ClusterRow {
            searches_classes: false,
            ..cluster.clone()
        };
        txn.put(&ClusterKey, &row);
    }
    Ok(reply)
}

/// Lists the class of a version that has just been written, if that class has a coding of its own. One entry cannot
/// read the pages of a manifest, so such a version is left to the job `recoding`.
pub(super) fn follow_version(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    key: &[u8],
    version: &[u8],
) -> Result<(), Stop> {
    let cluster = context.cluster()?;
    if cluster.classes.len() < 2 || !cluster.has_level(LEVEL_OF_ISOLATION) {
        return Ok(());
    }
    let found = versions::find(txn, bucket.id, key, version)?;
    let Some((pools, found)) = cluster.pool_set().zip(found) else {
        return Ok(());
    };
    if pools.ruling(class_of(&found.row)) == STANDARD {
        return Ok(());
    }
    let content = found.row.content.as_ref();
    match content.and_then(|content| content.place.as_ref()) {
        None | Some(Place::Inline(_)) => {}
        Some(Place::Pages(_) | Place::PartPages(_)) => {
            recodings::note(txn, bucket.id, key, version);
        }
        Some(Place::Extents(list)) => {
            let user = User::of(txn, &found.row)?;
            for extent in &list.extents {
                review(txn, cluster, chunk_id(bucket.domain, &extent.sha256)?, user)?;
            }
        }
    }
    Ok(())
}

/// Updates the classes of a chunk, and whether it is due. Returns whether its row has changed.
fn review(
    txn: &mut Transaction<'_>,
    cluster: &ClusterRow,
    chunk: ChunkId,
    user: User<'_>,
) -> Result<bool, Stop> {
    let live = txn.get(&ChunkKey(chunk))?;
    let live = live.filter(|row| row.state() == ChunkState::Live);
    let Some((pools, old)) = cluster.pool_set().zip(live) else {
        return Ok(false);
    };
    let classes = match user {
        User::Alone(class) if old.refs == 1 => BTreeSet::from([pools.ruling(class)]),
        User::Alone(class) | User::Sharing(class) => {
            &users(&pools, &old) | &BTreeSet::from([pools.ruling(class)])
        }
        User::Unchanged => users(&pools, &old),
    };
    let mut new = old.clone();
    SharedChunk::of(&classes).note(cluster, &mut new);
    if new == old {
        return Ok(false);
    }
    repairs::store(txn, chunk, Some(&new))?;
    Ok(true)
}
