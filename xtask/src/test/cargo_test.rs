//! The jobs that call `cargo test`. They have the settings of the build before them, so they compile nothing.

use super::runner::{Job, TestId};
use super::tally::{self, Tally};
use super::{Bench, Length};

/// The test command of the README, which runs all tests of [`Length::Basic`].
pub(super) fn workspace(bench: &Bench<'_>) -> Job {
    Job {
        id: TestId::new("suite/cargo-test", "workspace"),
        length: Length::Short,
        command: bench.cargo(&["test", "--quiet", "--no-fail-fast"]),
        // The ignored tests are jobs of their own, and are counted there.
        judge: |finished| Tally {
            skipped: 0,
            ..tally::of_libtest(finished)
        },
    }
}

/// The examples in documentation comments, for a run of selected tests.
pub(super) fn doc_tests(bench: &Bench<'_>) -> Job {
    Job {
        id: TestId::new("suite/doc-tests", "examples"),
        length: Length::Basic,
        command: bench.cargo(&["test", "--doc", "--no-fail-fast"]),
        judge: tally::of_libtest,
    }
}
