//! Runs the body of a test in a new process, for conditions that a running process cannot enter.

use std::process::Command;

use crate::tools::{Tool, must_run};
use crate::{binary, skip};

/// Set in the new process.
const INSIDE: &str = "CAIRN_TEST_RERUN";

/// Runs a test in a network namespace with only the loopback device, where all ports are free. Unlike
/// [`on_island`](crate::network::on_island) it does not need root, if the kernel allows user namespaces.
///
/// # Panics
/// The test fails.
pub fn in_own_network(test: impl FnOnce()) {
    if is_inside() {
        return test();
    }
    let unshare = || {
        let mut unshare = Command::new("unshare");
        if !rustix::process::geteuid().is_root() {
            unshare.arg("--map-root-user");
        }
        let script = r#"PATH="$PATH:/usr/sbin" ip link set lo up && exec "$0" "$@""#;
        unshare.args(["--net", "sh", "-c", script]);
        unshare
    };
    match unshare().arg("true").output() {
        Ok(output) if output.status.success() => rerun_under(unshare()),
        _ => {
            skip::machine("a network of its own needs the program ip, and root or user namespaces")
        }
    }
}

/// Runs a test, and all programs that it starts, with the clock ten years ahead.
///
/// # Panics
/// The test fails.
pub fn ten_years_ahead(test: impl FnOnce()) {
    const AHEAD: &str = "+10y";
    // libfaketime does not add up two offsets.
    if std::env::var("FAKETIME").is_ok_and(|offset| offset == AHEAD) {
        return test();
    }
    let Some(program) = Tool::Faketime.find() else {
        return skip::missing_tool("faketime");
    };
    let mut faketime = Command::new(program);
    faketime.args(["-m", "--exclude-monotonic", "-f", AHEAD]);
    rerun_under(faketime);
}

fn is_inside() -> bool {
    std::env::var_os(INSIDE).is_some()
}

/// Runs the current test again, as the last arguments of `wrapper`.
fn rerun_under(mut wrapper: Command) {
    let thread = std::thread::current();
    let test = thread.name().expect("the thread has the name of the test");
    wrapper.arg(std::env::current_exe().expect("the path of the test is known"));
    wrapper.args(["--exact", "--include-ignored", "--nocapture", test]);
    wrapper
        .env(INSIDE, "true")
        .env("CAIRN_BIN", binary::cairn());
    let printed = must_run(&mut wrapper);
    assert!(printed.contains(" 1 passed"), "{printed}");
}
