//! Runs `tests/deployment`: the rendered Helm chart in the short run, and real installations in the long run.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::runner::{Job, TestId};
use super::tally::{self, Tally};
use super::{Bench, Build, Length, clients, path_in, released};
use crate::console;
use crate::subprocess::{run_quiet, run_shown};

/// Runs a command in namespaces of its own, or says why this machine does not allow that.
const ISOLATE: &str = "tests/deployment/isolate.sh";
/// Runs one scenario in these namespaces.
const RUN: &str = "tests/deployment/run.sh";
const SCENARIOS: [&str; 4] = ["compose", "systemd", "helm", "manifests"];

/// The tests of the rendered chart.
pub(super) fn chart_job(bench: &Bench<'_>) -> Job {
    let id = TestId::new("suite/chart", "rendered");
    let python = bench.clients().join("libraries/bin/python");
    let is_installed = python.exists() && bench.clients().join("helm/bin/helm").exists();
    if !is_installed && !bench.strict {
        return Job::skipped(id, Length::Short, "Helm or pytest is not installed");
    }
    let mut command = Command::new(python);
    command.args(["-m", "pytest", "tests/deployment"]);
    Job {
        id,
        length: Length::Short,
        command,
        judge: tally::of_last_line,
    }
}

/// Runs the part of the long run.
pub(super) fn run(bench: &Bench<'_>) -> Tally {
    let root = bench.repository.root();
    let trial = run_quiet(Command::new(root.join(ISOLATE)).arg("true"), root);
    if !trial.success {
        console::say(&format!("skipped: deployment: {}", trial.output.trim()));
        return SCENARIOS.iter().map(|_| Tally::of_skip()).sum();
    }
    run_scenarios(bench).unwrap_or_else(|why| {
        console::say(&format!("deployment: {why}"));
        Tally::of_exit(false)
    })
}

fn run_scenarios(bench: &Bench<'_>) -> Result<Tally, String> {
    let root = bench.repository.root();
    clients::install_platforms(bench)?;
    let released = released::program(bench)?.ok_or("there is no release to upgrade from")?;
    let cairn = match path_in("CAIRN_BIN") {
        Some(given) => given,
        None if Build::binaries(bench) => bench.binaries().join("cairn"),
        None => return Err("the program cannot be compiled".to_owned()),
    };
    let package = debian_package(root, &cairn)?;
    let run_one = |scenario: &str| {
        let mut command = Command::new(root.join(RUN));
        command.args([scenario, &format!("--package={}", package.display())]);
        command.env("CAIRN_BIN", &cairn);
        command.env("CAIRN_RELEASED", &released);
        command.env("CAIRN_CLIENTS", bench.clients());
        tally::of_last_line(&run_shown(&mut command, root))
    };
    Ok(SCENARIOS.into_iter().map(run_one).sum())
}

/// Packs the program with the command that a maintainer uses.
fn debian_package(root: &Path, cairn: &Path) -> Result<PathBuf, String> {
    // Unlike the path of this program, the link stays valid when a build replaces the file.
    let mut xtask = Command::new("/proc/self/exe");
    xtask.env("DEBFULLNAME", "Cairn");
    xtask.env("DEBEMAIL", "tests@example.org");
    let packed = run_quiet(xtask.args(["package", "--binary"]).arg(cairn), root);
    let mut files = packed.output.lines().map(PathBuf::from);
    files
        .find(|file| packed.success && file.extension().is_some_and(|ending| ending == "deb"))
        .ok_or_else(|| format!("no Debian package was built: {}", packed.output.trim()))
}
