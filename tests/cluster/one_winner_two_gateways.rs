//! Conditional requests through two gateways: exactly one of several concurrent creations of a key succeeds,
//! a counter with compare-and-swap loses no increment, and the operations of all clients are linearizable.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cairn_compat_suite::{Call, Client};
use cairn_tests::cluster::{Cluster, GATEWAYS};
use cairn_tests::history::History;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::random;
use cairn_tests::s3::{self, make_bucket, must_put};

use crate::load::{must_be_linearizable, play};

const RIVALS: usize = 8;
const ROUNDS: usize = 10;
const STEPS: usize = 5;

#[test]
#[ignore = "long: loads a cluster for many seconds; process::one_winner and cluster::voters check the rule"]
fn conditional_requests_through_two_gateways_are_linearizable() {
    let cluster = Cluster::start();
    let clients = cluster.clients();
    make_bucket(&clients[0], "rivals");
    for round in 0..ROUNDS {
        // Alternate between objects in the metadata and objects in shards.
        let length = if round % 2 == 0 { 1 } else { 80_000 };
        creations(&clients, &format!("rivals/{round}"), length);
    }
    counter(&clients);
    order(&clients);
}

fn creations(clients: &[Client; GATEWAYS], path: &str, length: usize) {
    let winners: Vec<usize> = std::thread::scope(|scope| {
        let rivals: Vec<_> = (0..RIVALS)
            .zip(clients.iter().cycle())
            .map(|(rival, client)| {
                scope.spawn(move || create(client, path, rival, length).then_some(rival))
            })
            .collect();
        rivals
            .into_iter()
            .filter_map(|rival| rival.join().expect("the client does not panic"))
            .collect()
    });
    let [winner] = winners.as_slice() else {
        panic!("{path}: winners {winners:?}");
    };
    for client in clients {
        let stored = s3::send_when_available(client, &Call::new("GET", path));
        assert!(stored.body == body(*winner, length), "{path}");
    }
}

fn body(rival: usize, length: usize) -> Vec<u8> {
    vec![b'a' + u8::try_from(rival).expect("the number fits"); length]
}

fn create(client: &Client, path: &str, rival: usize, length: usize) -> bool {
    let call = s3::put(path, body(rival, length)).header("if-none-match", "*");
    s3::wins(client, &call)
}

fn counter(clients: &[Client; GATEWAYS]) {
    must_put(&clients[0], "rivals/counter", b"0");
    let conflicts = AtomicU64::new(0);
    std::thread::scope(|scope| {
        for client in clients.iter().cycle().take(RIVALS) {
            let conflicts = &conflicts;
            scope.spawn(move || {
                for _ in 0..STEPS {
                    while !step(client) {
                        conflicts.fetch_add(1, Ordering::Relaxed);
                    }
                }
            });
        }
    });
    let last = s3::send_when_available(&clients[1], &Call::new("GET", "rivals/counter"));
    assert_eq!(last.text(), (RIVALS * STEPS).to_string());
    assert!(
        conflicts.load(Ordering::Relaxed) > 0,
        "there was no conflict, so the test proves nothing"
    );
}

/// Reads the counter and increments it, unless another client has changed it in between.
fn step(client: &Client) -> bool {
    let seen = s3::send_when_available(client, &Call::new("GET", "rivals/counter"));
    let next = seen.text().parse::<u64>().expect("the body is a number") + 1;
    let tag = seen.header("etag").expect("the response has an ETag");
    let call = s3::put("rivals/counter", next.to_string().into_bytes()).header("if-match", tag);
    s3::wins(client, &call)
}

fn order(clients: &[Client; GATEWAYS]) {
    make_bucket(&clients[0], "order");
    let history = History::new("order");
    let seed = random::seed(0x0de);
    let (score, ()) = play(&history, 8, clients, seed, || {
        std::thread::sleep(Duration::from_secs(8));
    });
    for client in clients {
        eventually("read all keys", HANG_LIMIT, || {
            history.read_everything(client)
        });
    }
    // Writes that a stalled cluster refuses have an unknown outcome. `play` goes on until enough outcomes are known.
    must_be_linearizable(&history, score, seed);
}
