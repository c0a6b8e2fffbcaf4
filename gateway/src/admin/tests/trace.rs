//! The live trace: its causes, its secrets and its listeners.

use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::FutureExt as _;
use http::{Method, Request};
use http_body_util::BodyExt as _;
use serde_json::{Value, json};

use super::administrators::{FULL, add_user, get, policy, put_policy, set_up, sts};
use crate::fakes::{Signer, Site};

const OF_MC: &str = "/minio/admin/v3/trace?s3=true";

async fn listen(site: &Site, name: &str, target: &str) -> Body {
    let request = site.signer(name).sign(&Method::GET, target, &[], b"");
    let response = site.gateway.respond(request.map(Body::from)).await;
    assert_eq!(response.status(), 200);
    response.into_body()
}

/// Returns the lines that are waiting.
fn waiting(trace: &mut Body) -> Vec<Value> {
    let frames = std::iter::from_fn(|| tokio::task::unconstrained(trace.frame()).now_or_never()?);
    frames
        .map(|frame| serde_json::from_slice(frame.unwrap().data_ref().unwrap()).unwrap())
        .collect()
}

async fn after_a_second(site: &Site, trace: &mut Body) -> Value {
    site.clock.advance(Duration::from_secs(1));
    let frame = trace.frame().await.unwrap().unwrap();
    serde_json::from_slice(frame.data_ref().unwrap()).unwrap()
}

async fn unsigned(
    site: &Site,
    method: &str,
    target: &str,
    header: (&str, &str),
    body: &str,
) -> String {
    let request = Request::builder()
        .method(method)
        .uri(target)
        .header("host", "s3.test")
        .header(header.0, header.1);
    site.send(request.body(Bytes::new()).unwrap(), body.to_owned().into())
        .await
        .text()
}

#[tokio::test]
async fn only_the_trace_names_the_denying_policy_and_what_a_stranger_lacks() {
    let site = Site::new(1, 0);
    site.call_as("root", Method::PUT, "/own", &[], "").await;
    add_user(&site, "root", "app", &[]).await;
    put_policy(&site, "app", "embargo", policy("Deny", &["s3:*"])).await;
    let mut trace = listen(&site, "root", "/v1/trace?bucket=own&errors=true").await;
    let mut of_mc = listen(&site, "root", &format!("{OF_MC}&err=true&threshold=0s")).await;
    let mut of_slow = listen(&site, "root", &format!("{OF_MC}&threshold=1m0.5s")).await;
    assert!(!get(&site, "app", "/own/a").await.text().contains("embargo"));
    assert_eq!(
        get(&site, "bob", "/own").await.element("Message"),
        "Access Denied"
    );
    get(&site, "root", "/own").await;
    get(&site, "root", "/other").await;
    let lines = waiting(&mut trace);
    let causes: Vec<_> = lines
        .iter()
        .map(|line| line["cause"][0].as_str().unwrap())
        .collect();
    assert_eq!(causes.len(), 2, "{lines:?}");
    assert!(
        causes[0].ends_with(r#"statement 1 of the policy "embargo""#),
        "{causes:?}"
    );
    assert!(
        causes[1].contains(r#"s3:ListBucket on resource: "arn:aws:s3:::own""#),
        "{causes:?}"
    );
    let line = waiting(&mut of_mc).remove(0);
    assert_eq!(line["funcname"], "s3.GetObject");
    let body = STANDARD
        .decode(line["http"]["response"]["body"].as_str().unwrap())
        .unwrap();
    assert!(body.ends_with(causes[0].as_bytes()));
    assert!(waiting(&mut of_slow).is_empty());
}

async fn plant_in_urls_and_bodies(site: &Site) {
    for target in [
        "/bucket/a?X-Amz-Signature=PLANTED&X%2DAmz-Security-Token=PLANTED",
        "/bucket/a?AWSAccessKeyId=alicekey&Expires=1795000900&Signature=PLANTED&x-amz-meta-a=PLANTED",
        "/bucket/a?AWSAccessKeyId=alicekey&Signature=a&Expires=1%26Signature%3DPLANTED",
        "/bucket/a%253FX-Amz-Signature%253DPLANTED?PLANTED1",
        "/?Action=AssumeRoleWithLDAPIdentity&LDAPUsername=PLANTED&LDAPPassword=PLANTED",
        "/?Action=AssumeRoleWithWebIdentity&WebIdentityToken=PLANTED",
        "/v1/changes?access_token=PLANTED",
    ] {
        for value in [
            "",
            "Bearer PLANTED",
            "Basic PLANTED",
            "AWS alicekey:PLANTED",
        ] {
            let name = if value.is_empty() {
                "accept"
            } else {
                "authorization"
            };
            unsigned(site, "GET", target, (name, value), "").await;
        }
    }
    let quoted = site
        .call_as(
            "root",
            Method::POST,
            "/v1/users",
            &[],
            r#"{"replace_keys":"PLANTED"}"#,
        )
        .await;
    assert_eq!(quoted.status, 400);
    let fields = [
        ("key", "a"),
        ("AWSAccessKeyId", "alicekey"),
        ("policy", "PLANTED1"),
        ("signature", "PLANTED1"),
        ("file", ""),
    ];
    let form = fields.map(|(name, value)| {
        format!("--b\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n")
    });
    let kind = ("content-type", "multipart/form-data; boundary=b");
    let refused = unsigned(
        site,
        "POST",
        "/bucket",
        kind,
        &(form.concat() + "--b--\r\n"),
    )
    .await;
    assert!(refused.contains("PLANTED"), "{refused}");
}

#[tokio::test]
async fn no_planted_secret_reaches_the_trace() {
    let site = Site::new(1, 0).with_bucket().await;
    let issued = sts(&site, "alice", "Action=GetSessionToken").await;
    let mut trace = listen(&site, "root", "/v1/trace?errors=false").await;
    let mut secrets = vec!["PLANTED".to_owned(), issued.element("SessionToken")];
    let headers = [
        "cookie",
        "referer",
        "x-amz-meta-new",
        "x-amz-server-side-encryption-customer-key",
        "x-amz-copy-source-server-side-encryption-customer-key",
    ]
    .map(|name| (name, "PLANTED"));
    for (access_key, secret_key) in [
        (
            issued.element("AccessKeyId"),
            issued.element("SecretAccessKey"),
        ),
        (issued.element("AccessKeyId"), "wrong".to_owned()),
        ("PLANTED".to_owned(), "swapped".to_owned()),
    ] {
        let signer = Signer {
            access_key,
            secret_key,
            session_token: issued.element("SessionToken"),
            ..site.signer("alice")
        };
        for target in [
            "/bucket/a?new=PLANTED",
            "/v1/caller",
            "/minio/admin/v3/info",
            "/bucket/a%3FSignature%3DPLANTED",
        ] {
            let request = signer.sign(&Method::GET, target, &headers, b"");
            let authorization = request.headers()["authorization"].to_str().unwrap();
            secrets.push(authorization.rsplit('=').next().unwrap().to_owned());
            site.send(request, Bytes::new()).await;
        }
    }
    plant_in_urls_and_bodies(&site).await;
    let lines = waiting(&mut trace);
    assert_eq!(lines.len(), 3 * 4 + 7 * 4 + 2);
    for line in lines.iter().map(Value::to_string) {
        assert!(
            !secrets.iter().any(|secret| line.contains(secret.as_str())),
            "{line}"
        );
    }
    let signed = lines[4]["cause"].to_string();
    assert!(
        signed.contains("host:s3.test") && signed.contains("x-amz-security-token:REDACTED"),
        "{signed}"
    );
}

#[tokio::test]
async fn a_trace_ends_with_its_permission_its_key_or_the_server() {
    let site = Site::new(1, 0);
    let mut traces = Vec::new();
    for name in ["demoted", "removed", "staying"] {
        add_user(&site, "root", name, &[FULL]).await;
        traces.push(listen(&site, name, "/v1/trace").await);
    }
    put_policy(&site, "demoted", "no", policy("Deny", &["*"])).await;
    let key = json!({ "UserName": "removed", "AccessKeyId": "removedkey" });
    set_up(&site, "root", "DeleteAccessKey", key).await;
    for (trace, reason) in
        traces
            .iter_mut()
            .zip(["TraceRequests", "no longer valid", "shutting down"])
    {
        site.gateway
            .inner
            .is_stopping
            .store(reason == "shutting down", Ordering::Relaxed);
        let last = after_a_second(&site, trace).await;
        assert!(last["message"].to_string().contains(reason), "{last}");
        assert!(trace.frame().await.is_none());
    }
    assert!(!site.gateway.inner.admin.trace_listeners.is_active());
}

#[tokio::test]
async fn listeners_need_their_own_action_and_are_limited() {
    let site = Site::new(1, 0);
    add_user(&site, "root", "daily", &[]).await;
    let wide = policy("Allow", &["*", "cairn.admin:Read*", "cairn.admin:Manage*"]);
    put_policy(&site, "daily", "wide", wide).await;
    let mut traces = Vec::new();
    for target in ["/v1/trace", OF_MC].repeat(4) {
        assert_eq!(get(&site, "daily", target).await.status, 403);
        traces.push(listen(&site, "root", target).await);
    }
    assert!(
        get(&site, "root", "/v1/trace")
            .await
            .text()
            .contains("8 traces")
    );
    traces.pop();
    drop(listen(&site, "root", "/v1/trace").await);
}

#[tokio::test]
async fn a_slow_listener_learns_how_many_requests_it_has_missed() {
    let site = Site::new(1, 0);
    let mut trace = listen(&site, "root", "/v1/trace").await;
    for _ in 0..520 {
        unsigned(&site, "GET", "/v1/nothing", ("accept", ""), "").await;
    }
    assert_eq!(
        after_a_second(&site, &mut trace).await,
        json!({ "event": "dropped", "count": 8 })
    );
    assert_eq!(waiting(&mut trace).len(), 512);
}
