//! A cluster coded 1+1 grows from two to six storage nodes, so that many chunks have both copies in slots that move.

use std::path::Path;
use std::process::Command;

use cairn_compat_suite::Client;
use cairn_tests::binary;
use cairn_tests::cluster::{Cluster, Gateway, Member, Node, home, with_credentials};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, free_port};

use super::{admin, await_rest, await_thaw, disk_ids, fill, restore};

const OLD: usize = 2;
const ALL: usize = 6;

/// The file from which the process with this directory reads its token.
fn token_file(directory: &Path) -> String {
    directory.with_extension("token").display().to_string()
}

fn member(command: &str, directory: &Path, listen: &str, options: &[&str]) -> Member {
    let program = binary::cairn().display().to_string();
    let name = directory.display().to_string();
    let words = [&program, command, &name, "--listen", listen];
    let argv = words.iter().chain(options).map(|word| (*word).to_owned());
    let log = directory.with_extension("log");
    Member::not_running(&name, argv.collect(), with_credentials(), log)
}

/// Describes the processes. Node 0 is the only voter.
fn describe() -> Cluster {
    let home = home();
    let address = || format!("127.0.0.1:{}", free_port());
    let node = |index: usize| {
        let directory = home.path().join(format!("node{index}"));
        let token = token_file(&directory);
        let options: &[&str] = if index == 0 {
            &["--init", "--coding", "1+1"]
        } else {
            &["--token-file", &token]
        };
        Node {
            process: member("storage-node", &directory, &address(), options),
            directory,
            voter: index == 0,
        }
    };
    let nodes = (0..ALL).map(node).collect();
    let directory = home.path().join("gateway");
    let listen = address();
    let options = ["--token-file", &token_file(&directory)];
    let client = Client::new(&format!("http://{listen}"), ACCESS_KEY, SECRET_KEY);
    let gateway = Gateway {
        process: member("gateway", &directory, &listen, &options),
        client: client.expect("the endpoint is valid"),
    };
    Cluster::of_parts(home, nodes, vec![gateway])
}

/// Writes a new token for the process with this directory.
fn issue_token(voter: &Path, role: &str, directory: &Path) {
    eventually("a token is made", HANG_LIMIT, || {
        let mut command = Command::new(binary::cairn());
        command.arg("token").arg(voter);
        command.args(["--roles", role, "-o", &token_file(directory)]);
        let output = command.output().expect("cairn starts");
        let made = output.status.success().then_some(());
        made.ok_or_else(|| format!("{output:?}"))
    });
}

fn join(node: &mut Node, voter: &Path) {
    issue_token(voter, "storage", &node.directory);
    node.process.start();
}

#[test]
#[ignore = "long: runs seven processes; `machines`, planner::restore_tests and apply::tests::nodes check the rules"]
fn later_nodes_join_again_with_their_shards_and_only_with_a_new_token() {
    let mut cluster = describe();
    let client = cluster.client(0);
    let voter = cluster.node(0).directory.clone();
    let backup = voter.with_file_name("backup").display().to_string();
    cluster.node(0).process.start();
    join(cluster.node(1), &voter);
    issue_token(&voter, "gateway", &voter.with_file_name("gateway"));
    cluster.restart_gateway(0);
    let objects = fill(&client);
    admin(&client, &["backup", &backup]);
    cluster.gateway(0).process.stop();
    for index in OLD..ALL {
        join(cluster.node(index), &voter);
    }
    cluster.restart_gateway(0);
    await_rest(&client, ALL);
    let mut disks = disk_ids(&client);
    cluster.processes().for_each(Member::kill_nine);

    restore(&["--backup", &backup], &voter);
    cluster.processes().for_each(Member::start);
    await_thaw(&client);
    let readable = objects.still_readable(&client);
    assert!(readable < 60, "the old disks still have all objects");
    // To the backup these nodes look like removed ones: each has a certificate and no row.
    assert_eq!(disk_ids(&client).len(), OLD);
    for index in OLD..ALL {
        let node = cluster.node(index);
        node.process.stop();
        restore(&["--join-again"], &node.directory);
        node.process.start();
        eventually("the used token is refused", HANG_LIMIT, || {
            let has_ended = !node.process.is_running();
            has_ended.then_some(()).ok_or("it runs".to_owned())
        });
        assert!(node.process.printed().contains("the token is not known"));
        join(node, &voter);
    }
    objects.must_be_there(&client, HANG_LIMIT, "after the admission");
    cluster.gateway(0).process.stop();
    cluster.restart_gateway(0);
    await_rest(&client, ALL);
    objects.must_be_there(&client, HANG_LIMIT, "after the repair");
    let mut admitted = disk_ids(&client);
    admitted.sort();
    disks.sort();
    assert_eq!(admitted, disks);
}
