//! With 4+2 erasure coding on six nodes, all objects stay readable after the loss of any two nodes.

use cairn_tests::cluster::{Cluster, NODES};
use cairn_tests::objects::{LENGTHS, Objects};
use cairn_tests::patience::HANG_LIMIT;

/// There are five voters, so that any two of them may be lost. All fifteen pairs can then be tested alike.
#[test]
#[ignore = "long: restarts fifteen pairs; process::lost_shards and chunk_reader::tests::any_loss_of_m_shards check the rule"]
fn every_pair_of_six_nodes_may_be_lost() {
    let mut cluster = Cluster::with_voters(5);
    cluster.wait_whole();
    let clients = cluster.clients();
    let mut objects = Objects::new(&clients[0], "pairs");
    objects.write(&clients[0], &LENGTHS);
    objects.write(&clients[1], &[70_000, 1 << 20]);
    let mut pairs = 0;
    for first in 0..NODES {
        for second in first + 1..NODES {
            pairs += 1;
            let when = format!("nodes {} and {} are lost", first + 1, second + 1);
            lose(&mut cluster, &objects, &[first, second], &when);
        }
    }
    assert_eq!(pairs, 15);
    for client in &clients {
        objects.must_be_there(client, HANG_LIMIT, "after all pairs");
    }
}

/// Kills nodes, reads everything through both gateways, and starts the nodes again.
fn lose(cluster: &mut Cluster, objects: &Objects, nodes: &[usize], when: &str) {
    for node in nodes {
        cluster.node(*node).process.kill_nine();
    }
    std::thread::scope(|scope| {
        for client in cluster.clients() {
            scope.spawn(move || objects.must_be_there(&client, HANG_LIMIT, when));
        }
    });
    for node in nodes {
        cluster.node(*node).process.start();
    }
    cluster.wait_whole();
}

/// With three lost nodes, objects in shards cannot be read, and reads must fail. When one of the nodes is
/// back, everything is readable again.
#[test]
#[ignore = "long: needs a cluster; chunk_reader::tests::more_than_m_lost_shards checks the rule"]
fn three_lost_nodes_are_an_error_and_never_wrong_bytes() {
    let mut cluster = Cluster::start();
    cluster.wait_whole();
    let client = cluster.client(0);
    let mut objects = Objects::new(&client, "three");
    objects.write(&client, &[300_001, 2 << 20]);
    let plain = cluster.plain_nodes();
    for node in &plain {
        cluster.node(*node).process.kill_nine();
    }
    for key in ["0000", "0001"] {
        let path = objects.path(key);
        let patient = client.with_patience(HANG_LIMIT);
        let seen = cairn_tests::s3::observe(&patient, &path);
        assert!(seen.is_err(), "{path} cannot be readable: {seen:.200?}");
    }
    cluster.node(plain[0]).process.start();
    objects.must_be_there(&client, HANG_LIMIT, "one of the three nodes is back");
}
