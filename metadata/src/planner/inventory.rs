//! Selects the chunks that are searched for on the disks, in windows of limited size. This module does no
//! I/O.
//!
//! A cluster may have more chunks than fit into memory, so they are searched for one window at a time.
//!
//! ```text
//!   all chunk rows ──offer──> a window: the first N incarnations after `after`
//!   inventories, from its first to its last incarnation ──note──> which shard was found on which disk
//!   rows, read again ──> missing shards;  the next window begins after the last incarnation
//! ```
//!
//! After a restore only incarnations of older generations are searched for. A newer one was acknowledged
//! by disks that knew of the new generation. An older incarnation never gets a row again, so a window that
//! is done stays done.

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::incarnation::U48_MAX;
use cairn_model::{ChunkId, DiskId, DomainId, Incarnation, SessionId, Sha256};
use cairn_rpc::ShardFound;
use cairn_wire::metadata::{Chunk, ChunkKey};

/// An incarnation of a chunk, in the order of inventories.
pub type ChunkIncarnation = (Incarnation, ChunkId);
/// Shards that were found, and on which disk.
pub type Places = BTreeSet<(u8, DiskId)>;

/// Incarnations that are searched for in one pass over the disks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Window {
    /// The last incarnation of the window before.
    after: Option<ChunkIncarnation>,
    found: BTreeMap<ChunkIncarnation, Places>,
    most: usize,
}

impl Window {
    /// Creates an empty window for the first `most` incarnations after `after`.
    #[must_use]
    pub fn behind(after: Option<ChunkIncarnation>, most: usize) -> Self {
        Self {
            after,
            found: BTreeMap::new(),
            most: most.max(1),
        }
    }

    /// Adds those rows of a page that belong into the window and are older than `generation`.
    pub fn offer<'r>(&mut self, rows: impl IntoIterator<Item = &'r Chunk>, generation: u32) {
        let live = rows.into_iter().filter(|row| row.live);
        for incarnation in live.filter_map(incarnation_of) {
            let is_older = u32::from(incarnation.0.generation) < generation;
            if is_older && Some(incarnation) > self.after {
                self.found.insert(incarnation, Places::new());
            }
            if self.found.len() > self.most {
                self.found.pop_last();
            }
        }
    }

    /// Whether no row belonged into the window.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.found.is_empty()
    }

    /// Whether a further row could only displace another one.
    pub(super) fn is_full(&self) -> bool {
        self.found.len() >= self.most
    }

    /// The last incarnation of the window.
    #[must_use]
    pub fn last(&self) -> Option<ChunkIncarnation> {
        self.found.last_key_value().map(|(last, _)| *last)
    }

    /// The position after which an inventory begins with the first incarnation of the window.
    #[must_use]
    pub fn start(&self) -> Option<(Incarnation, u8)> {
        let (first, _) = self.found.first_key_value()?.0;
        let before = u128::from_be_bytes(first.to_bytes()).checked_sub(1)?;
        Some((Incarnation::from_bytes(&before.to_be_bytes())?, u8::MAX))
    }

    /// Notes a page of a disk's inventory. Returns whether later pages may hold more of the window.
    pub fn note(&mut self, disk: DiskId, page: &[ShardFound]) -> bool {
        for shard in page {
            let incarnation = (shard.incarnation, shard.chunk);
            if let Some(places) = self.found.get_mut(&incarnation) {
                places.insert((shard.shard, disk));
            }
        }
        let last = self.last().map(|(incarnation, _)| incarnation);
        page.last()
            .is_some_and(|shard| Some(shard.incarnation) <= last)
    }

    /// The incarnations in order, with the places of their shards.
    pub fn found(&self) -> impl Iterator<Item = (&ChunkIncarnation, &Places)> {
        self.found.iter()
    }
}

/// The incarnation that a row names; `None` if this build cannot read the row.
#[must_use]
pub fn incarnation_of(row: &Chunk) -> Option<ChunkIncarnation> {
    let chunk = ChunkId {
        domain: DomainId(row.domain),
        sha256: Sha256(row.sha256.as_ref().try_into().ok()?),
    };
    Some((Incarnation::from_bytes(&row.incarnation)?, chunk))
}

/// The keys that ask for the current rows of these chunks.
#[must_use]
pub fn chunk_keys(batch: &[(&ChunkIncarnation, &Places)]) -> Vec<ChunkKey> {
    let chunks = batch.iter().map(|((_, chunk), _)| *chunk);
    chunks.map(ChunkKey::from).collect()
}

/// The position after everything that this cluster can have written so far. A shard that an inventory
/// shows there was written by another history of the cluster.
#[must_use]
pub fn end(group: u16, generation: u16, last_session: u64) -> (Incarnation, u8) {
    let incarnation = Incarnation {
        group,
        generation,
        session: SessionId(last_session),
        counter: U48_MAX,
    };
    (incarnation, u8::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stamp(generation: u16, counter: u64) -> Incarnation {
        Incarnation {
            group: 1,
            generation,
            session: SessionId(7),
            counter,
        }
    }

    fn row(name: u8, incarnation: Incarnation) -> Chunk {
        Chunk {
            domain: 1,
            sha256: vec![name; 32].into(),
            incarnation: incarnation.to_bytes().to_vec().into(),
            live: true,
            ..Chunk::default()
        }
    }

    fn found(name: u8, incarnation: Incarnation, shard: u8) -> ShardFound {
        ShardFound {
            chunk: incarnation_of(&row(name, incarnation)).unwrap().1,
            incarnation,
            shard,
        }
    }

    fn names(window: &Window) -> Vec<u64> {
        window.found().map(|(found, _)| found.0.counter).collect()
    }

    #[test]
    fn windows_follow_each_other_until_every_older_incarnation_was_in_one() {
        let dead = Chunk {
            live: false,
            ..row(9, stamp(1, 4))
        };
        let rows = [
            row(1, stamp(1, 5)),
            row(2, stamp(2, 1)),
            row(3, stamp(1, 3)),
            row(4, stamp(1, 9)),
            dead,
            // Two chunks have the same incarnation if a cluster was restored twice from one backup.
            row(5, stamp(1, 5)),
        ];
        let mut window = Window::behind(None, 2);
        let mut seen = Vec::new();
        loop {
            for row in &rows {
                window.offer(std::slice::from_ref(row), 2);
            }
            if window.is_empty() {
                break;
            }
            seen.extend(names(&window));
            window = Window::behind(window.last(), 2);
        }
        assert_eq!(seen, [3, 5, 5, 9]);
    }

    #[test]
    fn an_inventory_is_read_from_the_first_to_behind_the_last() {
        let mut window = Window::behind(None, 8);
        assert_eq!(window.start(), None);
        window.offer(&[row(1, stamp(1, 5)), row(2, stamp(1, 8))], 2);
        let (before, shard) = window.start().unwrap();
        assert!(before < stamp(1, 5) && before >= stamp(1, 4) && shard == u8::MAX);
        let disk = DiskId([4; 16]);
        let page = [found(1, stamp(1, 5), 0), found(2, stamp(1, 5), 1)];
        assert!(window.note(disk, &page), "there may be more");
        assert!(!window.note(disk, &[found(3, stamp(1, 9), 0)]));
        assert!(!window.note(disk, &[]));
        let places: Vec<usize> = window.found().map(|(_, places)| places.len()).collect();
        assert_eq!(places, [1, 0], "the shard of another chunk does not count");
    }
}
