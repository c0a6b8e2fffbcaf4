use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use cairn_wire::metadata::TrimChanges;
use cairn_wire::metadata::entry::Command;
use futures_util::future::join_all;
use http::Method;
use http_body_util::{BodyExt as _, Empty};
use serde_json::Value;

use crate::fakes::{Got, Site};

const ALICE: &str = "arn:aws:iam::000000000002:root";

async fn read(site: &Site, name: &str, query: &str) -> Got {
    let target = format!("/v1/changes?{query}");
    site.call_as(name, Method::GET, &target, &[], "").await
}

fn lines(got: &Got) -> Vec<Value> {
    assert_eq!(got.status, 200, "{}", got.text());
    let lines = got.text();
    let lines = lines
        .lines()
        .map(|line| serde_json::from_str(line).unwrap());
    lines.collect()
}

fn events(lines: &[Value]) -> Vec<&str> {
    let events = lines.iter().map(|line| line["event"].as_str());
    events
        .map(|event| event.expect("each line has one"))
        .collect()
}

fn last_position(got: &Got) -> String {
    let lines = lines(got);
    lines.last().unwrap()["position"]
        .as_str()
        .unwrap()
        .to_owned()
}

async fn put(site: &Site, key: &str) -> Got {
    let target = format!("/bucket/{key}");
    site.call(Method::PUT, &target, "content").await
}

/// Advances the clock in small steps, and lets all tasks run in between.
async fn pass(site: &Site, time: Duration) {
    for _ in 0..20 {
        site.clock.advance(time / 20);
        for _ in 0..50 {
            tokio::task::yield_now().await;
        }
    }
}

#[tokio::test]
async fn a_line_says_who_did_what_in_which_request() {
    let site = Site::new(1, 0).with_bucket().await;
    let written = put(&site, "a").await;
    site.call(
        Method::PUT,
        "/bucket?tagging",
        "<Tagging><TagSet><Tag><Key>a</Key><Value/></Tag></TagSet></Tagging>",
    )
    .await;
    site.call(Method::DELETE, "/bucket/a", "").await;
    let got = read(&site, "alice", "bucket=bucket").await;
    assert_eq!(got.header("content-type"), "application/x-ndjson");
    let lines = lines(&got);
    assert_eq!(
        events(&lines),
        [
            "BucketCreated",
            "ObjectCreated:Put",
            "BucketChanged",
            "ObjectRemoved:Delete"
        ]
    );
    for line in &lines {
        assert_eq!(line["principal"], ALICE, "{line}");
        assert_eq!(line["bucket"], "bucket", "{line}");
    }
    let put = &lines[1];
    assert_eq!(put["request"], written.header("x-amz-request-id"));
    assert_eq!((&put["key"], &put["size"]), (&"a".into(), &7.into()));
    let etag = written.header("etag");
    assert_eq!(put["etag"], etag.trim_matches('"'));
}

#[tokio::test]
async fn the_last_position_is_where_a_reader_continues() {
    let site = Site::new(1, 0).with_bucket().await;
    let mut after = last_position(&read(&site, "alice", "bucket=bucket").await);
    let end = read(&site, "alice", "bucket=bucket&after=now").await;
    assert_eq!(events(&lines(&end)), ["Position"]);
    assert_eq!(last_position(&end), after);
    for key in ["a", "b", "c"] {
        put(&site, key).await;
        site.call_as("bob", Method::PUT, &format!("/bobs-{key}"), &[], "")
            .await;
    }
    let mut keys = Vec::new();
    loop {
        let got = read(
            &site,
            "alice",
            &format!("bucket=bucket&limit=1&after={after}"),
        )
        .await;
        let page = lines(&got);
        let found = page.iter().filter_map(|line| line["key"].as_str());
        keys.extend(found.map(str::to_owned));
        after = last_position(&got);
        if events(&page) == ["Position"] {
            break;
        }
    }
    assert_eq!(keys, ["a", "b", "c"]);
}

#[tokio::test]
async fn a_waiting_reader_gets_the_next_change() {
    let site = Site::new(1, 0).with_bucket().await;
    let waiting = read(&site, "alice", "bucket=bucket&after=now&wait=30");
    let writing = async {
        pass(&site, Duration::from_secs(5)).await;
        put(&site, "a").await;
        pass(&site, Duration::from_secs(1)).await;
    };
    let (got, ()) = tokio::join!(waiting, writing);
    assert_eq!(events(&lines(&got)), ["ObjectCreated:Put"]);
    let after = last_position(&got);
    let query = format!("bucket=bucket&after={after}&wait=10");
    let waiting = read(&site, "alice", &query);
    let (got, ()) = tokio::join!(waiting, pass(&site, Duration::from_secs(11)));
    assert_eq!(events(&lines(&got)), ["Position"], "nothing has happened");
    let query = format!("bucket=bucket&after={after}&wait=60");
    let waiting = read(&site, "alice", &query);
    site.gateway
        .inner
        .is_stopping
        .store(true, Ordering::Relaxed);
    let (got, ()) = tokio::join!(waiting, pass(&site, Duration::from_secs(2)));
    assert_eq!(last_position(&got), after, "the gateway stops");
}

#[tokio::test]
async fn the_metadata_is_asked_once_for_all_waiting_readers() {
    let site = Site::new(1, 0).with_bucket().await;
    let waiting = (0..20).map(|_| read(&site, "alice", "bucket=bucket&after=now&wait=30"));
    let writing = async {
        pass(&site, Duration::from_millis(20)).await;
        let before = site.metadata.answered();
        pass(&site, Duration::from_secs(2)).await;
        let asked = site.metadata.answered() - before;
        assert!((1..=25).contains(&asked), "{asked} queries in two seconds");
        put(&site, "a").await;
        pass(&site, Duration::from_secs(1)).await;
    };
    let (all, ()) = tokio::join!(join_all(waiting), writing);
    for got in all {
        assert_eq!(events(&lines(&got)), ["ObjectCreated:Put"]);
    }
}

#[tokio::test]
async fn missing_changes_are_reported() {
    let site = Site::new(1, 0).with_bucket().await;
    put(&site, "a").await;
    let old = lines(&read(&site, "alice", "bucket=bucket&limit=1").await);
    let old = old[0]["position"].as_str().unwrap().to_owned();
    let end = vec![0xff; 12].into();
    site.metadata
        .run(Command::TrimChanges(TrimChanges { before: end }));
    let got = read(&site, "alice", &format!("bucket=bucket&after={old}")).await;
    assert_eq!(events(&lines(&got)), ["Gap"]);
    put(&site, "b").await;
    let after = last_position(&got);
    let got = read(&site, "alice", &format!("bucket=bucket&after={after}")).await;
    assert_eq!(events(&lines(&got)), ["ObjectCreated:Put"]);
}

#[tokio::test]
async fn others_need_a_policy_and_only_the_operator_reads_everything() {
    let site = Site::new(1, 0).with_bucket().await;
    let status = async |name: &str, query: &str| read(&site, name, query).await.status.as_u16();
    assert_eq!(status("bob", "bucket=bucket").await, 403);
    assert_eq!(status("alice", "bucket=nowhere").await, 404);
    assert_eq!(status("alice", "").await, 403);
    assert_eq!(status("root", "bucket=bucket").await, 200);
    let everything = lines(&read(&site, "root", "").await);
    assert!(events(&everything).contains(&"BucketCreated"));
    let policy = r#"{"Statement":{"Effect":"Allow","Principal":{"AWS":"000000000003"},
        "Action":"cairn:ReadChanges","Resource":"arn:aws:s3:::bucket"}}"#;
    let set = site.call(Method::PUT, "/bucket?policy", policy).await;
    assert_eq!(set.status, 204, "{}", set.text());
    assert_eq!(status("bob", "bucket=bucket").await, 200);
    let unsigned = http::Request::builder()
        .uri("/v1/changes?bucket=bucket")
        .header("host", "s3.test")
        .body(Bytes::new());
    let got = site.send(unsigned.unwrap(), Bytes::new()).await;
    assert_eq!(got.status, 403);
}

#[tokio::test]
async fn a_reader_sees_digests_and_locks_only_of_objects_that_it_may_read() {
    let site = Site::new(1, 0).with_bucket().await;
    for key in ["open/a", "secret/a"] {
        put(&site, key).await;
    }
    let tags = [("x-amz-tagging", "class=secret")];
    let written = site.call_with(Method::PUT, "/bucket/tagged", &tags, "content");
    assert_eq!(written.await.status, 200);
    let policy = r#"{"Statement":[
        {"Effect":"Deny","Principal":{"AWS":"000000000003"},"Action":"s3:GetObject",
         "Resource":"arn:aws:s3:::bucket/*","Condition":{"StringEquals":{"s3:ExistingObjectTag/class":"secret"}}},
        {"Effect":"Allow","Principal":{"AWS":"000000000003"},"Action":"*",
         "Resource":["arn:aws:s3:::bucket","arn:aws:s3:::bucket/*"]},
        {"Effect":"Deny","Principal":{"AWS":"000000000003"},"Action":"s3:GetObject",
         "Resource":"arn:aws:s3:::bucket/secret/*"}]}"#;
    let set = site.call(Method::PUT, "/bucket?policy", policy).await;
    assert_eq!(set.status, 204, "{}", set.text());
    let digests = async |name: &str| {
        let lines = lines(&read(&site, name, "bucket=bucket").await);
        let puts = lines
            .iter()
            .filter(|line| line["event"] == "ObjectCreated:Put");
        let seen = puts.map(|line| (line["key"].to_string(), line["digest"].is_string()));
        seen.collect::<Vec<_>>()
    };
    let keys = ["open/a", "secret/a", "tagged"].map(|key| format!("{key:?}"));
    for (name, seen) in [("alice", [true; 3]), ("bob", [true, false, false])] {
        let expected: Vec<_> = keys.iter().cloned().zip(seen).collect();
        assert_eq!(digests(name).await, expected, "{name}");
    }
}

#[tokio::test]
async fn events_are_streamed_until_the_permission_ends() {
    let site = Site::new(1, 0).with_bucket().await;
    let accept = [("accept", "text/event-stream")];
    let target = "/v1/changes?bucket=bucket&after=now";
    let request = site
        .signer("alice")
        .sign(&Method::GET, target, &accept, b"");
    let request = request.map(|_| Empty::<Bytes>::new());
    let response = site.gateway.respond(request).await;
    assert_eq!(response.headers()["content-type"], "text/event-stream");
    let mut body = response.into_body();
    let mut next = async |time: u64| {
        let (frame, ()) = tokio::join!(body.frame(), pass(&site, Duration::from_secs(time)));
        let frame = frame.transpose().unwrap()?;
        Some(String::from_utf8(frame.into_data().unwrap().to_vec()).unwrap())
    };
    put(&site, "a").await;
    let event = next(1).await.unwrap();
    let (id, data) = event.split_once('\n').unwrap();
    let data: Value = serde_json::from_str(data.trim().strip_prefix("data: ").unwrap()).unwrap();
    assert_eq!(data["event"], "ObjectCreated:Put");
    assert_eq!(id, format!("id: {}", data["position"].as_str().unwrap()));
    assert_eq!(
        next(16).await.unwrap(),
        format!("{id}\n\n"),
        "a sign of life"
    );
    site.call(Method::DELETE, "/bucket/a", "").await;
    assert!(next(1).await.unwrap().contains("ObjectRemoved:Delete"));
    site.call(Method::DELETE, "/bucket", "").await;
    assert!(next(1).await.unwrap().contains("BucketRemoved"));
    site.clock.advance(Duration::from_secs(60));
    assert_eq!(next(16).await, None);
}

#[tokio::test]
async fn a_stream_needs_the_handshake_of_a_websocket() {
    let site = Site::new(1, 0).with_bucket().await;
    let got = site.call(Method::GET, "/v1/stream?bucket=bucket", "").await;
    assert_eq!(got.status, 426, "{}", got.text());
    assert_eq!(got.header("upgrade"), "websocket");
}

#[tokio::test]
async fn clients_of_minio_listen_for_events_of_a_bucket() {
    let site = Site::new(1, 0).with_bucket().await;
    let listen = async |name: &str, target: &str| {
        let request = site.signer(name).sign(&Method::GET, target, &[], b"");
        let request = request.map(|_| Empty::<Bytes>::new());
        site.gateway.respond(request).await
    };
    let target = "/bucket?events=s3:ObjectCreated:*&events=s3:ObjectRemoved:*&ping=5&prefix=in/";
    assert_eq!(listen("bob", target).await.status(), 403);
    assert_eq!(
        listen("alice", "/?events=s3:ObjectCreated:*")
            .await
            .status(),
        403
    );
    assert_eq!(
        listen("root", "/?events=s3:ObjectCreated:*").await.status(),
        200
    );
    assert_eq!(
        listen("alice", "/bucket?events=s3:Nothing:*")
            .await
            .status(),
        400
    );
    let mut body = listen("alice", target).await.into_body();
    let mut next = async |time: u64| {
        let (frame, ()) = tokio::join!(body.frame(), pass(&site, Duration::from_secs(time)));
        let frame = frame.unwrap().unwrap().into_data().unwrap();
        serde_json::from_slice::<Value>(&frame).unwrap()
    };
    put(&site, "a").await;
    put(&site, "in/b").await;
    let event = next(2).await;
    assert_eq!(event["Records"][0]["eventName"], "s3:ObjectCreated:Put");
    assert_eq!(event["Records"][0]["s3"]["object"]["key"], "in/b");
    assert_eq!(next(6).await["Records"], Value::Null, "a sign of life");
}
