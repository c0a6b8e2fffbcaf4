//! Reports tests that cannot run on this machine. They count as skipped.

use std::io::Write as _;

/// Whether `CI=true` is set. Clients and tools must then be installed.
#[must_use]
pub fn in_ci() -> bool {
    std::env::var("CI").is_ok_and(|value| value == "true")
}

/// Whether `cargo xtask test --long` runs.
#[must_use]
pub fn long_run() -> bool {
    std::env::var_os("CAIRN_LONG").is_some()
}

/// Reports that the running test is skipped because of the machine. The caller must return afterwards.
pub fn machine(reason: &str) {
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a test without a name");
    // `cargo xtask test` looks for this line.
    let _ = std::io::stderr().write_all(format!("skipped: {test}\t{reason}\n").as_bytes());
}

/// Reports that the running test is skipped because a client or tool is missing that `cargo xtask test`
/// installs.
///
/// # Panics
/// `CI=true` is set.
pub fn missing_tool(tool: &str) {
    assert!(!in_ci(), "{tool} is missing, but CI=true requires it");
    machine(&format!(
        "{tool} is not installed; see \"Test\" in CONTRIBUTING.md"
    ));
}
