//! A damaged store of the metadata never leads to wrong results. A server that needs the damaged row rebuilds the store
//! from snapshot and journal while it runs.

use std::os::unix::fs::FileExt as _;
use std::path::Path;

use cairn_compat_suite::{Call, Signing};
use cairn_tests::oracle::Observation;
use cairn_tests::s3::{make_bucket, must_put, observe};
use cairn_tests::server::Site;

const OBJECTS: u32 = 400;
const ROTTEN: u32 = 200;

fn path(number: u32) -> String {
    format!("rotting/{number:03}")
}

fn content(number: u32) -> Vec<u8> {
    number.to_be_bytes().repeat(20)
}

/// Flips a bit in the row of the object with this ETag. The row contains the ETag.
fn rot(disk: &Path, etag: &str) {
    let etag = etag.trim_matches('"').as_bytes();
    let files = |dir: &Path| std::fs::read_dir(dir).into_iter().flatten().flatten();
    let trees = files(&disk.join("metadata/gen-1"));
    let tables = trees.flat_map(|tree| files(&tree.path().join("tables")));
    let mut found = tables.filter_map(|table| {
        let bytes = std::fs::read(table.path()).expect("the table is readable");
        let mut windows = bytes.windows(etag.len());
        let at = windows.position(|window| window == etag)?;
        Some((table.path(), bytes, at))
    });
    let (path, mut bytes, at) = found.next().expect("a table contains the row");
    *bytes.get_mut(at).expect("the offset is in the file") ^= 1;
    std::fs::write(path, bytes).expect("the file is writable");
}

/// A stopped server with a damaged row.
fn rotten() -> Site {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "rotting");
    for number in 0..OBJECTS {
        must_put(&server.client, &path(number), &content(number));
    }
    let Ok(Observation::Present { etag, .. }) = observe(&server.client, &path(ROTTEN)) else {
        panic!("it was put");
    };
    server.stop();
    rot(
        site.directories.first().expect("the directory exists"),
        &etag,
    );
    site
}

#[test]
fn a_write_that_meets_a_damaged_row_waits_for_its_repair() {
    let site = rotten();
    let server = site.start();
    must_put(&server.client, &path(ROTTEN), b"new");
    site.wait_for_output("the store is repaired");
    for number in 0..OBJECTS {
        let Ok(Observation::Present { bytes, .. }) = observe(&server.client, &path(number)) else {
            panic!("object {number} is lost");
        };
        assert_eq!(bytes == b"new", number == ROTTEN);
        assert!(number == ROTTEN || bytes == content(number), "{number}");
    }
}

#[test]
fn health_and_status_show_a_damaged_row_that_cannot_be_repaired() {
    let site = rotten();
    let server = site.start();
    let segment = site.directories[0].join("metadata/journal/segment-000001");
    let segment = std::fs::File::options().write(true).open(segment);
    let zeroed = segment.and_then(|file| file.write_all_at(&[0; 4_096], 50 * 4_096));
    zeroed.expect("the segment is writable");
    observe(&server.client, &path(ROTTEN)).expect_err("the damaged row must be unreadable");
    site.wait_for_output("its repair has failed");
    let status = server
        .admin(&["cluster"])
        .output()
        .expect("the program starts");
    let status = String::from_utf8_lossy(&status.stdout);
    assert!(
        status.contains("WARNING: some metadata cannot be read"),
        "{status}"
    );
    let health = server
        .client
        .send(&Call::new("GET", "health").signing(Signing::None));
    let health = health.expect("the server answers").text();
    assert!(health.contains("some metadata cannot be read"), "{health}");
}
