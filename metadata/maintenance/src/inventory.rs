//! Compares the index by incarnation with the inventories of disks. This module does no I/O.
//!
//! All these lists have the same order. Given the next page of each, the incarnations that all pages have passed are a range
//! in which the comparison is complete.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use cairn_model::incarnation::U48_MAX;
use cairn_model::{ChunkId, DiskId, DomainId, Incarnation, SessionId, Sha256};
use cairn_rpc::ShardFound;
use cairn_wire::metadata::{Chunk, ClusterAnswer};

use super::orders::Seats;

/// An incarnation of a chunk, in the order of inventories.
pub type ChunkIncarnation = (Incarnation, ChunkId);
/// Shards that were found, and on which disk.
pub type Places = BTreeSet<(u8, DiskId)>;

/// The lowest incarnation.
pub const FIRST: Incarnation = first_of(0, 0, 0);

/// The position before everything that a session writes.
pub(super) const fn first_of(group: u16, generation: u16, session: u64) -> Incarnation {
    Incarnation {
        group,
        generation,
        session: SessionId(session),
        counter: 0,
    }
}

/// The position before everything that a session of the cluster's generation writes.
pub(super) fn session_start(cluster: &ClusterAnswer, session: u64) -> Incarnation {
    let short = |number| u16::try_from(number).unwrap_or(u16::MAX);
    first_of(short(cluster.group), short(cluster.generation), session)
}

/// The position after which an inventory begins with this incarnation.
pub(super) fn before(first: Incarnation) -> Option<(Incarnation, u8)> {
    let before = u128::from_be_bytes(first.to_bytes()).checked_sub(1)?;
    Some((Incarnation::from_bytes(&before.to_be_bytes())?, u8::MAX))
}

/// Consecutive keys of the index.
#[derive(Debug, Default)]
pub struct IndexPage {
    pub(crate) keys: VecDeque<ChunkIncarnation>,
    /// The first incarnation that the page does not cover. `None` if the index ends with it.
    pub(crate) next: Option<Incarnation>,
}

/// Consecutive shards of a disk.
#[derive(Debug)]
pub(super) struct DiskPage {
    pub(super) disk: DiskId,
    pub(super) shards: Vec<ShardFound>,
    pub(super) is_last: bool,
}

/// What the index and the disks have in a range of incarnations.
#[derive(Debug, Default)]
pub(super) struct ComparedRange {
    /// Where the next range begins. `None` after the last one.
    pub(super) next: Option<Incarnation>,
    /// The incarnations in the index.
    pub(super) indexed: BTreeMap<ChunkIncarnation, Places>,
    /// Those that only disks have.
    pub(super) surplus: BTreeMap<ChunkIncarnation, Places>,
}

impl ComparedRange {
    /// Compares pages that begin at the same incarnation, at most up to `until`. The index keeps the later keys.
    pub(super) fn of(
        index: &mut IndexPage,
        pages: &[DiskPage],
        until: Option<Incarnation>,
    ) -> Self {
        // A disk may have further shards of the last incarnation in its page.
        let open = pages.iter().filter(|page| !page.is_last);
        let ends = open.filter_map(|page| Some(page.shards.last()?.incarnation));
        let mut range = Self {
            next: ends.chain(index.next).chain(until).min(),
            ..Self::default()
        };
        let count = index
            .keys
            .partition_point(|(incarnation, _)| range.covers(*incarnation));
        range.indexed = index
            .keys
            .drain(..count)
            .map(|key| (key, Places::new()))
            .collect();
        for page in pages {
            for shard in page.shards.iter().take(range.shards_in(page)) {
                let key = (shard.incarnation, shard.chunk);
                let places = match range.indexed.get_mut(&key) {
                    Some(places) => places,
                    None => range.surplus.entry(key).or_default(),
                };
                places.insert((shard.shard, page.disk));
            }
        }
        range
    }

    fn covers(&self, incarnation: Incarnation) -> bool {
        self.next.is_none_or(|next| incarnation < next)
    }

    /// How many shards of a page are in the range.
    pub(super) fn shards_in(&self, page: &DiskPage) -> usize {
        page.shards
            .partition_point(|shard| self.covers(shard.incarnation))
    }

    /// The indexed chunks that may lack a shard on `disks`. Only their rows tell, because a chunk need not use all slots.
    pub(super) fn doubtful(&self, seats: &Seats, disks: &BTreeSet<DiskId>) -> Vec<ChunkId> {
        let doubtful = self.indexed.iter().filter(|((incarnation, _), places)| {
            let row = seats
                .table
                .row(incarnation.partition_number(seats.table.bits()));
            (0..)
                .zip(row.into_iter().flat_map(|row| &row.slots))
                .any(|(shard, slot)| {
                    disks.contains(&slot.current)
                        && (slot.next.is_some() || !places.contains(&(shard, slot.current)))
                })
        });
        doubtful.map(|((_, chunk), _)| *chunk).collect()
    }

    /// Where the shards of a live chunk are. `None` if its row names another incarnation by now.
    pub(super) fn places_of(&self, row: &Chunk) -> Option<&Places> {
        self.indexed.get(&incarnation_of(row).filter(|_| row.live)?)
    }

    /// The chunks of the surplus incarnations.
    pub(super) fn surplus_chunks(&self) -> Vec<ChunkId> {
        self.surplus.keys().map(|(_, chunk)| *chunk).collect()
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

    fn key(session: u64, name: u8) -> ChunkIncarnation {
        (
            first_of(1, 1, session),
            ChunkId {
                domain: DomainId(1),
                sha256: Sha256([name; 32]),
            },
        )
    }

    fn page(disk: u8, keys: &[ChunkIncarnation], is_last: bool) -> DiskPage {
        let found = |&(incarnation, chunk)| ShardFound {
            chunk,
            incarnation,
            shard: disk,
        };
        DiskPage {
            disk: DiskId([disk; 16]),
            shards: keys.iter().map(found).collect(),
            is_last,
        }
    }

    #[test]
    fn an_incarnation_is_judged_only_when_all_lists_have_passed_it() {
        let keys = [1, 2, 3, 4].map(|session| key(session, 1));
        let at = |session| Some(first_of(1, 1, session));
        for (is_last, next, until, judged) in [
            (false, None, None, 1),
            (true, at(4), None, 3),
            (true, at(4), at(3), 2),
            (true, None, None, 4),
        ] {
            let mut index = IndexPage {
                keys: keys.into(),
                next,
            };
            let pages = [page(1, &keys, true), page(2, &keys[..2], is_last)];
            let range = ComparedRange::of(&mut index, &pages, until);
            assert_eq!((range.indexed.len(), range.surplus.len()), (judged, 0));
            assert_eq!(range.next, index.keys.front().map(|key| key.0));
        }
    }

    /// Two chunks have the same incarnation if a cluster was restored twice from one backup.
    #[test]
    fn the_shard_of_another_chunk_does_not_count() {
        let mut index = IndexPage {
            keys: [key(5, 1)].into(),
            next: None,
        };
        let range = ComparedRange::of(&mut index, &[page(1, &[key(5, 2)], true)], None);
        assert!(range.indexed[&key(5, 1)].is_empty());
        assert_eq!(range.surplus_chunks(), [key(5, 2).1]);
    }
}
