//! A server is killed repeatedly under mixed load. It loses no acknowledged write, restores no deleted
//! object, and lists exactly the existing objects.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use cairn_compat_suite::Client;
use cairn_tests::random::{self, Random};
use cairn_tests::s3::make_bucket;
use cairn_tests::server::Site;
use cairn_tests::skip::long_run;
use cairn_tests::workload::{Worker, needs_another_kill};

const BUCKET: &str = "storm";
const WORKERS: u64 = 4;

#[test]
fn kills_under_mixed_load_lose_nothing() {
    let kills = if long_run() { 300 } else { 5 };
    storm(&Site::new(1), kills, random::seed(0xca1a));
}

#[test]
fn kills_of_a_coded_server_lose_nothing() {
    let kills = if long_run() { 100 } else { 3 };
    storm(&Site::new(6), kills, random::seed(0xca1b));
}

fn storm(site: &Site, kills: u64, seed: u64) {
    let mut random = Random::new(seed);
    let mut workers: Vec<Worker> = (0..WORKERS)
        .map(|name| Worker::new(name, BUCKET, seed))
        .collect();
    let mut in_doubt = 0;
    for kill in 0.. {
        if !needs_another_kill(&workers, in_doubt, kill, kills) {
            break;
        }
        let mut server = site.start();
        let client = server.client.clone();
        if kill == 0 {
            make_bucket(&client, BUCKET);
        }
        judge(
            &mut workers,
            &client,
            &format!("seed {seed}, after kill {kill}"),
        );
        let patience = Duration::from_millis(150 + random.below(1_200));
        let stop = AtomicBool::new(false);
        let gave_up = std::thread::scope(|scope| {
            let running: Vec<_> = workers
                .iter_mut()
                .map(|worker| scope.spawn(|| worker.run(&client, &stop)))
                .collect();
            std::thread::sleep(patience);
            let gave_up = running
                .iter()
                .any(std::thread::ScopedJoinHandle::is_finished);
            server.kill_nine_now();
            gave_up
        });
        let last: Vec<&str> = workers
            .iter()
            .map(|worker| worker.last_unknown.as_str())
            .collect();
        assert!(
            !gave_up,
            "an operation had no clear result before kill {kill}: {last:#?}"
        );
        in_doubt += workers
            .iter()
            .map(|worker| worker.oracle.uncertain())
            .sum::<usize>();
    }
    let server = site.start();
    judge(
        &mut workers,
        &server.client,
        &format!("seed {seed}, at the end"),
    );
    server.stop();
    let server = site.start();
    judge(
        &mut workers,
        &server.client,
        &format!("seed {seed}, after a clean restart"),
    );
}

/// Reads and lists all keys. The workers do this in parallel.
fn judge(workers: &mut [Worker], client: &Client, when: &str) {
    let looks: Vec<Result<(), String>> = std::thread::scope(|scope| {
        let running: Vec<_> = workers
            .iter_mut()
            .map(|worker| scope.spawn(|| worker.look_at_everything(client)))
            .collect();
        running
            .into_iter()
            .map(|look| look.join().expect("the client does not panic"))
            .collect()
    });
    for (look, worker) in looks.into_iter().zip(workers) {
        let broken: Vec<String> = worker.broken.iter().map(ToString::to_string).collect();
        assert!(
            look.is_ok() && broken.is_empty(),
            "{when}: {look:?} {broken:#?}"
        );
    }
}
