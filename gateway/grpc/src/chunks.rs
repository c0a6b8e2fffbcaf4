//! The service `cairn.v1.Chunks`.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use cairn_model::limits::{self, GRPC_FRAME_LEN};
use futures_util::{StreamExt as _, stream};
use http::{HeaderMap, Method, StatusCode};
use http_body::Frame;
use http_body_util::StreamBody;
use serde_json::json;
use tonic::Status;

use crate::call::{Call, SHORT};
use crate::counterpart::{Counterpart, header};
use crate::frames::Frames;
use crate::messages::{
    Chunk, ConfirmUploadRequest, ConfirmedUpload, DescribeChunkRequest, DownloadChunkRequest,
    DownloadPlan, PlanDownloadRequest, PlanUploadRequest, StoredChunk, UploadChunkRequest,
    UploadPlan,
};
use crate::reply::{self, Reply};
use crate::{Body, CHUNK_SHARDS, documents, refusal};

pub(crate) const SERVICE: &str = "cairn.v1.Chunks";

const CHUNKS: &str = "/cas/chunks";
const OBJECTS: &str = "/cas/objects";

pub(crate) async fn answer(mut call: Call, method: &str) -> Reply {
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

async fn plan_upload(mut call: Call) -> Reply {
    let mut asked: PlanUploadRequest = call.message(limits::CAS_MISSING_LEN_MAX).await?;
    // One more than the limit is enough for the refusal.
    asked.chunks.truncate(limits::CAS_MISSING_MAX + 1);
    let request =
        Counterpart::new(Method::POST, "/cas/missing").json(&json!({ "chunks": asked.chunks }));
    drop(asked);
    reply::document::<UploadPlan>(call.sender.send(request).await?).await
}

async fn upload(call: Call) -> Reply {
    // The first message also names the chunk.
    let (sender, mut messages) = call.messages::<UploadChunkRequest>(GRPC_FRAME_LEN + SHORT);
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
    let request = Counterpart::new(Method::PUT, CHUNKS).segment(&chunk.sha256);
    let request = request.body(chunk.length, Body::new(StreamBody::new(frames)));
    let response = sender.send(request).await;
    let response = response.map_err(|refused| cause.get().cloned().unwrap_or(refused))?;
    let headers = response.headers();
    let stored = StoredChunk {
        chunk: Some(chunk_of(headers)),
        created: response.status() == StatusCode::CREATED,
        durable_shards: shards(headers, "durable="),
        needed_shards: shards(headers, "needed="),
        total_shards: shards(headers, "total="),
    };
    Ok(reply::one(headers, stored))
}

fn data_of(message: UploadChunkRequest) -> Result<Bytes, Status> {
    if message.chunk.is_some() {
        return Err(refusal::invalid("Only the first message names the chunk."));
    }
    if message.data.len() as u64 > GRPC_FRAME_LEN {
        Err(frame_too_long())
    } else {
        Ok(message.data)
    }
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

fn shards(headers: &HeaderMap, name: &str) -> u32 {
    let mut counts = header(headers, CHUNK_SHARDS).split(", ");
    counts
        .find_map(|count| count.strip_prefix(name)?.parse().ok())
        .unwrap_or_default()
}

fn chunk_of(headers: &HeaderMap) -> Chunk {
    Chunk {
        sha256: header(headers, "x-chunk-hash").to_owned(),
        length: header(headers, "x-chunk-size").parse().unwrap_or_default(),
    }
}

async fn confirm_upload(mut call: Call) -> Reply {
    let request = confirmation(call.message(limits::CAS_OBJECT_LEN_MAX).await?);
    let (headers, mut confirmed) =
        documents::read::<ConfirmedUpload>(call.sender.send(request).await?).await?;
    confirmed.version_id = header(&headers, "x-amz-version-id").to_owned();
    confirmed.position = header(&headers, "x-cairn-position").to_owned();
    Ok(reply::one(&headers, confirmed))
}

fn confirmation(asked: ConfirmUploadRequest) -> Counterpart {
    // One more than the limit is enough for the refusal.
    let chunks = asked.chunks.iter().take(limits::CAS_OBJECT_CHUNKS_MAX + 1);
    let chunks: Vec<_> = chunks
        .map(|chunk| json!({ "sha256": chunk.sha256, "length": chunk.length }))
        .collect();
    let content_type = Some(asked.content_type).filter(|kind| !kind.is_empty());
    Counterpart::new(Method::POST, OBJECTS)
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

async fn plan_download(mut call: Call) -> Reply {
    let asked: PlanDownloadRequest = call.message(SHORT).await?;
    let request = Counterpart::new(Method::GET, OBJECTS)
        .segment(&asked.bucket)
        .key(&asked.key)
        .parameter("versionId", &asked.version_id)
        .parameter("offset", &asked.offset)
        .parameter("limit", &asked.limit)
        .header(cairn_s3::as_of::AS_OF, &asked.as_of);
    reply::document::<DownloadPlan>(call.sender.send(request).await?).await
}

async fn download(mut call: Call) -> Reply {
    let asked: DownloadChunkRequest = call.message(SHORT).await?;
    let range = match (asked.offset, asked.length) {
        (0, 0) => String::new(),
        (offset, 0) => format!("bytes={offset}-"),
        (offset, length) => format!("bytes={offset}-{}", offset.saturating_add(length - 1)),
    };
    let request = Counterpart::new(Method::GET, CHUNKS)
        .segment(&asked.sha256)
        .header("range", &range);
    let (parts, source) = call.sender.send(request).await?.into_parts();
    let length: u64 = header(&parts.headers, "content-length")
        .parse()
        .unwrap_or_default();
    let start = if parts.status == StatusCode::PARTIAL_CONTENT {
        asked.offset
    } else {
        0
    };
    let frames = Frames::new(
        source,
        start..start + length,
        chunk_of(&parts.headers).length,
    );
    Ok(reply::framed(&parts.headers, Body::new(frames)))
}

async fn describe(mut call: Call) -> Reply {
    let asked: DescribeChunkRequest = call.message(SHORT).await?;
    let request = Counterpart::new(Method::HEAD, CHUNKS).segment(&asked.sha256);
    let response = call.sender.send(request).await?;
    Ok(reply::one(response.headers(), chunk_of(response.headers())))
}
