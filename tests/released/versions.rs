//! Versions, tags, locks, a quota and the change log: the data of feature level 6.
//!
//! `level-6/one-directory.tar.gz` is the directory that [`a_store_of_level_5_gets_versions`] leaves. With an absolute path
//! in `CAIRN_ARCHIVE`, the test packs it into this file.

use std::path::Path;
use std::process::Command;

use cairn_compat_suite::checksums::content_md5;
use cairn_compat_suite::{Call, Client, Response, xml};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put, put, send_when_available};
use cairn_tests::server::{Server, Site};
use serde_json::Value;

use crate::{clock, release};

/// A bucket and an object of the first release.
const OLDER_BUCKET: &str = "second.bucket-1";
const OLDER_KEY: &str = "copy/one";
const NEW: &str = "with-versions";
const LOCKED: &str = "with-locks";

/// Enables versioning in a bucket of an older build, whose objects must be counted first. A write then keeps the object.
pub(crate) fn must_be_possible(client: &Client) {
    eventually("versioning can be enabled", HANG_LIMIT, || {
        let response = client.send(&versioning(OLDER_BUCKET, "Enabled"));
        let response = response.map_err(|why| why.to_string())?;
        let is_done = response.status == 200;
        is_done.then_some(()).ok_or_else(|| response.text())
    });
    let path = format!("{OLDER_BUCKET}/{OLDER_KEY}");
    let before = send(client, &Call::new("GET", &path), 200).body;
    must_put(client, &path, b"newer");
    let older = Call::new("GET", &path).query("versionId", "null");
    assert!(send(client, &older, 200).body == before, "{path} is lost");
}

pub(crate) fn versioning(bucket: &str, status: &str) -> Call {
    let body =
        format!("<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>");
    Call::new("PUT", bucket).query("versioning", "").body(body)
}

pub(crate) fn send(client: &Client, call: &Call, expected: u16) -> Response {
    let response = send_when_available(client, call);
    let (method, path) = (&call.method, &call.path);
    assert_eq!(
        response.status,
        expected,
        "{method} {path}: {}",
        response.text()
    );
    response
}

/// Writes everything that [`must_be_there`] expects.
fn write(client: &Client) {
    make_bucket(client, NEW);
    send(client, &versioning(NEW, "Enabled"), 200);
    must_put(client, &format!("{NEW}/a"), b"one");
    let tagged = put(&format!("{NEW}/a"), b"two".to_vec()).header("x-amz-tagging", "team=blue");
    send(client, &tagged, 200);
    must_put(client, &format!("{NEW}/gone"), b"gone");
    send(client, &Call::new("DELETE", &format!("{NEW}/gone")), 204);
    send(client, &versioning(NEW, "Suspended"), 200);
    must_put(client, &format!("{NEW}/null"), b"null");
    let quota = Call::new("PUT", &format!("v1/buckets/{NEW}/quota"));
    send(client, &quota.body(r#"{"bytes":1000}"#), 200);

    let create = Call::new("PUT", LOCKED).header("x-amz-bucket-object-lock-enabled", "true");
    send(client, &create, 200);
    let locked = |key: &str| {
        let call = put(&format!("{LOCKED}/{key}"), key.into());
        call.header("content-md5", &content_md5(key.as_bytes()))
    };
    let held = locked("held").header("x-amz-object-lock-legal-hold", "ON");
    send(client, &held, 200);
    let until = "2099-01-01T00:00:00Z";
    let kept = locked("kept").header("x-amz-object-lock-mode", "COMPLIANCE");
    let kept = kept.header("x-amz-object-lock-retain-until-date", until);
    send(client, &kept, 200);
}

/// The key and the version id of each element with this name in the listing of a bucket.
fn listed(client: &Client, bucket: &str, name: &str) -> Vec<(String, String)> {
    let call = Call::new("GET", bucket).query("versions", "");
    let listing = xml::parse(&send(client, &call, 200).text()).expect("the listing is valid");
    let text =
        |version: &xml::Element, name: &str| version.child(name).unwrap_or_default().to_owned();
    let versions = listing.all(name);
    versions
        .map(|one| (text(one, "Key"), text(one, "VersionId")))
        .collect()
}

fn must_be_there(client: &Client) {
    let versions = listed(client, NEW, "Version");
    let contents = versions.iter().map(|(key, id)| {
        let call = Call::new("GET", &format!("{NEW}/{key}")).query("versionId", id);
        (key.as_str(), send(client, &call, 200).text())
    });
    let contents: Vec<(&str, String)> = contents.collect();
    let expected = [
        ("a", "two"),
        ("a", "one"),
        ("gone", "gone"),
        ("null", "null"),
    ];
    assert_eq!(contents, expected.map(|(key, text)| (key, text.to_owned())));
    assert_eq!(versions.last().map(|last| last.1.as_str()), Some("null"));
    let markers = listed(client, NEW, "DeleteMarker");
    let markers = markers.iter().map(|(key, _)| key.as_str());
    assert_eq!(markers.collect::<Vec<&str>>(), ["gone"]);
    let tags = Call::new("GET", &format!("{NEW}/a")).query("tagging", "");
    assert!(
        send(client, &tags, 200)
            .text()
            .contains("<Value>blue</Value>")
    );
    for (key, id) in listed(client, LOCKED, "Version") {
        let call = Call::new("DELETE", &format!("{LOCKED}/{key}")).query("versionId", &id);
        send(client, &call, 403);
    }
    assert_eq!(listed(client, LOCKED, "Version").len(), 2);
    let older = listed(client, OLDER_BUCKET, "Version");
    assert_eq!(older.iter().filter(|(key, _)| key == OLDER_KEY).count(), 2);

    let usage = Call::new("GET", &format!("v1/buckets/{NEW}/usage"));
    let usage: Value = serde_json::from_str(&send(client, &usage, 200).text()).expect("JSON");
    let number = |place: &str| usage.pointer(place).and_then(Value::as_u64);
    let places = [
        "/objects",
        "/versions",
        "/delete_markers",
        "/bytes",
        "/quota/bytes",
    ];
    assert_eq!(places.map(number), [2, 4, 1, 14, 1_000].map(Some));
}

const EVENTS: [&str; 8] = [
    "BucketCreated",
    "BucketChanged",
    "ObjectCreated:Put",
    "ObjectCreated:Put",
    "ObjectCreated:Put",
    "ObjectRemoved:DeleteMarkerCreated",
    "BucketChanged",
    "ObjectCreated:Put",
];

/// The events of the bucket in the change log.
fn events(client: &Client) -> Vec<String> {
    let call = Call::new("GET", "v1/changes").query("bucket", NEW);
    let text = send(client, &call, 200).text();
    let lines = text
        .lines()
        .map(|line| -> Value { serde_json::from_str(line).expect("JSON") });
    let event = |line: Value| line.get("event")?.as_str().map(str::to_owned);
    let events = lines.filter_map(event);
    // Builds below feature level 8 do not log quotas.
    let ignored = ["Position", "QuotaChanged"];
    events
        .filter(|event| !ignored.contains(&event.as_str()))
        .collect()
}

pub(crate) fn as_released(server: &Server<'_>) -> Client {
    let client = &server.client;
    client.with_credentials(release::ACCESS_KEY, release::SECRET_KEY)
}

#[test]
#[ignore = "long: waits for the feature level, and makes an archive; stored::a_directory_of_a_server_that_was_killed and a_directory_with_versions_and_locks check the rule"]
fn a_store_of_level_5_gets_versions() {
    let mut site = Site::new(0);
    release::unpack_level_5(site.home());
    site.directories = vec![site.home().join("one")];
    site.credentials_given = false;
    let server = site.start();
    clock::accept(&as_released(&server));
    must_be_possible(&as_released(&server));
    write(&as_released(&server));
    must_be_there(&as_released(&server));
    assert_eq!(events(&as_released(&server)), EVENTS);
    server.stop();
    if let Some(archive) = std::env::var_os("CAIRN_ARCHIVE") {
        pack(site.home(), Path::new(&archive));
    }
    let server = site.start();
    must_be_there(&as_released(&server));
    assert_eq!(events(&as_released(&server)), EVENTS);
    server.stop();
}

#[test]
fn a_directory_with_versions_and_locks() {
    let mut site = Site::new(0);
    release::unpack_level_6(site.home());
    site.directories = vec![site.home().join("one")];
    site.credentials_given = false;
    let server = site.start();
    assert_eq!(events(&as_released(&server)), EVENTS);
    clock::accept(&as_released(&server));
    must_be_there(&as_released(&server));
    let marker = listed(&as_released(&server), NEW, "DeleteMarker")
        .remove(0)
        .1;
    let path = format!("{NEW}/gone");
    let undelete = Call::new("DELETE", &path).query("versionId", &marker);
    send(&as_released(&server), &undelete, 204);
    let found = send(&as_released(&server), &Call::new("GET", &path), 200);
    assert_eq!(found.text(), "gone");
    must_take_annotations(&as_released(&server));
    server.stop();
    let server = site.start();
    must_have_annotation(&as_released(&server));
    server.stop();
}

/// Expects what [`must_take_annotations`] has written.
pub(crate) fn must_have_annotation(client: &Client) {
    assert_eq!(send(client, &annotation("GET"), 200).text(), "text");
}

fn annotation(method: &str) -> Call {
    let call = Call::new(method, &format!("{NEW}/a")).query("annotation", "");
    call.query("annotationName", "name")
}

/// Annotates an object of an older build.
pub(crate) fn must_take_annotations(client: &Client) {
    send(client, &annotation("PUT").body("text"), 200);
}

/// Packs the data directory. GNU tar keeps its sparse files small.
pub(crate) fn pack(home: &Path, archive: &Path) {
    let mut tar = Command::new("tar");
    tar.arg("-czSf").arg(archive).arg("-C").arg(home).arg("one");
    let status = tar.status().expect("tar starts");
    assert!(status.success(), "{tar:?}: {status}");
}
