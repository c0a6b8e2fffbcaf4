//! Threads that repeat some work in the background of a step.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::thread::JoinHandle;
use std::time::Duration;

use cairn_tests::patience::Stopwatch;
use cairn_tests::random::Random;

/// Dropping it waits for the work that has begun.
#[derive(Debug, Default)]
pub(crate) struct Crowd {
    is_over: Arc<AtomicBool>,
    successes: Arc<AtomicU64>,
    threads: Vec<JoinHandle<()>>,
}

impl Crowd {
    /// Each thread calls `work` at most once per `pace`.
    pub(crate) fn start(
        threads: usize,
        pace: Duration,
        random: &mut Random,
        work: impl Fn(&mut Random) -> Result<(), String> + Clone + Send + 'static,
    ) -> Self {
        let mut crowd = Self::default();
        for _ in 0..threads {
            let (is_over, successes) = (Arc::clone(&crowd.is_over), Arc::clone(&crowd.successes));
            let (work, mut random) = (work.clone(), Random::new(random.next_u64()));
            crowd.threads.push(std::thread::spawn(move || {
                while !is_over.load(Relaxed) {
                    let watch = Stopwatch::start();
                    successes.fetch_add(u64::from(work(&mut random).is_ok()), Relaxed);
                    std::thread::sleep(pace.saturating_sub(watch.elapsed()));
                }
            }));
        }
        crowd
    }

    pub(crate) fn successes(&self) -> u64 {
        self.successes.load(Relaxed)
    }
}

impl Drop for Crowd {
    fn drop(&mut self) {
        self.is_over.store(true, Relaxed);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}
