//! Runs load on a cluster during a test.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use cairn_compat_suite::Client;
use cairn_tests::history::{History, Score};
use cairn_tests::patience::{HANG_LIMIT, Stopwatch};
use cairn_tests::steady_load::StopAtEnd;
use cairn_tests::workload::Worker;

/// Runs players on shared keys while `meanwhile` runs, and then until there are enough operations. Each of them uses
/// all `clients`. Returns their counters.
pub(crate) fn play<T>(
    history: &History,
    players: u64,
    clients: &[Client],
    seed: u64,
    meanwhile: impl FnOnce() -> T,
) -> (Score, T) {
    let stop = AtomicBool::new(false);
    let done = std::thread::scope(|scope| {
        for name in 0..players {
            let stop = &stop;
            scope.spawn(move || history.play(name, clients, seed, stop));
        }
        let _guard = StopAtEnd::new(&stop);
        let done = meanwhile();
        // Wrong responses do not count. A panic at the time limit would hide them from `must_be_linearizable`.
        let watch = Stopwatch::start();
        while !is_enough(history.score()) && watch.elapsed() < HANG_LIMIT {
            std::thread::sleep(Duration::from_millis(100));
        }
        done
    });
    (history.score(), done)
}

fn is_enough(score: Score) -> bool {
    score.written > 100 && score.mismatched > 20 && score.read > 100
}

/// Fails if no order of the operations explains their results, or if there were too few operations.
pub(crate) fn must_be_linearizable(history: &History, score: Score, seed: u64) {
    assert_eq!(history.violations(), Vec::<String>::new(), "seed {seed}");
    assert!(is_enough(score), "there were too few operations: {score:?}");
}

/// Runs workers on their own keys while `meanwhile` runs. Each of them uses all `clients`.
pub(crate) fn work<T>(
    workers: &mut [Worker],
    clients: &[Client],
    meanwhile: impl FnOnce() -> T,
) -> T {
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for worker in workers {
            scope.spawn(|| worker.run_through(clients, &stop));
        }
        let _guard = StopAtEnd::new(&stop);
        meanwhile()
    })
}
