//! Reads entries from memory or from the disk.

use bytes::Bytes;
use cairn_store::access::is_damage;
use cairn_world::{Access, DiskFile, OpenMode, lock};
use std::ops::Range;

use super::format::{self, Place};
use super::index::{Found, Location};
use super::log::Journal;
use super::settings::READ_AHEAD;
use super::sweep::Window;
use super::{JournalError, LogEntry, segments};

impl Journal {
    /// Reads the entries in `range`, up to `max_bytes` of payload but at least one.
    ///
    /// # Errors
    /// [`JournalError::Damaged`] if the data on the disk has changed, or the error that has stopped the journal.
    pub fn entries(
        &self,
        range: Range<u64>,
        max_bytes: usize,
    ) -> Result<Vec<LogEntry>, JournalError> {
        let mut window = Window::default();
        loop {
            let found = self.find(range.clone(), max_bytes)?;
            let mut entries = Vec::with_capacity(found.len());
            for found in found {
                match found {
                    Found::Ready(entry) => entries.push(entry),
                    Found::OnDisk(position, serial, location) => {
                        match self.load(&mut window, location) {
                            Ok(payload) => entries.push(LogEntry { position, payload }),
                            Err(error) if self.holds(position.index, serial) => return Err(error),
                            // The entry was purged during the read, and its place was overwritten.
                            Err(_) => break,
                        }
                    }
                }
            }
            if !entries.is_empty() || self.find(range.clone(), 0)?.is_empty() {
                return Ok(entries);
            }
            window = Window::default();
        }
    }

    fn find(&self, range: Range<u64>, max_bytes: usize) -> Result<Vec<Found>, JournalError> {
        let front = self.usable()?;
        let mut found = Vec::new();
        let mut bytes = 0;
        let first = front.index.first_index().unwrap_or(range.end);
        for index in range.start.max(first)..range.end {
            let Some(next) = front.index.find(index) else {
                break;
            };
            bytes += match &next {
                Found::Ready(entry) => entry.payload.len(),
                Found::OnDisk(_, _, location) => location.len as usize,
            };
            if bytes > max_bytes && !found.is_empty() {
                break;
            }
            found.push(next);
        }
        Ok(found)
    }

    fn holds(&self, index: u64, serial: u64) -> bool {
        lock(&self.shared.front).index.holds(index, serial)
    }

    /// Reads the payload of an entry, from a replica of the disk if it is damaged on the first.
    fn load(&self, window: &mut Window, location: Location) -> Result<Bytes, JournalError> {
        let handle = lock(&self.shared.front).files.get(&location.file).cloned();
        let name = || segments::name(&self.shared.settings.dir, location.file);
        let loaded = self.load_from(window, handle.as_deref(), location);
        loaded.or_else(|error| {
            let replicas = self.shared.disk.replicas();
            let good = replicas.iter().find_map(|disk| {
                let file = disk
                    .open(&name(), OpenMode::Existing, Access::Direct)
                    .ok()?;
                *window = Window::default();
                self.load_from(window, Some(&*file), location).ok()
            });
            good.ok_or(error)
        })
    }

    fn load_from(
        &self,
        window: &mut Window,
        handle: Option<&dyn DiskFile>,
        location: Location,
    ) -> Result<Bytes, JournalError> {
        let damaged = |reason: String| JournalError::Damaged {
            file: segments::name(&self.shared.settings.dir, location.file),
            from: location.offset,
            to: location.offset + u64::from(location.len),
            reason,
        };
        let Some(handle) = handle else {
            return Err(damaged("the segment file is missing".to_owned()));
        };
        let place = Place {
            file: location.file,
            offset: location.offset,
        };
        let mut read = |ahead| window.read(handle, place, location.len as usize, ahead);
        // The bytes after the entry may be unreadable.
        let payload = read(READ_AHEAD).or_else(|_| read(0)).map_err(|error| {
            if is_damage(&error) {
                damaged(error.to_string())
            } else {
                JournalError::failed("read an entry", &error)
            }
        })?;
        match payload {
            Some(payload) if format::entry_sum(&payload) == location.sum => Ok(payload),
            _ => Err(damaged("the checksum of an entry is wrong".to_owned())),
        }
    }
}
