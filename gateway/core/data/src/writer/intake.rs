//! Reads a body, computes its checksums and brings it into its stored form.
//!
//! This happens segment by segment, right after the bytes have arrived: they are then still in the cache of the
//! processor. MD5 and SHA-256 take longer and follow for a whole step ([`hashing`](crate::hashing)).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use cairn_digest::sha256;
use cairn_model::{Sha256, limits};
use cairn_world::PooledBuf;
use crc_fast::CrcAlgorithm::Crc64Nvme;
use crc_fast::checksum_combine;

use super::{Source, index};
use crate::chunk_writer::{ChunkDigests, ChunkSha256};
use crate::hashing::{BodyDigest, Urgency};
use crate::memory::StepMemory;
use crate::stored_form::{Conversion, SEGMENT_LEN, StoredForm};
use crate::{DataPath, WriteError};

/// The stored length of a whole segment.
const CELL_LEN: usize = limits::CELL_LEN as usize;

/// Some bytes of a body.
pub(super) struct Step {
    plain: Bytes,
    /// The same bytes as they are stored. Without encryption, both share their memory.
    pub(super) stored: Bytes,
}

impl Step {
    /// Lets the step keep its memory until it is hashed.
    pub(super) fn holding(self, memory: &Arc<StepMemory>) -> Self {
        let hold = |bytes| {
            let _memory = Arc::clone(memory);
            Bytes::from_owner(Held { bytes, _memory })
        };
        Self {
            plain: hold(self.plain),
            stored: hold(self.stored),
        }
    }
}

/// Bytes with the permit for their memory.
struct Held {
    bytes: Bytes,
    _memory: Arc<StepMemory>,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// The state of a body that is being read.
pub(super) struct Intake {
    path: Arc<DataPath>,
    /// The length that the body was announced with.
    length: u64,
    /// The first segment, if it was read before the first step.
    first_segment: Option<PooledBuf>,
    /// Counts the bytes that have arrived, if the rate of the client matters.
    received: Option<Arc<AtomicU64>>,
    conversion: Conversion,
    /// The CRC-64/NVME of the body so far.
    crc64nvme: u64,
    chunk: Chunk,
    /// The SHA-256 of the body so far, if its digest needs one that the source does not compute. Few bodies need the room.
    sha256: Option<Box<BodyDigest<sha256::Rounds>>>,
}

/// The current chunk.
#[derive(Default)]
struct Chunk {
    /// The SHA-256 so far. `None` if that of the body will name the chunk.
    sha256: Option<BodyDigest<sha256::Rounds>>,
    /// The CRC-64/NVME of the body before the chunk.
    before: u64,
    /// The number of bytes of the body in the chunk so far.
    length: u64,
}

impl Intake {
    pub(super) fn new(path: &Arc<DataPath>, form: StoredForm, length: u64) -> Self {
        Self {
            path: Arc::clone(path),
            length,
            first_segment: None,
            received: None,
            conversion: Conversion::new(form),
            crc64nvme: 0,
            chunk: Chunk::default(),
            sha256: None,
        }
    }

    /// Begins the SHA-256 of an encrypted body, whose digest needs one, if the source computes none.
    pub(super) fn begin_body<S: Source>(&mut self, source: &S) {
        if !self.conversion.form().is_plain() && !source.makes_sha256() {
            self.sha256 = Some(Box::new(self.path.hashing.digest(self.length)));
        }
    }

    /// Returns the SHA-256 of the body, if it was computed here or is `known` from the source.
    ///
    /// # Errors
    /// `Internal` if the threads that compute it have ended.
    pub(super) async fn end_body(
        &mut self,
        known: Option<Sha256>,
    ) -> Result<Option<Sha256>, WriteError> {
        let Some(pending) = self.sha256.take() else {
            return Ok(known);
        };
        let missing = || WriteError::Internal("the SHA-256 of a body is missing".to_owned());
        let hash = pending.finish().await.ok_or_else(missing)?;
        Ok(Some(Sha256(hash.finish())))
    }

    /// Returns the CRC-64/NVME of the body so far.
    pub(super) fn crc64nvme(&self) -> u64 {
        self.crc64nvme
    }

    /// Begins a chunk. If `hash` is false, its SHA-256 is not computed, because that of the body will name it.
    pub(super) fn begin_chunk(&mut self, hash: bool) {
        self.chunk = Chunk {
            // With the length of the body, the same threads compute this digest and those of the body.
            sha256: hash.then(|| self.path.hashing.digest(self.length)),
            before: self.crc64nvme,
            length: 0,
        };
    }

    /// Returns whether bytes were added to the current chunk.
    pub(super) fn has_chunk(&self) -> bool {
        self.chunk.length > 0
    }

    /// Reads the first segment of `length` bytes, for which the upload needs no memory. Returns its length.
    ///
    /// # Errors
    /// `Body` if the source fails.
    pub(super) async fn read_first_segment<S: Source>(
        &mut self,
        source: &mut S,
        length: u64,
    ) -> Result<u64, WriteError> {
        let wanted = SEGMENT_LEN.min(index(length)?);
        if wanted > 0 {
            let segment = self.first_segment.insert(PooledBuf::with_capacity(wanted));
            let filled = source.fill(segment, wanted).await;
            filled.map_err(WriteError::Body)?;
        }
        Ok(wanted as u64)
    }

    /// Counts the bytes of the body in `received` from now on. `read` bytes have arrived already.
    pub(super) fn count_in(&mut self, received: &Arc<AtomicU64>, read: u64) {
        received.store(read, Ordering::Relaxed);
        self.received = Some(Arc::clone(received));
    }

    /// Reads the next `length` bytes: whole segments, or the end of the body.
    ///
    /// # Errors
    /// `Body` if the source fails, and the errors of [`Conversion::push`].
    pub(super) async fn read<S: Source>(
        &mut self,
        source: &mut S,
        length: u64,
    ) -> Result<Step, WriteError> {
        let mut plain = PooledBuf::with_capacity(index(length)?);
        let encrypted_len = self.encrypted_len(length)?;
        let mut encrypted = PooledBuf::with_capacity(encrypted_len);
        let length = index(length)?;
        let mut cells = encrypted
            .extend_unfilled(encrypted_len)
            .chunks_mut(CELL_LEN);
        for begin in (0..length).step_by(SEGMENT_LEN) {
            let next = SEGMENT_LEN.min(length - begin);
            if let Some(first) = self.first_segment.take() {
                plain.extend_from_slice(&first);
            } else {
                let filled = source.fill(&mut plain, next).await;
                filled.map_err(WriteError::Body)?;
                if let Some(received) = &self.received {
                    received.fetch_add(next as u64, Ordering::Relaxed);
                }
            }
            let segment = plain.get(begin..).unwrap_or_default();
            self.convert(source, segment, cells.next())?;
        }
        Ok(self.step(plain, encrypted))
    }

    /// Takes the end of the body, which was read before.
    ///
    /// # Errors
    /// See [`Conversion::push`].
    pub(super) fn take<S: Source>(
        &mut self,
        source: &mut S,
        plain: PooledBuf,
    ) -> Result<Step, WriteError> {
        let length = u64::try_from(plain.len()).unwrap_or(u64::MAX);
        let encrypted_len = self.encrypted_len(length)?;
        let mut encrypted = PooledBuf::with_capacity(encrypted_len);
        let mut cells = encrypted
            .extend_unfilled(encrypted_len)
            .chunks_mut(CELL_LEN);
        for segment in plain.chunks(SEGMENT_LEN) {
            self.convert(source, segment, cells.next())?;
        }
        Ok(self.step(plain, encrypted))
    }

    /// Returns the encrypted length of `length` bytes, or 0 if they are stored as they are read.
    fn encrypted_len(&self, length: u64) -> Result<usize, WriteError> {
        let form = self.conversion.form();
        if form.is_plain() {
            Ok(0)
        } else {
            index(form.stored_len(length))
        }
    }

    /// Digests a segment and writes its encrypted form to `cell`.
    fn convert<S: Source>(
        &mut self,
        source: &mut S,
        segment: &[u8],
        cell: Option<&mut [u8]>,
    ) -> Result<(), WriteError> {
        self.crc64nvme = source.digest(segment);
        self.conversion.push(segment, cell.unwrap_or_default())
    }

    fn step(&mut self, plain: PooledBuf, encrypted: PooledBuf) -> Step {
        let plain = plain.freeze();
        self.chunk.length += u64::try_from(plain.len()).unwrap_or(u64::MAX);
        let stored = if self.conversion.form().is_plain() {
            plain.clone()
        } else {
            encrypted.freeze()
        };
        Step { plain, stored }
    }

    /// Adds a step to the MD5 and the SHA-256 of the body and to the SHA-256 of the chunk. Waits while the threads that
    /// compute them are behind.
    pub(super) async fn hash<S: Source>(&mut self, source: &mut S, step: Step, urgency: Urgency) {
        let chunk = self.chunk.sha256.as_mut();
        let chunk = chunk.map(|sha256| (sha256, &step.stored));
        let hashing = &self.path.hashing;
        hashing
            .push_stored(
                source.hashes(),
                self.sha256.as_deref_mut(),
                &step.plain,
                chunk,
                urgency,
            )
            .await;
    }

    /// Ends the current chunk. `sha256` is the SHA-256 of the body, if it is known.
    ///
    /// # Errors
    /// `Internal` if the chunk has no SHA-256.
    pub(super) fn end_chunk(&mut self, sha256: Option<Sha256>) -> Result<ChunkDigests, WriteError> {
        let Chunk {
            sha256: pending,
            before,
            length,
        } = std::mem::take(&mut self.chunk);
        let sha256 = (pending.map(ChunkSha256::Pending))
            .or(sha256.map(ChunkSha256::Known))
            .ok_or_else(|| WriteError::Internal("the SHA-256 of a chunk is missing".to_owned()))?;
        let crc64nvme = match self.conversion.end_chunk() {
            Some(stored) => stored,
            None if before == 0 => self.crc64nvme,
            // CRCs are linear, so the function that appends a part also removes the part before it.
            None => checksum_combine(Crc64Nvme, before, self.crc64nvme, length),
        };
        Ok(ChunkDigests { sha256, crc64nvme })
    }
}
