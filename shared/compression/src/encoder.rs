//! Compresses a chunk.

use bytes::Bytes;
use zstd::bulk::Compressor;
use zstd::zstd_safe::CParameter;

use crate::{FRAME_LEN, FrameError};

/// The default of Zstandard. Readers do not depend on it.
const LEVEL: i32 = 3;

/// The stored form of a chunk.
#[derive(Debug, Default)]
pub struct CompressedChunk {
    /// The frames.
    pub frames: Vec<Bytes>,
    /// The offset behind each of them.
    pub ends: Vec<u32>,
}

impl CompressedChunk {
    /// The length of all frames.
    #[must_use]
    pub fn stored_len(&self) -> u64 {
        self.ends.last().map_or(0, |end| (*end).into())
    }
}

/// Cuts plain bytes into frames and compresses them.
pub struct FrameEncoder {
    compressor: Compressor<'static>,
    begun: Vec<u8>,
    done: CompressedChunk,
}

impl std::fmt::Debug for FrameEncoder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FrameEncoder").finish_non_exhaustive()
    }
}

impl FrameEncoder {
    /// Begins a chunk.
    ///
    /// # Errors
    /// Memory is lacking.
    pub fn new() -> Result<Self, FrameError> {
        let mut compressor = Compressor::new(LEVEL)?;
        compressor.set_parameter(CParameter::ChecksumFlag(true))?;
        Ok(Self {
            compressor,
            begun: Vec::new(),
            done: CompressedChunk::default(),
        })
    }

    /// Adds the next plain bytes.
    ///
    /// # Errors
    /// Memory is lacking.
    pub fn push(&mut self, mut plain: &[u8]) -> Result<(), FrameError> {
        while let Some((last, rest)) = plain.split_at_checked(FRAME_LEN - self.begun.len()) {
            self.begun.extend_from_slice(last);
            self.end_frame()?;
            plain = rest;
        }
        self.begun.extend_from_slice(plain);
        Ok(())
    }

    /// Ends the chunk.
    ///
    /// # Errors
    /// Memory is lacking.
    pub fn finish(mut self) -> Result<CompressedChunk, FrameError> {
        if !self.begun.is_empty() {
            self.end_frame()?;
        }
        Ok(self.done)
    }

    fn end_frame(&mut self) -> Result<(), FrameError> {
        // The copy frees the room that was reserved for the worst case.
        let frame = Bytes::copy_from_slice(&self.compressor.compress(&self.begun)?);
        let end = u32::try_from(self.done.stored_len() + frame.len() as u64);
        self.done.ends.push(end.map_err(|_| FrameError::Length)?);
        self.done.frames.push(frame);
        self.begun.clear();
        Ok(())
    }
}
