//! The disk that is read. Its callers wait for it themselves, so the mirror can only count their unfinished operations.
//!
//! All handles of the disk are kept here. So a closed mirror can let go of the disk while its callers still exist.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use cairn_world::{Access, Disk, DiskFile, DiskLock, lock};

use super::replica::Lane;

/// The error of every operation after the mirror was closed. Its kind does not stand for damage.
pub(super) fn closed() -> io::Error {
    let why = "these copies of the metadata were closed";
    io::Error::new(io::ErrorKind::NotConnected, why)
}

/// A file that a caller has open.
#[derive(Clone, Debug)]
pub(super) struct OpenFile {
    pub(super) file: Arc<dyn DiskFile>,
    /// `None` once the file is removed, or is in a folder that new copies do not get.
    pub(super) name: Option<String>,
    pub(super) access: Access,
    pub(super) lane: Lane,
}

#[derive(Debug, Default)]
pub(super) struct Handles {
    disk: Option<Arc<dyn Disk>>,
    pub(super) files: BTreeMap<u64, OpenFile>,
    pub(super) locks: BTreeMap<String, Box<dyn DiskLock>>,
}

#[derive(Debug, Default)]
struct Operations {
    begun: u64,
    running: BTreeMap<u64, Lane>,
    is_closed: bool,
}

/// The disk that is read, and the operations in progress on it.
#[derive(Debug)]
pub(super) struct Source {
    handles: Mutex<Handles>,
    operations: Mutex<Operations>,
}

impl Source {
    pub(super) fn new(disk: Arc<dyn Disk>) -> Self {
        let handles = Handles {
            disk: Some(disk),
            ..Handles::default()
        };
        Self {
            handles: Mutex::new(handles),
            operations: Mutex::default(),
        }
    }

    /// The handles. They must not stay locked during an operation.
    pub(super) fn handles(&self) -> MutexGuard<'_, Handles> {
        lock(&self.handles)
    }

    pub(super) fn disk(&self) -> Option<Arc<dyn Disk>> {
        self.handles().disk.clone()
    }

    /// Carries out an operation. It fails if the mirror was closed before its end.
    pub(super) fn run<T>(
        &self,
        operation: impl FnOnce(&dyn Disk) -> io::Result<T>,
    ) -> io::Result<T> {
        self.run_in(Lane::Files, operation)
    }

    /// Like [`Source::run`], for an operation on a file of this lane.
    pub(super) fn run_in<T>(
        &self,
        lane: Lane,
        operation: impl FnOnce(&dyn Disk) -> io::Result<T>,
    ) -> io::Result<T> {
        let number = {
            let mut operations = lock(&self.operations);
            if operations.is_closed {
                return Err(closed());
            }
            operations.begun += 1;
            let number = operations.begun;
            operations.running.insert(number, lane);
            number
        };
        let disk = self.disk().ok_or_else(closed);
        let done = disk.and_then(|disk| operation(disk.as_ref()));
        lock(&self.operations).running.remove(&number);
        self.check_open().and(done)
    }

    /// The number of the oldest operation in progress.
    pub(super) fn oldest_operation(&self) -> Option<u64> {
        lock(&self.operations).running.keys().next().copied()
    }

    /// The number of the oldest operation in progress on the log.
    pub(super) fn log_operation(&self) -> Option<u64> {
        let operations = lock(&self.operations);
        let mut running = operations.running.iter();
        running.find_map(|(number, lane)| (*lane == Lane::Log).then_some(*number))
    }

    pub(super) fn check_open(&self) -> io::Result<()> {
        if lock(&self.operations).is_closed {
            Err(closed())
        } else {
            Ok(())
        }
    }

    pub(super) fn close(&self) {
        lock(&self.operations).is_closed = true;
    }

    /// Closes all handles, unless an operation can still change the disk. Returns whether it did.
    pub(super) fn release(&self) -> bool {
        if self.check_open().is_ok() || self.oldest_operation().is_some() {
            return false;
        }
        let handles = std::mem::take(&mut *self.handles());
        drop(handles);
        true
    }

    /// Notes that the file `from` is removed, or has another name.
    pub(super) fn note_moved(&self, from: &str, to: Option<&str>) {
        let mut handles = self.handles();
        let files = handles.files.values_mut();
        for open in files.filter(|open| open.name.as_deref() == Some(from)) {
            open.name = to.map(str::to_owned);
        }
    }
}
