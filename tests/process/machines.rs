//! Servers as the machines of a cluster.

use std::process::Command;

use cairn_compat_suite::Call;
use cairn_tests::binary;
use cairn_tests::network::Network;
use cairn_tests::objects::Objects;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, Server, Site};
use cairn_tests::tools::{must_fail, must_run};
use serde_json::Value;

const LENGTHS: [usize; 3] = [100, 5_000, 300_001];

/// A command that ends with the first directory of a machine.
fn offline(site: &Site, words: &[&str]) -> Command {
    let mut command = Command::new(binary::cairn());
    command.args(words).args(site.directories.first());
    command
}

fn copies(site: &Site, file: &str) -> usize {
    site.directories
        .iter()
        .filter(|dir| dir.join(file).exists())
        .count()
}

fn wait_for_three_copies(site: &Site, file: &str) {
    eventually(file, HANG_LIMIT, || match copies(site, file) {
        3 => Ok(()),
        other => Err(format!("{other} copies")),
    });
}

fn joining(member: &Site, directories: usize, words: &[&str]) -> Site {
    let mut site = Site::new(directories);
    site.join(member);
    site.add_arguments(words);
    site
}

fn filled(server: &Server<'_>) -> Objects {
    server.wait_for_writes();
    let mut objects = Objects::new(&server.client, "kept");
    objects.write(&server.client, &LENGTHS);
    objects
}

#[test]
fn a_server_becomes_the_first_node_and_keeps_its_vote_without_its_first_disk() {
    let mut first = Site::new(4);
    first.program = std::env::var_os("CAIRN_RELEASED")
        .filter(|path| !path.is_empty())
        .map(Into::into);
    let server = first.start();
    let objects = filled(&server);
    must_run(&mut server.admin(&["user", "add", "alice"]));
    server.kill_nine();

    first.program = None;
    first.advertise();
    first.add_arguments(&["--zone", "east"]);
    let server = first.start();
    assert_eq!(server.wait_for_members(1, 4)["disks"][0]["zone"], "east");
    wait_for_three_copies(&first, "cluster/authority.key");
    joining(&first, 1, &[]).refuses("--coding 2+2 --failure-domain disk");
    let second = joining(&first, 1, &["--coding", "2+2", "--failure-domain", "disk"]);
    let other = second.start();
    other.wait_for_members(2, 5);
    assert!(must_run(&mut other.admin(&["user", "list"])).contains("alice"));

    // Of two voters both are needed. The start also lacks the options, and one more copy of the key.
    server.kill_nine();
    first.lose_disk(0);
    std::fs::write(first.directories[1].join("cluster/node.key"), "rotten").unwrap();
    first.arguments.clear();
    let server = first.start();
    objects.must_be_there(&other.client, HANG_LIMIT, "without the first disk");
    for file in ["cluster/authority.key", "master-key"] {
        wait_for_three_copies(&first, file);
    }
    server.stop();
    for dir in &first.directories[1..] {
        std::fs::remove_dir_all(dir.join("cluster")).unwrap();
    }
    first.refuses("the identity of the node is missing");
}

#[test]
fn three_machines_outlive_the_first_and_admit_another() {
    let mut first = Site::new(1);
    let mut second = Site::new(1);
    let token = second.home().join("token").display().to_string();
    first.advertise();
    first.add_arguments(&[
        "--failure-domain",
        "node",
        "--issue",
        &format!("server={token}"),
    ]);
    second.advertise();
    second.add_arguments(&["--token-file", &token]);
    let two = second.launch();
    let one = first.launch();
    let third = joining(&first, 1, &[]);
    let three = third.start();
    three.wait_for_members(3, 3);
    let mut objects = filled(&three);

    one.kill_nine();
    first.lose_disk(0);
    first.refuses("which exists already");
    objects.must_be_there(&two.client, HANG_LIMIT, "without the first machine");
    two.wait_for_writes();
    objects.write(&two.client, &LENGTHS);
    let fourth = joining(&third, 1, &[]);
    objects.must_be_there(&fourth.start().client, HANG_LIMIT, "on the new machine");
}

#[test]
fn every_machine_shows_the_tasks_of_the_leader_before_the_first_write() {
    let mut first = Site::new(1);
    first.advertise();
    first.add_arguments(&["--failure-domain", "node"]);
    let one = first.launch();
    let [second, third] = [(); 2].map(|()| joining(&first, 1, &[]));
    let (two, three) = (second.launch(), third.start());
    three.wait_for_members(3, 3);
    for server in [one, two, three] {
        server.kill_nine();
    }

    // A gateway learns the leader from its first write. Until then it sends queries to any voter.
    let mut servers = [&first, &second, &third].map(Site::launch);
    for server in &mut servers {
        server.wait_ready();
        eventually("the leader's tasks have run", HANG_LIMIT, || {
            let call = Call::new("GET", "v1/jobs").query("system", "true");
            let response = server.client.send(&call).map_err(|why| why.to_string())?;
            let text = response.text();
            let listed: Value = serde_json::from_str(&text).map_err(|_| text.clone())?;
            let mut tasks = listed["tasks"].as_array().into_iter().flatten();
            let task = tasks.find(|task| task["name"] == "garbage-collection");
            let task = task.ok_or(text.clone())?;
            if task["done"] == 0 {
                return Err(task.to_string());
            }
            Ok(())
        });
    }
}

#[test]
fn a_member_neither_replaces_the_keys_of_root_nor_applies_a_bootstrap_file() {
    let mut first = Site::new(1);
    first.advertise();
    first.add_arguments(&["--coding", "1+0"]);
    let one = first.start();
    let file = first.home().join("bootstrap.toml");
    std::fs::write(&file, "[[bucket]]\nname = \"unwanted\"\n").unwrap();
    let mut second = joining(&first, 1, &["--bootstrap", file.to_str().unwrap()]);
    second.set_variables(&[
        "CAIRN_ROOT_ACCESS_KEY=another",
        "CAIRN_ROOT_SECRET_KEY=another-secret",
    ]);
    let two = second.start();
    two.wait_for_members(2, 2);
    for line in ["ignoring the keys of root", "ignoring --bootstrap"] {
        second.wait_for_output(line);
    }
    assert_eq!(
        two.client
            .send(&Call::new("HEAD", "unwanted"))
            .unwrap()
            .status,
        404
    );

    let await_fault = |is_expected: bool| {
        eventually("the status follows the keys", HANG_LIMIT, || {
            // The command fails until the directory has the new keys.
            let mut command = offline(&first, &["admin", "--dir"]);
            let output = command.args(["cluster", "--json"]).output().unwrap();
            let has_fault = String::from_utf8_lossy(&output.stdout).contains("root variables");
            let is_reached = output.status.success() && has_fault == is_expected;
            is_reached.then_some(()).ok_or(format!("{output:?}"))
        });
    };
    await_fault(true);

    let with_keys = |access_key: &str, secret_key: &str| {
        let mut command = offline(&second, &["root-keys"]);
        command.env("CAIRN_ROOT_ACCESS_KEY", access_key);
        command.env("CAIRN_ROOT_SECRET_KEY", secret_key);
        command
    };
    must_run(&mut with_keys("another", "another-secret"));
    await_fault(false);
    // Keys from the environment may be those that have leaked.
    for (access_key, secret_key) in [("another", "another-secret"), (ACCESS_KEY, SECRET_KEY)] {
        assert!(must_fail(&mut with_keys(access_key, secret_key)).contains("env -u"));
    }
    let former = [
        "user",
        "add",
        "root",
        "--replace-keys",
        "--access-key",
        ACCESS_KEY,
        "--secret-key",
        SECRET_KEY,
    ];
    eventually("the former keys are refused", HANG_LIMIT, || {
        let said = must_fail(offline(&second, &["admin", "--dir"]).args(former));
        said.contains("stay revoked").then_some(()).ok_or(said)
    });
    must_run(&mut offline(&second, &["root-keys"]));
    one.stop();
    first.arguments.pop();
    first.add_arguments(&["4+2"]);
    let one = first.start();
    first.wait_for_output("cairn admin coding set 4+2");
    first.wait_for_output("ignoring the keys of root");
    must_fail(&mut one.admin(&["user", "list"]));
    must_run(offline(&first, &["admin", "--dir"]).args(["user", "list"]));
}

#[test]
fn other_options_leave_a_server_alone() {
    let mut site = Site::new(1);
    site.add_arguments(&["--token-file", "token"]);
    site.refuses("--advertise");
    assert_eq!(copies(&site, "metadata"), 0);
    site.arguments.clear();
    site.start().stop();
    site.add_arguments(&[
        "--node-listen",
        "127.0.0.1:0",
        "--coding",
        "4+2",
        "--failure-domain",
        "node",
    ]);
    site.start().stop();
    assert!(
        site.printed()
            .contains("`cairn admin coding set 4+2 --failure-domain node`")
    );
    site.advertise();
    site.set_variables(&["CAIRN_JOIN_TOKEN="]);
    site.refuses("the variable is set and empty");
    site.set_variables(&["CAIRN_JOIN_TOKEN_FILE=token"]);
    site.refuses("it has a store of its own");
    assert_eq!(copies(&site, "cluster"), 0);
}

#[test]
fn a_backup_from_before_the_cluster_is_restored_and_later_machines_join_again() {
    let mut first = Site::new(2);
    let one = first.start();
    let objects = filled(&one);
    let backup = first.home().join("backup").display().to_string();
    must_run(&mut one.admin(&["backup", &backup]));
    one.stop();
    first.advertise();
    let one = first.start();
    let second = joining(&first, 2, &["--coding", "1+1", "--failure-domain", "disk"]);
    let two = second.start();
    two.wait_for_members(2, 4);
    drop([one, two]);

    must_run(&mut offline(&first, &["restore", "--backup", &backup]));
    let _one = first.start();
    must_run(&mut offline(&second, &["restore", "--disks-only"]));
    must_run(&mut offline(&second, &["restore", "--join-again"]));
    first.write_token(&second.home().join("token"));
    let two = second.start();
    two.wait_for_members(1, 4);
    assert_eq!(
        copies(&second, "metadata") + copies(&second, "master-key"),
        0
    );
    objects.must_be_there(&two.client, HANG_LIMIT, "after the restore");
}

/// Three machines with one directory each.
pub(crate) fn three_sites() -> Vec<Site> {
    let mut first = Site::new(1);
    first.advertise();
    first.add_arguments(&["--failure-domain", "node"]);
    let tokens = [(); 2].map(|()| {
        let mut site = Site::new(1);
        let token = site.home().join("token").display().to_string();
        site.advertise();
        site.add_arguments(&["--token-file", &token]);
        first.add_arguments(&["--issue", &format!("server={token}")]);
        site
    });
    std::iter::once(first).chain(tokens).collect()
}

/// Starts three machines, and returns their servers once all of them vote.
pub(crate) fn three_machines(sites: &[Site]) -> Vec<Server<'_>> {
    let servers: Vec<_> = sites.iter().map(Site::launch).collect();
    for server in &servers {
        server.wait_for_members(3, 3);
    }
    servers
}

#[test]
fn after_a_restore_the_other_machines_stop_until_they_rejoin() {
    let sites = three_sites();
    let mut servers = three_machines(&sites);
    let objects = filled(&servers[0]);
    let check = must_run(&mut servers[0].admin(&["node", "ok-to-stop", "--wait", "--json"]));
    assert!(check.contains(r#""untested_nodes":[]"#), "{check}");
    servers.remove(0).stop();
    let refusal = must_fail(&mut servers[0].admin(&["node", "ok-to-stop"]));
    assert!(
        refusal.contains("not ok to stop yet") || refusal.contains("ServiceUnavailable"),
        "{refusal}"
    );
    drop(servers);

    let [first, second, third] = sites.as_slice() else {
        panic!("there are three machines");
    };
    must_run(&mut offline(first, &["restore"]));
    let one = first.launch();
    for site in [second, third] {
        site.launch().wait_exit();
        site.refuses("cairn restore --rejoin");
        must_run(&mut offline(site, &["restore", "--rejoin"]));
    }
    let (two, three) = (second.launch(), third.launch());
    three.wait_for_members(3, 3);
    one.stop();
    objects.must_be_there(&two.client, HANG_LIMIT, "without the restored machine");
    let _one = first.launch();
    three.stop();
    two.wait_for_writes();
}

#[test]
#[ignore = "long: waits until a node may be declared lost; the rpc tests of admission and `not_accepted` check the rules"]
fn a_restarted_machine_is_not_refused_and_a_lost_one_is_told_why() {
    let sites = three_sites();
    let mut servers = three_machines(&sites);
    filled(&servers[0]);
    sites.iter().for_each(Site::clear_output);
    servers.remove(2).stop();
    let three = sites[2].start();
    three.wait_for_members(3, 3);
    three.stop();
    for printed in sites.iter().map(Site::printed) {
        assert!(!printed.contains("connection was refused"), "{printed}");
    }

    let id = sites[2].node_id();
    servers[0].declare_lost(&id);
    let _three = sites[2].launch();
    let printed = sites[2].wait_for_output(&format!("node {id}, because it was declared lost"));
    assert!(printed.contains("failed-machine.md"), "{printed}");
}

#[test]
fn the_majority_survives_the_zone_with_the_most_machines() {
    let mut first = Site::new(1);
    first.advertise();
    first.add_arguments(&["--failure-domain", "zone", "--zone", "a"]);
    let one = first.launch();
    let [second, third, fourth] = ["a", "b", "c"].map(|zone| joining(&first, 1, &["--zone", zone]));
    let two = second.launch();
    let three = third.launch();
    one.wait_for_members(3, 3);
    let _four = fourth.start();
    eventually("each zone has one vote", HANG_LIMIT, || {
        let cluster = three.wait_for_members(3, 4);
        let mut nodes = cluster["nodes"].as_array().unwrap().iter();
        let has_moved = nodes.any(|node| node["zone"] == "c" && node["votes"] == true);
        has_moved.then_some(()).ok_or(cluster.to_string())
    });
    assert!(must_run(&mut three.admin(&["cluster"])).contains("of 3 voters"));
    let objects = filled(&three);
    drop([one, two]);
    objects.must_be_there(&three.client, HANG_LIMIT, "without the first zone");
}

#[test]
fn a_machine_that_is_cut_off_from_the_leader_serves_through_another() {
    let network = match Network::new(3) {
        Ok(network) => network,
        Err(why) => return cairn_tests::skip::machine(&why),
    };
    let [mut first, mut second, mut third] = [0, 1, 2].map(|host| {
        let mut site = Site::new(1);
        site.place_on(&network, host);
        site
    });
    first.advertise();
    first.add_arguments(&["--failure-domain", "node"]);
    let _one = first.launch();
    second.join(&first);
    third.join(&first);
    let _two = second.launch();
    let three = third.start();
    three.wait_for_members(3, 3);
    let objects = filled(&three);
    network.cut(&[0], &[2]);
    objects.must_be_there(&three.client, HANG_LIMIT, "without a way to the leader");
}

#[test]
fn a_server_that_began_without_its_token_does_not_seem_to_join() {
    let [first, mut second] = [(); 2].map(|()| {
        let mut site = Site::new(1);
        site.advertise();
        site
    });
    let _one = first.start();
    second.start().stop();
    second.arguments.clear();
    second.join(&first);
    second.refuses("another cluster than the token");
}
