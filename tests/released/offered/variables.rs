//! Asks the program which variables it knows.
//!
//! The program answers a mistyped variable with the name of the right one, also if no help text shows that. What a variable
//! does is checked by the tests of its feature.

use std::collections::BTreeSet;
use std::process::Command;

use cairn_tests::binary;
use cairn_tests::tools::{must_run, must_run_and_say};

const PREFIX: &str = "CAIRN_";
/// The log leaves out warnings that follow too many of their kind.
const WARNINGS_AT_ONCE: usize = 50;

/// Returns the variables that the program proposes when each of `names` is mistyped.
pub(super) fn known_among(names: &[String]) -> BTreeSet<String> {
    names.chunks(WARNINGS_AT_ONCE).flat_map(proposals).collect()
}

fn proposals(names: &[String]) -> Vec<String> {
    let mut command = Command::new(binary::cairn());
    command.args(["completions", "bash"]).env_clear();
    command.envs(names.iter().map(|name| (format!("{name}X"), "1")));
    let said = must_run_and_say(&mut command);
    let proposed = said
        .lines()
        .filter_map(|line| line.split_once("has no effect: the variable is "));
    proposed.map(|(_, name)| name.trim().to_owned()).collect()
}

/// Returns all variables that the program knows.
pub(super) fn all() -> BTreeSet<String> {
    let mut grep = Command::new("grep");
    grep.args(["--text", "--only-matching", "--extended-regexp"]);
    let found = must_run(grep.arg(format!("{PREFIX}[A-Z0-9_]+")).arg(binary::cairn()));
    // Nothing marks the end of a string in the program, so a name can end after any letter.
    let mut candidates = BTreeSet::new();
    for rest in found.lines().flat_map(|line| line.split(PREFIX)) {
        let beginnings = (1..=rest.len()).filter_map(|length| rest.get(..length));
        candidates.extend(beginnings.map(|beginning| format!("{PREFIX}{beginning}")));
    }
    known_among(&Vec::from_iter(candidates))
}
