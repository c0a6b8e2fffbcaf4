//! Remembers the chunks that could not be healed, so that they wait longer each time and others get their turn.

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_model::ChunkId;

/// The pause after the first failure. It doubles with each further one.
const PAUSE: Duration = Duration::from_secs(5);
const PAUSE_MAX: Duration = Duration::from_secs(3_600);
/// Further chunks are due in every walk, and so many make the walks rare.
const CHUNKS_MAX: usize = 65_536;

#[derive(Clone, Copy, Debug)]
struct Failures {
    count: u32,
    last: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Attempts {
    chunks: BTreeMap<ChunkId, Failures>,
    next_pruning: Duration,
}

impl Attempts {
    pub(super) fn is_due(&self, chunk: ChunkId, now: Duration) -> bool {
        self.chunks.get(&chunk).is_none_or(|failures| {
            let pause = PAUSE * (1 << failures.count.saturating_sub(1).min(10));
            now >= failures.last + pause.min(PAUSE_MAX)
        })
    }

    pub(super) fn failures(&self, chunk: ChunkId) -> u32 {
        self.chunks.get(&chunk).map_or(0, |failures| failures.count)
    }

    pub(super) fn note_failure(&mut self, chunk: ChunkId, now: Duration) {
        // A chunk that is still damaged would have been tried again.
        if now >= self.next_pruning {
            self.chunks.retain(|_, one| now < one.last + 3 * PAUSE_MAX);
            self.next_pruning = now + PAUSE_MAX;
        }
        let count = self.failures(chunk).saturating_add(1);
        if count > 1 || self.chunks.len() < CHUNKS_MAX {
            self.chunks.insert(chunk, Failures { count, last: now });
        }
    }

    pub(super) fn forget(&mut self, chunk: ChunkId) {
        self.chunks.remove(&chunk);
    }
}

#[cfg(test)]
mod tests {
    use cairn_model::{DomainId, Sha256};

    use super::*;

    fn chunk(number: usize) -> ChunkId {
        ChunkId {
            domain: DomainId(number as u64),
            sha256: Sha256([0; 32]),
        }
    }

    #[test]
    fn a_hopeless_chunk_is_soon_tried_once_an_hour() {
        let mut attempts = Attempts::default();
        let mut tried = Vec::new();
        for second in 0..36_000 {
            let now = Duration::from_secs(second);
            if attempts.is_due(chunk(1), now) {
                attempts.note_failure(chunk(1), now);
                tried.push(second);
            }
        }
        assert_eq!(tried[..4], [0, 5, 15, 35]);
        assert_eq!(tried.iter().filter(|at| **at >= 18_000).count(), 5);
    }

    #[test]
    fn the_memory_is_limited_and_is_freed_of_chunks_that_are_gone() {
        let mut attempts = Attempts::default();
        for number in 0..=CHUNKS_MAX {
            attempts.note_failure(chunk(number), Duration::ZERO);
        }
        assert!(attempts.is_due(chunk(CHUNKS_MAX), Duration::ZERO));
        attempts.note_failure(chunk(CHUNKS_MAX), 3 * PAUSE_MAX);
        assert_eq!(attempts.chunks.len(), 1);
    }
}
