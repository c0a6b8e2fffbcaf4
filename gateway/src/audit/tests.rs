//! The lines of the audit log for the requests of a whole gateway, and a file that fails.

mod objects;
mod reads;
mod secrets;
mod stage;
mod targets;

use std::io;

use cairn_requests::trail::Trail;
use cairn_s3::Hosts;
use http::{Method, Request, StatusCode};
use serde_json::Value;

use super::*;
use crate::fakes::{HandClock, Site};
use crate::request_log::Asked;

/// A file in memory, which can fail.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lines(Arc<Mutex<(String, bool)>>);

impl Write for Lines {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut file = self.0.lock().unwrap();
        if file.1 {
            return Err(io::Error::other("no room"));
        }
        file.0.push_str(std::str::from_utf8(bytes).unwrap());
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Lines {
    fn fail(&self, fails: bool) {
        self.0.lock().unwrap().1 = fails;
    }

    /// Returns the text so far and removes it.
    fn take(&self) -> String {
        std::mem::take(&mut self.0.lock().unwrap().0)
    }
}

pub(crate) fn parse(text: &str) -> Vec<Value> {
    let lines = text.lines();
    lines
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

async fn audited() -> (Site, Lines) {
    let (site, lines) = (Site::new(1, 0), Lines::default());
    site.gateway.audit_to(lines.clone());
    (site, lines)
}

pub(crate) async fn written(site: &Site, lines: &Lines) -> String {
    site.gateway.finish_audit_log().await;
    lines.take()
}

#[tokio::test]
async fn administrative_changes_have_a_line_and_other_requests_have_none() {
    let (site, lines) = audited().await;
    let site = site.with_bucket().await;
    for (method, target) in [
        (Method::PUT, "/bucket/key"),
        (Method::GET, "/bucket/key"),
        (Method::GET, "/bucket?acl"),
        (Method::DELETE, "/bucket/key"),
        (Method::DELETE, "/bucket?cors"),
    ] {
        assert!(site.call(method, target, "").await.status.is_success());
    }
    let carol = r#"{"id":"carol","access_key":"carolkey","secret_key":"carolsecret"}"#;
    let added = site.call_as("root", Method::POST, "/v1/users", &[], carol);
    assert_eq!(added.await.status, 200);
    let text = written(&site, &lines).await;
    let events = parse(&text);
    let operations: Vec<&str> = events
        .iter()
        .map(|event| event["operation"].as_str().unwrap())
        .collect();
    let expected = ["CreateBucket", "DeleteBucketCors", "POST /v1/users"];
    assert_eq!(operations, expected, "{text}");
    let created = &events[0];
    for (field, expected) in [
        ("event", "change"),
        ("account", "000000000002"),
        ("account_name", "alice"),
        ("identity", "arn:aws:iam::000000000002:root"),
        ("access_key", "alicekey"),
        ("bucket", "bucket"),
    ] {
        assert_eq!(created[field], expected, "{created}");
    }
    assert_eq!(created["status"], 200);
    assert!(created["request_id"].is_string() && created["time"].is_string());
    assert!(!text.contains("carolsecret"), "{text}");
}

#[tokio::test]
async fn refused_requests_have_a_line_with_the_reason_and_without_secrets() {
    let (site, lines) = audited().await;
    let site = site.with_bucket().await;
    written(&site, &lines).await;
    let target = "/bucket/key?versionId=null";
    let denied = site.call_as("bob", Method::GET, target, &[], "").await;
    assert_eq!(denied.status, 403);
    let mut signer = site.signer("alice");
    signer.secret_key = "another-secret".to_owned();
    let forged = signer.sign(&Method::DELETE, "/bucket", &[], b"");
    let signature = forged.headers()["authorization"].to_str().unwrap();
    let signature = signature.rsplit('=').next().unwrap().to_owned();
    assert_eq!(site.send(forged, "".into()).await.status, 403);
    signer.access_key = "secret-key-in-the-wrong-place".to_owned();
    let mistaken = signer.sign(&Method::GET, "/", &[], b"");
    assert_eq!(site.send(mistaken, "".into()).await.status, 403);
    let text = written(&site, &lines).await;
    let events = parse(&text);
    let [denied, forged, mistaken] = &events[..] else {
        panic!("{text}");
    };
    let fields = ["operation", "error", "access_key", "key", "version"];
    let of = |event: &Value| fields.map(|name| event[name].as_str().unwrap_or("-").to_owned());
    let expected = ["GetObject", "AccessDenied", "bobkey", "key", "null"];
    assert_eq!(of(denied), expected);
    assert!(denied["reason"].is_string(), "{denied}");
    let expected = [
        "DeleteBucket",
        "SignatureDoesNotMatch",
        "alicekey",
        "-",
        "-",
    ];
    assert_eq!(of(forged), expected);
    assert_eq!(forged["account"], Value::Null, "nobody was verified");
    let expected = ["ListBuckets", "InvalidAccessKeyId", "secr...", "-", "-"];
    assert_eq!(of(mistaken), expected);
    assert!(!text.contains(&signature), "{text}");
}

#[tokio::test]
async fn repeated_refusals_share_a_line() {
    let (site, lines) = audited().await;
    for number in 0..20 {
        let target = format!("/bucket-{number}/key");
        let request = Request::get(target).header("host", "s3.test");
        let request = request.body(bytes::Bytes::new()).unwrap();
        site.send(request, "".into()).await;
        let forged = Request::get("/").header("host", "s3.test");
        let forged = forged.body(bytes::Bytes::new()).unwrap();
        assert_eq!(site.send(forged, "".into()).await.status, 403);
    }
    let events = parse(&written(&site, &lines).await);
    assert_eq!(events.len(), 2, "{events:?}");
    assert_eq!(events[0]["event"], "refusal");
    assert_eq!(events[1]["event"], "repeated");
    assert_eq!(events[1]["count"], 19);
}

#[tokio::test]
async fn iam_sts_and_websites_are_logged_like_other_requests() {
    let (site, lines) = audited().await;
    for _ in 0..20 {
        let unsigned = Request::get("/?Action=GetCallerIdentity").header("host", "s3.test");
        let unsigned = unsigned.body(bytes::Bytes::new()).unwrap();
        assert_eq!(site.send(unsigned, "".into()).await.status, 403);
        let visit = Request::get("/page").header("host", "bucket.web.test");
        site.send(visit.body(bytes::Bytes::new()).unwrap(), "".into())
            .await;
    }
    let body = bytes::Bytes::from("Action=CreateUser&UserName=anna");
    let created = site
        .signer("alice")
        .sign_for("iam", &Method::POST, "/", &body);
    assert_eq!(site.send(created, body).await.status, 200);
    let events = parse(&written(&site, &lines).await);
    let fields = ["event", "operation", "error"];
    let of = |event: &Value| fields.map(|name| event[name].as_str().unwrap_or("-").to_owned());
    let events: Vec<_> = events.iter().map(of).collect();
    let missing = "MissingAuthenticationToken";
    let expected = [
        ["refusal", "GetCallerIdentity", missing],
        ["change", "CreateUser", "-"],
        ["repeated", "-", missing],
    ];
    assert_eq!(events, expected);
}

#[tokio::test]
async fn changes_of_accounts_and_new_credentials_have_a_line() {
    let (site, lines) = audited().await;
    let alice = site.signer("alice");
    let (mut secrets, mut issued) = (Vec::new(), String::new());
    for (api, call) in [
        ("iam", "CreateUser&UserName=anna"),
        ("iam", "ListUsers"),
        ("iam", "CreateAccessKey&UserName=anna"),
        ("iam", "DeleteUser&UserName=eve"),
        ("sts", "GetCallerIdentity"),
        ("sts", "GetSessionToken"),
    ] {
        let body = bytes::Bytes::from(format!("Action={call}"));
        let request = alice.sign_for(api, &Method::POST, "/", &body);
        let got = site.send(request, body).await;
        secrets.extend(["SecretAccessKey", "SessionToken"].map(|name| got.element(name)));
        issued = got.element("AccessKeyId");
    }
    let mut forger = alice.clone();
    forger.secret_key = "another-secret".to_owned();
    let body = bytes::Bytes::from("Action=DeleteUser&UserName=anna");
    let request = forger.sign_for("iam", &Method::POST, "/", &body);
    assert_eq!(site.send(request, body).await.status, 403);
    let call =
        "/?Action=AssumeRoleWithWebIdentity&RoleArn=x&RoleSessionName=web&WebIdentityToken=forged";
    let unsigned = Request::get(call).header("host", "s3.test");
    let unsigned = unsigned.body(bytes::Bytes::new()).unwrap();
    assert_eq!(site.send(unsigned, "".into()).await.status, 400);
    let text = written(&site, &lines).await;
    let events = parse(&text);
    let shown = events.iter().map(|event| {
        ["event", "operation", "error"].map(|name| event[name].as_str().unwrap_or("-"))
    });
    let expected = [
        ["change", "CreateUser", "-"],
        ["change", "CreateAccessKey", "-"],
        ["change", "DeleteUser", "NoSuchEntity"],
        ["change", "GetSessionToken", "-"],
        ["refusal", "DeleteUser", "SignatureDoesNotMatch"],
        [
            "refusal",
            "AssumeRoleWithWebIdentity",
            "InvalidIdentityToken",
        ],
    ];
    assert!(shown.eq(expected), "{text}");
    assert_eq!(events[3]["issued"], issued.as_str());
    secrets.retain(|secret| !secret.is_empty());
    assert_eq!(secrets.len(), 3);
    for secret in secrets.iter().map(String::as_str).chain(["forged"]) {
        assert!(!text.contains(secret), "{text}");
    }
}

#[tokio::test]
async fn dropped_lines_are_counted_in_the_log_and_in_a_metric() {
    let (lines, registry) = (Lines::default(), Registry::new());
    let audit = Audit::new(lines.clone(), Arc::new(HandClock::new()), &registry);
    let record = |count: usize| {
        let request = Request::put("/bucket").body(()).unwrap();
        for _ in 0..count {
            let trail = Trail {
                is_change: true,
                ..Trail::default()
            };
            let asked = Asked::of(&request);
            audit.record(Answered {
                asked: &asked,
                hosts: &Hosts::default(),
                trail,
                accesses: Accesses::default(),
                status: Some(StatusCode::OK),
            });
        }
    };
    record(tuning::AUDIT_LINES + 10);
    audit.finish().await;
    let events = parse(&lines.take());
    assert_eq!(events.len(), tuning::AUDIT_LINES + 1);
    assert_eq!(events[0]["event"], "dropped");
    assert_eq!(events[0]["count"], 10);
    lines.fail(true);
    record(5);
    audit.finish().await;
    lines.fail(false);
    record(1);
    audit.finish().await;
    let events = parse(&lines.take());
    assert_eq!(events.len(), 2);
    assert_eq!(events[0]["event"], "dropped");
    assert_eq!(events[0]["count"], 5);
    assert_eq!(audit.dropped.get(), 15);
}

#[tokio::test]
async fn a_line_names_the_access_key_for_which_a_token_was_issued() {
    let (site, lines) = audited().await;
    let issued = site.call(Method::POST, "/cas/token", "").await;
    let issued: Value = serde_json::from_slice(&issued.body).unwrap();
    let bearer = format!("Bearer {}", issued["token"].as_str().unwrap());
    let request = Request::get("/v1/jobs").header("authorization", bearer);
    let got = site.send(request.body("".into()).unwrap(), "".into()).await;
    assert_eq!(got.status, 403);
    let line = parse(&written(&site, &lines).await).pop().unwrap();
    assert_eq!(line["access_key"], "alicekey");
    assert_eq!(line["reason"], "The token lacks the scope jobs.");
}
