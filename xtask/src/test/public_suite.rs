//! Runs the public S3 test suite (ceph/s3-tests) with `--long`. It is not part of this repository: the stage
//! is skipped with a message if its runner or its clone is missing.
//!
//! ```text
//! with-server ─ s3tests-run ─► results.tsv ─ cairn-compat-suite report ─► target/public-suite/report.md
//!                                                  │
//!                            a failure with a reason in compat-suite/reasons.toml counts as skipped;
//!                            a failure without a reason, or a reason without a failure, counts as failed
//! ```

use std::path::Path;
use std::process::Command;

use super::tally::Tally;
use super::{Bench, Build, path_in};
use crate::console;
use crate::subprocess::run_shown;

/// Names of the runner and of its settings, in the folder that `CAIRN_CONFORMANCE` names.
const RUNNER: &str = "s3tests-run";
const BOOTSTRAP: &str = "bootstrap.toml";

pub(super) fn run(bench: &Bench<'_>) -> Tally {
    let clone = path_in("S3TESTS_REPO").or_else(|| path_in("S3TESTS_DIR"));
    let why = match path_in("CAIRN_CONFORMANCE") {
        None => format!("CAIRN_CONFORMANCE names no folder with {RUNNER}"),
        Some(folder) => match missing(&folder, clone.as_deref()) {
            Some(why) => why,
            None if Build::binaries(bench) => return suite(bench, &folder),
            None => return Tally::of_exit(false),
        },
    };
    console::say(&format!("skipped: public suite: {why}"));
    Tally::of_skip()
}

/// Returns why the suite cannot run here.
fn missing(folder: &Path, clone: Option<&Path>) -> Option<String> {
    if !folder.join(RUNNER).is_file() {
        let folder = folder.display();
        return Some(format!(
            "no {RUNNER} in {folder}; CAIRN_CONFORMANCE can name another folder"
        ));
    }
    let clone = clone.filter(|clone| clone.exists());
    clone
        .is_none()
        .then(|| "neither S3TESTS_REPO nor S3TESTS_DIR names a clone of ceph/s3-tests".to_owned())
}

fn suite(bench: &Bench<'_>, folder: &Path) -> Tally {
    let out = bench.target.join("public-suite");
    let results = out.join("results.tsv");
    let _ = std::fs::remove_file(&results);
    let mut command = Command::new(bench.binaries().join("with-server"));
    command.arg("--bootstrap").arg(folder.join(BOOTSTRAP));
    command.arg("--").arg(folder.join(RUNNER));
    command.args(["--endpoint", "{address}", "--select", "open", "--out"]);
    command.arg(&out).env("CAIRN_BIN", bench.cairn());
    // The exit code is 0 only if every test passed. The reasons decide instead.
    run_shown(&mut command, bench.repository.root());
    let Some(counts) = std::fs::read_to_string(&results)
        .ok()
        .and_then(|text| score(&text))
    else {
        console::say("public suite: there is no results file");
        return Tally::of_exit(false);
    };
    let mut command = Command::new(bench.binaries().join("cairn-compat-suite"));
    command
        .arg("report")
        .args(["--reasons", "compat-suite/reasons.toml"]);
    command
        .arg("--run")
        .arg(format!("http={}", results.display()));
    let list = folder.join("s3tests/core.txt");
    command
        .arg("--list")
        .arg(format!("core={}", list.display()));
    command
        .arg("--revision")
        .arg(folder.join("s3tests/REVISION"));
    command.arg("--out").arg(out.join("report.md"));
    let report = run_shown(&mut command, bench.repository.root());
    judged(counts, report.success, &report.output)
}

/// (passed, not passed) in a `results.tsv`.
fn score(results: &str) -> Option<(u64, u64)> {
    let outcomes = results
        .lines()
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| line.split('\t').nth(3));
    let counts = outcomes.fold((0, 0), |(passed, not), outcome| match outcome {
        "pass" => (passed + 1, not),
        _ => (passed, not + 1),
    });
    (counts != (0, 0)).then_some(counts)
}

/// The report prints one line for each failure without a reason. These count as failed.
fn judged((passed, not): (u64, u64), explained: bool, output: &str) -> Tally {
    let complaints = output.lines().filter(|line| !line.is_empty()).count() as u64;
    let failed = if explained { 0 } else { complaints.max(1) };
    Tally {
        passed,
        failed,
        skipped: not.saturating_sub(failed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn says_what_is_missing() {
        let folder = std::env::temp_dir().join(format!("conformance-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        let why = missing(&folder, Some(&folder)).unwrap();
        assert!(why.starts_with("no s3tests-run in "), "{why}");
        std::fs::write(folder.join(RUNNER), "").unwrap();
        let why = missing(&folder, None).unwrap();
        assert!(why.contains("S3TESTS_REPO"), "{why}");
        assert!(missing(&folder, Some(Path::new("/no/such/clone"))).is_some());
        assert_eq!(missing(&folder, Some(&folder)), None);
        std::fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn counts_results() {
        let text = "#name\ta\ts\tpass\na\tx\topen\tpass\t1\nb\tx\topen\tfail\t1\nc\tx\topen\tskip\n\
                    # passed 1 of 3\n";
        assert_eq!(score(text), Some((1, 2)));
        assert_eq!(score("# nothing\n"), None);
    }

    #[test]
    fn explained_failures_are_skipped_and_others_fail() {
        let tally = |passed, failed, skipped| Tally {
            passed,
            failed,
            skipped,
        };
        assert_eq!(judged((5, 3), true, ""), tally(5, 0, 3));
        let complaints = "a fails over http without a reason\nb has a reason and does not fail\n";
        assert_eq!(judged((5, 3), false, complaints), tally(5, 2, 1));
        assert_eq!(judged((5, 0), false, ""), tally(5, 1, 0));
    }
}
