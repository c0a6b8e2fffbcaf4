//! The stored form of a chunk in an answer.

use cairn_model::frame_index::FrameIndex;

use crate::metadata::Chunk;

impl Chunk {
    /// The frames of the chunk, if it is compressed.
    #[must_use]
    pub fn frames(&self) -> FrameIndex<'_> {
        FrameIndex {
            length: self.length.into(),
            ends: &self.frame_ends,
        }
    }
}
