//! The disk of the leader hangs. Another voter becomes the leader, and writes continue.

use std::time::Duration;

use cairn_tests::cluster::Cluster;
use cairn_tests::flushes::Tampering;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{self, make_bucket};
use cairn_tests::skip;
use cairn_tests::tools::Tool;

/// Duration of a flush. It is longer than all time limits.
const HANGS: Duration = HANG_LIMIT.saturating_mul(2);

#[test]
fn writes_go_on_while_the_leaders_disk_hangs() {
    let Some(strace) = Tool::Strace.find() else {
        return skip::missing_tool("strace");
    };
    let mut cluster = Cluster::start();
    cluster.wait_whole();
    make_bucket(&cluster.client(0), "hung");
    let leader = cluster.leader();
    let node = cluster.node(leader);
    let pid = node.process.pid().expect("the command starts");
    let trace = node.directory.join("brake.out");
    let brake = match Tampering::slows(&strace, pid, HANGS, &trace) {
        Ok(brake) => brake,
        Err(why) => return skip::machine(&why),
    };
    for number in 0..20 {
        put(&cluster, number);
    }
    cluster
        .node(leader)
        .process
        .wait_for_output("another voter is to lead");
    drop(brake);
}

fn put(cluster: &Cluster, number: usize) {
    let client = cluster.client(number % 2);
    eventually("writes continue", HANG_LIMIT, || {
        // The object is stored in its row, so that only the metadata matters.
        let call = s3::put(&format!("hung/{number}"), vec![7; 100]);
        let response = client.send(&call).map_err(|why| why.to_string())?;
        match response.status {
            200 => Ok(()),
            status => Err(format!("{status} {}", response.text())),
        }
    });
}
