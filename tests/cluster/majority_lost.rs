//! `cairn admin cluster` tells the operator which nodes do not answer, also when the metadata has lost its majority.

use std::process::Command;

use cairn_tests::binary;
use cairn_tests::cluster::{Cluster, GATEWAYS, NODES};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::give_credentials;

/// Runs `cairn admin cluster` on the first gateway. Returns whether it succeeded, and all that it printed.
pub(crate) fn describe(cluster: &Cluster) -> (bool, String) {
    let mut command = Command::new(binary::cairn());
    give_credentials(&mut command);
    let gateway = cluster.gateways.first().expect("a gateway");
    let listens = gateway.process.option("--listen");
    let endpoint = format!("http://{}", listens.expect("a gateway listens"));
    command.args(["admin", "--endpoint", &endpoint, "cluster"]);
    let done = command.output().expect("the command starts");
    let printed = [done.stdout, done.stderr].concat();
    (
        done.status.success(),
        String::from_utf8_lossy(&printed).into_owned(),
    )
}

fn wait_for(cluster: &Cluster, what: &str, succeeds: bool, words: &[&str]) {
    eventually(what, HANG_LIMIT, || match describe(cluster) {
        (success, said) if success == succeeds && words.iter().all(|word| said.contains(word)) => {
            Ok(())
        }
        (_, said) => Err(said),
    });
}

#[test]
fn the_operator_learns_which_nodes_do_not_answer() {
    let mut cluster = Cluster::start();
    let whole = [
        "4+2: survives the loss of any 2 of 6 nodes",
        "survives the loss of any 1 of 3 voters",
    ];
    wait_for(&cluster, "the cluster is whole", true, &whole);

    let plain = cluster.plain_nodes()[0];
    let address = cluster.node(plain).process.option("--listen");
    let address = address.expect("a node listens").to_owned();
    cluster.node(plain).process.kill_nine();
    let one_missing = [&format!("missing: {address}"), "not heard of for"];
    let one_missing: Vec<&str> = one_missing.iter().map(AsRef::as_ref).collect();
    wait_for(&cluster, "a node is missing", true, &one_missing);
    let version = binary::version(binary::cairn());
    let mut versions = [version.as_str(); NODES];
    versions[plain] = "version unknown: the process is away";
    cluster.must_show_versions(&versions, &[version.as_str(); GATEWAYS]);

    for voter in cluster.voters().into_iter().take(2) {
        cluster.node(voter).process.kill_nine();
    }
    let lost = [
        "does NOT answer",
        "reaches no majority of the voters",
        "docs/runbooks/lost-quorum.md",
    ];
    wait_for(&cluster, "the majority is lost", false, &lost);

    // The next leader has just started, and has never heard of the missing node.
    let last = cluster.voters()[2];
    cluster.node(last).process.kill_nine();
    for voter in cluster.voters() {
        cluster.node(voter).process.start();
    }
    let first = eventually("a leader answers", HANG_LIMIT, || {
        match describe(&cluster) {
            (true, said) => Ok(said),
            (false, said) => Err(said),
        }
    });
    assert!(first.contains("6 nodes when it is whole. Now "), "{first}");
}
