//! Blocks the network between the processes of a cluster with a packet filter. The part with a majority must
//! continue, the other part must refuse requests, and the operations of all clients must be linearizable.
//!
//! ```text
//! host  0 1 2 3 4 5   6 7        blocked:  a voter and gateway 7 │ all others
//!       nodes         gateways             a voter cannot send    (one direction)
//!       V V V                              a voter cannot receive (the other direction)
//!                                          a voter │ the gateways
//! ```

use std::time::Duration;

use cairn_compat_suite::{Call, Client};
use cairn_tests::cluster::{Cluster, GATEWAYS, VOTERS};
use cairn_tests::history::History;
use cairn_tests::network::Network;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::random;
use cairn_tests::s3::{self, make_bucket};
use cairn_tests::skip;

use crate::load::{must_be_linearizable, play};

/// Number of the first host with a gateway.
const GATEWAY: u8 = 6;
const HOSTS: u8 = 8;

/// How long a request that may be lost in the cut is waited for. The next one is sent then.
const PLAYER_PATIENCE: Duration = Duration::from_secs(4);

#[test]
#[ignore = "long: cuts the network twelve times; raft_cluster::partitions and raft_cluster::voters::a_minority_answers_nothing check the rule"]
fn a_partitioned_cluster_is_linearizable_and_its_minority_refuses_requests() {
    let network = match Network::new(HOSTS) {
        Ok(network) => network,
        Err(why) => return skip::machine(&why),
    };
    let mut cluster = Cluster::on(&network, [0, 1, 2, 3, 4, 5], &[GATEWAY, GATEWAY + 1]);
    for process in cluster.processes() {
        process.start();
    }
    cluster.wait_whole();
    let clients = cluster.clients();
    let players = clients
        .each_ref()
        .map(|client| client.with_patience(PLAYER_PATIENCE));
    make_bucket(&clients[0], "cut");
    let history = History::new("cut");
    let seed = random::seed(0xc07);
    let (score, ()) = play(&history, 6, &players, seed, || {
        for voter in 0..u8::try_from(VOTERS).expect("the number fits") {
            minority(&network, &clients, voter);
            one_way(&network, &clients, voter);
            out_of_reach(&network, &clients, voter);
        }
    });
    cluster.wait_whole();
    for client in &clients {
        eventually("read all keys", HANG_LIMIT, || {
            history.read_everything(client)
        });
    }
    must_be_linearizable(&history, score, seed);
}

/// Disconnects one voter and the second gateway from the others. They must refuse writes and reads, while the
/// others continue.
fn minority(network: &Network, clients: &[Client; GATEWAYS], voter: u8) {
    let few = [voter, GATEWAY + 1];
    let many: Vec<u8> = (0..HOSTS).filter(|host| !few.contains(host)).collect();
    let [majority, minority] = clients;
    s3::must_put(majority, "cut/known", b"before");
    network.cut(&few, &many);
    go_on(majority, &format!("voter {voter} is disconnected"));
    std::thread::scope(|scope| {
        scope.spawn(|| refuses(minority, &s3::put("cut/known", b"of the few".to_vec())));
        scope.spawn(|| refuses(minority, &Call::new("GET", "cut/known")));
        scope.spawn(|| refuses(minority, &Call::new("DELETE", "cut/known")));
    });
    network.heal();
    for client in clients {
        go_on(client, "the network is free again");
    }
}

/// Blocks first all messages from a voter, then all messages to it.
fn one_way(network: &Network, clients: &[Client; GATEWAYS], voter: u8) {
    let others: Vec<u8> = (0..HOSTS).filter(|host| *host != voter).collect();
    for sending_blocked in [true, false] {
        if sending_blocked {
            network.cut_one_way(&[voter], &others);
        } else {
            network.cut_one_way(&others, &[voter]);
        }
        for client in clients {
            go_on(
                client,
                &format!("one direction of voter {voter} is blocked, sending: {sending_blocked}"),
            );
        }
        network.heal();
    }
}

/// Disconnects a voter from the gateways only. Whether it is the leader or not, both gateways must continue.
fn out_of_reach(network: &Network, clients: &[Client; GATEWAYS], voter: u8) {
    network.cut(&[voter], &[GATEWAY, GATEWAY + 1]);
    for client in clients {
        go_on(client, &format!("no gateway reaches voter {voter}"));
    }
    network.heal();
}

/// Checks that a request is refused with an error before the client gives up, which S3 clients do after a minute.
fn refuses(client: &Client, call: &Call) {
    let (method, path) = (&call.method, &call.path);
    let response = client.send(call);
    let response =
        response.unwrap_or_else(|why| panic!("the minority did not answer {method} {path}: {why}"));
    assert!(
        response.status >= 500,
        "the minority did not refuse {method} {path}: {} {}",
        response.status,
        response.text()
    );
}

/// Waits until a new object can be written and read.
fn go_on(client: &Client, when: &str) {
    let client = &client.with_patience(PLAYER_PATIENCE);
    eventually(when, HANG_LIMIT, || {
        let put = client.send(&s3::put("cut/goes-on", vec![7; 100_000]));
        let put = put.map_err(|why| why.to_string())?;
        if put.status != 200 {
            return Err(format!("{} {}", put.status, put.text()));
        }
        s3::observe(client, "cut/goes-on").map(|_| ())
    });
}
