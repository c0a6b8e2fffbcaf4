//! The counters between the metadata and the disks: the data of feature level 20.
//!
//! `level-20/counters.tar.gz` has the directories that [`a_new_store_counts`] leaves: a store, and its shards as they were
//! one start earlier. With an absolute path in `CAIRN_ARCHIVE`, the test packs them into this file.

use std::fs;
use std::process::Command;

use cairn_compat_suite::Call;
use cairn_tests::s3;
use cairn_tests::server::Site;
use cairn_tests::tools::must_run;

use crate::bucket_snapshots::site;
use crate::growth::archive_if_asked;
use crate::release;
use crate::versions::send;

const KEY: &str = "kept/counted";
const OLDER: &str = "older-shards";
const STALE: &str = "has gone back in time";

fn content() -> Vec<u8> {
    KEY.repeat(1_000).into_bytes()
}

fn must_be_there(site: &Site) {
    let server = site.start();
    assert!(send(&server.client, &Call::new("GET", KEY), 200).body == content());
    server.stop();
}

#[test]
fn a_new_store_counts() {
    let site = site();
    let server = site.start();
    s3::make_bucket(&server.client, "kept");
    s3::must_put(&server.client, KEY, &content());
    server.stop();
    let (shards, older) = (site.home().join("data/shards"), site.home().join(OLDER));
    must_run(Command::new("cp").arg("-a").arg(shards).arg(older));
    must_be_there(&site);
    assert!(!site.printed().contains(STALE));
    archive_if_asked(&site, &["data", OLDER]);
}

#[test]
fn the_stored_counters_tell_the_current_shards_from_the_older_ones() {
    for is_older in [false, true] {
        let site = site();
        release::unpack("../level-20/counters.tar.gz", site.home());
        if is_older {
            let shards = site.home().join("data/shards");
            fs::remove_dir_all(&shards).unwrap();
            fs::rename(site.home().join(OLDER), shards).unwrap();
        }
        must_be_there(&site);
        assert_eq!(site.printed().contains(STALE), is_older);
    }
}
