//! A gateway reads the shards on its own host, and decodes those of other hosts instead of fetching them.

use cairn_compat_suite::Call;
use cairn_tests::cluster::Cluster;
use cairn_tests::content::Piece;
use cairn_tests::network::Network;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::skip;

const OBJECTS: u64 = 8;
const LENGTH: usize = 1 << 20;

fn body(seed: u64) -> Vec<u8> {
    Piece {
        seed,
        length: LENGTH,
    }
    .bytes()
}

/// With the coding 4+2, a third of the data shards is on the other host.
#[test]
#[ignore = "long: needs a cluster on two hosts; chunk_reader::tests::whole_stripes_are_read_from_the_nearest_shards checks the rule"]
fn a_gateway_beside_four_of_six_nodes_reads_nothing_from_the_others() {
    let network = match Network::new(2) {
        Ok(network) => network,
        Err(why) => return skip::machine(&why),
    };
    let mut cluster = Cluster::on(&network, [0, 0, 0, 0, 1, 1], &[0]);
    for process in cluster.processes() {
        process.start();
    }
    cluster.wait_whole();
    let client = cluster.client(0);
    make_bucket(&client, "near");
    for object in 0..OBJECTS {
        must_put(&client, &format!("near/{object}"), &body(object));
    }
    // On a busy machine, a near disk can be so late that the others are asked too.
    eventually("the link stays idle", HANG_LIMIT, || {
        let before = network.sent_by(1);
        for object in 0..OBJECTS {
            let call = Call::new("GET", &format!("near/{object}"));
            assert!(client.send(&call).unwrap().body == body(object), "{object}");
        }
        match network.sent_by(1) - before {
            sent if sent < LENGTH as u64 / 4 => Ok(()),
            sent => Err(format!("the other host has sent {sent} bytes")),
        }
    });
}
