//! A machine: a host of the network, four disks, and a server that is restarted as systemd would restart it.

use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use cairn_compat_suite::Client;
use cairn_harness::{ServerProcess, read_log};
use cairn_tests::network::Network;
use cairn_tests::patience::Stopwatch;
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY};
use rustix::process::{Pid, Resource, Rlimit, Signal, getrlimit, prlimit};

use super::disk::Disk;
use super::{Rig, clean_command, write};
use crate::plan::{DiskRole, Stop};
use crate::sandbox::HOME;

pub(crate) const DISKS: usize = 4;
/// `RestartSec` of the packaged unit.
const RESTART_AFTER: Duration = Duration::from_secs(5);
/// HAProxy takes a server out after three failed checks, which are two seconds apart.
const LEAVE_SECONDS: &str = "8";

/// Whether a run can set the clock of a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Clock {
    Real,
    /// The server runs with libfaketime.
    Adjustable,
}

#[derive(Debug)]
enum Process {
    Stopped,
    Running(ServerProcess),
    Stopping(ServerProcess),
    /// It has ended by itself, at the start of the stopwatch.
    Failed(Stopwatch),
}

#[derive(Debug)]
pub(crate) struct Machine {
    pub(crate) name: String,
    pub(crate) host: u8,
    /// The value of `--advertise`.
    pub(crate) address: String,
    pub(crate) client: Client,
    pub(crate) disks: Vec<Disk>,
    /// The options of this machine alone.
    pub(crate) options: Vec<String>,
    pub(crate) shared_options: Vec<String>,
    pub(crate) clock: Clock,
    has_descriptors: bool,
    wrapper: Vec<String>,
    cairn: PathBuf,
    log: PathBuf,
    process: Process,
}

fn client(host: u8, network: &Network) -> Client {
    let endpoint = format!("http://{}:9000", network.address(host));
    Client::new(&endpoint, ACCESS_KEY, SECRET_KEY).expect("the endpoint is valid")
}

fn faketime_library() -> Result<PathBuf, String> {
    let folders = Path::new("/usr/lib").read_dir().into_iter().flatten();
    let folders = folders.flatten().map(|folder| folder.path());
    let folders = folders.chain([PathBuf::from("/usr/lib")]);
    let mut libraries = folders.map(|folder| folder.join("faketime/libfaketimeMT.so.1"));
    let found = libraries.find(|library| library.exists());
    found.ok_or_else(|| "libfaketimeMT.so.1 is not below /usr/lib".to_owned())
}

impl Machine {
    pub(super) fn new(name: &str, host: u8, rig: &Rig) -> Result<Self, String> {
        let disks = (1..=DISKS).map(|disk| Disk::new(format!("{HOME}/{name}/d{disk}"), rig.mount));
        let mut machine = Self {
            name: name.to_owned(),
            host,
            address: String::new(),
            client: client(host, &rig.network),
            disks: disks.collect::<Result<_, _>>()?,
            options: Vec::new(),
            shared_options: rig.options.clone(),
            clock: rig.clock,
            has_descriptors: true,
            wrapper: Vec::new(),
            cairn: rig.cairn.clone(),
            log: rig.logs.join(format!("{name}.log")),
            process: Process::Stopped,
        };
        machine.place_on(host, &rig.network);
        machine.set_clock(0)?;
        Ok(machine)
    }

    pub(super) fn place_on(&mut self, host: u8, network: &Network) {
        self.host = host;
        self.address = format!("{}:9100", network.address(host));
        self.client = client(host, network);
        self.wrapper = network.wrapper(host);
    }

    pub(crate) fn disk(&self, index: usize) -> &Disk {
        self.disks.get(index).expect("the disk exists")
    }

    /// A disk with this role, or else the last disk.
    pub(crate) fn disk_with(&self, role: DiskRole) -> &Disk {
        let found = self.disks.iter().find(|disk| disk.role() == role);
        found.unwrap_or_else(|| self.disk(DISKS - 1))
    }

    /// Everything that the servers of this machine have printed.
    pub(crate) fn printed(&self) -> String {
        read_log(&self.log)
    }

    pub(crate) fn is_running(&self) -> bool {
        matches!(self.process, Process::Running(_))
    }

    pub(crate) fn is_stopped(&self) -> bool {
        matches!(self.process, Process::Stopped)
    }

    pub(crate) fn pid(&self) -> Option<Pid> {
        let Process::Running(child) = &self.process else {
            return None;
        };
        Pid::from_raw(child.pid().cast_signed())
    }

    fn clock_file(&self) -> String {
        format!("{HOME}/{}/clock", self.name)
    }

    /// Sets an adjustable clock ahead or back. A running server notices that within a second.
    pub(crate) fn set_clock(&self, offset_seconds: i64) -> Result<(), String> {
        let (file, next) = (self.clock_file(), self.clock_file() + ".next");
        write(Path::new(&next), &format!("{offset_seconds:+}\n"))?;
        std::fs::rename(next, &file).map_err(|why| format!("{file}: {why}"))
    }

    /// Lets the server open further files and sockets, or not. The limit also holds after a restart.
    pub(crate) fn allow_descriptors(&mut self, has_descriptors: bool) -> Result<(), String> {
        self.has_descriptors = has_descriptors;
        let Some(pid) = self.pid() else {
            return Ok(());
        };
        let maximum = getrlimit(Resource::Nofile).maximum;
        let current = if has_descriptors { maximum } else { Some(3) };
        let set = prlimit(Some(pid), Resource::Nofile, Rlimit { current, maximum });
        set.map(drop).map_err(|why| format!("prlimit: {why}"))
    }

    pub(crate) fn start(&mut self) -> Result<(), String> {
        let mut command = clean_command("env");
        command.env("CAIRN_CLOCK_SYNCHRONISED", "false");
        if self.clock == Clock::Adjustable {
            command.env("LD_PRELOAD", faketime_library()?);
            command.env("FAKETIME_TIMESTAMP_FILE", self.clock_file());
            command.env("FAKETIME_CACHE_DURATION", "1");
            command.env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        }
        command.args(&self.wrapper).arg(&self.cairn).arg("server");
        command.args(self.disks.iter().map(|disk| &disk.directory));
        command.args(["--listen", ":9000", "--advertise", &self.address]);
        command.args(["--leave", LEAVE_SECONDS, "--memory", "1GiB"]);
        command.args(["--console", "off"]);
        command.args(&self.shared_options).args(&self.options);
        self.process = Process::Running(ServerProcess::start(&mut command, &self.log)?);
        if !self.has_descriptors {
            self.allow_descriptors(false)?;
        }
        Ok(())
    }

    /// Sends the signal. [`Machine::supervise`] notices the end of the server.
    pub(crate) fn stop(&mut self, stop: Stop) {
        self.process = match std::mem::replace(&mut self.process, Process::Stopped) {
            Process::Running(child) | Process::Stopping(child) => {
                let signal = match stop {
                    Stop::Orderly => Signal::TERM,
                    Stop::Kill => Signal::KILL,
                };
                child.signal(signal);
                Process::Stopping(child)
            }
            Process::Stopped | Process::Failed(_) => Process::Stopped,
        };
    }

    /// Restarts a server that has failed. Returns the exit status of a server that has just ended by itself.
    pub(crate) fn supervise(&mut self) -> Result<Option<ExitStatus>, String> {
        match &mut self.process {
            Process::Running(child) => {
                let status = child.exited();
                if status.is_some() {
                    self.process = Process::Failed(Stopwatch::start());
                }
                return Ok(status);
            }
            Process::Stopping(child) => {
                if child.exited().is_some() {
                    self.process = Process::Stopped;
                }
            }
            Process::Failed(since) if since.elapsed() > RESTART_AFTER => self.start()?,
            Process::Failed(_) | Process::Stopped => {}
        }
        Ok(None)
    }
}
