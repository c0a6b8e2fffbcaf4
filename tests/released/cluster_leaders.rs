//! Voters of a released build and of this build form one metadata group. Either of them can lead.

use std::time::Duration;

use cairn_tests::binary;
use cairn_tests::cluster::{Cluster, VOTERS};
use cairn_tests::steady_load::{SDK_ATTEMPTS, SteadyLoad};

use crate::Build;
use crate::cluster_upgrade::upgrade_node;

const CLIENTS: u64 = 4;
/// Time during which a follower is down while the others commit entries.
const AWAY: Duration = Duration::from_secs(3);
/// Number of attempts. On a busy machine another voter may become the leader during the test.
const TRIES: usize = 3;

#[test]
#[ignore = "takes a cluster of its own for up to minutes"]
fn a_released_leader_is_followed_by_new_voters() {
    with_a_leader_of(Build::Released);
}

#[test]
#[ignore = "takes a cluster of its own for up to minutes"]
fn a_new_leader_is_followed_by_released_voters() {
    with_a_leader_of(Build::New);
}

/// Lets a voter with this build lead two voters with the other build. Each follower is killed and must catch
/// up while clients write and read.
fn with_a_leader_of(build: Build) {
    let Some(released) = binary::released() else {
        return;
    };
    let mut cluster = Cluster::of_binary(&released, VOTERS);
    cluster.wait_whole();
    let clients = cluster.clients();
    let leader = cluster.leader();
    let followers = cluster.voters().into_iter();
    let followers: Vec<usize> = followers.filter(|voter| *voter != leader).collect();
    let upgraded = match build {
        Build::Released => followers.clone(),
        Build::New => vec![leader],
    };
    for voter in upgraded {
        upgrade_node(&mut cluster, voter);
    }
    let mut load = SteadyLoad::new(&clients[0], "leaders", CLIENTS, SDK_ATTEMPTS);
    load.tolerate_stalls();
    let mut led_throughout = false;
    for _ in 0..TRIES {
        cluster.make_leader(leader);
        load.run_during(&clients, || catch_up(&mut cluster, &followers));
        led_throughout = cluster.leader() == leader;
        if led_throughout {
            break;
        }
    }
    assert!(
        led_throughout,
        "another voter became the leader in each of {TRIES} attempts"
    );
    let calls = load.calls();
    assert!(
        calls > 100,
        "there were only {calls} requests, which is too little load"
    );
    for client in &clients {
        load.must_be_there(client);
    }
}

fn catch_up(cluster: &mut Cluster, followers: &[usize]) {
    for follower in followers {
        cluster.node(*follower).process.kill_nine();
        std::thread::sleep(AWAY);
        cluster.node(*follower).process.start();
        cluster.wait_whole();
    }
}
