//! Runs the compat-suite, which is its own cases and the S3 clients, and compares the results with the stored
//! ones.
//!
//! ```text
//!          with-server ─ compat-suite clients ─► cairn.tsv ─┐
//!    compat-suite clients --peer moto ─► moto.tsv (--long) ─┼─ compat-suite results ─► tally
//!             … --peer garage ─► garage.tsv (--long) ───────┘
//! ```
//!
//! Only the clients that have run are compared. The pages are written from the stored results, so every run checks them.

use std::path::PathBuf;
use std::process::Command;

use super::runner::{Job, JobResult, TestId};
use super::tally::{self, Tally};
use super::{Bench, Length, clients};
use crate::subprocess::{Finished, cargo, run_shown};

const SUITE: &str = "suite/compat";
/// The clients of the short run. `cases` are the suite's own, and `survey` sends each operation once.
const MAIN_CLIENTS: &str = "cases,aws-cli-1,boto3,curl,s3fs,survey";
/// The servers for comparison. Their jobs have their names, and all other jobs run against Cairn.
const PEERS: [&str; 2] = ["moto", "garage"];

/// Returns the jobs that run clients against a server.
pub(super) fn jobs(bench: &Bench<'_>) -> Vec<Job> {
    let mut short = job(bench, "main-clients", Length::Short);
    short.command.args(["--only", MAIN_CLIENTS]);
    let mut jobs = vec![short, job(bench, "all-clients", Length::Long)];
    for peer in PEERS {
        let mut job = job(bench, peer, Length::Long);
        job.command.args(["--peer", peer]);
        // A developer without network access has no server for comparison.
        if !bench.strict && !bench.clients().join(peer).join("installed").exists() {
            job = Job::skipped(job.id, Length::Long, "the server is not installed");
        }
        jobs.push(job);
    }
    jobs
}

fn job(bench: &Bench<'_>, name: &str, length: Length) -> Job {
    let suite = bench.binaries().join("cairn-compat-suite");
    let mut command = Command::new(&suite);
    if !PEERS.contains(&name) {
        // The suite reads the endpoint and the credentials of the new server from its environment.
        command = Command::new(bench.binaries().join("with-server"));
        command.arg("--").arg(&suite);
    }
    let sources = bench.repository.root().join("compat-suite/clients");
    command.arg("clients").arg("--tools").arg(bench.clients());
    command.arg("--sources").arg(sources);
    command.arg("--rust-sdks").arg(clients::rust_sdks(bench));
    command.arg("--out").arg(output_folder(bench, name));
    Job {
        id: TestId::new(SUITE, name),
        length,
        command,
        // The cases count when they are compared.
        judge: |finished| Tally::of_exit(finished.success),
    }
}

fn output_folder(bench: &Bench<'_>, job: &str) -> PathBuf {
    bench.target.join("compat").join(job)
}

/// Compares the results of the jobs with the stored ones, and the generated pages with the stored results.
pub(super) fn compare(bench: &Bench<'_>, results: &[JobResult]) -> Tally {
    let Some(finished) = evaluate(bench, results, &[]) else {
        return Tally::default();
    };
    // The cases of another server do not count, but a run without a passed test fails.
    let peers = results
        .iter()
        .filter(|job| has_results(job) && PEERS.contains(&job.id.name.as_str()));
    tally::of_last_line(&finished) + peers.map(|_| Tally::of_test(finished.success)).sum()
}

fn has_results(job: &JobResult) -> bool {
    job.id.program == SUITE && job.tally == Tally::default()
}

/// Stores the results of the jobs in the repository, and writes the pages. Returns whether that succeeded.
pub(super) fn accept(bench: &Bench<'_>, results: &[JobResult]) -> bool {
    evaluate(bench, results, &["--accept", "yes"]).is_some_and(|finished| finished.success)
}

/// Returns `None` if no job of this suite has results.
fn evaluate(bench: &Bench<'_>, results: &[JobResult], options: &[&str]) -> Option<Finished> {
    let mut jobs = results.iter().filter(|job| has_results(job)).peekable();
    jobs.peek()?;
    let root = bench.repository.root();
    let mut command = Command::new(bench.binaries().join("cairn-compat-suite"));
    command.arg("results").arg("--root").arg(root).args(options);
    for name in jobs.map(|job| job.id.name.as_str()) {
        let server = if PEERS.contains(&name) { name } else { "cairn" };
        let file = output_folder(bench, name).join(format!("{server}.tsv"));
        command.args(["--fresh", &format!("{server}={}", file.display())]);
    }
    Some(run_shown(&mut command, root))
}

/// The unit tests of the Rust SDKs' runner, which is not part of the workspace.
pub(super) fn sdk_tests(bench: &Bench<'_>) -> Job {
    let id = TestId::new("suite/rust-sdks", "unit-tests");
    if !clients::rust_sdks(bench).exists() {
        return Job::skipped(id, Length::Long, "the Rust SDKs are not compiled");
    }
    let manifest = "compat-suite/rust-sdks/Cargo.toml";
    let mut command = cargo();
    command.args(["test", "--quiet", "--locked", "--manifest-path", manifest]);
    command.arg("--target-dir");
    command.arg(bench.target.join("rust-sdks"));
    Job {
        id,
        length: Length::Long,
        command,
        judge: tally::of_libtest,
    }
}
