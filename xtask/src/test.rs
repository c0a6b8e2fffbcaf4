//! `cargo xtask test`: runs all checks and tests and counts the results.
//!
//! ```text
//! check ─┬─ build ────────┬─ code size ─ tests: one schedule for `cargo test --workspace` and what it leaves out:
//!        └─ installation ─┘                     slow tests, scenarios, S3 clients, libraries and the simulation
//! ```
//!
//! Each part of the long run has these stages too, without the check and the code size; see [`parts`].
//!
//! Every stage adds its counts to one [`Tally`]. If a suite fails without reporting a failed test, it counts one failure.

mod architectures;
mod cargo_test;
mod changed;
mod chaos;
mod clients;
mod code_size;
mod compat;
mod deployment;
mod guard;
mod libraries;
mod nat;
mod parts;
mod peers;
mod plan;
mod programs;
mod public_suite;
mod rehearsal;
mod released;
mod runner;
mod selection;
mod stages;
mod tally;
mod times;

pub(crate) use chaos::run_chaos;
pub(crate) use guard::{accept as accept_guard, compare as compare_guard};
pub(crate) use peers::{
    DISK_KEEPER, Options as PeerOptions, bench_counts, bench_growth, bench_soak, keep_disks,
};
pub(crate) use runner::{Job, JobResult, TestId};
pub(crate) use tally::Tally;

use std::panic::resume_unwind;
use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;

use cairn_harness::patience::Stopwatch;

use crate::check::metadata::{self, Package};
use crate::repository::Repository;
use crate::subprocess::{linting_cargo, on_path, run_filtered};
use crate::{cargo_metadata, check, console, sim};
use parts::{Need, Part};
use plan::Plan;
use programs::TestProgram;
use runner::Cost;
use selection::Selection;
use stages::Stages;
use times::Times;

/// The arguments with which cargo selects the crates, their features and the profile. All builds have the same ones, so that each
/// dependency is compiled once.
pub(crate) const WORKSPACE: [&str; 4] = ["--locked", "--workspace", "--profile", PROFILE];
/// The profile of the tests, and its folder in `target`.
const PROFILE: &str = "full-check";
/// Makes glibc keep freed memory. Otherwise a test that often allocates large buffers spends most of its time in page faults.
/// `cairn` has another allocator.
const KEEP_FREED_MEMORY: &str = "glibc.malloc.mmap_threshold=33554432:\
    glibc.malloc.trim_threshold=268435456:glibc.malloc.top_pad=16777216";

/// The kinds of runs and of tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Length {
    /// The tests of `cargo test --workspace`.
    Basic,
    /// The other tests that every change must pass.
    Short,
    /// The slowest scenarios, more rounds, more seeds and more clients.
    Long,
}

/// The absolute form of the path in an environment variable, unless the variable is unset or empty.
fn path_in(variable: &str) -> Option<PathBuf> {
    std::path::absolute(std::env::var_os(variable)?).ok()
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
    needs: &'static [Need],
    /// Cargo's target folder.
    target: PathBuf,
    packages: Vec<Package>,
    /// See [`is_ci`].
    strict: bool,
    /// The program of the release, if there is one.
    released: OnceLock<PathBuf>,
}

impl<'r> Bench<'r> {
    /// Returns `None` and prints the error if cargo does not describe the workspace.
    fn new(repository: &'r Repository, length: Length) -> Option<Self> {
        let bench = cargo_metadata::read(repository).and_then(|value| {
            Ok(Self {
                repository,
                length,
                needs: &[],
                target: cargo_metadata::target_folder(&value)?,
                packages: metadata::packages(&value, repository.root())?,
                strict: is_ci(),
                released: OnceLock::new(),
            })
        });
        bench.inspect_err(|why| console::say(why)).ok()
    }

    /// The same for a command that installs or runs the clients of a whole run.
    fn with_clients(repository: &'r Repository, length: Length) -> Option<Self> {
        let needs = match length {
            Length::Basic | Length::Short => &[],
            Length::Long => Need::INSTALLED,
        };
        Self::new(repository, length).map(|bench| Self { needs, ..bench })
    }

    fn needs(&self, need: Need) -> bool {
        self.needs.contains(&need)
    }

    /// The folder with the built programs.
    fn binaries(&self) -> PathBuf {
        self.target.join(PROFILE)
    }

    /// The program under test. `CAIRN_BIN` can name another build for a long run.
    fn cairn(&self) -> PathBuf {
        let given = path_in("CAIRN_BIN").filter(|_| self.length == Length::Long);
        given.unwrap_or_else(|| self.binaries().join("cairn"))
    }

    fn clients(&self) -> PathBuf {
        self.target.join("clients")
    }

    /// Prepares a command of cargo for the workspace. Cargo lints what it compiles.
    fn cargo(&self, words: &[&str]) -> Command {
        let mut command = linting_cargo();
        command.args(words).args(WORKSPACE);
        if self.needs(Need::Brokers) {
            command.args(["--features", "cairn-tests/kafka"]);
        }
        command
    }

    /// Gives the jobs the variables that the tests read, and runs them.
    fn run_jobs(&self, mut jobs: Vec<Job>) -> Result<Vec<JobResult>, String> {
        let root = self.repository.root();
        for Job { command, .. } in &mut jobs {
            if command.get_current_dir().is_none() {
                command.current_dir(root);
            }
            command.env("CAIRN_BIN", self.cairn());
            command.env("CAIRN_CLIENTS", self.clients());
            command.env("GLIBC_TUNABLES", KEEP_FREED_MEMORY);
            match self.released.get() {
                Some(released) => command.env("CAIRN_RELEASED", released),
                None => command.env_remove("CAIRN_RELEASED"),
            };
            if self.length == Length::Long {
                command.env("CAIRN_LONG", "1");
            }
        }
        let results = runner::run(jobs, &Times::stored(root), self.length);
        results.map_err(|why| format!("cannot run the tests: {why}"))
    }
}

/// Runs the short run, or only its tests whose IDs contain one of the patterns in `only`. Prints the total in the last
/// line, and returns whether at least one test passed and none failed.
pub(crate) fn run_short(repository: &Repository, only: &[&str]) -> bool {
    let Some(bench) = Bench::new(repository, Length::Short) else {
        console::say(&Tally::of_exit(false).to_string());
        return false;
    };
    let mut stages = Stages::begin(&bench);
    if only.is_empty() {
        stages.run("check", || checked(&bench));
    }
    build_and_test(&bench, None, &Selection::only(only), &mut stages);
    stages.finish().is_green()
}

/// The same for the parts of the long run with these names. Without names, these are all parts; with patterns but without
/// names, any matching test runs as a long one.
pub(crate) fn run_long(repository: &Repository, names: &[&str], only: &[&str]) -> bool {
    let parts = match (names, only) {
        ([], [_, ..]) => Ok(vec![&parts::EVERY_TEST]),
        _ => parts::named(names).inspect_err(|why| console::say(why)),
    };
    let (Ok(parts), Some(mut bench)) = (parts, Bench::new(repository, Length::Long)) else {
        console::say(&Tally::of_exit(false).to_string());
        return false;
    };
    let mut stages = Stages::begin(&bench);
    for part in parts {
        bench.needs = part.needs;
        bench.released.take();
        if let Some(stage) = part.stage.filter(|_| only.is_empty()) {
            stages.run(part.name, || stage(&bench));
        } else {
            build_and_test(&bench, Some(part), &Selection::only(only), &mut stages);
        }
    }
    stages.finish().is_green()
}

/// Runs jobs that need nothing of a run of the tests.
pub(crate) fn run_long_jobs(
    repository: &Repository,
    jobs: Vec<Job>,
) -> Result<Vec<JobResult>, String> {
    let results = runner::run(jobs, &Times::stored(repository.root()), Length::Long);
    results.map_err(|why| format!("cannot run the jobs: {why}"))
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
    let mut stages = Stages::begin(&bench);
    stages.run("check", || checked(&bench));
    build_and_test(&bench, None, &selection, &mut stages);
    stages.finish().failed == 0
}

fn build_and_test(
    bench: &Bench<'_>,
    part: Option<&Part>,
    selection: &Selection,
    stages: &mut Stages,
) {
    let plan = Plan { part, selection };
    let prefix = part
        .map(|part| format!("{}: ", part.name))
        .unwrap_or_default();
    let mut build = Build::default();
    stages.run(&format!("{prefix}build and installation"), || {
        std::thread::scope(|scope| {
            let installation = scope.spawn(|| installed(bench));
            build = Build::run(bench, plan.targets());
            let installed = installation.join().unwrap_or_else(|why| resume_unwind(why));
            installed + Tally::of_exit(build.programs.is_some())
        })
    });
    stages.add_detail("build alone", build.cost);
    let Some(programs) = &build.programs else {
        return;
    };
    if plan.is_complete_short_run() {
        stages.run("code size", || code_size::of_tested_build(bench));
    }
    stages.run(&format!("{prefix}tests"), || {
        tested(bench, &plan, programs).unwrap_or_else(|why| {
            console::say(&why);
            Tally::of_exit(false)
        })
    });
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
        let targets = ["--bins", selection::ANY_TEST].map(str::to_owned);
        Self::run(bench, targets).programs.is_some()
    }
}

/// Runs the tests and suites of a plan in one schedule.
fn tested(bench: &Bench<'_>, plan: &Plan<'_>, programs: &[TestProgram]) -> Result<Tally, String> {
    let mut jobs = compat::jobs(bench);
    jobs.extend(libraries::jobs(bench));
    jobs.push(deployment::chart_job(bench));
    jobs.extend([compat::sdk_tests(bench), cargo_test::doc_tests(bench)]);
    if plan.is_complete_short_run() {
        jobs.push(cargo_test::workspace(bench));
    }
    for program in programs {
        if program.has_tests() {
            jobs.extend(program.jobs()?);
        } else if program.name == sim::PROGRAM {
            jobs.extend(simulations(bench, plan, program)?);
        }
    }
    let chosen = plan.choose(jobs);
    let results = bench.run_jobs(chosen.jobs)?;
    let compared = compat::compare(bench, &results) + sim::evaluate(&results);
    times::report(&bench.target, &results);
    for (part, count) in &chosen.skipped {
        console::say(&format!("skipped without `--long {part}`: {count}"));
    }
    for JobResult { id, finished, .. } in &results {
        if let Some(reason) = programs::skip_reason(&finished.output) {
            console::say(&format!("skipped: {id}: {reason}"));
        }
    }
    for result in results.iter().filter(|result| result.tally.failed > 0) {
        console::say(&format!("FAILED: {}", result.id));
    }
    for mistake in &chosen.mistakes {
        console::say(&format!("FAILED: xtask/src/test/parts.rs: {mistake}"));
    }
    let not_run = Tally {
        passed: 0,
        failed: chosen.mistakes.len() as u64,
        skipped: chosen.skipped.values().sum(),
    };
    Ok(compared + not_run + results.iter().map(|result| result.tally).sum())
}

/// The jobs of the simulation. A long run that has any of them builds the optimised program first.
fn simulations(bench: &Bench<'_>, plan: &Plan<'_>, dev: &TestProgram) -> Result<Vec<Job>, String> {
    let jobs = sim::jobs(&dev.executable)?;
    if bench.length == Length::Short {
        return Ok(jobs);
    }
    if plan.choose(jobs).jobs.is_empty() {
        return Ok(Vec::new());
    }
    sim::jobs(&sim::build(bench.repository, sim::Build::Optimised)?)
}

/// Installs only the clients and the servers for comparison. Returns whether all are installed.
pub(crate) fn install_clients(repository: &Repository, length: Length) -> bool {
    let bench = Bench::with_clients(repository, length);
    bench.is_some_and(|bench| clients::problems(&bench).is_empty())
}

/// Installs and runs the clients, and stores their results in the repository. Clients and servers that did
/// not run keep their stored results.
pub(crate) fn accept_clients(repository: &Repository, length: Length) -> bool {
    let Some(bench) = Bench::with_clients(repository, length) else {
        return false;
    };
    let installed = clients::problems(&bench).is_empty();
    if !installed || !Build::binaries(&bench) {
        return false;
    }
    let mut jobs = compat::jobs(&bench);
    jobs.retain(|job| job.length == length);
    let results = bench.run_jobs(jobs);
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

/// Stores the times of the last run, by which later runs start the longest tests first.
pub(crate) fn accept_times(repository: &Repository) -> bool {
    let target = target_folder(repository);
    let stored = target.and_then(|target| times::accept(repository.root(), &target));
    stored.inspect_err(|why| console::say(why)).is_ok()
}

/// Stores the measured sizes of the machine code as the new limits.
pub(crate) fn accept_code_size(repository: &Repository) -> bool {
    let target = target_folder(repository);
    let stored = target.and_then(|target| code_size::accept(repository.root(), &target));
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
