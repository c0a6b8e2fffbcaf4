//! Modelled hard disks below a server.
//!
//! ```text
//!   server ─ ext4 ─ loop device ─ FUSE file ─ keeper: waits as long as a hard disk would ─ image in the scratch folder
//! ```
//!
//! The model is below the file system, so it treats all servers alike, and includes the journal and the read-ahead of the
//! kernel. The mounts exist only in a mount namespace, which ends with the server. The keeper is another process, see
//! [`keeper`].

mod fuse;
pub(super) mod keeper;
mod model;

use std::fmt;
use std::fs::File;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use cairn_harness::patience::Stopwatch;
use cairn_harness::scratch::output_of;
use rustix::fs::syncfs;

use super::deployment::evict_files;
use super::processes::processor_time;
use super::running::HeldProcess;
use crate::subprocess::on_path;

/// Returns why this machine cannot model hard disks.
pub(super) fn obstacle() -> Option<String> {
    let mut programs = ["unshare", "nsenter", "mount", "findmnt", "mkfs.ext4"].into_iter();
    let missing = programs.find(|program| on_path(program).is_none());
    let closed = |device| {
        let why = File::options().read(true).write(true).open(device).err()?;
        Some(format!("{device}: {why}"))
    };
    let why = missing
        .map(|program| format!("{program} is missing"))
        .or_else(|| {
            ["/dev/fuse", "/dev/loop-control"]
                .into_iter()
                .find_map(closed)
        })
        .or_else(|| output_of(Command::new("unshare").args(["--mount", "true"])).err())?;
    Some(format!(
        "modelled hard disks need root, FUSE and loop devices: {why}"
    ))
}

/// The disks of one store. They take no time except during [`HardDisks::measure`].
#[derive(Debug)]
pub(super) struct HardDisks {
    keeper: Mutex<HeldProcess>,
    keeper_id: String,
    /// The ID of a process in the mount namespace.
    namespace: String,
    /// The names of the loop devices.
    devices: Vec<String>,
    /// The mount points, as this process reaches them.
    directories: Vec<PathBuf>,
}

/// What all disks have done.
#[derive(Clone, Copy, Debug)]
pub(super) struct DiskUsage {
    /// Requests that the block layer has sent to the devices.
    pub(super) reads: f64,
    pub(super) writes: f64,
    /// The requests that did not continue the previous request of their disk.
    pub(super) read_seeks: f64,
    pub(super) write_seeks: f64,
    /// The CPU time of the keeper and of the eviction, in seconds.
    pub(super) cpu: f64,
    pub(super) seconds: f64,
}

impl fmt::Display for DiskUsage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seeks = (self.read_seeks + self.write_seeks) / self.seconds;
        let cpus = self.cpu / self.seconds;
        write!(
            f,
            "the disks made {seeks:.0} seeks a second, and their model used {cpus:.2} CPUs"
        )
    }
}

impl HardDisks {
    /// Mounts an empty disk on each of these absolute paths.
    pub(super) fn new(directories: &[String]) -> Result<Self, String> {
        let program =
            std::env::current_exe().map_err(|why| format!("the path of this program: {why}"))?;
        let mut command = Command::new(program);
        // In a process group of its own, the keeper survives Ctrl-C and cleans up.
        command
            .arg(keeper::COMMAND)
            .args(directories)
            .process_group(0);
        let keeper = HeldProcess::start(&mut command)?;
        let ready = keeper.first_line.strip_prefix(keeper::READY);
        let mut words = ready
            .unwrap_or_default()
            .split_whitespace()
            .map(str::to_owned);
        let failure = || format!("cannot model hard disks: {}", keeper.first_line);
        let namespace = words.next().ok_or_else(failure)?;
        let devices = words.collect();
        let reached =
            |directory: &String| PathBuf::from(format!("/proc/{namespace}/root{directory}"));
        let directories = directories.iter().map(reached).collect();
        Ok(Self {
            keeper_id: keeper.id().to_string(),
            keeper: Mutex::new(keeper),
            namespace,
            devices,
            directories,
        })
    }

    /// Prepares a program that sees the disks and runs in `folder`.
    pub(super) fn command(&self, folder: &Path, program: &Path) -> Command {
        let mut command = keeper::command_in(&self.namespace, "env");
        command.arg("--chdir").arg(folder).arg(program);
        command
    }

    /// Runs a load at the speed of hard disks. The page cache of their files is dropped first, and then at each interval.
    pub(super) fn measure<T>(
        &self,
        eviction_interval: Option<Duration>,
        load: impl FnOnce() -> Result<T, String>,
    ) -> Result<(T, DiskUsage), String> {
        for directory in &self.directories {
            let synced = File::open(directory).and_then(|folder| Ok(syncfs(folder)?));
            synced.map_err(|why| format!("{}: {why}", directory.display()))?;
        }
        self.evict();
        let before = self.switch(keeper::SLOW)?;
        let stopwatch = Stopwatch::start();
        let (running, ended) = mpsc::channel::<()>();
        let (outcome, eviction_micros) = std::thread::scope(|scope| {
            let eviction = scope.spawn(move || {
                let interval = eviction_interval.unwrap_or(Duration::MAX);
                while ended.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                    self.evict();
                }
                processor_time("thread-self").unwrap_or_default()
            });
            let outcome = load();
            drop(running);
            (outcome, eviction.join().unwrap_or_default())
        });
        let after = self.switch(keeper::FAST)?;
        let usage = DiskUsage {
            reads: after.reads - before.reads,
            writes: after.writes - before.writes,
            read_seeks: after.read_seeks - before.read_seeks,
            write_seeks: after.write_seeks - before.write_seeks,
            cpu: after.cpu - before.cpu + eviction_micros / 1e6,
            seconds: stopwatch.elapsed().as_secs_f64(),
        };
        Ok((outcome?, usage))
    }

    fn evict(&self) {
        for directory in &self.directories {
            evict_files(directory);
        }
    }

    /// Sets the speed of the disks, and returns their counters.
    fn switch(&self, speed: &str) -> Result<DiskUsage, String> {
        let mut keeper = self.keeper.lock().unwrap_or_else(PoisonError::into_inner);
        let seeks = keeper.ask(speed)?;
        let number = |text: &str, index| {
            let field = text
                .split_whitespace()
                .nth(index)
                .and_then(|field| field.parse::<f64>().ok());
            field.ok_or_else(|| format!("the counters of a disk are unreadable: {text}"))
        };
        let mut usage = DiskUsage {
            reads: 0.0,
            writes: 0.0,
            read_seeks: number(&seeks, 0)?,
            write_seeks: number(&seeks, 1)?,
            cpu: processor_time(&self.keeper_id)? / 1e6,
            seconds: 0.0,
        };
        for device in &self.devices {
            let stat =
                std::fs::read_to_string(format!("/sys/block/{device}/stat")).unwrap_or_default();
            usage.reads += number(&stat, 0)?;
            usage.writes += number(&stat, 4)?;
        }
        Ok(usage)
    }
}
