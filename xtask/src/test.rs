//! `cargo xtask test`: runs all checks and tests and counts the results.
//!
//! ```text
//! check ─┬─ build ────────┬─ tests: one schedule for the tests of all crates, the scenarios, ─ guard
//!        └─ installation ─┘         the S3 clients, the libraries, the doc tests and the simulation
//! ```
//!
//! Every stage adds its counts to one [`Tally`]. If a suite fails without reporting a failed test, it counts one failure.

mod changed;
mod clients;
mod compat;
mod doc_tests;
mod guard;
mod libraries;
mod peers;
mod programs;
mod public_suite;
mod released;
mod runner;
mod selection;
mod stages;
mod tally;
mod times;

pub(crate) use peers::Options as PeerOptions;
pub(crate) use runner::{Job, JobResult, TestId};
pub(crate) use tally::Tally;

use std::panic::resume_unwind;
use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;

use crate::check::metadata::{self, Package};
use crate::repository::Repository;
use crate::stopwatch::Stopwatch;
use crate::subprocess::{linting_cargo, on_path, run_filtered};
use crate::{cargo_metadata, check, console, sim};
use programs::TestProgram;
use runner::Cost;
use selection::Selection;
use stages::Stages;
use times::Times;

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
    packages: Vec<Package>,
    /// See [`is_ci`].
    strict: bool,
    /// The program of the newest release, if there is one.
    released: OnceLock<PathBuf>,
}

impl<'r> Bench<'r> {
    /// Returns `None` and prints the error if cargo does not describe the workspace.
    fn new(repository: &'r Repository, length: Length) -> Option<Self> {
        let bench = cargo_metadata::read(repository).and_then(|value| {
            Ok(Self {
                repository,
                length,
                target: cargo_metadata::target_folder(&value)?,
                packages: metadata::packages(&value, repository.root())?,
                strict: is_ci(),
                released: OnceLock::new(),
            })
        });
        bench.inspect_err(|why| console::say(why)).ok()
    }

    /// The folder with the built programs.
    fn binaries(&self) -> PathBuf {
        self.target.join("debug")
    }

    fn clients(&self) -> PathBuf {
        self.target.join("clients")
    }

    /// Prepares a command of cargo for the workspace. Cargo lints what it compiles.
    fn cargo(&self, words: &[&str]) -> Command {
        let mut command = linting_cargo();
        command.args(words).args(self.length.workspace());
        command
    }

    /// Gives the jobs the variables that the tests read, and runs them.
    fn run_jobs(&self, mut jobs: Vec<Job>) -> Result<Vec<JobResult>, String> {
        let root = self.repository.root();
        for Job { command, .. } in &mut jobs {
            if command.get_current_dir().is_none() {
                command.current_dir(root);
            }
            command.env("CAIRN_BIN", self.binaries().join("cairn"));
            command.env("CAIRN_CLIENTS", self.clients());
            if let Some(released) = self.released.get() {
                command.env("CAIRN_RELEASED", released);
            }
            if self.length == Length::Long {
                command.env("CAIRN_LONG", "1");
            }
        }
        let results = runner::run(jobs, &Times::stored(root), self.length);
        results.map_err(|why| format!("cannot run the tests: {why}"))
    }
}

/// Runs every stage and prints the total in the last line. Returns whether at least one test passed and none
/// failed.
pub(crate) fn run(repository: &Repository, length: Length) -> bool {
    let Some(bench) = Bench::new(repository, length) else {
        console::say(&Tally::of_exit(false).to_string());
        return false;
    };
    let mut stages = Stages::default();
    stages.run("check", || checked(&bench));
    if build_and_test(&bench, &Selection::All, &mut stages) {
        if length == Length::Long {
            stages.run("public suite", || public_suite::run(&bench));
        }
        stages.run("guard", || guard::run(&bench));
    }
    stages.finish().is_green()
}

/// Runs the tests whose IDs contain one of `patterns`. Returns whether at least one passed and none failed.
pub(crate) fn run_only(repository: &Repository, length: Length, patterns: &[&str]) -> bool {
    let Some(bench) = Bench::new(repository, length) else {
        return false;
    };
    let selection = Selection::Matching(patterns.iter().map(|text| (*text).to_owned()).collect());
    let mut stages = Stages::default();
    build_and_test(&bench, &selection, &mut stages);
    stages.finish().is_green()
}

/// Runs the checks, and the tests of what differs from `commit`. Returns whether none failed.
pub(crate) fn run_changed(repository: &Repository, commit: &str) -> bool {
    let Some(bench) = Bench::new(repository, Length::Short) else {
        return false;
    };
    let selection = changed::since(repository, &bench.packages, commit);
    let Ok(selection) = selection.inspect_err(|why| console::say(why)) else {
        return false;
    };
    if let Selection::Matching(patterns) = &selection {
        if patterns.is_empty() {
            console::say(&format!("no test depends on what differs from {commit}"));
            return checked(&bench).failed == 0;
        }
        let patterns = Vec::from_iter(patterns.iter().cloned()).join(" ");
        console::say(&format!(
            "the tests of what differs from {commit}: {patterns}"
        ));
    }
    let mut stages = Stages::default();
    stages.run("check", || checked(&bench));
    build_and_test(&bench, &selection, &mut stages);
    stages.finish().failed == 0
}

/// Returns whether the build succeeded.
fn build_and_test(bench: &Bench<'_>, selection: &Selection, stages: &mut Stages) -> bool {
    let mut build = Build::default();
    stages.run("build and installation", || {
        std::thread::scope(|scope| {
            let installation = scope.spawn(|| installed(bench));
            build = Build::run(bench, selection.targets());
            let installed = installation.join().unwrap_or_else(|why| resume_unwind(why));
            installed + Tally::of_exit(build.programs.is_some())
        })
    });
    stages.add_detail("build alone", build.cost);
    let Some(programs) = &build.programs else {
        return false;
    };
    stages.run("tests", || {
        tested(bench, selection, programs).unwrap_or_else(|why| {
            console::say(&why);
            Tally::of_exit(false)
        })
    });
    true
}

/// One call of `cargo build`.
#[derive(Default)]
struct Build {
    /// `None` if the build failed.
    programs: Option<Vec<TestProgram>>,
    cost: Cost,
}

impl Build {
    fn run(bench: &Bench<'_>, targets: impl IntoIterator<Item = String>) -> Self {
        let (watch, root) = (Stopwatch::start(), bench.repository.root());
        let mut cargo = bench.cargo(&["build", "--message-format=json-render-diagnostics"]);
        let is_shown = |line: &str| !line.starts_with(r#"{"reason":"#);
        let (finished, cpu) = run_filtered(cargo.args(targets), root, &is_shown);
        let programs = programs::built(&finished.output, root, &bench.packages);
        let wall = watch.elapsed();
        Self {
            programs: finished.success.then_some(programs),
            cost: Cost { wall, cpu },
        }
    }

    /// Builds the programs that are no tests. Returns whether that succeeded.
    fn binaries(bench: &Bench<'_>) -> bool {
        Self::run(bench, ["--bins".to_owned()]).programs.is_some()
    }
}

/// Runs the selected tests and suites in one schedule.
fn tested(
    bench: &Bench<'_>,
    selection: &Selection,
    programs: &[TestProgram],
) -> Result<Tally, String> {
    let mut skipped = Vec::new();
    let mut jobs = compat::jobs(bench);
    if bench.length == Length::Long && clients::rust_sdks(bench).exists() {
        jobs.push(compat::sdk_tests(bench));
    }
    match libraries::job(bench) {
        Ok(job) => jobs.push(job),
        Err(reason) => skipped.push((libraries::id(), reason)),
    }
    jobs.push(doc_tests::job(bench));
    for program in programs {
        if program.name == sim::PROGRAM {
            jobs.extend(sim::jobs(&program.executable, bench.length));
        }
        if !program.has_tests {
            continue;
        }
        for test in program.tests()? {
            if test.is_long && bench.length == Length::Short {
                skipped.push((test.id, "it runs with --long"));
            } else {
                jobs.push(program.job(test.id));
            }
        }
    }
    jobs.retain(|job| selection.includes(&job.id));
    skipped.retain(|(id, _)| selection.includes(id));
    let results = bench.run_jobs(jobs)?;
    let compared = compat::compare(bench, &results) + sim::compare(&results);
    times::report(&bench.target, &results);
    for (id, reason) in &skipped {
        console::say(&format!("skipped: {id}: {reason}"));
    }
    for JobResult { id, finished, .. } in &results {
        if let Some(reason) = programs::skip_reason(&finished.output) {
            console::say(&format!("skipped: {id}: {reason}"));
        }
    }
    for result in results.iter().filter(|result| result.tally.failed > 0) {
        console::say(&format!("FAILED: {}", result.id));
    }
    let skipped = skipped.iter().map(|_| Tally::of_skip());
    let ran = results.iter().map(|result| result.tally);
    Ok(compared + ran.chain(skipped).sum())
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
    if !installed || !Build::binaries(&bench) {
        return false;
    }
    let results = bench.run_jobs(compat::jobs(&bench));
    results
        .inspect_err(|why| console::say(why))
        .is_ok_and(|results| {
            let have_run = results.iter().all(|result| result.tally.failed == 0);
            compat::accept(&bench, &results) && have_run
        })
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
    Build::binaries(&bench) && guard::accept(&bench)
}

/// Stores the times of the last run, by which later runs start the longest tests first.
pub(crate) fn accept_times(repository: &Repository) -> bool {
    let target = target_folder(repository);
    let stored = target.and_then(|target| times::accept(repository.root(), &target));
    stored.inspect_err(|why| console::say(why)).is_ok()
}

/// Returns the folder for compiled programs.
pub(crate) fn target_folder(repository: &Repository) -> Result<PathBuf, String> {
    cargo_metadata::target_folder(&cargo_metadata::read(repository)?)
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
