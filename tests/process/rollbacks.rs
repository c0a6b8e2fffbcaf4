//! Files of a server go back in time. The crates test the rules and the damage sweep every kind of file; these tests show
//! what the operator sees.

use std::fs;
use std::path::Path;
use std::process::Command;

use cairn_api::status::{ProblemKind, StoreStatus};
use cairn_compat_suite::Call;
use cairn_tests::binary;
use cairn_tests::content::Piece;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put, send_when_available};
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::{must_fail, must_run};

use crate::advice::Operator;

fn content(seed: u64) -> Vec<u8> {
    let length = 200_000;
    Piece { seed, length }.bytes()
}

fn put(server: &Server<'_>, seed: u64) {
    must_put(&server.client, &format!("bucket/{seed}"), &content(seed));
}

fn must_be_there(server: &Server<'_>, seed: u64) {
    let read = send_when_available(&server.client, &Call::new("GET", &format!("bucket/{seed}")));
    assert!(read.body == content(seed), "{seed}: {}", read.status);
}

/// A stopped store with the object 1.
fn store(directories: usize) -> Site {
    let site = Site::new(directories);
    let server = site.start();
    make_bucket(&server.client, "bucket");
    put(&server, 1);
    server.stop();
    site
}

/// Copies a folder, or unpacks it over an existing one.
fn copy(from: &Path, to: &Path) {
    let mut copy = Command::new("cp");
    copy.args(["-aT", "--sparse=always", "--remove-destination"]);
    must_run(copy.arg(from).arg(to));
}

fn swap(one: &Path, other: &Path) {
    let between = one.with_extension("swapped");
    for (from, to) in [(one, between.as_path()), (other, one), (&between, other)] {
        fs::rename(from, to).expect("the folders can be renamed");
    }
}

fn cairn(command: &str, path: &Path) -> Command {
    let mut cairn = Command::new(binary::cairn());
    cairn.arg(command).arg(path);
    cairn
}

/// Asks a starting server until it shows a stale disk, or has checked that disk.
fn shows_a_stale_disk(site: &Site, server: &Server<'_>) -> bool {
    eventually("the disk is stale or checked", HANG_LIMIT, || {
        let is_checked = site.printed().contains("disks in doubt were checked");
        let shown = server.client.send(&Call::new("GET", "v1/status"));
        let shown = shown.map_err(|why| why.to_string())?;
        let status: StoreStatus = serde_json::from_slice(&shown.body).map_err(|_| shown.text())?;
        let mut problems = status.problems.iter();
        let is_stale = problems.any(|problem| problem.kind == ProblemKind::DiskStale);
        (is_stale || is_checked)
            .then_some(is_stale)
            .ok_or_else(|| shown.text())
    })
}

#[test]
fn a_directory_that_went_back_is_named_and_repaired() {
    let site = store(2);
    let (first, second) = (&site.directories[0], &site.directories[1]);
    let saved = site.home().join("saved");
    copy(second, &saved);
    let server = site.start();
    put(&server, 2);
    server.stop();

    // So few shards are checked within a second. Each swap goes back in time again, in case the status was too slow.
    let server = eventually("the status names the stale disk", HANG_LIMIT, || {
        swap(second, &saved);
        site.clear_output();
        let server = site.launch();
        if shows_a_stale_disk(&site, &server) {
            return Ok(server);
        }
        server.stop();
        Err(site.printed())
    });
    let named = format!("gone back in time: {}.", second.display());
    site.wait_for_output(&named);
    site.wait_for_output("Now it survives no loss");
    server.wait_for_status("the disk is repaired", |status| {
        !status.contains("stale") && !status.contains("Now it survives")
    });
    Operator::of(&server).sees_the_end_of(ProblemKind::DiskStale);
    server.stop();
    fs::remove_dir_all(first).unwrap();
    fs::create_dir(first).unwrap();
    site.confirm_start_on(1);
    must_be_there(&site.start(), 2);
}

#[test]
fn older_metadata_is_refused_until_the_newer_is_back() {
    let site = store(1);
    let data = &site.directories[0];
    let (metadata, saved) = (data.join("metadata"), site.home().join("saved"));
    copy(&metadata, &saved);
    let server = site.start();
    put(&server, 2);
    server.kill_nine();
    swap(&metadata, &saved);

    site.refuses("the metadata is older than the shards");
    let exported = site.home().join("exported");
    let said = must_fail(cairn("export", data).arg("--to").arg(&exported));
    assert!(said.contains("older than the shards"), "{said}");
    assert!(fs::read(exported.join("bucket/1")).unwrap() == content(1));

    swap(&metadata, &saved);
    let server = site.start();
    must_be_there(&server, 1);
    must_be_there(&server, 2);
}

#[test]
fn the_fence_of_a_later_generation_stops_the_start_instead_of_every_write() {
    let site = store(1);
    let data = &site.directories[0];
    fs::write(data.join("shards/fence-00007"), "").unwrap();

    site.refuses("the metadata is older than the shards");
    must_run(&mut cairn("restore", data));
    let server = site.start();
    put(&server, 2);
    must_be_there(&server, 1);
}

#[test]
fn a_copy_that_is_unpacked_over_its_deletion_is_restored() {
    let site = store(1);
    let (data, saved) = (&site.directories[0], site.home().join("saved"));
    copy(data, &saved);
    let server = site.start();
    let deleted = send_when_available(&server.client, &Call::new("DELETE", "bucket/1"));
    assert_eq!(deleted.status, 204);
    // This makes a checkpoint, which the copy does not overwrite.
    must_run(
        server
            .admin(&["backup", "--incremental"])
            .arg(site.home().join("backup")),
    );
    server.stop();
    // The start ends the session that delays the deletion, and the tombstone gets a segment of its own.
    let server = site.start();
    eventually("the shard is deleted", HANG_LIMIT, || {
        let segments = fs::read_dir(data.join("shards/segments")).unwrap();
        let mut contents = segments.flatten().flat_map(|file| fs::read(file.path()));
        let is_deleted = contents.any(|bytes| {
            bytes
                .chunks(4_096)
                .any(|unit| unit.starts_with(b"CAIRNDEL"))
        });
        is_deleted
            .then_some(())
            .ok_or_else(|| "there is no tombstone".to_owned())
    });
    server.kill_nine();
    copy(&saved, data);

    site.refuses("a mixture of older and newer files");
    let exported = site.home().join("exported");
    must_fail(cairn("export", data).arg("--to").arg(&exported));
    assert!(fs::read(exported.join("bucket/1")).unwrap() == content(1));
    let said = must_run(&mut cairn("restore", data));
    assert!(said.contains("may be missing"), "{said}");
    must_be_there(&site.start(), 1);
}

#[test]
fn a_cluster_with_older_metadata_freezes_deletion_until_it_is_restored() {
    let mut site = store(1);
    site.advertise();
    site.start().stop();
    let data = &site.directories[0];
    let (metadata, saved) = (data.join("metadata"), site.home().join("saved"));
    copy(&metadata, &saved);
    let server = site.start();
    server.wait_for_writes();
    put(&server, 2);
    server.stop();
    swap(&metadata, &saved);

    let server = site.start();
    let wait_for = |server: &Server<'_>, is_frozen: bool| {
        server.wait_for_status("deletion is frozen or not", |status| {
            status.contains("deletion\tfrozen") == is_frozen
        })
    };
    let status = wait_for(&server, true);
    assert!(status.contains("until an operator has decided"), "{status}");
    assert!(status.contains("`cairn restore DIR`"), "{status}");
    let problem = Operator::of(&server).sees(ProblemKind::Redundancy);
    assert!(problem.text.contains("`cairn restore DIR`"), "{problem:?}");
    must_be_there(&server, 1);
    server.stop();

    swap(&metadata, &saved);
    must_run(&mut cairn("restore", data));
    let server = site.start();
    wait_for(&server, false);
    Operator::of(&server).sees_the_end_of(ProblemKind::Redundancy);
    must_be_there(&server, 2);
}
