//! A removed disk loses its shards only if the store has them elsewhere, and no longer counts at a start.
//! [`disk_secrets`](super::disk_secrets) tests the metadata and the keys.

use std::path::Path;
use std::process::Command;

use cairn_tests::content::Piece;
use cairn_tests::objects::Objects;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::secrets::files_with;
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::{must_run, must_run_and_say};

use crate::disk_secrets::disk_id;

const MARKER: &str = "the content of an object on a removed disk";

/// Writes so many objects that every disk has some.
pub(crate) fn write_marked(server: &Server<'_>) {
    server.wait_for_writes();
    make_bucket(&server.client, "marked");
    for seed in 0..40 {
        let length = 5_000;
        let content = [MARKER.as_bytes(), &Piece { seed, length }.bytes()].concat();
        must_put(&server.client, &format!("marked/{seed}"), &content);
    }
}

pub(crate) fn has_content(dir: &Path) -> bool {
    !files_with(dir, &[MARKER]).is_empty()
}

fn is_marked(dir: &Path) -> bool {
    dir.join("cairn-erased").exists()
}

/// Restarts the server, because a drain would wait a minute for its session.
fn restart<'a>(site: &'a Site, server: Server<'a>) -> Server<'a> {
    server.stop();
    let server = site.start();
    server.wait_for_writes();
    server
}

fn drain<'a>(site: &'a Site, server: Server<'a>, dir: &Path) -> (Server<'a>, String) {
    let id = disk_id(&site.directories[0], dir);
    must_run(&mut server.admin(&["disk", "leave", &id]));
    let server = restart(site, server);
    must_run(&mut server.admin(&["disk", "leave", &id, "--wait"]));
    (server, id)
}

fn without<T>(dirs: &[&Path], work: impl FnOnce() -> T) -> T {
    for dir in dirs {
        std::fs::rename(dir, dir.with_extension("away")).unwrap();
    }
    let result = work();
    for dir in dirs {
        std::fs::rename(dir.with_extension("away"), dir).unwrap();
    }
    result
}

#[test]
fn a_removed_disk_keeps_its_shards_until_their_new_disk_confirms_them() {
    let mut site = Site::new(4);
    site.add_arguments(&["--coding", "1+0"]);
    let (receiver, removed) = (&site.directories[2], &site.directories[3]);
    let server = site.start();
    write_marked(&server);
    let mut objects = Objects::new(&server.client, "kept");
    objects.write(&server.client, &[9_000; 20]);
    server.stop();
    let copy = site.home().join("copy");
    must_run(Command::new("cp").arg("-a").args([removed, &copy]));
    let (server, id) = drain(&site, site.start(), removed);
    server.stop();
    // The leader may have released the moved shards already, which takes much longer on a large disk.
    std::fs::remove_dir_all(removed).unwrap();
    std::fs::rename(&copy, removed).unwrap();

    without(&[receiver], || {
        let server = site.start();
        let said = must_run_and_say(&mut server.admin(&["disk", "remove", &id]));
        assert!(said.contains("does not confirm that it has"), "{said}");
        server.stop();
    });
    assert!(has_content(removed) && !is_marked(removed));

    // The second start finds a disk without segments.
    for _ in 0..2 {
        site.clear_output();
        let server = site.start();
        site.wait_for_output("the shards on this removed disk are erased");
        site.wait_for_output("the keys on this removed disk are erased");
        assert!(!has_content(removed) && is_marked(removed));
        assert!(!removed.join("index").exists());
        objects.must_be_there(&server.client, HANG_LIMIT, "after the erasure");
        must_run(&mut server.admin(&["purge"]));
        server.stop();
    }
}

#[test]
fn a_disk_that_is_removed_by_force_keeps_the_only_copies() {
    let mut site = Site::new(3);
    site.add_arguments(&["--coding", "1+0"]);
    let removed = &site.directories[2];
    let server = site.start();
    write_marked(&server);
    let id = disk_id(&site.directories[0], removed);
    must_run(&mut server.admin(&["disk", "lost", &id, "--force"]));
    let server = restart(&site, server);
    eventually("the erasure stops", HANG_LIMIT, || {
        let cluster = must_run(&mut server.admin(&["cluster", "--json"]));
        let has_stopped = cluster.contains("lacks shards, which this disk may have")
            && removed.join("cairn-removed").exists();
        has_stopped.then_some(()).ok_or(cluster)
    });
    server.stop();
    assert!(has_content(removed) && !is_marked(removed));
    assert!(!removed.join("master-key").exists());
}

#[test]
fn a_removed_disk_counts_for_neither_half_of_the_disks() {
    let mut site = Site::new(4);
    site.add_arguments(&["--coding", "1+1"]);
    let all = site.directories.clone();
    let [first, stale, last, removed] = [0, 1, 2, 3].map(|number| all[number].as_path());
    let server = site.start();
    server.wait_for_writes();
    let (server, id) = drain(&site, server, removed);
    must_run(&mut server.admin(&["disk", "remove", &id]));
    server.stop();

    // The removed disk does not help a minority.
    without(&[first, stale], || site.refuses("cairn-start-alone`"));
    site.directories.pop();
    without(&[stale], || {
        let server = site.start();
        make_bucket(&server.client, "newer");
        server.stop();
    });
    without(&[first, last], || site.refuses("cairn-start-alone`"));
    without(&[last], || {
        let server = site.start();
        must_put(&server.client, "newer/key", b"content");
        server.stop();
    });
    without(&[first, stale], || site.refuses("cairn-start-alone`"));
}
