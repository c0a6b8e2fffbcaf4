//! Describes a new chunk by the blocks that it shares with stored chunks.

use std::collections::BTreeMap;
use std::ops::Range;

use cairn_model::limits::PATCH_SOURCES_MAX;

use super::patch::{CopiedRange, write_copy, write_literal};
use super::sums::{Block, BlockSums};
use super::{Displacements, gaps_between};

/// A stored chunk that may share blocks with the new chunk.
#[derive(Clone, Copy, Debug)]
pub struct PatchSource<'a> {
    /// The caller's number for the stored chunk.
    pub id: usize,
    /// Its sums.
    pub sums: &'a BlockSums,
    /// Where it is expected to begin, counted from the start of the new chunk.
    pub origin: i64,
}

/// A patch as it travels.
#[derive(Debug)]
pub struct EncodedPatch {
    /// The IDs of the sources, in the order in which the request must name them.
    pub sources: Vec<usize>,
    /// The instructions.
    pub body: Vec<u8>,
}

/// A new chunk, and the ranges of it that were found in stored chunks.
#[derive(Debug)]
pub struct PatchDraft<'a> {
    chunk: &'a [u8],
    sources: Vec<usize>,
    /// The copies by their position in the new chunk. They do not overlap.
    copies: BTreeMap<usize, CopiedRange>,
}

impl<'a> PatchDraft<'a> {
    /// Begins without any copy.
    #[must_use]
    pub fn new(chunk: &'a [u8]) -> Self {
        Self {
            chunk,
            sources: Vec::new(),
            copies: BTreeMap::new(),
        }
    }

    /// Copies the blocks of some stored chunks that the gaps have.
    pub fn take_from(&mut self, sources: &[PatchSource<'_>]) -> Displacements {
        let mut displacements = Vec::new();
        // Most blocks are where they are expected, which leaves little for the slower search.
        for source in sources {
            for block in &source.sums.blocks {
                if let Some(place) = block.place(source.origin)
                    && let Some(bytes) = self.chunk.get(place.clone())
                    && self.is_in_gap(&place)
                    && block.matches(bytes)
                {
                    displacements.extend(self.copy(source, block, place.start));
                }
            }
        }
        for source in sources {
            for gap in self.gaps() {
                for (block, place) in source.sums.search(self.chunk, gap) {
                    displacements.extend(self.copy(source, block, place.start));
                }
            }
        }
        displacements
    }

    fn is_in_gap(&self, place: &Range<usize>) -> bool {
        let before = self.copies.range(..place.end).next_back();
        before.is_none_or(|(_, copy)| copy.target().end <= place.start)
    }

    /// Adds a copy unless it needs one source too many. Returns the displacement of a distinctive block.
    fn copy(&mut self, source: &PatchSource<'_>, block: &Block, to: usize) -> Option<i64> {
        let known = self.sources.iter().position(|id| *id == source.id);
        let index = known.unwrap_or(self.sources.len());
        if index == PATCH_SOURCES_MAX {
            return None;
        }
        if known.is_none() {
            self.sources.push(source.id);
        }
        match self.copies.range_mut(..to).next_back() {
            Some((_, last))
                if last.source == index
                    && last.target().end == to
                    && last.from.end == block.range.start =>
            {
                last.from.end = block.range.end;
            }
            _ => {
                let copy = CopiedRange {
                    source: index,
                    from: block.range.clone(),
                    to,
                };
                self.copies.insert(to, copy);
            }
        }
        let displacement = source.origin + block.range.start as i64 - to as i64;
        source.sums.is_distinctive(block).then_some(displacement)
    }

    /// Returns the ranges of the chunk that no source had.
    #[must_use]
    pub fn gaps(&self) -> Vec<Range<usize>> {
        let copied = self.copies.values().map(CopiedRange::target);
        gaps_between(copied, self.chunk.len())
    }

    /// Returns the patch, which has the bytes of the gaps.
    #[must_use]
    pub fn finish(self) -> EncodedPatch {
        let mut body = Vec::new();
        let mut end = 0;
        for copy in self.copies.values() {
            write_literal(&mut body, self.chunk.get(end..copy.to).unwrap_or_default());
            write_copy(&mut body, copy);
            end = copy.target().end;
        }
        write_literal(&mut body, self.chunk.get(end..).unwrap_or_default());
        EncodedPatch {
            sources: self.sources,
            body,
        }
    }
}
