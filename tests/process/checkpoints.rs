//! Checkpoints of the metadata: incremental backups, their replicas in several directories, and the space that they keep.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cairn_compat_suite::{Call, Signing};
use cairn_tests::objects::{LENGTHS, Objects};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::{must_fail, must_run};

use crate::backup::restore;

fn text(path: &Path) -> &str {
    path.to_str().expect("the path is UTF-8")
}

/// Updates an incremental backup, and returns the bytes that were transferred.
fn back_up(server: &Server<'_>, dir: &Path) -> u64 {
    let said = must_run(&mut server.admin(&["backup", "--incremental", text(dir)]));
    let number = said
        .split(" transferred")
        .next()
        .and_then(|start| start.rsplit(' ').next());
    number.and_then(|number| number.parse().ok()).expect(&said)
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).collect()
}

fn used(path: &Path) -> u64 {
    let inside: u64 = files(path).iter().map(|file| used(file)).sum();
    inside + path.metadata().map_or(0, |found| found.len())
}

fn largest_table(dir: &Path) -> PathBuf {
    let tables = files(&dir.join("snapshots")).into_iter();
    tables
        .max_by_key(|file| used(file))
        .expect("there is a checkpoint")
}

fn damage(file: &Path) {
    let mut bytes = fs::read(file).expect("the table is readable");
    *bytes.get_mut(1_000).expect("it is long enough") ^= 1;
    fs::write(file, bytes).expect("the table is writable");
}

fn small_objects(server: &Server<'_>, count: usize) -> Objects {
    let mut objects = Objects::new(&server.client, "small");
    objects.write(&server.client, &vec![4_000; count]);
    objects
}

#[test]
fn an_incremental_backup_transfers_only_what_it_lacks_and_restores_the_store() {
    let site = Site::new(1);
    let dir = site.home().join("backups/nightly");
    let server = site.start();
    let mut objects = small_objects(&server, 300);
    let whole = back_up(&server, &dir);
    objects.write(&server.client, &LENGTHS);
    assert!(back_up(&server, &dir) < whole / 3);
    let table = largest_table(&dir);
    fs::remove_file(&table).unwrap();
    assert!(back_up(&server, &dir) >= used(&table));
    damage(&table);
    assert!(back_up(&server, &dir) >= used(&table));
    server.kill_nine();

    let other = Site::new(1);
    let refusal = must_fail(
        &mut other
            .start()
            .admin(&["backup", "--incremental", text(&dir)]),
    );
    assert!(refusal.contains("another store"), "{refusal}");

    let data = &site.directories[0];
    fs::remove_dir_all(data.join("metadata")).unwrap();
    damage(&table);
    assert!(must_fail(&mut restore(text(&dir), data)).contains("checksum"));
    // This flips the bit back.
    damage(&table);
    must_run(&mut restore(text(&dir), data));
    let server = site.start();
    objects.must_be_there(&server.client, HANG_LIMIT, "after the restore");
    assert!(back_up(&server, &dir) < whole / 3);
}

#[test]
fn the_first_directory_is_lost_while_the_checkpoints_in_the_second_are_damaged_or_missing() {
    for is_missing in [false, true] {
        let mut site = Site::new(3);
        let server = site.start();
        let mut objects = small_objects(&server, 100);
        for _ in 0..2 {
            back_up(&server, &site.home().join("backup"));
        }
        eventually("the log is purged", HANG_LIMIT, || {
            std::thread::sleep(Duration::from_millis(300));
            let metrics = Call::new("GET", "metrics").signing(Signing::None);
            let metrics = server.client.send(&metrics).unwrap().text();
            let purged = metrics
                .lines()
                .find_map(|line| line.strip_prefix("cairn_raft_purged_index "));
            purged
                .filter(|index| index.len() >= 3)
                .map(drop)
                .ok_or_else(|| format!("{purged:?}"))
        });
        objects.write(&server.client, &LENGTHS);
        server.stop();
        fs::remove_dir_all(site.directories.remove(0)).unwrap();
        let table = largest_table(&site.directories[0].join("metadata"));
        if is_missing {
            fs::remove_dir_all(table.parent().unwrap()).unwrap();
        } else {
            damage(&table);
            for file in files(table.parent().unwrap())
                .iter()
                .filter(|file| text(file).contains("/checkpoint-"))
            {
                fs::write(file, vec![0; used(file) as usize]).unwrap();
            }
        }
        objects.must_be_there(
            &site.start().client,
            HANG_LIMIT,
            "from the other directories",
        );
    }
}

#[test]
fn a_read_that_meets_a_damaged_table_has_it_repaired_without_a_restart() {
    let site = Site::new(1);
    let server = site.start();
    let objects = small_objects(&server, 20);
    back_up(&server, &site.home().join("backup"));
    server.stop();
    damage(&site.directories[0].join("metadata/gen-1/values-34/blobs/0"));
    let server = site.start();
    objects.must_be_there(&server.client, HANG_LIMIT, "after the repair");
    // Reads succeed once the table is overwritten, but the message follows its sync.
    site.wait_for_output("repaired from a checkpoint");
}

#[test]
#[ignore = "long: waits a minute and a half for merges and checkpoints"]
fn deleted_small_objects_leave_the_store_and_all_checkpoints() {
    let site = Site::new(3);
    let server = site.start();
    let mut objects = small_objects(&server, 3_000);
    back_up(&server, &site.home().join("backup"));
    let kept = || {
        let metadata = site.directories.iter().map(|dir| dir.join("metadata"));
        metadata
            .map(|dir| used(&dir.join("snapshots")) + used(&dir.join("gen-1/kept")))
            .sum::<u64>()
    };
    let full = kept();
    objects.delete(&server.client);
    eventually("the space is free", HANG_LIMIT, || {
        let left = kept();
        (left < full / 5)
            .then_some(())
            .ok_or_else(|| format!("{left} of {full}"))
    });
}
