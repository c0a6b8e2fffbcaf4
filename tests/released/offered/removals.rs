//! Reads the names that the changelog removes, and decides which missing lines of a list they explain.
//!
//! A removal is a list item in the required actions of the next release. It begins with the names, says that they are
//! removed, and gives the upgrade step. A name that is only mentioned does not count.
//!
//! ```text
//! - `cairn site options --ordered` is removed. Drop the option from scripts.
//! - `GET /v1/old`, `CAIRN_OLD` and `cairn_old_total` are removed. Use ...
//! ```
//!
//! An option or an argument is named with its whole command. The name of a command covers all that is below it.

use std::collections::BTreeSet;

use super::lists::{ReleaseList, last_release};

const CHANGELOG: &str = include_str!("../../../CHANGELOG.md");

/// The names that may be missing.
pub(super) struct Removals<'a>(BTreeSet<&'a str>);

impl<'a> Removals<'a> {
    pub(super) fn since_last_release() -> Self {
        Self::since(&last_release().version, CHANGELOG)
    }

    fn since(version: &str, changelog: &'a str) -> Self {
        let parts = changelog.split_once(&format!("\n## {version}\n"));
        let (unreleased, _) = parts.expect("the changelog has a section of the last release");
        let parts = unreleased.split_once("\n### Required actions\n");
        let actions = parts.and_then(|(_, rest)| rest.split("\n#").next());
        let items = actions.unwrap_or_default().split("\n- ").skip(1);
        let items = items.filter_map(|item| item.split("\n\n").next());
        Self(items.filter_map(removed_names).flatten().collect())
    }

    /// Whether the changelog names a line itself.
    pub(super) fn names(&self, list: ReleaseList, line: &str) -> bool {
        let has = |name: &str| self.0.contains(name);
        match list {
            ReleaseList::Commands => {
                let last = line.rsplit(' ').next().unwrap_or(line);
                let is_variable = last.starts_with(|first: char| first.is_ascii_uppercase());
                has(&format!("cairn {line}")) || (is_variable && has(last))
            }
            ReleaseList::Variables | ReleaseList::Routes => has(line),
            ReleaseList::Metrics => line.split(' ').next().is_some_and(has),
        }
    }

    /// Returns those of the missing lines that have no upgrade step.
    pub(super) fn unexplained<'m>(&self, list: ReleaseList, missing: &[&'m str]) -> Vec<&'m str> {
        let covers = |removed: &str, line: &str| {
            let rest = line.strip_prefix(removed);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
                && self.names(list, removed)
        };
        let is_explained = |line: &str| missing.iter().any(|removed| covers(removed, line));
        let lines = missing.iter().copied();
        lines.filter(|line| !is_explained(line)).collect()
    }
}

/// Returns the names at the start of a list item, if it removes them and has a step.
fn removed_names(item: &str) -> Option<Vec<&str>> {
    let (mut names, mut rest) = (Vec::new(), item);
    loop {
        let (name, after) = rest.strip_prefix('`')?.split_once('`')?;
        names.push(name);
        let words = after.split('`').next().unwrap_or(after);
        match Vec::from_iter(words.split_whitespace()).as_slice() {
            ["," | "and"] => rest = after.strip_prefix(words)?,
            ["is" | "are", "removed.", _step, ..] => return Some(names),
            _ => return None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ReleaseList::{Commands, Metrics, Routes, Variables};

    const ORDERED: &str = "site options --ordered";
    const STEP: &str = "- `cairn site options --ordered` is removed. Drop it.";

    fn changelog(actions: &str) -> String {
        format!("# Log\n\n## 2.0.0 (unreleased)\n\n### Required actions\n\n{actions}\n\n## 1.0.0\n")
    }

    fn passes(actions: &str, list: ReleaseList, missing: &[&str]) -> bool {
        let changelog = changelog(actions);
        let removals = Removals::since("1.0.0", &changelog);
        removals.unexplained(list, missing).is_empty()
    }

    #[test]
    fn a_name_with_an_upgrade_step_may_be_missing() {
        assert!(passes(STEP, Commands, &[ORDERED]));
        let several = "Before:\n\n- Stop.\n- `GET /v1/old`, `CAIRN_OLD` and\n  `cairn_old` are\n  removed. Use `new`.";
        assert!(passes(several, Routes, &["GET /v1/old"]));
        assert!(passes(several, Variables, &["CAIRN_OLD"]));
        assert!(passes(several, Commands, &["cp CAIRN_OLD"]));
        assert!(passes(several, Metrics, &["cairn_old gauge"]));
        assert!(!passes(several, Routes, &["PUT /v1/old"]));
        assert!(!passes(several, Routes, &["GET /v1/old/{name}"]));
        assert!(!passes(several, Variables, &["CAIRN_OLD_FILE"]));
        assert!(!passes(several, Metrics, &["cairn_old_total counter"]));
    }

    #[test]
    fn a_command_covers_its_options_only_if_it_is_missing_itself() {
        let step = "- `cairn site` is removed. Use another command.";
        assert!(passes(step, Commands, &["site", "site options", ORDERED]));
        assert!(!passes(step, Commands, &[ORDERED]));
        assert!(!passes(step, Commands, &["site", "sites"]));
    }

    #[test]
    fn a_mention_is_no_upgrade_step() {
        for actions in [
            "",
            "- `--ordered` is removed. Drop it.",
            "- `cairn site share --ordered` is removed. Drop it.",
            "- `cairn site options --ordered-by` is removed. Drop it.",
            "- cairn site options --ordered is removed. Drop it.",
            "- Run `cairn site options --ordered` once.",
            "- `cairn site options --ordered` is faster. Try it.",
            "- `cairn old` is removed. Use `cairn site options --ordered`.",
            "- `cairn site options --ordered` is removed.\n- Stop the store.",
            "- `cairn site options --ordered` is removed.\n\nAfter the upgrade:",
        ] {
            assert!(!passes(actions, Commands, &[ORDERED]), "{actions}");
        }
    }

    #[test]
    fn only_the_required_actions_of_the_next_release_count() {
        let elsewhere = format!("Nothing.\n\n### Fixes\n\n{STEP}");
        assert!(!passes(&elsewhere, Commands, &[ORDERED]));
        let released = changelog("") + "\n### Required actions\n\n" + STEP;
        assert!(!Removals::since("1.0.0", &released).names(Commands, ORDERED));
    }
}
