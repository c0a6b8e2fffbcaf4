//! The process of a server: Cairn, or a program that Cairn is tested with.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use crate::patience::{HANG_LIMIT, eventually, retry};

/// The number of bytes at the end of a log that explain a failure.
const TAIL_BYTES: usize = 8_000;

/// A server whose output goes to a log file. The server is killed when the value is dropped.
///
/// The process stays in the process group of the test, so that a test runner can end both after a timeout.
#[derive(Debug)]
pub struct ServerProcess {
    child: Child,
    log: PathBuf,
}

impl ServerProcess {
    /// Starts `command`, and appends both of its outputs to `log`.
    ///
    /// # Errors
    /// The log cannot be opened, or the program cannot be started.
    pub fn start(command: &mut Command, log: &Path) -> Result<Self, String> {
        let open_log = || {
            let file = File::options().create(true).append(true).open(log);
            file.map_err(|why| format!("{}: {why}", log.display()))
        };
        let child = command
            .stdin(Stdio::null())
            .stdout(open_log()?)
            .stderr(open_log()?)
            .spawn()
            .map_err(|why| format!("{}: {why}", command.get_program().display()))?;
        Ok(Self {
            child,
            log: log.to_owned(),
        })
    }

    /// The process ID.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The end of the log.
    #[must_use]
    pub fn log_tail(&self) -> String {
        log_tail(&self.log)
    }

    /// The exit status, if the process has ended.
    ///
    /// # Panics
    /// The kernel does not know the process.
    pub fn exited(&mut self) -> Option<ExitStatus> {
        self.child
            .try_wait()
            .expect("the process can be waited for")
    }

    /// Sends a signal.
    ///
    /// # Panics
    /// The end of the process has already been noticed.
    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).expect("the process can be signalled");
    }

    /// Repeats `probe` until it succeeds.
    ///
    /// # Errors
    /// The process ends or hangs. The error includes the end of the log.
    pub fn wait_for<T>(&mut self, probe: impl FnMut() -> Result<T, String>) -> Result<T, String> {
        Self::wait_for_all(std::slice::from_mut(self), probe)
    }

    /// Like [`ServerProcess::wait_for`], for the processes of a cluster.
    ///
    /// # Errors
    /// One of the processes ends, or the cluster hangs.
    pub fn wait_for_all<T>(
        servers: &mut [Self],
        mut probe: impl FnMut() -> Result<T, String>,
    ) -> Result<T, String> {
        let outcome = retry(HANG_LIMIT, || {
            for server in &mut *servers {
                if let Some(status) = server.exited() {
                    let log = server.log_tail();
                    return Ok(Err(format!("a process ended with {status}:\n{log}")));
                }
            }
            probe().map(Ok)
        });
        outcome.unwrap_or_else(|why| {
            let logs: String = servers.iter().map(Self::log_tail).collect();
            Err(format!("not ready within {HANG_LIMIT:?}: {why}\n{logs}"))
        })
    }

    /// Waits for the end of the process.
    ///
    /// # Panics
    /// The process does not end.
    pub fn wait_exit(&mut self) -> ExitStatus {
        eventually("the server ends", HANG_LIMIT, || {
            self.exited()
                .ok_or_else(|| "it is still running".to_owned())
        })
    }
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Reads a log, which may be missing or end in the middle of a character.
#[must_use]
pub fn read_log(log: &Path) -> String {
    String::from_utf8_lossy(&std::fs::read(log).unwrap_or_default()).into_owned()
}

/// Reads the end of a log.
#[must_use]
pub fn log_tail(log: &Path) -> String {
    let mut text = read_log(log);
    text.split_off(text.floor_char_boundary(text.len().saturating_sub(TAIL_BYTES)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scratch::ScratchFolder;

    fn start(script: &str, folder: &ScratchFolder) -> ServerProcess {
        let log = folder.path().join("log");
        ServerProcess::start(Command::new("sh").args(["-c", script]), &log).unwrap()
    }

    #[test]
    fn a_dropped_server_is_gone_even_if_it_was_suspended() {
        let folder = ScratchFolder::new().unwrap();
        let server = start("exec sleep 600", &folder);
        let entry = PathBuf::from(format!("/proc/{}", server.pid()));
        server.signal(Signal::STOP);
        assert!(entry.exists());
        drop(server);
        assert!(!entry.exists());
    }

    #[test]
    fn a_wait_ends_with_the_server_and_shows_the_output_of_all_starts() {
        let folder = ScratchFolder::new().unwrap();
        assert!(start("echo first", &folder).wait_exit().success());
        let mut server = start("echo second >&2; exit 3", &folder);
        let error = server.wait_for::<()>(|| Err(String::new())).unwrap_err();
        assert_eq!(
            error,
            "a process ended with exit status: 3:\nfirst\nsecond\n"
        );
    }
}
