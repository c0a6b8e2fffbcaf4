//! Files outside the metadata are lost, up to the whole disk. The sweeps of the storage node and of the node check
//! each kind of damage; these scenarios check that a server starts and serves afterwards.

use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_compat_suite::Call;
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::cluster::ClusterKey;
use cairn_state::keyspace::object::InlineKey;
use cairn_store::{Batch, LsmSettings, LsmStore, OrderedStore as _};
use cairn_tests::binary;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put, put};
use cairn_tests::server::{Server, Site, free_port};
use cairn_tests::tools::{must_fail, must_run};

use crate::backup::restore;

static LARGE: [u8; 50_000] = [7; 50_000];
const SMALL: &[u8] = b"it is part of the metadata";

fn filled(site: &Site) -> Server<'_> {
    let server = site.start();
    make_bucket(&server.client, "kept");
    must_put(&server.client, "kept/small", SMALL);
    must_put(&server.client, "kept/large", &LARGE);
    server
}

fn must_answer(server: &Server<'_>, call: &Call, body: &[u8]) {
    eventually("the call succeeds", HANG_LIMIT, || {
        match server.client.send(call) {
            Ok(response) if response.status == 200 && response.body == body => Ok(()),
            other => Err(format!("{other:.200?}")),
        }
    });
}

fn must_have(server: &Server<'_>, key: &str, body: &[u8]) {
    must_answer(server, &Call::new("GET", key), body);
}

/// Runs the `disk lost` command that `printed` gives, after which the server must accept large objects.
fn accept_writes_again(server: &Server<'_>, printed: &str) {
    let command = printed
        .split('`')
        .rfind(|part| part.contains(" disk lost "));
    let words = command.expect("a command is given").split(' ').skip(1);
    let mut command = Command::new(binary::cairn());
    command.args(words);
    eventually("the disk is declared lost", HANG_LIMIT, || {
        let output = command.output().expect("the program runs");
        let refusal = || String::from_utf8_lossy(&output.stderr).into_owned();
        output.status.success().then_some(()).ok_or_else(refusal)
    });
    must_answer(server, &put("kept/new", vec![8; 50_000]), b"");
}

fn doctor(directories: &[PathBuf]) -> Command {
    let mut doctor = Command::new(binary::cairn());
    doctor
        .args(["doctor", "--listen=127.0.0.1:0"])
        .args(directories);
    doctor
}

/// Returns the failure that doctor finds in `subject`, with which the start must be refused too.
fn foreseen_refusal(site: &Site, subject: &str) -> String {
    let said = must_fail(&mut doctor(&site.directories));
    let mut failures = said.lines().filter(|line| line.starts_with("FAILED"));
    let finding = failures.find_map(|line| line.split_once(&format!(" {subject}: ")));
    let (_, why) = finding.unwrap_or_else(|| panic!("{said}"));
    site.clear_output();
    site.refuses(why);
    why.to_owned()
}

fn text(path: &Path) -> &str {
    path.to_str().expect("the path is UTF-8")
}

#[test]
fn a_backup_and_the_master_key_are_enough_on_an_empty_disk() {
    let mut site = Site::new(1);
    let [file, folder, key, wrong, new, rescued] =
        ["file", "folder", "key", "wrong", "new", "rescued"].map(|name| site.home().join(name));
    let old = site.directories[0].clone();
    let server = filled(&site);
    must_run(&mut server.admin(&["user", "add", "alice"]));
    must_run(&mut server.admin(&["backup", text(&file)]));
    must_run(&mut server.admin(&["backup", "--incremental", text(&folder)]));
    server.stop();
    std::fs::copy(old.join("master-key"), &key).unwrap();
    std::fs::write(&wrong, "1".repeat(64)).unwrap();
    let restore_with = |backup: &Path, dir: &Path, key: &Path| {
        let mut command = restore(text(backup), dir);
        command.arg("--master-key-file").arg(key);
        command
    };
    for backup in [&file, &folder] {
        let refused = must_fail(&mut restore_with(backup, &new, &wrong));
        assert!(refused.contains("not the master key"), "{refused}");
        assert!(must_fail(&mut restore(text(backup), &new)).contains("missing"));
        assert!(!new.exists());
    }

    let printed = must_run(&mut restore_with(&file, &new, &key));
    site.arguments = vec!["--master-key-file".to_owned(), text(&key).to_owned()];
    site.directories = vec![new];
    let server = site.launch();
    must_have(&server, "kept/small", SMALL);
    assert!(must_run(&mut server.admin(&["user", "list"])).contains("alice"));
    accept_writes_again(&server, &printed);
    server.stop();

    std::fs::create_dir(&rescued).unwrap();
    std::fs::rename(old.join("shards"), rescued.join("shards")).unwrap();
    let printed = must_run(&mut restore_with(&folder, &rescued, &key));
    assert!(!printed.contains("disk lost"), "{printed}");
    site.directories = vec![rescued];
    let server = site.start();
    must_have(&server, "kept/large", &LARGE);
    server.stop();
}

#[test]
fn the_backup_of_a_cluster_needs_the_folder_with_the_keys_of_a_voter() {
    let mut site = Site::new(1);
    site.arguments = vec![
        "--advertise".to_owned(),
        format!("127.0.0.1:{}", free_port()),
    ];
    let [backup, new] = ["backup", "new"].map(|name| site.home().join(name));
    let server = filled(&site);
    must_run(&mut server.admin(&["backup", text(&backup)]));
    server.stop();
    std::fs::create_dir(&new).unwrap();
    let rescue = |name: &str| std::fs::rename(site.directories[0].join(name), new.join(name));
    rescue("master-key").unwrap();
    let refused = must_fail(&mut restore(text(&backup), &new));
    assert!(refused.contains("Copy the folder `cluster`"), "{refused}");
    assert_eq!(std::fs::read_dir(&new).unwrap().count(), 1);
    rescue("cluster").unwrap();
    must_run(&mut restore(text(&backup), &new));
    site.directories = vec![new];
    let server = site.launch();
    must_have(&server, "kept/small", SMALL);
    server.stop();
}

#[test]
fn a_server_with_one_directory_starts_whatever_is_left_of_its_shards() {
    let site = Site::new(1);
    let path = |name: &str| -> PathBuf { site.directories[0].join(name) };
    filled(&site).stop();
    // Only the metadata still says that these segments belong to the store.
    std::fs::remove_file(path("cairn-directory.toml")).unwrap();
    std::fs::remove_file(path("shards/identity")).unwrap();
    std::fs::remove_dir_all(path("index")).unwrap();
    let server = site.start();
    must_have(&server, "kept/large", &LARGE);
    server.stop();

    std::fs::remove_dir_all(path("shards")).unwrap();
    std::fs::write(path("shards"), "no folder").unwrap();
    let server = site.launch();
    must_have(&server, "kept/small", SMALL);
    site.wait_for_output("going on without any shards");
    server.stop();

    std::fs::remove_file(path("shards")).unwrap();
    let server = site.launch();
    must_have(&server, "kept/small", SMALL);
    accept_writes_again(&server, &site.wait_for_output(" disk lost "));
    server.stop();
}

#[test]
fn doctor_and_the_start_say_the_same_about_a_damaged_master_key() {
    let site = Site::new(1);
    filled(&site).stop();
    let key = site.directories[0].join("master-key");
    std::fs::write(&key, [0; 65]).unwrap();
    let why = foreseen_refusal(&site, "start");
    assert!(
        why.contains("is damaged") && why.contains("`cairn export "),
        "{why}"
    );
    assert_eq!(std::fs::read(&key).unwrap(), [0; 65]);
    // Only the metadata still says that the store has a key.
    std::fs::remove_file(&key).unwrap();
    std::fs::remove_file(key.with_file_name("master-key-check")).unwrap();
    assert!(foreseen_refusal(&site, "start").contains("is missing"));
}

#[test]
fn the_only_identity_of_a_member_is_rebuilt_unless_its_keys_are_lost() {
    let mut site = Site::new(1);
    site.add_arguments(&["--advertise", &format!("127.0.0.1:{}", free_port())]);
    filled(&site).stop();
    site.arguments.clear();
    let folder = site.directories[0].join("cluster");
    for name in ["node.toml", "node.crt"] {
        std::fs::remove_file(folder.join(name)).unwrap();
        let server = site.start();
        must_have(&server, "kept/large", &LARGE);
        server.stop();
        assert!(folder.join(name).exists());
    }
    std::fs::remove_dir_all(folder).unwrap();
    assert!(foreseen_refusal(&site, "start").contains("`cairn export "));
}

/// Opens the metadata of a stopped server.
pub(crate) fn open_rows(dir: &Path) -> LsmStore {
    let settings = LsmSettings {
        apart: Some(InlineKey::PREFIX),
        ..LsmSettings::default()
    };
    LsmStore::open(dir.join("metadata/gen-1"), settings).expect("the store opens")
}

fn set_feature_level(dir: &Path, level: u32) {
    let store = open_rows(dir);
    let row = cairn_state::query::cluster_row(store.view().as_ref());
    let mut row = row.ok().flatten().expect("the cluster exists");
    row.level = level;
    let mut batch = Batch::default();
    batch.put(ClusterKey.encode(), ClusterKey::encode_row(&row));
    let written = store.commit(&batch).and_then(|()| store.persist());
    written.expect("the store is writable");
}

#[test]
fn the_store_of_a_newer_release_is_refused_and_no_disk_is_blamed() {
    let site = Site::new(2);
    filled(&site).stop();
    set_feature_level(&site.directories[0], FEATURE_LEVEL + 1);
    for _ in 0..2 {
        assert!(foreseen_refusal(&site, "metadata").contains("feature level"));
        let printed = site.printed();
        assert!(!printed.contains("ERROR"), "{printed}");
    }
    assert!(!site.directories[1].join("metadata/gen-1").exists());
    set_feature_level(&site.directories[0], FEATURE_LEVEL);
    must_have(&site.start(), "kept/large", &LARGE);
}

#[test]
fn advice_about_a_copy_never_concerns_the_original() {
    let site = Site::new(2);
    let (backup, copies) = (site.home().join("backup"), site.home().join("copies"));
    let server = filled(&site);
    must_run(&mut server.admin(&["backup", text(&backup)]));
    std::fs::create_dir(&copies).unwrap();
    let mut cp = Command::new("cp");
    cp.arg("-a").args(&site.directories).arg(&copies);
    server.while_frozen(|| must_run(&mut cp));
    let copy = |dir: &PathBuf| copies.join(dir.file_name().unwrap());
    let copies: Vec<PathBuf> = site.directories.iter().map(copy).collect();
    let examined = doctor(&copies).output().unwrap().stdout;
    let said =
        String::from_utf8(examined).unwrap() + &must_run(&mut restore(text(&backup), &copies[0]));
    assert!(said.contains("its server does not run"), "{said}");
    for wrong in [text(&site.directories[1]), "disk lost", "voter"] {
        assert!(!said.contains(wrong), "{wrong}: {said}");
    }
}
