//! Finds the `cairn` binaries that the tests run.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use crate::skip;
use crate::tools::must_run;

/// Returns the binary under test: `CAIRN_BIN`, the one that cargo has built for this test, or the one beside this program.
///
/// # Panics
/// There is no such file. Cargo builds the binary only for the tests of the package `cairn`.
pub fn cairn() -> &'static PathBuf {
    static BINARY: OnceLock<PathBuf> = OnceLock::new();
    BINARY.get_or_init(|| {
        let variables = ["CAIRN_BIN", "CARGO_BIN_EXE_cairn"];
        if let Some(path) = variables.into_iter().find_map(std::env::var_os) {
            return path.into();
        }
        let this = std::env::current_exe().expect("the path of this program is known");
        let beside = this.with_file_name("cairn");
        assert!(
            beside.is_file(),
            "run this scenario with `cargo xtask test --only NAME`, or set CAIRN_BIN"
        );
        beside
    })
}

/// Returns the binary of a released build for upgrade tests, from `CAIRN_RELEASED`. If the variable is not
/// set, it marks the running test as skipped and returns `None`.
#[must_use]
pub fn released() -> Option<PathBuf> {
    let path = std::env::var_os("CAIRN_RELEASED").filter(|path| !path.is_empty());
    let path = path.map(PathBuf::from);
    if path.is_none() {
        skip::machine(
            "CAIRN_RELEASED does not name the binary of a released build to upgrade from",
        );
    }
    path
}

/// Returns what `--version` prints after the name of the program, such as `0.2.0 (1a2b3c4d)`.
///
/// # Panics
/// The program prints something else.
#[must_use]
pub fn version(program: &Path) -> String {
    let printed = must_run(Command::new(program).arg("--version"));
    let version = printed.trim_end().strip_prefix("cairn ");
    version.expect("the program says its name").to_owned()
}

/// The folder with the built binaries.
///
/// # Panics
/// The path of the running test is unknown.
#[must_use]
pub fn folder() -> PathBuf {
    let test = std::env::current_exe().expect("the path of the test is known");
    let folder = test.parent().expect("the test binary is in a directory");
    let above = folder.parent().filter(|_| folder.ends_with("deps"));
    above.unwrap_or(folder).to_owned()
}
