//! Runs a test in a process group of its own, so that the servers of a hung or crashed test can be killed with it.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};

use rustix::fs::{MemfdFlags, memfd_create};
use rustix::process::{Pid, Signal, kill_process_group, setpriority_pgrp};

/// A process and its descendants.
pub(super) struct ProcessGroup {
    leader: Child,
    /// Standard output and standard error, in memory. Unlike a pipe, a file needs no reader, and a server that outlives
    /// its test cannot delay the result.
    output: File,
}

impl ProcessGroup {
    pub(super) fn start(mut command: Command, niceness: Option<i32>) -> io::Result<Self> {
        let output = File::from(memfd_create("output", MemfdFlags::CLOEXEC)?);
        command.stdin(Stdio::null()).process_group(0);
        command.stdout(output.try_clone()?);
        command.stderr(output.try_clone()?);
        let leader = command.spawn()?;
        if let Some(niceness) = niceness {
            // This fails if the whole run has a lower priority still.
            let _ = setpriority_pgrp(Some(Pid::from_child(&leader)), niceness);
        }
        Ok(Self { leader, output })
    }

    pub(super) fn id(&self) -> Pid {
        Pid::from_child(&self.leader)
    }

    pub(super) fn kill(&self) {
        let _ = kill_process_group(self.id(), Signal::KILL);
    }

    /// Kills what is left of the group. Returns the status of its leader, and the output.
    pub(super) fn finish(mut self) -> io::Result<(ExitStatus, String)> {
        self.kill();
        let status = self.leader.wait()?;
        let mut output = Vec::new();
        self.output.rewind()?;
        self.output.read_to_end(&mut output)?;
        Ok((status, String::from_utf8_lossy(&output).into_owned()))
    }
}

/// Kills the running tests when this program ends early, because Ctrl-C does not reach other process groups.
///
/// The watchdog is a shell that reads the current list of groups from a pipe, and kills them when the pipe closes. Unlike a
/// signal handler, this also works after SIGKILL.
pub(super) struct Watchdog(Child);

impl Watchdog {
    const SCRIPT: &str = r#"while read -r line; do groups=$line; done
        for group in $groups; do kill -s KILL -- "-$group"; done"#;

    pub(super) fn start() -> io::Result<Self> {
        let mut shell = Command::new("sh");
        shell.args(["-c", Self::SCRIPT]).process_group(0);
        shell.stdin(Stdio::piped());
        shell.stdout(Stdio::null()).stderr(Stdio::null());
        shell.spawn().map(Self)
    }

    /// Replaces the list of groups.
    pub(super) fn watch(&mut self, groups: impl Iterator<Item = Pid>) {
        let ids: Vec<String> = groups.map(|id| id.as_raw_nonzero().to_string()).collect();
        if let Some(pipe) = &mut self.0.stdin {
            let _ = pipe.write_all(format!("{}\n", ids.join(" ")).as_bytes());
        }
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        // `wait` closes the pipe first.
        let _ = self.0.wait();
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;
    use crate::cpu_time;

    #[test]
    fn the_watchdog_kills_only_the_groups_of_its_last_list() {
        let [forgotten, watched] = [(); 2].map(|()| {
            let mut sleep = Command::new("sleep");
            sleep.arg("600");
            ProcessGroup::start(sleep, None).unwrap()
        });
        let mut watchdog = Watchdog::start().unwrap();
        watchdog.watch([forgotten.id(), watched.id()].into_iter());
        watchdog.watch([watched.id()].into_iter());
        drop(watchdog);
        kill_process_group(forgotten.id(), Signal::TERM).unwrap();
        let signals = [forgotten, watched].map(|group| {
            cpu_time::at_exit(group.id());
            group.finish().unwrap().0.signal()
        });
        let expected = [Signal::TERM, Signal::KILL].map(|signal| Some(signal.as_raw()));
        assert_eq!(signals, expected);
    }
}
