//! A node that was down gets the shards that it missed. Afterwards two other nodes may be lost.

use cairn_tests::cluster::Cluster;
use cairn_tests::damage;
use cairn_tests::objects::Objects;
use cairn_tests::patience::{HANG_LIMIT, eventually};

use crate::majority_lost::describe;

/// Sizes of the objects that are written while the node is down.
const LENGTHS: [usize; 6] = [65_536, 300_001, 3 << 20, 3 << 20, 17 << 20, 17 << 20];
const BLOCK: usize = 4_096;

#[test]
#[ignore = "long: waits for a repair; sim::repair and repair::tests check the rule"]
fn a_restarted_node_gets_its_missing_shards() {
    let mut cluster = Cluster::start();
    cluster.wait_whole();
    let client = cluster.client(0);
    let mut objects = Objects::new(&client, "missing");
    let plain = cluster.plain_nodes();
    let away = plain[0];
    cluster.node(away).process.kill_nine();
    let before = blocks(&mut cluster, away);
    objects.write(&client, &LENGTHS);
    objects.must_be_there(&client, HANG_LIMIT, "while one node is down");
    eventually("the cluster reports the loss", HANG_LIMIT, || {
        let (_, said) = describe(&cluster);
        said.contains("Now it survives the loss of 1")
            .then_some(())
            .ok_or(said)
    });

    cluster.node(away).process.start();
    // A quarter of every object is missing on the node.
    let missed = LENGTHS.iter().sum::<usize>() / 4 / BLOCK;
    eventually("the node gets its missing shards", HANG_LIMIT, || {
        let given = blocks(&mut cluster, away).saturating_sub(before);
        if given >= missed {
            Ok(())
        } else {
            Err(format!("the node has {given} of {missed} blocks"))
        }
    });
    // The blocks do not tell whether a small chunk is left, whose rebuild has failed and rests.
    eventually("the cluster says that it is whole", HANG_LIMIT, || {
        let (_, said) = describe(&cluster);
        let is_whole = |line: &str| line.ends_with("survives the loss of any 2 of 6 nodes");
        if said.lines().any(is_whole) {
            Ok(())
        } else {
            Err(said)
        }
    });
    for node in &plain[1..3] {
        cluster.node(*node).process.kill_nine();
    }
    for client in cluster.clients() {
        objects.must_be_there(&client, HANG_LIMIT, "while two other nodes are down");
    }
}

/// Number of blocks with data in the segments of a node.
fn blocks(cluster: &mut Cluster, node: usize) -> usize {
    let segments = damage::segments(&cluster.node(node).directory);
    segments
        .iter()
        .map(|path| damage::blocks_with_data(path).len())
        .sum()
}
