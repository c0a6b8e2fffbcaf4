//! Temporary errors, archived versions and unreadable tags in the source.

use super::*;

/// Lets time pass in large steps until the description of a job contains a text, and returns the description.
async fn job_with(site: &Site, name: &str, text: &str) -> String {
    let job = async || call(site, Method::GET, &format!("/v1/jobs/{name}"), "").await;
    until(site, async || {
        site.clock.advance(Duration::from_millis(80));
        job().await.contains(text)
    })
    .await;
    job().await
}

/// Returns the numbers of versions and of delete markers.
async fn versions(site: &Site) -> [usize; 2] {
    let listed = call(site, Method::GET, "/photos?versions", "").await;
    ["<Version>", "<DeleteMarker>"].map(|element| listed.matches(element).count())
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn scattered_errors_leave_no_gap_in_a_history() {
    let (site, old) = (site(), OldBucket::start(&[], true).await);
    for number in 1..=8 {
        old.add("a", &[("a", number * 1_000)]);
        // The client's own repetitions are not enough.
        old.refuse(&format!("GET /photos/a?versionId={number}"), 503, 5);
    }
    let working = work(&site);
    assert_eq!(import(&site, &old, "job").await[2], 0);
    assert_eq!(versions(&site).await, [8, 0]);
    working.abort();
}

#[tokio::test]
async fn a_job_waits_and_says_why_while_no_download_succeeds() {
    for kind in ["import", "compare"] {
        let (site, old) = (site(), OldBucket::start(&["a", "b"], false).await);
        let working = work(&site);
        if kind == "compare" {
            import(&site, &old, "earlier").await;
        }
        old.refuse("GET /photos/", 503, usize::MAX);
        let job = document(&old, "job", false, "skip").replace(r#""import""#, &format!("{kind:?}"));
        call(&site, Method::POST, "/v1/jobs", &job).await;
        let job = job_with(&site, "job", "within 60 s").await;
        assert!(job.contains("status 503"), "{job}");
        old.recover();
        job_with(&site, "job", r#""done""#).await;
        assert_eq!(counts(&site).await, [2, 0, 0, 2], "{kind}");
        working.abort();
    }
}

#[tokio::test]
async fn jobs_that_wait_for_their_source_let_other_jobs_pass() {
    let site = site();
    let (broken, sound) = (
        OldBucket::start(&["a"], false).await,
        OldBucket::start(&["a"], false).await,
    );
    broken.refuse("GET /photos/a", 503, usize::MAX);
    for name in ["first", "second", "third", "fourth"] {
        let mut job: Value = serde_json::from_str(&document(&broken, name, false, "skip")).unwrap();
        job["specification"]["to"] = name.into();
        call(&site, Method::POST, "/v1/jobs", &job.to_string()).await;
    }
    let working = work(&site);
    job_with(&site, "fourth", "status 503").await;
    submit(&site, &sound, false).await;
    job_with(&site, "job", r#""done""#).await;
    working.abort();
}

#[tokio::test]
async fn a_key_that_keeps_failing_is_listed_and_a_later_import_completes_it() {
    let (site, old) = (site(), OldBucket::start(&["b"], true).await);
    old.add("a", &[("a", 1_000), ("bb", 2_000), ("ccc", 3_000)]);
    old.refuse("GET /photos/a?versionId=2", 500, usize::MAX);
    submit(&site, &old, false).await;
    let working = work(&site);
    job_with(&site, "job", r#""done""#).await;
    assert_eq!(counts(&site).await[2], 1);
    assert_eq!(versions(&site).await, [2, 0]);
    old.recover();
    assert_eq!(import(&site, &old, "again").await[2], 0);
    assert_eq!(versions(&site).await, [4, 0]);
    working.abort();
}

#[tokio::test]
async fn rejected_keys_fail_the_job_and_leave_no_delete_marker() {
    let (site, old) = (site(), OldBucket::start(&[], true).await);
    old.add("a", &[("a", 1_000), ("bb", 2_000), ("ccc", 3_000)]);
    old.refuse("GET /photos/a?versionId=2", 401, usize::MAX);
    submit(&site, &old, false).await;
    let working = work(&site);
    let job = job_with(&site, "job", r#""failed""#).await;
    assert!(job.contains("`cairn admin import --from"), "{job}");
    old.recover();
    assert_eq!(import(&site, &old, "again").await[2], 0);
    assert_eq!(versions(&site).await, [3, 0]);
    working.abort();
}

#[tokio::test]
async fn an_archived_version_refuses_the_import_until_it_is_restored() {
    let (site, old) = (site(), OldBucket::start(&["a", "cold"], true).await);
    old.archive("cold", false);
    submit(&site, &old, false).await;
    let working = work(&site);
    let job = job_with(&site, "job", r#""failed""#).await;
    assert!(
        job.contains("cold") && job.contains("restore-object"),
        "{job}"
    );
    assert_eq!(status(&site, Method::GET, "/photos").await, 404);
    old.archive("cold", true);
    assert_eq!(import(&site, &old, "restored").await, [2, 0, 0, 5]);
    // A version that was copied is no obstacle when its restore has expired.
    old.archive("cold", false);
    assert_eq!(import(&site, &old, "again").await, [0, 2, 0, 0]);
    working.abort();
}

#[tokio::test]
async fn unreadable_tags_refuse_the_import_or_fail_their_key() {
    let (site, old) = (site(), OldBucket::start(&["a", "b"], true).await);
    old.refuse("tagging", 403, usize::MAX);
    submit(&site, &old, false).await;
    let working = work(&site);
    let job = job_with(&site, "job", r#""failed""#).await;
    assert!(job.contains("s3:GetObjectTagging"), "{job}");
    assert_eq!(status(&site, Method::GET, "/photos").await, 404);

    old.recover();
    old.refuse("/photos/b?tagging", 403, usize::MAX);
    assert_eq!(import(&site, &old, "partly").await[2], 1);
    assert_eq!(versions(&site).await, [1, 0]);

    old.recover();
    old.refuse("/photos/b?tagging", 501, usize::MAX);
    assert_eq!(import(&site, &old, "unsupported").await[2], 0);
    old.refuse("/photos/a?tagging", 403, usize::MAX);
    let (failures, report) = report_of(&site, &old, "compare", "compared").await;
    assert!(failures == 1 && report.contains("tags of"), "{report}");
    working.abort();
}
