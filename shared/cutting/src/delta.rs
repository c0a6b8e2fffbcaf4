//! Transfers a chunk of which the other side has an older form, as rsync does for files.
//!
//! A changed page of a database costs a whole chunk, and changes throughout a file cost all chunks. The store therefore
//! describes a chunk by two short sums for each block, and the client looks for these blocks in its own bytes.
//!
//! ```text
//!   upload     sums of old chunks ─> PatchDraft ─> patch ─> the store builds the new chunk with Patch
//!   download   sums of the new chunk ─> ChunkDraft takes blocks from the old file ─> the client reads the gaps
//! ```
//!
//! Different blocks can have equal sums, so the receiver must verify the SHA-256 of the result.
//! `docs/internals/formats/deltas.md` specifies the sums and the patch.

mod chunk_draft;
mod patch;
mod patch_draft;
mod sums;

use std::ops::Range;

pub use chunk_draft::ChunkDraft;
pub use patch::{InvalidPatch, Patch};
pub use patch_draft::{EncodedPatch, PatchDraft, PatchSource};
pub use sums::{BlockGrid, BlockSummer, BlockSums};

/// For each block that a draft has found, how much later the old content has the block than the caller expected.
///
/// Blocks that occur several times in their chunk, such as zeros, say nothing about a position and are left out.
pub type Displacements = Vec<i64>;

/// Returns the parts of `0..length` outside of some ranges, which are sorted and disjoint.
fn gaps_between(ranges: impl Iterator<Item = Range<usize>>, length: usize) -> Vec<Range<usize>> {
    let mut gaps = Vec::new();
    let mut end = 0;
    for range in ranges.chain(std::iter::once(length..length)) {
        if range.start > end {
            gaps.push(end..range.start);
        }
        end = range.end;
    }
    gaps
}

#[cfg(test)]
mod tests;
