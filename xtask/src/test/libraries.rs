//! Installs, lints and tests the client libraries and `cairn cp`. `clients/tests` has the cases.

use super::runner::{Job, TestId};
use super::{Bench, Length, clients, tally};

/// The markers of pytest that divide the cases. Each case has exactly one of them.
const SUBJECTS: [&str; 5] = ["api", "commands", "python", "js", "go"];

/// Returns a job for each subject, with a server of its own.
pub(super) fn jobs(bench: &Bench<'_>) -> [Job; SUBJECTS.len()] {
    SUBJECTS.map(|subject| job(bench, subject))
}

fn job(bench: &Bench<'_>, subject: &str) -> Job {
    let python = bench.clients().join("libraries/bin/python");
    let id = TestId::new("suite/libraries", subject);
    if !python.exists() && !bench.strict {
        return Job::skipped(
            id,
            Length::Short,
            "the environment of the libraries is not installed",
        );
    }
    let mut command = clients::installer(bench, bench.binaries().join("with-server"));
    command.arg("--").arg(python);
    command.args(["-m", "pytest", "clients", "-m", subject]);
    Job {
        id,
        length: Length::Short,
        command,
        judge: tally::of_last_line,
    }
}
