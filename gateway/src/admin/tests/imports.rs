//! Imports with a whole gateway.

use std::time::Duration;

use cairn_fakes::HANG_LIMIT;
use cairn_s3::Timestamp;
use http::Method;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::fakes::{Got, OldBucket, Site};
use crate::settings::Settings;

mod clocks;
mod dry_runs;
mod kept;
mod lost;
mod minio_buckets;
mod obstacles;
mod omissions;
mod settings;
mod stuck;
mod versions;
mod withdrawn;

fn site() -> Site {
    let settings = Settings {
        import_private_addresses: true,
        ..Settings::default()
    };
    Site::with_settings(1, 0, settings)
}

/// Makes the gateway of a site work on jobs, until the returned task is aborted.
fn work(site: &Site) -> JoinHandle<()> {
    let gateway = site.gateway.clone();
    tokio::spawn(async move { gateway.inner.jobs.keep().await })
}

/// Sends a request of the operator.
async fn ask(site: &Site, method: Method, target: &str, body: &str) -> Got {
    let got = site.call_as("root", method, target, &[], body.to_owned());
    // While a request waits, the time of the site stands still.
    let got = tokio::time::timeout(HANG_LIMIT, got).await;
    got.expect("the gateway answers")
}

/// As [`ask`]. Returns the body of the answer, which must be a success.
async fn call(site: &Site, method: Method, target: &str, body: &str) -> String {
    let got = ask(site, method, target, body).await;
    assert!(got.status.is_success(), "{target}: {}", got.text());
    got.text()
}

/// Submits the import `job`.
async fn submit(site: &Site, old: &OldBucket, live: bool) {
    let job = document(old, "job", live, "skip");
    call(site, Method::POST, "/v1/jobs", &job).await;
}

/// Returns the document that submits an import.
fn document(old: &OldBucket, name: &str, live: bool, missing_keys: &str) -> String {
    let specification = json!({
        "from": old.url, "bucket": "photos", "access_key": "AK", "secret_key": "SK", "live": live,
        "missing_keys": missing_keys,
    });
    let job = json!({ "kind": "import", "name": name, "specification": specification });
    job.to_string()
}

/// Imports the bucket. Returns how many objects were transferred and skipped and have failed, and the bytes.
async fn import(site: &Site, old: &OldBucket, name: &str) -> [u64; 4] {
    let job = document(old, name, false, "create");
    call(site, Method::POST, "/v1/jobs", &job).await;
    counts_of(site, name).await
}

/// Runs a job of another kind with the specification of an import. Returns its number of failures, and its report.
async fn report_of(site: &Site, old: &OldBucket, kind: &str, name: &str) -> (u64, String) {
    let job = document(old, name, false, "skip").replace(r#""import""#, &format!("{kind:?}"));
    call(site, Method::POST, "/v1/jobs", &job).await;
    let [_, _, failures, _] = counts_of(site, name).await;
    (
        failures,
        call(site, Method::GET, &format!("/v1/jobs/{name}/failures"), "").await,
    )
}

async fn status(site: &Site, method: Method, target: &str) -> u16 {
    ask(site, method, target, "").await.status.as_u16()
}

/// Lets time pass until something is true.
async fn until(site: &Site, is_true: impl AsyncFn() -> bool) {
    for _ in 0..100_000 {
        if is_true().await {
            return;
        }
        tokio::task::yield_now().await;
        site.clock.advance(Duration::from_millis(20));
    }
    panic!("{}", call(site, Method::GET, "/v1/jobs", "").await);
}

/// Waits for the end of the import. Returns how many objects were transferred and skipped and have failed, and the
/// bytes.
async fn counts(site: &Site) -> [u64; 4] {
    counts_of(site, "job").await
}

async fn counts_of(site: &Site, name: &str) -> [u64; 4] {
    let target = format!("/v1/jobs/{name}");
    let job = async || {
        let job = call(site, Method::GET, &target, "").await;
        serde_json::from_str::<Value>(&job).unwrap()
    };
    until(site, async || job().await["status"] == "done").await;
    let job = job().await;
    ["objects", "skipped", "failures", "bytes"].map(|name| job[name].as_u64().unwrap())
}

#[tokio::test]
async fn a_repeated_step_counts_what_the_first_one_has_transferred() {
    let (site, old) = (site(), OldBucket::start(&["a", "bb", "c"], false).await);
    old.refuse("GET /photos/bb", 503, 8);
    submit(&site, &old, false).await;
    let working = work(&site);
    assert_eq!(counts(&site).await, [3, 0, 0, 4]);
    working.abort();
}

#[tokio::test]
async fn an_object_with_versions_that_fails_is_counted_once() {
    let (site, old) = (site(), OldBucket::start(&["a", "b"], true).await);
    old.refuse("GET /photos/b", 403, usize::MAX);
    submit(&site, &old, false).await;
    let working = work(&site);
    assert_eq!(counts(&site).await, [1, 0, 1, 1]);
    let failures = call(&site, Method::GET, "/v1/jobs/job/failures", "").await;
    assert_eq!(failures.matches("photos,b,").count(), 1, "{failures}");
    working.abort();
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn no_object_fails_because_the_store_was_away_for_long() {
    let (site, old) = (site(), OldBucket::start(&["a", "b"], false).await);
    submit(&site, &old, false).await;
    old.refuse("list-type", 503, 40);
    old.refuse("GET /photos/a", 503, 1);
    let working = work(&site);
    assert_eq!(counts(&site).await, [2, 0, 0, 2]);
    working.abort();
}

#[tokio::test]
async fn an_object_that_the_store_has_lost_is_a_failure() {
    let (site, old) = (site(), OldBucket::start(&["a", "b"], false).await);
    old.refuse("GET /photos/a", 404, usize::MAX);
    submit(&site, &old, false).await;
    let working = work(&site);
    assert_eq!(counts(&site).await, [1, 0, 1, 1]);
    working.abort();
}

#[tokio::test]
async fn a_damaged_object_is_blamed_on_the_other_store() {
    let (site, old) = (site(), OldBucket::start(&["a"], false).await);
    old.set_etag("a", "0123456789abcdef0123456789abcdef");
    submit(&site, &old, false).await;
    let working = work(&site);
    assert_eq!(counts(&site).await, [0, 0, 1, 0]);
    let failures = call(&site, Method::GET, "/v1/jobs/job/failures", "").await;
    let expected = "BadDigest,\"The bytes from the other store do not match";
    assert!(failures.contains(expected), "{failures}");
    working.abort();
}

#[tokio::test]
async fn an_object_that_is_replaced_during_the_import_has_its_new_time_and_parts() {
    const LISTED_MS: u64 = 1_000;
    const REPLACED_MS: u64 = 9_000;
    for parts in [&["new"][..], &["new", "parts"]] {
        let (site, old) = (site(), OldBucket::start(&[], false).await);
        let listed: Vec<&str> = parts.iter().map(|_| "old").collect();
        old.put("a", &listed, LISTED_MS);
        submit(&site, &old, false).await;
        old.put_after_listing("a", parts, REPLACED_MS);
        let working = work(&site);
        let length = u64::try_from(parts.concat().len()).unwrap();
        assert_eq!(counts(&site).await, [1, 0, 0, length]);
        let got = ask(&site, Method::GET, "/photos/a", "").await;
        assert_eq!(got.text(), parts.concat());
        let replaced = Timestamp::from_millis(REPLACED_MS).to_http_date();
        assert_eq!(got.header("last-modified"), replaced);
        working.abort();
    }
}

#[tokio::test]
async fn a_cancelled_import_leaves_no_upload() {
    let (site, old) = (site(), OldBucket::start(&[], false).await);
    old.put("a", &["one", "two"], 1_000);
    old.refuse("GET /photos/a?partNumber=2", 503, usize::MAX);
    submit(&site, &old, false).await;
    let working = work(&site);
    let has_upload = async || {
        let uploads = ask(&site, Method::GET, "/photos?uploads", "");
        uploads.await.text().contains("<Upload>")
    };
    until(&site, &has_upload).await;
    call(&site, Method::POST, "/v1/jobs/job/cancel", "").await;
    assert!(!has_upload().await);
    working.abort();
}

#[tokio::test]
async fn a_listing_during_a_live_import_does_not_look_up_each_object() {
    const OBJECTS: usize = 300;
    let keys: Vec<String> = (0..OBJECTS).map(|number| format!("{number:03}")).collect();
    let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
    let (site, old) = (site(), OldBucket::start(&keys, false).await);
    submit(&site, &old, true).await;
    old.refuse("GET /photos/", 503, usize::MAX);
    let working = work(&site);
    let listed = async || {
        let listed = ask(&site, Method::GET, "/photos", "");
        listed.await.text().matches("<Key>").count()
    };
    until(&site, async || listed().await == OBJECTS).await;
    working.abort();
    call(&site, Method::DELETE, "/photos/007", "").await;
    let asked = site.metadata.answered();
    assert_eq!(listed().await, OBJECTS - 1);
    let asked = site.metadata.answered() - asked;
    assert!(asked < 20, "{asked} queries");
}

#[tokio::test]
async fn a_live_import_ends_only_the_versioning_that_it_began() {
    const ENABLED: &str =
        "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    for kept_versions in [false, true] {
        let (site, old) = (site(), OldBucket::start(&["a"], false).await);
        if kept_versions {
            call(&site, Method::PUT, "/photos", "").await;
            call(&site, Method::PUT, "/photos?versioning", ENABLED).await;
        }
        submit(&site, &old, true).await;
        let working = work(&site);
        assert_eq!(counts(&site).await, [1, 0, 0, 1]);
        let versioning = call(&site, Method::GET, "/photos?versioning", "").await;
        assert_eq!(
            versioning.contains("Enabled"),
            kept_versions,
            "{versioning}"
        );
        working.abort();
    }
}
