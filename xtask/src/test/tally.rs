//! Counts of test results, and parsers for the summaries of test runners.

use std::fmt;
use std::iter::Sum;
use std::ops::Add;

use crate::subprocess::Finished;

/// Numbers of passed, failed and skipped tests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    pub(crate) passed: u64,
    pub(crate) failed: u64,
    pub(crate) skipped: u64,
}

impl Add for Tally {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            passed: self.passed + other.passed,
            failed: self.failed + other.failed,
            skipped: self.skipped + other.skipped,
        }
    }
}

impl Sum for Tally {
    fn sum<I: Iterator<Item = Self>>(tallies: I) -> Self {
        tallies.fold(Self::default(), Self::add)
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            passed,
            failed,
            skipped,
        } = self;
        write!(out, "{passed} passed, {failed} failed, {skipped} skipped")
    }
}

impl Tally {
    /// Whether at least one test passed and none failed.
    pub(crate) fn is_green(&self) -> bool {
        self.failed == 0 && self.passed > 0
    }

    /// The tally of a step without tests: empty, or one failure.
    pub(crate) fn of_exit(success: bool) -> Self {
        Self {
            failed: u64::from(!success),
            ..Self::default()
        }
    }

    /// Combines a runner's counts with its exit code. It counts one failure if the runner failed without a
    /// failed test, or printed no counts.
    fn of_run(counts: Option<Self>, success: bool) -> Self {
        match counts {
            Some(counts) if success || counts.failed > 0 => counts,
            counts => counts.unwrap_or_default() + Self::of_exit(false),
        }
    }

    /// The tally of one test.
    pub(crate) fn of_test(has_passed: bool) -> Self {
        Self {
            passed: u64::from(has_passed),
            ..Self::of_exit(has_passed)
        }
    }

    /// The tally of one skipped test.
    pub(crate) fn of_skip() -> Self {
        Self {
            skipped: 1,
            ..Self::default()
        }
    }

    /// The result in one word.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self { failed: 1.., .. } => "failed",
            Self {
                passed: 0,
                skipped: 1..,
                ..
            } => "skipped",
            _ => "passed",
        }
    }
}

/// Counts the tests of a run of `cargo test`.
pub(crate) fn of_libtest(finished: &Finished) -> Tally {
    Tally::of_run(libtest(&finished.output), finished.success)
}

/// Counts the tests of a runner whose last line is in the format of [`Tally`].
pub(crate) fn of_last_line(finished: &Finished) -> Tally {
    Tally::of_run(plain(&finished.output), finished.success)
}

/// Sums the `test result:` lines of libtest, which runs unit, integration and documentation tests.
pub(crate) fn libtest(output: &str) -> Option<Tally> {
    let lines = output
        .lines()
        .filter_map(|line| line.trim_start().strip_prefix("test result: "));
    sum(lines
        .filter_map(|line| line.split_once(". "))
        .map(|(_, counts)| Tally {
            passed: number_before(counts, "passed"),
            failed: number_before(counts, "failed"),
            skipped: number_before(counts, "ignored"),
        }))
}

/// Parses the last line in the format of [`Tally`]: `1 passed, 2 failed, 3 skipped`.
fn plain(output: &str) -> Option<Tally> {
    let line = output.lines().last()?;
    let tally = Tally {
        passed: number_before(line, "passed"),
        failed: number_before(line, "failed"),
        skipped: number_before(line, "skipped"),
    };
    (tally.to_string() == line).then_some(tally)
}

fn sum(tallies: impl Iterator<Item = Tally>) -> Option<Tally> {
    tallies.reduce(Tally::add)
}

/// Returns the number before `word` in a list such as `8 passed; 2 failed`.
fn number_before(counts: &str, word: &str) -> u64 {
    let mut parts = counts.split([',', ';']);
    let number = parts.find_map(|part| part.strip_suffix(word)?.trim().parse().ok());
    number.unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tally(passed: u64, failed: u64, skipped: u64) -> Tally {
        Tally {
            passed,
            failed,
            skipped,
        }
    }

    #[test]
    fn reads_and_sums_libtest() {
        let two = "test result: ok. 5 passed; 0 failed; 1 ignored; 0 measured; 2 filtered out; \
                   finished in 0.06s\nnoise\ntest result: FAILED. 1 passed; 2 failed; 0 ignored; \
                   0 measured; 0 filtered out; finished in 0.06s";
        assert_eq!(libtest(two), Some(tally(6, 2, 1)));
        assert_eq!(libtest("running 0 tests"), None);
    }

    #[test]
    fn reads_a_tally_as_it_is_written() {
        let written = tally(3, 2, 1).to_string();
        assert_eq!(plain(&format!("noise\n{written}\n")), Some(tally(3, 2, 1)));
        assert_eq!(plain(&format!("{written}\nnoise")), None);
        assert_eq!(plain("cannot connect"), None);
        assert_eq!(plain(""), None);
    }

    #[test]
    fn a_runner_cannot_fail_in_silence() {
        assert_eq!(Tally::of_run(None, true), tally(0, 1, 0));
        assert_eq!(Tally::of_run(None, false), tally(0, 1, 0));
        assert_eq!(Tally::of_run(Some(tally(3, 0, 0)), false), tally(3, 1, 0));
        assert_eq!(Tally::of_run(Some(tally(3, 2, 0)), false), tally(3, 2, 0));
        assert_eq!(Tally::of_run(Some(tally(3, 0, 1)), true), tally(3, 0, 1));
    }

    #[test]
    fn green_needs_a_passed_test_and_no_failure() {
        assert!(tally(1, 0, 0).is_green());
        assert!(!tally(0, 0, 4).is_green());
        assert!(!tally(9, 1, 0).is_green());
    }

    #[test]
    fn a_tally_is_written_as_a_line_or_a_word() {
        assert_eq!(tally(5, 1, 2).to_string(), "5 passed, 1 failed, 2 skipped");
        let words = [tally(5, 1, 2), tally(5, 0, 2), tally(0, 0, 1)].map(Tally::word);
        assert_eq!(words, ["failed", "passed", "skipped"]);
    }
}
