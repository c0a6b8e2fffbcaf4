//! With 4+2 erasure coding on six nodes, writes continue after the loss of one node. After the loss of two,
//! they are refused with 503 SlowDown and have no effect.

use cairn_compat_suite::{Client, Response, xml};
use cairn_tests::cluster::Cluster;
use cairn_tests::content::{Content, Piece};
use cairn_tests::objects::{LENGTHS, Objects};
use cairn_tests::oracle::Observation;
use cairn_tests::patience::HANG_LIMIT;
use cairn_tests::s3;

/// Sizes of bodies that need a shard on five nodes.
const CODED: [usize; 3] = [65_536, 300_001, 3 << 20];

#[test]
#[ignore = "long: waits for many timeouts; writer::tests::an_ack_needs_receipts and nothing_is_acknowledged_before_enough_receipts check the rule"]
fn writes_continue_without_one_killed_node_and_are_refused_without_two() {
    one_then_two(Loss::Killed);
}

#[test]
#[ignore = "long: waits for many timeouts; writer::tests::a_hanging_disk and writer::tests::patience check the rule"]
fn writes_continue_without_one_frozen_node_and_are_refused_without_two() {
    one_then_two(Loss::Frozen);
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Loss {
    /// SIGKILL. The kernel then refuses all connections.
    Killed,
    /// SIGSTOP. There is then no response at all.
    Frozen,
}

/// Writes objects, loses one node without a vote, then another one, and gets both back.
fn one_then_two(loss: Loss) {
    let mut cluster = Cluster::start();
    cluster.wait_whole();
    let [first, second] = cluster.clients();
    let mut objects = Objects::new(&first, "kept");
    objects.write(&first, &LENGTHS);
    let [one, two, _] = cluster.plain_nodes()[..] else {
        panic!("three nodes without a vote");
    };
    lose(&mut cluster, one, loss);
    objects.write(&second, &LENGTHS);
    objects.write(&first, &CODED);
    for client in [&first, &second] {
        objects.must_be_there(client, HANG_LIMIT, "one node lost");
    }
    lose(&mut cluster, two, loss);
    refuses(&cluster, &objects);
    for client in [&first, &second] {
        objects.must_be_there(client, HANG_LIMIT, "two nodes lost");
    }
    for node in [one, two] {
        match loss {
            Loss::Killed => cluster.node(node).process.start(),
            Loss::Frozen => cluster.node(node).process.thaw(),
        }
    }
    cluster.wait_whole();
    objects.write(&first, &CODED);
    objects.must_be_there(&second, HANG_LIMIT, "all nodes are back");
}

fn lose(cluster: &mut Cluster, node: usize, loss: Loss) {
    match loss {
        Loss::Killed => cluster.node(node).process.kill_nine(),
        Loss::Frozen => cluster.node(node).process.freeze(),
    }
}

fn refuses(cluster: &Cluster, objects: &Objects) {
    for client in cluster.clients() {
        for (number, length) in CODED.into_iter().enumerate() {
            for path in [format!("kept/fresh{number}"), objects.path("0003")] {
                let response = refused(&client, &path, length);
                let root = xml::parse(&response.text()).expect("the body is an XML error");
                assert_eq!(
                    (response.status, root.child("Code")),
                    (503, Some("SlowDown")),
                    "PUT {path} of {length} bytes"
                );
            }
        }
        s3::must_put(&client, "kept/inline", b"needs no shard");
    }
    for client in cluster.clients() {
        for number in 0..CODED.len() {
            let seen = s3::observe(&client, &format!("kept/fresh{number}"));
            assert_eq!(seen, Ok(Observation::Absent));
        }
    }
    let gone = cairn_compat_suite::Call::new("DELETE", "kept/inline");
    let gone = cluster.client(0).send(&gone).expect("the server answers");
    assert_eq!(gone.status, 204);
}

fn refused(client: &Client, path: &str, length: usize) -> Response {
    let content = Content::Whole(Piece { seed: 5, length });
    let call = s3::put(path, content.bytes());
    client.send(&call).expect("the server answers")
}
