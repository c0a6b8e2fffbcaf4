//! The body of a copy: bytes of the source, verified like any read and digested like any upload. It
//! holds only the stripes of one read in memory.

use std::collections::VecDeque;

use bytes::Bytes;
use cairn_data::archived::ArchivedBody;
use cairn_data::hashing::{BodyHashes, Hashing};
use cairn_data::reader::Reader;
use cairn_data::writer::Source;
use cairn_model::Sha256;
use cairn_objects::digest::{Algorithm, Digests, EtagKind, Expect, Verified};
use cairn_objects::{Code, S3Error};
use cairn_world::PooledBuf;

/// Where the bytes of a copy come from.
#[derive(Debug)]
pub(super) enum CopyReader {
    Stored(Box<Reader>),
    Archived(Box<ArchivedBody>),
}

impl From<Reader> for CopyReader {
    fn from(reader: Reader) -> Self {
        Self::Stored(Box::new(reader))
    }
}

/// A body that is read from the disks, a few stripes at a time, or from a backup.
#[derive(Debug)]
pub(super) struct CopyBody {
    reader: CopyReader,
    length: u64,
    digests: Digests,
    /// The MD5 and the SHA-256, which `digests` receives at the end.
    hashes: BodyHashes,
    pieces: VecDeque<Bytes>,
}

impl CopyBody {
    /// Creates a body from a reader for `length` bytes. It computes an ETag and the checksum of
    /// `algorithm`.
    pub(super) fn new(
        reader: impl Into<CopyReader>,
        length: u64,
        algorithm: Algorithm,
        etag: EtagKind,
        hashing: &Hashing,
    ) -> Self {
        let mut digests = Digests::new(Expect::nothing(algorithm)).with_etag(etag);
        Self {
            reader: reader.into(),
            length,
            hashes: hashing.begin(length, digests.hashes()),
            digests,
            pieces: VecDeque::new(),
        }
    }

    /// Reads the whole body and returns its digests. `observe` sees all bytes in their order.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub(super) async fn read_through(
        mut self,
        hashing: &Hashing,
        mut observe: impl FnMut(&[u8]),
    ) -> Result<Verified, S3Error> {
        while let Some(piece) = self.piece().await? {
            self.digests.update_checksums(&piece);
            hashing.push(&mut self.hashes, &piece).await;
            observe(&piece);
        }
        self.end().await
    }

    async fn piece(&mut self) -> Result<Option<Bytes>, S3Error> {
        loop {
            if let Some(piece) = self.pieces.pop_front() {
                return Ok(Some(piece));
            }
            let next = match &mut self.reader {
                CopyReader::Stored(reader) => reader.next().await?,
                CopyReader::Archived(reader) => reader.next().await?,
            };
            match next {
                Some(pieces) => self.pieces.extend(pieces),
                None => return Ok(None),
            }
        }
    }

    async fn end(mut self) -> Result<Verified, S3Error> {
        if self.digests.length() != self.length {
            tracing::error!("the source of a copy is not as long as its row says");
            return Err(S3Error::new(Code::InternalError));
        }
        *self.digests.hashes() = self.hashes.finish().await;
        self.digests.finish(&[])
    }
}

impl Source for CopyBody {
    type Proof = Verified;

    fn length(&self) -> u64 {
        self.length
    }

    fn makes_sha256(&self) -> bool {
        self.hashes.has_sha256()
    }

    async fn fill(&mut self, buffer: &mut PooledBuf, wanted: usize) -> Result<(), S3Error> {
        let mut left = wanted;
        while left > 0 {
            let ended = || S3Error::new(Code::InternalError);
            let mut piece = self.piece().await?.ok_or_else(ended)?;
            let taken = piece.split_to(left.min(piece.len()));
            buffer.extend_from_slice(&taken);
            left -= taken.len();
            if !piece.is_empty() {
                self.pieces.push_front(piece);
            }
        }
        Ok(())
    }

    fn digest(&mut self, piece: &[u8]) -> u64 {
        self.digests.update_checksums(piece);
        self.digests.crc64nvme()
    }

    fn hashes(&mut self) -> Option<&mut BodyHashes> {
        Some(&mut self.hashes)
    }

    async fn finish(mut self) -> Result<(Verified, Option<Sha256>), S3Error> {
        // `end` fails if the source has more bytes than the length says.
        while let Some(piece) = self.piece().await? {
            self.digests.update_checksums(&piece);
        }
        let verified = self.end().await?;
        let sha256 = verified.sha256().map(Sha256);
        Ok((verified, sha256))
    }
}
