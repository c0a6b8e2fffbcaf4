//! Reads a chunk, or describes it.

use std::collections::BTreeSet;

use cairn_boxed::boxed;
use cairn_data::chunk_reader::ChunkRow;
use cairn_data::read_body::ReadBody;
use cairn_data::reader::Reader;
use cairn_identity::User;
use cairn_model::{DomainId, Sha256};
use cairn_objects::conditions::EtagMatch;
use cairn_objects::range::{ByteRange, Span};
use cairn_objects::{Code, S3Error};

use super::{ChunkError, EMPTY};
use crate::{BucketAccess, Service};

/// What a client wants of a chunk. The ETag of a chunk is its hash.
#[derive(Clone, Debug, Default)]
pub struct ReadChunk {
    /// The chunk must have one of these ETags.
    pub if_match: Option<EtagMatch>,
    /// The client already has these ETags.
    pub if_none_match: Option<EtagMatch>,
    /// The ETags to which the range applies. If the chunk has another one, all of it is sent.
    pub if_range: Option<EtagMatch>,
    /// The bytes to read.
    pub range: Option<ByteRange>,
}

/// A chunk without its bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChunkInfo {
    /// The length of the whole chunk.
    pub length: u64,
    /// The bytes that are sent, if the client asked for a range.
    pub span: Option<Span>,
    /// Whether the client already has the chunk.
    pub not_modified: bool,
}

impl Service {
    /// Reads a chunk of the user's domain. There is no body if the client already has the chunk, or if it is empty.
    ///
    /// # Errors
    /// `NoSuchChunk`, `NoSuchRange`, `PreconditionFailed`, `ServiceUnavailable`.
    #[boxed]
    pub async fn get_chunk(
        &self,
        user: &User,
        counted_for: Option<&BucketAccess>,
        hash: Sha256,
        read: &ReadChunk,
    ) -> Result<(ChunkInfo, Option<ReadBody>), ChunkError> {
        let (info, body) = self.open_chunk(user, hash, read).await?;
        let length = body.as_ref().map_or(0, ReadBody::left);
        self.traffic
            .sent
            .add_chunk("CasGetChunk", user, counted_for, length);
        Ok((info, body))
    }

    /// Like [`Service::get_chunk`], for bytes that the gateway uses itself. They do not count as sent.
    ///
    /// # Errors
    /// As [`Service::get_chunk`].
    #[boxed]
    pub async fn open_chunk(
        &self,
        user: &User,
        hash: Sha256,
        read: &ReadChunk,
    ) -> Result<(ChunkInfo, Option<ReadBody>), ChunkError> {
        // The session is entered before the row is read, so that the incarnation in the row stays until the read ends.
        let session = self.enter().await?;
        let row = self.find_chunk(user.domain, hash).await?;
        let info = describe(hash, row.as_ref(), read)?;
        let Some(row) = row.filter(|_| !info.not_modified) else {
            return Ok((info, None));
        };
        let range = info.span.map_or(0..info.length, Span::positions);
        let length = range.end - range.start;
        let reader = Reader::of_chunk(&self.path, session, row, range);
        let body = ReadBody::open(&self.path, reader, length).await;
        let body = body.map_err(S3Error::from)?;
        Ok((info, Some(body)))
    }

    /// Describes a chunk of the user's domain.
    ///
    /// # Errors
    /// As [`Service::get_chunk`].
    #[boxed]
    pub async fn head_chunk(
        &self,
        user: &User,
        hash: Sha256,
        read: &ReadChunk,
    ) -> Result<ChunkInfo, ChunkError> {
        let row = self.find_chunk(user.domain, hash).await?;
        describe(hash, row.as_ref(), read)
    }

    /// Returns the row of a chunk, or `None` for the empty chunk.
    async fn find_chunk(
        &self,
        domain: DomainId,
        hash: Sha256,
    ) -> Result<Option<ChunkRow>, ChunkError> {
        if hash == EMPTY {
            return Ok(None);
        }
        let mut rows = self.chunk_rows(domain, &BTreeSet::from([hash])).await?;
        // A condemned incarnation is about to be deleted, so its chunk does not exist any more.
        let row = rows.remove(&hash).filter(|row| row.live);
        let row = row.ok_or(ChunkError::NoSuchChunk)?;
        let row = ChunkRow::read(&row).ok_or_else(|| S3Error::new(Code::InternalError))?;
        Ok(Some(row))
    }
}

/// Applies the conditions and the range to a chunk.
fn describe(
    hash: Sha256,
    row: Option<&ChunkRow>,
    read: &ReadChunk,
) -> Result<ChunkInfo, ChunkError> {
    let etag = hash.to_string();
    let matches = |tags: &EtagMatch| tags.matches(&etag);
    let length = row.map_or(0, |row| row.length);
    if !read.if_match.as_ref().is_none_or(matches) {
        return Err(S3Error::new(Code::PreconditionFailed).into());
    }
    let not_modified = read.if_none_match.as_ref().is_some_and(matches);
    let range = read
        .range
        .filter(|_| !not_modified && read.if_range.as_ref().is_none_or(matches));
    let span = range.map(|range| range.resolve(length)).transpose();
    Ok(ChunkInfo {
        length,
        span: span.map_err(|error| ChunkError::NoSuchRange { length, error })?,
        not_modified,
    })
}
