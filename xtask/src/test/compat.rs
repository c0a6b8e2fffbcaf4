//! Runs the compat-suite, which is its own cases and the S3 clients, and compares the results with the stored
//! ones.
//!
//! ```text
//!          with-server ─ compat-suite clients ─► cairn.tsv ─┐
//!    compat-suite clients --peer moto ─► moto.tsv (--long) ─┼─ compat-suite results ─► tally
//!             … --peer garage ─► garage.tsv (--long) ───────┘
//! ```

use std::process::Command;

use super::runner::{Job, JobResult, TestId};
use super::tally::{self, Tally};
use super::{Bench, Length, clients};
use crate::subprocess::{Finished, cargo, run_shown};

/// The jobs of this suite are named after their servers.
const SUITE: &str = "suite/compat";
const CAIRN: &str = "cairn";

/// The clients of the short run. The long run adds the Rust SDKs, and Debian's older aws-cli and boto3.
const SHORT: &str =
    "cases,aws-cli-1,boto3,chromium,curl,minio-js,minio-py,obstore,s3cmd,s3fs,s5cmd,survey";

/// Servers for comparison. Garage takes about 15 minutes to compile.
fn peers(length: Length) -> &'static [&'static str] {
    match length {
        Length::Short => &[],
        Length::Long => &["moto", "garage"],
    }
}

/// Returns a job for each server, which runs the clients against it.
pub(super) fn jobs(bench: &Bench<'_>) -> Vec<Job> {
    let suite = bench.binaries().join("cairn-compat-suite");
    // The suite reads the endpoint and the credentials of the new server from its environment.
    let mut with_server = Command::new(bench.binaries().join("with-server"));
    with_server.arg("--").arg(&suite);
    let mut ours = job(bench, with_server, CAIRN);
    if bench.length == Length::Short {
        ours.command.args(["--only", SHORT]);
    }
    let mut jobs = vec![ours];
    for peer in peers(bench.length) {
        let mut theirs = job(bench, Command::new(&suite), peer);
        theirs.command.args(["--peer", peer]);
        if !bench.strict {
            // A developer without network access has no server for comparison.
            theirs.judge = |finished| Tally {
                skipped: u64::from(!finished.success),
                ..Tally::default()
            };
        }
        jobs.push(theirs);
    }
    jobs
}

fn job(bench: &Bench<'_>, mut command: Command, server: &str) -> Job {
    let sources = bench.repository.root().join("compat-suite/clients");
    command.arg("clients").arg("--tools").arg(bench.clients());
    command.arg("--sources").arg(sources);
    command.arg("--rust-sdks").arg(clients::rust_sdks(bench));
    command.arg("--out").arg(bench.target.join("compat"));
    Job {
        id: TestId::new(SUITE, server),
        command,
        // The cases count when they are compared.
        judge: |finished| Tally::of_exit(finished.success),
    }
}

/// Compares the results of the jobs with the stored ones, and the generated pages with the stored results.
pub(super) fn compare(bench: &Bench<'_>, results: &[JobResult]) -> Tally {
    let finished = evaluate(bench, results, &[]);
    finished
        .as_ref()
        .map(tally::of_last_line)
        .unwrap_or_default()
}

/// Stores the results of the jobs in the repository, and writes the pages. Returns whether that succeeded.
pub(super) fn accept(bench: &Bench<'_>, results: &[JobResult]) -> bool {
    evaluate(bench, results, &["--accept", "yes"]).is_some_and(|finished| finished.success)
}

/// Returns `None` if no job of this suite has results.
fn evaluate(bench: &Bench<'_>, results: &[JobResult], options: &[&str]) -> Option<Finished> {
    let has_results = |job: &&JobResult| job.id.program == SUITE && job.finished.success;
    let mut jobs = results.iter().filter(has_results).peekable();
    jobs.peek()?;
    let root = bench.repository.root();
    let mut command = Command::new(bench.binaries().join("cairn-compat-suite"));
    command.arg("results").arg("--root").arg(root).args(options);
    for server in jobs.map(|job| &job.id.name) {
        let file = bench.target.join(format!("compat/{server}.tsv"));
        command.args(["--fresh", &format!("{server}={}", file.display())]);
    }
    Some(run_shown(&mut command, root))
}

/// The unit tests of the Rust SDKs' runner, which is not part of the workspace.
pub(super) fn sdk_tests(bench: &Bench<'_>) -> Job {
    let manifest = "compat-suite/rust-sdks/Cargo.toml";
    let mut command = cargo();
    command.args(["test", "--quiet", "--locked", "--manifest-path", manifest]);
    command.arg("--target-dir");
    command.arg(bench.target.join("rust-sdks"));
    Job {
        id: TestId::new("suite/rust-sdks", "unit tests"),
        command,
        judge: tally::of_libtest,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_run_in_the_long_run_alone() {
        assert!(peers(Length::Short).is_empty());
        assert_eq!(peers(Length::Long), ["moto", "garage"]);
    }
}
