//! Finds out whether some bytes are the compressed form of a chunk, and where their frames end.

use cairn_digest::Sha256;
use cairn_model::frame_index::FrameIndex;
use cairn_model::limits::{CHUNK_LEN_MAX, COMPRESSION_FRAME_LEN};
use zstd::zstd_safe::{compress_bound, find_frame_compressed_size};

use crate::FRAME_LEN;
use crate::decoder::decompress_frame;

/// Decompresses stored bytes one frame at a time. They can be any bytes that a client has uploaded.
#[derive(Debug, Default)]
pub struct FrameVerifier {
    begun: Vec<u8>,
    ends: Vec<u32>,
    length: u64,
    sha256: Sha256,
    has_failed: bool,
}

impl FrameVerifier {
    /// Adds the next stored bytes.
    pub fn push(&mut self, stored: &[u8]) {
        if !self.has_failed {
            self.begun.extend_from_slice(stored);
            self.has_failed = self.take_frames().is_none();
        }
    }

    fn take_frames(&mut self) -> Option<()> {
        while let Ok(stored_len) = find_frame_compressed_size(&self.begun) {
            let are_full = self.length == self.ends.len() as u64 * COMPRESSION_FRAME_LEN;
            if !are_full || self.length >= CHUNK_LEN_MAX {
                return None;
            }
            let plain = decompress_frame(self.begun.get(..stored_len)?, FRAME_LEN).ok()?;
            self.length += plain.len() as u64;
            self.sha256.update(&plain);
            let start = self.ends.last().copied().unwrap_or(0);
            self.ends
                .push(start.checked_add(stored_len.try_into().ok()?)?);
            self.begun.drain(..stored_len);
        }
        (self.begun.len() <= compress_bound(FRAME_LEN)).then_some(())
    }

    /// Returns the ends of the frames if their plain bytes have this SHA-256.
    #[must_use]
    pub fn finish(self, sha256: &[u8; 32]) -> Option<Vec<u32>> {
        let index = FrameIndex {
            length: self.length,
            ends: &self.ends,
        };
        let is_whole = !self.has_failed && self.begun.is_empty() && index.is_valid();
        (is_whole && self.sha256.finish() == *sha256).then_some(self.ends)
    }
}
