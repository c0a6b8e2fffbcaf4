//! Facts about a machine.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use cairn_world::{Capabilities, Space};

/// The facts that all checks need.
#[derive(Clone, Debug)]
pub(super) struct Facts {
    pub(super) clock: Clock,
    pub(super) ports: Vec<Port>,
    pub(super) directories: Vec<Directory>,
    /// The store of a server in the directories, if any are named.
    pub(super) store: Option<Store>,
    /// Limits of open files: the current one, and the highest one that a process can set. `None` means unlimited.
    pub(super) open_files: (Option<u64>, Option<u64>),
    /// Bytes of memory available on the machine, and the limit of the control group.
    pub(super) memory: (Option<u64>, Option<u64>),
    /// Largest receive and send buffers of a UDP socket in bytes.
    pub(super) udp_buffers: (Option<u64>, Option<u64>),
    /// Processor instructions that make hashing and erasure coding fast, and whether this processor has them.
    pub(super) instructions: Vec<(&'static str, bool)>,
}

/// The store in the directories.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Store {
    /// There is none yet. A first start creates one that survives this.
    New(String),
    /// Its server runs and says what it survives, and what makes it less.
    Running(String, Vec<String>),
    /// Its server does not run. These directories of the store were not named.
    Stopped(Vec<PathBuf>),
}

/// The wall clock.
#[derive(Clone, Debug)]
pub(super) struct Clock {
    /// Unix time in seconds.
    pub(super) now: u64,
    /// The program that keeps the clock accurate, if one is running.
    pub(super) kept_by: Option<&'static str>,
    /// Seconds by which the clock is ahead of the one of another store, or why that store did not tell its time.
    pub(super) ahead: Option<(String, Result<i64, String>)>,
}

/// A port that Cairn will listen on.
#[derive(Clone, Debug)]
pub(super) struct Port {
    pub(super) option: &'static str,
    pub(super) address: SocketAddr,
    pub(super) protocol: &'static str,
    pub(super) bound: Result<(), std::io::ErrorKind>,
}

/// A data directory.
#[derive(Clone, Debug)]
pub(super) struct Directory {
    pub(super) path: PathBuf,
    /// The nearest existing directory above it, which was checked instead if the data directory does not exist yet.
    pub(super) above: Option<PathBuf>,
    /// A file in the directory that this process may not open, and advice.
    pub(super) refused: Option<(PathBuf, String)>,
    /// The owner, if this process runs as root and the directory belongs to another user. The check of `refused` then
    /// does not show which files the owner can open.
    pub(super) owner_before_root: Option<u32>,
    pub(super) probed: Result<Probed, String>,
}

/// Properties of a file system, found by using it.
#[derive(Clone, Debug)]
pub(super) struct Probed {
    pub(super) capabilities: Capabilities,
    pub(super) space: Space,
    /// Bytes that Cairn leaves free.
    pub(super) headroom: u64,
    /// Number of the device. Two directories with the same number are on the same device.
    pub(super) device: u64,
    /// Type of the file system, as `statfs` numbers it.
    pub(super) kind: u64,
    /// Median time of a durable write of 4 KiB.
    pub(super) flush: Duration,
}
