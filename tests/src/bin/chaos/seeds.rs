//! Runs seeds, each in a sandbox, and lists their violations.

use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::sync::Mutex;

use cairn_tests::patience::Stopwatch;
use cairn_world::Clock as _;
use cairn_world::real::RealClock;

use crate::options::Options;
use crate::outcome::Outcome;
use crate::sandbox::{self, Assignment};
use crate::{plan, rig, say};

/// The results of all seeds so far.
#[derive(Debug, Default)]
struct Totals {
    seeds: u64,
    steps: usize,
    violations: Vec<String>,
    errors: Vec<String>,
}

struct Seeds<'o> {
    options: &'o Options,
    cairn: PathBuf,
    first: u64,
    watch: Stopwatch,
    totals: Mutex<Totals>,
}

pub(crate) fn run(options: &Options) -> Result<ExitCode, String> {
    let first = options.seed.unwrap_or_else(|| RealClock::new().wall());
    if options.plan {
        for seed in (0..options.seeds).map(|index| first.wrapping_add(index)) {
            for (number, step) in (1..).zip(plan::steps(seed, &options.only, options.steps)) {
                say(&format!("seed {seed} step {number}: {step}"));
            }
        }
        return Ok(ExitCode::SUCCESS);
    }
    rig::check_machine()?;
    let cairn = options.cairn.as_ref();
    let cairn = cairn
        .unwrap_or_else(|| cairn_tests::binary::cairn())
        .clone();
    say(rig::output(Command::new(&cairn).arg("--version"))?.trim_end());
    let seeds = Seeds {
        options,
        cairn,
        first,
        watch: Stopwatch::start(),
        totals: Mutex::default(),
    };
    std::thread::scope(|scope| {
        for _ in 0..options.jobs {
            scope.spawn(|| {
                while let Some(seed) = seeds.next() {
                    seeds.run(seed);
                }
            });
        }
    });
    Ok(seeds.report())
}

impl Seeds<'_> {
    fn totals(&self) -> std::sync::MutexGuard<'_, Totals> {
        self.totals.lock().expect("no thread has panicked")
    }

    fn next(&self) -> Option<u64> {
        let mut totals = self.totals();
        let is_wanted =
            totals.seeds < self.options.seeds || self.watch.elapsed() < self.options.duration;
        let has_stopped = !totals.violations.is_empty() && !self.options.keep_going;
        if !is_wanted || has_stopped || !totals.errors.is_empty() {
            return None;
        }
        totals.seeds += 1;
        Some(self.first.wrapping_add(totals.seeds - 1))
    }

    /// A violation can leave a cluster in any state, so the remaining steps get a new cluster.
    fn run(&self, seed: u64) {
        let mut first_step = 0;
        while first_step < self.options.steps {
            let outcome = self
                .run_cluster(seed, first_step)
                .unwrap_or_else(|why| Outcome {
                    error: Some(why),
                    ..Outcome::default()
                });
            let is_over = !outcome.violations.is_empty() && !self.options.keep_going;
            let mut totals = self.totals();
            totals.steps += outcome.next_step.saturating_sub(first_step);
            totals.violations.extend(outcome.violations);
            if let Some(error) = outcome.error {
                return totals.errors.push(format!("seed {seed}: {error}"));
            }
            if is_over {
                return;
            }
            first_step = outcome.next_step;
        }
    }

    fn run_cluster(&self, seed: u64, first_step: usize) -> Result<Outcome, String> {
        let options = self.options;
        let parent = options.logs.clone().unwrap_or_else(std::env::temp_dir);
        let prefix = format!("cairn-chaos-{seed}-");
        let logs = std::fs::create_dir_all(&parent)
            .and_then(|()| tempfile::Builder::new().prefix(&prefix).tempdir_in(&parent))
            .map_err(|why| format!("{}: {why}", parent.display()))?;
        sandbox::run(&Assignment {
            seed,
            steps: plan::steps(seed, &options.only, options.steps),
            first_step,
            cairn: self.cairn.clone(),
            alerts: options.alerts.clone(),
            logs: logs.path().to_owned(),
        })?;
        let outcome = Outcome::read(logs.path());
        let is_clean = |outcome: &Outcome| outcome.violations.is_empty() && outcome.error.is_none();
        if !outcome.as_ref().is_ok_and(is_clean) || options.logs.is_some() {
            let kept = logs.keep();
            say(&format!("seed {seed}: the logs are in {}", kept.display()));
        }
        outcome
    }

    fn report(&self) -> ExitCode {
        let totals = self.totals();
        for violation in &totals.violations {
            say(&format!("VIOLATION {violation}"));
        }
        for error in &totals.errors {
            say(&format!("ERROR {error}"));
        }
        if !totals.violations.is_empty() {
            say("To repeat a seed, run the same command with `--seed SEED --seeds 1 --minutes 0`.");
        }
        say(&format!(
            "{} seeds from {}, {} steps, {} violations",
            totals.seeds,
            self.first,
            totals.steps,
            totals.violations.len()
        ));
        match (totals.violations.len(), totals.errors.len()) {
            (0, 0) => ExitCode::SUCCESS,
            (_, 0) => ExitCode::FAILURE,
            (_, _) => ExitCode::from(2),
        }
    }
}
