//! Slots that move, have moved and wait for their release: the data of feature level 12, and the upgrade to it.
//!
//! `level-12/five-directories.tar.gz` has the directories that [`a_new_store_is_stopped_in_the_middle_of_moves`] leaves.
//! With an absolute path in `CAIRN_ARCHIVE`, the test packs them into this file. Directory `d` is absent and has been
//! emptied, slots are on their way to `e` at a low rate, and the server is in maintenance.
//!
//! `e6f3ea21/moved.tar.gz` has a store of release 0.1.0 with the objects of [`write`]. It grew from `a`, `b` and `c` to five
//! directories, and its moves have left their shards behind. `backup` is a backup of the metadata from before the moves.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use cairn_compat_suite::Call;
use cairn_tests::binary;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::must_run;
use serde_json::Value;

use crate::versions::send;
use crate::{clock, release};

const LOOK_EVERY: Duration = Duration::from_millis(300);
const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];
const OBJECTS: u8 = 40;
/// Shards of this object are so large that their room is free as soon as they are deleted.
const LENGTH: usize = 600_000;

/// A server coded 2+1 with these directories, which are created if they do not exist.
fn use_directories(site: &mut Site, names: &[&str]) {
    site.arguments = ["--coding", "2+1"].map(str::to_owned).to_vec();
    site.directories = names.iter().map(|name| site.home().join(name)).collect();
    for directory in &site.directories {
        std::fs::create_dir_all(directory).expect("the directory is created");
    }
}

pub(crate) fn write(server: &Server<'_>) {
    make_bucket(&server.client, "grown");
    for name in 0..OBJECTS {
        must_put(
            &server.client,
            &format!("grown/{name}"),
            &vec![name; LENGTH],
        );
    }
}

pub(crate) fn must_be_there(server: &Server<'_>) {
    for name in 0..OBJECTS {
        let read = Call::new("GET", &format!("grown/{name}"));
        let body = send(&server.client, &read, 200).body;
        assert!(body == vec![name; LENGTH], "object {name} differs");
    }
}

pub(crate) fn admin(server: &Server<'_>, words: &[&str]) -> Value {
    let told = must_run(server.admin(words).arg("--json"));
    serde_json::from_str(&told).expect("the answer is JSON")
}

pub(crate) fn number(document: &Value, pointer: &str) -> u64 {
    let number = document.pointer(pointer).and_then(Value::as_u64);
    number.unwrap_or_else(|| panic!("{pointer} is no number: {document}"))
}

pub(crate) fn wait_for(
    server: &Server<'_>,
    command: &str,
    what: &str,
    is_met: impl Fn(&Value) -> bool,
) {
    eventually(what, HANG_LIMIT, || {
        std::thread::sleep(LOOK_EVERY);
        let state = admin(server, &[command]);
        is_met(&state).then_some(()).ok_or(state.to_string())
    });
}

/// Waits until each of five disks has a fair share of the slots, and none moves.
fn wait_for_balance(server: &Server<'_>) {
    wait_for(server, "cluster", "all disks have slots", |cluster| {
        let has_share = |disk| number(cluster, &format!("/disks/{disk}/partitions")) > 400;
        (0..NAMES.len()).all(has_share) && number(cluster, "/moving") == 0
    });
}

/// The segments of all directories.
fn segments(site: &Site) -> Vec<PathBuf> {
    let folders = site.directories.iter();
    let folders = folders.flat_map(|one| std::fs::read_dir(one.join("shards/segments")));
    let files = folders.flatten().flatten();
    files.map(|file| file.path()).collect()
}

fn occupied_bytes(files: &[PathBuf]) -> u64 {
    let existing = files.iter().flat_map(std::fs::metadata);
    existing.map(|file| file.blocks() * 512).sum()
}

/// The bytes of the records that count, on all disks.
fn used_bytes(cluster: &Value) -> u64 {
    let used = |disk| number(cluster, &format!("/disks/{disk}/used"));
    (0..NAMES.len()).map(used).sum()
}

/// Waits until the disks have every shard once.
fn wait_for_releases(server: &Server<'_>) {
    let shards = u64::from(OBJECTS) * LENGTH as u64 * 3 / 2;
    wait_for(server, "cluster", "the old copies are gone", |cluster| {
        (shards..shards * 105 / 100).contains(&used_bytes(cluster))
    });
}

#[test]
#[ignore = "long: waits for compaction, and for the check after a restore"]
fn the_copies_that_moves_of_the_first_release_left_behind_are_freed() {
    let mut site = Site::new(0);
    release::unpack("../e6f3ea21/moved.tar.gz", site.home());
    use_directories(&mut site, &NAMES);
    let old_segments = segments(&site);
    let before = occupied_bytes(&old_segments);
    let server = site.start();
    clock::accept(&server.client);
    wait_for_releases(&server);
    must_be_there(&server);
    let moved = u64::from(OBJECTS) * LENGTH as u64 * 3 / 2 / 4;
    eventually("the file system gets the room back", HANG_LIMIT, || {
        let now = occupied_bytes(&old_segments);
        (now + moved < before)
            .then_some(())
            .ok_or(format!("{now} of {before} bytes"))
    });
    server.stop();
    must_be_restored(&site, &site.home().join("backup"));

    // No copy that was needed is gone, so a disk can still fail.
    site.directories.remove(1);
    must_be_there(&site.start());
}

#[test]
#[ignore = "long: waits for the feature level, and for moves"]
fn a_backup_of_the_release_is_restored_after_its_slots_have_moved() {
    let Some(released) = binary::released() else {
        return;
    };
    let mut site = Site::new(0);
    site.program = Some(released);
    use_directories(&mut site, &NAMES[..3]);
    let backup = site.home().join("backup");
    let server = site.start();
    write(&server);
    must_run(server.admin(&["backup"]).arg(&backup));
    server.stop();

    site.program = None;
    use_directories(&mut site, &NAMES);
    let server = site.start();
    wait_for_balance(&server);
    wait_for_releases(&server);
    server.stop();
    must_be_restored(&site, &backup);
}

/// Restores a backup from before the moves.
fn must_be_restored(site: &Site, backup: &Path) {
    let mut restore = Command::new(binary::cairn());
    restore.args(["restore", "--backup"]).arg(backup);
    must_run(restore.arg(site.home().join("a")));
    let server = site.start();
    clock::accept(&server.client);
    wait_for(&server, "cluster", "the check ends", |cluster| {
        let since = cluster.get("frozen_since").and_then(Value::as_u64);
        since.unwrap_or(0) == 0
    });
    must_be_there(&server);
    server.stop();
}

#[test]
#[ignore = "long: waits until a silent disk is emptied"]
fn a_new_store_is_stopped_in_the_middle_of_moves() {
    let mut site = Site::new(0);
    use_directories(&mut site, &["a", "b", "c", "d"]);
    let server = site.start();
    write(&server);
    admin(&server, &["repair", "--begin-after", "15s"]);
    server.stop();
    use_directories(&mut site, &["a", "b", "c"]);
    let server = site.start();
    wait_for(&server, "repair", "the silent disk is emptied", |state| {
        state
            .pointer("/away/0/remedy")
            .is_some_and(|remedy| remedy == "emptied")
    });
    admin(&server, &["repair", "--rate", "100kB"]);
    let cluster = admin(&server, &["cluster"]);
    let node = cluster.pointer("/disks/0/node").and_then(Value::as_str);
    let node = node.expect("an id is text");
    must_run(&mut server.admin(&["node", "maintenance", node]));
    server.stop();
    use_directories(&mut site, &["a", "b", "c", "e"]);
    let server = site.start();
    let moving = u64::from(OBJECTS) * LENGTH as u64 * 3 / 2 / 4;
    wait_for(&server, "repair", "some shards have moved", |state| {
        (1..moving - 2_000_000).contains(&number(state, "/balance_bytes"))
    });
    server.stop();
    archive_if_asked(&site, &NAMES);
    must_go_on(site);
}

#[test]
fn stored_moves_and_releases_go_on() {
    let site = Site::new(0);
    release::unpack("../level-12/five-directories.tar.gz", site.home());
    must_go_on(site);
}

fn must_go_on(mut site: Site) {
    use_directories(&mut site, &NAMES);
    let server = site.start();
    must_be_there(&server);
    let state = admin(&server, &["repair"]);
    assert_eq!(number(&state, "/settings/rate"), 100_000);
    assert!(number(&state, "/moving_slots") > 0, "{state}");
    assert_eq!(number(&state, "/protection/0/chunks"), u64::from(OBJECTS));
    admin(&server, &["repair", "--rate", "unlimited"]);
    wait_for_balance(&server);
    wait_for_releases(&server);
    must_be_there(&server);
    server.stop();
}

/// Packs directories of a stopped server into the file that `CAIRN_ARCHIVE` names, if it is set.
pub(crate) fn archive_if_asked(site: &Site, names: &[&str]) {
    let Some(archive) = std::env::var_os("CAIRN_ARCHIVE") else {
        return;
    };
    for name in names {
        // The file has the paths of the temporary folder.
        let paths = site.home().join(name).join("cairn-directories");
        std::fs::write(paths, "").expect("the file is writable");
    }
    let mut tar = Command::new("tar");
    tar.arg("-czSf").arg(archive).arg("-C").arg(site.home());
    must_run(tar.args(names));
}
