//! A journal that has replaced a damaged journal, and whose group headers repeat where the log ends.
//!
//! `level-19/salvaged.tar.gz` has the directory that [`a_new_store_is_salvaged`] leaves. With an absolute path in
//! `CAIRN_ARCHIVE`, the test packs it into this file.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::process::Command;

use cairn_compat_suite::Call;
use cairn_tests::server::Site;
use cairn_tests::tools::must_run;
use cairn_tests::{binary, s3};

use crate::growth::archive_if_asked;
use crate::release;
use crate::versions::send;

const KEYS: [&str; 2] = ["kept/before", "kept/after"];
const BLOCK: u64 = 4_096;

fn content(key: &str) -> Vec<u8> {
    key.repeat(1_000).into_bytes()
}

fn site() -> Site {
    let mut site = Site::new(0);
    site.directories = vec![site.home().join("data")];
    site
}

/// Opens the segment in which the log begins. The other segments are free, and have only zeros.
fn first_segment(site: &Site) -> File {
    let journal = site.home().join("data/metadata/journal");
    let entries = journal.read_dir().expect("the journal exists").flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    paths.sort();
    let open = |path| File::options().read(true).write(true).open(path).ok();
    let has_group = |file: &File| {
        let mut magic = [0; 8];
        file.read_exact_at(&mut magic, 0).is_ok() && magic == *b"CAIRNJL1"
    };
    let first = paths.iter().filter_map(open).find(has_group);
    first.expect("a segment is in use")
}

fn must_be_there(site: &Site) {
    let server = site.start();
    for key in KEYS {
        assert!(send(&server.client, &Call::new("GET", key), 200).body == content(key));
    }
    server.stop();
}

#[test]
fn a_new_store_is_salvaged() {
    let site = site();
    let [before, after] = KEYS;
    let server = site.start();
    s3::make_bucket(&server.client, "kept");
    s3::must_put(&server.client, before, &content(before));
    server.stop();
    first_segment(&site).set_len(5 * BLOCK).unwrap();
    must_run(
        Command::new(binary::cairn())
            .arg("restore")
            .args(&site.directories),
    );
    let server = site.start();
    s3::must_put(&server.client, after, &content(after));
    server.stop();
    must_be_there(&site);
    archive_if_asked(&site, &["data"]);
}

#[test]
fn the_stored_journal_opens_with_and_without_a_lost_group() {
    for lost_block in [None, Some(2)] {
        let site = site();
        release::unpack("../level-19/salvaged.tar.gz", site.home());
        if let Some(block) = lost_block {
            let zeroed = first_segment(&site).write_all_at(&[0; 512], block * BLOCK);
            zeroed.unwrap();
        }
        must_be_there(&site);
        let is_replaced = site.printed().contains("the damaged journal was replaced");
        assert_eq!(is_replaced, lost_block.is_some());
    }
}
