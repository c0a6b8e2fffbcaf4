//! The service `cairn.v1.Chunks`.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use cairn_model::limits::{self, GRPC_FRAME_LEN};
use futures_util::{StreamExt as _, stream};
use http::{HeaderMap, Method, Response, StatusCode};
use http_body::Frame;
use http_body_util::StreamBody;
use serde_json::json;
use tonic::Status;

use crate::call::{IncomingCall, SHORT_MESSAGE_LEN};
use crate::counterpart::{CounterpartRequest, header, number};
use crate::frames::ChunkFrames;
use crate::messages::{
    Chunk, ConfirmUploadRequest, ConfirmedUpload, DescribeChunkRequest, DownloadChunkRequest,
    DownloadPlan, PlanDownloadRequest, PlanUploadRequest, StoredChunk, UploadChunkRequest,
    UploadPlan,
};
use crate::reply::{self, CallReply};
use crate::{Body, documents, refusal};

pub(crate) const SERVICE: &str = "cairn.v1.Chunks";

const CHUNKS: &str = "/cas/chunks";
const OBJECTS: &str = "/cas/objects";

pub(crate) async fn answer(mut call: IncomingCall, method: &str) -> CallReply {
    call.authenticate(CHUNKS).await?;
    match method {
        "PlanUpload" => plan_upload(call).await,
        "UploadChunk" => upload(call).await,
        "ConfirmUpload" => confirm_upload(call).await,
        "PlanDownload" => plan_download(call).await,
        "DownloadChunk" => download(call).await,
        "DescribeChunk" => describe(call).await,
        _ => Err(refusal::unknown(method)),
    }
}

async fn plan_upload(mut call: IncomingCall) -> CallReply {
    let mut asked: PlanUploadRequest = call.message(limits::CAS_MISSING_LEN_MAX).await?;
    // One more than the limit is enough for the refusal.
    asked.chunks.truncate(limits::CAS_MISSING_MAX + 1);
    let request = CounterpartRequest::new(Method::POST, "/cas/missing")
        .json(&json!({ "chunks": asked.chunks }));
    // The list is not kept twice while the counterpart runs.
    drop(asked);
    reply::document::<UploadPlan>(call.sender.send(request).await?).await
}

async fn upload(call: IncomingCall) -> CallReply {
    let sender = call.sender.clone();
    // The first message also names the chunk.
    let mut messages = call.messages::<UploadChunkRequest>(GRPC_FRAME_LEN + SHORT_MESSAGE_LEN);
    let mut first = messages
        .message()
        .await
        .map_err(of_decoder)?
        .unwrap_or_default();
    let chunk = first.chunk.take();
    let chunk = chunk.ok_or_else(|| refusal::invalid("The first message must name the chunk."))?;
    // The counterpart only learns that its body has broken off. The client is told why.
    let cause = Arc::new(OnceLock::new());
    let noted = Arc::clone(&cause);
    let frames = stream::iter([Ok(first)])
        .chain(messages)
        .map(move |message| {
            let data = message.map_err(of_decoder).and_then(data_of);
            data.map(Frame::data)
                .map_err(|refused| noted.get_or_init(|| refused).clone())
        });
    let request = CounterpartRequest::new(Method::PUT, CHUNKS).segment(&chunk.sha256);
    let request = request.body(chunk.length, Body::new(StreamBody::new(frames)));
    let response = sender.send(request).await;
    let response = response.map_err(|refused| cause.get().cloned().unwrap_or(refused))?;
    Ok(reply::one(response.headers(), stored_chunk(&response)?))
}

fn stored_chunk(response: &Response<Body>) -> Result<StoredChunk, Status> {
    let stored: Option<&cairn_service::chunks::StoredChunk> = response.extensions().get();
    let stored =
        stored.ok_or_else(|| Status::internal("An answer lacks the numbers of shards."))?;
    let count = |shards: usize| u32::try_from(shards).unwrap_or(u32::MAX);
    Ok(StoredChunk {
        chunk: Some(chunk_of(response.headers())?),
        created: stored.is_new,
        durable_shards: count(stored.durable),
        needed_shards: count(stored.needed),
        total_shards: count(stored.total),
    })
}

fn data_of(message: UploadChunkRequest) -> Result<Bytes, Status> {
    if message.chunk.is_some() {
        return Err(refusal::invalid("Only the first message names the chunk."));
    }
    if message.data.len() as u64 > GRPC_FRAME_LEN {
        return Err(frame_too_long());
    }
    Ok(message.data)
}

/// Gives the refusal of a long message by tonic the form of the other refusals.
fn of_decoder(refused: Status) -> Status {
    match refused.code() {
        tonic::Code::OutOfRange => frame_too_long(),
        _ => refused,
    }
}

fn frame_too_long() -> Status {
    refusal::too_long(&format!("A frame has at most {GRPC_FRAME_LEN} bytes."))
}

fn chunk_of(headers: &HeaderMap) -> Result<Chunk, Status> {
    Ok(Chunk {
        sha256: header(headers, "x-chunk-hash").to_owned(),
        length: number(headers, "x-chunk-size")?,
    })
}

async fn confirm_upload(mut call: IncomingCall) -> CallReply {
    let request = confirmation(call.message(limits::CAS_OBJECT_LEN_MAX).await?);
    let (parts, body) = call.sender.send(request).await?.into_parts();
    let mut confirmed: ConfirmedUpload = documents::read(body).await?;
    confirmed.version_id = header(&parts.headers, "x-amz-version-id").to_owned();
    confirmed.position = header(&parts.headers, "x-cairn-position").to_owned();
    Ok(reply::one(&parts.headers, confirmed))
}

fn confirmation(asked: ConfirmUploadRequest) -> CounterpartRequest {
    // One more than the limit is enough for the refusal.
    let chunks = asked.chunks.iter().take(limits::CAS_OBJECT_CHUNKS_MAX + 1);
    let chunks: Vec<_> = chunks
        .map(|chunk| json!({ "sha256": chunk.sha256, "length": chunk.length }))
        .collect();
    let content_type = (!asked.content_type.is_empty()).then_some(asked.content_type);
    CounterpartRequest::new(Method::POST, OBJECTS)
        .segment(&asked.bucket)
        .key(&asked.key)
        .parameter("uploadId", &asked.upload_id)
        .parameter("partNumber", &asked.part_number)
        .header("if-match", &asked.if_match)
        .header("if-none-match", &asked.if_none_match)
        .json(
            &json!({ "chunks": chunks, "content_type": content_type, "metadata": asked.metadata }),
        )
}

async fn plan_download(mut call: IncomingCall) -> CallReply {
    let asked: PlanDownloadRequest = call.message(SHORT_MESSAGE_LEN).await?;
    let request = CounterpartRequest::new(Method::GET, OBJECTS)
        .segment(&asked.bucket)
        .key(&asked.key)
        .parameter("versionId", &asked.version_id)
        .parameter("offset", &asked.offset)
        .parameter("limit", &asked.limit)
        .header(cairn_s3::as_of::AS_OF, &asked.as_of);
    reply::document::<DownloadPlan>(call.sender.send(request).await?).await
}

/// Returns the header `Range`, which is empty for a whole chunk. The length 0 means the rest of the chunk.
fn range_of(asked: &DownloadChunkRequest) -> String {
    let first = asked.offset;
    if asked.length != 0 {
        let last = first.saturating_add(asked.length - 1);
        format!("bytes={first}-{last}")
    } else if first != 0 {
        format!("bytes={first}-")
    } else {
        String::new()
    }
}

async fn download(mut call: IncomingCall) -> CallReply {
    let asked: DownloadChunkRequest = call.message(SHORT_MESSAGE_LEN).await?;
    let request = CounterpartRequest::new(Method::GET, CHUNKS)
        .segment(&asked.sha256)
        .header("range", &range_of(&asked));
    let (parts, source) = call.sender.send(request).await?.into_parts();
    let length = number(&parts.headers, "content-length")?;
    let chunk = chunk_of(&parts.headers)?;
    let start = if parts.status == StatusCode::PARTIAL_CONTENT {
        asked.offset
    } else {
        0
    };
    let frames = ChunkFrames::new(source, start..start + length, chunk.length);
    Ok(reply::framed(&parts.headers, Body::new(frames)))
}

async fn describe(mut call: IncomingCall) -> CallReply {
    let asked: DescribeChunkRequest = call.message(SHORT_MESSAGE_LEN).await?;
    let request = CounterpartRequest::new(Method::HEAD, CHUNKS).segment(&asked.sha256);
    let response = call.sender.send(request).await?;
    let chunk = chunk_of(response.headers())?;
    Ok(reply::one(response.headers(), chunk))
}
