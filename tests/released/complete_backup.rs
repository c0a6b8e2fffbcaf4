//! A target with two complete backups of feature level 20.
//!
//! `level-20/complete-backup.tar.gz` has the target and the master key that [`a_new_store_is_backed_up`] leaves. With an
//! absolute path in `CAIRN_ARCHIVE`, the test packs them into this file.

use std::path::Path;
use std::process::Command;

use cairn_compat_suite::Call;
use cairn_tests::backups::{SavedStore, backup};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{must_put, put};
use cairn_tests::server::{ACCESS_KEY, Site};
use cairn_tests::tools::must_run;
use cairn_tests::{log_files, s3};

use crate::versions::send;
use crate::{clock, release};

const LENGTHS: [usize; 3] = [0, 100, 5_000];

fn content(length: usize) -> Vec<u8> {
    (0..length).map(|at| (at % 251) as u8).collect()
}

/// Restores both backups. Only the second one has the bucket `logs`.
fn must_restore(saved: &SavedStore) {
    for (backup, directories) in [("1", 1), ("2", 3)] {
        let site = saved.new_site(directories);
        // The clock of this machine may be behind that of the machine which made the backup.
        must_run(
            saved
                .restore(&site)
                .args(["--backup", backup, "--clock-is-behind"]),
        );
        let server = site.start();
        let get = |path: &str, status| send(&server.client, &Call::new("GET", path), status);
        for length in LENGTHS {
            assert!(get(&format!("kept/{length}"), 200).body == content(length));
        }
        assert!(get("kept/secret", 200).body == content(6_000));
        if backup == "1" {
            get("logs", 404);
        } else {
            assert_eq!(get("logs/again", 200).body.len(), 3_000_001);
            let savings = get("v1/savings", 200).text();
            assert!(savings.contains(r#""saved_by_compression":2"#), "{savings}");
        }
        server.stop();
    }
}

#[test]
#[ignore = "long: it only makes the archive, which the other test restores"]
fn a_new_store_is_backed_up() {
    let site = Site::new(1);
    let server = site.start();
    s3::make_bucket(&server.client, "kept");
    for length in LENGTHS {
        must_put(&server.client, &format!("kept/{length}"), &content(length));
    }
    let secret = put("kept/secret", content(6_000));
    send(
        &server.client,
        &secret.header("x-amz-server-side-encryption", "AES256"),
        200,
    );
    drop(SavedStore::take(&site, &server));
    log_files::write(&server.client);
    must_run(&mut server.admin(&["bucket", "compression", "logs", "on"]));
    log_files::compress(&server.client);
    let saved = SavedStore::take(&site, &server);
    server.stop();
    must_restore(&saved);
    if let Some(archive) = std::env::var_os("CAIRN_ARCHIVE") {
        let mut tar = Command::new("tar");
        tar.arg("-czf").arg(archive).arg("-C").arg(site.home());
        must_run(tar.args(["backup", "key"]));
    }
}

#[test]
fn the_stored_backups_are_restored() {
    let home = Site::new(0);
    release::unpack("../level-20/complete-backup.tar.gz", home.home());
    must_restore(&SavedStore::at(home.home()));
}

/// The backup does not record whether the original followed MinIO's variables.
#[test]
fn the_variables_of_minio_count_if_they_name_the_root_user_of_an_old_backup() {
    let home = Site::new(0);
    release::unpack("../level-20/complete-backup.tar.gz", home.home());
    let saved = SavedStore::at(home.home());
    for (user, status) in [(ACCESS_KEY, 200), ("leftover", 403)] {
        let mut site = saved.new_site(1);
        must_run(
            saved
                .restore(&site)
                .args(["--backup", "1", "--clock-is-behind"]),
        );
        let name = format!("MINIO_ROOT_USER={user}");
        site.set_variables(&[&name, "MINIO_ROOT_PASSWORD=current-secret"]);
        let server = site.start();
        let client = server.client.with_credentials(user, "current-secret");
        send(&client, &Call::new("GET", "kept"), status);
        server.stop();
    }
}

fn pack_bytes(target: &Path) -> u64 {
    let entries = |folder: &Path| {
        std::fs::read_dir(folder)
            .expect("the folder exists")
            .map(Result::unwrap)
    };
    let packs = entries(&target.join("packs")).flat_map(|folder| entries(&folder.path()));
    packs
        .map(|pack| pack.metadata().expect("the pack exists").len())
        .sum()
}

#[test]
#[ignore = "full check: slow"]
fn the_stored_target_continues_without_a_second_copy() {
    let home = Site::new(0);
    release::unpack("../level-20/complete-backup.tar.gz", home.home());
    let saved = SavedStore::at(home.home());
    let (site, before) = (saved.new_site(1), pack_bytes(&saved.target));
    must_run(saved.restore(&site).arg("--clock-is-behind"));
    let server = site.start();
    must_run(&mut backup(&server, "release"));
    // The store knows the target under the path at which the archive was made.
    let status = must_run(backup(&server, "schedule").arg("--json"));
    let status: serde_json::Value = serde_json::from_str(&status).unwrap();
    must_run(backup(&server, "forget").arg(status["targets"][0]["target"].as_str().unwrap()));
    clock::accept(&server.client);
    must_put(&server.client, "kept/new", &content(10_000));
    let mut create = backup(&server, "create");
    create.arg(&saved.target).arg("--take-over");
    eventually("the feature level allows a takeover", HANG_LIMIT, || {
        let output = create.output().unwrap();
        let why = String::from_utf8_lossy(&output.stderr).into_owned();
        output.status.success().then_some(()).ok_or(why)
    });
    server.stop();
    let added = pack_bytes(&saved.target) - before;
    assert!(added < before / 10, "{added} bytes were added to {before}");

    let site = saved.new_site(1);
    must_run(saved.restore(&site).arg("--clock-is-behind"));
    let server = site.start();
    let get = |path: &str| send(&server.client, &Call::new("GET", path), 200).body;
    assert!(get("kept/new") == content(10_000));
    assert_eq!(get("logs/again").len(), 3_000_001);
    server.stop();
}
