//! Random histories of three sites (`docs/internals/sites.md`).
//!
//! ```text
//!   clients, skewed clocks, lost, late and repeated messages, purges, trims, restores, a replaced site
//!     ─> healing ─> the late messages ─> healing ─> checks
//! ```
//!
//! A seed decides everything. `CAIRN_SITES_SEED=N` repeats one history, and prints its events with `--nocapture`.

mod checks;
mod clients;
#[cfg(test)]
mod credential_keys;
mod exchange;
mod history;
#[cfg(test)]
mod null_versions;
mod random;
#[cfg(test)]
mod returns;
#[cfg(test)]
mod revocations;
mod rows;
mod site;
#[cfg(test)]
mod united_buckets;
#[cfg(test)]
mod users;

use std::process::Command;

use cairn_model::planted::{Area, Bug, plant};

const SEED: &str = "CAIRN_SITES_SEED";
/// The bug that a process of this test plants.
const PLANT: &str = "CAIRN_PLANTED_IN_MODEL";
const SHORT_TEST: &str = "random_histories_end_with_equal_sites";

/// Runs histories on all cores, and panics with the seed of one that fails.
fn run(count: u64) {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for first in 0..threads as u64 {
            scope.spawn(move || (first..count).step_by(threads).for_each(run_one));
        }
    });
}

fn run_all_models(seed: u64, is_shown: bool) -> Result<(), String> {
    history::run(seed, is_shown)?;
    // These histories have fewer kinds of events, and reading their documents takes longer.
    if seed.is_multiple_of(5) {
        null_versions::run(seed)?;
        credential_keys::run(seed)?;
        returns::run(seed)?;
        revocations::run(seed)?;
        users::run(seed)?;
        united_buckets::run(seed, is_shown)?;
    }
    Ok(())
}

fn run_one(seed: u64) {
    if let Err(violation) = run_all_models(seed, false) {
        panic!("{SEED}={seed}: {violation}");
    }
}

#[test]
#[ignore = "full check: slow"]
fn random_histories_end_with_equal_sites() {
    if let Ok(seed) = std::env::var(SEED) {
        let outcome = run_all_models(seed.parse().expect("a number"), true);
        return outcome.expect("the history passes");
    }
    let Ok(name) = std::env::var(PLANT) else {
        return run(5_000);
    };
    plant(name.parse().expect("a bug"));
    (0..100_000).for_each(run_one);
}

#[test]
#[ignore = "takes minutes"]
fn a_million_random_histories_end_with_equal_sites() {
    run(1_000_000);
}

/// A process can plant only one bug, so each bug has a process of its own.
#[test]
#[ignore = "long: plants each bug to test the histories themselves; the random histories check the rules"]
fn every_planted_bug_is_found() {
    let is_missed = |bug: &&Bug| {
        let mut histories = Command::new(std::env::current_exe().expect("the test has a path"));
        histories
            .args(["--include-ignored", "--exact", SHORT_TEST])
            .env(PLANT, bug.name());
        let output = histories.output().expect("the test starts");
        let text = String::from_utf8_lossy(&output.stdout);
        let prefix = format!("{SEED}=");
        let found = text
            .lines()
            .find_map(|line| line.strip_prefix(&prefix)?.split_once(": "));
        let Some((seed, violation)) = found else {
            return true;
        };
        println!("{bug}: seed {seed}: {violation}");
        // Without the bug, the same history passes.
        run_one(seed.parse().expect("a number"));
        false
    };
    // The bugs of the exchange are in gateways and the state machine, which the model does not run.
    let bugs = Bug::ALL.iter().filter(|bug| bug.area() == Area::SiteRules);
    assert_eq!(bugs.filter(is_missed).collect::<Vec<_>>(), [] as [&Bug; 0]);
}
