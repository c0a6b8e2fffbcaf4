//! The seeds of `cargo xtask test`.
//!
//! The simulation needs only a processor and has its own time, while most other tests wait for servers. It therefore runs
//! beside them, at the lowest priority.

use std::sync::Mutex;
use std::thread::JoinHandle;

use super::harvest::{Harvest, Outcome};
use super::options::Options;
use super::{AT_ONCE, Bench, build, locked};
use crate::console;
use crate::repository::Repository;
use crate::test::Length;

/// The seeds while they run. The last one runs twice, to check that it is deterministic.
pub(crate) struct Short {
    length: Length,
    thread: JoinHandle<Vec<Outcome>>,
}

impl Short {
    /// Starts the seeds in the background.
    ///
    /// # Errors
    /// The output of cargo, if the simulation cannot be built.
    pub(crate) fn start(repository: &Repository, length: Length) -> Result<Self, String> {
        let bench = Bench {
            program: build(repository, length)?,
            root: repository.root().to_owned(),
            niceness: 19,
        };
        let thread = std::thread::spawn(move || {
            let runs = Options::of_tests(length);
            outcomes(&bench, &runs.iter().chain(runs.last()).collect::<Vec<_>>())
        });
        Ok(Self { length, thread })
    }

    /// Waits for the seeds and prints their results. Returns the numbers of passed and failed runs. The repeated run passes
    /// if its trace is that of the first.
    pub(crate) fn finish(self) -> (u64, u64) {
        let mut outcomes = self.thread.join().unwrap_or_default();
        let again = outcomes.pop().map(|outcome| outcome.trace());
        let traces = [outcomes.last().map(Outcome::trace), again];
        let traces = traces.map(Option::unwrap_or_default);
        console::say(&format!(
            "traces of two runs of one seed: {}",
            traces.join(" and ")
        ));
        let mut harvest = Harvest::default();
        for (outcome, options) in outcomes.into_iter().zip(Options::of_tests(self.length)) {
            if outcome.is_failure() {
                console::say(&outcome.report(&options.replay(outcome.seed())));
            }
            harvest.add(outcome);
        }
        harvest.lines().iter().for_each(|line| console::say(line));
        let [one, other] = traces;
        let repeats = u64::from(one == other && !one.is_empty());
        let passed = harvest.runs() - harvest.failed() + repeats;
        (passed, harvest.failed() + 1 - repeats)
    }
}

/// Runs the first seed of each, and returns the outcomes in their order.
fn outcomes(bench: &Bench, runs: &[&Options]) -> Vec<Outcome> {
    let queue = Mutex::new(runs.iter().enumerate());
    let mut outcomes: Vec<(usize, Outcome)> = std::thread::scope(|scope| {
        let workers = [(); AT_ONCE].map(|()| {
            scope.spawn(|| {
                let next = || locked(&queue).next();
                std::iter::from_fn(next)
                    .map(|(place, run)| (place, bench.outcome(run, run.first, None)))
                    .collect::<Vec<_>>()
            })
        });
        let done = workers.into_iter().filter_map(|worker| worker.join().ok());
        done.flatten().collect()
    });
    outcomes.sort_by_key(|(place, _)| *place);
    outcomes.into_iter().map(|(_, outcome)| outcome).collect()
}
