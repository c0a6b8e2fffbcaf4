//! Runs the tests of all crates with nextest, in three groups. Without nextest, `cargo test` runs them all at once.

use std::num::NonZero;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use super::tally::{self, Tally};
use super::{Bench, Length, skips};
use crate::console;
use crate::stopwatch::Stopwatch;
use crate::subprocess::{on_path, run_filtered, with_niceness};

/// The tests that only compute, or have a simulated clock. They pass however little of a processor they get.
const CRATES: &str = "package(/^cairn-(compression|cutting|data|digest|erasure|explorer|keyspace|objects|placement|policy|s3|sites|state|storage-node|tlog|wire)$/) \
    | binary_id(cairn-journal::journal_durability) | binary_id(cairn-metadata::raft_cluster) | binary_id(cairn-tests::sim)";
/// The tests with a cluster of processes. They mostly wait, but regard a slow process as failed.
const CLUSTERS: &str =
    "binary_id(cairn-tests::cluster) | (binary_id(cairn-tests::released) & test(/^cluster_/))";

/// The tests of one run of nextest.
struct TestGroup<'f> {
    filter: &'f str,
    /// The profile in `.config/nextest.toml` for a short run.
    profile: &'static str,
    threads: usize,
    niceness: u8,
}

/// Runs the tests that have sockets, files or processes, and so real time limits.
pub(super) fn of_servers(bench: &Bench<'_>) -> Tally {
    if !has_nextest() {
        return by_cargo(bench);
    }
    let group = TestGroup {
        filter: &format!("not ({CRATES} | {CLUSTERS})"),
        profile: "default",
        // Many tests wait for disks, processes or timeouts.
        threads: 2 * processors() + 1,
        niceness: 0,
    };
    by_nextest(bench, &group)
}

pub(super) fn of_clusters(bench: &Bench<'_>) -> Tally {
    let group = TestGroup {
        filter: CLUSTERS,
        profile: "clusters",
        threads: processors(),
        niceness: 0,
    };
    by_nextest(bench, &group)
}

pub(super) fn of_crates(bench: &Bench<'_>) -> Tally {
    let group = TestGroup {
        filter: CRATES,
        profile: "crates",
        threads: processors(),
        // They yield to the tests of clusters, and the simulation yields to both.
        niceness: 10,
    };
    by_nextest(bench, &group)
}

/// Prints why tests were skipped, and counts those that only the long run has.
pub(super) fn skipped(bench: &Bench<'_>) -> Tally {
    skips::print(&bench.target);
    if bench.length == Length::Long || !bench.selection.is_complete {
        return Tally::default();
    }
    let repository = bench.repository;
    let reasons = skips::ignored(&repository.files(&repository.paths(), "rs"));
    for reason in &reasons {
        console::say(&format!("skipped without --long: {reason}"));
    }
    Tally {
        skipped: reasons.len() as u64,
        ..Tally::default()
    }
}

fn has_nextest() -> bool {
    on_path("cargo-nextest").is_some()
}

fn by_nextest(bench: &Bench<'_>, group: &TestGroup<'_>) -> Tally {
    let Some(selected) = bench.selection.filter().filter(|_| has_nextest()) else {
        return Tally::default();
    };
    let mut command = bench.command(&["nextest", "run"]);
    // Without this, cargo would also compile the examples.
    command.arg("--tests");
    command.args(["--filterset", &format!("({}) & ({selected})", group.filter)]);
    command.args([
        "--no-fail-fast",
        "--test-threads",
        &group.threads.to_string(),
    ]);
    // Print a line for each test. `Progress` shows only some of them.
    command.args(["--status-level", "pass"]);
    if !bench.selection.is_complete {
        command.arg("--no-tests=pass");
    }
    match bench.length {
        Length::Short => command.args(["--profile", group.profile]),
        Length::Long => command.args(["--profile", "long", "--run-ignored", "all"]),
    };
    let progress = Progress::default();
    let shown = |line: &str| progress.shows(line);
    let mut command = with_niceness(command, group.niceness);
    let finished = run_filtered(&mut command, bench.repository.root(), &shown);
    let slowest = slowest(&finished.output).join("\n");
    console::say(&format!("the slowest tests:\n{slowest}"));
    // nextest counts the tests of the other groups as skipped.
    Tally {
        skipped: 0,
        ..Tally::of_run(tally::nextest(&finished.output), finished.success)
    }
}

/// Number of slow tests that are listed.
const SLOWEST: usize = 20;

/// The lines of the tests that took longest, the slowest first.
fn slowest(output: &str) -> Vec<&str> {
    let seconds = |line: &str| {
        let (_, rest) = line.split_once('[')?;
        let (time, _) = rest.split_once("s]")?;
        time.trim().parse::<f64>().ok()
    };
    let lines = output.lines().map(str::trim_start);
    let lines = lines.filter(|line| line.starts_with("PASS [") || line.starts_with("FAIL ["));
    let mut timed: Vec<(f64, &str)> = lines
        .filter_map(|line| Some((seconds(line)?, line)))
        .collect();
    timed.sort_by(|one, other| other.0.total_cmp(&one.0));
    timed.dedup_by(|one, other| one.1 == other.1);
    timed
        .into_iter()
        .take(SLOWEST)
        .map(|(_, line)| line)
        .collect()
}

fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, NonZero::get)
}

/// Selects the lines to show: all lines except those of passed tests, and one line of a passed test every 20
/// seconds to show the progress.
#[derive(Default)]
struct Progress {
    last: Mutex<Option<Stopwatch>>,
}

impl Progress {
    const PAUSE: Duration = Duration::from_secs(20);

    fn shows(&self, line: &str) -> bool {
        if !line.trim_start().starts_with("PASS [") {
            return true;
        }
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = last
            .as_ref()
            .is_none_or(|last| last.elapsed() >= Self::PAUSE);
        if is_due {
            *last = Some(Stopwatch::start());
        }
        is_due
    }
}

fn by_cargo(bench: &Bench<'_>) -> Tally {
    if !bench.selection.is_complete {
        console::say("cargo-nextest is not installed, so the tests of all crates run");
    }
    let mut arguments = vec!["--tests", "--no-fail-fast", "--"];
    if bench.length == Length::Long {
        arguments.push("--include-ignored");
    }
    let finished = bench.cargo(&["test"], &arguments);
    Tally {
        skipped: 0,
        ..Tally::of_run(tally::libtest(&finished.output), finished.success)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passed_tests_share_a_line_and_failures_are_listed() {
        let progress = Progress::default();
        let shown = [
            "PASS [ 0.1s] (1/3) a",
            "PASS [ 0.1s] (2/3) b",
            "FAIL [ 0.1s] (3/3) c",
        ]
        .map(|line| progress.shows(&format!("        {line}")));
        assert_eq!(shown, [true, false, true]);
    }

    #[test]
    fn the_slowest_tests_come_first() {
        let output = "    PASS [   0.100s] (1/3) a\n    FAIL [  12.5s] (2/3) b\nb failed\n    PASS [   3.000s] (3/3) c\n";
        let found = slowest(output);
        let names: Vec<_> = found
            .iter()
            .filter_map(|line| line.chars().last())
            .collect();
        assert_eq!(names, ['b', 'c', 'a']);
    }
}
