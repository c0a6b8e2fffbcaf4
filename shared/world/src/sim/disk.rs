//! A disk in memory with simulated crashes, torn writes, errors, corruption and limited space.
//!
//! It implements the rules of [`crate::disk`] without leniency. After a crash, any subset of the
//! unsynced 512-byte sectors survives, in any version since the last sync. Unsynced names are kept
//! or dropped individually. So after an unsynced rename, the file may have either name, both or
//! none, as on a file system without a journal. Directories are durable as soon as they are
//! created. After a failed sync, the state of the data that it should have covered stays unknown.
//!
//! ```
//! use cairn_world::sim::SimDisk;
//! use cairn_world::{Access, Disk, OpenMode};
//! # fn main() -> std::io::Result<()> {
//! let disk = SimDisk::new(1);
//! let log = disk.open("log", OpenMode::CreateNew, Access::Buffered)?;
//! log.write_at(b"kept", 0)?;
//! log.sync()?;
//! disk.sync_dir("")?;
//! log.write_at(b"perhaps", 4)?;
//! disk.crash_at(disk.operations() + 1);
//! assert!(log.sync().is_err(), "the power failed");
//! let next_boot = disk.after_crash(42);
//! assert!(next_boot.peek("log", 0, 4)? == b"kept");
//! # Ok(())
//! # }
//! ```

mod blocks;
mod content;
mod file;
mod state;
mod survival;
mod tree;

use super::faults::{Fault, FaultOn};
use crate::disk::{Access, Capabilities, Disk, DiskFile, DiskLock, OpenMode, Space};
use crate::{lock, name};
use file::SimFile;
use state::{State, check_range};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

/// The capacity of a new disk: 1 TiB.
const CAPACITY: u64 = 1 << 40;

/// The features of a new disk.
const CAPABILITIES: Capabilities = Capabilities {
    direct: true,
    allocate: true,
    punch: true,
    alignment: 4_096,
};

/// A disk in memory. Clones share the same disk.
#[derive(Clone)]
pub struct SimDisk {
    state: Arc<Mutex<State>>,
}

impl std::fmt::Debug for SimDisk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SimDisk({} operations)", self.operations())
    }
}

impl SimDisk {
    /// Creates an empty disk of 1 TiB with all features.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self::with_capabilities(seed, CAPABILITIES)
    }

    /// Creates an empty disk of 1 TiB.
    #[must_use]
    pub fn with_capabilities(seed: u64, capabilities: Capabilities) -> Self {
        Self::of(State::new(seed, CAPACITY, capabilities))
    }

    fn of(state: State) -> Self {
        Self {
            state: Arc::new(Mutex::new(state)),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// The number of changing calls so far: `open` with [`OpenMode::CreateNew`], `create_dir`,
    /// `remove`, `rename` and `sync_dir`, and on files `write_at`, `sync`, `set_len`, `allocate`
    /// and `punch`. A crash between two of them is equivalent to a crash at the second.
    #[must_use]
    pub fn operations(&self) -> u64 {
        self.state().operations
    }

    /// Simulates a power failure during a changing call. `operation` is its number since the last
    /// boot, counted from 1. The call may have any part of its effect. It fails, and so do all
    /// later calls.
    pub fn crash_at(&self, operation: u64) {
        self.state().crash_at = Some(operation);
    }

    /// Simulates a power failure now. All later calls fail.
    pub fn power_off(&self) {
        self.state().off = true;
    }

    /// Returns the disk as it is after a power failure at this moment, or at the moment when the
    /// power failed. Different seeds give different results. This disk is not changed. Capacity,
    /// features and faults are kept, locks are released, and the operations are counted from 0.
    #[must_use]
    pub fn after_crash(&self, seed: u64) -> Self {
        Self::of(self.state().after_crash(seed))
    }

    /// Returns the disk as it is after this process was killed. All writes are visible, but none
    /// has become more durable. This disk is not changed.
    #[must_use]
    pub fn after_kill(&self) -> Self {
        Self::of(self.state().after_kill())
    }

    /// Adds a fault.
    pub fn inject(&self, fault: Fault) {
        self.state().faults.add(fault);
    }

    /// Removes all faults.
    pub fn clear_faults(&self) {
        self.state().faults.clear();
    }

    /// Whether a file was created in a directory with [`Disk::overwrite_in_place`].
    ///
    /// # Errors
    /// `NotFound`.
    pub fn is_overwritten_in_place(&self, name: &str) -> io::Result<bool> {
        let state = self.state();
        let file = state.tree.find(name)?;
        Ok(state.written_in_place.contains(&file))
    }

    /// Sets the capacity. The disk is full if it is below the space in use.
    pub fn set_capacity(&self, bytes: u64) {
        self.state().capacity = bytes;
    }

    /// Makes syncs succeed without any effect, like a faulty device. With this, a crash test can
    /// prove that it would fail.
    pub fn ignore_syncs(&self, ignore: bool) {
        self.state().ignores_syncs = ignore;
    }

    /// Flips one bit (0 is the lowest) of the stored byte at `offset`. This does not count as an
    /// operation.
    ///
    /// # Errors
    /// `NotFound`; `InvalidInput` after the end of the file.
    pub fn flip(&self, name: &str, offset: u64, bit: u8) -> io::Result<()> {
        self.rot(name, offset, 1, |_, byte| byte ^ (1 << (bit % 8)))
    }

    /// Puts the first `len` bytes of a file into the page cache, so that [`DiskFile::read_now`] can
    /// read them. This does not count as an operation.
    ///
    /// # Errors
    /// `NotFound`.
    pub fn keep_in_memory(&self, name: &str, len: u64) -> io::Result<()> {
        let mut state = self.state();
        let file = state.tree.find(name)?;
        state.in_memory.insert(file, len);
        Ok(())
    }

    /// Makes the byte at `offset` wrong in the page cache, like a bit that flips in memory. The disk
    /// keeps the correct byte. This does not count as an operation.
    ///
    /// # Errors
    /// `NotFound`.
    pub fn flip_in_memory(&self, name: &str, offset: u64) -> io::Result<()> {
        let mut state = self.state();
        let file = state.tree.find(name)?;
        state.wrong_in_memory.insert((file, offset));
        Ok(())
    }

    /// Replaces stored bytes durably, like corruption on the device. This does not count as an
    /// operation.
    ///
    /// # Errors
    /// `NotFound`; `InvalidInput` after the end of the file.
    pub fn poke(&self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let len = bytes.len() as u64;
        self.rot(name, offset, len, |index, byte| {
            bytes.get(index).copied().unwrap_or(byte)
        })
    }

    /// Returns the current content, independently of faults and power failures.
    ///
    /// # Errors
    /// `NotFound`; `InvalidInput` after the end of the file.
    pub fn peek(&self, name: &str, offset: u64, len: u64) -> io::Result<Vec<u8>> {
        let state = self.state();
        let content = state.content(state.tree.find(name)?)?;
        let end = check_range(offset, len)?;
        if end > content.len() {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        let mut bytes = vec![0; len as usize];
        content.read(&mut bytes, offset);
        Ok(bytes)
    }

    fn rot(
        &self,
        name: &str,
        offset: u64,
        len: u64,
        change: impl Fn(usize, u8) -> u8,
    ) -> io::Result<()> {
        let mut state = self.state();
        let file = state.tree.find(name)?;
        if check_range(offset, len)? > state.content(file)?.len() {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        state.change(file, |content| content.rot(offset, change, len))
    }
}

impl Disk for SimDisk {
    fn open(&self, name: &str, mode: OpenMode, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        let name = name::file(name)?;
        let mut state = self.state();
        state.look()?;
        let found = state.tree.find(name);
        if found.is_ok() || mode == OpenMode::CreateNew {
            state.faults.meet(FaultOn::Open, name, 0..u64::MAX)?;
        }
        let file = match (mode, found) {
            (OpenMode::Existing, found) => found?,
            (OpenMode::CreateNew, Err(error)) if error.kind() == io::ErrorKind::NotFound => {
                state.tree.check_dir(name::parent(name))?;
                let power = state.act()?;
                let file = state.create(name);
                if state.in_place.contains(name::parent(name)) {
                    state.written_in_place.insert(file);
                }
                power.then(file)?
            }
            (OpenMode::CreateNew, Err(error)) if error.kind() == io::ErrorKind::NotADirectory => {
                return Err(error);
            }
            (OpenMode::CreateNew, _) => return Err(io::ErrorKind::AlreadyExists.into()),
        };
        if let Some(inode) = state.inodes.get_mut(&file) {
            inode.opens += 1;
        }
        drop(state);
        let state = Arc::clone(&self.state);
        Ok(Arc::new(SimFile {
            state,
            file,
            name: name.to_owned(),
            access,
        }))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        let dir = name::directory(dir)?;
        let state = self.state();
        state.look()?;
        state.tree.check_dir(dir)?;
        Ok(state.tree.list(dir))
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        let dir = name::directory(dir)?;
        let mut state = self.state();
        let power = state.act()?;
        let made = state.tree.create_dir(dir);
        power.then(())?;
        made
    }

    fn overwrite_in_place(&self, dir: &str) -> io::Result<()> {
        let dir = name::directory(dir)?;
        let mut state = self.state();
        state.look()?;
        state.tree.check_dir(dir)?;
        state.in_place.insert(dir.to_owned());
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let name = name::file(name)?;
        let mut state = self.state();
        state.look()?;
        state.tree.find(name)?;
        let power = state.act()?;
        state.tree.set(name, None);
        state.collect();
        power.then(())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let (from, to) = (name::file(from)?, name::file(to)?);
        let mut state = self.state();
        state.look()?;
        let file = state.tree.find(from)?;
        match state.tree.find(to) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                state.tree.check_dir(name::parent(to))?;
            }
            target => {
                target?;
            }
        }
        let power = state.act()?;
        if from != to {
            state.tree.set(to, Some(file));
            state.tree.set(from, None);
            state.collect();
        }
        power.then(())
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        let dir = name::directory(dir)?;
        let mut state = self.state();
        state.look()?;
        state.tree.check_dir(dir)?;
        let power = state.act()?;
        state.sync_dir(dir, power)
    }

    fn space(&self) -> io::Result<Space> {
        let state = self.state();
        state.look()?;
        Ok(Space {
            total: state.capacity,
            free: state.capacity.saturating_sub(state.used()),
        })
    }

    fn capabilities(&self) -> Capabilities {
        self.state().capabilities
    }

    fn lock(&self, name: &str) -> io::Result<Box<dyn DiskLock>> {
        let file = self.open_or_create(name)?;
        if !self.state().locks.insert(name.to_owned()) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        Ok(Box::new(SimLock {
            disk: self.clone(),
            name: name.to_owned(),
            _file: file,
        }))
    }

    fn path(&self, _name: &str) -> Option<std::path::PathBuf> {
        None
    }
}

impl SimDisk {
    fn open_or_create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        match self.open(name, OpenMode::Existing, Access::Buffered) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.open(name, OpenMode::CreateNew, Access::Buffered)
            }
            opened => opened,
        }
    }
}

/// A lock on a simulated disk.
#[derive(Debug)]
struct SimLock {
    disk: SimDisk,
    name: String,
    _file: Arc<dyn DiskFile>,
}

impl DiskLock for SimLock {}

impl Drop for SimLock {
    fn drop(&mut self) {
        self.disk.state().locks.remove(&self.name);
    }
}

#[cfg(test)]
mod tests;
