//! The form in which compressed chunks are stored: one Zstandard frame with a checksum for every 256 KiB.
//!
//! The row of a chunk has the [ends of its frames](cairn_model::frame_index), so a range is read without the others. The
//! frames also tell their own ends, so a restore can adopt a chunk that no row describes.

mod decoder;
mod encoder;
mod verifier;

pub use decoder::decompress_range;
pub use encoder::{CompressedChunk, FrameEncoder};
pub use verifier::FrameVerifier;

const FRAME_LEN: usize = 256 << 10;
const _: () = assert!(FRAME_LEN as u64 == cairn_model::limits::COMPRESSION_FRAME_LEN);

/// Why a frame was not compressed or decompressed.
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    /// The frame is damaged, or memory is lacking.
    #[error("Zstandard: {0}")]
    Codec(#[from] std::io::Error),
    /// The frame does not fit its place in the chunk.
    #[error("a compressed frame has the wrong length")]
    Length,
}

#[cfg(test)]
mod tests;
