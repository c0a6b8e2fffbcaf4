//! `/cas/chunks/{sha256}`: stores and reads a chunk.

use axum::body::Body;
use cairn_model::{Sha256, limits};
use cairn_requests::json::{self, JsonError};
use cairn_s3::conditions::EtagMatch;
use cairn_s3::range::{ByteRange, Span};
use cairn_s3::{Code, Head, S3Error};
use cairn_service::BucketAccess;
use cairn_service::chunks::{ChunkError, ChunkInfo, EMPTY, ReadChunk, StoredChunk};
use http::header::{
    ACCEPT_RANGES, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, ETAG, HeaderMap, HeaderName,
    HeaderValue, IF_MATCH, IF_NONE_MATCH, IF_RANGE, RANGE,
};
use http::{Response, StatusCode};
use serde_json::json;

use super::errors;
use super::reach::ChunkReach;

const CHUNK_HASH: HeaderName = HeaderName::from_static("x-chunk-hash");
pub(super) const CHUNK_SIZE: HeaderName = HeaderName::from_static("x-chunk-size");
pub(super) const CHUNK_INDEX: HeaderName = HeaderName::from_static("x-chunk-index");

/// What the head of a PUT says about its chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Announced {
    /// The length of the body.
    length: u64,
    /// A number for the client's own use. The response repeats it.
    index: Option<u64>,
}

impl Announced {
    /// Parses a head. A body in chunked transfer needs an `X-Chunk-Size`, because space on the disks is reserved before
    /// the first byte.
    ///
    /// # Errors
    /// 400, 411, 413.
    fn parse(head: &Head) -> Result<Self, JsonError> {
        let size = number(head, &CHUNK_SIZE)?;
        let length = match (head.content_length()?, size) {
            (Some(length), Some(size)) if length != size => {
                let message = "X-Chunk-Size is not the length of the body";
                return Err(JsonError::invalid(message));
            }
            (Some(length), _) | (None, Some(length)) => length,
            (None, None) => return Err(S3Error::new(Code::MissingContentLength).into()),
        };
        if length > limits::CHUNK_LEN_MAX {
            return Err(errors::too_long(limits::CHUNK_LEN_MAX));
        }
        let index = number(head, &CHUNK_INDEX)?;
        Ok(Self { length, index })
    }
}

pub(super) fn number(head: &Head, name: &HeaderName) -> Result<Option<u64>, JsonError> {
    let Some(text) = head.header(name.as_str())? else {
        return Ok(None);
    };
    let digits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let number = text.parse().ok().filter(|_| digits);
    number
        .map(Some)
        .ok_or_else(|| JsonError::invalid(format!("{name} is not a number")))
}

/// Handles a `PUT`: stores the chunk and leases it.
pub(super) async fn put(
    reach: &ChunkReach<'_>,
    hash: Sha256,
    body: Body,
) -> Result<Response<Body>, JsonError> {
    let caller = reach.caller;
    let Announced { length, index } = Announced::parse(&caller.head)?;
    caller.check_sha256(&hash.0)?;
    let target = reach.authorize_leases().await?;
    let service = caller.service();
    let stored = service.put_chunk_for(
        &caller.origin.user,
        target.as_ref(),
        hash,
        length,
        caller.incoming(body),
    );
    Ok(report_stored(hash, length, index, stored.await?))
}

/// Returns the response for a chunk that has been stored.
pub(super) fn report_stored(
    hash: Sha256,
    length: u64,
    index: Option<u64>,
    stored: StoredChunk,
) -> Response<Body> {
    let StoredChunk {
        is_new,
        durable,
        needed,
        total,
    } = stored;
    let status = if is_new {
        StatusCode::CREATED
    } else {
        StatusCode::OK
    };
    let answer = json!({ "sha256": hash.to_string(), "size": length });
    let mut response = json::answer(status, &answer);
    describe(response.headers_mut(), hash, length);
    if let Ok(shards) = format!("durable={durable}, needed={needed}, total={total}").try_into() {
        response
            .headers_mut()
            .insert(cairn_grpc::CHUNK_SHARDS, shards);
    }
    // The gRPC service reports the same numbers.
    response.extensions_mut().insert(stored);
    if let Some(index) = index {
        response.headers_mut().insert(CHUNK_INDEX, index.into());
    }
    response
}

/// Handles a `GET`: returns the chunk or a range of it.
pub(super) async fn get(
    reach: &ChunkReach<'_>,
    counted_for: Option<&BucketAccess>,
    hash: Sha256,
) -> Result<Response<Body>, JsonError> {
    let caller = reach.caller;
    let read = admit_read(reach, hash).await?;
    let (info, body) = caller
        .service()
        .get_chunk(&caller.origin.user, counted_for, hash, &read)
        .await?;
    let body = caller.outgoing(body);
    Ok(render(hash, info, body))
}

/// Handles a `HEAD`: describes the chunk.
pub(super) async fn head(
    reach: &ChunkReach<'_>,
    hash: Sha256,
) -> Result<Response<Body>, JsonError> {
    let caller = reach.caller;
    let read = admit_read(reach, hash).await?;
    let info = caller
        .service()
        .head_chunk(&caller.origin.user, hash, &read)
        .await?;
    Ok(render(hash, info, Body::empty()))
}

/// Checks that a request has no body and may read a chunk.
pub(super) async fn authorize_read(reach: &ChunkReach<'_>, hash: Sha256) -> Result<(), JsonError> {
    let caller = reach.caller;
    if caller.head.has_body() {
        return Err(S3Error::new(Code::UnexpectedContent).into());
    }
    caller.check_sha256(&EMPTY.0)?;
    if !reach.hidden(&[hash]).await?.is_empty() {
        return Err(ChunkError::NoSuchChunk.into());
    }
    caller.service().logs.note_read("chunk", &hash);
    Ok(())
}

async fn admit_read(reach: &ChunkReach<'_>, hash: Sha256) -> Result<ReadChunk, JsonError> {
    authorize_read(reach, hash).await?;
    let header = |name: HeaderName| reach.caller.head.header(name.as_str());
    Ok(ReadChunk {
        if_match: header(IF_MATCH)?.and_then(EtagMatch::parse),
        if_none_match: header(IF_NONE_MATCH)?.and_then(EtagMatch::parse),
        if_range: header(IF_RANGE)?.and_then(EtagMatch::parse),
        range: header(RANGE)?.and_then(ByteRange::parse),
    })
}

fn render(hash: Sha256, info: ChunkInfo, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    describe(headers, hash, info.length);
    if info.not_modified {
        *response.status_mut() = StatusCode::NOT_MODIFIED;
        return response;
    }
    let kind = HeaderValue::from_static("application/octet-stream");
    headers.insert(CONTENT_TYPE, kind);
    headers.insert(ACCEPT_RANGES, HeaderValue::from_static("bytes"));
    let length = info.span.map_or(info.length, Span::length);
    headers.insert(CONTENT_LENGTH, length.into());
    if let Some(span) = info.span {
        if let Ok(value) = HeaderValue::try_from(span.content_range()) {
            headers.insert(CONTENT_RANGE, value);
        }
        *response.status_mut() = StatusCode::PARTIAL_CONTENT;
    }
    response
}

/// Sets the headers that all responses about a chunk have.
fn describe(headers: &mut HeaderMap, hash: Sha256, length: u64) {
    headers.insert(CHUNK_SIZE, length.into());
    for (name, text) in [
        (CHUNK_HASH, hash.to_string()),
        (ETAG, format!("\"{hash}\"")),
    ] {
        if let Ok(value) = HeaderValue::try_from(text) {
            headers.insert(name, value);
        }
    }
}
