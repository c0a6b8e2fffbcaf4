//! `cargo xtask test`: runs all checks and tests and counts the results.
//!
//! ```text
//!               ┌─────────────────── simulation, at the lowest priority ─┐
//! check ─ build ┴ clients ─ tests ─ doc tests ─ compat-suite ─ libraries ┴ public suite ─ guard
//!                   │         │                       └ S3 clients against Cairn; `--long`: moto and Garage too
//!                   │         └ a test that cannot run here writes the reason to CAIRN_SKIP_LOG
//!                   └ installed with pip, npm and micromamba (under target/) and apt; `--long`: with cargo too
//! ```
//!
//! Every stage adds its counts to one [`Tally`]. If a runner fails without reporting a failed test, the stage
//! counts one failure.

mod clients;
mod compat;
mod doc_tests;
mod guard;
mod libraries;
mod peers;
mod public_suite;
mod skips;
mod tally;
mod workspace_tests;

pub(crate) use peers::Options as PeerOptions;

use std::path::PathBuf;
use std::process::Command;
use std::sync::Mutex;

use crate::cargo_metadata;
use crate::console;
use crate::repository::Repository;
use crate::stopwatch::Stopwatch;
use crate::subprocess::{Finished, linting_cargo, run_shown};
use crate::{check, sim, test::tally::Tally};

/// Selects the tests to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Length {
    /// The tests that every change must pass.
    Short,
    /// Also longer tests, more seeds and ignored tests.
    Long,
}

/// State that all stages share.
struct Bench<'r> {
    repository: &'r Repository,
    length: Length,
    /// Cargo's target folder.
    target: PathBuf,
    /// Whether `CI=true` is set. Tests and clients that a developer may skip are then required.
    strict: bool,
    /// The simulation, while it runs beside other stages.
    simulation: Mutex<Option<sim::Short>>,
}

impl<'r> Bench<'r> {
    /// Returns `None` and prints the error if cargo does not report its target folder.
    fn new(repository: &'r Repository, length: Length) -> Option<Self> {
        let strict = std::env::var("CI").is_ok_and(|value| value == "true");
        match target_folder(repository) {
            Ok(target) => Some(Self {
                repository,
                length,
                target,
                strict,
                simulation: Mutex::default(),
            }),
            Err(why) => {
                console::say(&why);
                None
            }
        }
    }

    /// The folder with the built programs.
    fn binaries(&self) -> PathBuf {
        self.target.join("debug")
    }

    fn clients(&self) -> PathBuf {
        self.target.join("clients")
    }

    /// Runs cargo with the environment variables that the tests read.
    fn cargo(&self, arguments: &[&str]) -> Finished {
        run_shown(&mut self.command(arguments), self.repository.root())
    }

    /// Prepares cargo with the environment variables that the tests read. Cargo lints what it compiles.
    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = linting_cargo();
        command.args(arguments);
        command.env("CAIRN_BIN", self.binaries().join("cairn"));
        command.env("CAIRN_CLIENTS", self.clients());
        command.env("CAIRN_SKIP_LOG", skips::path(&self.target));
        if self.length == Length::Long {
            command.env("CAIRN_LONG", "1");
        }
        command
    }
}

/// Name and function of a stage.
type Stage = (&'static str, fn(&Bench<'_>) -> Tally);

const STAGES: [Stage; 10] = [
    ("check", checked),
    ("build", built_and_simulating),
    ("clients", clients::install),
    ("tests", workspace_tests::run),
    ("doc tests", doc_tests::run),
    ("compat-suite", compat::run),
    ("libraries", libraries::run),
    ("simulation", simulated),
    ("public suite", public_suite::run),
    ("guard", guard::run),
];

/// Runs every stage and prints the total in the last line. Returns whether at least one test passed and none
/// failed.
pub(crate) fn run(repository: &Repository, length: Length) -> bool {
    let Some(bench) = Bench::new(repository, length) else {
        console::say(&Tally::of_exit(false).to_string());
        return false;
    };
    let whole = Stopwatch::start();
    let mut total = Tally::default();
    let mut lines = Vec::new();
    for (number, (name, stage)) in STAGES.iter().enumerate() {
        console::heading(&format!("{name} ({} of {})", number + 1, STAGES.len()));
        let watch = Stopwatch::start();
        let tally = stage(&bench);
        total = total + tally;
        lines.push(format!(
            "{name:<14}{:>8.1} s   {tally}",
            watch.elapsed().as_secs_f64()
        ));
    }
    console::heading("stages");
    lines.iter().for_each(|line| console::say(line));
    console::say(&format!(
        "{:<14}{:>8.1} s",
        "all",
        whole.elapsed().as_secs_f64()
    ));
    console::say(&total.to_string());
    total.is_green()
}

/// Installs only the clients and the servers for comparison. Returns whether all are installed.
pub(crate) fn install_clients(repository: &Repository, length: Length) -> bool {
    let bench = Bench::new(repository, length);
    bench.is_some_and(|bench| clients::problems(&bench).is_empty())
}

/// Installs and runs the clients, and stores their results in the repository. Clients and servers that did
/// not run keep their stored results.
pub(crate) fn accept_clients(repository: &Repository, length: Length) -> bool {
    let Some(bench) = Bench::new(repository, length) else {
        return false;
    };
    let installed = clients::problems(&bench).is_empty();
    installed && built(&bench).failed == 0 && compat::accept(&bench).failed == 0
}

/// Compares the speed of Cairn and of other servers.
pub(crate) fn bench_peers(repository: &Repository, options: &PeerOptions) -> bool {
    let bench = Bench::new(repository, Length::Long);
    bench.is_some_and(|bench| peers::run(&bench, options))
}

/// Measures the cost of some requests and stores it as the new limit.
pub(crate) fn accept_guard(repository: &Repository) -> bool {
    let Some(bench) = Bench::new(repository, Length::Short) else {
        return false;
    };
    built(&bench).failed == 0 && guard::accept(&bench)
}

/// Returns the folder for compiled programs.
pub(crate) fn target_folder(repository: &Repository) -> Result<PathBuf, String> {
    let value = cargo_metadata::read(repository)?;
    let folder = value
        .get("target_directory")
        .and_then(serde_json::Value::as_str);
    folder
        .map(PathBuf::from)
        .ok_or_else(|| "the output of cargo metadata has no target folder".to_owned())
}

/// Runs the checks. Each failed step counts as a failed test; a clean step does not count.
fn checked(bench: &Bench<'_>) -> Tally {
    Tally {
        failed: check::run_without_lints(bench.repository),
        ..Tally::default()
    }
}

/// Builds everything, and starts the short set of simulation seeds.
fn built_and_simulating(bench: &Bench<'_>) -> Tally {
    let tally = built(bench);
    match (sim::Short::start(bench.repository), bench.simulation.lock()) {
        (Ok(started), Ok(mut simulation)) => *simulation = Some(started),
        (Err(why), _) => console::say(&why),
        (Ok(_), Err(_)) => {}
    }
    tally
}

/// Waits for the simulation. Each seed counts as a test, and a simulation that has not started as a failure.
fn simulated(bench: &Bench<'_>) -> Tally {
    let started = bench.simulation.lock().ok().and_then(|mut one| one.take());
    let (passed, failed) = started.map_or((0, 1), sim::Short::finish);
    Tally {
        passed,
        failed,
        skipped: 0,
    }
}

/// Builds the whole workspace with its tests. Cargo then selects the features that the tests need and
/// compiles each dependency once.
fn built(bench: &Bench<'_>) -> Tally {
    Tally::of_exit(
        bench
            .cargo(&["build", "--locked", "--workspace", "--bins", "--tests"])
            .success,
    )
}
