//! Finds the `cairn` binaries that the tests run.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use crate::skip;
use crate::tools::must_run;

/// Returns the binary under test: `CAIRN_BIN`, or the one in the target folder of this test. The latter is
/// built first, so that it is never older than its sources.
///
/// # Panics
/// The build fails.
pub fn cairn() -> &'static PathBuf {
    static BINARY: OnceLock<PathBuf> = OnceLock::new();
    BINARY.get_or_init(|| match std::env::var_os("CAIRN_BIN") {
        Some(path) => PathBuf::from(path),
        None => build(),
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

fn build() -> PathBuf {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let manifest = concat!(env!("CARGO_MANIFEST_DIR"), "/../Cargo.toml");
    let arguments = [
        "build",
        "--quiet",
        "--package",
        "cairn",
        "--manifest-path",
        manifest,
    ];
    let mut build = Command::new(cargo);
    build.args(arguments);
    if cfg!(feature = "kafka") {
        build.args(["--features", "notify-kafka"]);
    }
    let built = build.status().expect("cargo starts");
    assert!(built.success(), "cargo build --package cairn failed");
    let path = folder().join("cairn");
    assert!(path.exists(), "the build did not create {}", path.display());
    path
}
