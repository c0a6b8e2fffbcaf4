//! `cargo xtask test`: runs all checks and tests and counts the results.
//!
//! ```text
//!                   ┌───────────── simulation, at the lowest priority ─────────────┐
//! check ─┬─ build ──┴┬─ servers ─┬─ clusters ────────────────┬─┬─ compat-suite ─┬──┴─ public suite ─ guard
//!        └─ clients ─┘           └─ crates, at low priority ─┘ ├─ libraries ────┤
//!                                                              └─ doc tests ────┘
//! ```
//!
//! With two processors, a run is as long as its work takes them, unless they are idle. So stages that mostly wait have
//! others beside them. Only stages without time limits get a lower priority, because the others would fail by it.
//!
//! A test that cannot run here writes the reason to `CAIRN_SKIP_LOG`.
//!
//! Every stage adds its counts to one [`Tally`]. If a runner fails without reporting a failed test, the stage
//! counts one failure.

mod changed;
mod clients;
mod compat;
mod doc_tests;
mod guard;
mod libraries;
mod peers;
mod public_suite;
mod released;
mod skips;
mod tally;
mod workspace_tests;

pub(crate) use peers::Options as PeerOptions;

use std::panic::resume_unwind;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Mutex, OnceLock};

use crate::cargo_metadata;
use crate::console;
use crate::repository::Repository;
use crate::stopwatch::Stopwatch;
use crate::subprocess::{Finished, linting_cargo, on_path, run_shown};
use crate::{check, sim};
use changed::TestSelection;
use tally::Tally;

/// Selects the tests to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Length {
    /// The tests that every change must pass.
    Short,
    /// Also longer tests, more seeds and ignored tests.
    Long,
}

impl Length {
    /// The arguments with which cargo selects the crates and their features. All builds of a run have the same ones, so
    /// that each dependency is compiled once.
    pub(crate) fn workspace(self) -> &'static [&'static str] {
        match self {
            Self::Short => &["--locked", "--workspace"],
            Self::Long => &["--locked", "--workspace", "--features", "cairn-tests/kafka"],
        }
    }
}

/// Whether `CI=true` is set. Tests and tools that a developer may skip are then required.
pub(crate) fn is_ci() -> bool {
    std::env::var("CI").is_ok_and(|value| value == "true")
}

/// Finds cargo-deny on the path, or where the tests install it.
pub(crate) fn cargo_deny(repository: &Repository) -> Option<PathBuf> {
    on_path("cargo-deny").or_else(|| {
        let clients = Bench::new(repository, Length::Short)?.clients();
        Some(clients.join("cargo-deny/bin/cargo-deny")).filter(|program| program.is_file())
    })
}

/// State that all stages share.
struct Bench<'r> {
    repository: &'r Repository,
    length: Length,
    /// Cargo's target folder.
    target: PathBuf,
    /// See [`is_ci`].
    strict: bool,
    selection: TestSelection,
    /// The program of the newest release, if there is one.
    released: OnceLock<PathBuf>,
    /// The simulation, while it runs beside other stages.
    simulation: Mutex<Option<sim::Short>>,
}

impl<'r> Bench<'r> {
    /// Returns `None` and prints the error if cargo does not report its target folder.
    fn new(repository: &'r Repository, length: Length) -> Option<Self> {
        match target_folder(repository) {
            Ok(target) => Some(Self {
                repository,
                length,
                target,
                strict: is_ci(),
                selection: TestSelection::complete(),
                released: OnceLock::new(),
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

    /// Runs a command of cargo for the workspace, with the environment variables that the tests read.
    fn cargo(&self, words: &[&str], arguments: &[&str]) -> Finished {
        run_shown(self.command(words).args(arguments), self.repository.root())
    }

    /// Prepares a command of cargo for the workspace, with the environment variables that the tests read. Cargo lints
    /// what it compiles.
    fn command(&self, words: &[&str]) -> Command {
        let mut command = linting_cargo();
        command.args(words).args(self.length.workspace());
        command.env("CAIRN_BIN", self.binaries().join("cairn"));
        command.env("CAIRN_CLIENTS", self.clients());
        command.env("CAIRN_SKIP_LOG", skips::path(&self.target));
        if let Some(released) = self.released.get() {
            command.env("CAIRN_RELEASED", released);
        }
        if self.length == Length::Long {
            command.env("CAIRN_LONG", "1");
        }
        command
    }
}

/// A part of a run.
struct Stage {
    name: &'static str,
    run: fn(&Bench<'_>) -> Tally,
}

const fn stage(name: &'static str, run: fn(&Bench<'_>) -> Tally) -> Stage {
    Stage { name, run }
}

/// The steps of a run. The stages of one step run at the same time.
const STEPS: [&[Stage]; 9] = [
    &[stage("check", checked)],
    &[
        stage("build", built_and_simulating),
        stage("clients", installed),
    ],
    &[stage("servers", workspace_tests::of_servers)],
    &[
        stage("clusters", workspace_tests::of_clusters),
        stage("crates", workspace_tests::of_crates),
    ],
    &[stage("skipped tests", workspace_tests::skipped)],
    &[
        stage("compat-suite", compat::run),
        stage("libraries", libraries::run),
        stage("doc tests", doc_tests::run),
    ],
    &[stage("simulation", simulated)],
    &[stage("public suite", public_suite::run)],
    &[stage("guard", guard::run)],
];

/// Runs every stage and prints the total in the last line. Returns whether at least one test passed and none
/// failed.
pub(crate) fn run(repository: &Repository, length: Length) -> bool {
    let Some(bench) = Bench::new(repository, length) else {
        console::say(&Tally::of_exit(false).to_string());
        return false;
    };
    run_steps(&bench).is_green()
}

/// Runs the checks, and the tests of what differs from `commit`. Returns whether none failed.
pub(crate) fn run_changed(repository: &Repository, commit: &str) -> bool {
    let selection = match TestSelection::since(repository, commit) {
        Ok(selection) => selection,
        Err(why) => {
            console::say(&why);
            return false;
        }
    };
    let Some(mut bench) = Bench::new(repository, Length::Short) else {
        return false;
    };
    bench.selection = selection;
    if bench.selection.is_empty() {
        console::say(&format!("no test depends on what differs from {commit}"));
        return checked(&bench).failed == 0;
    }
    if let Some(filter) = bench.selection.filter() {
        console::say(&format!(
            "the tests of what differs from {commit}: {filter}"
        ));
    }
    run_steps(&bench).failed == 0
}

fn run_steps(bench: &Bench<'_>) -> Tally {
    skips::forget(&bench.target);
    let whole = Stopwatch::start();
    let mut total = Tally::default();
    let mut lines = Vec::new();
    for (number, step) in STEPS.iter().enumerate() {
        let names: Vec<&str> = step.iter().map(|stage| stage.name).collect();
        let names = names.join(" and ");
        console::heading(&format!("{names} ({} of {})", number + 1, STEPS.len()));
        for (place, report) in run_together(bench, step).into_iter().enumerate() {
            total = total + report.tally;
            let indent = if place == 0 { "" } else { "+ " };
            let name = format!("{indent}{}", report.name);
            let StageReport { seconds, tally, .. } = report;
            lines.push(format!("{name:<14}{seconds:>8.1} s   {tally}"));
        }
    }
    console::heading("stages (+ runs beside the one above)");
    lines.iter().for_each(|line| console::say(line));
    let seconds = whole.elapsed().as_secs_f64();
    console::say(&format!("{:<14}{seconds:>8.1} s", "all"));
    // A test that skips itself has passed in the eyes of its runner.
    let total = total.with_skipped(skips::count(&bench.target));
    console::say(&total.to_string());
    total
}

struct StageReport {
    name: &'static str,
    seconds: f64,
    tally: Tally,
}

fn run_together(bench: &Bench<'_>, stages: &[Stage]) -> Vec<StageReport> {
    let timed = |stage: &Stage| {
        let watch = Stopwatch::start();
        let tally = (stage.run)(bench);
        StageReport {
            name: stage.name,
            seconds: watch.elapsed().as_secs_f64(),
            tally,
        }
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = stages
            .iter()
            .map(|stage| scope.spawn(move || timed(stage)))
            .collect();
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(|why| resume_unwind(why)))
            .collect()
    })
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
    // The check decides whether it can do without the program.
    if let Err(why) = clients::install_cargo_deny(bench) {
        console::say(&why);
    }
    Tally {
        failed: check::run_without_lints(bench.repository),
        ..Tally::default()
    }
}

/// Installs the clients, and the release from which the tests upgrade.
fn installed(bench: &Bench<'_>) -> Tally {
    let clients = clients::install(bench);
    match released::program(bench) {
        Ok(program) => {
            if let Some(program) = program {
                bench.released.get_or_init(|| program);
            }
            clients
        }
        Err(why) => {
            console::say(&why);
            clients + Tally::of_exit(false)
        }
    }
}

/// Builds everything, and starts the seeds of the simulation.
fn built_and_simulating(bench: &Bench<'_>) -> Tally {
    let tally = built(bench);
    if !bench.selection.simulation {
        return tally;
    }
    let started = sim::Short::start(bench.repository, bench.length);
    match (started, bench.simulation.lock()) {
        (Ok(started), Ok(mut simulation)) => *simulation = Some(started),
        (Err(why), _) => console::say(&why),
        (Ok(_), Err(_)) => {}
    }
    tally
}

/// Waits for the simulation. Each seed counts as a test, and a simulation that has not started as a failure.
fn simulated(bench: &Bench<'_>) -> Tally {
    if !bench.selection.simulation {
        return Tally::default();
    }
    let started = bench.simulation.lock().ok().and_then(|mut one| one.take());
    let (passed, failed) = started.map_or((0, 1), sim::Short::finish);
    Tally {
        passed,
        failed,
        skipped: 0,
    }
}

/// Builds the whole workspace with its tests, the simulation and the benchmark of repair included.
fn built(bench: &Bench<'_>) -> Tally {
    // Cargo ignores the tests that are named beside `--tests`.
    let usual = ["--bins", "--tests"];
    let named = ["--test=sim_cluster", "--test=bench_repair"];
    let build = |targets: &[&str]| bench.cargo(&["build"], targets).success;
    Tally::of_exit(build(&usual) && build(&named))
}
