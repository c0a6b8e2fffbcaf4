//! The leader is killed and suspended under load, and in the long run every voter is. Another voter takes over, and no
//! acknowledged write is lost or executed twice.

use std::time::Duration;

use cairn_tests::cluster::Cluster;
use cairn_tests::history::History;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::random;
use cairn_tests::s3::{self, make_bucket};
use cairn_tests::skip::long_run;

use crate::load::{must_be_linearizable, play};

#[test]
fn a_voter_may_be_killed_or_suspended_under_load() {
    let mut cluster = Cluster::start();
    cluster.wait_whole();
    let clients = cluster.clients();
    make_bucket(&clients[0], "voters");
    let history = History::new("voters");
    let seed = random::seed(0x707e);
    let rounds = if long_run() { 15 } else { 0 };
    let (score, ()) = play(&history, 6, &clients, seed, || {
        for fault in [kill, hang] {
            std::thread::sleep(Duration::from_millis(700));
            let leader = cluster.leader();
            fault(&mut cluster, leader);
            cluster.wait_whole();
        }
        for _ in 0..rounds {
            for voter in cluster.voters() {
                std::thread::sleep(Duration::from_millis(700));
                kill(&mut cluster, voter);
                cluster.wait_whole();
                hang(&mut cluster, voter);
                cluster.wait_whole();
            }
        }
    });
    for client in &clients {
        eventually("read all keys", HANG_LIMIT, || {
            history.read_everything(client)
        });
    }
    must_be_linearizable(&history, score, seed);
}

fn kill(cluster: &mut Cluster, voter: usize) {
    cluster.node(voter).process.kill_nine();
    writes_go_on(cluster, "a voter is killed");
    std::thread::sleep(Duration::from_secs(1));
    cluster.node(voter).process.start();
}

/// Suspends a voter for a while and then resumes it.
fn hang(cluster: &mut Cluster, voter: usize) {
    cluster.node(voter).process.freeze();
    writes_go_on(cluster, "a voter is suspended");
    std::thread::sleep(Duration::from_secs(1));
    cluster.node(voter).process.thaw();
}

/// Writes a new object through both gateways.
fn writes_go_on(cluster: &Cluster, when: &str) {
    for client in cluster.clients() {
        eventually(when, HANG_LIMIT, || {
            let call = s3::put("whole/goes-on", vec![7; 100_000]);
            let response = client.send(&call).map_err(|why| why.to_string())?;
            match response.status {
                200 => Ok(()),
                status => Err(format!("{status} {}", response.text())),
            }
        });
    }
}
