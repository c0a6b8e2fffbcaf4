//! Counts with strace the system calls with which a server reads or writes its segments.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use cairn_harness::scratch::ScratchFolder;
use rustix::process::{Pid, Signal, kill_process};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Calls {
    Reads,
    Writes,
}

/// Returns the number of successful calls that the process makes during `load`.
pub(super) fn count(
    pid: &str,
    calls: Calls,
    load: impl FnOnce() -> Result<(), String>,
) -> Result<usize, String> {
    let names = match calls {
        Calls::Reads => "--trace=pread64,preadv,preadv2",
        Calls::Writes => "--trace=pwrite64,pwritev,pwritev2",
    };
    let folder = ScratchFolder::new()?;
    let output = folder.path().join("calls");
    let mut command = Command::new("strace");
    command
        .args([names, "-f", "-y", "-z", "-s0", "-p", pid, "-o"])
        .arg(&output);
    let told = |why: std::io::Error| format!("strace: {why}");
    let mut strace = command.stderr(Stdio::piped()).spawn().map_err(told)?;
    let mut notices = strace
        .stderr
        .take()
        .into_iter()
        .flat_map(|stderr| BufReader::new(stderr).lines());
    let outcome = match notices.next() {
        Some(Ok(notice)) if notice.contains("attached") => load(),
        other => Err(format!("strace cannot follow the server: {other:?}")),
    };
    let _ = kill_process(Pid::from_child(&strace), Signal::TERM);
    notices.for_each(drop);
    strace.wait().map_err(told)?;
    outcome?;
    let calls = std::fs::read_to_string(output).map_err(told)?;
    Ok(calls
        .lines()
        .filter(|call| call.contains("/segments/"))
        .count())
}
