//! `/cas/chunks/{sha256}?blocks` and `?patch`: describes a chunk by the sums of its blocks, and builds a chunk from ranges
//! of stored chunks and new bytes.
//!
//! Sums show what a chunk contains, and so does a patch that succeeds. Both therefore need the right to read the stored
//! chunks. A short request makes the gateway handle whole chunks, so rate limits count these bytes as if they had travelled.

use std::ops::Range;

use axum::body::Body;
use bytes::Bytes;
use cairn_cutting::delta::{BlockGrid, BlockSummer, InvalidPatch, Patch};
use cairn_data::Frames;
use cairn_data::read_body::ReadBody;
use cairn_model::Sha256;
use cairn_model::limits::{
    PATCH_LEN_MAX, PATCH_SOURCES_MAX, SUMMED_BLOCK_LEN_MAX, SUMMED_BLOCK_LEN_MIN,
};
use cairn_requests::Caller;
use cairn_requests::json::JsonError;
use cairn_s3::range::ByteRange;
use cairn_s3::{Query, S3Error};
use cairn_service::account_shares::Reservation;
use cairn_service::chunks::{ChunkError, ReadChunk};
use futures_util::StreamExt as _;
use http::Response;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, HeaderValue};

use super::chunk::{self, CHUNK_INDEX, CHUNK_SIZE};
use super::reach::{ChunkReach, in_order};
use super::{documents, errors};

const BLOCKS: &str = "blocks";
const FIRST: &str = "first";
const PATCH: &str = "patch";
pub(super) const SUMS_PARAMETERS: &[&str] = &[BLOCKS, FIRST];
pub(super) const PATCH_PARAMETERS: &[&str] = &[PATCH];

/// Whether a request has one of these parameters.
pub(super) fn is_asked(caller: &Caller, parameters: &[&str]) -> bool {
    parameters.iter().any(|name| caller.head.query().has(name))
}

fn parse_grid(query: &Query) -> Option<BlockGrid> {
    let block_len = query.get(BLOCKS)?.parse().ok()?;
    let first_len = query.get(FIRST).map_or(Ok(block_len), str::parse).ok()?;
    BlockGrid::new(block_len, first_len)
}

fn parse_sources(query: &Query) -> Option<Vec<Sha256>> {
    let named = query.get(PATCH)?.split(',').take(PATCH_SOURCES_MAX + 1);
    let sources: Vec<_> = named.map(Sha256::from_hex).collect::<Option<_>>()?;
    (sources.len() <= PATCH_SOURCES_MAX).then_some(sources)
}

/// Counts bytes towards the rate limits of the caller, and waits as long as their transfer would have.
async fn pace(caller: &Caller, bytes: usize) {
    let clock = &caller.service().clock;
    let limits = &caller.origin.user.limits;
    let pause = limits.pause_after(bytes, clock.monotonic());
    if !pause.is_zero() {
        clock.sleep(pause).await;
    }
}

fn reserve_memory(caller: &Caller, bytes: usize) -> Result<Reservation<'_>, S3Error> {
    let documents = &caller.service().shares.documents;
    let mut memory = documents.reserve(caller.origin.user.domain);
    memory.take(bytes)?;
    Ok(memory)
}

async fn next_piece(body: &mut Option<ReadBody>) -> Result<Option<Bytes>, S3Error> {
    match body {
        Some(body) => body.next().await.transpose().map_err(S3Error::from),
        None => Ok(None),
    }
}

/// Handles a `GET` with `blocks`: returns the sums of the chunk.
pub(super) async fn sums(
    reach: &ChunkReach<'_>,
    hash: Sha256,
) -> Result<Response<Body>, JsonError> {
    let caller = reach.caller;
    let grid = parse_grid(caller.head.query()).ok_or_else(|| {
        JsonError::invalid(format!(
            "{BLOCKS} is from {SUMMED_BLOCK_LEN_MIN} to {SUMMED_BLOCK_LEN_MAX}, and {FIRST} is from 1 to {BLOCKS}"
        ))
    })?;
    chunk::authorize_read(reach, hash).await?;
    let whole = ReadChunk::default();
    let opened = caller
        .service()
        .open_chunk(&caller.origin.user, hash, &whole);
    let (info, mut body) = opened.await?;
    let _memory = reserve_memory(caller, grid.sums_len(info.length as usize))?;
    let mut summer = BlockSummer::new(grid);
    while let Some(piece) = next_piece(&mut body).await? {
        pace(caller, piece.len()).await;
        summer.update(&piece);
    }
    let sums = summer.finish();
    let length = sums.len();
    let mut response = Response::new(Body::from(sums));
    let headers = response.headers_mut();
    let kind = HeaderValue::from_static("application/octet-stream");
    headers.insert(CONTENT_TYPE, kind);
    headers.insert(CONTENT_LENGTH, length.into());
    headers.insert(CHUNK_SIZE, info.length.into());
    Ok(response)
}

/// Handles a `PUT` with `patch`: builds the chunk, and then stores and leases it like an uploaded chunk.
pub(super) async fn patch(
    reach: &ChunkReach<'_>,
    hash: Sha256,
    body: Body,
) -> Result<Response<Body>, JsonError> {
    let caller = reach.caller;
    let sources = parse_sources(caller.head.query()).ok_or_else(|| {
        JsonError::invalid(format!(
            "{PATCH} names 1 to {PATCH_SOURCES_MAX} chunks by their SHA-256, with commas between them"
        ))
    })?;
    let index = chunk::number(&caller.head, &CHUNK_INDEX)?;
    let length = chunk::number(&caller.head, &CHUNK_SIZE)?.ok_or_else(|| {
        JsonError::invalid("a patch needs the length of its chunk in X-Chunk-Size")
    })?;
    if length > PATCH_LEN_MAX {
        return Err(errors::too_long(PATCH_LEN_MAX));
    }
    let target = reach.authorize_leases().await?;
    let hidden = reach.hidden(&sources).await?;
    if !hidden.is_empty() {
        return Err(ChunkError::Missing(in_order(&sources, hidden)).into());
    }
    for source in &sources {
        caller.service().logs.note_read("chunk", source);
    }
    let (chunk, _memory) = build(caller, &sources, length as usize, body).await?;
    let stored = caller.service().put_chunk_for(
        &caller.origin.user,
        target.as_ref(),
        hash,
        length,
        BuiltChunk(Some(chunk)),
    );
    Ok(chunk::report_stored(hash, length, index, stored.await?))
}

/// Reads a patch and applies it. The reservation must be held as long as the chunk.
async fn build<'c>(
    caller: &'c Caller,
    sources: &[Sha256],
    length: usize,
    body: Body,
) -> Result<(Bytes, Reservation<'c>), JsonError> {
    let (document, document_memory) = documents::read(caller, body, PATCH_LEN_MAX).await?;
    // The body has been counted already. A request that waits does not hold the memory of its chunk yet.
    pace(caller, length.saturating_sub(document.len())).await;
    let memory = reserve_memory(caller, length)?;
    let mut patch = Patch::parse(&document, sources.len(), length)
        .map_err(|InvalidPatch(why)| JsonError::invalid(why))?;
    drop((document, document_memory));
    // A patch can make the gateway read more than it builds.
    pace(caller, patch.read_len().saturating_sub(length)).await;
    for (index, (source, span)) in sources.iter().zip(patch.spans()).enumerate() {
        let mut offset = span.start;
        let mut body = open_span(caller, *source, span).await?;
        while let Some(piece) = next_piece(&mut body).await? {
            patch.supply(index, offset, &piece);
            offset += piece.len();
        }
    }
    Ok((patch.finish().into(), memory))
}

/// Begins to read a range of a source, which must not be empty.
async fn open_span(
    caller: &Caller,
    source: Sha256,
    span: Range<usize>,
) -> Result<Option<ReadBody>, JsonError> {
    let read = ReadChunk {
        range: Some(ByteRange::FromTo(span.start as u64, span.end as u64 - 1)),
        ..ReadChunk::default()
    };
    let opened = caller
        .service()
        .open_chunk(&caller.origin.user, source, &read);
    match opened.await {
        Ok((info, body)) if info.length >= span.end as u64 => Ok(body),
        Ok(_) | Err(ChunkError::NoSuchRange { .. }) => {
            let refused = JsonError::invalid("the patch copies from beyond the end of a source");
            Err(refused.with("sha256", source.to_string()))
        }
        Err(ChunkError::NoSuchChunk) => Err(ChunkError::Missing(vec![source]).into()),
        Err(error) => Err(error.into()),
    }
}

/// A chunk in memory as the body of an upload.
struct BuiltChunk(Option<Bytes>);

impl Frames for BuiltChunk {
    async fn frame(&mut self) -> Result<Option<Bytes>, S3Error> {
        Ok(self.0.take())
    }
}
