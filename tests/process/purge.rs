//! `cairn admin purge` while a member is offline. [`erasure`](super::erasure) searches the disks after complete purges.

use std::process::Command;

use cairn_tests::binary;
use cairn_tests::cluster::Cluster;
use cairn_tests::server::give_credentials;
use cairn_tests::tools::{must_fail, must_run};

#[test]
#[ignore = "long: waits until a killed voter counts as offline"]
fn an_offline_voter_fails_the_purge_until_it_returns() {
    let mut cluster = Cluster::start();
    let endpoint = format!("http://{}", cluster.client(0).authority());
    let mut purge = Command::new(binary::cairn());
    give_credentials(&mut purge);
    purge.args(["admin", "--endpoint", &endpoint, "purge"]);
    assert!(must_run(&mut purge).contains("Deleted data is erased"));

    let voter = cluster.voters()[0];
    cluster.node(voter).process.kill_nine();
    let shown = must_fail(&mut purge);
    assert!(shown.contains("the node is offline"), "{shown}");
    assert!(shown.contains("backups: "), "{shown}");
    assert!(!shown.contains("Deleted data is erased"), "{shown}");

    cluster.node(voter).process.start();
    cluster.wait_whole();
    assert!(must_run(&mut purge).contains("Deleted data is erased"));
}
