//! Reads the fsync and fdatasync calls that strace recorded, and injects errors and delays into them.
//!
//! A line of `strace -f -y -e trace=fsync,fdatasync` is `812 fdatasync(14</data/journal/0001>) = 0`. If
//! another thread interrupts a call, strace prints two lines. The second one, `<... fdatasync resumed>) = 0`,
//! has the result.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::patience::{HANG_LIMIT, eventually};

/// The command that starts a server under strace, which records its flushes in the file `output`. The server
/// keeps the process id of the command.
#[must_use]
pub fn wrapper(output: &str) -> Vec<String> {
    let line = [
        "strace",
        "-D",
        "-f",
        "-y",
        "--seccomp-bpf",
        "-e",
        "trace=fsync,fdatasync",
        "-o",
    ];
    line.iter()
        .map(|word| (*word).to_owned())
        .chain([output.to_owned(), "--".to_owned()])
        .collect()
}

/// An strace process that changes the flushes of all threads of a running server. When dropped, it detaches
/// from the server first: a process cannot be killed during a traced flush.
#[derive(Debug)]
pub struct Tampering(Child);

impl Tampering {
    /// Makes flushes fail with EIO: one flush if `nth` is its number, or all from number N on if `nth` is `N+`.
    /// The file `output` records the failed calls.
    ///
    /// # Errors
    /// Explains why this machine does not support it.
    pub fn fails(strace: &Path, pid: u32, nth: &str, output: &Path) -> Result<Self, String> {
        Self::attach(strace, pid, &format!("error=EIO:when={nth}"), output)
    }

    /// Delays every flush by this time.
    ///
    /// # Errors
    /// Explains why this machine does not support it.
    pub fn slows(strace: &Path, pid: u32, by: Duration, output: &Path) -> Result<Self, String> {
        let what = format!("delay_enter={}", by.as_micros());
        Self::attach(strace, pid, &what, output)
    }

    fn attach(strace: &Path, pid: u32, what: &str, output: &Path) -> Result<Self, String> {
        let mut command = Command::new(strace);
        command.args(["-f", "-y", "-e", "trace=fsync,fdatasync"]);
        command.args(["-e", &format!("inject=fsync,fdatasync:{what}")]);
        command.arg("-o").arg(output);
        command.args(["-p", &pid.to_string()]);
        command.stdin(Stdio::null()).stderr(Stdio::null());
        let mut tampering = Self(command.spawn().map_err(|why| why.to_string())?);
        let is_attached = eventually("strace attaches or ends", HANG_LIMIT, || {
            match tampering.0.try_wait() {
                Ok(None) if is_traced(pid) => Ok(true),
                Ok(None) => Err("a thread is not traced".to_owned()),
                Ok(Some(_)) | Err(_) => Ok(false),
            }
        });
        if is_attached {
            Ok(tampering)
        } else {
            Err("strace has no permission to attach to a process on this machine".to_owned())
        }
    }
}

impl Drop for Tampering {
    fn drop(&mut self) {
        // The id of a process that has been waited for can belong to another one.
        if !matches!(self.0.try_wait(), Ok(None)) {
            return;
        }
        let id = i32::try_from(self.0.id()).ok().and_then(Pid::from_raw);
        if let Some(id) = id {
            let _ = kill_process(id, Signal::TERM);
        }
        let _ = self.0.wait();
    }
}

/// Whether strace has attached to every thread of the process.
fn is_traced(pid: u32) -> bool {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task"));
    let threads: Vec<_> = threads.into_iter().flatten().flatten().collect();
    !threads.is_empty()
        && threads.iter().all(|thread| {
            let status = std::fs::read_to_string(thread.path().join("status"));
            let status = status.unwrap_or_default();
            let tracer = status
                .lines()
                .find_map(|line| line.strip_prefix("TracerPid:"));
            tracer.is_some_and(|tracer| tracer.trim() != "0")
        })
}

/// Returns the files whose flushes were made to fail.
#[must_use]
pub fn sabotaged(trace: &str) -> Vec<String> {
    let injected = trace.lines().filter(|line| line.ends_with("(INJECTED)"));
    injected.map(file_of).collect()
}

/// Returns the file of each successful flush, in the order of completion.
#[must_use]
pub fn successful(trace: &str) -> Vec<String> {
    let mut waiting: BTreeMap<&str, String> = BTreeMap::new();
    let mut flushed = Vec::new();
    for line in trace.lines() {
        let Some((thread, call)) = line.trim_start().split_once(' ') else {
            continue;
        };
        let call = call.trim_start();
        let is_flush = call.starts_with("fsync(") || call.starts_with("fdatasync(");
        if is_flush && call.contains("<unfinished ...>") {
            waiting.insert(thread, file_of(call));
        } else if is_flush && call.ends_with("= 0") {
            flushed.push(file_of(call));
        } else if call.starts_with("<... f") && call.contains("sync resumed>") {
            let file = waiting.remove(thread).unwrap_or_default();
            if call.ends_with("= 0") {
                flushed.push(file);
            }
        }
    }
    flushed
}

/// Returns the different files of some flushes.
#[must_use]
pub fn files(flushes: &[String]) -> BTreeSet<&str> {
    flushes.iter().map(String::as_str).collect()
}

fn file_of(call: &str) -> String {
    let after = call.split_once('<').map_or("", |(_, rest)| rest);
    after.split('>').next().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACE: &str = "\
812 fdatasync(14</d/journal>) = 0
812 fdatasync(14</d/journal>) = -1 EIO (Input/output error)
813 fsync(9</d/segment> <unfinished ...>
812 fdatasync(14</d/journal> <unfinished ...>
813 <... fsync resumed>)               = 0
812 <... fdatasync resumed>)           = -1 EIO (Input/output error)
812 +++ exited with 0 +++
";

    #[test]
    fn counts_only_flushes_that_succeeded() {
        assert_eq!(successful(TRACE), ["/d/journal", "/d/segment"]);
        assert_eq!(successful(""), [""; 0]);
    }

    #[test]
    fn names_the_sabotaged_files() {
        let line = "7 fdatasync(14</d/journal/1>) = -1 EIO (Input/output error) (INJECTED)\n";
        assert_eq!(sabotaged(line), ["/d/journal/1"]);
        assert_eq!(sabotaged(TRACE), [""; 0]);
    }

    #[test]
    fn files_are_distinct() {
        let flushes = ["a", "b", "a"].map(str::to_owned);
        assert_eq!(files(&flushes).len(), 2);
    }
}
