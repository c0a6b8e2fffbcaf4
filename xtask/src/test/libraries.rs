//! Installs, lints and tests the client libraries and `cairn cp` against one server. `clients/tests` has the cases.

use super::runner::{Job, TestId};
use super::{Bench, Length, clients, tally};

pub(super) fn job(bench: &Bench<'_>) -> Job {
    let python = bench.clients().join("libraries/bin/python");
    let id = TestId::new("suite/libraries", "pytest");
    if !python.exists() && !bench.strict {
        return Job::skipped(
            id,
            Length::Short,
            "the environment of the libraries is not installed",
        );
    }
    let mut command = clients::installer(bench, bench.binaries().join("with-server"));
    command.arg("--").arg(python);
    command.args(["-m", "pytest", "clients"]);
    Job {
        id,
        length: Length::Short,
        command,
        judge: tally::of_last_line,
    }
}
