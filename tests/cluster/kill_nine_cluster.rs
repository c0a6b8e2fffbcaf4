//! Random processes of a cluster are killed under mixed load. After their restart, every acknowledged
//! operation must still have its effect.

use std::time::Duration;

use cairn_compat_suite::Client;
use cairn_tests::cluster::Cluster;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::random::{self, Random};
use cairn_tests::s3::make_bucket;
use cairn_tests::skip::long_run;
use cairn_tests::workload::{Worker, needs_another_kill};

use crate::load::work;

const BUCKET: &str = "storm";
const WORKERS: u64 = 4;

/// The processes that are killed in a round.
#[derive(Debug, Clone, Copy)]
enum Blow {
    /// One node or gateway.
    One,
    /// Two nodes.
    TwoNodes,
    /// All processes at the same time, as in a power failure.
    All,
}

#[test]
#[ignore = "long: kills processes in many rounds; sim::crash, raft_cluster::faults and the simulation check the rule"]
fn kills_of_random_processes_under_mixed_load_lose_nothing() {
    let rounds = if long_run() { 70 } else { 7 };
    let seed = random::seed(0xca1c);
    let mut random = Random::new(seed);
    let mut cluster = Cluster::start();
    cluster.wait_whole();
    let clients = cluster.clients();
    make_bucket(&clients[0], BUCKET);
    let mut workers: Vec<Worker> = (0..WORKERS)
        .map(|name| Worker::new(name, BUCKET, seed))
        .collect();
    let mut in_doubt = 0;
    for round in 0.. {
        if !needs_another_kill(&workers, in_doubt, round, rounds) {
            break;
        }
        let blow = match round % 7 {
            2 | 4 => Blow::TwoNodes,
            5 => Blow::All,
            _ => Blow::One,
        };
        work(&mut workers, &clients, || {
            strike(&mut cluster, blow, &mut random);
        });
        in_doubt += workers
            .iter()
            .map(|worker| worker.oracle.uncertain())
            .sum::<usize>();
        restart_killed(&mut cluster);
        let client = random.pick(&clients).clone();
        let when = format!("seed {seed}, round {round}, {blow:?}");
        judge(&mut workers, &client, &when);
    }
}

/// Kills processes while the load is running, and lets it continue with the others.
fn strike(cluster: &mut Cluster, blow: Blow, random: &mut Random) {
    let mut pause = || Duration::from_millis(300 + random.below(1_200));
    let (before, after) = (pause(), pause());
    std::thread::sleep(before);
    match blow {
        Blow::One => {
            let count = cluster.processes().count() as u64;
            let victim = usize::try_from(random.below(count)).expect("the number fits");
            let process = cluster.processes().nth(victim).expect("the process exists");
            process.kill_nine();
        }
        Blow::TwoNodes => {
            let count = cluster.nodes.len() as u64;
            let first = random.below(count);
            let second = (first + 1 + random.below(count - 1)) % count;
            for node in [first, second] {
                let node = usize::try_from(node).expect("the number fits");
                cluster.node(node).process.kill_nine();
            }
        }
        Blow::All => cluster.processes().for_each(|process| process.kill_nine()),
    }
    std::thread::sleep(after);
}

fn restart_killed(cluster: &mut Cluster) {
    for process in cluster.processes() {
        if !process.is_running() {
            process.start();
        }
    }
    cluster.wait_whole();
}

/// Reads and lists all keys. The workers do this in parallel.
fn judge(workers: &mut [Worker], client: &Client, when: &str) {
    let client = &client.with_patience(HANG_LIMIT);
    std::thread::scope(|scope| {
        for worker in workers.iter_mut() {
            scope.spawn(|| {
                let what = format!("{when}: read everything");
                eventually(&what, HANG_LIMIT, || worker.look_at_everything(client));
            });
        }
    });
    let broken: Vec<String> = workers
        .iter()
        .flat_map(|worker| &worker.broken)
        .map(ToString::to_string)
        .collect();
    assert!(broken.is_empty(), "{when}: {broken:#?}");
}
