//! All processes of a cluster are restarted one after the other under load. A client needs at most
//! one retry, unless the machine stalls.

use cairn_tests::cluster::{Cluster, GATEWAYS, NODES};
use cairn_tests::steady_load::{BEFORE_RETRY, SteadyLoad};

const CLIENTS: u64 = 4;
/// The first attempt and one retry.
const ATTEMPTS: usize = 2;

#[test]
#[ignore = "long: restarts eight processes under load; released::cluster_upgrade and writer::tests::patience check the rule"]
fn a_rolling_restart_costs_at_most_a_retry() {
    let mut cluster = Cluster::start();
    cluster.wait_whole();
    let clients = cluster.clients();
    let mut load = SteadyLoad::new(&clients[0], "rolling", CLIENTS, ATTEMPTS);
    load.tolerate_stalls();
    load.run_during(&clients, || roll(&mut cluster));
    let calls = load.calls();
    assert!(
        calls > 300,
        "there were only {calls} requests, which is too little load"
    );
}

fn roll(cluster: &mut Cluster) {
    for node in 0..NODES {
        cluster.node(node).process.stop();
        cluster.node(node).process.start();
        cluster.wait_whole();
        let_retries_pass();
    }
    for gateway in 0..GATEWAYS {
        cluster.gateway(gateway).process.stop();
        cluster.gateway(gateway).process.start();
        cluster.wait_ready(gateway);
        let_retries_pass();
    }
}

/// Waits until clients have repeated their refused requests through the other gateway. An operator also waits
/// between two restarts to check the first one.
fn let_retries_pass() {
    std::thread::sleep(4 * BEFORE_RETRY);
}
