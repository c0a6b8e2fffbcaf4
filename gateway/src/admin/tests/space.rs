use std::time::Duration;

use http::Method;
use serde_json::Value;

use crate::fakes::Site;

const ENABLED: &str = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const SNAPSHOT: &str = "/v1/buckets/bucket/snapshots/monday";

async fn call(site: &Site, method: Method, target: &str, body: &str) {
    let got = site.call(method, target, body.to_owned()).await;
    assert!(got.status.is_success(), "{target}: {}", got.text());
}

async fn put(site: &Site, key: &str, length: usize) {
    let target = format!("/bucket/{key}");
    call(site, Method::PUT, &target, &"x".repeat(length)).await;
}

/// Returns the bytes of the current objects, of the older versions, and of the versions in snapshots.
async fn division(site: &Site) -> [u64; 3] {
    let got = site
        .call_as("root", Method::GET, "/v1/space", &[], String::new())
        .await;
    assert_eq!(got.status, 200, "{}", got.text());
    let report: Value = serde_json::from_str(&got.text()).unwrap();
    [0, 1, 2].map(|row| report["holders"][row]["object_bytes"].as_u64().unwrap())
}

#[tokio::test]
async fn versions_are_divided_among_their_holders_at_a_limited_rate() {
    let site = Site::new(1, 0).with_bucket().await;
    call(&site, Method::PUT, "/bucket?versioning", ENABLED).await;
    for (key, length) in [("a", 1), ("a", 2), ("b", 4), ("c", 8), ("d", 16)] {
        put(&site, key, length).await;
    }
    call(&site, Method::DELETE, "/bucket/d", "").await;
    call(&site, Method::PUT, SNAPSHOT, "{}").await;
    put(&site, "a", 32).await;
    put(&site, "a", 64).await;
    call(&site, Method::DELETE, "/bucket/b", "").await;
    let with_snapshot = [64 + 8, 1 + 16 + 32, 2 + 4];
    assert_eq!(division(&site).await, with_snapshot);

    call(&site, Method::DELETE, SNAPSHOT, "").await;
    assert_eq!(
        division(&site).await,
        with_snapshot,
        "a call within the pause reads nothing"
    );
    site.clock.advance(Duration::from_secs(1));
    assert_eq!(division(&site).await, [72, 55, 0]);
    put(&site, "c", 128).await;
    site.clock.advance(Duration::from_secs(1));
    assert_eq!(division(&site).await, [192, 63, 0]);
}
