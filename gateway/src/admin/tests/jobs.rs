mod destinations;
mod forks;
mod locks;
mod permissions;
mod restores;
mod safety;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_s3::Timestamp;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use http::Method;
use serde_json::{Value, json};

use crate::fakes::keyspace::cluster::CountersKey;
use crate::fakes::{Call, Got, Site};
use crate::settings::Settings;

const ENABLED: &str = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";

/// Makes the gateway of a site work on jobs, until the returned task is aborted.
fn work(site: &Site) -> tokio::task::JoinHandle<()> {
    let gateway = site.gateway.clone();
    tokio::spawn(async move { gateway.inner.jobs.keep().await })
}

async fn with_objects(keys: &[&str]) -> Site {
    let site = Site::new(1, 0).with_bucket().await;
    for key in keys {
        put(&site, key, key).await;
    }
    site
}

async fn put(site: &Site, key: &str, body: &str) {
    let target = format!("/bucket/{key}");
    let got = site.call(Method::PUT, &target, body.to_owned()).await;
    assert_eq!(got.status, 200, "{}", got.text());
}

async fn keys(site: &Site, bucket: &str) -> Vec<String> {
    let listed = site.call(Method::GET, &format!("/{bucket}"), "").await;
    let text = listed.text();
    let keys = text.split("<Key>").skip(1);
    keys.filter_map(|rest| Some(rest.split_once("</Key>")?.0.to_owned()))
        .collect()
}

async fn submit(site: &Site, name: &str, job: &Value) -> Got {
    let document = job.to_string();
    site.call_as(name, Method::POST, "/v1/jobs", &[], document)
        .await
}

async fn show(site: &Site, name: &str) -> Value {
    let target = format!("/v1/jobs/{name}");
    let got = site.call(Method::GET, &target, "").await;
    assert_eq!(got.status, 200, "{}", got.text());
    serde_json::from_str(&got.text()).unwrap()
}

async fn steer(site: &Site, name: &str, change: &str) -> u16 {
    let target = format!("/v1/jobs/{name}/{change}");
    site.call(Method::POST, &target, "").await.status.as_u16()
}

/// Waits until a job has this status.
async fn until(site: &Site, name: &str, status: &str) -> Value {
    for _ in 0..2_000 {
        let job = show(site, name).await;
        if job["status"] == status {
            return job;
        }
        tokio::task::yield_now().await;
    }
    panic!("{}", show(site, name).await)
}

/// Submits a job of alice, and waits until it is done.
async fn done(site: &Site, job: &Value) -> Value {
    let got = submit(site, "alice", job).await;
    assert_eq!(got.status, 201, "{}", got.text());
    let job: Value = serde_json::from_str(&got.text()).unwrap();
    until(site, job["name"].as_str().unwrap(), "done").await
}

fn counts(job: &Value) -> [u64; 4] {
    ["objects", "bytes", "skipped", "failures"].map(|name| job[name].as_u64().unwrap())
}

#[tokio::test]
async fn a_prefix_is_deleted_and_the_change_log_names_the_job() {
    let site = with_objects(&["a/1", "a/22", "b"]).await;
    let working = work(&site);
    let job = json!({
        "kind": "delete", "name": "old",
        "specification": { "objects": { "bucket": "bucket", "prefix": "a/" } },
    });
    assert_eq!(counts(&done(&site, &job).await), [2, 7, 0, 0]);
    assert_eq!(keys(&site, "bucket").await, ["b"]);
    let changes = site
        .call(Method::GET, "/v1/changes?bucket=bucket", "")
        .await;
    let changes = changes.text();
    assert!(changes.contains("\"old\""), "{changes}");
    let again = submit(&site, "alice", &job).await;
    assert_eq!(again.status, 409, "{}", again.text());
    working.abort();
}

#[tokio::test]
async fn a_list_is_checked_first_and_its_failures_are_reported() {
    let site = with_objects(&["a", "b%20c", "d"]).await;
    let working = work(&site);
    let job = |text: &str| {
        let list = json!({ "text": text });
        let objects = json!({ "bucket": "bucket", "list": list });
        json!({ "kind": "delete", "name": "list", "specification": { "objects": objects } })
    };
    let wrong = submit(&site, "alice", &job("bucket,a\nother,b\n")).await;
    assert_eq!(wrong.status, 400);
    assert!(wrong.text().contains("line 2"), "{}", wrong.text());
    let listed = done(
        &site,
        &job("\u{feff}bucket,a\r\n\r\nbucket,missing\r\nbucket,b c"),
    )
    .await;
    assert_eq!(counts(&listed), [2, 6, 0, 1]);
    assert_eq!(listed["expected"], 3);
    assert_eq!(keys(&site, "bucket").await, ["d"]);
    let failures = site.call(Method::GET, "/v1/jobs/list/failures", "").await;
    let expected = "bucket,key,version_id,code,message\n\
                    bucket,missing,,NoSuchKey,\"The specified key does not exist.\"\n";
    assert_eq!(failures.text(), expected);
    working.abort();
}

#[tokio::test]
async fn a_list_can_be_an_object_and_the_report_too() {
    let site = with_objects(&["a", "b"]).await;
    put(&site, "list.csv", "key\nb\nmissing\n").await;
    let working = work(&site);
    let list = json!({ "object": { "bucket": "bucket", "key": "list.csv" } });
    let job = json!({
        "kind": "delete", "name": "list", "report": { "bucket": "bucket", "prefix": "reports/" },
        "specification": { "objects": { "bucket": "bucket", "list": list } },
    });
    let job = done(&site, &job).await;
    assert_eq!(job["reports"], json!(["s3://bucket/reports/list-1.csv"]));
    let report = site
        .call(Method::GET, "/bucket/reports/list-1.csv", "")
        .await;
    assert!(report.text().contains("bucket,missing,,NoSuchKey"));
    assert_eq!(
        keys(&site, "bucket").await,
        ["a", "list.csv", "reports/list-1.csv"]
    );
    working.abort();
}

#[tokio::test]
async fn objects_are_copied_once() {
    let site = with_objects(&["a/1", "a/2", "b"]).await;
    site.call(Method::PUT, "/other", "").await;
    let working = work(&site);
    let job = json!({
        "kind": "copy", "specification": {
            "objects": { "bucket": "bucket", "prefix": "a/" },
            "to": { "bucket": "other", "prefix": "new/" },
        },
    });
    assert_eq!(counts(&done(&site, &job).await), [2, 6, 0, 0]);
    assert_eq!(keys(&site, "other").await, ["new/1", "new/2"]);
    put(&site, "a/2", "changed").await;
    assert_eq!(counts(&done(&site, &job).await), [1, 7, 1, 0]);
    let copy = site.call(Method::GET, "/other/new/2", "").await;
    assert_eq!(copy.text(), "changed");
    let inside = json!({
        "kind": "copy", "specification": {
            "objects": { "bucket": "bucket" }, "to": { "bucket": "bucket", "prefix": "b/" },
        },
    });
    assert_eq!(counts(&done(&site, &inside).await)[0], 3);
    assert_eq!(keys(&site, "bucket").await.len(), 6);
    working.abort();
}

#[tokio::test]
async fn encrypted_copies_are_recognized() {
    let site = with_objects(&["a", "b"]).await;
    site.call(Method::PUT, "/other", "").await;
    let rule = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
                <SSEAlgorithm>aws:kms</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>\
                </ServerSideEncryptionConfiguration>";
    let set = site.call(Method::PUT, "/other?encryption", rule).await;
    assert_eq!(set.status, 200, "{}", set.text());
    let working = work(&site);
    let job = json!({
        "kind": "copy", "specification": {
            "objects": { "bucket": "bucket" }, "to": { "bucket": "other" },
        },
    });
    assert_eq!(counts(&done(&site, &job).await), [2, 2, 0, 0]);
    put(&site, "b", "c").await;
    assert_eq!(counts(&done(&site, &job).await), [1, 1, 1, 0]);
    working.abort();
}

#[tokio::test]
async fn objects_are_tagged_and_verified() {
    let site = with_objects(&["a", "b"]).await;
    put(&site, "long", &"x".repeat(100_000)).await;
    let working = work(&site);
    let objects = json!({ "bucket": "bucket" });
    let tag = json!({
        "kind": "tag", "specification": { "objects": objects, "set": { "team": "blue" } },
    });
    assert_eq!(counts(&done(&site, &tag).await)[0], 3);
    let tags = site.call(Method::GET, "/bucket/a?tagging", "").await;
    assert!(
        tags.text().contains("<Value>blue</Value>"),
        "{}",
        tags.text()
    );
    let verify = json!({ "kind": "verify", "specification": { "objects": objects } });
    assert_eq!(counts(&done(&site, &verify).await), [3, 100_002, 0, 0]);
    working.abort();
}

#[tokio::test]
async fn an_object_is_verified_without_the_key_of_the_client() {
    let settings = Settings {
        customer_keys_over_http: true,
        ..Settings::default()
    };
    let site = Site::with_settings(2, 1, settings).with_bucket().await;
    let start = "x-amz-server-side-encryption-customer";
    let headers = [
        (format!("{start}-algorithm"), "AES256".to_owned()),
        (format!("{start}-key"), STANDARD.encode([7; 32])),
        (
            format!("{start}-key-md5"),
            STANDARD.encode(cairn_digest::Md5::of([7; 32])),
        ),
    ];
    let headers: Vec<(&str, &str)> = headers
        .iter()
        .map(|(name, value)| (&name[..], &value[..]))
        .collect();
    let body = "x".repeat(100_000);
    let put = site.call_as("alice", Method::PUT, "/bucket/a", &headers, body);
    assert_eq!(put.await.status, 200);
    let working = work(&site);
    let objects = json!({ "bucket": "bucket" });
    let verify = json!({ "kind": "verify", "specification": { "objects": objects } });
    assert_eq!(counts(&done(&site, &verify).await), [1, 100_000, 0, 0]);
    working.abort();
}

#[tokio::test]
async fn versions_are_deleted_and_objects_restored() {
    let site = with_objects(&["a", "b"]).await;
    site.call(Method::PUT, "/bucket?versioning", ENABLED).await;
    put(&site, "a", "old").await;
    let counters = site.metadata.row(&CountersKey).unwrap();
    let then = Timestamp::from_millis(counters.time_ms).to_iso8601();
    put(&site, "a", "new").await;
    put(&site, "c", "new").await;
    let working = work(&site);
    let objects = json!({ "bucket": "bucket" });
    let restore = json!({ "kind": "restore", "specification": { "objects": objects, "to": then } });
    assert_eq!(counts(&done(&site, &restore).await)[0], 2);
    assert_eq!(site.call(Method::GET, "/bucket/a", "").await.text(), "old");
    assert_eq!(keys(&site, "bucket").await, ["a", "b"]);
    let all = json!({ "bucket": "bucket", "versions": "all" });
    let delete = json!({ "kind": "delete", "specification": { "objects": all } });
    done(&site, &delete).await;
    let versions = site.call(Method::GET, "/bucket?versions", "").await.text();
    assert!(!versions.contains("<Version>") && !versions.contains("<DeleteMarker>"));
    working.abort();
}

#[tokio::test]
async fn a_job_can_do_what_its_submitter_can() {
    let site = with_objects(&["a", "b"]).await;
    let job = json!({
        "kind": "delete", "name": "bobs",
        "specification": { "objects": { "bucket": "bucket", "list": { "text": "a\nb\n" } } },
    });
    let denied = submit(&site, "bob", &job).await;
    assert_eq!(
        denied.status,
        201,
        "a list needs no permission to list: {}",
        denied.text()
    );
    for name in ["alice", "nobody"] {
        let shown = site.call(Method::GET, "/v1/jobs/bobs", "").await;
        assert_eq!(shown.status, 404, "{name}");
    }
    let working = work(&site);
    for _ in 0..500 {
        tokio::task::yield_now().await;
    }
    let job = site
        .call_as("bob", Method::GET, "/v1/jobs/bobs", &[], "")
        .await;
    let job: Value = serde_json::from_str(&job.text()).unwrap();
    assert_eq!(
        (&job["status"], counts(&job)),
        (&json!("done"), [0, 0, 0, 2])
    );
    assert_eq!(keys(&site, "bucket").await, ["a", "b"]);
    let prefix = json!({
        "kind": "delete", "specification": { "objects": { "bucket": "bucket" } },
    });
    assert_eq!(submit(&site, "bob", &prefix).await.status, 403);
    working.abort();
}

#[tokio::test]
async fn a_job_with_a_small_share_shows_its_counts_during_the_pause() {
    let site = with_objects(&["a", "b"]).await;
    let job = json!({
        "kind": "delete", "name": "job", "share": 1,
        "specification": { "objects": { "bucket": "bucket" } },
    });
    assert_eq!(submit(&site, "alice", &job).await.status, 201);
    // The deletion takes 200 ms, so the pause lasts about 20 s.
    let clock = std::sync::Arc::clone(&site.clock);
    site.metadata.before(
        |call| {
            matches!(
                call,
                Call::Propose(Command::DeleteObjects(_) | Command::DeleteVersions(_))
            )
        },
        move |_| clock.advance(std::time::Duration::from_millis(200)),
    );
    let working = work(&site);
    let tick = async || {
        tokio::task::yield_now().await;
        site.clock.advance(std::time::Duration::from_millis(100));
    };
    for _ in 0..80 {
        tick().await;
    }
    assert!(keys(&site, "bucket").await.is_empty());
    let job = show(&site, "job").await;
    assert_eq!(job["status"], "running");
    assert_eq!(counts(&job), [2, 2, 0, 0]);
    for _ in 0..200 {
        tick().await;
    }
    assert_eq!(counts(&until(&site, "job", "done").await), [2, 2, 0, 0]);
    working.abort();
}

#[tokio::test]
async fn a_paused_job_waits_and_another_gateway_goes_on() {
    let site = with_objects(&["a", "b"]).await;
    let job = json!({
        "kind": "delete", "name": "job",
        "specification": { "objects": { "bucket": "bucket" } },
    });
    assert_eq!(submit(&site, "alice", &job).await.status, 201);
    assert_eq!(steer(&site, "job", "pause").await, 200);
    let working = work(&site);
    for _ in 0..500 {
        tokio::task::yield_now().await;
    }
    assert_eq!(show(&site, "job").await["status"], "paused");
    site.gateway.close().await;
    working.await.unwrap();
    let another = site.another_gateway();
    let working = work(&another);
    assert_eq!(steer(&another, "job", "resume").await, 200);
    assert_eq!(until(&another, "job", "done").await["undercounted"], false);
    assert!(keys(&another, "bucket").await.is_empty());
    for change in ["pause", "resume", "cancel"] {
        assert_eq!(steer(&another, "job", change).await, 409);
    }
    assert_eq!(steer(&another, "nothing", "pause").await, 404);
    assert_eq!(steer(&another, "job", "stop").await, 404);
    working.abort();
}

/// Returns another gateway of a store in which the first gateway has stopped during a step of `job`.
async fn after_a_lost_step() -> Site {
    let site = with_objects(&["a", "b"]).await;
    let job = json!({
        "kind": "delete", "name": "job",
        "specification": { "objects": { "bucket": "bucket" } },
    });
    assert_eq!(submit(&site, "alice", &job).await.status, 201);
    // The gateway takes the job, deletes one object, and ends before it has stored the step.
    let take = Command::StepJob(wire::StepJob {
        name: "job".to_owned(),
        ..wire::StepJob::default()
    });
    let session = site.gateway.inner.service.enter().await.unwrap();
    session.propose(take).await.unwrap();
    drop(session);
    site.call(Method::DELETE, "/bucket/a", "").await;
    site.gateway.close().await;
    site.another_gateway()
}

#[tokio::test]
async fn a_job_that_has_lost_a_step_says_that_its_counts_are_too_low() {
    let another = after_a_lost_step().await;
    let working = work(&another);
    let ended = until(&another, "job", "done").await;
    assert_eq!(
        (&ended["deleted"], &ended["undercounted"]),
        (&json!(1), &json!(true))
    );
    working.abort();
}

/// No gateway takes such a job again, so only its row can tell.
#[tokio::test]
async fn a_job_that_is_cancelled_after_a_lost_step_says_that_its_counts_are_too_low() {
    let another = after_a_lost_step().await;
    assert_eq!(steer(&another, "job", "cancel").await, 200);
    let ended = until(&another, "job", "cancelled").await;
    assert_eq!(ended["undercounted"], true);
}

#[tokio::test]
async fn a_repeated_copy_takes_no_other_object_of_the_same_length_for_its_own() {
    let site = with_objects(&["a/1"]).await;
    let job = json!({
        "kind": "copy", "name": "job", "specification": {
            "objects": { "bucket": "bucket", "prefix": "a/" },
            "to": { "bucket": "bucket", "prefix": "b/" },
        },
    });
    assert_eq!(submit(&site, "alice", &job).await.status, 201);
    let take = Command::StepJob(wire::StepJob {
        name: "job".to_owned(),
        ..wire::StepJob::default()
    });
    let session = site.gateway.inner.service.enter().await.unwrap();
    session.propose(take).await.unwrap();
    drop(session);
    put(&site, "b/1", "old").await;
    site.gateway.close().await;
    let another = site.another_gateway();
    let working = work(&another);
    until(&another, "job", "done").await;
    let copy = another.call(Method::GET, "/bucket/b/1", "").await;
    assert_eq!(copy.text(), "a/1");
    working.abort();
}

#[tokio::test]
async fn only_the_operator_sees_the_tasks_and_an_error_outlasts_its_outage() {
    let site = Site::new(1, 0);
    let service = site.gateway.inner.service.clone();
    let refresh = tokio::spawn(async move { service.path.views.keep(&service.tasks).await });
    let refresh_until = async |is_failing: bool| {
        let tasks = &site.gateway.inner.service.tasks;
        while !tasks
            .list()
            .iter()
            .any(|(_, task)| task.steps > 0 && task.is_failing == is_failing)
        {
            site.clock.advance(std::time::Duration::from_secs(1));
            tokio::task::yield_now().await;
        }
    };
    site.metadata.set_down(true);
    refresh_until(true).await;
    site.metadata.set_down(false);
    refresh_until(false).await;
    refresh.abort();

    let target = "/v1/jobs?system=true";
    let got = site.call_as("root", Method::GET, target, &[], "").await;
    let listed: Value = serde_json::from_str(&got.text()).unwrap();
    let tasks = listed["tasks"].as_array().unwrap();
    let view = tasks
        .iter()
        .find(|task| task["name"] == "cluster-view")
        .unwrap();
    assert_eq!(view["status"], "resting");
    assert!(view["last_error"].is_string(), "{view}");
    assert_eq!(site.call(Method::GET, target, "").await.status, 403);
    let wrong = site.call_as("root", Method::GET, "/v1/jobs?system=yes", &[], "");
    assert_eq!(wrong.await.status, 400);
}

#[tokio::test]
async fn the_operator_sees_background_work_and_can_pause_the_movement_of_data() {
    let site = Site::new(1, 0);
    let call = async |method, target: &str| {
        let got = site.call_as("root", method, target, &[], "").await;
        let document: Value = serde_json::from_str(&got.text()).unwrap();
        (got.status.as_u16(), document)
    };
    let (_, listed) = call(Method::GET, "/v1/jobs").await;
    let names = listed["jobs"].as_array().unwrap().iter();
    let names: Vec<&str> = names.map(|job| job["name"].as_str().unwrap()).collect();
    assert_eq!(names, ["data-movement", "metadata-audit", "repair"]);
    let (status, paused) = call(Method::POST, "/v1/jobs/data-movement/pause").await;
    assert_eq!((status, &paused["status"]), (200, &json!("paused")));
    let (_, resumed) = call(Method::POST, "/v1/jobs/data-movement/resume").await;
    assert_eq!(resumed["status"], "resting");
    assert_eq!(call(Method::POST, "/v1/jobs/repair/pause").await.0, 409);
    let own = site.call(Method::GET, "/v1/jobs", "").await;
    assert_eq!(own.text(), r#"{"jobs":[]}"#);
}
