//! `cairn admin purge` with an offline member or disk, during a backup, and after a restore. [`erasure`](super::erasure) searches the disks after complete purges.

use std::process::Command;

use cairn_compat_suite::Call;
use cairn_tests::backups::with_key_copy;
use cairn_tests::binary;
use cairn_tests::cluster::Cluster;
use cairn_tests::content::Piece;
use cairn_tests::objects::Objects;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put, send_when_available};
use cairn_tests::secrets::files_with;
use cairn_tests::server::{Site, give_credentials};
use cairn_tests::tools::{must_fail, must_run};

#[test]
#[ignore = "long: waits until a killed voter counts as offline"]
fn an_offline_voter_fails_the_purge_until_it_returns() {
    let mut cluster = Cluster::start();
    let endpoint = format!("http://{}", cluster.client(0).authority());
    let mut purge = Command::new(binary::cairn());
    give_credentials(&mut purge);
    purge.args(["admin", "--endpoint", &endpoint, "purge"]);
    assert!(must_run(&mut purge).contains("Deleted data is erased"));

    let voter = cluster.voters()[0];
    cluster.node(voter).process.kill_nine();
    let shown = must_fail(&mut purge);
    assert!(shown.contains("the node is offline"), "{shown}");
    assert!(shown.contains("backups: "), "{shown}");
    assert!(!shown.contains("Deleted data is erased"), "{shown}");

    cluster.node(voter).process.start();
    cluster.wait_whole();
    assert!(must_run(&mut purge).contains("Deleted data is erased"));
}

#[test]
fn a_purge_erases_the_shards_whose_deletion_a_disk_has_missed() {
    const MARKER: &str = "a content that is deleted while a disk is away";
    let mut site = Site::new(3);
    site.add_arguments(&["--coding", "1+2"]);
    let server = site.start();
    make_bucket(&server.client, "bucket");
    let noise = Piece {
        seed: 1,
        length: 9_000,
    };
    let content = [MARKER.as_bytes(), &noise.bytes()].concat();
    must_put(&server.client, "bucket/key", &content);
    server.stop();
    let has_marker = |dir: &&std::path::PathBuf| !files_with(dir, &[MARKER]).is_empty();
    let dir = site.directories.iter().find(has_marker).unwrap();
    let unmounted = site.home().join("unmounted");
    std::fs::rename(dir, &unmounted).unwrap();

    let server = site.start();
    let deleted = send_when_available(&server.client, &Call::new("DELETE", "bucket/key"));
    assert_eq!(deleted.status, 204);
    let shown = must_fail(&mut server.admin(&["purge"]));
    assert!(shown.contains("has not covered all disks"), "{shown}");
    server.stop();
    if dir.exists() {
        std::fs::remove_dir_all(dir).unwrap();
    }
    std::fs::rename(&unmounted, dir).unwrap();

    let server = site.start();
    must_run(&mut server.admin(&["purge"]));
    server.stop();
    assert_eq!(site.directories.iter().find(has_marker), None);
}

#[test]
#[ignore = "long: a drain can wait a minute for earlier sessions"]
fn a_removed_disk_is_named_but_does_not_fail_the_purge() {
    let mut site = Site::new(3);
    site.add_arguments(&["--coding", "1+1"]);
    let server = site.start();
    server.wait_for_writes();
    let id = crate::disk_secrets::disk_id(&site.directories[0], &site.directories[2]);
    must_run(&mut server.admin(&["disk", "leave", &id]));
    // The drain would wait a minute for the session of this process.
    server.stop();
    let server = site.start();
    server.wait_for_writes();
    must_run(&mut server.admin(&["disk", "leave", &id, "--wait"]));
    must_run(&mut server.admin(&["disk", "remove", &id]));
    eventually("the disk is erased", HANG_LIMIT, || {
        let is_erased = site.directories[2].join("cairn-erased").exists();
        is_erased.then_some(()).ok_or("it has no mark".to_owned())
    });
    server.stop();
    site.directories.pop();

    let server = site.start();
    assert!(must_run(&mut server.admin(&["purge"])).contains("removed-disks: "));
}

#[test]
fn a_purge_names_the_folder_that_a_restore_leaves() {
    let site = Site::new(1);
    let server = site.start();
    assert!(!must_run(&mut server.admin(&["purge"])).contains("metadata-put-aside"));
    let backup = site.home().join("backup");
    must_run(server.admin(&["backup"]).arg(&backup));
    server.stop();
    let mut restore = Command::new(binary::cairn());
    restore.args(["restore", "--backup"]).arg(&backup);
    must_run(restore.arg(&site.directories[0]));
    assert!(site.directories[0].join("metadata-put-aside").exists());

    let server = site.start();
    assert!(must_run(&mut server.admin(&["purge"])).contains("metadata-put-aside"));
}

#[test]
fn a_purge_names_a_running_backup_instead_of_waiting_for_it() {
    let site = Site::new(1);
    let server = site.start();
    let mut objects = Objects::new(&server.client, "held");
    objects.write(&server.client, &[1_000_000; 20]);
    let target = site.home().join("backup");
    let mut backup = Command::new(binary::cairn());
    give_credentials(&mut backup);
    backup.args(["backup", "create", "--rate", "100kB", "--detach"]);
    backup.args(["--endpoint", &server.endpoint]).arg(target);
    let job = must_run(with_key_copy(&mut backup, &site.directories[0]));
    let job = job.trim();
    eventually("the backup has its rows", HANG_LIMIT, || {
        let shown = must_run(&mut server.admin(&["job", "show", job, "--json"]));
        let shown: serde_json::Value = serde_json::from_str(&shown).unwrap();
        let has_rows = shown["details"]["phase"] == "chunks";
        has_rows.then_some(()).ok_or(shown.to_string())
    });
    objects.delete(&server.client);
    let shown = must_fail(&mut server.admin(&["purge"]));
    assert!(shown.contains(&format!("backup {job} holds")), "{shown}");
}
