//! A missing disk does not become a new store unnoticed.

use std::path::Path;
use std::process::Command;

use cairn_tests::binary;
use cairn_tests::server::Site;
use cairn_tests::tools::{must_fail, must_run};

#[test]
fn a_new_store_is_announced_and_can_be_forbidden() {
    let mut site = Site::new(1);
    let dir = site.directories[0].clone();
    std::fs::create_dir(dir.join(".snapshot")).unwrap();
    site.start().stop();
    site.set_variables(&["CAIRN_NO_NEW_STORE=yes"]);
    site.start().stop();
    assert_eq!(site.printed().matches("created a new store").count(), 1);
    std::fs::remove_dir_all(&dir).unwrap();
    site.refuses("there is no store here");
    let mut founder = Command::new(binary::cairn());
    founder
        .args(["storage-node", "--init", "--no-new-store"])
        .arg(&dir);
    assert!(must_fail(&mut founder).contains("there is no store here"));
    assert!(!dir.exists());
}

#[test]
fn a_service_replaces_a_deleted_store_but_not_an_unmounted_one() {
    let mut site = Site::new(1);
    let dir = site.directories[0].clone();
    site.set_variables(&[&format!("STATE_DIRECTORY={}", site.home().display())]);
    site.start().stop();
    std::fs::remove_dir_all(&dir).unwrap();
    site.start().stop();

    std::fs::rename(&dir, site.home().join("unmounted")).unwrap();
    std::fs::create_dir(&dir).unwrap();
    let record = site.home().join("cairn-service.toml");
    site.refuses(&format!("`rm {}`", record.display()));
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 0);
    std::fs::remove_file(record).unwrap();
    site.start().stop();
}

#[test]
fn no_directory_below_an_unmounted_entry_of_fstab_gets_its_first_data() {
    let mut site = Site::new(2);
    let (fstab, point) = (site.home().join("fstab"), site.directories[1].clone());
    std::fs::write(&fstab, format!("/dev/sdz {} ext4 nofail", point.display())).unwrap();
    let script = format!(
        r#"mount --bind '{}' /etc/fstab && exec "$@""#,
        fstab.display()
    );
    let wrapper = ["--mount", "sh", "-c", &script, "sh"];
    let trial = Command::new("unshare").args(wrapper).arg("true").output();
    if !trial.is_ok_and(|trial| trial.status.success()) {
        return cairn_tests::skip::machine("/etc/fstab cannot be replaced in a mount namespace");
    }
    site.wrapper = ["unshare"]
        .into_iter()
        .chain(wrapper)
        .map(str::to_owned)
        .collect();
    site.directories[1] = point.join("cairn");
    site.refuses("which is not mounted");
    assert_eq!(std::fs::read_dir(&point).unwrap().count(), 0);

    let added = site.directories.split_off(1);
    site.start().stop();
    site.directories.extend(added);
    site.refuses("which is not mounted");
}

#[test]
fn a_directory_of_minio_stays_as_it_is() {
    let site = Site::new(1);
    let dir = &site.directories[0];
    std::fs::create_dir(dir.join(".minio.sys")).unwrap();
    site.refuses("cairn admin import");
    for words in [
        ["storage-node", "--init"],
        ["doctor", "--listen=127.0.0.1:0"],
    ] {
        let said = must_fail(Command::new(binary::cairn()).args(words).arg(dir));
        assert!(said.contains("cairn admin import"), "{said}");
    }
    assert_eq!(std::fs::read_dir(dir).unwrap().count(), 1);
}

#[test]
fn services_wait_for_all_mounts_and_need_only_those_without_a_substitute() {
    if !Path::new("/usr/bin/systemd-escape").exists() {
        return cairn_tests::skip::machine("systemd is not installed");
    }
    let home = tempfile::tempdir().unwrap();
    let generate = |file: &str, service: &str, settings: &str| {
        std::fs::write(home.path().join(file), settings).unwrap();
        let script = include_str!("../../packaging/systemd/cairn-mounts");
        let mut shell = Command::new("sh");
        shell.args(["-c", script, "cairn-mounts"]).arg(home.path());
        must_run(shell.env("SETTINGS", home.path()));
        std::fs::read_to_string(home.path().join(format!("{service}.service.d/mounts.conf")))
            .unwrap()
    };
    let one = generate(
        "server.env",
        "cairn",
        "#DIRECTORIES=/old\r\n DIRECTORIES = \"/srv/a\" \r\n",
    );
    assert_eq!(
        one,
        "[Unit]\nRequiresMountsFor=/srv/a\nAfter=srv-a.mount\nAfter=srv.mount\n"
    );
    let two = "DIRECTORIES=/a \\\n  /b/\n";
    assert_eq!(
        generate("server.env", "cairn", two),
        "[Unit]\nAfter=a.mount\nAfter=b.mount\n"
    );
    let fast = format!("{two}CAIRN_METADATA_DIR=/ssd,/nvme\nCAIRN_INDEX_DIR=off");
    assert_eq!(
        generate("server.env", "cairn", &fast),
        "[Unit]\nAfter=a.mount\nAfter=b.mount\nAfter=ssd.mount\nAfter=nvme.mount\n"
    );
    let node = generate("storage-node.env", "cairn-storage-node", two);
    assert_eq!(
        node,
        "[Unit]\nRequiresMountsFor=/a\nAfter=a.mount\nAfter=b.mount\n"
    );
}
