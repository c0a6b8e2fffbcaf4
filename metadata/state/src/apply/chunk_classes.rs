//! Which storage classes use a chunk. A shared chunk follows the strongest of them.
//!
//! The pool and the coding of a chunk tell the class that has written it. Only if that is not the whole truth does the row
//! list the classes. Nothing counts their references, so a class stays listed while the chunk is shared.
//! If the chunk lacks the coding of a listed class, it is marked as [due](crate::keyspace::due_chunk).

use std::collections::BTreeSet;

use cairn_model::format_version::LEVEL_OF_ISOLATION;
use cairn_wire::pools::{PoolCoding, PoolSet};

use super::cluster;
use crate::keyspace::chunk::{ChunkRow, ChunkState};
use crate::keyspace::cluster::ClusterRow;

/// The pool and the coding of the chunks of a class.
pub(super) fn coding_of(cluster: &ClusterRow, class: &str) -> Option<PoolCoding> {
    if let Some(pools) = cluster.pool_set() {
        return pools.of_class(class);
    }
    let own = cluster.classes.iter().find(|known| known.name == class);
    let coding = cluster::coding_of(own.or(cluster.classes.first())?)?;
    Some(PoolCoding { pool: 0, coding })
}

/// The pool and the coding of a chunk.
pub(super) fn stored_as(row: &ChunkRow) -> Option<PoolCoding> {
    PoolCoding::of(&row.incarnation, row.coding)
}

/// The classes that use a chunk.
pub(super) fn users<'a>(pools: &'a PoolSet<'_>, row: &'a ChunkRow) -> BTreeSet<&'a str> {
    let classes = stored_as(row).map(|stored| pools.classes_of(stored, &row.classes));
    classes.unwrap_or_default()
}

/// Whether the classes that have written chunks like this one ask for another coding now.
pub(super) fn is_given_up(cluster: &ClusterRow, row: &ChunkRow) -> bool {
    let known = cluster.pool_set().zip(stored_as(row));
    known.is_some_and(|(pools, stored)| !pools.suits(stored, &pools.classes_of(stored, &[])))
}

/// What follows from one more user of a chunk.
#[derive(Debug, Default)]
pub(super) struct SharedChunk {
    /// Whether the stored incarnation has the coding to keep, rather than that of the new user.
    pub(super) prefers_stored: bool,
    /// Whether the coding of the new user is good for all users.
    pub(super) accepts_written: bool,
    classes: Vec<String>,
}

impl SharedChunk {
    /// A chunk of these classes whose stored incarnation is to be replaced.
    pub(super) fn of(classes: &BTreeSet<&str>) -> Self {
        Self {
            prefers_stored: false,
            accepts_written: false,
            classes: classes.iter().map(|class| (*class).to_owned()).collect(),
        }
    }

    /// Lists the classes in the row of the incarnation that stays, unless its pool and coding tell them.
    pub(super) fn note(&self, cluster: &ClusterRow, row: &mut ChunkRow) {
        let Some(pools) = cluster.pool_set().filter(|_| !self.classes.is_empty()) else {
            return;
        };
        row.classes.clear();
        if !users(&pools, row)
            .into_iter()
            .eq(self.classes.iter().map(String::as_str))
        {
            row.classes.clone_from(&self.classes);
        }
        let classes = users(&pools, row);
        let is_due = cluster.has_level(LEVEL_OF_ISOLATION)
            && stored_as(row).is_some_and(|stored| !pools.suits(stored, &classes))
            && !is_given_up(cluster, row);
        let due_class = is_due.then(|| pools.strongest(&classes).to_owned());
        row.due_class = due_class.unwrap_or_default();
    }
}

/// Decides between a stored chunk and the same bytes as they were `written` for another object.
pub(super) fn of_upload(
    cluster: &ClusterRow,
    old: Option<&ChunkRow>,
    written: PoolCoding,
) -> SharedChunk {
    let Some((old, stored)) = old.zip(old.and_then(stored_as)) else {
        return SharedChunk::default();
    };
    let Some(pools) = cluster.pool_set() else {
        return SharedChunk {
            prefers_stored: stored.coding.parity() >= written.coding.parity(),
            accepts_written: written.coding.parity() >= stored.coding.parity(),
            classes: Vec::new(),
        };
    };
    let mut classes = pools.classes_of(written, &[]);
    if old.state() == ChunkState::Live {
        classes.extend(users(&pools, old));
    }
    // If neither suits, the chunk waits for its recoding with the better protection.
    let accepts_written = pools.suits(written, &classes);
    let is_safer = !accepts_written && pools.losses(stored) > pools.losses(written);
    SharedChunk {
        prefers_stored: pools.suits(stored, &classes) || is_safer,
        accepts_written,
        ..SharedChunk::of(&classes)
    }
}

/// Adds the classes whose coding a due chunk still has to its users, so that it gets no weaker coding.
pub(super) fn keep_coding(cluster: &ClusterRow, row: &mut ChunkRow) {
    if let Some(stored) = stored_as(row).filter(|_| !row.due_class.is_empty()) {
        of_upload(cluster, Some(row), stored).note(cluster, row);
    }
}
