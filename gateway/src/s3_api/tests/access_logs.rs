//! The access logs of buckets: their setting, their lines and their delivery.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{Method, Request};
use serde_json::json;

use crate::fakes::{Fault, Got, Site};

async fn call(site: &Site, method: Method, target: &str, body: impl Into<Bytes>) -> Got {
    let got = site.call(method, target, body).await;
    assert!(got.status.is_success(), "{target}: {}", got.text());
    got
}

/// Lets the access logs of `bucket` into another bucket of alice.
async fn let_in(site: &Site, target: &str) {
    let policy = json!({ "Version": "2012-10-17", "Statement": {
        "Effect": "Allow", "Principal": { "Service": "logging.s3.amazonaws.com" }, "Action": "s3:PutObject",
        "Resource": format!("arn:aws:s3:::{target}/*"),
        "Condition": {
            "ArnLike": { "aws:SourceArn": "arn:aws:s3:::bucket" },
            "StringEquals": { "aws:SourceAccount": "000000000002" },
        },
    }});
    let parameter = format!("/{target}?policy");
    call(site, Method::PUT, &parameter, policy.to_string()).await;
}

async fn put_logging(site: &Site, target: &str, more: &str) -> Got {
    let document = format!(
        "<BucketLoggingStatus><LoggingEnabled><TargetBucket>{target}</TargetBucket>\
         <TargetPrefix>of/</TargetPrefix>{more}</LoggingEnabled></BucketLoggingStatus>"
    );
    site.call(Method::PUT, "/bucket?logging", document).await
}

/// Creates a bucket whose access logs go to the bucket `logs`.
async fn with_logs() -> Site {
    let site = Site::new(1, 0).with_bucket().await;
    call(&site, Method::PUT, "/logs", "").await;
    let_in(&site, "logs").await;
    let put = put_logging(&site, "logs", "").await;
    assert_eq!(put.status, 200, "{}", put.text());
    site
}

/// Writes the lines that are waiting.
async fn finish(site: &Site) {
    let inner = &site.gateway.inner;
    inner.access_logs.finish(&inner.service).await;
}

/// Returns the fields of each line. The time has two, because of its blank.
async fn lines(site: &Site) -> Vec<Vec<String>> {
    finish(site).await;
    let listed = call(site, Method::GET, "/logs?prefix=of%2F", "").await;
    let target = format!("/logs/{}", listed.element("Key"));
    let log = call(site, Method::GET, &target, "").await.text();
    log.lines().map(fields).collect()
}

fn fields(line: &str) -> Vec<String> {
    let (mut all, mut is_quoted) = (vec![String::new()], false);
    for letter in line.chars() {
        is_quoted ^= letter == '"';
        match letter {
            ' ' if !is_quoted => all.push(String::new()),
            letter => all.last_mut().unwrap().push(letter),
        }
    }
    all
}

#[tokio::test]
async fn a_target_belongs_to_the_account_and_may_let_the_logs_in_later() {
    let site = Site::new(1, 0).with_bucket().await;
    call(&site, Method::PUT, "/logs", "").await;
    let theirs = site.call_as("bob", Method::PUT, "/theirs", &[], "").await;
    assert_eq!(theirs.status, 200);
    let invalid = (400, "InvalidTargetBucketForLogging".to_owned());
    for target in ["missing", "theirs"] {
        let refused = put_logging(&site, target, "").await;
        assert_eq!(refused.refusal(), invalid, "{target}");
    }
    assert_eq!(put_logging(&site, "logs", "").await.status, 200);
    let_in(&site, "logs").await;
    let grants = "<TargetGrants><Grant><Grantee><ID>bob</ID></Grantee><Permission>READ</Permission></Grant></TargetGrants>";
    let refused = put_logging(&site, "logs", grants).await;
    assert_eq!(
        refused.refusal(),
        (400, "AccessControlListNotSupported".to_owned())
    );
    assert_eq!(put_logging(&site, "logs", "").await.status, 200);
    let shown = call(&site, Method::GET, "/bucket?logging", "").await;
    assert_eq!(shown.element("TargetBucket"), "logs");
    let none = "<BucketLoggingStatus/>";
    call(&site, Method::PUT, "/bucket?logging", none).await;
    let shown = call(&site, Method::GET, "/bucket?logging", "").await;
    assert!(!shown.text().contains("LoggingEnabled"));
}

#[tokio::test]
async fn each_request_has_a_line() {
    let site = with_logs().await;
    let put = site.call(Method::PUT, "/bucket/a%20b", "12345").await;
    let headers = [
        ("range", "bytes=1-2"),
        ("user-agent", "a \"b\" c"),
        ("referer", "https://a.example/"),
    ];
    let target = "/bucket/a%20b?versionId=null";
    site.call_with(Method::GET, target, &headers, "").await;
    site.call_as("bob", Method::HEAD, "/bucket/a%20b", &[], "")
        .await;
    let batch = "<Delete><Object><Key>a b</Key></Object><Object><Key>c</Key></Object></Delete>";
    let md5 = STANDARD.encode(cairn_digest::Md5::of(batch.as_bytes()));
    let headers = [("content-md5", md5.as_str())];
    let deleted = site.call_with(Method::POST, "/bucket?delete", &headers, batch);
    assert_eq!(deleted.await.status, 200);
    let lines = lines(&site).await;
    for line in &lines {
        assert_eq!(line.len(), 30, "{line:?}");
        let (owner, bucket) = (line[0].as_str(), line[1].as_str());
        assert_eq!((owner, bucket), ("alice", "bucket"));
    }
    // Requester, operation, key, status, error, bytes sent, length of the object, version.
    let told = [5, 7, 8, 10, 11, 12, 13, 18];
    let told = lines.iter().map(|line| told.map(|at| line[at].as_str()));
    let told: Vec<_> = told.map(|fields| fields.join(" ")).collect();
    for expected in [
        "alice REST.PUT.OBJECT a%20b 200 - - 5 -",
        "alice REST.GET.OBJECT a%20b 206 - 2 5 null",
        "bob REST.HEAD.OBJECT a%20b 403 AccessDenied - - -",
        "alice BATCH.DELETE.OBJECT a%20b 204 - - - -",
        "alice BATCH.DELETE.OBJECT c 204 - - - -",
    ] {
        assert!(told.iter().any(|told| told == expected), "{told:#?}");
    }
    let id = put.header("x-amz-request-id");
    let line = lines.iter().find(|line| line[6] == id).unwrap();
    assert_eq!(line[19], put.header("x-amz-id-2"));
    assert_eq!(line[9], "\"PUT /bucket/a%20b HTTP/1.1\"");
    assert_eq!(
        [&line[20], &line[22], &line[23]],
        ["SigV4", "AuthHeader", "s3.test"]
    );
    let line = lines.iter().find(|line| line[7] == "REST.GET.OBJECT");
    let line = line.unwrap();
    assert_eq!(line[16], "\"https://a.example/\"");
    assert_eq!(line[17], "\"a %22b%22 c\"");
}

#[tokio::test]
async fn a_copy_has_a_line_in_the_log_of_its_source() {
    let site = with_logs().await;
    call(&site, Method::PUT, "/other", "").await;
    call(&site, Method::PUT, "/bucket/a", "x").await;
    let source = [("x-amz-copy-source", "/bucket/a")];
    let copied = site.call_with(Method::PUT, "/other/b", &source, "").await;
    assert_eq!(copied.status, 200, "{}", copied.text());
    let lines = lines(&site).await;
    let line = lines.iter().find(|line| line[7] == "REST.COPY.OBJECT_GET");
    assert_eq!(line.unwrap()[8], "a");
}

/// Otherwise each log would be the reason for another one.
#[tokio::test]
async fn a_log_is_not_logged() {
    let site = Site::new(1, 0).with_bucket().await;
    let_in(&site, "bucket").await;
    assert_eq!(put_logging(&site, "bucket", "").await.status, 200);
    site.call(Method::GET, "/bucket/a", "").await;
    finish(&site).await;
    finish(&site).await;
    let listed = call(&site, Method::GET, "/bucket", "").await;
    assert_eq!(listed.text().matches("<Key>").count(), 1);
}

#[tokio::test]
async fn a_log_waits_until_it_can_be_written_and_is_lost_if_it_is_refused() {
    let site = with_logs().await;
    site.call(Method::GET, "/bucket/a", "").await;
    site.metadata.fault(Fault::Full);
    finish(&site).await;
    let listed = call(&site, Method::GET, "/logs", "").await;
    assert!(!listed.text().contains("<Key>"));
    assert_eq!(lines(&site).await.len(), 1);

    call(&site, Method::DELETE, "/logs?policy", "").await;
    site.call(Method::GET, "/bucket/a", "").await;
    finish(&site).await;
    let unsigned = Request::get("/metrics").header("host", "s3.test");
    let unsigned = unsigned.body(Bytes::new()).unwrap();
    let metrics = site.send(unsigned, Bytes::new()).await.text();
    assert!(metrics.contains("cairn_access_log_lines_dropped_total 1\n"));
}

#[tokio::test]
async fn logs_arrive_within_minutes() {
    let site = with_logs().await;
    site.call(Method::GET, "/bucket/a", "").await;
    let gateway = site.gateway.clone();
    let keeping = tokio::spawn(async move {
        let inner = &gateway.inner;
        inner.access_logs.keep(&inner.service).await;
    });
    for second in 0..120 {
        for _ in 0..50 {
            tokio::task::yield_now().await;
        }
        let listed = call(&site, Method::GET, "/logs", "").await;
        if listed.text().contains("<Key>of/") {
            assert!(second >= 50, "{second}");
            keeping.abort();
            return;
        }
        site.clock.advance(Duration::from_secs(1));
    }
    panic!("no log after two minutes");
}
