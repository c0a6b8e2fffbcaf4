//! The service `cairn.v1.Chunks`.

use cairn_model::limits::GRPC_FRAME_LEN;
use http::Response;
use http::response::Builder;
use serde_json::json;
use tonic::Code;

use super::fixture::{TestServer, body, document};
use crate::messages::{
    Chunk, ChunkFrame, ConfirmUploadRequest, ConfirmedUpload, DownloadChunkRequest, StoredChunk,
    UploadChunkRequest,
};

const UPLOAD: &str = "Chunks/UploadChunk";
const DOWNLOAD: &str = "Chunks/DownloadChunk";

fn chunk() -> Chunk {
    Chunk {
        sha256: "0a".to_owned(),
        length: 4,
    }
}

fn about_chunk() -> Builder {
    Response::builder()
        .header("x-chunk-hash", "0a")
        .header("x-chunk-size", 4)
}

fn frame(chunk: Option<Chunk>, data: &str) -> UploadChunkRequest {
    let data = data.to_owned().into();
    UploadChunkRequest { chunk, data }
}

#[tokio::test(start_paused = true)]
async fn the_frames_of_an_upload_become_one_body() {
    let stored = cairn_service::chunks::StoredChunk {
        is_new: true,
        durable: 5,
        needed: 4,
        total: 6,
    };
    let response = about_chunk().extension(stored).body(body("")).unwrap();
    let server = TestServer::answering([response]).await;
    let frames = [frame(Some(chunk()), "ab"), frame(None, "cd")];
    let stored: StoredChunk = server.call(UPLOAD, &frames).await.only();
    let expected = StoredChunk {
        chunk: Some(chunk()),
        created: true,
        durable_shards: 5,
        needed_shards: 4,
        total_shards: 6,
    };
    assert_eq!(stored, expected);
    let sent = server.counterpart("PUT /cas/chunks/0a");
    assert_eq!(sent.body(), "abcd");
    assert_eq!(sent.headers()["content-length"], "4");
}

#[tokio::test(start_paused = true)]
async fn the_client_learns_which_rule_its_frames_break() {
    let server = TestServer::answering([]).await;
    let first = || frame(Some(chunk()), "a");
    let long = |length: u64| frame(None, &"x".repeat(length as usize));
    for (frames, why) in [
        ([long(1), first()], "must name the chunk"),
        ([first(), first()], "Only the first"),
        ([first(), long(GRPC_FRAME_LEN + 1)], "A frame has at most"),
        ([first(), long(2 * GRPC_FRAME_LEN)], "A frame has at most"),
    ] {
        let status = server.status(UPLOAD, &frames).await;
        assert!(status.message().contains(why), "{status}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_number_that_an_answer_lacks_is_not_taken_for_zero() {
    let incomplete = || about_chunk().body(body("abcd")).unwrap();
    let server = TestServer::answering([incomplete(), incomplete()]).await;
    let uploaded = server.status(UPLOAD, &[frame(Some(chunk()), "abcd")]).await;
    assert_eq!(uploaded.code(), Code::Internal);
    assert_eq!(server.status(DOWNLOAD, &[()]).await.code(), Code::Internal);
}

#[tokio::test(start_paused = true)]
async fn offset_and_length_become_a_range() {
    for (offset, length, range) in [
        (0, 0, ""),
        (2, 0, "bytes=2-"),
        (0, 2, "bytes=0-1"),
        (2, u64::MAX, "bytes=2-18446744073709551615"),
    ] {
        let response = about_chunk().status(206).header("content-length", 2);
        let server = TestServer::answering([response.body(body("cd")).unwrap()]).await;
        let asked = DownloadChunkRequest {
            sha256: chunk().sha256,
            offset,
            length,
        };
        let frame: ChunkFrame = server.call(DOWNLOAD, &[asked]).await.only();
        assert_eq!(frame.offset, offset);
        assert_eq!(frame.data, "cd");
        let sent = server.counterpart("GET /cas/chunks/0a");
        assert_eq!(crate::counterpart::header(sent.headers(), "range"), range);
    }
}

#[tokio::test(start_paused = true)]
async fn a_confirmation_carries_its_condition_and_returns_version_and_position() {
    let mut response = document(json!({"etag": "e", "size": 4}));
    response.headers_mut().insert("x-amz-version-id", 7.into());
    response.headers_mut().insert("x-cairn-position", 8.into());
    let server = TestServer::answering([response]).await;
    let asked = ConfirmUploadRequest {
        bucket: "photos".to_owned(),
        key: "a/b c".to_owned(),
        chunks: vec![chunk()],
        if_none_match: "*".to_owned(),
        ..Default::default()
    };
    let made: ConfirmedUpload = server.call("Chunks/ConfirmUpload", &[asked]).await.only();
    assert_eq!([made.etag, made.version_id, made.position], ["e", "7", "8"]);
    let sent = server.counterpart("POST /cas/objects/photos/a/b%20c");
    assert_eq!(sent.headers()["if-none-match"], "*");
    assert!(!sent.headers().contains_key("if-match"));
}
