//! No file of a store contains secret keys in clear text, neither in a new store nor after the upgrade of an old one.

use std::path::Path;
use std::process::Command;

use cairn_tests::binary;
use cairn_tests::cluster::Cluster;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::secrets::files_with;
use cairn_tests::server::{SECRET_KEY, Server, Site, give_credentials};
use cairn_tests::tools::must_run;

const ALICES: &str = "the-secret-of-alice-0123456789";
const BOBS: &str = "the-secret-of-bob-9876543210";

fn add_users(admin: impl Fn(&[&str]) -> Command) {
    for (id, secret) in [("alice", ALICES), ("bob", BOBS)] {
        let add = [
            "user",
            "add",
            id,
            "--access-key",
            id,
            "--secret-key",
            secret,
        ];
        must_run(&mut admin(&add));
    }
    must_run(&mut admin(&["user", "remove", "bob"]));
}

fn must_be_clean(directories: &[&Path]) {
    let secrets = [SECRET_KEY, ALICES, BOBS];
    let found: Vec<_> = directories
        .iter()
        .flat_map(|directory| files_with(directory, &secrets))
        .collect();
    assert!(found.is_empty(), "{found:?}");
}

#[test]
fn a_new_server_never_writes_a_secret_key_in_clear_text() {
    let site = Site::new(3);
    let server = site.start();
    add_users(|words| server.admin(words));
    let alice = server.client.with_credentials("alice", ALICES);
    make_bucket(&alice, "hers");
    must_put(&alice, "hers/k", b"x");
    let directories: Vec<&Path> = site.directories.iter().map(AsRef::as_ref).collect();
    must_be_clean(&directories);
    server.stop();
    must_be_clean(&directories);
    let server = site.start();
    must_put(
        &server.client.with_credentials("alice", ALICES),
        "hers/k",
        b"y",
    );
    server.kill_nine();
    must_be_clean(&directories);
}

#[test]
fn a_new_cluster_never_writes_a_secret_key_in_clear_text() {
    let cluster = Cluster::start();
    let gateway = &cluster.gateways[0].process;
    let listen = gateway
        .option("--listen")
        .expect("the gateway has an address");
    let endpoint = format!("http://{listen}");
    add_users(|words| {
        let mut command = Command::new(binary::cairn());
        give_credentials(&mut command);
        command.args(["admin", "--endpoint", &endpoint]).args(words);
        command
    });
    let clients = cluster.clients();
    let alice = clients[0].with_credentials("alice", ALICES);
    make_bucket(&alice, "hers");
    must_put(
        &clients[1].with_credentials("alice", ALICES),
        "hers/k",
        b"x",
    );
    for voter in cluster.voters() {
        let key = cluster.nodes[voter].directory.join("master-key");
        eventually("every voter has the master key", HANG_LIMIT, || {
            key.exists()
                .then_some(())
                .ok_or_else(|| key.display().to_string())
        });
    }
    for (number, node) in cluster.nodes.iter().enumerate() {
        let has_key = node.directory.join("master-key").exists();
        assert_eq!(has_key, cluster.voters().contains(&number), "node {number}");
        must_be_clean(&[&node.directory]);
    }
}

/// The directories keep the master key unless an operator gives it.
#[test]
fn a_server_starts_with_its_own_master_key_only() {
    let mut site = Site::new(1);
    let start = |site: &Site, check: &dyn Fn(&Server<'_>)| {
        let server = site.start();
        check(&server);
        server.stop();
    };
    let file = site.home().join("key");
    let typed = "\u{feff} 0F1E2D3C4B5A69788796A5B4C3D2E1F0 0f1e2d3c4b5a69788796a5b4c3d2e1f0\r\n";
    std::fs::write(&file, typed).expect("the file is writable");
    site.arguments = vec!["--master-key-file".to_owned(), file.display().to_string()];
    start(&site, &|server| make_bucket(&server.client, "first"));
    let own = site.directories[0].join("master-key");
    assert!(!own.exists(), "the key of an operator is stored");
    std::fs::write(&file, "1".repeat(64)).expect("the file is writable");
    site.refuses("not the master key of this store");
    site.arguments.clear();
    site.refuses("--master-key-file");
    std::fs::write(&own, typed).expect("the file is writable");
    start(&site, &|server| must_put(&server.client, "first/k", b"x"));
}
