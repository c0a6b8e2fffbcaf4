//! Named schedules, a schedule whose period has changed, the record of a rename and a restore that is paused halfway: the
//! data of feature level 24.
//!
//! `level-24/restores.tar.gz` has the directory that [`a_new_store_gets_named_schedules_and_a_paused_restore`] leaves. With an
//! absolute path in `CAIRN_ARCHIVE`, the test packs it into this file.

use cairn_compat_suite::{Call, Client};
use cairn_tests::s3::{self, make_bucket, must_put};
use cairn_tests::sites::SitePair;
use serde_json::{Value, json};

use crate::growth::archive_if_asked;
use crate::replication::{new_directory, one_directory};
use crate::versions::{as_released, send};
use crate::{clock, release};

const BUCKET: &str = "v1/buckets/data";
const JOB: &str = "v1/jobs/undo";
/// The restore brings these objects back. At the smallest share, that takes several steps.
const COMMITS: usize = 8;
const OBJECTS_PER_COMMIT: usize = 250;

fn call(root: &Client, method: &str, path: &str, body: &str, status: u16) -> Value {
    let response = send(root, &Call::new(method, path).body(body.to_owned()), status);
    serde_json::from_slice(&response.body).expect("it is JSON")
}

fn set_schedule(root: &Client, name: &str, every: &str) -> Value {
    let schedule = json!({ "every": every, "keep": 1 }).to_string();
    let path = format!("{BUCKET}/snapshot-schedules/{name}");
    call(root, "PUT", &path, &schedule, 200)
}

/// Returns the names of the snapshots that a schedule will delete, or that none will.
fn snapshots_of(root: &Client, schedule: Option<&str>) -> Vec<String> {
    let listing = call(root, "GET", &format!("{BUCKET}/snapshots"), "", 200);
    let all = listing.get("snapshots").and_then(Value::as_array);
    let text = |one: &Value, name: &str| Some(one.get(name)?.as_str()?.to_owned());
    all.into_iter()
        .flatten()
        .filter(|one| text(one, "schedule").as_deref() == schedule)
        .filter_map(|one| text(one, "name"))
        .collect()
}

fn change_all(root: &Client, operation: impl Fn(String) -> Value) {
    for commit in 0..COMMITS {
        let keys = (0..OBJECTS_PER_COMMIT).map(|number| format!("many/{commit}/{number}"));
        let operations: Vec<Value> = keys.map(&operation).collect();
        let body = json!({ "operations": operations }).to_string();
        call(root, "POST", &format!("{BUCKET}/commit"), &body, 200);
    }
}

/// The source can mean `data/report` and `report`.
fn rename(root: &Client, status: u16) {
    let call = Call::new("PUT", "data/done").query("renameObject", "");
    let call = call.header("x-amz-rename-source", "data/report");
    send(root, &call, status);
}

fn count_restored(root: &Client) -> usize {
    let all = s3::list_all(root, "data", 1_000).expect("the listing is valid");
    all.iter()
        .filter(|one| one.key.starts_with("many/"))
        .count()
}

#[test]
#[ignore = "long: makes the archive; stored_schedules_and_renames_go_on checks the rules"]
fn a_new_store_gets_named_schedules_and_a_paused_restore() {
    let site = new_directory();
    let server = site.start();
    let root = &as_released(&server);
    make_bucket(root, "data");
    let enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    let versioning = Call::new("PUT", "data").query("versioning", "");
    send(root, &versioning.body(enabled), 200);
    must_put(root, "data/data/report", b"inner");
    must_put(root, "data/report", b"outer");
    rename(root, 200);
    change_all(root, |key| json!({ "put": { "key": key, "base64": "" } }));
    set_schedule(root, "default", "1d");
    set_schedule(root, "default", "2m");
    // No period may end before the restore has begun.
    let schedules = "v1/jobs/snapshot-schedules";
    call(root, "POST", &format!("{schedules}/pause"), "", 200);
    SitePair::wait_for(root, schedules, "/status", &json!("paused"));
    set_schedule(root, "often", "1m");
    change_all(root, |key| json!({ "delete": { "key": key } }));
    must_put(root, "data/many/later", b"the restore deletes this");

    let snapshot = snapshots_of(root, Some("often")).concat();
    let objects = json!({ "bucket": "data", "prefix": "many/" });
    let specification = json!({ "objects": objects, "snapshot": snapshot });
    let job =
        json!({ "kind": "restore", "name": "undo", "share": 1, "specification": specification });
    call(root, "POST", "v1/jobs", &job.to_string(), 201);
    // A job that is paused finishes its step first.
    SitePair::wait_for(root, JOB, "/status", &json!("running"));
    call(root, "POST", &format!("{JOB}/pause"), "", 200);
    SitePair::wait_for(root, JOB, "/status", &json!("paused"));
    call(root, "POST", &format!("{schedules}/resume"), "", 200);
    assert!(count_restored(root) < COMMITS * OBJECTS_PER_COMMIT);
    server.stop();
    archive_if_asked(&site, &["one"]);
}

#[test]
fn stored_schedules_and_renames_go_on() {
    let site = one_directory();
    release::unpack("../level-24/restores.tar.gz", site.home());
    let server = site.start();
    let root = &as_released(&server);
    clock::accept(root);
    rename(root, 404);
    assert_eq!(
        send(root, &Call::new("GET", "data/done"), 200).text(),
        "inner"
    );

    // Setting a schedule carries it out at once.
    let job = call(root, "GET", JOB, "", 200);
    assert_eq!(job["status"], "paused");
    let used = job["specification"]["snapshot"]
        .as_str()
        .unwrap()
        .to_owned();
    set_schedule(root, "often", "1m");
    let often = snapshots_of(root, Some("often"));
    assert!(often.len() > 1 && often.contains(&used), "{often:?}");
    assert_eq!(set_schedule(root, "default", "2m")["earlier_snapshots"], 1);
    assert_eq!(snapshots_of(root, None).len(), 1);
    server.stop();
}

#[test]
#[ignore = "long: the job works at the smallest share; stored_schedules_and_renames_go_on checks that it is read"]
fn a_stored_restore_goes_on_and_releases_its_snapshot() {
    let site = one_directory();
    release::unpack("../level-24/restores.tar.gz", site.home());
    let server = site.start();
    let root = &as_released(&server);
    clock::accept(root);
    let job = call(root, "GET", JOB, "", 200);
    let used = job["specification"]["snapshot"]
        .as_str()
        .unwrap()
        .to_owned();
    send(root, &Call::new("HEAD", "data/many/later"), 200);
    call(root, "POST", &format!("{JOB}/resume"), "", 200);
    SitePair::wait_for(root, JOB, "/status", &json!("done"));
    send(root, &Call::new("HEAD", "data/many/later"), 404);
    assert_eq!(count_restored(root), COMMITS * OBJECTS_PER_COMMIT);
    set_schedule(root, "often", "1m");
    assert!(!snapshots_of(root, Some("often")).contains(&used));
    server.stop();
}
