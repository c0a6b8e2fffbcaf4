//! Objects that the source has deleted since their import.

use super::*;

#[tokio::test]
async fn only_imported_objects_that_the_source_lacks_are_reported_and_deleted() {
    for has_versions in [false, true] {
        let keys = ["deleted", "replaced", "unlisted", "unknown", "stays"];
        let (site, old) = (site(), OldBucket::start(&keys, has_versions).await);
        let working = work(&site);
        import(&site, &old, "job").await;
        keys[..4].iter().for_each(|key| old.remove(key));
        old.refuse("HEAD /photos/unlisted", 200, usize::MAX);
        old.refuse("/photos/unknown", 403, usize::MAX);
        for target in ["/photos/own", "/photos/replaced"] {
            call(&site, Method::PUT, target, "of a client").await;
        }
        let (failures, report) = report_of(&site, &old, "compare", "before").await;
        assert_eq!(failures, 2 + u64::from(has_versions), "{report}");
        assert_eq!(status(&site, Method::GET, "/photos/deleted").await, 200);

        assert_eq!(
            report_of(&site, &old, "import-delete", "deletion").await.0,
            1
        );
        for key in keys.into_iter().chain(["own"]) {
            let expected = if key == "deleted" { 404 } else { 200 };
            assert_eq!(
                status(&site, Method::GET, &format!("/photos/{key}")).await,
                expected,
                "{key}"
            );
        }
        let (failures, report) = report_of(&site, &old, "compare", "after").await;
        assert!(
            failures == 1 && report.contains("photos,unknown,"),
            "{report}"
        );
        working.abort();
    }
}

#[tokio::test]
async fn a_locked_version_and_a_version_of_an_existing_key_are_only_reported() {
    let (site, old) = (site(), OldBucket::start(&["locked", "undone"], true).await);
    old.set("object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>");
    old.describe("locked", "x-amz-object-lock-legal-hold", "ON");
    old.add("undone", &[("second", 2_000)]);
    let working = work(&site);
    assert_eq!(import(&site, &old, "job").await, [3, 0, 0, 18]);
    old.remove("locked");
    old.remove("undone");
    let (_, report) = report_of(&site, &old, "import-delete", "deletion").await;
    assert_eq!(report.matches(",Kept,").count(), 2, "{report}");
    let (failures, report) = report_of(&site, &old, "compare", "compared").await;
    assert!(
        failures == 2 && report.contains(" 's3://photos/undone'`"),
        "{report}"
    );
    working.abort();
}

/// Returns the submission of a job, with further fields in its specification.
fn job_with(old: &OldBucket, kind: &str, name: &str, fields: &Value) -> Value {
    let mut job: Value = serde_json::from_str(&document(old, name, false, "skip")).unwrap();
    job["kind"] = kind.into();
    for (field, value) in fields.as_object().unwrap() {
        job["specification"][field] = value.clone();
    }
    job
}

async fn dry_run_of_deletion(site: &Site, old: &OldBucket, fields: &Value) -> Got {
    let mut job = job_with(old, "import-delete", "", fields);
    job.as_object_mut().unwrap().remove("name");
    ask(site, Method::POST, "/v1/dry-runs", &job.to_string()).await
}

async fn failure_of(site: &Site, name: &str) -> String {
    let job = async || call(site, Method::GET, &format!("/v1/jobs/{name}"), "").await;
    until(site, async || job().await.contains(r#""status":"failed""#)).await;
    job().await
}

#[tokio::test]
async fn nothing_is_deleted_in_a_bucket_with_another_source() {
    let site = site();
    let one = OldBucket::start(&["one"], false).await;
    let two = OldBucket::start(&["two"], false).await;
    let working = work(&site);
    import(&site, &one, "first").await;
    for is_imported in [false, true] {
        if is_imported {
            import(&site, &two, "second").await;
        }
        for fields in [json!({}), json!({ "prefix": "o", "allow_empty": true })] {
            let job = job_with(&two, "import-delete", "deletion", &fields).to_string();
            for refusal in [
                dry_run_of_deletion(&site, &two, &fields).await,
                ask(&site, Method::POST, "/v1/jobs", &job).await,
            ] {
                assert_eq!(refusal.status, 409, "{}", refusal.text());
                assert!(refusal.text().contains(" --compare`"), "{}", refusal.text());
            }
        }
    }
    assert_eq!(status(&site, Method::GET, "/photos/one").await, 200);
    working.abort();
}

#[tokio::test]
async fn a_deletion_takes_the_neighbours_of_a_folder_only_on_request() {
    let site = site();
    let old = OldBucket::start(&["log/a", "logins.db"], false).await;
    let working = work(&site);
    import(&site, &old, "job").await;
    old.remove("logins.db");
    for (fields, status) in [
        (json!({ "prefix": "log" }), 400),
        (json!({ "prefix": "log/" }), 200),
        (json!({ "prefix": "log", "plain_prefix": true }), 200),
    ] {
        let response = dry_run_of_deletion(&site, &old, &fields).await;
        assert_eq!(response.status, status, "{}", response.text());
    }
    working.abort();
}

#[tokio::test]
async fn a_source_that_lists_nothing_deletes_only_on_request() {
    for (has_versions, prefix) in [(false, ""), (true, ""), (false, "a"), (true, "a")] {
        let (site, old) = (site(), OldBucket::start(&["a", "b"], has_versions).await);
        let working = work(&site);
        import(&site, &old, "job").await;
        old.remove("a");
        if prefix.is_empty() {
            old.remove("b");
        }
        let fields = json!({ "prefix": prefix });
        let refusal = dry_run_of_deletion(&site, &old, &fields).await;
        assert_eq!(refusal.status, 409, "{}", refusal.text());
        let job = job_with(&old, "import-delete", "refused", &fields);
        call(&site, Method::POST, "/v1/jobs", &job.to_string()).await;
        assert!(
            failure_of(&site, "refused")
                .await
                .contains("--delete --allow-empty")
        );
        assert_eq!(status(&site, Method::GET, "/photos/a").await, 200);

        let allowed = json!({ "prefix": prefix, "allow_empty": true });
        let job = job_with(&old, "import-delete", "allowed", &allowed);
        call(&site, Method::POST, "/v1/jobs", &job.to_string()).await;
        counts_of(&site, "allowed").await;
        assert_eq!(status(&site, Method::GET, "/photos/a").await, 404);
        // With nothing to delete, an empty source is no danger.
        assert_eq!(dry_run_of_deletion(&site, &old, &fields).await.status, 200);
        working.abort();
    }
}

#[tokio::test]
async fn a_live_import_that_serves_clients_is_cancelled_only_by_force() {
    let (site, old) = (site(), OldBucket::start(&["a"], false).await);
    old.refuse("GET /photos/a", 503, usize::MAX);
    submit(&site, &old, true).await;
    let working = work(&site);
    let is_listed = async || {
        ask(&site, Method::GET, "/photos", "")
            .await
            .text()
            .contains("<Key>")
    };
    until(&site, &is_listed).await;
    let refusal = ask(&site, Method::POST, "/v1/jobs/job/cancel", "").await;
    assert_eq!(refusal.status, 409);
    assert!(refusal.text().contains("job cancel job --force"));
    assert!(is_listed().await);
    call(&site, Method::POST, "/v1/jobs/job/cancel?force=true", "").await;
    assert!(!is_listed().await);
    working.abort();
}

#[tokio::test]
async fn a_live_import_that_has_waited_brings_back_no_deleted_object() {
    let (site, old) = (site(), OldBucket::start(&["a"], false).await);
    submit(&site, &old, true).await;
    call(&site, Method::POST, "/v1/jobs/job/pause", "").await;
    let working = work(&site);
    import(&site, &old, "other").await;
    site.clock.advance(Duration::from_secs(1));
    call(&site, Method::DELETE, "/photos/a", "").await;
    call(&site, Method::POST, "/v1/jobs/job/resume", "").await;
    assert!(failure_of(&site, "job").await.contains("--restore-deleted"));
    assert_eq!(status(&site, Method::GET, "/photos/a").await, 404);
    working.abort();
}
