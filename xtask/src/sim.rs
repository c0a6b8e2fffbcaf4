//! `cargo xtask sim`: runs many seeds of the simulated cluster, each in a process of its own.
//!
//! ```text
//! cargo xtask sim --seeds N --hours H   runs seeds until both N seeds and H simulated hours are done
//! cargo xtask sim --hunt                plants each known bug until a check finds it, in at most --seeds seeds
//! cargo xtask sim --seed S ...          runs one seed and shows its output; a failed seed prints this command
//!
//!   build ─> list of runs ─> two processes at a time ─> last line of each (JSON) ─> sums
//! ```

mod harvest;
mod hunt;
mod options;
mod seeds;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::console;
use crate::repository::Repository;
use crate::subprocess::{cargo, linting_cargo, run_quiet, run_shown};
use crate::test::{self, Job, JobResult, Tally};
use harvest::{Harvest, Outcome};
use options::Options;

pub(crate) use options::USAGE;

/// The name of the simulation among the test programs.
pub(crate) const PROGRAM: &str = "cairn-tests/sim_cluster";

/// Number of simulations that run at the same time. Each uses one CPU.
const AT_ONCE: usize = 2;

/// How the simulation is compiled. A seed has the same trace in both builds.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Build {
    /// Shares its libraries with all other tests, and so is ready soon after a change.
    Dev,
    /// Takes as long to compile as a release, and runs several times faster.
    Optimised,
}

/// Runs the command line after `sim`. Returns whether the result is as expected.
pub(crate) fn run(repository: &Repository, words: &[&str]) -> bool {
    let options = match Options::parse(words) {
        Ok(options) => options,
        Err(why) => {
            console::say(&format!("{why}\n{USAGE}"));
            return false;
        }
    };
    let kind = match (options.seed, &options.only) {
        (None, None) => Build::Optimised,
        (Some(_), _) | (_, Some(_)) => Build::Dev,
    };
    let program = match build(repository, kind) {
        Ok(program) => program,
        Err(why) => {
            console::say(&why);
            return false;
        }
    };
    let bench = Bench {
        program,
        root: repository.root().to_owned(),
    };
    match options.seed {
        Some(seed) => bench.show(&options, seed),
        None if options.hunt => hunted(repository, &bench.program, &options),
        None => bench.sweep(&options).is_green(),
    }
}

/// Returns the jobs of `cargo xtask test`, the long ones included.
pub(crate) fn jobs(program: &Path) -> Result<Vec<Job>, String> {
    let mut jobs = seeds::jobs(program);
    jobs.extend(hunt::jobs_of_tests(program)?);
    Ok(jobs)
}

/// Prints what the jobs of the simulation among `results` have done, and counts the tests that compare two of them.
pub(crate) fn evaluate(results: &[JobResult]) -> Tally {
    hunt::print(results);
    seeds::compare(results)
}

/// Returns whether all selected bugs were found.
fn hunted(repository: &Repository, program: &Path, options: &Options) -> bool {
    let results =
        hunt::jobs(program, options).and_then(|jobs| test::run_long_jobs(repository, jobs));
    let Ok(results) = results.inspect_err(|why| console::say(why)) else {
        return false;
    };
    if results.is_empty() {
        console::say("the simulation lists no bug with this name");
        return false;
    }
    hunt::print(&results);
    let missed: u64 = results.iter().map(|result| result.tally.failed).sum();
    console::say(&format!("{missed} bugs were not found"));
    missed == 0
}

/// Builds the simulation and returns its path.
pub(crate) fn build(repository: &Repository, kind: Build) -> Result<PathBuf, String> {
    let (mut command, selection): (Command, &[&str]) = match kind {
        Build::Dev => (linting_cargo(), &test::WORKSPACE),
        Build::Optimised => (
            cargo(),
            &["--locked", "--package=cairn-tests", "--profile=simulation"],
        ),
    };
    command.args(["test", "--no-run"]).args(selection);
    command.args(["--test", "sim_cluster", "--message-format", "json"]);
    console::say("building the simulation");
    let built = run_quiet(&mut command, repository.root());
    if !built.success {
        return Err(built.output);
    }
    let program = built.output.lines().filter_map(executable).next_back();
    program
        .ok_or_else(|| "the output of cargo does not contain the path of the simulation".to_owned())
}

/// Returns the path of the simulation if this line of cargo's JSON output has it.
fn executable(line: &str) -> Option<PathBuf> {
    let line: serde_json::Value = serde_json::from_str(line).ok()?;
    let target = line.get("target")?.get("name")?.as_str()?;
    let program = line.get("executable")?.as_str()?;
    (target == "sim_cluster").then(|| PathBuf::from(program))
}

/// The simulation program and its working directory.
struct Bench {
    program: PathBuf,
    root: PathBuf,
}

impl Bench {
    fn command(&self, options: &Options, seed: u64) -> Command {
        let mut command = Command::new(&self.program);
        command.args(options.of_run(seed));
        if let Some(bug) = &options.plant {
            command.args(["--plant", bug]);
        }
        command.current_dir(&self.root).stdin(Stdio::null());
        command
    }

    /// Runs one seed and shows its output.
    fn show(&self, options: &Options, seed: u64) -> bool {
        let mut command = self.command(options, seed);
        command.args(&options.shown);
        run_shown(&mut command, Path::new(&self.root)).success
    }

    /// Runs one seed without showing its output.
    fn outcome(&self, options: &Options, seed: u64) -> Outcome {
        let finished = run_quiet(&mut self.command(options, seed), &self.root);
        Outcome::read(seed, finished.success, &finished.output)
    }

    /// Runs consecutive seeds until the limits of `options` are reached.
    fn sweep(&self, options: &Options) -> Harvest {
        let next = AtomicU64::new(options.first);
        let harvest = Mutex::new(Harvest::default());
        let is_enough = AtomicBool::new(false);
        std::thread::scope(|scope| {
            for _ in 0..AT_ONCE {
                scope.spawn(|| {
                    while !is_enough.load(Ordering::SeqCst) {
                        let seed = next.fetch_add(1, Ordering::SeqCst);
                        let outcome = self.outcome(options, seed);
                        if outcome.is_failure() {
                            console::say(&outcome.report(&options.replay(seed)));
                        }
                        let mut harvest = locked(&harvest);
                        harvest.add(outcome);
                        is_enough.store(harvest.is_enough(options), Ordering::SeqCst);
                    }
                });
            }
        });
        let harvest = harvest.into_inner();
        let harvest = harvest.unwrap_or_else(std::sync::PoisonError::into_inner);
        harvest.lines().iter().for_each(|line| console::say(line));
        harvest
    }
}

fn locked<T>(shared: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    shared
        .lock()
        .unwrap_or_else(std::sync::PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_simulation_is_found_among_what_cargo_says() {
        let line = r#"{"reason":"compiler-artifact","target":{"name":"sim_cluster"},"executable":"/t/sim_cluster-1"}"#;
        assert_eq!(executable(line), Some(PathBuf::from("/t/sim_cluster-1")));
        let other =
            r#"{"reason":"compiler-artifact","target":{"name":"sim"},"executable":"/t/sim-1"}"#;
        assert_eq!(executable(other), None);
        assert_eq!(executable("   Compiling cairn-tests"), None);
        let library = r#"{"target":{"name":"sim_cluster"},"executable":null}"#;
        assert_eq!(executable(library), None);
    }
}
