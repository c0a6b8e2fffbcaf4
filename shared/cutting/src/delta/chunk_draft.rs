//! Puts a chunk together from blocks of an old content and from the bytes that the old content lacks.

use std::collections::BTreeMap;
use std::ops::Range;

use super::sums::{Block, BlockSums};
use super::{Displacements, gaps_between};

/// A chunk of which the sums and some blocks are known.
#[derive(Debug)]
pub struct ChunkDraft<'a> {
    sums: &'a BlockSums,
    bytes: Vec<u8>,
    /// The starts and ends of the blocks that were not found.
    missing: BTreeMap<usize, usize>,
}

impl<'a> ChunkDraft<'a> {
    /// Begins without any block.
    #[must_use]
    pub fn new(sums: &'a BlockSums) -> Self {
        let ranges = sums.blocks.iter().map(|block| &block.range);
        Self {
            sums,
            bytes: vec![0; sums.chunk_len],
            missing: ranges.map(|range| (range.start, range.end)).collect(),
        }
    }

    /// Takes the missing blocks that some old bytes have. The chunk is expected to begin at `origin` in these bytes.
    pub fn take_from(&mut self, old: &[u8], origin: i64) -> Displacements {
        let sums = self.sums;
        let mut displacements = Vec::new();
        let mut in_place = Vec::new();
        for block in &sums.blocks {
            if let Some(place) = block.place(origin)
                && let Some(bytes) = old.get(place.clone())
                && block.matches(bytes)
            {
                displacements.extend(self.take(block, bytes).then_some(0));
                in_place.push(place);
            }
        }
        for gap in gaps_between(in_place.into_iter(), old.len()) {
            for (block, place) in sums.search(old, gap) {
                let displacement = place.start as i64 - block.range.start as i64 - origin;
                if self.take(block, old.get(place).unwrap_or_default()) {
                    displacements.push(displacement);
                }
            }
        }
        displacements
    }

    /// Fills a block and its equals. Returns whether the block was missing and is distinctive.
    fn take(&mut self, block: &Block, bytes: &[u8]) -> bool {
        if !self.missing.contains_key(&block.range.start) {
            return false;
        }
        let sums = self.sums;
        let equals = sums.equal_to(block).iter();
        for equal in equals
            .filter_map(|index| sums.blocks.get(*index))
            .chain([block])
        {
            if self.missing.remove(&equal.range.start).is_some() {
                self.fill(equal.range.start, bytes);
            }
        }
        sums.is_distinctive(block)
    }

    /// Returns the ranges of the chunk that no old bytes had.
    #[must_use]
    pub fn gaps(&self) -> Vec<Range<usize>> {
        let mut gaps: Vec<Range<usize>> = Vec::new();
        for (&start, &end) in &self.missing {
            match gaps.last_mut() {
                Some(last) if last.end == start => last.end = end,
                _ => gaps.push(start..end),
            }
        }
        gaps
    }

    /// Writes the bytes of a gap. Bytes that do not fit into the chunk are ignored.
    pub fn fill(&mut self, start: usize, bytes: &[u8]) {
        let rest = self.bytes.get_mut(start..).unwrap_or_default();
        if let Some(place) = rest.get_mut(..bytes.len()) {
            place.copy_from_slice(bytes);
        }
    }

    /// Returns the bytes, whose SHA-256 the caller must verify.
    #[must_use]
    pub fn finish(self) -> Vec<u8> {
        self.bytes
    }
}
