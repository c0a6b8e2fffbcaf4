//! A job with a stuck item shows true counts, stops within seconds, and keeps imports of the same keys waiting.

use cairn_world::Clock as _;

use super::*;
use crate::fakes::DiskFault;

/// The simulated time in which a pause or a cancellation takes effect.
const STOPS_WITHIN: Duration = Duration::from_secs(10);
/// The counts of [`stuck_import`] while it is stuck and at its end, as [`figures`] returns them.
const STUCK: [u64; 4] = [3, 8, 1, 1];
const COMPLETE: [u64; 4] = [4, 10, 1, 1];

async fn show(site: &Site, name: &str) -> Value {
    let job = call(site, Method::GET, &format!("/v1/jobs/{name}"), "").await;
    serde_json::from_str(&job).unwrap()
}

/// Returns the processed objects, their bytes, and the skipped and replaced objects.
async fn figures(site: &Site) -> [u64; 4] {
    let job = show(site, "job").await;
    ["objects", "bytes", "skipped", "replaced"].map(|name| job[name].as_u64().unwrap())
}

/// Pauses or cancels `job`, and waits until no gateway works on it.
async fn stop(site: &Site, change: &str) {
    let asked = site.clock.monotonic();
    call(site, Method::POST, &format!("/v1/jobs/job/{change}"), "").await;
    until(site, async || show(site, "job").await["gateway"].is_null()).await;
    let took = site.clock.monotonic().saturating_sub(asked);
    assert!(took < STOPS_WITHIN, "{change}: {took:?}");
}

/// Starts the import `job`, which gets stuck in the second version of its first key.
async fn stuck_import() -> (Site, OldBucket, JoinHandle<()>) {
    let (site, old) = (site(), OldBucket::start(&["b"], true).await);
    let working = work(&site);
    import(&site, &old, "earlier").await;
    old.add("a", &[("a", 1_000), ("aa", 2_000)]);
    old.add("b", &[("bbb", 2_000)]);
    old.add("c", &[("cccc", 1_000)]);
    old.hang("GET /photos/a?versionId=2");
    submit(&site, &old, false).await;
    until(&site, async || figures(&site).await == STUCK).await;
    let job = show(&site, "job").await;
    assert!(job["status"] == "running" && job["failures"] == 0, "{job}");
    (site, old, working)
}

#[tokio::test]
async fn a_stuck_import_pauses_and_resumes_with_true_counts() {
    let (site, old, working) = stuck_import().await;
    stop(&site, "pause").await;
    assert_eq!(figures(&site).await, STUCK);
    old.recover();
    call(&site, Method::POST, "/v1/jobs/job/resume", "").await;
    counts(&site).await;
    assert_eq!(figures(&site).await, COMPLETE);
    working.abort();
}

#[tokio::test]
async fn a_stuck_import_is_cancelled_with_true_counts() {
    let (site, _old, working) = stuck_import().await;
    stop(&site, "cancel").await;
    assert_eq!(figures(&site).await, STUCK);
    working.abort();
}

#[tokio::test]
async fn a_stuck_import_is_handed_over_with_true_counts() {
    let (site, old, working) = stuck_import().await;
    site.gateway.close().await;
    working.await.unwrap();
    let another = site.gateway_with(Settings {
        name: "another".to_owned(),
        import_private_addresses: true,
        ..Settings::default()
    });
    assert_eq!(figures(&another).await, STUCK);
    old.recover();
    let working = work(&another);
    counts(&another).await;
    assert_eq!(figures(&another).await, COMPLETE);
    working.abort();
}

#[tokio::test]
async fn an_import_waits_while_another_import_writes_its_keys() {
    let (site, old, working) = stuck_import().await;
    // The request of the first import stays unanswered.
    old.recover();
    let second = document(&old, "second", true, "skip");
    call(&site, Method::POST, "/v1/jobs", &second).await;
    let waits = async || {
        let job = show(&site, "second").await;
        let problem = job["problem"].as_str().unwrap_or_default();
        job["status"] == "waiting" && problem.contains("waits for the job job")
    };
    until(&site, waits).await;
    // A live import serves requests while it waits.
    let read = async || call(&site, Method::GET, "/photos/a", "").await;
    until(&site, async || read().await == "aa").await;
    stop(&site, "pause").await;
    assert_eq!(counts_of(&site, "second").await, [0, 5, 0, 0]);
    working.abort();
}

/// Lets time pass, and returns `job`, which must have no problem meanwhile.
async fn watch(site: &Site, seconds: u64) -> Value {
    let end = site.clock.monotonic() + Duration::from_secs(seconds);
    until(site, async || {
        let job = show(site, "job").await;
        assert!(job["problem"].is_null(), "{job}");
        site.clock.monotonic() >= end
    })
    .await;
    show(site, "job").await
}

#[tokio::test]
async fn a_stuck_import_has_no_rate_and_misses_only_a_lost_gateway() {
    let (site, _old, working) = stuck_import().await;
    assert_eq!(watch(&site, 16).await["bytes_per_second"], 0.0);
    stop(&site, "pause").await;
    call(&site, Method::POST, "/v1/jobs/job/resume", "").await;
    let job = watch(&site, 4).await;
    assert!(
        job["status"] == "running" && job["bytes_per_second"] == 0.0,
        "{job}"
    );
    // The session stays open, as after a crash.
    let _session = site.gateway.inner.service.enter().await.unwrap();
    working.abort();
    working.await.unwrap_err();
    site.clock.advance(Duration::from_secs(15));
    let job = show(&site, "job").await;
    let problem = job["problem"].as_str().unwrap_or_default();
    assert!(problem.contains("has not reported"), "{job}");
}

#[tokio::test]
async fn a_resumed_import_waits_like_a_new_import() {
    let (site, old, working) = stuck_import().await;
    stop(&site, "pause").await;
    let second = document(&old, "second", false, "skip");
    call(&site, Method::POST, "/v1/jobs", &second).await;
    until(&site, async || show(&site, "second").await["skipped"] != 0).await;
    call(&site, Method::POST, "/v1/jobs/job/resume", "").await;
    until(&site, async || {
        show(&site, "job").await["problem"].is_string()
    })
    .await;
    let job = show(&site, "job").await;
    let problem = job["problem"].as_str().unwrap();
    assert!(
        job["status"] == "waiting" && problem.contains("the job second"),
        "{job}"
    );
    working.abort();
}

#[tokio::test]
async fn a_stuck_verification_pauses_and_resumes_with_true_counts() {
    let site = site();
    call(&site, Method::PUT, "/photos", "").await;
    // Only the long object is stored on the disk.
    call(&site, Method::PUT, "/photos/a", &"a".repeat(100_000)).await;
    call(&site, Method::PUT, "/photos/b", "b").await;
    site.disks.fault(0, DiskFault::Hangs);
    let specification = json!({ "objects": { "bucket": "photos" } });
    let job = json!({ "kind": "verify", "name": "job", "specification": specification });
    call(&site, Method::POST, "/v1/jobs", &job.to_string()).await;
    let working = work(&site);
    until(&site, async || figures(&site).await == [1, 1, 0, 0]).await;
    stop(&site, "pause").await;
    assert_eq!(figures(&site).await, [1, 1, 0, 0]);
    site.disks.heal();
    call(&site, Method::POST, "/v1/jobs/job/resume", "").await;
    assert_eq!(counts(&site).await, [2, 0, 0, 100_001]);
    working.abort();
}

#[tokio::test]
async fn a_stuck_import_says_so_before_its_transfer_times_out() {
    let (site, _old, working) = stuck_import().await;
    let has_problem = async || !show(&site, "job").await["problem"].is_null();
    until(&site, has_problem).await;
    let job = show(&site, "job").await;
    let problem = job["problem"].as_str().unwrap();
    assert!(problem.contains("finished no object for 3"), "{job}");
    stop(&site, "pause").await;
    assert!(!has_problem().await);
    working.abort();
}

#[tokio::test]
async fn a_live_import_serves_requests_while_it_waits_behind_other_jobs() {
    let site = site();
    let offline = OldBucket::start(&["a"], false).await;
    for name in ["busy-1", "busy-2", "busy-3", "busy-4"] {
        let mut job: Value =
            serde_json::from_str(&document(&offline, name, false, "skip")).unwrap();
        job["specification"]["to"] = name.into();
        call(&site, Method::POST, "/v1/jobs", &job.to_string()).await;
    }
    offline.refuse("GET", 503, usize::MAX);
    let old = OldBucket::start(&["a", "b"], false).await;
    submit(&site, &old, true).await;
    let working = work(&site);
    until(&site, async || {
        ask(&site, Method::GET, "/photos/a", "").await.status == 200
    })
    .await;
    until(&site, async || {
        call(&site, Method::GET, "/v1/jobs/job", "")
            .await
            .contains("\"waiting\"")
    })
    .await;
    offline.recover();
    let [objects, skipped, failures, _] = counts(&site).await;
    assert_eq!((objects + skipped, failures), (2, 0));
    working.abort();
}
