//! The lines about reads. The table of entry points checks that every API has them.

use super::*;

#[tokio::test]
async fn a_read_names_the_whole_key_and_the_version_that_was_found() {
    let (site, lines) = audited().await;
    site.gateway.audit_reads();
    let site = site.with_bucket().await;
    let versioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    site.call(Method::PUT, "/bucket?versioning", versioning)
        .await;
    let key = "k".repeat(900);
    let path = format!("/bucket/{key}");
    let put = site.call(Method::PUT, &path, "content").await;
    let text = written(&site, &lines).await;
    assert!(!text.contains(r#""read""#), "{text}");

    for target in [
        &path,
        &path,
        "/bucket/missing",
        "/bucket/missing",
        "/bucket?list-type=2",
    ] {
        site.call(Method::GET, target, "").await;
    }
    site.call_as("bob", Method::GET, &path, &[], "").await;
    let mut events = parse(&written(&site, &lines).await);
    assert_eq!(events.remove(0)["event"], "refusal");
    let fields = ["event", "access_key", "key", "version", "error"];
    let found: Vec<_> = events
        .iter()
        .map(|event| fields.map(|name| event[name].as_str().unwrap_or("-")))
        .collect();
    let read = [
        "read",
        "alicekey",
        &key,
        put.header("x-amz-version-id"),
        "-",
    ];
    let missed = ["read", "alicekey", "missing", "-", "NoSuchKey"];
    assert_eq!(
        found,
        [
            read,
            read,
            missed,
            missed,
            ["read", "alicekey", "-", "-", "-"]
        ]
    );
}

#[tokio::test]
async fn a_flood_of_reads_is_counted_and_displaces_no_change() {
    let (site, lines) = audited().await;
    site.gateway.audit_reads();
    let site = site.with_bucket().await;
    written(&site, &lines).await;
    let audit = site.gateway.inner.audit.get().unwrap();
    audit.waiting().reads = " ".repeat(tuning::AUDIT_READS_LEN);
    site.call(Method::GET, "/bucket/key", "").await;
    site.call(Method::DELETE, "/bucket?cors", "").await;
    let events = parse(written(&site, &lines).await.trim_end());
    let kinds: Vec<_> = events.iter().map(|event| &event["event"]).collect();
    assert_eq!(kinds, ["dropped", "change"]);
    assert_eq!(events[0]["count"], 1);
}
