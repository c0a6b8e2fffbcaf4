//! Verifies the bytes of a chunk as they arrive. They must have the announced length and SHA-256.

use bytes::Bytes;
use cairn_data::Frames;
use cairn_data::hashing::{BodyHashes, Hashing};
use cairn_data::writer::Source;
use cairn_model::Sha256;
use cairn_objects::digest::Hashes;
use cairn_objects::{Code, S3Error};
use cairn_world::PooledBuf;
use crc_fast::CrcAlgorithm::Crc64Nvme;

/// The body of a chunk.
#[derive(Debug)]
pub(super) struct ChunkBody<F> {
    frames: F,
    length: u64,
    announced: Sha256,
    hashes: BodyHashes,
    crc64nvme: crc_fast::Digest,
    /// The rest of the current frame.
    frame: Bytes,
}

impl<F: Frames> ChunkBody<F> {
    pub(super) fn new(frames: F, length: u64, announced: Sha256, hashing: &Hashing) -> Self {
        let wanted = Hashes {
            md5: None,
            sha256: Some(cairn_digest::Sha256::new()),
        };
        Self {
            frames,
            length,
            announced,
            hashes: hashing.begin(length, &wanted),
            crc64nvme: crc_fast::Digest::new(Crc64Nvme),
            frame: Bytes::new(),
        }
    }

    /// Returns at least one and at most `most` of the next bytes.
    async fn next(&mut self, most: usize) -> Result<Bytes, S3Error> {
        if self.frame.is_empty() {
            let frame = self.frames.frame().await?;
            self.frame = frame.ok_or_else(|| S3Error::new(Code::IncompleteBody))?;
        }
        Ok(self.frame.split_to(most.min(self.frame.len())))
    }

    /// Reads and verifies the body without keeping it, for a chunk that is already stored.
    ///
    /// # Errors
    /// As [`Source::fill`] and [`Source::finish`].
    pub(super) async fn verify(mut self, hashing: &Hashing) -> Result<(), S3Error> {
        let mut left = self.length;
        while left > 0 {
            let taken = self
                .next(usize::try_from(left).unwrap_or(usize::MAX))
                .await?;
            hashing.push(&mut self.hashes, &taken).await;
            left = left.saturating_sub(u64::try_from(taken.len()).unwrap_or(u64::MAX));
        }
        self.finish().await?;
        Ok(())
    }
}

impl<F: Frames> Source for ChunkBody<F> {
    type Proof = ();

    fn length(&self) -> u64 {
        self.length
    }

    fn makes_sha256(&self) -> bool {
        true
    }

    async fn fill(&mut self, buffer: &mut PooledBuf, wanted: usize) -> Result<(), S3Error> {
        let mut left = wanted;
        while left > 0 {
            let taken = self.next(left).await?;
            buffer.extend_from_slice(&taken);
            left -= taken.len();
        }
        Ok(())
    }

    fn digest(&mut self, piece: &[u8]) -> u64 {
        self.crc64nvme.update(piece);
        self.crc64nvme.finalize()
    }

    fn hashes(&mut self) -> Option<&mut BodyHashes> {
        Some(&mut self.hashes)
    }

    async fn finish(mut self) -> Result<((), Option<Sha256>), S3Error> {
        if !self.frame.is_empty() || self.frames.frame().await?.is_some() {
            let message = "The body is longer than the length that was announced.";
            return Err(S3Error::because(Code::InvalidRequest, message));
        }
        let hash = self
            .hashes
            .finish()
            .await
            .sha256
            .filter(|hash| hash.length() == self.length);
        let computed = Sha256(
            hash.ok_or_else(|| S3Error::new(Code::InternalError))?
                .finish(),
        );
        if computed != self.announced {
            let message =
                format!("The SHA-256 of the body is {computed}, not the one in the path.");
            return Err(S3Error::because(Code::BadDigest, message));
        }
        Ok(((), Some(computed)))
    }
}
