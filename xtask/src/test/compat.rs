//! Runs the compat-suite, which is its own cases and the S3 clients, and compares the results with the stored
//! ones.
//!
//! ```text
//!          with-server ─ compat-suite clients ─► cairn.tsv ─┐
//!    compat-suite clients --peer moto ─► moto.tsv (--long) ─┼─ compat-suite results ─► tally
//!             … --peer garage ─► garage.tsv (--long) ───────┘
//! ```

use std::process::Command;

use super::tally::{self, Tally};
use super::{Bench, Length, clients};
use crate::subprocess::{cargo, run_shown};

/// The clients of the short run. The long run adds the Rust SDKs, and Debian's older aws-cli and boto3.
const SHORT: &str =
    "cases,aws-cli-1,boto3,chromium,curl,minio-js,minio-py,obstore,s3cmd,s3fs,s5cmd,survey";

pub(super) fn run(bench: &Bench<'_>) -> Tally {
    if !bench.selection.compat_suite {
        return Tally::default();
    }
    let tally = compared(bench, "no");
    tally + sdk_tests(bench)
}

/// Runs all clients and stores their results in the repository.
pub(super) fn accept(bench: &Bench<'_>) -> Tally {
    compared(bench, "yes")
}

/// Servers for comparison. Garage takes about 15 minutes to compile.
fn peers(length: Length) -> &'static [&'static str] {
    match length {
        Length::Short => &[],
        Length::Long => &["moto", "garage"],
    }
}

fn compared(bench: &Bench<'_>, accept: &str) -> Tally {
    let root = bench.repository.root();
    let suite = bench.binaries().join("cairn-compat-suite");
    let mut results = Command::new(&suite);
    results.arg("results").arg("--root").arg(root);
    results.args(["--accept", accept].into_iter().filter(|_| accept == "yes"));
    // The suite reads the endpoint and the credentials of the new server from its environment.
    let mut with_server = Command::new(bench.binaries().join("with-server"));
    with_server.arg("--").arg(&suite);
    with_server.env("CAIRN_BIN", bench.binaries().join("cairn"));
    let selection: &[&str] = match bench.length {
        Length::Short => &["--only", SHORT],
        Length::Long => &[],
    };
    let ours = driven(bench, with_server, "cairn", selection);
    let mut missing = Tally::of_exit(ours.is_some());
    let mut fresh = vec![ours];
    for peer in peers(bench.length) {
        let theirs = driven(bench, Command::new(&suite), peer, &["--peer", peer]);
        // A developer without network access has no server for comparison.
        missing = missing + Tally::of_exit(theirs.is_some() || !bench.strict);
        fresh.push(theirs);
    }
    for found in fresh.into_iter().flatten() {
        results.arg("--fresh").arg(found);
    }
    let finished = run_shown(&mut results, root);
    Tally::of_run(tally::plain(&finished.output), finished.success) + missing
}

/// Runs the clients against one server. Returns `subject=file` with the file of the results.
fn driven(bench: &Bench<'_>, mut suite: Command, subject: &str, more: &[&str]) -> Option<String> {
    let root = bench.repository.root();
    let out = bench.target.join("compat");
    let file = out.join(format!("{subject}.tsv"));
    let _ = std::fs::create_dir_all(&out);
    let _ = std::fs::remove_file(&file);
    suite.arg("clients").arg("--tools").arg(bench.clients());
    suite
        .arg("--sources")
        .arg(root.join("compat-suite/clients"));
    suite.arg("--rust-sdks").arg(clients::rust_sdks(bench));
    suite.arg("--out").arg(&out).args(more);
    let ran = run_shown(&mut suite, root).success;
    ran.then(|| format!("{subject}={}", file.display()))
}

/// Runs the unit tests of the Rust SDKs' runner, which is not part of the workspace.
fn sdk_tests(bench: &Bench<'_>) -> Tally {
    if !clients::rust_sdks(bench).exists() {
        return Tally::default();
    }
    let target = bench.target.join("rust-sdks");
    let target = target.to_string_lossy();
    let manifest = "compat-suite/rust-sdks/Cargo.toml";
    let mut test = cargo();
    test.args(["test", "--quiet", "--locked", "--manifest-path", manifest]);
    test.args(["--target-dir", &target]);
    let finished = run_shown(&mut test, bench.repository.root());
    Tally::of_run(tally::libtest(&finished.output), finished.success)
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
