use std::time::Duration;

use bytes::Bytes;
use futures_util::stream;
use http::Method;
use http_body::Frame;
use http_body_util::StreamBody;
use serde_json::{Value, json};

use crate::fakes::{Got, Site};

async fn call(site: &Site, name: &str, method: Method, target: &str, body: &str) -> Got {
    site.call_as(name, method, target, &[], body.to_owned())
        .await
}

async fn shown(site: &Site, name: &str, target: &str) -> Value {
    let got = call(site, name, Method::GET, target, "").await;
    assert_eq!(got.status, 200, "{target}: {}", got.text());
    serde_json::from_str(&got.text()).unwrap()
}

async fn limit(site: &Site, target: &str, quota: &str) -> u16 {
    let set = call(site, "root", Method::PUT, target, quota).await;
    set.status.as_u16()
}

async fn put(site: &Site, key: &str, length: usize) -> (u16, String) {
    let body = vec![b'x'; length];
    let target = format!("/bucket/{key}");
    let got = site.call(Method::PUT, &target, body).await;
    got.refusal()
}

#[tokio::test]
async fn the_usage_of_buckets_and_accounts_is_shown() {
    let site = Site::new(1, 0).with_bucket().await;
    call(&site, "bob", Method::PUT, "/bobs", "").await;
    put(&site, "a", 30).await;
    put(&site, "b", 40).await;
    let expected = json!({
        "name": "bucket", "account": "alice", "objects": 2, "versions": 2, "delete_markers": 0,
        "bytes": 70, "leased_bytes": 0, "open_uploads": 0, "open_upload_bytes": 0,
        "quota": { "bytes": null, "versions": null }, "counting": false,
    });
    assert_eq!(
        shown(&site, "alice", "/v1/buckets/bucket/usage").await,
        expected
    );
    let all = shown(&site, "root", "/v1/buckets").await;
    assert_eq!((&all["usages"][1], &all["next"]), (&expected, &Value::Null));
    assert_eq!(all["usages"][0]["name"], "bobs");
    let rest = shown(&site, "root", "/v1/buckets?after=bobs").await;
    assert_eq!(rest["usages"], json!([expected]));
    let account = shown(&site, "root", "/v1/accounts/alice/usage").await;
    assert_eq!(
        (&account["name"], &account["bytes"]),
        (&"alice".into(), &70.into())
    );
    let accounts = shown(&site, "root", "/v1/accounts").await;
    assert_eq!(accounts["usages"][0], account);
    for target in [
        "/v1/buckets",
        "/v1/accounts",
        "/v1/accounts/alice/usage",
        "/v1/buckets/bobs/usage",
    ] {
        let got = call(&site, "alice", Method::GET, target, "").await;
        assert_eq!(got.status, 403, "{target}");
    }
    let unknown = call(&site, "root", Method::GET, "/v1/accounts/zoe/usage", "").await;
    assert_eq!(unknown.status, 404, "{}", unknown.text());
}

#[tokio::test]
async fn a_quota_refuses_what_would_exceed_it() {
    let site = Site::new(1, 0).with_bucket().await;
    let quota = "/v1/buckets/bucket/quota";
    assert_eq!(limit(&site, quota, r#"{"bytes":100}"#).await, 200);
    assert_eq!(put(&site, "a", 60).await.0, 200);
    let exceeded = (403, "QuotaExceeded".to_owned());
    assert_eq!(put(&site, "b", 41).await, exceeded);
    assert_eq!(put(&site, "b", 40).await.0, 200);
    assert_eq!(put(&site, "a", 50).await.0, 200, "a smaller replacement");
    assert_eq!(limit(&site, quota, "{}").await, 200);
    assert_eq!(put(&site, "c", 500).await.0, 200, "without a quota");
    let account = "/v1/accounts/alice/quota";
    assert_eq!(limit(&site, account, r#"{"versions":3}"#).await, 200);
    assert_eq!(put(&site, "d", 1).await, exceeded);
    assert_eq!(put(&site, "c", 1).await.0, 200);
    for (target, document, status) in [
        (quota, r#"{"bytes":0}"#, 400),
        (quota, r#"{"byte":1}"#, 400),
        (quota, r#"{"bytes":-1}"#, 400),
        ("/v1/buckets/nowhere/quota", "{}", 404),
        ("/v1/accounts/zoe/quota", "{}", 404),
    ] {
        assert_eq!(limit(&site, target, document).await, status, "{document}");
    }
    let own = call(&site, "alice", Method::PUT, quota, "{}").await;
    assert_eq!(own.status, 403, "only the operator sets quotas");
}

#[tokio::test]
async fn only_the_account_and_the_operator_learn_the_numbers_of_an_exceeded_quota() {
    let site = Site::new(1, 0).with_bucket().await;
    let policy = json!({"Statement": {
        "Effect": "Allow", "Principal": "*", "Action": "s3:PutObject", "Resource": "arn:aws:s3:::bucket/*",
    }});
    call(
        &site,
        "alice",
        Method::PUT,
        "/bucket?policy",
        &policy.to_string(),
    )
    .await;
    put(&site, "a", 60).await;
    // The gateway refuses a long body early, and the state machine refuses a short one.
    for (holder, length) in [
        ("buckets/bucket", 41),
        ("buckets/bucket", 5_000_000),
        ("accounts/alice", 41),
    ] {
        let quota = format!("/v1/{holder}/quota");
        assert_eq!(limit(&site, &quota, r#"{"bytes":100}"#).await, 200);
        let body = "x".repeat(length);
        let numbers = format!("Limit: 100 bytes, used: 60, requested increase: {length}.");
        for (name, sees) in [("alice", true), ("root", true), ("bob", false)] {
            let message = call(&site, name, Method::PUT, "/bucket/b", &body)
                .await
                .element("Message");
            assert!(message.contains("exceed the quota"), "{message}");
            assert_eq!(message.contains(&numbers), sees, "{name}: {message}");
            assert_eq!(message.contains("100"), sees, "{name}: {message}");
        }
        let unsigned = http::Request::put("/bucket/b")
            .header("host", "s3.test")
            .header("content-length", length);
        let anonymous = site
            .send(unsigned.body(Bytes::new()).unwrap(), body.into())
            .await;
        assert_eq!(anonymous.refusal().1, "QuotaExceeded");
        assert!(!anonymous.element("Message").contains("100"));
        assert_eq!(limit(&site, &quota, "{}").await, 200);
    }
    limit(
        &site,
        "/v1/buckets/bucket/quota",
        r#"{"bytes":100,"versions":1}"#,
    )
    .await;
    let refused = call(&site, "alice", Method::PUT, "/bucket/b", "x")
        .await
        .text();
    assert!(
        refused.contains("Limit: 1 versions, used: 1, requested increase: 1."),
        "{refused}"
    );
}

/// Sends the head of an upload without its body. Returns the response, if there is one.
async fn begin(site: &Site, target: &str, length: &str) -> Option<u16> {
    let unsigned = [("x-amz-content-sha256", "UNSIGNED-PAYLOAD")];
    let signer = site.signer("alice");
    let request = signer.sign(&Method::PUT, target, &unsigned, b"");
    let never = stream::pending::<Result<Frame<Bytes>, std::io::Error>>();
    let mut request = request.map(|_| StreamBody::new(never));
    let headers = request.headers_mut();
    headers.insert("content-length", length.parse().unwrap());
    let response = site.gateway.respond(request);
    // The gateway shares this thread, so it has had its turns after these sleeps however busy the machine is.
    let silence = async {
        for _ in 0..50 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::select! {
        biased;
        response = response => Some(response.status().as_u16()),
        () = silence => None,
    }
}

#[tokio::test]
async fn a_long_body_that_exceeds_a_quota_is_not_received() {
    let site = Site::new(1, 0).with_bucket().await;
    assert_eq!(put(&site, "old", 900_000).await.0, 200);
    let quota = "/v1/buckets/bucket/quota";
    assert_eq!(limit(&site, quota, r#"{"bytes":2000000}"#).await, 200);
    assert_eq!(begin(&site, "/bucket/new", "1100001").await, Some(403));
    assert_eq!(begin(&site, "/bucket/new", "1100000").await, None);
    assert_eq!(begin(&site, "/bucket/old", "1100001").await, None);
    let upload = site.call(Method::POST, "/bucket/parts?uploads", "").await;
    let upload = upload.element("UploadId");
    let part = format!("/bucket/parts?partNumber=1&uploadId={upload}");
    assert_eq!(begin(&site, &part, "1100001").await, Some(403));
}

#[tokio::test]
async fn open_uploads_are_a_figure_of_their_own() {
    let site = Site::new(1, 0).with_bucket().await;
    let quota = r#"{"bytes":40}"#;
    assert_eq!(limit(&site, "/v1/buckets/bucket/quota", quota).await, 200);
    let begun = call(&site, "alice", Method::POST, "/bucket/big?uploads", "")
        .await
        .text();
    let id = begun
        .split("UploadId>")
        .nth(1)
        .unwrap()
        .trim_end_matches("</");
    assert_eq!(
        put(&site, &format!("big?partNumber=1&uploadId={id}"), 30)
            .await
            .0,
        200
    );
    let second = put(&site, &format!("big?partNumber=2&uploadId={id}"), 11).await;
    assert_eq!(second.0, 403);
    for holder in ["buckets/bucket", "accounts/alice"] {
        let usage = shown(&site, "root", &format!("/v1/{holder}/usage")).await;
        let figures = json!([
            usage["bytes"],
            usage["open_uploads"],
            usage["open_upload_bytes"]
        ]);
        assert_eq!(figures, json!([0, 1, 30]), "{holder}");
    }
}
