//! Stores a chunk.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::ack::Redundancy;
use cairn_data::chunk_reader::ChunkRow;
use cairn_data::reader::Reader;
use cairn_data::session::Entered;
use cairn_data::{Frames, writer};
use cairn_identity::User;
use cairn_model::{DomainId, Sha256};
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;

use super::ChunkTarget;
use super::body::ChunkBody;
use super::rows::{self, LeaseTerms};
use crate::Service;

/// What an upload has stored. All counts are 0 for the empty chunk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoredChunk {
    /// Whether the chunk was not stored before.
    pub is_new: bool,
    /// The number of shards that are durable.
    pub durable: usize,
    /// The number of shards that a read needs.
    pub needed: usize,
    /// The number of all its shards.
    pub total: usize,
}

impl StoredChunk {
    fn of(coding: Option<wire::Coding>, missing: &[wire::MissingShard]) -> Self {
        let coding = coding.and_then(|coding| coding.read());
        coding.map_or_else(Self::default, |coding| Self {
            is_new: false,
            durable: coding.shards().saturating_sub(missing.len()),
            needed: coding.data(),
            total: coding.shards(),
        })
    }
}

impl Service {
    /// Stores a chunk in the user's domain and leases it. The whole body is verified, even if the chunk is already
    /// stored.
    ///
    /// # Errors
    /// `BadDigest`, `IncompleteBody` and `InvalidRequest` for a body with another hash or length; `InvalidRequest` in a
    /// store that encrypts by default; `SlowDown`, `QuotaExceeded`, `InsufficientStorage`, `ServiceUnavailable`.
    pub async fn put_chunk(
        &self,
        user: &User,
        hash: Sha256,
        length: u64,
        frames: impl Frames,
    ) -> Result<StoredChunk, S3Error> {
        self.put_chunk_for(user, None, hash, length, frames).await
    }

    /// Like [`Service::put_chunk`], with a target lease if there is a target.
    ///
    /// # Errors
    /// As [`Service::put_chunk`].
    pub async fn put_chunk_for(
        &self,
        user: &User,
        target: Option<&ChunkTarget>,
        hash: Sha256,
        length: u64,
        frames: impl Frames,
    ) -> Result<StoredChunk, S3Error> {
        // A chunk is shared and named by the hash of its clear text, so it cannot be encrypted like an object.
        if self.encrypts_by_default().await? {
            let message = "This store encrypts all new data, which is impossible for a chunk of the chunk API. \
                           Upload the object over the S3 API.";
            return Err(S3Error::because(Code::InvalidRequest, message));
        }
        // A shortcut for stored chunks would show in the time, the answer and the quota.
        let is_confined = target.is_some_and(|target| target.is_confined);
        let mut terms = LeaseTerms {
            domain: user.domain,
            target,
            allowance: 0,
        };
        let _place = self.reserve_upload(user.domain, length)?;
        // The metadata assumes that an older session has written to the lost disk, and would refuse a claim of the chunk.
        let view = self.path.views.get().await?;
        self.sessions.retire_up_to(view.session_before_rebuild);
        let session = self.enter().await?;
        let body = ChunkBody::new(frames, length, hash, &self.path.hashing);
        let stored = if length == 0 {
            body.verify(&self.path.hashing).await?;
            StoredChunk::default()
        } else if !is_confined && let Some(row) = self.fit_chunk(user.domain, hash, length).await? {
            body.verify(&self.path.hashing).await?;
            self.lease_stored_chunk(user, &session, terms, hash, &row)
                .await?
        } else {
            terms.allowance = self.check_new_chunk(user, length, target).await?;
            let mut stored = self.write_chunk(&session, terms, body).await?;
            stored.is_new |= is_confined;
            stored
        };
        let bucket = target.map(|target| &target.access);
        self.traffic
            .received
            .add_chunk("CasPutChunk", user, bucket, length);
        Ok(stored)
    }

    /// Returns the row of a chunk with this length that is protected as an upload would be. Its bytes need not be written again.
    #[boxed]
    async fn fit_chunk(
        &self,
        domain: DomainId,
        hash: Sha256,
        length: u64,
    ) -> Result<Option<wire::Chunk>, S3Error> {
        let mut rows = self.chunk_rows(domain, &BTreeSet::from([hash])).await?;
        let view = self.path.views.get().await?;
        let is_fit = |row: &wire::Chunk| {
            u64::from(row.length) == length
                && rows::is_fit(&view, row)
                && Redundancy::of(&view, &self.path.nodes, row) == Redundancy::Sufficient
        };
        Ok(rows.remove(&hash).filter(is_fit))
    }

    /// Writes a chunk and leases it.
    async fn write_chunk<F: Frames>(
        &self,
        session: &Entered,
        terms: LeaseTerms<'_>,
        body: ChunkBody<F>,
    ) -> Result<StoredChunk, S3Error> {
        let (extent, ()) = writer::write_chunk(&self.path, session, terms.domain, body).await?;
        let stored = StoredChunk::of(extent.coding, &extent.missing);
        let reply = rows::lease(session, terms, vec![extent]).await?;
        Ok(StoredChunk {
            is_new: reply.number > 0,
            ..stored
        })
    }

    /// Leases a chunk whose `row` was read in `session`.
    ///
    /// The chunk may have been released or reported as damaged while the body arrived. The body was not kept, but the
    /// session still protects the shards of the row, so the chunk is written again from these shards.
    #[boxed]
    async fn lease_stored_chunk(
        &self,
        user: &User,
        session: &Entered,
        mut terms: LeaseTerms<'_>,
        hash: Sha256,
        row: &wire::Chunk,
    ) -> Result<StoredChunk, S3Error> {
        let reply = rows::lease(session, terms, vec![rows::claim(hash, row.length)]).await?;
        if reply.not_leased.is_empty() {
            return Ok(StoredChunk::of(row.coding, &row.missing));
        }
        let row = ChunkRow::read(row).ok_or_else(|| S3Error::new(Code::InternalError))?;
        let length = row.length;
        terms.allowance = self.check_new_chunk(user, length, terms.target).await?;
        let frames = StoredFrames {
            reader: Reader::of_chunk(&self.path, session.clone(), row, 0..length),
            pieces: Vec::new().into_iter(),
        };
        let body = ChunkBody::new(frames, length, hash, &self.path.hashing);
        self.write_chunk(session, terms, body).await
    }
}

/// The bytes of a stored chunk, as the body of an upload.
struct StoredFrames {
    reader: Reader,
    pieces: std::vec::IntoIter<Bytes>,
}

impl Frames for StoredFrames {
    async fn frame(&mut self) -> Result<Option<Bytes>, S3Error> {
        // The client has the bytes, so even a chunk that cannot be read any more only needs another attempt.
        let retry = |_| S3Error::new(Code::ServiceUnavailable);
        while self.pieces.as_slice().is_empty()
            && let Some(pieces) = self.reader.next().await.map_err(retry)?
        {
            self.pieces = pieces.into_iter();
        }
        Ok(self.pieces.next())
    }
}
