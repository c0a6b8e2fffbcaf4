//! Which tests a run has, and which targets must be built for them.

use std::collections::BTreeSet;

use super::runner::TestId;

/// How the IDs of the scenarios begin. Their programs take longest to compile.
const SCENARIOS: &str = "cairn-tests/";

/// The smallest test program. Cargo leaves out the features of dev-dependencies unless it builds a test, and would compile
/// most crates again.
pub(super) const ANY_TEST: &str = "--test=clients";

/// The tests of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Selection {
    All,
    /// The tests whose IDs contain one of these texts.
    Matching(BTreeSet<String>),
}

impl Selection {
    pub(super) fn matching<'p>(patterns: impl IntoIterator<Item = &'p str>) -> Self {
        Self::Matching(patterns.into_iter().map(str::to_owned).collect())
    }

    /// The tests that `--only` selects with these patterns, or all tests without a pattern.
    pub(super) fn only(patterns: &[&str]) -> Self {
        if patterns.is_empty() {
            return Self::All;
        }
        Self::matching(patterns.iter().copied())
    }

    pub(super) fn includes(&self, id: &TestId) -> bool {
        match self {
            Self::All => true,
            Self::Matching(patterns) => {
                let id = id.to_string();
                patterns.iter().any(|pattern| id.contains(pattern))
            }
        }
    }

    /// The arguments with which cargo selects the targets. They never select packages, because cargo would then select
    /// other features and compile the dependencies again.
    pub(super) fn targets(&self) -> BTreeSet<String> {
        let narrow: Option<BTreeSet<String>> = match self {
            Self::All => None,
            Self::Matching(patterns) => patterns.iter().map(|text| target(text)).collect(),
        };
        // `--benches` adds the scenarios, which `--tests` leaves out. Cargo ignores `--test` beside `--tests`.
        let all = || {
            ["--tests", "--benches", "--examples"]
                .map(str::to_owned)
                .into()
        };
        let mut targets = narrow.unwrap_or_else(all);
        targets.insert("--bins".to_owned());
        targets
    }
}

/// The only target that a pattern needs, if the pattern begins with a program of scenarios or with a suite.
fn target(pattern: &str) -> Option<String> {
    let program = pattern.split("::").next()?;
    match (program, program.strip_prefix(SCENARIOS)) {
        (_, Some(name @ ("clients" | "cluster" | "process" | "released" | "sim"))) => {
            Some(format!("--test={name}"))
        }
        ("suite/simulation", _) => Some("--test=sim_cluster".to_owned()),
        (hunt, _) if hunt.starts_with("suite/hunt") => Some("--test=sim_cluster".to_owned()),
        (
            "suite/chart" | "suite/compat" | "suite/doc-tests" | "suite/libraries"
            | "suite/rust-sdks",
            _,
        ) => Some(ANY_TEST.to_owned()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_anywhere_in_an_id() {
        let id = TestId::new("cairn-tests/process", "start::a_test");
        for pattern in ["cairn-tests/", "process::start::", "a_test"] {
            assert!(
                Selection::only(&["other", pattern]).includes(&id),
                "{pattern}"
            );
        }
        assert!(!Selection::only(&["cairn/"]).includes(&id));
    }

    #[test]
    fn patterns_that_name_their_programs_build_no_others() {
        let targets =
            |patterns: &[&str]| Vec::from_iter(Selection::only(patterns).targets()).join(" ");
        let named = [
            "cairn-tests/process::start",
            "suite/compat",
            "suite/simulation",
        ];
        assert_eq!(
            targets(&named),
            "--bins --test=clients --test=process --test=sim_cluster"
        );
        let anywhere = ["cairn-tests/process", "a_test"];
        assert_eq!(targets(&anywhere), "--benches --bins --examples --tests");
    }
}
