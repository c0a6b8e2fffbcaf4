//! Installs, lints and tests the client libraries and `cairn cp` against one server. `clients/tests` has the cases.

use super::tally::{self, Tally};
use super::{Bench, Length, clients};
use crate::console;
use crate::subprocess::run_shown;

pub(super) fn run(bench: &Bench<'_>) -> Tally {
    if !bench.selection.libraries {
        return Tally::default();
    }
    let python = bench.clients().join("libraries/bin/python");
    if !python.exists() && !bench.strict {
        console::say("libraries: skipped, because their environment is not installed");
        return Tally {
            skipped: 1,
            ..Tally::default()
        };
    }
    let mut tests = clients::installer(bench, bench.binaries().join("with-server"));
    tests
        .arg("--")
        .arg(python)
        .args(["-m", "pytest", "clients"]);
    tests.env("CAIRN_BIN", bench.binaries().join("cairn"));
    tests.env("CAIRN_CLIENTS", bench.clients());
    if bench.length == Length::Long {
        tests.env("CAIRN_LONG", "1");
    }
    let finished = run_shown(&mut tests, bench.repository.root());
    Tally::of_run(tally::plain(&finished.output), finished.success)
}
