//! Installs, lints and tests the client libraries and `cairn cp` against one server. `clients/tests` has the cases.

use super::runner::{Job, TestId};
use super::{Bench, clients, tally};

/// Returns the job, or why it cannot run on this machine.
pub(super) fn job(bench: &Bench<'_>) -> Result<Job, &'static str> {
    let python = bench.clients().join("libraries/bin/python");
    if !python.exists() && !bench.strict {
        return Err("the environment of the libraries is not installed");
    }
    let mut command = clients::installer(bench, bench.binaries().join("with-server"));
    command.arg("--").arg(python);
    command.args(["-m", "pytest", "clients"]);
    Ok(Job {
        id: id(),
        command,
        judge: tally::of_last_line,
    })
}

pub(super) fn id() -> TestId {
    TestId::new("suite/libraries", "pytest")
}
