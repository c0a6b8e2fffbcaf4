//! A file system that another program has filled, or a lack of file descriptors, neither ends a server nor fails a disk.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use cairn_compat_suite::Call;
use cairn_compat_suite::checksums::sha256_hex;
use cairn_recovery::backup_dir::newest_state;
use cairn_store::{Batch, LsmSettings, LsmStore, OrderedStore as _};
use cairn_tests::backups::with_key_copy;
use cairn_tests::objects::Objects;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::{Server, Site, give_credentials};
use cairn_tests::small_disk::SmallDisk;
use cairn_tests::tools::must_run;
use cairn_tests::{binary, s3, skip};
use cairn_world::is_shortage;

/// The stores write a checkpoint every five seconds.
const PAST_A_CHECKPOINT: Duration = Duration::from_secs(7);
const LENGTHS: [usize; 3] = [100, 20_000, 300_000];

/// Takes all free space of a disk except for `left` bytes, and returns the file that has it.
fn occupy(disk: &Path, left: u64) -> PathBuf {
    let path = disk.join("other-program");
    let mut file = File::create(&path).expect("the file is created");
    let zeros = vec![0; 1 << 20];
    while file.write_all(&zeros).is_ok() {}
    let len = file.metadata().expect("the file exists").len();
    file.set_len(len - left).expect("the file shrinks");
    path
}

fn wait_for_writes(server: &Server<'_>, status: u16) {
    eventually("/health/writes", HANG_LIMIT, || {
        match server.health("writes") {
            Some(found) if found == status => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
}

/// Leases a chunk for the object `other/KEY`.
fn lease_chunk(server: &Server<'_>, key: &str) {
    let chunk = key.repeat(2_000).into_bytes();
    let call = s3::put(&format!("cas/chunks/{}", sha256_hex(&chunk)), chunk)
        .header("x-cairn-target", &format!("other/{key}"));
    assert_eq!(s3::send_when_available(&server.client, &call).status, 201);
}

/// Ends the leases of `other/refused` as a client does, and then the remaining lease as an operator does.
fn must_end_leases(server: &Server<'_>) {
    let call = Call::new("DELETE", "cas/leases").header("x-cairn-target", "other/refused");
    assert_eq!(s3::send_when_available(&server.client, &call).status, 204);
    let said = must_run(&mut server.admin(&["lease", "end", "--account", "root", "--yes"]));
    assert!(said.contains("Ended 1 target lease of"), "{said}");
    assert!(said.contains("No leased bytes are left"), "{said}");
}

/// Checks that the server takes writes again, and that everything survives a kill.
fn must_recover(site: &Site, server: Server<'_>, mut objects: Objects) {
    wait_for_writes(&server, 200);
    objects.write(&server.client, &LENGTHS);
    let log = site.printed();
    assert!(!log.contains("disk failed"), "{log}");
    server.kill_nine();
    objects.must_be_there(&site.start().client, HANG_LIMIT, "after the shortage");
}

#[test]
fn a_server_outlasts_a_file_system_that_another_program_has_filled() {
    let home = tempfile::tempdir().unwrap();
    let disk = match SmallDisk::mount(&home.path().join("disk"), 600) {
        Ok(disk) => disk,
        Err(why) => return skip::machine(&why),
    };
    let site = Site::on(disk.path());
    let server = site.start();
    let mut objects = Objects::new(&server.client, "kept");
    objects.write(&server.client, &LENGTHS);
    s3::make_bucket(&server.client, "other");
    s3::must_put(&server.client, "other/small", b"deleted later");
    lease_chunk(&server, "refused");
    lease_chunk(&server, "abandoned");

    let metadata = home.path().join("metadata-backup");
    let update = || must_run(server.admin(&["backup", "--incremental"]).arg(&metadata));
    update();
    s3::must_put(&server.client, "other/late", b"after the checkpoint");

    let other = occupy(disk.path(), 0);
    std::thread::sleep(PAST_A_CHECKPOINT);
    objects.must_be_there(&server.client, HANG_LIMIT, "on the full disk");
    let status = |call: Call| s3::send_when_available(&server.client, &call).status;
    server.wait_for_status("the full disk is noticed", |state| {
        state.contains("all new objects are refused") && !state.contains("missing")
    });
    assert_eq!(status(s3::put("other/new", vec![1; 100])), 507);
    assert_eq!(status(Call::new("DELETE", "other/small")), 204);
    must_end_leases(&server);
    wait_for_writes(&server, 503);
    let target = home.path().join("backup");
    let backup = |action| {
        let mut command = Command::new(binary::cairn());
        give_credentials(&mut command);
        command.args(["backup", action]).arg(&target);
        command
    };
    let mut create = backup("create");
    must_run(with_key_copy(
        create.args(["--endpoint", &server.endpoint]),
        &site.directories[0],
    ));
    must_run(backup("verify").arg("--dir").args(site.directories.first()));
    must_run(backup("prune").args(["--keep", "1", "--endpoint", &server.endpoint]));
    update();
    assert!(newest_state(&metadata).is_file(), "it is a full backup");

    std::fs::remove_file(other).unwrap();
    wait_for_writes(&server, 200);
    eventually("a checkpoint", HANG_LIMIT, || {
        update();
        let newest = newest_state(&metadata);
        (newest == metadata)
            .then_some(())
            .ok_or_else(|| newest.display().to_string())
    });
    must_recover(&site, server, objects);
}

#[test]
fn all_objects_can_be_deleted_from_a_small_disk_that_another_program_has_filled() {
    let home = tempfile::tempdir().unwrap();
    let disk = match SmallDisk::mount(&home.path().join("disk"), 400) {
        Ok(disk) => disk,
        Err(why) => return skip::machine(&why),
    };
    let site = Site::on(disk.path());
    let server = site.start();
    s3::make_bucket(&server.client, "tiny");
    // Each of these requests takes a block of the journal, so together they exceed its first files.
    let paths = Vec::from_iter((0..1_000).map(|number| format!("tiny/{number}")));
    for path in &paths {
        s3::must_put(&server.client, path, b"content");
    }

    occupy(disk.path(), 0);
    for path in &paths {
        let response = server.client.send(&Call::new("DELETE", path)).unwrap();
        assert_eq!(response.status, 204, "{path}");
    }
}

#[test]
fn a_server_outlasts_a_time_without_file_descriptors() {
    let site = Site::new(3);
    let server = site.start();
    let mut objects = Objects::new(&server.client, "kept");
    objects.write(&server.client, &LENGTHS);
    let limit = |files: u32| {
        let options = [
            format!("--pid={}", server.pid()),
            format!("--nofile={files}:"),
        ];
        must_run(Command::new("prlimit").args(options));
    };
    limit(3);
    std::thread::sleep(PAST_A_CHECKPOINT);
    limit(1_024);
    must_recover(&site, server, objects);
}

#[test]
fn a_store_keeps_every_commit_wherever_its_space_ends() {
    const ROUNDS: u32 = 60;
    const ROWS: u32 = 100;
    let home = tempfile::tempdir().unwrap();
    let disk = match SmallDisk::mount(&home.path().join("disk"), 32) {
        Ok(disk) => disk,
        Err(why) => return skip::machine(&why),
    };
    let settings = LsmSettings {
        write_buffer_bytes: 64 << 10,
        apart: Some(7),
        ..LsmSettings::default()
    };
    let open = || LsmStore::open(disk.path().join("store"), settings).unwrap();
    let value = |row: u32| row.to_be_bytes().repeat(200);
    let store = open();
    let mut refused = 0;
    for round in 0..ROUNDS {
        let other = occupy(disk.path(), u64::from(round) * 4_096);
        for row in round * ROWS..(round + 1) * ROWS {
            let mut batch = Batch::default();
            batch.put(row.to_le_bytes(), value(row));
            store.commit(&batch).unwrap();
        }
        if let Err(error) = store.persist() {
            assert!(is_shortage(&error), "{error}");
            refused += 1;
        }
        std::fs::remove_file(other).unwrap();
        eventually("a checkpoint", HANG_LIMIT, || {
            store.persist().map_err(|error| error.to_string())
        });
    }
    assert!(refused > 0);
    drop(store);
    let view = open().view();
    for row in 0..ROUNDS * ROWS {
        assert_eq!(view.get(&row.to_le_bytes()).unwrap().unwrap(), value(row));
    }
}
