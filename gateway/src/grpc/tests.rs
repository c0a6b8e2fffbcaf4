//! What gRPC does when disks fail, time passes or the gateway stops. `clients/tests` has the cases of real clients.

use std::time::Duration;

use bytes::Bytes;
use cairn_grpc::messages::{
    Change, Chunk, ListChangesRequest, ListJobsRequest, PlanUploadRequest, StoredChunk,
    UploadChunkRequest, WatchChangesRequest,
};
use cairn_model::limits;
use futures_util::{StreamExt as _, stream};
use http::{HeaderMap, Method, Version};
use http_body::Frame;
use http_body_util::BodyExt as _;
use prost::Message;
use serde_json::Value;
use sha2::Digest as _;

use super::*;
use crate::fakes::{DiskFault, Site, pattern};
use crate::tuning;

const OK: &str = "0";
const INVALID_ARGUMENT: &str = "3";
const DEADLINE_EXCEEDED: &str = "4";
const PERMISSION_DENIED: &str = "7";
const RESOURCE_EXHAUSTED: &str = "8";
const UNIMPLEMENTED: &str = "12";
const UNAVAILABLE: &str = "14";
const UNAUTHENTICATED: &str = "16";

const PLAN_UPLOAD: &str = "/cairn.v1.Chunks/PlanUpload";
const UPLOAD: &str = "/cairn.v1.Chunks/UploadChunk";
const WATCH_HEALTH: &str = "/grpc.health.v1.Health/Watch";

async fn token(site: &Site, document: &'static str) -> String {
    let got = site.call(Method::POST, "/cas/token", document).await;
    let answer: Value = serde_json::from_slice(&got.body).unwrap();
    format!("Bearer {}", answer["token"].as_str().unwrap())
}

fn framed(message: &impl Message) -> Bytes {
    let length = u32::try_from(message.encoded_len()).unwrap();
    [&[0][..], &length.to_be_bytes(), &message.encode_to_vec()]
        .concat()
        .into()
}

/// Returns a body that sends these bytes and never ends.
fn endless(bytes: Bytes) -> Body {
    Body::from_stream(stream::iter([Ok::<_, std::io::Error>(bytes)]).chain(stream::pending()))
}

fn request(path: &str, token: &str, body: impl Into<Body>) -> Request<Body> {
    let request = Request::post(path)
        .version(Version::HTTP_2)
        .header("authorization", token);
    request
        .header("content-type", "application/grpc")
        .body(body.into())
        .unwrap()
}

/// Returns the messages of a response, and its headers with its trailers.
async fn outcome<M: Message + Default>(response: Response<Body>) -> (Vec<M>, HeaderMap) {
    let (mut parts, body) = response.into_parts();
    let body = body.collect().await.unwrap();
    parts
        .headers
        .extend(body.trailers().cloned().unwrap_or_default());
    let (mut rest, mut messages) = (body.to_bytes(), Vec::new());
    while !rest.is_empty() {
        let length = u32::from_be_bytes(rest.split_to(5)[1..].try_into().unwrap());
        messages.push(M::decode(rest.split_to(length as usize)).unwrap());
    }
    (messages, parts.headers)
}

async fn status(site: &Site, request: Request<Body>) -> HeaderValue {
    let (_, headers) = outcome::<()>(site.gateway.respond(request).await).await;
    headers["grpc-status"].clone()
}

/// Waits for a future while the time of the gateway passes.
async fn in_time<T>(site: &Site, future: impl Future<Output = T>) -> T {
    let passing = async {
        for _ in 0..300 {
            for _ in 0..50 {
                tokio::task::yield_now().await;
            }
            site.clock.advance(Duration::from_secs(1));
        }
    };
    tokio::select! {
        outcome = future => outcome,
        () = passing => panic!("it took five minutes"),
    }
}

fn upload(data: Bytes) -> Bytes {
    let chunk = Chunk {
        sha256: hex::encode(sha2::Sha256::digest(&data)),
        length: data.len() as u64,
    };
    framed(&UploadChunkRequest {
        chunk: Some(chunk),
        data,
    })
}

#[tokio::test]
async fn the_answer_to_an_upload_counts_only_the_durable_shards() {
    let site = Site::new(4, 2);
    let token = token(&site, "").await;
    site.disks.fault(3, DiskFault::Away);
    for created in [true, false] {
        let body = upload(pattern(200_000).into());
        let response = site.gateway.respond(request(UPLOAD, &token, body)).await;
        let (stored, _) = outcome::<StoredChunk>(response).await;
        let [stored] = stored.as_slice() else {
            panic!("{stored:?}")
        };
        assert_eq!(stored.created, created);
        assert_eq!(
            (
                stored.durable_shards,
                stored.needed_shards,
                stored.total_shards
            ),
            (5, 4, 6)
        );
        assert_eq!(site.disks.sealed().len(), 5);
    }
}

#[tokio::test]
async fn a_token_opens_only_the_services_of_its_scopes() {
    let site = Site::new(1, 0).with_bucket().await;
    let bucket = "bucket".to_owned();
    let calls = [
        (PLAN_UPLOAD, framed(&PlanUploadRequest::default())),
        (
            "/cairn.v1.Changes/ListChanges",
            framed(&ListChangesRequest {
                bucket,
                ..Default::default()
            }),
        ),
        ("/cairn.v1.Jobs/ListJobs", framed(&ListJobsRequest {})),
    ];
    for (document, opened) in [
        ("", 0),
        (r#"{"scopes":["changes"]}"#, 1),
        (r#"{"scopes":["jobs"]}"#, 2),
    ] {
        let token = token(&site, document).await;
        for (number, (path, message)) in calls.iter().enumerate() {
            let expected = if number == opened {
                OK
            } else {
                PERMISSION_DENIED
            };
            let got = status(&site, request(path, &token, message.clone())).await;
            assert_eq!(got, expected, "{document} {path}");
        }
    }
}

#[tokio::test]
async fn a_call_is_refused_before_its_message_has_arrived() {
    let site = Site::new(1, 0);
    let token = token(&site, "").await;
    let huge = || endless(Bytes::from_static(&[0, 0x7f, 0, 0, 0]));
    for path in [PLAN_UPLOAD, UPLOAD] {
        assert_eq!(
            status(&site, request(path, "Bearer x", huge())).await,
            UNAUTHENTICATED
        );
        assert_eq!(
            status(&site, request(path, &token, huge())).await,
            RESOURCE_EXHAUSTED
        );
    }
    let two = [framed(&()), framed(&())].concat().into();
    assert_eq!(
        status(&site, request(PLAN_UPLOAD, &token, endless(two))).await,
        INVALID_ARGUMENT
    );
}

#[tokio::test]
async fn a_client_that_falls_silent_loses_its_call() {
    let site = Site::new(1, 0);
    let token = token(&site, "").await;
    for path in [PLAN_UPLOAD, UPLOAD, WATCH_HEALTH] {
        let silent = request(path, &token, endless(Bytes::from_static(&[0, 0])));
        assert_eq!(
            in_time(&site, status(&site, silent)).await,
            DEADLINE_EXCEEDED,
            "{path}"
        );
    }
    let path = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo";
    let silent = request(path, "", endless(Bytes::new()));
    assert_eq!(in_time(&site, status(&site, silent)).await, OK);
    assert!(site.disks.sealed().is_empty());
}

#[tokio::test]
async fn a_stream_of_changes_ends_after_its_token() {
    let site = Site::new(1, 0).with_bucket().await;
    let token = token(&site, r#"{"scopes":["changes"],"expires_in":100}"#).await;
    let asked = WatchChangesRequest {
        bucket: "bucket".to_owned(),
        ..Default::default()
    };
    let begun = site.gateway.inner.clock.monotonic();
    let response = site
        .gateway
        .respond(request(
            "/cairn.v1.Changes/WatchChanges",
            &token,
            framed(&asked),
        ))
        .await;
    let (changes, headers) = in_time(&site, outcome::<Change>(response)).await;
    assert_eq!(headers["grpc-status"], UNAVAILABLE);
    assert_eq!(changes[0].event, "BucketCreated");
    assert_eq!(changes.last().unwrap().event, "Position");
    let late = site.gateway.inner.clock.monotonic() - begun - Duration::from_secs(100);
    assert!(
        late <= tuning::PERMISSION_AGE + tuning::STREAM_SILENCE,
        "{late:?}"
    );
}

#[tokio::test]
async fn a_watcher_of_health_learns_that_the_gateway_stops() {
    let site = Site::new(1, 0);
    let mut response = site
        .gateway
        .respond(request(WATCH_HEALTH, "", framed(&())))
        .await;
    let first = in_time(&site, response.body_mut().frame()).await;
    // The only field of the message is 1 for SERVING and 2 for NOT_SERVING.
    assert_eq!(
        first.unwrap().map(Frame::into_data).unwrap().unwrap(),
        framed(&1_u32)
    );
    site.gateway
        .inner
        .is_stopping
        .store(true, Ordering::Relaxed);
    let (statuses, headers) = in_time(&site, outcome::<u32>(response)).await;
    assert_eq!(statuses, [2]);
    assert_eq!(headers["grpc-status"], UNAVAILABLE);
}

#[tokio::test]
async fn streams_without_a_token_are_limited() {
    let site = Site::new(1, 0);
    let watch = || site.gateway.respond(request(WATCH_HEALTH, "", framed(&())));
    let mut open = Vec::new();
    for _ in 0..limits::GRPC_ANONYMOUS_STREAMS_MAX {
        open.push(watch().await);
    }
    assert!(
        open.iter()
            .all(|one| !one.headers().contains_key("grpc-status"))
    );
    assert_eq!(watch().await.headers()["grpc-status"], UNAVAILABLE);
    open.pop();
    assert!(!watch().await.headers().contains_key("grpc-status"));
}

#[tokio::test]
async fn what_the_server_does_not_speak_is_unimplemented() {
    let site = Site::new(1, 0);
    let token = token(&site, "").await;
    let plain = |path| request(path, &token, framed(&()));
    for path in [
        "/cairn.v1.Chunks/Nothing",
        "/cairn.v2.Chunks/PlanUpload",
        "/grpc.health.v1.Health/Nothing",
    ] {
        assert_eq!(status(&site, plain(path)).await, UNIMPLEMENTED, "{path}");
    }
    for (name, value) in [
        ("grpc-encoding", "gzip"),
        ("content-type", "application/grpc+json"),
    ] {
        let mut other = plain(PLAN_UPLOAD);
        other
            .headers_mut()
            .insert(name, HeaderValue::from_static(value));
        assert_eq!(status(&site, other).await, UNIMPLEMENTED, "{value}");
    }
    let mut old = plain(PLAN_UPLOAD);
    *old.version_mut() = Version::HTTP_11;
    assert_eq!(status(&site, old).await, UNIMPLEMENTED);
}
