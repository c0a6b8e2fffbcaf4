//! `cairn restore --backup` with a complete backup.

use std::fs;
use std::path::Path;
use std::process::Command;

use cairn_compat_suite::Call;
use cairn_tests::backups::SavedStore;
use cairn_tests::binary;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{self, must_put};
use cairn_tests::server::{Site, without_settings};
use cairn_tests::tools::{must_fail, must_run};
use cairn_world::sim::seeded_bytes;

fn cairn(words: &[&str], backup: &Path, key: &Path) -> Command {
    let mut command = Command::new(binary::cairn());
    without_settings(&mut command);
    command.args(words).arg(backup);
    command.arg("--master-key-file").arg(key);
    command
}

#[test]
fn only_the_chunks_that_the_disks_lack_are_copied() {
    let mut site = Site::new(4);
    let server = site.start();
    s3::make_bucket(&server.client, "kept");
    let objects = [1, 2, 3].map(|seed| (format!("kept/{seed}"), seeded_bytes(seed, 2_000_000)));
    for (path, content) in &objects {
        must_put(&server.client, path, content);
    }
    let SavedStore { target, key } = SavedStore::take(&site, &server);
    let metadata_backup = site.home().join("rows");
    must_run(server.admin(&["backup"]).arg(&metadata_backup));
    let first = site.directories[0].clone();
    let restore = |key: &Path| cairn(&["restore", "--json", "--backup"], &target, key);
    must_fail(restore(&key).arg(&first));
    server.stop();

    let wrong = site.home().join("wrong");
    fs::write(&wrong, "07".repeat(32)).unwrap();
    assert!(must_fail(restore(&wrong).arg(&first)).contains("master key"));
    assert!(!first.join("metadata-put-aside").exists());
    let said = must_fail(restore(&key).arg(site.home().join("empty")));
    assert!(said.contains("`cairn backup restore "), "{said}");
    let said = must_fail(&mut cairn(&["backup", "verify"], &metadata_backup, &key));
    assert!(said.contains("`cairn restore --backup "), "{said}");
    let mut export = cairn(&["export", "--bucket=kept", "--prefix=x"], &target, &key);
    let exported = export
        .arg("--to")
        .arg(site.home().join("files"))
        .output()
        .unwrap();
    assert!(exported.status.success());
    assert!(String::from_utf8_lossy(&exported.stderr).contains("Check --prefix"));

    for (disks, copied) in [(4, 0), (1, 6_000_000)] {
        for dead in site.directories.split_off(disks) {
            fs::remove_dir_all(dead).unwrap();
        }
        fs::remove_dir_all(first.join("metadata")).unwrap();
        let said = must_run(restore(&key).arg(&first)).replace(' ', "");
        assert!(
            said.contains(&format!("\"copied_bytes\":{copied},")),
            "{said}"
        );
        // With one of four disks, the server serves reads but is not ready.
        let server = site.launch();
        for (path, content) in &objects {
            eventually("the object is back", HANG_LIMIT, || {
                match server.client.send(&Call::new("GET", path)) {
                    Ok(read) if read.body == *content => Ok(()),
                    _ => Err(format!("{path} with {disks} disks")),
                }
            });
        }
        server.stop();
    }
}
