//! Builds and starts the program `chaos` of the tests crate, which runs real clusters through faults.

use std::process::Command;

use super::tally::Tally;
use super::{Bench, Build, Length, clients};
use crate::console;
use crate::repository::Repository;
use crate::subprocess::{run_quiet, run_shown};

/// A seed takes about a quarter of an hour, most of it waiting.
const LONG_RUN: [&str; 7] = ["--seed", "1", "--seeds", "4", "--jobs", "2", "--keep-going"];

/// Runs `cargo xtask chaos`, whose options are those of the program.
pub(crate) fn run_chaos(repository: &Repository, words: &[&str]) -> bool {
    Bench::new(repository, Length::Long).is_some_and(|bench| passes(&bench, words))
}

/// Runs the part of the long run.
pub(super) fn run(bench: &Bench<'_>) -> Tally {
    let user = run_quiet(Command::new("id").arg("-u"), bench.repository.root());
    if user.output.trim() != "0" {
        console::say("skipped: chaos: network namespaces and loop devices need root");
        return Tally::of_skip();
    }
    if let Err(why) = clients::from_apt(bench) {
        console::say(&format!("chaos: {why}"));
    }
    Tally::of_test(passes(bench, &LONG_RUN))
}

fn passes(bench: &Bench<'_>, words: &[&str]) -> bool {
    let mut command = Command::new(bench.binaries().join("chaos"));
    command.args(words).env("CAIRN_BIN", bench.cairn());
    Build::binaries(bench) && run_shown(&mut command, bench.repository.root()).success
}
