//! A FUSE file system that passes every call on to a folder. While its process is stopped, every call waits, as with a
//! dead NFS server. That includes `read`, `stat`, `open` and `close`, which a frozen file system still serves.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use cairn_tests::patience::{HANG_LIMIT, Stopwatch};
use rustix::process::{Pid, Signal, kill_process};

use super::output;

/// The kernel must not answer any call from its caches.
const NO_CACHES: &str = "attr_timeout=0,entry_timeout=0,negative_timeout=0,direct_io";

#[derive(Debug)]
pub(super) struct Forwarder {
    mount_point: String,
    process: Child,
}

impl Forwarder {
    pub(super) fn mount(folder: &str, mount_point: &str) -> Result<Self, String> {
        let failed = |why: std::io::Error| format!("bindfs for {mount_point}: {why}");
        std::fs::create_dir_all(mount_point).map_err(failed)?;
        let mut command = Command::new("bindfs");
        // In the foreground, the process stays in the group that the keeper of the sandbox kills.
        command.args([
            "-f",
            "--multithreaded",
            "-o",
            NO_CACHES,
            folder,
            mount_point,
        ]);
        let mut process = command.stdin(Stdio::null()).spawn().map_err(failed)?;
        let watch = Stopwatch::start();
        // Only the mounted file system has this folder of ext4.
        while !Path::new(mount_point).join("lost+found").exists() {
            if process.try_wait().map_err(failed)?.is_some() || watch.elapsed() > HANG_LIMIT {
                return Err(format!("bindfs has not mounted {mount_point}"));
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(Self {
            mount_point: mount_point.to_owned(),
            process,
        })
    }

    pub(super) fn signal(&self, signal: Signal) -> Result<(), String> {
        let sent = kill_process(Pid::from_child(&self.process), signal);
        sent.map_err(|why| format!("bindfs for {}: {why}", self.mount_point))
    }

    /// Returns when the process has closed all its files.
    pub(super) fn unmount(mut self) -> Result<(), String> {
        output(Command::new("umount").arg(&self.mount_point))?;
        self.signal(Signal::KILL)?;
        self.process.wait().map(drop).map_err(|why| why.to_string())
    }
}
