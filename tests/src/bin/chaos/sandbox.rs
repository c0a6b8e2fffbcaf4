//! Gives each cluster its own network, mounts and process IDs, so that runs cannot disturb each other or the host.
//!
//! ```text
//!   chaos ──pipe──► keeper (process 1 of the namespaces) ──► worker ──► servers, HAProxy, Prometheus
//! ```
//!
//! When the keeper ends, the kernel ends its processes and removes its devices, mounts and loop devices. Only a frozen
//! file system would stay for ever. So the keeper does nothing but wait for the end of the worker or of the pipe, and
//! then thaws all disks. This also works after the command was killed with SIGKILL.

use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, getpid, getppid, kill_process_group};
use serde::{Deserialize, Serialize};

use crate::plan::Step;
use crate::rig::output;

/// The first arguments with which this program starts itself.
pub(crate) const KEEPER: &str = "--as-keeper";
pub(crate) const WORKER: &str = "--as-worker";
/// The folder of the disks. It is in memory, and only the sandbox sees it.
pub(crate) const HOME: &str = "/run/chaos";

/// The work of one cluster.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Assignment {
    pub(crate) seed: u64,
    pub(crate) steps: Vec<Step>,
    /// The index of the step with which this cluster begins.
    pub(crate) first_step: usize,
    pub(crate) cairn: PathBuf,
    pub(crate) alerts: Option<PathBuf>,
    pub(crate) logs: PathBuf,
}

impl Assignment {
    /// Reads the argument of a worker.
    pub(crate) fn decode(json: &str) -> Result<Self, String> {
        if getppid() != Some(Pid::INIT) || !Path::new(HOME).is_dir() {
            return Err(format!("{WORKER} is for internal use"));
        }
        serde_json::from_str(json).map_err(|why| why.to_string())
    }
}

fn this_program() -> Result<PathBuf, String> {
    std::env::current_exe().map_err(|why| format!("the path of this program: {why}"))
}

/// Runs an assignment in a new sandbox, and waits until the sandbox is gone.
pub(crate) fn run(assignment: &Assignment) -> Result<(), String> {
    let json = serde_json::to_string(assignment).map_err(|why| why.to_string())?;
    let mut unshare = Command::new("unshare");
    unshare.args(["--net", "--mount", "--pid", "--fork", "--mount-proc"]);
    unshare.arg(this_program()?).args([KEEPER, &json]);
    // In a process group of its own, the keeper does not get the terminal's Ctrl-C.
    let keeper = unshare.stdin(Stdio::piped()).process_group(0).spawn();
    let mut keeper = keeper.map_err(|why| format!("unshare: {why}"))?;
    let _pipe = keeper.stdin.take();
    keeper.wait().map(drop).map_err(|why| why.to_string())
}

/// Prepares the sandbox, runs the worker, and thaws what the worker has left frozen.
pub(crate) fn keep(assignment: &str) -> Result<ExitCode, String> {
    if getpid() != Pid::INIT {
        return Err(format!("{KEEPER} is for internal use"));
    }
    // `ip netns` and libfaketime keep files in these folders whose names contain process IDs.
    for folder in ["/run", "/dev/shm"] {
        output(Command::new("mount").args(["-t", "tmpfs", "chaos", folder]))?;
    }
    std::fs::create_dir(HOME).map_err(|why| format!("{HOME}: {why}"))?;
    output(Command::new("ip").args(["link", "set", "lo", "up"]))?;
    let mut worker = Command::new("/proc/self/exe");
    worker.args([WORKER, assignment]).stdin(Stdio::null());
    let worker = worker.process_group(0).spawn();
    let mut worker = worker.map_err(|why| format!("the worker: {why}"))?;
    let group = Pid::from_child(&worker);
    std::thread::spawn(move || {
        let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
        let _ = kill_process_group(group, Signal::KILL);
    });
    let _ = worker.wait();
    let _ = kill_process_group(group, Signal::KILL);
    // An `fsfreeze` that was killed in its system call still completes it.
    for _ in 0..3 {
        thaw_all();
        std::thread::sleep(Duration::from_millis(300));
    }
    Ok(ExitCode::SUCCESS)
}

fn thaw_all() {
    let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    let disks = mounts.lines().filter(|line| line.contains(" ext4 "));
    let points = disks.filter_map(|line| line.split(' ').nth(1));
    for point in points.filter(|point| Path::new(point).starts_with(HOME)) {
        let _ = output(Command::new("fsfreeze").args(["--unfreeze", point]));
    }
}
