//! With a supplied master key, no directory reveals a secret. A removed disk or voter keeps neither metadata nor keys.

use std::path::{Path, PathBuf};
use std::process::Command;

use base64::Engine as _;
use cairn_keys::{MasterKey, open_file};
use cairn_tests::binary;
use cairn_tests::objects::Objects;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put, put};
use cairn_tests::secrets::files_with_bytes;
use cairn_tests::server::{SECRET_KEY, Server, Site, free_port, without_settings};
use cairn_tests::tools::{must_fail, must_run, must_run_and_say};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::removed_disks::{has_content, write_marked};

const MASTER_KEY: &str = "5f1e2d3c4b5a69788796a5b4c3d2e1f0718293a4b5c6d7e8f9011a2b3c4d5e6f";
const CLUSTER_SECRET: &str = "the secret that all peers of this cluster share";
const USER_SECRET: &str = "the-secret-of-the-user-0123456789";
const CONTENT: &str = "the confidential content of an object. ";

fn give_file(site: &mut Site, option: &str, text: &str) {
    let file = site.home().join(option.trim_start_matches('-'));
    std::fs::write(&file, text).unwrap();
    site.add_arguments(&[option, file.to_str().unwrap()]);
}

fn encrypting(directories: usize) -> Site {
    let mut site = Site::new(directories);
    give_file(&mut site, "--master-key-file", MASTER_KEY);
    site.add_arguments(&["--encrypt"]);
    site
}

/// Runs `cairn WORDS DIR` without any credentials in the environment.
fn on_dir(words: &[&str], dir: &Path) -> Command {
    let mut command = Command::new(binary::cairn());
    without_settings(&mut command);
    command.args(words).arg(dir);
    command
}

fn fill(server: &Server<'_>) {
    server.wait_for_writes();
    let keys = ["--access-key", "app", "--secret-key", USER_SECRET];
    must_run(server.admin(&["user", "add", "app"]).args(keys));
    make_bucket(&server.client, "documents");
    for times in [1, 10_000] {
        let content = CONTENT.repeat(times);
        let path = format!("documents/{times}");
        must_put(&server.client, &path, content.as_bytes());
    }
}

/// The 32 bytes of a private key in the folder `cluster`, whether its file is sealed or not.
fn private_key(site: &Site, name: &str) -> Vec<u8> {
    let text = std::fs::read_to_string(site.directories[0].join("cluster").join(name)).unwrap();
    let pem = match text.trim().strip_prefix("cairn-sealed-1.") {
        Some(sealed) => {
            let master = MasterKey::parse(MASTER_KEY).unwrap();
            let opened = open_file(&master, &hex::decode(sealed).unwrap()).unwrap();
            String::from_utf8(opened.to_vec()).unwrap()
        }
        None => text,
    };
    let body: String = pem.lines().filter(|line| !line.starts_with('-')).collect();
    let der = base64::engine::general_purpose::STANDARD
        .decode(body)
        .unwrap();
    // PKCS #8 has 16 bytes before an Ed25519 key.
    der[16..48].to_vec()
}

fn leaks(sites: &[&Site], more: &[Vec<u8>]) -> Vec<PathBuf> {
    let master = hex::decode(MASTER_KEY).unwrap();
    let texts = [
        SECRET_KEY,
        USER_SECRET,
        CLUSTER_SECRET,
        CONTENT,
        "PRIVATE KEY-----",
    ];
    let mut secrets: Vec<&[u8]> = texts.map(str::as_bytes).to_vec();
    secrets.extend(more.iter().chain([&master]).map(Vec::as_slice));
    let dirs = sites.iter().flat_map(|site| &site.directories);
    dirs.flat_map(|dir| files_with_bytes(dir, &secrets))
        .collect()
}

#[track_caller]
fn must_be_clean(sites: &[&Site], more: &[Vec<u8>]) {
    assert_eq!(leaks(sites, more), [] as [PathBuf; 0]);
}

fn must_become_clean(sites: &[&Site], more: &[Vec<u8>]) {
    eventually("no file has a secret", HANG_LIMIT, || {
        match leaks(sites, more) {
            found if found.is_empty() => Ok(()),
            found => Err(format!("{found:?}")),
        }
    });
}

#[test]
fn no_directory_of_a_server_has_a_secret() {
    let mut site = encrypting(4);
    // A socket file could not have such a long path.
    site.directories[3] = site.home().join("long".repeat(40));
    let server = site.start();
    fill(&server);
    let path = format!("cas/chunks/{}", hex::encode(Sha256::digest(CONTENT)));
    let refused = server.client.send(&put(&path, CONTENT.into())).unwrap();
    must_be_clean(&[&site], &[]);
    assert_eq!(refused.status, 400);

    let last = &site.directories[3];
    let read = must_run(&mut on_dir(&["cat", "s3://documents/1", "--dir"], last));
    assert_eq!(read, CONTENT);
    let copy = site.home().join("copy");
    must_run(Command::new("cp").arg("-a").args([last, &copy]));
    let list = ["ls", "--endpoint", &server.endpoint, "--dir"];
    assert!(must_fail(&mut on_dir(&list, &copy)).contains("sealed with the master key"));
    server.kill_nine();
    must_be_clean(&[&site], &[]);
}

#[test]
fn generated_root_keys_are_sealed_with_a_supplied_master_key() {
    let mut site = encrypting(1);
    site.credentials_given = false;
    let secret_key = || {
        let server = site.start();
        let profile = must_run(&mut on_dir(
            &["profile", "--json", "--dir"],
            &site.directories[0],
        ));
        server.stop();
        let profile: Value = serde_json::from_str(&profile).unwrap();
        Vec::from(profile["aws_secret_access_key"].as_str().unwrap())
    };
    let first = secret_key();
    assert_eq!(secret_key(), first);
    must_be_clean(&[&site], &[first]);
}

#[test]
fn the_key_of_a_new_self_signed_certificate_is_sealed() {
    let mut site = encrypting(2);
    site.add_arguments(&["--tls-self-signed"]);
    site.start().kill_nine();
    must_be_clean(&[&site], &[]);
    let certificate = std::fs::read(site.certificate().unwrap()).unwrap();

    let key_file = site.home().join("master-key-file");
    std::fs::write(&key_file, "02".repeat(32)).unwrap();
    site.refuses("not the master key of this store");
    std::fs::write(&key_file, MASTER_KEY).unwrap();
    std::fs::write(site.directories[0].join("tls/key.pem"), "cairn-sealed-1.00").unwrap();
    site.start().stop();
    assert_eq!(
        std::fs::read(site.certificate().unwrap()).unwrap(),
        certificate
    );
    // A certificate for more names has the same key.
    site.add_arguments(&["--domain", "s3.example"]);
    std::fs::remove_file(site.certificate().unwrap()).unwrap();
    site.start().stop();
    must_be_clean(&[&site], &[]);
}

#[test]
fn an_existing_self_signed_certificate_stays_when_its_key_is_sealed() {
    let mut site = Site::new(2);
    site.add_arguments(&["--tls-self-signed"]);
    site.start().stop();
    let certificate = std::fs::read(site.certificate().unwrap()).unwrap();
    let master = std::fs::read_to_string(site.directories[0].join("master-key")).unwrap();
    give_file(&mut site, "--master-key-file", &master);
    for _ in 0..2 {
        let server = site.start();
        must_become_clean(&[&site], &[]);
        server.stop();
    }
    assert_eq!(
        std::fs::read(site.certificate().unwrap()).unwrap(),
        certificate
    );
}

#[test]
fn supplied_root_keys_end_every_copy_in_clear_text() {
    let mut site = Site::new(4);
    site.credentials_given = false;
    site.start().stop();
    let first = site.directories[0].clone();
    let generated = std::fs::read_to_string(first.join("root-credentials")).unwrap();
    std::fs::write(first.join("root-credentials.damaged"), &generated).unwrap();
    let generated = [generated.lines().last().unwrap().into()];
    for is_given in [true, false] {
        site.credentials_given = is_given;
        let server = site.start();
        must_run(&mut on_dir(&["ls", "--dir"], &site.directories[3]));
        server.stop();
        must_be_clean(&[&site], &generated);
    }
}

fn peers<const N: usize>() -> [Site; N] {
    let addresses = [(); N].map(|()| format!("127.0.0.1:{}", free_port()));
    addresses.each_ref().map(|address| {
        let mut site = encrypting(2);
        give_file(&mut site, "--cluster-secret-file", CLUSTER_SECRET);
        site.add_arguments(&["--advertise", address, "--peers", &addresses.join(",")]);
        site
    })
}

fn private_keys(sites: &[&Site]) -> Vec<Vec<u8>> {
    let of_site = |site: &&Site| ["node.key", "authority.key"].map(|name| private_key(site, name));
    sites.iter().flat_map(of_site).collect()
}

#[test]
fn no_directory_of_a_cluster_has_a_secret() {
    let mut sites = peers::<3>();
    let all = sites.each_ref();
    let mut servers = all.map(Site::launch);
    servers.iter_mut().for_each(Server::wait_ready);
    servers[0].wait_for_members(3, 6);
    fill(&servers[0]);
    let mut secrets = private_keys(&all);
    must_be_clean(&all, &secrets);

    let dir = &all[1].directories[1];
    must_run(&mut on_dir(&["token"], dir));
    let copy = all[1].home().join("copy");
    // The copy of a running directory may lack a file that was just replaced.
    Command::new("cp")
        .arg("-a")
        .args([dir, &copy])
        .status()
        .unwrap();
    assert!(must_fail(&mut on_dir(&["token"], &copy)).contains("sealed with the master key"));
    let keys = must_run(&mut on_dir(&["root-keys", "--json"], dir));
    let keys: Value = serde_json::from_str(&keys).unwrap();
    secrets.push(keys["secret_key"].as_str().unwrap().into());
    eventually("another server has the new keys", HANG_LIMIT, || {
        let listed = on_dir(&["ls", "--dir"], &all[2].directories[0])
            .output()
            .unwrap();
        listed
            .status
            .success()
            .then_some(())
            .ok_or(format!("{listed:?}"))
    });
    drop(servers);
    must_be_clean(&all, &secrets);

    std::fs::write(sites[0].home().join("master-key-file"), "02".repeat(32)).unwrap();
    sites[0].refuses("not the master key of this store");
    sites[0].arguments.clear();
    sites[0].refuses("--master-key-file");
}

#[test]
fn the_directories_of_the_last_release_are_sealed_once_it_cannot_return() {
    let Some(release) = binary::released() else {
        return;
    };
    let [mut first, mut second] = [(); 2].map(|()| encrypting(2));
    (first.program, second.program) = (Some(release.clone()), Some(release.clone()));
    first.advertise();
    first.add_arguments(&["--coding", "1+1", "--failure-domain", "disk"]);
    let one = first.start();
    second.join(&first);
    let two = second.start();
    two.wait_for_members(2, 4);
    fill(&two);
    let secrets = private_keys(&[&first, &second]);
    one.stop();
    for program in [None, Some(release), None] {
        first.program = program;
        let one = first.start();
        one.wait_for_writes();
        must_run(&mut on_dir(&["ls", "--dir"], &first.directories[0]));
        one.kill_nine();
    }
    let _one = first.start();
    two.stop();
    second.program = None;
    let _two = second.start();
    must_become_clean(&[&first, &second], &secrets);
    must_run(&mut on_dir(&["token"], &first.directories[0]));
}

/// The names in a directory that an erasure removes.
fn unerased(dir: &Path) -> Vec<String> {
    let names = [
        "metadata",
        "master-key",
        "root-credentials",
        "cairn-root-keys",
        "cluster",
        "tls/key.pem",
    ];
    let found = names.into_iter().filter(|name| dir.join(name).exists());
    found.map(str::to_owned).collect()
}

/// The ID of the disk in `dir`, from the server of the data directory `asked`.
pub(crate) fn disk_id(asked: &Path, dir: &Path) -> String {
    let cluster = must_run(&mut on_dir(&["admin", "cluster", "--json", "--dir"], asked));
    let cluster: Value = serde_json::from_str(&cluster).unwrap();
    let mut disks = cluster["disks"].as_array().unwrap().iter();
    let disk = disks.find(|disk| disk.to_string().contains(dir.to_str().unwrap()));
    disk.unwrap()["id"].as_str().unwrap().to_owned()
}

#[test]
fn a_removed_disk_keeps_neither_metadata_nor_keys() {
    let mut site = Site::new(4);
    site.add_arguments(&["--coding", "1+1", "--tls-self-signed"]);
    site.advertise();
    let server = site.start();
    server.wait_for_writes();
    let mut objects = Objects::new(&server.client, "kept");
    objects.write(&server.client, &[100, 300_001]);
    write_marked(&server);
    // The first directory is the one that the server reads.
    let removed = site.directories[0].clone();
    assert_eq!(unerased(&removed).len(), 5);
    let id = disk_id(&removed, &removed);
    let disk = |words: &[&str]| {
        must_run_and_say(
            on_dir(&["admin", "--dir"], &removed)
                .arg("disk")
                .args(words),
        )
    };
    disk(&["leave", &id]);
    // The drain would wait a minute for the session of this process.
    server.stop();
    assert!(has_content(&removed));
    let server = site.start();
    server.wait_for_writes();
    disk(&["leave", &id, "--wait"]);
    assert!(disk(&["remove", &id]).contains("The disk is erased"));
    assert!(!has_content(&removed) && removed.join("cairn-erased").exists());
    assert_eq!(unerased(&removed), [""; 0]);
    for dir in &site.directories[1..] {
        assert_eq!(unerased(dir).len(), 5, "{}", dir.display());
    }
    objects.write(&server.client, &[200]);
    must_run(&mut on_dir(&["token"], &removed));
    must_run(&mut on_dir(&["ls", "--dir"], &removed));
    server.kill_nine();
    assert_eq!(unerased(&removed), [""; 0]);
    site.directories.remove(0);
    let server = site.start();
    objects.must_be_there(&server.client, HANG_LIMIT, "without the removed disk");
}

#[test]
#[ignore = "long: a disk leaves only after a minute, when the earlier sessions have ended"]
fn the_last_copy_of_a_voter_goes_with_its_node() {
    let mut first = Site::new(1);
    first.advertise();
    first.add_arguments(&["--coding", "1+0"]);
    let one = first.start();
    let mut second = Site::new(1);
    second.join(&first);
    let two = second.start();
    one.wait_for_members(2, 2);
    let (dir, removed, node) = (
        &first.directories[0],
        &second.directories[0],
        second.node_id(),
    );
    // A lost disk is removed without a drain.
    must_run(&mut one.admin(&["disk", "lost", &disk_id(dir, removed), "--force"]));
    eventually("the node is removed", HANG_LIMIT, || {
        assert!(removed.join("metadata").exists());
        let output = one.admin(&["node", "remove", &node]).output().unwrap();
        output
            .status
            .success()
            .then_some(())
            .ok_or(format!("{output:?}"))
    });
    assert!(two.wait_exit().success(), "{}", second.printed());
    assert_eq!(unerased(removed), [""; 0]);
    make_bucket(&one.client, "alone");
    second.refuses("was removed from the cluster");
}

#[test]
#[ignore = "long: a disk leaves only after a minute, when the earlier sessions have ended"]
fn the_removal_of_a_node_says_whether_the_node_is_erased() {
    let mut first = Site::new(1);
    first.advertise();
    first.add_arguments(&["--coding", "1+0"]);
    let one = first.start();
    let [mut second, mut third] = [(); 2].map(|()| Site::new(1));
    second.join(&first);
    let two = second.start();
    third.join(&first);
    let three = third.start();
    one.wait_for_members(3, 3);
    let [dir, running, offline] = [&first, &second, &third].map(|site| &site.directories[0]);
    let ids = [running, offline].map(|removed| disk_id(dir, removed));
    eventually("both disks have shards", HANG_LIMIT, || {
        let cluster = must_run(&mut one.admin(&["cluster", "--json"]));
        let cluster: Value = serde_json::from_str(&cluster).unwrap();
        let mut disks = cluster["disks"].as_array().unwrap().iter();
        let is_spread = disks.all(|disk| disk["partitions"] != 0);
        is_spread.then_some(()).ok_or(cluster.to_string())
    });
    write_marked(&one);
    assert!(has_content(running));
    for words in [&["disk", "leave"][..], &["disk", "leave", "--wait"]] {
        for id in &ids {
            must_run(one.admin(words).arg(id));
        }
    }
    three.stop();
    eventually("the third node is offline", HANG_LIMIT, || {
        let cluster = must_run(&mut one.admin(&["cluster", "--json"]));
        let cluster: Value = serde_json::from_str(&cluster).unwrap();
        let mut nodes = cluster["nodes"].as_array().unwrap().iter();
        let is_away = nodes.any(|node| node["build"]["state"] == "away");
        is_away.then_some(()).ok_or(cluster.to_string())
    });
    let said = must_run_and_say(&mut one.admin(&["disk", "remove", &ids[1]]));
    assert!(said.contains("was not erased"), "{said}");
    let said = must_run_and_say(&mut one.admin(&["node", "remove", &third.node_id()]));
    assert!(said.contains("because it is offline"), "{said}");
    assert!(!offline.join("cairn-erased").exists());

    let said = must_run_and_say(&mut one.admin(&["disk", "remove", &ids[0]]));
    assert!(said.contains("last copy"), "{said}");
    assert!(!has_content(running) && !running.join("cairn-erased").exists());
    let words = ["admin", "node", "remove", &second.node_id(), "--dir"];
    let said = must_run_and_say(&mut on_dir(&words, running));
    assert!(said.contains("The node is erased"), "{said}");
    assert_eq!(unerased(running), [""; 0]);
    assert!(two.wait_exit().success(), "{}", second.printed());
}
