//! `cairn export` reads the directories of every feature level without a server having converted them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_compat_suite::{Call, xml};
use cairn_s3::Timestamp;
use cairn_tests::server::Site;
use cairn_tests::{binary, s3};
use cairn_world::Clock as _;
use cairn_world::real::RealClock;

use crate::release;
use crate::versions::send;

fn entries(folder: &Path) -> Vec<PathBuf> {
    let entries = folder.read_dir().into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

fn count_files(path: &Path) -> usize {
    let below = entries(path).into_iter().map(|entry| count_files(&entry));
    usize::from(path.is_file()) + below.sum::<usize>()
}

/// The lines in the lists of an export, which name the objects that have another file or none.
fn listed(folder: &Path) -> Vec<serde_json::Value> {
    let lists = entries(&folder.join("_cairn-export")).into_iter();
    let text: String = lists
        .filter_map(|list| std::fs::read_to_string(list).ok())
        .collect();
    text.lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect()
}

/// Exports each store of an archive.
fn exports(archive: &str) {
    let unpacked = Site::new(0);
    release::unpack(&format!("../{archive}"), unpacked.home());
    let mut stores: BTreeMap<String, Vec<PathBuf>> = BTreeMap::new();
    for dir in entries(unpacked.home()) {
        if dir.join("shards").is_dir() {
            let identity = std::fs::read_to_string(dir.join("cairn-directory.toml"));
            let identity = identity.expect("a data directory has an identity");
            let store = identity.lines().filter(|line| line.starts_with("cluster"));
            stores.entry(store.collect()).or_default().push(dir);
        }
    }
    assert!(!stores.is_empty(), "{archive}");
    for directories in stores.into_values() {
        exports_store(archive, directories);
    }
}

/// Exports a store, and compares the files with the objects that a server then has.
fn exports_store(archive: &str, directories: Vec<PathBuf>) {
    let mut site = Site::new(0);
    site.directories = directories;
    let folder = site.home().join("exported");
    let mut export = Command::new(binary::cairn());
    let output = export
        .arg("export")
        .args(&site.directories)
        .arg("--to")
        .arg(&folder)
        .output();
    let output = output.expect("the program starts");
    let said = String::from_utf8_lossy(&output.stderr);
    let listed = listed(&folder);

    let started_ms = RealClock::new().wall() - 1_000;
    let server = site.start();
    let buckets = send(&server.client, &Call::new("GET", "/"), 200).text();
    let buckets = xml::parse(&buckets).expect("the listing is valid");
    let mut compared = 0;
    for bucket in buckets
        .texts("Buckets/Bucket/Name")
        .iter()
        .map(String::as_str)
    {
        let mut files = 0;
        for object in s3::list_all(&server.client, bucket, 1_000).expect("the listing is valid") {
            let name = format!("{bucket}/{}", object.key);
            let got = s3::send_when_available(&server.client, &Call::new("GET", &name));
            let modified = got
                .header("last-modified")
                .and_then(Timestamp::from_http_date);
            // The server writes inventories and access logs by itself.
            if modified.is_some_and(|time| time.millis() >= started_ms) {
                continue;
            }
            let text =
                |line: &serde_json::Value, field: &str| Some(line.get(field)?.as_str()?.to_owned());
            let line = listed.iter().find(|line| {
                text(line, "bucket").as_deref() == Some(bucket)
                    && text(line, "key").as_ref() == Some(&object.key)
            });
            let other_name = line.and_then(|line| text(line, "file"));
            let file = folder.join(other_name.as_ref().unwrap_or(&name));
            // Only its client has the key of such an object, and one archive has a lost object on purpose.
            if got.status == 400 || got.status != 200 && got.text().contains("DataLost") {
                assert!(line.is_some() && !file.exists(), "{archive}: {name}");
            } else if !(file.is_dir() && got.body.is_empty()) {
                assert!(
                    std::fs::read(&file).is_ok_and(|bytes| bytes == got.body),
                    "{archive}: {name}: {said}"
                );
                files += usize::from(file.starts_with(folder.join(bucket)));
                compared += 1;
            }
        }
        assert_eq!(
            count_files(&folder.join(bucket)),
            files,
            "{archive}: {bucket}"
        );
    }
    assert!(
        compared > 0 && !said.contains("may be missing"),
        "{archive}: {said}"
    );
    assert_eq!(
        output.status.success(),
        listed.is_empty(),
        "{archive}: {said}"
    );
}

#[test]
fn the_first_release_is_exported() {
    exports("2e85582/one-directory-killed.tar.gz");
}

#[test]
fn the_export_of_an_unfinished_takeover_has_the_copied_objects_and_fails() {
    let site = Site::new(0);
    release::unpack("../level-25/takeover.tar.gz", site.home());
    let mut export = Command::new(binary::cairn());
    export.current_dir(site.home());
    let output = export
        .args(["export", "data/.cairn", "--to", "exported"])
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success(), "{said}");
    assert!(said.contains("the import of plain is unfinished"), "{said}");
    let bucket = site.home().join("exported/plain");
    assert_eq!(std::fs::read(bucket.join("copied")).unwrap(), b"old");
    assert_eq!(std::fs::read(bucket.join("replaced")).unwrap(), b"new");
    assert_eq!(count_files(&bucket), 2);
}

#[test]
#[ignore = "long: starts a server on each archive; the_first_release_is_exported checks the oldest"]
fn every_feature_level_is_exported() {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("released");
    let archives = entries(&released)
        .into_iter()
        .flat_map(|folder| entries(&folder));
    let names =
        archives.filter_map(|path| Some(path.strip_prefix(&released).ok()?.to_str()?.to_owned()));
    // The archive of a cluster needs its own network to start, and a backup is no data directory. The export of a
    // takeover is incomplete, and has its own test. The sites of `account_numbers` have no objects.
    let names: Vec<String> = names
        .filter(|name| name.ends_with(".tar.gz") && !name.contains("cluster"))
        .filter(|name| !name.contains("complete-backup") && !name.contains("takeover"))
        .filter(|name| !name.contains("/account-"))
        .collect();
    assert!(names.len() > 20, "{names:?}");
    names.iter().rev().for_each(|name| exports(name));
}
