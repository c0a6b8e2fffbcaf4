//! A snapshot, its schedule, a renamed object and a commit with a token: the data of feature level 16.
//!
//! `level-16/snapshots.tar.gz` has the directory that [`a_new_store_makes_snapshots_and_commits`] leaves. With an absolute
//! path in `CAIRN_ARCHIVE`, the test packs it into this file.

use std::time::Duration;

use cairn_compat_suite::{Call, xml};
use cairn_tests::s3;
use cairn_tests::server::{Server, Site};
use serde_json::{Value, json};

use crate::growth::archive_if_asked;
use crate::versions::send;
use crate::{clock, release};

const ALIAS: &str = "photos--monday-s3alias";
const PICTURE: [u8; 9_000] = [7; 9_000];
const COMMIT: &str = r#"{"token": "t", "operations": [
    {"copy": {"from": "latest", "key": "previous"}}, {"put": {"key": "latest", "base64": "dHdv"}}]}"#;

pub(crate) fn site() -> Site {
    let mut site = Site::new(0);
    site.directories = vec![site.home().join("data")];
    site
}

fn must_be_there(server: &Server<'_>) {
    let get = |path: &str, status| send(&server.client, &Call::new("GET", path), status);
    let old = get(&format!("{ALIAS}/draft"), 200);
    let renamed = get("photos/cover", 200);
    assert!(old.body == PICTURE && renamed.body == PICTURE);
    assert_eq!(renamed.header("last-modified"), old.header("last-modified"));
    get("photos/draft", 404);
    get(&format!("{ALIAS}/cover"), 404);
    assert_eq!(get(&format!("{ALIAS}/latest"), 200).text(), "one");
    assert_eq!(get("photos/previous", 200).text(), "one");
    assert_eq!(get("photos/latest", 200).text(), "two");
    let snapshots = get("v1/buckets/photos/snapshots", 200).text();
    assert!(
        snapshots.contains(r#""keep":7"#) && snapshots.contains("auto-"),
        "{snapshots}"
    );
    // The schedule still deletes the snapshots that it made before schedules had names.
    let listing: Value = serde_json::from_str(&snapshots).expect("it is JSON");
    for (pointer, expected) in [
        ("/snapshots/0/schedule", Value::Null),
        ("/snapshots/1/schedule", json!("default")),
        ("/schedules/0/every_seconds", json!(86_400)),
    ] {
        assert_eq!(listing.pointer(pointer), Some(&expected), "{snapshots}");
    }
    let versions = Call::new("GET", "photos")
        .query("versions", "")
        .query("prefix", "draft");
    let versions = xml::parse(&send(&server.client, &versions, 200).text()).expect("a listing");
    let held = versions.texts("Version/VersionId").concat();
    let delete = Call::new("DELETE", "photos/draft").query("versionId", &held);
    assert!(send(&server.client, &delete, 403).text().contains("monday"));
}

#[test]
fn a_new_store_makes_snapshots_and_commits() {
    let site = site();
    let server = site.start();
    let must = |call: Call| send(&server.client, &call, 200);
    s3::make_bucket(&server.client, "photos");
    let enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    must(
        Call::new("PUT", "photos")
            .query("versioning", "")
            .body(enabled),
    );
    s3::must_put(&server.client, "photos/draft", &PICTURE);
    s3::must_put(&server.client, "photos/latest", b"one");
    must(Call::new("PUT", ALIAS));
    // The rename has to be in another second than the upload.
    std::thread::sleep(Duration::from_secs(1));
    let rename = Call::new("PUT", "photos/cover").query("renameObject", "");
    must(rename.header("x-amz-rename-source", "draft"));
    must(Call::new("POST", "v1/buckets/photos/commit").body(COMMIT));
    must(
        Call::new("PUT", "v1/buckets/photos/snapshot-schedule")
            .body(r#"{"every": "1d", "keep": 7}"#),
    );
    must_be_there(&server);
    server.stop();
    archive_if_asked(&site, &["data"]);
}

#[test]
fn the_stored_rows_and_the_stored_entries_each_have_the_snapshots_and_commits() {
    for is_replayed in [false, true] {
        let site = site();
        release::unpack("../level-16/snapshots.tar.gz", site.home());
        if is_replayed {
            std::fs::remove_dir_all(site.directories[0].join("metadata/gen-1")).unwrap();
        }
        let server = site.start();
        clock::accept(&server.client);
        must_be_there(&server);
    }
}
