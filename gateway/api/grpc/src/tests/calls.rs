//! What holds for all calls: tokens, metadata and the limits of messages.

use http::Request;
use http::header::CONTENT_TYPE;
use serde_json::{Value, json};
use tonic::Code;

use super::fixture::{TestServer, document, refusal};
use crate::call::SHORT_MESSAGE_LEN;
use crate::messages::{Job, JobList, JobRequest, SubmitJobRequest};
use crate::{ERROR_CODE, is_call};

fn is(method: &str, target: &str, kind: &str) -> bool {
    let request = Request::builder().method(method).uri(target);
    is_call(&request.header(CONTENT_TYPE, kind).body(()).unwrap())
}

#[test]
fn no_request_of_s3_is_taken_for_a_call() {
    for kind in ["application/grpc", "application/grpc+proto"] {
        assert!(is("POST", "/cairn.v1.Chunks/PlanUpload", kind));
        assert!(!is("PUT", "/cairn.v1.Chunks/PlanUpload", kind));
        assert!(!is("POST", "/cairn.v1.Chunks/PlanUpload?uploads", kind));
        assert!(!is("POST", "/bucket/Key", kind));
        assert!(!is("POST", "/Folder/folder/key", kind));
        assert!(!is("POST", "/", kind));
    }
    assert!(!is(
        "POST",
        "/cairn.v1.Chunks/PlanUpload",
        "application/grpc-web"
    ));
    assert!(!is("POST", "/cairn.v1.Chunks/PlanUpload", "text/plain"));
}

#[tokio::test(start_paused = true)]
async fn a_call_without_a_bearer_token_has_no_counterpart() {
    let mut server = TestServer::answering([]).await;
    for value in ["", "Basic YTpi", "Bearer"] {
        server.authorization = value.to_owned();
        for method in ["Jobs/ListJobs", "Chunks/PlanUpload", "Changes/ListChanges"] {
            let status = server.status(method, &[()]).await;
            assert_eq!(status.code(), Code::Unauthenticated, "{method} {value}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_wrong_token_reaches_the_audit_log_as_a_request_that_changes_nothing() {
    let mut server = TestServer::answering([refusal(401, "InvalidToken")]).await;
    server.authorization = "Bearer wrong".to_owned();
    let status = server.status("Jobs/CancelJob", &[()]).await;
    assert_eq!(status.code(), Code::Unauthenticated);
    assert_eq!(status.metadata().get(ERROR_CODE).unwrap(), "InvalidToken");
    server.counterpart("GET /v1/jobs");
}

#[tokio::test(start_paused = true)]
async fn a_token_that_cannot_be_checked_now_is_not_called_wrong() {
    let server = TestServer::answering([document(json!({}))]).await;
    // The gateway forgets the user.
    tokio::time::sleep(std::time::Duration::from_secs(60)).await;
    server.gateway.metadata.set_down(true);
    let status = server.status("Jobs/ListJobs", &[()]).await;
    assert_eq!(status.code(), Code::Unavailable);
}

#[tokio::test(start_paused = true)]
async fn only_the_listed_metadata_becomes_headers() {
    let server = TestServer::answering([document(json!({"jobs": []}))]).await;
    let mut request = server.request("/cairn.v1.Jobs/ListJobs", &[()]);
    for name in [
        "cookie",
        "range",
        "traceparent",
        "x-amz-acl",
        "x-forwarded-for",
    ] {
        request.headers_mut().insert(name, 1.into());
    }
    server.send::<JobList>(request).await.only();
    let sent = server.counterpart("GET /v1/jobs");
    let mut names: Vec<&str> = sent.headers().keys().map(|name| name.as_str()).collect();
    names.sort_unstable();
    assert_eq!(names, ["authorization", "traceparent", "x-amz-acl"]);
}

#[tokio::test(start_paused = true)]
async fn a_unary_call_takes_exactly_one_message_of_limited_length() {
    let server = TestServer::answering([]).await;
    let named = |length| JobRequest {
        name: "x".repeat(length),
    };
    let long = server
        .status("Jobs/GetJob", &[named(SHORT_MESSAGE_LEN as usize)])
        .await;
    assert_eq!(long.code(), Code::ResourceExhausted);
    for (messages, why) in [
        (vec![], "has no message"),
        (vec![named(1), named(1)], "only one message"),
    ] {
        let status = server.status("Jobs/GetJob", &messages).await;
        assert_eq!(status.code(), Code::InvalidArgument);
        assert!(status.message().contains(why), "{status}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_method_about_a_job_has_its_route() {
    for (method, line) in [
        ("Jobs/GetJob", "GET /v1/jobs/a%2Fb"),
        ("Jobs/PauseJob", "POST /v1/jobs/a%2Fb/pause"),
        ("Jobs/ResumeJob", "POST /v1/jobs/a%2Fb/resume"),
        ("Jobs/CancelJob", "POST /v1/jobs/a%2Fb/cancel"),
    ] {
        let server = TestServer::answering([document(json!({"objects": 7}))]).await;
        let name = "a/b".to_owned();
        let job: Job = server.call(method, &[JobRequest { name }]).await.only();
        assert_eq!(job.objects, 7);
        server.counterpart(line);
    }
}

#[tokio::test(start_paused = true)]
async fn a_specification_is_passed_on_as_json_or_refused() {
    let server = TestServer::answering([refusal(409, "JobExists")]).await;
    for (text, code) in [("{", Code::InvalidArgument), ("[1]", Code::AlreadyExists)] {
        let asked = SubmitJobRequest {
            specification: text.to_owned(),
            ..Default::default()
        };
        assert_eq!(server.status("Jobs/SubmitJob", &[asked]).await.code(), code);
    }
    let sent: Value = serde_json::from_slice(server.counterpart("POST /v1/jobs").body()).unwrap();
    assert_eq!(sent["specification"], json!([1]));
    assert_eq!(sent["name"], Value::Null);
}
