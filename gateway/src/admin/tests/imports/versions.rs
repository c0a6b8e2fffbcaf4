//! What is here if some versions of an object cannot be copied.

use cairn_wire::metadata as wire;

use super::*;
use crate::fakes::Signer;

const SUSPENDED: &str =
    "<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>";

/// Returns the object `a` as a client reads it: its content, or the status without one.
async fn read(site: &Site) -> String {
    let got = ask(site, Method::GET, "/photos/a", "").await;
    if got.status.is_success() {
        got.text()
    } else {
        got.status.as_u16().to_string()
    }
}

/// Returns the versions of `a` from the newest to the oldest: their lengths, or `x` for a delete marker.
async fn history(site: &Site) -> String {
    let listed = call(site, Method::GET, "/photos?versions", "").await;
    let entries = listed.split("<Key>a</Key>").skip(1);
    let length = |entry: &str| {
        let length = entry
            .split_once("<Size>")
            .map(|(_, rest)| rest.chars().next());
        length.flatten().unwrap_or('x')
    };
    entries.map(length).collect()
}

/// Refuses to send a version of `a`.
fn refuse(old: &OldBucket, version: usize, status: u16) {
    let request = format!("GET /photos/a?versionId={version}");
    old.refuse(&request, status, usize::MAX);
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn an_older_version_never_passes_for_the_object() {
    // The version that fails, and the versions here afterwards. Their lengths are 1 to 3.
    for (failed, object, versions, repeated, versions_then) in [
        (1, "ccc", "32x", [0, 2, 1, 0], "32x"),
        (2, "ccc", "3x1", [0, 2, 1, 0], "3x1"),
        (3, "404", "x21", [1, 2, 0, 3], "3x21"),
    ] {
        for status in [400, 403] {
            let (site, old) = (site(), OldBucket::start(&[], true).await);
            old.add("a", &[("a", 1_000), ("bb", 2_000), ("ccc", 3_000)]);
            refuse(&old, failed, status);
            let working = work(&site);
            let [objects, skipped, failures, _] = import(&site, &old, "one").await;
            assert_eq!([objects, skipped, failures], [2, 0, 1], "{failed} {status}");
            assert_eq!(read(&site).await, object, "{failed} {status}");
            assert_eq!(history(&site).await, versions, "{failed} {status}");
            // What cannot be copied in its place any more stays in the list.
            old.recover();
            assert_eq!(
                import(&site, &old, "two").await,
                repeated,
                "{failed} {status}"
            );
            assert_eq!(read(&site).await, "ccc");
            assert_eq!(history(&site).await, versions_then, "{failed} {status}");
            working.abort();
        }
    }
}

#[tokio::test]
async fn a_failure_that_lasts_is_listed_each_time_and_adds_no_delete_markers() {
    let (site, old) = (site(), OldBucket::start(&[], true).await);
    old.add("a", &[("a", 1_000), ("bb", 2_000), ("ccc", 3_000)]);
    refuse(&old, 2, 400);
    refuse(&old, 3, 400);
    let working = work(&site);
    for (name, expected) in [("one", [1, 0, 2, 1]), ("two", [0, 1, 2, 0])] {
        assert_eq!(import(&site, &old, name).await, expected);
        assert_eq!(
            (read(&site).await, history(&site).await),
            ("404".into(), "xx1".into())
        );
    }
    // Versions that follow later do not hide the gap.
    old.add("a", &[("dddd", 4_000)]);
    assert_eq!(import(&site, &old, "three").await, [1, 1, 2, 4]);
    assert_eq!(
        (read(&site).await, history(&site).await),
        ("dddd".into(), "4xx1".into())
    );
    working.abort();
}

#[tokio::test]
async fn delete_markers_are_copied_although_a_version_before_them_fails() {
    let (site, old) = (site(), OldBucket::start(&[], true).await);
    old.add("a", &[("a", 1_000), ("bb", 2_000), ("", 3_000)]);
    refuse(&old, 2, 400);
    let working = work(&site);
    assert_eq!(import(&site, &old, "one").await, [2, 0, 1, 1]);
    assert_eq!(
        (read(&site).await, history(&site).await),
        ("404".into(), "xx1".into())
    );
    working.abort();
}

#[tokio::test]
async fn the_object_appears_when_the_old_store_has_removed_what_could_not_be_copied() {
    let (site, old) = (site(), OldBucket::start(&[], true).await);
    old.add("a", &[("a", 1_000), ("bb", 2_000)]);
    refuse(&old, 2, 400);
    let working = work(&site);
    assert_eq!(import(&site, &old, "one").await, [1, 0, 1, 1]);
    assert_eq!(read(&site).await, "404");
    old.remove("a");
    assert_eq!(import(&site, &old, "two").await, [0, 1, 0, 0]);
    assert_eq!(
        (read(&site).await, history(&site).await),
        ("a".into(), "1".into())
    );
    // What was deleted here stays deleted.
    call(&site, Method::DELETE, "/photos/a", "").await;
    import(&site, &old, "three").await;
    assert_eq!(read(&site).await, "404");
    working.abort();
}

#[tokio::test]
async fn an_object_that_was_replaced_there_does_not_stay_here_if_the_new_one_fails() {
    let (site, old) = (site(), OldBucket::start(&["a"], false).await);
    let working = work(&site);
    assert_eq!(import(&site, &old, "one").await, [1, 0, 0, 1]);
    old.put("a", &["new"], 9_000);
    old.refuse("GET /photos/a", 400, usize::MAX);
    assert_eq!(import(&site, &old, "two").await, [0, 0, 1, 0]);
    assert_eq!(read(&site).await, "404");
    old.recover();
    assert_eq!(import(&site, &old, "three").await, [1, 0, 0, 3]);
    assert_eq!(read(&site).await, "new");
    working.abort();
}

#[tokio::test]
async fn a_live_import_shows_no_older_version_either() {
    let (site, old) = (site(), OldBucket::start(&[], true).await);
    old.add("a", &[("a", 1_000), ("bb", 2_000), ("ccc", 3_000)]);
    refuse(&old, 2, 400);
    submit(&site, &old, true).await;
    let working = work(&site);
    // The middle version is lost, so the import does not wait for it.
    assert_eq!(counts(&site).await[2], 1);
    assert_eq!(
        (read(&site).await, history(&site).await),
        ("ccc".into(), "3x1".into())
    );
    working.abort();
}

#[tokio::test]
async fn a_live_import_waits_for_the_newest_version() {
    let (site, old) = (site(), OldBucket::start(&[], true).await);
    old.add("a", &[("a", 1_000), ("bb", 2_000)]);
    refuse(&old, 2, 400);
    submit(&site, &old, true).await;
    let working = work(&site);
    until(&site, async || {
        let job = call(&site, Method::GET, "/v1/jobs/job", "").await;
        let job: Value = serde_json::from_str(&job).unwrap();
        job["rests_until"].is_string()
    })
    .await;
    // The old store still has the object.
    assert_eq!(read(&site).await, "503");
    old.recover();
    assert_eq!(read(&site).await, "bb");
    assert_eq!(history(&site).await, "2x1");
    working.abort();
}

#[tokio::test]
async fn a_live_import_shows_what_has_changed_since_an_earlier_one() {
    let (site, old) = (site(), OldBucket::start(&["a"], false).await);
    let working = work(&site);
    assert_eq!(import(&site, &old, "one").await, [1, 0, 0, 1]);
    old.put("a", &["new"], 9_000);
    submit(&site, &old, true).await;
    // The import itself does not get on.
    old.refuse("max-keys=1000 ", 503, usize::MAX);
    let is_live = async || {
        let versioning = call(&site, Method::GET, "/photos?versioning", "").await;
        versioning.contains("Suspended")
    };
    until(&site, is_live).await;
    until(&site, async || read(&site).await == "new").await;
    working.abort();
}

/// Suspends versioning as the change of another site does.
async fn suspend_unchecked(site: &Site) {
    let service = &site.gateway.inner.service;
    let name = cairn_s3::BucketName::parse("photos").unwrap();
    let command = wire::entry::Command::PutVersioning(wire::PutVersioning {
        bucket: service.bucket(&name).await.unwrap().unwrap().id,
        versioning: wire::Versioning::Suspended.into(),
        ..Default::default()
    });
    service
        .enter()
        .await
        .unwrap()
        .propose(command)
        .await
        .unwrap();
    until(site, async || {
        call(site, Method::GET, "/photos?versioning", "")
            .await
            .contains("Suspended")
    })
    .await;
}

#[tokio::test]
async fn suspending_the_versioning_during_an_import_drops_no_version() {
    for (live, is_suspended_elsewhere) in [(true, false), (false, false), (false, true)] {
        let (site, old) = (site(), OldBucket::start(&[], true).await);
        old.add("a", &[("a", 1_000), ("bb", 2_000), ("ccc", 3_000)]);
        refuse(&old, 2, 503);
        submit(&site, &old, live).await;
        let working = work(&site);
        until(&site, async || {
            let listed = ask(&site, Method::GET, "/photos?versions", "").await;
            listed.text().contains("<Key>")
        })
        .await;
        let suspended = ask(&site, Method::PUT, "/photos?versioning", SUSPENDED).await;
        assert_eq!(suspended.status, 409);
        if is_suspended_elsewhere {
            suspend_unchecked(&site).await;
        }
        old.recover();
        assert_eq!(counts(&site).await[2], u64::from(is_suspended_elsewhere));
        import(&site, &old, "again").await;
        assert_eq!(history(&site).await, "321");
        working.abort();
    }
}

/// Returns a time that has just passed. The fake metadata has its own time, which a write reveals.
async fn moment(site: &Site) -> String {
    call(site, Method::PUT, "/photos/moment", "").await;
    site.metadata.advance(Duration::from_secs(2));
    site.clock.advance(Duration::from_secs(2));
    let written = ask(site, Method::HEAD, "/photos/moment", "").await;
    written.header("last-modified").to_owned()
}

#[tokio::test]
async fn the_period_of_a_cancelled_live_import_stays_unknown() {
    let (site, old) = (site(), OldBucket::start(&["a"], true).await);
    old.hang("GET /photos/a");
    submit(&site, &old, true).await;
    let working = work(&site);
    let is_listed = async || {
        ask(&site, Method::GET, "/photos", "")
            .await
            .text()
            .contains("<Key>")
    };
    until(&site, is_listed).await;
    let status_at = async |time: &str| {
        let headers = [("x-cairn-as-of", time)];
        site.call_as("root", Method::GET, "/photos/a", &headers, "")
            .await
            .status
    };
    let during = moment(&site).await;
    assert_eq!(status_at(&during).await, 400);
    call(&site, Method::POST, "/v1/jobs/job/cancel?force=true", "").await;
    let between = moment(&site).await;
    old.recover();
    call(
        &site,
        Method::POST,
        "/v1/jobs",
        &document(&old, "again", true, "skip"),
    )
    .await;
    counts_of(&site, "again").await;
    assert_eq!(status_at(&during).await, 400);
    assert_eq!(status_at(&between).await, 404);
    assert_eq!(status_at(&moment(&site).await).await, 200);
    working.abort();
}

async fn iam(site: &Site, operation: &str, parameters: Value) -> String {
    let target = format!("/v1/iam/{operation}");
    call(site, Method::POST, &target, &parameters.to_string()).await
}

async fn allow_app(site: &Site, actions: &[&str]) {
    let statement = json!({ "Effect": "Allow", "Action": actions, "Resource": "*" });
    let policy = json!({ "Version": "2012-10-17", "Statement": statement }).to_string();
    iam(
        site,
        "PutUserPolicy",
        json!({ "UserName": "app", "PolicyName": "own", "PolicyDocument": policy }),
    )
    .await;
}

/// Submits the live import `job` as the new administrator `app`. Returns the access key of that user.
async fn submit_as_app(site: &Site, old: &OldBucket) -> String {
    iam(site, "CreateUser", json!({ "UserName": "app" })).await;
    allow_app(site, &["s3:*", "cairn.admin:*"]).await;
    let key = iam(site, "CreateAccessKey", json!({ "UserName": "app" })).await;
    let key: Value = serde_json::from_str(&key).unwrap();
    let text = |name: &str| key["AccessKey"][name].as_str().unwrap().to_owned();
    let signer = Signer {
        access_key: text("AccessKeyId"),
        secret_key: text("SecretAccessKey"),
        ..site.signer("root")
    };
    let job = bytes::Bytes::from(document(old, "job", true, "skip"));
    let submitted = site
        .send(signer.sign(&Method::POST, "/v1/jobs", &[], &job), job)
        .await;
    assert_eq!(submitted.status, 201, "{}", submitted.text());
    signer.access_key
}

#[tokio::test]
async fn an_import_whose_submitter_may_not_work_names_the_cause_and_can_be_replaced() {
    for is_removed in [true, false] {
        let (site, old) = (site(), OldBucket::start(&["a", "b"], true).await);
        old.refuse("GET /photos/a", 400, usize::MAX);
        let key = submit_as_app(&site, &old).await;
        let working = work(&site);
        let job = async || {
            let job = call(&site, Method::GET, "/v1/jobs/job", "").await;
            serde_json::from_str::<Value>(&job).unwrap()
        };
        until(&site, async || job().await["status"] == "resting").await;
        old.recover();
        iam(
            &site,
            "DeleteUserPolicy",
            json!({ "UserName": "app", "PolicyName": "own" }),
        )
        .await;
        if is_removed {
            iam(
                &site,
                "DeleteAccessKey",
                json!({ "UserName": "app", "AccessKeyId": key }),
            )
            .await;
            iam(&site, "DeleteUser", json!({ "UserName": "app" })).await;
        }
        until(&site, async || job().await["problem"].is_string()).await;
        assert_eq!(call(&site, Method::GET, "/photos/b", "").await, "b");
        let uncopied = ask(&site, Method::GET, "/photos/a", "").await;
        assert_eq!(uncopied.status, 503);
        assert!(
            uncopied.text().contains("who submitted"),
            "{}",
            uncopied.text()
        );

        call(&site, Method::POST, "/v1/jobs/job/resume", "").await;
        until(&site, async || job().await["status"] == "failed").await;
        let failed = job().await;
        assert!(
            failed["objects"] == 1 && failed["failures"] == 1,
            "{failed}"
        );
        call(
            &site,
            Method::POST,
            "/v1/jobs",
            &document(&old, "again", true, "skip"),
        )
        .await;
        assert_eq!(counts_of(&site, "again").await, [1, 1, 0, 1]);
        assert_eq!(read(&site).await, "a");
        working.abort();
    }
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn filling_a_gap_shows_no_older_version_in_the_present_or_the_past() {
    for status in [400, 403] {
        let (site, old) = (site(), OldBucket::start(&[], true).await);
        old.add("a", &[("a", 1_000), ("bb", 2_000), ("ccc", 3_000)]);
        let working = work(&site);
        let mut gaps = Vec::new();
        for first_refused in [1, 2, 3] {
            (first_refused..=3).for_each(|version| refuse(&old, version, status));
            import(&site, &old, &format!("from-{first_refused}")).await;
            assert_eq!(read(&site).await, "404", "{status} {first_refused}");
            gaps.push(moment(&site).await);
            old.recover();
        }
        assert_eq!(import(&site, &old, "all").await, [1, 2, 0, 3]);
        assert_eq!(import(&site, &old, "again").await, [0, 3, 0, 0]);
        assert_eq!(read(&site).await, "ccc");
        for time in &gaps {
            let headers = [("x-cairn-as-of", time.as_str())];
            let past = site
                .call_as("root", Method::GET, "/photos/a", &headers, "")
                .await;
            assert_eq!(past.status, 404, "{status} {time}: {}", past.text());
        }
        assert_eq!(history(&site).await, "3x2x1");
        working.abort();
    }
}

#[tokio::test]
async fn cancelling_ends_the_period_of_an_import_whose_submitter_has_lost_its_permissions() {
    let (site, old) = (site(), OldBucket::start(&["a"], true).await);
    old.hang("GET /photos/a");
    submit_as_app(&site, &old).await;
    let working = work(&site);
    until(&site, async || {
        ask(&site, Method::GET, "/photos", "")
            .await
            .text()
            .contains("<Key>")
    })
    .await;
    iam(
        &site,
        "DeleteUserPolicy",
        json!({ "UserName": "app", "PolicyName": "own" }),
    )
    .await;
    call(&site, Method::POST, "/v1/jobs/job/cancel?force=true", "").await;
    let later = moment(&site).await;
    let headers = [("x-cairn-as-of", later.as_str())];
    let past = site
        .call_as("root", Method::GET, "/photos/a", &headers, "")
        .await;
    assert_eq!(past.status, 404, "{}", past.text());
    working.abort();
}

#[tokio::test]
async fn versioning_stays_enabled_until_a_cancelled_import_has_stopped() {
    let (site, old) = (site(), OldBucket::start(&["a", "b"], true).await);
    old.hang("GET /photos/a");
    submit(&site, &old, false).await;
    let working = work(&site);
    until(&site, async || {
        ask(&site, Method::GET, "/photos/b", "").await.status == 200
    })
    .await;
    let cancelled = call(&site, Method::POST, "/v1/jobs/job/cancel", "").await;
    assert!(cancelled.contains("has not stopped yet"), "{cancelled}");
    let suspend = async || {
        ask(&site, Method::PUT, "/photos?versioning", SUSPENDED)
            .await
            .status
    };
    assert_eq!(suspend().await, 409);
    until(&site, async || suspend().await == 200).await;
    working.abort();
}

/// The circumstances in which an import is cancelled.
#[derive(Clone, Copy, Debug)]
enum Cancelled {
    Running,
    Paused,
    WithoutPermissions,
    AfterOtherPrefix,
    WithItsSuccessor,
}

#[tokio::test]
async fn a_cancelled_import_hides_a_key_whose_newest_version_has_not_arrived() {
    use Cancelled::{AfterOtherPrefix, Paused, Running, WithItsSuccessor, WithoutPermissions};
    for case in [
        Running,
        Paused,
        WithoutPermissions,
        AfterOtherPrefix,
        WithItsSuccessor,
    ] {
        let (site, old) = (site(), OldBucket::start(&["0"], true).await);
        old.add("a", &[("a", 1_000), ("bb", 2_000)]);
        old.hang("GET /photos/a?versionId=2");
        submit_as_app(&site, &old).await;
        let working = work(&site);
        let text = async |target| ask(&site, Method::GET, target, "").await.text();
        let post = async |target: &str, body: &str| call(&site, Method::POST, target, body).await;
        until(&site, async || {
            text("/photos?versions").await.matches("<Key>").count() == 2
        })
        .await;
        site.metadata.advance(Duration::from_secs(1));
        if !matches!(case, Running | WithoutPermissions) {
            post("/v1/jobs/job/pause", "").await;
            until(&site, async || {
                text("/v1/jobs/job").await.contains("\"paused\"")
            })
            .await;
        }
        let other = document(&old, "other", false, "skip");
        match case {
            Running | Paused => {}
            WithoutPermissions => {
                iam(
                    &site,
                    "DeleteUserPolicy",
                    json!({ "UserName": "app", "PolicyName": "own" }),
                )
                .await;
            }
            AfterOtherPrefix => {
                post(
                    "/v1/jobs",
                    &other.replace("\"live\"", "\"prefix\":\"z\",\"live\""),
                )
                .await;
                counts_of(&site, "other").await;
            }
            WithItsSuccessor => drop(post("/v1/jobs", &other).await),
        }
        post("/v1/jobs/job/cancel?force=true", "").await;
        if matches!(case, WithItsSuccessor) {
            post("/v1/jobs/other/cancel", "").await;
        }
        until(&site, async || history(&site).await == "x1").await;
        assert_eq!(text("/photos/0").await, "0", "{case:?}");
        let job = text("/v1/jobs/job").await;
        assert!(job.contains("missing or outdated"), "{case:?} {job}");
        old.recover();
        assert_eq!(import(&site, &old, "again").await, [1, 2, 0, 2], "{case:?}");
        assert_eq!(read(&site).await, "bb");
        working.abort();
    }
}

#[tokio::test]
async fn a_resting_import_shows_that_its_access_key_no_longer_works() {
    let (site, old) = (site(), OldBucket::start(&["a"], true).await);
    old.refuse("GET /photos/a", 400, usize::MAX);
    let key = submit_as_app(&site, &old).await;
    let working = work(&site);
    let shows = async |text| {
        call(&site, Method::GET, "/v1/jobs/job", "")
            .await
            .contains(text)
    };
    until(&site, async || shows("\"resting\"").await).await;
    iam(
        &site,
        "DeleteAccessKey",
        json!({ "UserName": "app", "AccessKeyId": key }),
    )
    .await;
    until(&site, async || shows("no longer works").await).await;
    assert!(shows("\"resting\"").await);
    working.abort();
}

/// What the submitter of a live import loses.
#[derive(Clone, Copy, Debug)]
enum Loss {
    OnlyKey,
    RotatedKey,
    OperatorActions,
    WritePermission,
}

#[tokio::test]
async fn requests_use_the_source_only_while_the_submitter_may_import() {
    let mut wrong = Vec::new();
    // A listing writes nothing, so it needs no permission to write.
    for (loss, reason, expected) in [
        (Loss::OnlyKey, "no longer works", [503, 503]),
        (Loss::RotatedKey, "no longer works", [200, 200]),
        (Loss::OperatorActions, "cairn.admin:", [503, 503]),
        (Loss::WritePermission, "may not write", [200, 503]),
    ] {
        let (site, old) = (site(), OldBucket::start(&["a", "b"], true).await);
        old.refuse("GET /photos/a", 400, usize::MAX);
        let key = submit_as_app(&site, &old).await;
        let working = work(&site);
        let job = async || call(&site, Method::GET, "/v1/jobs/job", "").await;
        let status = async |target| ask(&site, Method::GET, target, "").await.status.as_u16();
        let add_key = async || iam(&site, "CreateAccessKey", json!({ "UserName": "app" })).await;
        until(&site, async || job().await.contains("\"resting\"")).await;
        old.recover();
        assert_eq!(status("/photos").await, 200);
        assert!(!job().await.contains(reason));

        let inactive = json!({ "UserName": "app", "AccessKeyId": key, "Status": "Inactive" });
        match loss {
            Loss::OnlyKey => drop(iam(&site, "UpdateAccessKey", inactive).await),
            Loss::RotatedKey => {
                add_key().await;
                iam(&site, "UpdateAccessKey", inactive).await;
            }
            Loss::OperatorActions => allow_app(&site, &["s3:*"]).await,
            Loss::WritePermission => {
                allow_app(&site, &["s3:Get*", "s3:List*", "cairn.admin:*"]).await
            }
        }
        // A gateway reads the job again after five seconds.
        site.clock.advance(Duration::from_secs(5));
        let (found, shown) = (
            [status("/photos").await, status("/photos/a").await],
            job().await,
        );
        if found != expected || !shown.contains(reason) {
            wrong.push(format!("{loss:?}: {found:?} {shown}"));
        }
        assert_eq!(status("/photos/b").await, 200, "{loss:?}");

        match loss {
            Loss::OnlyKey => drop(add_key().await),
            Loss::RotatedKey => {}
            Loss::OperatorActions | Loss::WritePermission => {
                allow_app(&site, &["s3:*", "cairn.admin:*"]).await
            }
        }
        until(&site, async || status("/photos/a").await == 200).await;
        working.abort();
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// Waits until `job` has one of these statuses, and returns its description.
async fn job_in(site: &Site, statuses: &[&str]) -> Value {
    let job = async || {
        serde_json::from_str::<Value>(&call(site, Method::GET, "/v1/jobs/job", "").await).unwrap()
    };
    until(site, async || {
        statuses.contains(&job().await["status"].as_str().unwrap())
    })
    .await;
    job().await
}

#[tokio::test]
async fn one_resume_continues_an_idle_job_after_a_key_rotation() {
    for status in ["resting", "paused"] {
        let (site, old) = (site(), OldBucket::start(&["a"], true).await);
        old.refuse("GET /photos/a", 400, usize::MAX);
        let key = submit_as_app(&site, &old).await;
        let working = work(&site);
        job_in(&site, &["resting"]).await;
        if status == "paused" {
            call(&site, Method::POST, "/v1/jobs/job/pause", "").await;
        }
        old.recover();
        iam(&site, "CreateAccessKey", json!({ "UserName": "app" })).await;
        iam(
            &site,
            "DeleteAccessKey",
            json!({ "UserName": "app", "AccessKeyId": key }),
        )
        .await;
        call(&site, Method::POST, "/v1/jobs/job/resume", "").await;
        let job = job_in(&site, &["paused", "done"]).await;
        assert_eq!(job["status"], "done", "{status}: {job}");
        working.abort();
    }
}

#[tokio::test]
async fn a_replaced_live_import_copies_nothing_more() {
    let (site, old) = (site(), OldBucket::start(&["a"], true).await);
    old.refuse("GET /photos/a", 400, usize::MAX);
    submit(&site, &old, true).await;
    let working = work(&site);
    job_in(&site, &["resting"]).await;
    old.recover();
    site.metadata.advance(Duration::from_secs(1));
    call(
        &site,
        Method::POST,
        "/v1/jobs",
        &document(&old, "again", true, "skip"),
    )
    .await;
    counts_of(&site, "again").await;
    let versions = call(&site, Method::GET, "/photos?versions", "").await;
    for rest in versions.split("<VersionId>").skip(1) {
        let (id, _) = rest.split_once('<').unwrap();
        call(
            &site,
            Method::DELETE,
            &format!("/photos/a?versionId={id}"),
            "",
        )
        .await;
    }
    call(&site, Method::POST, "/v1/jobs/job/resume", "").await;
    let job = job_in(&site, &["failed", "done"]).await;
    assert_eq!(read(&site).await, "404");
    assert!(
        job["problem"]
            .as_str()
            .unwrap()
            .contains("again has replaced"),
        "{job}"
    );
    working.abort();
}
