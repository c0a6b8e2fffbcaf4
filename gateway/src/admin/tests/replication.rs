//! Replication between buckets of one gateway.

use std::time::Duration;

use cairn_wire::metadata::entry::Command;
use http::Method;
use serde_json::Value;
use tokio::task::JoinHandle;

use crate::fakes::{Got, Site};

const VERSIONING: &str =
    "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const STATUS: &str = "x-amz-replication-status";

fn rules(destination: &str, more: &str) -> String {
    format!(
        "<ReplicationConfiguration><Role>role</Role><Rule><ID>all</ID><Prefix></Prefix><Status>Enabled</Status>\
         <Destination><Bucket>arn:aws:s3:::{destination}</Bucket>{more}</Destination></Rule></ReplicationConfiguration>"
    )
}

/// Sends a request of alice, which must succeed.
async fn call(site: &Site, method: Method, target: &str, body: &str) -> Got {
    let got = site.call(method, target, body.to_owned()).await;
    assert!(got.status.is_success(), "{target}: {}", got.text());
    got
}

/// Returns a site in which alice has the buckets `from` and `copy`, both with versioning.
async fn site() -> Site {
    let site = Site::new(1, 0);
    for bucket in ["/from", "/copy"] {
        call(&site, Method::PUT, bucket, "").await;
        call(
            &site,
            Method::PUT,
            &format!("{bucket}?versioning="),
            VERSIONING,
        )
        .await;
    }
    site
}

/// Makes the gateway replicate until the returned task is aborted.
fn work(site: &Site) -> JoinHandle<()> {
    let inner = site.gateway.inner.clone();
    tokio::spawn(async move {
        let registry = inner.metrics.registry();
        inner
            .admin
            .replicator
            .keep(inner.loopback.clone(), registry)
            .await;
    })
}

async fn json(site: &Site, target: &str) -> Value {
    serde_json::from_str(&call(site, Method::GET, target, "").await.text()).unwrap()
}

async fn numbers(site: &Site) -> Value {
    json(site, "/v1/buckets/from/replication").await["rules"][0].take()
}

/// Lets time pass until the numbers of the rule are as expected.
async fn until(site: &Site, is_true: impl Fn(&Value) -> bool) {
    for _ in 0..20_000 {
        if is_true(&numbers(site).await) {
            return;
        }
        tokio::task::yield_now().await;
        site.clock.advance(Duration::from_millis(20));
    }
    panic!("{}", numbers(site).await);
}

async fn caught_up(site: &Site) {
    until(site, |rule| rule["pending_changes"] == 0).await;
}

/// Begins a pass over the existing objects, and waits for its end.
async fn copy_existing(site: &Site) {
    let route = "/v1/buckets/from/replication/existing";
    call(site, Method::POST, route, "").await;
    until(site, |rule| rule["pass"]["ended"].is_string()).await;
}

async fn status(site: &Site, target: &str) -> String {
    call(site, Method::HEAD, target, "")
        .await
        .header(STATUS)
        .to_owned()
}

/// Returns the lengths of the versions in the destination, the newest first.
async fn lengths(site: &Site) -> Vec<String> {
    let listing = call(site, Method::GET, "/copy?versions=", "").await.text();
    let lengths = listing.split("<Size>").skip(1);
    lengths
        .map(|rest| rest.split('<').next().unwrap().to_owned())
        .collect()
}

#[tokio::test]
async fn the_status_follows_the_reader_and_later_changes() {
    let site = site().await;
    call(&site, Method::PUT, "/from/old", "1").await;
    call(&site, Method::PUT, "/from?replication=", &rules("copy", "")).await;
    call(&site, Method::PUT, "/from/new", "22").await;
    assert_eq!(status(&site, "/from/new").await, "PENDING");
    assert_eq!(numbers(&site).await["pending_bytes"], 2);
    let working = work(&site);
    caught_up(&site).await;
    for (target, expected) in [
        ("/from/old", ""),
        ("/from/new", "COMPLETED"),
        ("/copy/new", "REPLICA"),
    ] {
        assert_eq!(status(&site, target).await, expected, "{target}");
    }
    let tags = "<Tagging><TagSet><Tag><Key>a</Key><Value>red</Value></Tag></TagSet></Tagging>";
    call(&site, Method::PUT, "/from/new?tagging=", tags).await;
    assert_eq!(status(&site, "/from/new").await, "PENDING");
    caught_up(&site).await;
    let copied = call(&site, Method::GET, "/copy/new?tagging=", "").await;
    assert_eq!(copied.element("Value"), "red");
    working.abort();
}

#[tokio::test]
async fn an_existing_version_that_is_copied_late_does_not_become_the_current_one() {
    let site = site().await;
    call(&site, Method::PUT, "/from/a", "1").await;
    call(&site, Method::PUT, "/from?replication=", &rules("copy", "")).await;
    call(&site, Method::PUT, "/from/a", "22").await;
    let working = work(&site);
    caught_up(&site).await;
    copy_existing(&site).await;
    assert_eq!(lengths(&site).await, ["2", "1", "2"]);
    let rule = numbers(&site).await;
    assert_eq!(
        (&rule["copied_versions"], &rule["pass"]["versions"]),
        (&2.into(), &2.into())
    );
    working.abort();
}

#[tokio::test]
async fn a_new_rule_does_not_send_what_the_destination_has() {
    let site = site().await;
    let working = work(&site);
    call(&site, Method::PUT, "/from?replication=", &rules("copy", "")).await;
    for content in ["1", "22", "22"] {
        call(&site, Method::PUT, "/from/a", content).await;
    }
    caught_up(&site).await;
    call(&site, Method::DELETE, "/from?replication=", "").await;
    call(&site, Method::PUT, "/from/a", "333").await;
    call(&site, Method::PUT, "/from?replication=", &rules("copy", "")).await;
    copy_existing(&site).await;
    assert_eq!(lengths(&site).await, ["3", "2", "2", "1"]);
    working.abort();
}

#[tokio::test]
async fn delays_and_failures_cause_events_if_the_rule_has_metrics() {
    let site = site().await;
    let metrics = "<Metrics><Status>Enabled</Status><EventThreshold><Minutes>15</Minutes></EventThreshold></Metrics>";
    call(
        &site,
        Method::PUT,
        "/from?replication=",
        &rules("copy", metrics),
    )
    .await;
    let policy = r#"{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject",
        "Resource": "arn:aws:s3:::copy/denied"}}"#;
    call(&site, Method::PUT, "/copy?policy=", policy).await;
    for key in ["/from/denied", "/from/late"] {
        call(&site, Method::PUT, key, "1").await;
    }
    site.clock.advance(Duration::from_secs(16 * 60));
    let working = work(&site);
    caught_up(&site).await;
    working.abort();
    let steps = site
        .metadata
        .log()
        .into_iter()
        .flat_map(|command| match command {
            Command::StepReplication(step) => step.events,
            _ => Vec::new(),
        });
    let mut events: Vec<String> = steps
        .map(|one| format!("{:?} {:?}", one.key, one.event()))
        .collect();
    events.sort();
    let expected = [
        "b\"denied\" ReplicationFailed",
        "b\"denied\" ReplicationMissedThreshold",
        "b\"late\" ReplicatedAfterThreshold",
        "b\"late\" ReplicationMissedThreshold",
    ];
    assert_eq!(events, expected);
    assert_eq!(status(&site, "/from/denied").await, "FAILED");
    let failures = json(&site, "/v1/buckets/from/replication/failures").await;
    assert_eq!(failures["failures"][0]["code"], "AccessDenied");
}

#[tokio::test]
async fn a_rule_is_refused_with_the_reason() {
    let site = site().await;
    call(&site, Method::PUT, "/plain", "").await;
    site.call_as("bob", Method::PUT, "/bobs", &[], "").await;
    for (bucket, destination, more, reason) in [
        ("plain", "copy", "", "Versioning must be 'Enabled'"),
        ("from", "plain", "", "must have versioning enabled"),
        ("from", "missing", "", "must exist"),
        ("from", "from", "", "cannot be the same"),
        ("from", "far/copy", "", "There is no target far"),
        ("from", "bobs", "", "AccessDenied"),
        (
            "from",
            "copy",
            "<Account>999999999999</Account>",
            "AccessDenied",
        ),
        (
            "from",
            "copy",
            "<StorageClass>NONE</StorageClass>",
            "InvalidStorageClass",
        ),
    ] {
        let target = format!("/{bucket}?replication=");
        let got = site
            .call(Method::PUT, &target, rules(destination, more))
            .await;
        let text = got.text().replace("&apos;", "'");
        assert!(
            got.status.is_client_error() && text.contains(reason),
            "{reason}: {text}"
        );
    }
    assert_eq!(
        site.call(Method::GET, "/from?replication=", "")
            .await
            .status,
        404
    );
    assert_eq!(lengths(&site).await, [""; 0], "no test object is left");
}

#[tokio::test]
async fn only_the_owner_sees_the_numbers_and_only_the_operator_manages_targets() {
    let site = site().await;
    call(&site, Method::PUT, "/from?replication=", &rules("copy", "")).await;
    for (method, target) in [
        (Method::GET, "/v1/buckets/from/replication"),
        (Method::GET, "/v1/buckets/from/replication/failures"),
        (Method::POST, "/v1/buckets/from/replication/retry"),
        (Method::GET, "/v1/buckets/from/replication/differences"),
        (Method::POST, "/v1/buckets/from/replication/repair"),
        (Method::GET, "/v1/replication"),
        (Method::GET, "/v1/replication/targets"),
        (Method::PUT, "/v1/replication/keys/bobkey"),
    ] {
        let got = site.call_as("bob", method, target, &[], "").await;
        assert_eq!(got.status, 403, "{target}");
    }
    let suspend = VERSIONING.replace("Enabled", "Suspended");
    let refused = site.call(Method::PUT, "/from?versioning=", suspend).await;
    assert_eq!(refused.refusal(), (409, "InvalidBucketState".to_owned()));
}

#[tokio::test]
async fn a_disabled_rule_needs_a_destination_with_versioning_too() {
    let site = site().await;
    call(&site, Method::PUT, "/plain", "").await;
    let disabled = |destination| rules(destination, "").replace("Enabled", "Disabled");
    let refused = site.call(Method::PUT, "/from?replication=", disabled("plain"));
    assert_eq!(refused.await.refusal(), (400, "InvalidRequest".to_owned()));
    call(&site, Method::PUT, "/from?replication=", &disabled("copy")).await;
}

/// Runs `verify` with `repair` on the source, and returns the numbers of healed and failed versions with the report.
async fn heal(site: &Site) -> ([Value; 2], String) {
    let job = r#"{"kind":"verify","specification":{"objects":{"bucket":"from"},"repair":true}}"#;
    let submitted = call(site, Method::POST, "/v1/jobs", job).await.text();
    let submitted: Value = serde_json::from_str(&submitted).unwrap();
    let route = format!("/v1/jobs/{}", submitted["name"].as_str().unwrap());
    for _ in 0..20_000 {
        let mut job = json(site, &route).await;
        if job["status"] == "done" {
            let report = call(site, Method::GET, &format!("{route}/failures"), "").await;
            return (
                [job["healed"].take(), job["failures"].take()],
                report.text(),
            );
        }
        tokio::task::yield_now().await;
    }
    panic!("{}", json(site, &route).await);
}

#[tokio::test]
async fn a_replica_heals_the_parts_of_an_encrypted_object_unless_it_is_lost_too() {
    let site = site().await;
    call(&site, Method::PUT, "/from?replication=", &rules("copy", "")).await;
    let encrypted = [("x-amz-server-side-encryption", "AES256")];
    let body = crate::fakes::pattern((5 << 20) + 100_000);
    let begun = site.call_with(Method::POST, "/from/a?uploads", &encrypted, "");
    let upload = format!("/from/a?uploadId={}", begun.await.element("UploadId"));
    let mut parts = String::new();
    for (number, part) in (1..).zip(body.chunks(5 << 20)) {
        let target = format!("{upload}&partNumber={number}");
        let got = site.call(Method::PUT, &target, part.to_vec()).await;
        let etag = got.header("etag");
        parts += &format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>");
    }
    let parts = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
    call(&site, Method::POST, &upload, &parts).await;
    call(&site, Method::PUT, "/from/b", &"b".repeat(100_000)).await;
    let lost = site.disks.sealed();
    let gateway = site.gateway.clone();
    let jobs = tokio::spawn(async move { gateway.inner.jobs.keep().await });
    let working = work(&site);
    caught_up(&site).await;
    // A plain replica in the same account shares the chunk, and is lost with it.
    site.disks
        .edit(|all| all.retain(|place, _| !lost.contains_key(place)));

    let (counts, report) = heal(&site).await;
    assert_eq!(counts, [1, 1], "{report}");
    assert!(
        report.contains(",Healed,\"Healed from a replica."),
        "{report}"
    );
    assert!(report.contains("from,b,,DataLost,"), "{report}");
    assert!(call(&site, Method::GET, "/from/a", "").await.body == body);
    working.abort();
    jobs.abort();
}
