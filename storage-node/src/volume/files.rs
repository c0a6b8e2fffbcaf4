//! Segment files: their names and their open handles.
//!
//! The file of a segment stays open until the segment is sealed. With buffered I/O this is
//! necessary: if no handle is open, the kernel may forget that a write has failed. Of the other
//! files a bounded number stays open.
//!
//! Async code looks for open files. Closing a file can wait for the disk, so no file is closed under the lock.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex};

use cairn_store::access::is_damage;
use cairn_world::{Access, Disk, DiskFile, OpenMode, buggify, lock};

use super::identity;
use crate::tuning::{FILES_OPEN, UNIT};

/// The directory of the segment files.
pub(crate) const DIR: &str = "segments";

/// The name of a segment's file.
pub(crate) fn name(number: u64) -> String {
    format!("{DIR}/{number:016x}.seg")
}

/// The inverse of [`name`] for a file name within [`DIR`]. Returns `None` for other files.
pub(crate) fn number(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(".seg")?;
    let plain = digits.len() == 16
        && digits
            .bytes()
            .all(|byte| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte));
    plain
        .then(|| u64::from_str_radix(digits, 16).ok())
        .flatten()
}

/// Open files. Of sealed segments, a file that was not used lately is closed first.
#[derive(Debug)]
pub(crate) struct Files {
    disk: Arc<dyn Disk>,
    access: Access,
    /// The most sealed segments with open files.
    sealed_max: usize,
    open: Mutex<Open>,
}

#[derive(Debug, Default)]
struct Open {
    /// The files of segments that are not sealed yet.
    written: BTreeMap<u64, Arc<dyn DiskFile>>,
    /// The files of sealed segments.
    files: BTreeMap<u64, Sealed>,
    /// The segment at which the search for an unused file continues.
    hand: u64,
    /// Segments that could not be accessed when their files were last opened.
    refused: BTreeSet<u64>,
}

#[derive(Debug)]
struct Sealed {
    file: Arc<dyn DiskFile>,
    /// Whether the file was used since the last search has passed it.
    is_used: bool,
}

impl Open {
    /// Removes an unused file by the clock algorithm, whose average cost does not grow with the number of files.
    fn evict(&mut self) -> Option<Sealed> {
        loop {
            let next = self.files.range(self.hand..).next();
            let number = *next.or_else(|| self.files.first_key_value())?.0;
            self.hand = number.wrapping_add(1);
            if !std::mem::take(&mut self.files.get_mut(&number)?.is_used) {
                return self.files.remove(&number);
            }
        }
    }
}

impl Files {
    pub(crate) fn new(disk: Arc<dyn Disk>) -> Self {
        let capabilities = disk.capabilities();
        let fits = capabilities.direct
            && usize::try_from(capabilities.alignment)
                .is_ok_and(|alignment| alignment > 0 && UNIT.is_multiple_of(alignment));
        Self {
            disk,
            access: if fits {
                Access::Direct
            } else {
                Access::Buffered
            },
            sealed_max: FILES_OPEN,
            open: Mutex::default(),
        }
    }

    /// Keeps the files of at most this many sealed segments open.
    pub(crate) fn keeping(self, sealed_max: usize) -> Self {
        Self { sealed_max, ..self }
    }

    fn open(&self) -> std::sync::MutexGuard<'_, Open> {
        lock(&self.open)
    }

    /// Adds the path of a segment's file to an error.
    pub(crate) fn named(&self, number: u64, error: &io::Error) -> io::Error {
        identity::named(self.disk.as_ref(), &name(number), error)
    }

    /// Returns the file of a segment if it is open.
    pub(crate) fn opened(&self, number: u64) -> Option<Arc<dyn DiskFile>> {
        let mut open = self.open();
        if let Some(file) = open.written.get(&number) {
            return Some(Arc::clone(file));
        }
        if buggify("segment-file-reopened") {
            open.files.remove(&number);
        }
        let sealed = open.files.get_mut(&number)?;
        sealed.is_used = true;
        Some(Arc::clone(&sealed.file))
    }

    /// Returns the file of a segment and opens it if necessary.
    pub(crate) fn get(&self, number: u64) -> io::Result<Arc<dyn DiskFile>> {
        if let Some(file) = self.opened(number) {
            return Ok(file);
        }
        let opened = self
            .disk
            .open(&name(number), OpenMode::Existing, self.access);
        let file = opened.map_err(|error| self.refused(number, &error))?;
        self.keep(number, &file);
        Ok(file)
    }

    /// Adds the path to an error. Only the first of several consecutive errors is logged.
    fn refused(&self, number: u64, error: &io::Error) -> io::Error {
        let is_gone = |error: &io::Error| error.kind() == io::ErrorKind::NotFound;
        // A missing file proves no loss while the whole folder is away.
        if is_gone(error) && self.disk.space().is_err_and(|error| is_gone(&error)) {
            let why = "the folder of the shards was deleted, moved or unmounted";
            return io::Error::new(io::ErrorKind::NotConnected, why);
        }
        let named = self.named(number, error);
        if !is_damage(error) && self.open().refused.insert(number) {
            tracing::error!(error = %named, "a segment cannot be accessed, so its shards are unavailable");
        }
        named
    }

    /// Creates the file of a new segment.
    pub(crate) fn create(&self, number: u64) -> io::Result<Arc<dyn DiskFile>> {
        let file = self
            .disk
            .open(&name(number), OpenMode::CreateNew, self.access)?;
        self.open().written.insert(number, Arc::clone(&file));
        Ok(file)
    }

    /// Must be called once a segment is complete and synced. Its file may be closed from then on.
    pub(crate) fn sealed(&self, number: u64) {
        let file = self.open().written.remove(&number);
        if let Some(file) = file {
            self.keep(number, &file);
        }
    }

    fn keep(&self, number: u64, file: &Arc<dyn DiskFile>) {
        let mut open = self.open();
        if open.refused.remove(&number) {
            tracing::info!(segment = number, "a segment is accessible again");
        }
        let sealed = Sealed {
            file: Arc::clone(file),
            is_used: true,
        };
        let replaced = open.files.insert(number, sealed);
        let evicted = (open.files.len() > self.sealed_max).then(|| open.evict());
        drop(open);
        drop((replaced, evicted));
    }

    /// Closes and removes a segment's file. This is durable after a sync of [`DIR`].
    pub(crate) fn remove(&self, number: u64) -> io::Result<()> {
        // The name goes first. Otherwise a reader could open the file again, and its cached handle would keep the blocks.
        let removed = self.disk.remove(&name(number));
        let mut open = self.open();
        let handles = (open.written.remove(&number), open.files.remove(&number));
        open.refused.remove(&number);
        drop(open);
        drop(handles);
        removed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_world::sim::SimDisk;

    #[test]
    fn names_and_numbers_match_and_other_files_are_ignored() {
        assert_eq!(number("00000000000000ff.seg"), Some(255));
        assert_eq!(name(255), "segments/00000000000000ff.seg");
        for stranger in [
            "ff.seg",
            "00000000000000FF.seg",
            "00000000000000ff.tmp",
            "+0000000000000ff.seg",
        ] {
            assert_eq!(number(stranger), None, "{stranger}");
        }
    }

    #[test]
    fn handles_of_sealed_segments_are_bounded_and_come_back() {
        let disk = SimDisk::new(1);
        disk.create_dir(DIR).unwrap();
        let files = Files::new(Arc::new(disk)).keeping(5);
        for number in 0..9 {
            files.create(number).unwrap();
            files.sealed(number);
        }
        assert_eq!(files.open().files.len(), 5);
        assert!(files.open().written.is_empty());
        assert!(files.get(0).is_ok());
        files.remove(0).unwrap();
        assert_eq!(files.get(0).unwrap_err().kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn a_file_in_use_stays_open_while_others_come_and_go() {
        let disk = SimDisk::new(1);
        disk.create_dir(DIR).unwrap();
        let files = Files::new(Arc::new(disk)).keeping(5);
        let add = |number| {
            files.create(number).unwrap();
            files.sealed(number);
        };
        (0..10).for_each(add);
        let popular = files.get(9).unwrap();
        let reopened = (10..100).filter(|number| {
            add(*number);
            !Arc::ptr_eq(&popular, &files.get(9).unwrap())
        });
        assert_eq!(reopened.count(), 0);
    }

    /// Linux reports a failed write of the page cache once, and only to handles that were open at
    /// that time. If the handle was closed before the sync, the error is lost.
    #[test]
    fn the_handle_of_a_segment_being_written_is_never_closed() {
        let disk = SimDisk::new(1);
        disk.create_dir(DIR).unwrap();
        let files = Files::new(Arc::new(disk));
        let written = files.create(0).unwrap();
        for number in 1..=FILES_OPEN as u64 + 9 {
            files.create(number).unwrap();
            files.sealed(number);
        }
        assert!(Arc::ptr_eq(&written, &files.get(0).unwrap()));
    }
}
