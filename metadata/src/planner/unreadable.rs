//! The chunks of which rebuilds have found too few good shards. This module does no I/O.
//!
//! Their rows only say that they are suspect. To list the damaged shards as missing would be durable, but rebuilds and moves
//! would then pass over them, and they may hold the last good cells. A new leader finds the chunks again, because it
//! verifies all suspect ones.

use std::collections::BTreeMap;

use cairn_model::Incarnation;
use cairn_state::keyspace::chunk_index::{ChunkTotal, TotalKey, TotalRow};

/// The number of chunks that are remembered, in about 30 MB. Further ones count as suspect.
const CHUNKS_MAX: usize = 1 << 18;

/// How much of each total of the partitions cannot be read.
pub(super) type UnreadableTotals = BTreeMap<TotalKey, TotalRow>;

#[derive(Debug)]
struct Noted {
    total: ChunkTotal,
    /// Whether the row was seen since the last walk through the suspect chunks ended.
    is_seen: bool,
}

/// The chunks that cannot be read.
#[derive(Debug, Default)]
pub(super) struct UnreadableChunks {
    chunks: BTreeMap<Incarnation, Noted>,
    totals: UnreadableTotals,
}

impl UnreadableChunks {
    pub(super) fn totals(&self) -> &UnreadableTotals {
        &self.totals
    }

    /// Notes that a chunk cannot be read. `total` counts it alone.
    pub(super) fn insert(&mut self, chunk: Incarnation, total: ChunkTotal) {
        self.remove(chunk);
        if self.chunks.len() < CHUNKS_MAX {
            let sum = self.totals.entry(total.key).or_default();
            *sum = sum.plus(total.row);
            self.chunks.insert(
                chunk,
                Noted {
                    total,
                    is_seen: true,
                },
            );
        }
    }

    /// Notes that a chunk still waits for its repair. Its row may have changed.
    pub(super) fn refresh(&mut self, chunk: Incarnation, total: ChunkTotal) {
        if self.chunks.contains_key(&chunk) {
            self.insert(chunk, total);
        }
    }

    pub(super) fn remove(&mut self, chunk: Incarnation) {
        let Some(Noted { total, .. }) = self.chunks.remove(&chunk) else {
            return;
        };
        let rest = self
            .totals
            .remove(&total.key)
            .unwrap_or_default()
            .minus(total.row);
        if rest.chunks > 0 {
            self.totals.insert(total.key, rest);
        }
    }

    /// Forgets the chunks that the walk has not met. They were deleted, or uploaded again.
    pub(super) fn end_walk(&mut self) {
        let mut gone = Vec::new();
        for (chunk, noted) in &mut self.chunks {
            if !std::mem::take(&mut noted.is_seen) {
                gone.push(*chunk);
            }
        }
        for chunk in gone {
            self.remove(chunk);
        }
    }
}
