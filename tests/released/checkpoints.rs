//! Blob files, checkpoints, the position of a check and both kinds of backups: the data of feature level 15.
//!
//! `level-15/checkpoints.tar.gz` has the directories that [`a_new_store_makes_checkpoints_and_backups`] leaves. With an
//! absolute path in `CAIRN_ARCHIVE`, the test packs them into this file. The log is purged, so a lost store needs a checkpoint.

use std::process::Command;

use cairn_compat_suite::Call;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::must_run;
use cairn_tests::{binary, s3};

use crate::cluster_snapshot::metric;
use crate::growth::archive_if_asked;
use crate::release;
use crate::versions::send;

/// Each object consists of its number. They are in tables, in blob files and in chunks.
const OBJECTS: std::ops::Range<u8> = 0..60;

fn content(number: u8) -> Vec<u8> {
    vec![number; 80 * usize::from(number)]
}

fn site() -> Site {
    let mut site = Site::new(0);
    site.directories = vec![site.home().join("data")];
    site
}

fn must_be_there(server: &Server<'_>) {
    for number in OBJECTS {
        let get = Call::new("GET", &format!("small/{number}"));
        assert!(send(&server.client, &get, 200).body == content(number));
    }
}

#[test]
fn a_new_store_makes_checkpoints_and_backups() {
    let site = site();
    let backups = site.home().join("backups");
    let server = site.start();
    s3::make_bucket(&server.client, "small");
    server.kill_nine();
    let server = site.start();
    site.wait_for_output("checking disks in doubt");
    for number in OBJECTS {
        s3::must_put(&server.client, &format!("small/{number}"), &content(number));
        if number % 30 == 29 {
            must_run(
                server
                    .admin(&["backup", "--incremental"])
                    .arg(backups.join("incremental")),
            );
        }
    }
    must_run(server.admin(&["backup"]).arg(backups.join("file")));
    eventually("the log is purged", HANG_LIMIT, || {
        let purged = metric(&server.client, "cairn_raft_purged_index");
        purged
            .filter(|index| *index > 30)
            .ok_or_else(|| format!("{purged:?}"))
    });
    must_be_there(&server);
    server.stop();
    archive_if_asked(&site, &["data", "backups"]);
}

#[test]
fn the_stored_store_its_checkpoints_and_its_backups_each_have_all_objects() {
    for source in ["store", "checkpoints", "incremental", "file"] {
        let site = site();
        release::unpack("../level-15/checkpoints.tar.gz", site.home());
        let data = &site.directories[0];
        match source {
            "store" => {}
            "checkpoints" => std::fs::remove_dir_all(data.join("metadata/gen-1")).unwrap(),
            backup => {
                let mut restore = Command::new(binary::cairn());
                restore.args(["restore", "--clock-is-behind", "--backup"]);
                must_run(
                    restore
                        .arg(site.home().join("backups").join(backup))
                        .arg(data),
                );
            }
        }
        must_be_there(&site.start());
        assert_eq!(data.join("metadata/gen-2").exists(), source != "store");
    }
}
