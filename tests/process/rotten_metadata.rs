//! A damaged store of the metadata never leads to wrong results. A server that needs the damaged row ends,
//! and its next start rebuilds the store from snapshot and journal.

use std::path::Path;

use cairn_tests::oracle::{Answer, Observation};
use cairn_tests::s3::{self, make_bucket, must_put, observe};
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

#[test]
fn a_server_with_damaged_metadata_ends_and_its_next_start_repairs_them() {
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

    let server = site.start();
    observe(&server.client, &path(ROTTEN)).expect_err("the damaged row must be unreadable");
    let first = observe(&server.client, &path(0)).expect("the other rows are readable");
    assert!(matches!(first, Observation::Present { bytes, .. } if bytes == content(0)));
    // A write to this key must read the row first.

    let answer = s3::answer(&server.client.send(&s3::put(&path(ROTTEN), b"new".to_vec())));
    assert_ne!(answer, Answer::Acknowledged);
    assert!(!server.wait_exit().success());

    let server = site.start();
    for number in 0..OBJECTS {
        let Ok(Observation::Present { bytes, .. }) = observe(&server.client, &path(number)) else {
            panic!("object {number} is lost");
        };
        let written = number == ROTTEN && bytes == b"new";
        assert!(written || bytes == content(number), "{number}");
    }
}
