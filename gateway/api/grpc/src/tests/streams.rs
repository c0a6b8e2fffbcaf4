//! Calls that answer with many messages: when they go on, and how they end.

use std::sync::atomic::Ordering;

use cairn_model::limits::GRPC_FRAME_LEN;
use http::Response;
use serde_json::json;
use tonic::Code;
use tonic_health::pb::HealthCheckResponse;
use tonic_health::pb::health_check_response::ServingStatus;

use super::fixture::{TestServer, body, document, refusal};
use crate::Body;
use crate::messages::{Change, Job, ReportPiece};

const WATCH_JOB: &str = "Jobs/WatchJob";

fn job(status: &str) -> Response<Body> {
    document(json!({"name": "copy", "status": status}))
}

#[tokio::test(start_paused = true)]
async fn a_watched_job_is_sent_when_it_changes_and_outlasts_a_passing_refusal() {
    let busy = refusal(429, "SlowDown");
    let server = TestServer::answering([job("running"), job("running"), busy, job("done")]).await;
    let watched = server.call::<Job>(WATCH_JOB, &[()]).await;
    let seen: Vec<String> = watched.messages.into_iter().map(|job| job.status).collect();
    assert_eq!(seen, ["running", "done"]);
    assert_eq!(watched.status.code(), Code::Ok);
}

#[tokio::test(start_paused = true)]
async fn a_watcher_that_loses_its_permission_loses_the_stream() {
    let server = TestServer::answering([job("running"), refusal(403, "AccessDenied")]).await;
    let status = server.status(WATCH_JOB, &[()]).await;
    assert_eq!(status.code(), Code::PermissionDenied);
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_stops_sends_watchers_elsewhere() {
    let server = TestServer::answering([job("running")]).await;
    server.host.is_stopping.store(true, Ordering::Relaxed);
    let status = server.status(WATCH_JOB, &[()]).await;
    assert_eq!(status.code(), Code::Unavailable);
}

#[tokio::test(start_paused = true)]
async fn a_stream_of_changes_never_ends_as_a_success() {
    let server = TestServer::answering([Response::new(body("id: 1\n\nid: 2"))]).await;
    let watched = server.call::<Change>("Changes/WatchChanges", &[()]).await;
    assert_eq!(watched.messages.len(), 1, "half an event is not sent");
    assert_eq!(watched.status.code(), Code::Unavailable);
}

#[tokio::test(start_paused = true)]
async fn a_long_report_is_cut_into_frames() {
    let frame = GRPC_FRAME_LEN as usize;
    let server = TestServer::answering([Response::new(body(vec![7; frame + 1]))]).await;
    let read = server
        .call::<ReportPiece>("Jobs/ReadJobFailures", &[()])
        .await;
    let lengths: Vec<usize> = read.messages.iter().map(|piece| piece.data.len()).collect();
    assert_eq!(lengths, [frame, 1]);
}

#[tokio::test(start_paused = true)]
async fn health_follows_the_readiness_of_the_gateway_and_passes_no_token_on() {
    let server = TestServer::answering([document(json!({})), refusal(503, "NotReady")]).await;
    for expected in [ServingStatus::Serving, ServingStatus::NotServing] {
        let request = server.request("/grpc.health.v1.Health/Check", &[()]);
        let health: HealthCheckResponse = server.send(request).await.only();
        assert_eq!(health.status(), expected);
        assert!(server.counterpart("GET /health/ready").headers().is_empty());
    }
}
