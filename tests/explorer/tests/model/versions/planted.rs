//! Plants the bugs of versions, locks and the change log. The random histories must find each of them.

use std::process::Command;

use cairn_model::planted::{Bug, plant};

/// The bug that a process of this test plants.
const PLANT: &str = "CAIRN_PLANTED_IN_MODEL";
const HISTORIES: &str = "versions::random::random_histories_are_those_of_the_model";

/// Plants the bug that the environment names, if there is one.
pub(super) fn from_environment() {
    if let Ok(name) = std::env::var(PLANT) {
        plant(name.parse().unwrap());
    }
}

/// The number of histories. With a planted bug, the first one that finds it is the last one.
pub(super) fn histories() -> u32 {
    match std::env::var_os(PLANT) {
        Some(_) => 1_000,
        None => 96,
    }
}

/// A process can plant only one bug, so each bug has a process of its own.
#[test]
#[ignore = "long: plants each bug to test the histories themselves; the random histories check the rules"]
fn every_planted_bug_is_found() {
    let bugs = [
        Bug::OverwriteLosesVersion,
        Bug::BypassIgnoresHolds,
        Bug::RetentionEndsInClockJump,
        Bug::DeletionNotLogged,
        Bug::ChangeAtOldPosition,
        Bug::SharedAnnotationsChanged,
        Bug::ClockFalls,
        Bug::ClockCounterOverflows,
        Bug::PastBorderOffByOne,
    ];
    for bug in bugs {
        let mut histories = Command::new(std::env::current_exe().unwrap());
        histories
            .args(["--exact", HISTORIES])
            .env(PLANT, bug.name());
        // The same histories in every run, and no search for the shortest one that fails.
        histories.envs([
            ("PROPTEST_RNG_SEED", "1"),
            ("PROPTEST_MAX_SHRINK_ITERS", "0"),
        ]);
        let output = histories.output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        let is_found = !output.status.success() && text.contains("0 passed; 1 failed");
        assert!(is_found, "the histories do not find {bug}: {text}");
    }
}
