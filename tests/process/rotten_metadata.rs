//! A damaged store of the metadata never leads to wrong results. A server that needs the damaged row rebuilds the store
//! from snapshot and journal while it runs.

use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::process::Command;

use cairn_compat_suite::{Call, Signing};
use cairn_tests::binary;
use cairn_tests::oracle::Observation;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put, observe, put, send_when_available};
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::{must_fail, must_run};

use crate::export::Exported;

const OBJECTS: u32 = 400;
const ROTTEN: u32 = 200;
/// Only the row of that object contains this text, whereas the change log has its ETag too.
const MARK: &str = "~Z!Q^X|J~V!W^K|Y";

fn path(number: u32) -> String {
    format!("rotting/{number:03}")
}

fn content(number: u32) -> Vec<u8> {
    number.to_be_bytes().repeat(20)
}

fn fill(server: &Server<'_>) {
    make_bucket(&server.client, "rotting");
    for number in 0..OBJECTS {
        let mut call = put(&path(number), content(number));
        if number == ROTTEN {
            call = call.header("x-amz-meta-mark", MARK);
        }
        assert_eq!(send_when_available(&server.client, &call).status, 200);
    }
}

/// Flips a bit in the marked row, in every file of a folder. Returns the number of damaged files.
fn rot(folder: &Path) -> usize {
    let mut damaged = 0;
    for file in folder.read_dir().into_iter().flatten().flatten() {
        let mut bytes = std::fs::read(file.path()).unwrap_or_default();
        let at = bytes
            .windows(MARK.len())
            .position(|window| window == MARK.as_bytes());
        if let Some(byte) = at.and_then(|at| bytes.get_mut(at)) {
            *byte ^= 1;
            std::fs::write(file.path(), bytes).expect("the file is writable");
            damaged += 1;
        }
    }
    damaged
}

/// A stopped server with a damaged row.
fn rotten() -> Site {
    let site = Site::new(1);
    fill_and_rot(&site, site.start());
    site
}

fn fill_and_rot(site: &Site, server: Server<'_>) {
    fill(&server);
    server.stop();
    let dir = site.directories.first().expect("the directory exists");
    // A start uses these tables, and discards the result of a later merge.
    let damaged = rot(&dir.join("metadata/gen-1/kept/rows"));
    assert!(damaged > 0, "no table contains the row");
}

/// Zeroes a sector of the log, so that the store cannot be rebuilt from it.
fn break_log(site: &Site) {
    let dir = site.directories.first().expect("the directory exists");
    let segment = dir.join("metadata/journal/segment-000001");
    let segment = std::fs::File::options().write(true).open(segment);
    let zeroed = segment.and_then(|file| file.write_all_at(&[0; 4_096], 50 * 4_096));
    zeroed.expect("the segment is writable");
}

#[test]
#[ignore = "long: three servers; cairn-metadata/raft_cluster::rollbacks has the rules of a rejoin"]
fn a_voter_that_cannot_repair_its_store_is_rebuilt_without_a_restart() {
    let mut first = Site::new(1);
    first.advertise();
    first.add_arguments(&["--coding", "1+0"]);
    let _one = first.launch();
    let [second, third] = [(); 2].map(|()| {
        let mut site = Site::new(1);
        site.join(&first);
        site
    });
    let (two, three) = (second.launch(), third.start());
    three.wait_for_members(3, 3);
    three.wait_for_writes();
    fill_and_rot(&third, three);

    let three = third.start();
    break_log(&third);
    // A read may go to another voter, whereas every voter applies a write.
    must_put(&two.client, &path(ROTTEN), &content(ROTTEN));
    third.wait_for_output("its repair has failed");
    third.wait_for_output("this member has rebuilt its metadata");
    three.wait_for_members(3, 3);
    let Ok(Observation::Present { bytes, .. }) = observe(&three.client, &path(ROTTEN)) else {
        panic!("the object is lost");
    };
    assert_eq!(bytes, content(ROTTEN));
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
    // During a slow start, background work finds and repairs the row before the log is broken.
    eventually("the log breaks before the repair", HANG_LIMIT, || {
        let site = rotten();
        let server = site.start();
        break_log(&site);
        if let Ok(read) = observe(&server.client, &path(ROTTEN)) {
            assert!(matches!(read, Observation::Present { bytes, .. } if bytes == content(ROTTEN)));
            return Err("the row was repaired".to_owned());
        }
        site.wait_for_output("its repair has failed");
        must_name_the_damage(&server);
        Ok(())
    });
}

fn must_name_the_damage(server: &Server<'_>) {
    // The server reuses the result of a health check for a moment.
    eventually("both name the damage", HANG_LIMIT, || {
        let status = server
            .admin(&["cluster"])
            .output()
            .expect("the program starts");
        let status = String::from_utf8_lossy(&status.stdout).into_owned();
        let call = Call::new("GET", "health").signing(Signing::None);
        let health = server
            .client
            .send(&call)
            .expect("the server responds")
            .text();
        let is_named = status.contains("WARNING: some metadata cannot be read")
            && health.contains("some metadata cannot be read");
        is_named.then_some(()).ok_or(status + &health)
    });
}

/// Fills a store, backs it up, and damages a row in the store and in all checkpoints. The log no longer has that row.
fn lose_table(site: &Site, backup: &Path) {
    let server = site.start();
    fill(&server);
    eventually("the log is purged", HANG_LIMIT, || {
        must_put(&server.client, &path(0), &content(0));
        must_run(server.admin(&["backup", "--incremental"]).arg(backup));
        let metrics = server
            .client
            .send(&Call::new("GET", "metrics").signing(Signing::None));
        let metrics = metrics.expect("the server answers").text();
        let purged = metrics
            .lines()
            .find_map(|line| line.strip_prefix("cairn_raft_purged_index "));
        let purged = purged.and_then(|index| index.parse::<u32>().ok());
        purged
            .filter(|index| *index > OBJECTS)
            .ok_or_else(|| format!("{purged:?}"))
    });
    server.stop();
    for dir in &site.directories {
        for folder in ["metadata/snapshots", "metadata/gen-1/kept/rows"] {
            rot(&dir.join(folder));
        }
    }
}

#[test]
fn a_table_that_is_lost_in_every_copy_leaves_the_commands_that_the_server_names() {
    let site = Site::new(2);
    let (first, backup) = (&site.directories[0], site.home().join("backup"));
    lose_table(&site, &backup);

    let dirs = format!("{} {}", first.display(), site.directories[1].display());
    let commands = [
        format!("`cairn export {dirs} --to cairn-export`"),
        "`cairn restore --backup BACKUP ".to_owned(),
    ];
    let must_advise = |said: &str| assert!(commands.iter().all(|one| said.contains(one)), "{said}");
    let cairn = || Command::new(binary::cairn());
    let doctor = || {
        must_fail(
            cairn()
                .args(["doctor", "--listen=127.0.0.1:0"])
                .args(&site.directories),
        )
    };
    must_advise(&doctor());
    must_advise(&must_fail(cairn().arg("restore").arg(first)));
    // Depending on where the tables were split, the damaged block also has a row that the start needs.
    let mut server = site.launch();
    eventually("a write or the start ends the server", HANG_LIMIT, || {
        drop(server.client.send(&put(&path(ROTTEN), b"new".to_vec())));
        server.exited().ok_or_else(|| site.printed())
    });
    assert!(!server.wait_exit().success());
    must_advise(&site.printed());
    for _ in 0..2 {
        site.clear_output();
        site.refuses(&commands[0]);
    }
    must_advise(&doctor());

    let exported = Exported::of(&site.directories, &[]).sums;
    assert!(
        exported.len() > 300 && !exported.contains_key(&path(ROTTEN)),
        "{}",
        exported.len()
    );
    must_run(
        cairn()
            .args(["restore", "--backup"])
            .arg(&backup)
            .arg(first),
    );
    let server = site.start();
    let seen = observe(&server.client, &path(ROTTEN));
    assert!(matches!(seen, Ok(Observation::Present { bytes, .. }) if bytes == content(ROTTEN)));
}
