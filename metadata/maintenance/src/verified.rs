//! The shards that suspect chunks still lack after an attempt to repair them. This module does no I/O.
//!
//! Their rows only say that they are suspect. To list the damaged shards as missing would be durable, but rebuilds and moves
//! would then pass over them, and they may hold the last good cells. A new leader finds the shards again, because it
//! verifies all suspect chunks.

use std::collections::BTreeMap;

use cairn_model::Incarnation;
use cairn_state::keyspace::chunk_index::{ChunkTotal, TotalKey, TotalRow};

/// The number of chunks that are remembered, in about 30 MB. Further ones count as not verified.
const CHUNKS_MAX: usize = 1 << 18;

/// The shards of a chunk that a repair could not make good. Bit n stands for shard n.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BadShards {
    pub(super) all: u32,
    /// Those of them that no source can restore. The others have failed for a reason that may pass.
    pub(super) gone: u32,
}

/// The totals of the partitions, with what the repair has found out.
#[derive(Debug, Default)]
pub(super) struct RefinedTotals {
    pub(super) lost: Vec<ChunkTotal>,
    pub(super) others: Vec<ChunkTotal>,
}

/// The verified chunks within each total of the partitions, by their bad shards.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct VerifiedTotals(BTreeMap<TotalKey, BTreeMap<BadShards, TotalRow>>);

impl VerifiedTotals {
    /// Returns the totals as if the verified chunks listed their bad shards as missing, instead of being suspect.
    /// `is_lost` gets the stored key of a total, and the shards that are known to be gone.
    pub(super) fn refine(
        &self,
        totals: &[ChunkTotal],
        is_lost: impl Fn(&TotalKey, u32) -> bool,
    ) -> RefinedTotals {
        let mut refined = RefinedTotals::default();
        let mut add = |total: ChunkTotal, stored: &TotalKey, gone: u32| {
            if total.row.chunks > 0 && is_lost(stored, gone) {
                refined.lost.push(total);
            } else {
                refined.others.push(total);
            }
        };
        for mut rest in totals.iter().copied() {
            for (bad, noted) in self.0.get(&rest.key).into_iter().flatten() {
                // Some chunks may have been deleted since they were verified.
                let row = if noted.chunks < rest.row.chunks {
                    *noted
                } else {
                    rest.row
                };
                let key = TotalKey {
                    missing: rest.key.missing | bad.all,
                    suspect: false,
                    ..rest.key
                };
                add(ChunkTotal { key, row }, &rest.key, bad.gone);
                rest.row = rest.row.minus(row);
            }
            add(rest, &rest.key, 0);
        }
        refined
    }

    fn add(&mut self, chunk: &Noted) {
        let by_shards = self.0.entry(chunk.total.key).or_default();
        let sum = by_shards.entry(chunk.bad).or_default();
        *sum = sum.plus(chunk.total.row);
    }

    fn subtract(&mut self, chunk: &Noted) {
        let mut by_shards = self.0.remove(&chunk.total.key).unwrap_or_default();
        let sum = by_shards.remove(&chunk.bad).unwrap_or_default();
        if sum.chunks > 1 {
            by_shards.insert(chunk.bad, sum.minus(chunk.total.row));
        }
        if !by_shards.is_empty() {
            self.0.insert(chunk.total.key, by_shards);
        }
    }
}

#[derive(Debug)]
struct Noted {
    total: ChunkTotal,
    bad: BadShards,
    /// Whether the row was seen since the last walk through the suspect chunks ended.
    is_seen: bool,
}

/// The suspect chunks whose shards have been verified.
#[derive(Debug, Default)]
pub(super) struct VerifiedChunks {
    chunks: BTreeMap<Incarnation, Noted>,
    totals: VerifiedTotals,
}

impl VerifiedChunks {
    pub(super) fn totals(&self) -> &VerifiedTotals {
        &self.totals
    }

    /// Notes the `bad` shards of a chunk. `total` counts it alone.
    pub(super) fn insert(&mut self, chunk: Incarnation, total: ChunkTotal, bad: BadShards) {
        self.remove(chunk);
        if self.chunks.len() < CHUNKS_MAX {
            let noted = Noted {
                total,
                bad,
                is_seen: true,
            };
            self.totals.add(&noted);
            self.chunks.insert(chunk, noted);
        }
    }

    /// Notes that a chunk still waits for its repair. Its row may have changed.
    pub(super) fn refresh(&mut self, chunk: Incarnation, total: ChunkTotal) {
        if let Some(bad) = self.chunks.get(&chunk).map(|noted| noted.bad) {
            self.insert(chunk, total, bad);
        }
    }

    pub(super) fn remove(&mut self, chunk: Incarnation) {
        if let Some(noted) = self.chunks.remove(&chunk) {
            self.totals.subtract(&noted);
        }
    }

    /// Forgets the chunks that the walk has not met. They were deleted, or uploaded again.
    pub(super) fn end_walk(&mut self) {
        self.chunks.retain(|_, noted| {
            if !noted.is_seen {
                self.totals.subtract(noted);
            }
            std::mem::take(&mut noted.is_seen)
        });
    }
}
