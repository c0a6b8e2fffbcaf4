//! Scans a segment for records and tombstones.
//!
//! The scanner skips the cells of a valid record. Outside of records it tries each unit. Unreadable
//! units are skipped and counted. If the file cannot be accessed, the scan ends early and
//! [`Scanner::check`] returns the error.

use std::io;

use bytes::Bytes;
use cairn_store::access::is_damage;
use cairn_world::DiskFile;

use super::index::Entry;
use super::ledger::Place;
use super::span::{self, Source};
use crate::format::record::{decode_header, decode_trailer};
use crate::format::{HEADER_LEN, Salt, Tombstone, tombstone};
use crate::tuning::{SCAN_WINDOW, UNIT, UNIT_U64};

/// An item that was found in a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Item {
    /// A record with a valid header and trailer.
    Record(Entry),
    /// The number of a unit, and the tombstones in it.
    Tombstones(u32, Vec<Tombstone>),
}

/// A scan of one segment.
pub(crate) struct Scanner<'a> {
    file: &'a dyn DiskFile,
    number: u64,
    salt: Salt,
    /// The number of units in the file.
    end: u32,
    next: u32,
    window: Bytes,
    window_at: u32,
    /// The first unit after the last valid item.
    pub(crate) used: u32,
    /// The number of units that could not be read.
    pub(crate) unreadable: u64,
    /// The unit before which the last item begins, if the scan looks for torn records.
    torn_before: Option<u32>,
    /// The units outside of the valid items that may hold bytes of a client.
    pub(crate) torn: Vec<Place>,
    /// The error that ended the scan early.
    refused: Option<io::Error>,
}

impl<'a> Scanner<'a> {
    /// Starts a scan of segment `number` at unit `from`. The header is skipped.
    pub(crate) fn new(
        file: &'a dyn DiskFile,
        number: u64,
        salt: Salt,
        from: u32,
    ) -> io::Result<Self> {
        let end = u32::try_from(file.len()? / UNIT_U64).unwrap_or(u32::MAX);
        Ok(Self {
            file,
            number,
            salt,
            end,
            next: from.max(1),
            window: Bytes::new(),
            window_at: 0,
            used: 1,
            unreadable: 0,
            torn_before: None,
            torn: Vec::new(),
            refused: None,
        })
    }

    /// Makes the scan fill [`Scanner::torn`], and end with the last item that begins before unit `end`.
    pub(crate) fn for_torn_records_before(self, end: u32) -> Self {
        Self {
            torn_before: Some(end.min(self.end)),
            ..self
        }
    }

    /// Notes a unit that belongs to no valid item, unless it is erased already.
    fn note_torn(&mut self, unit: u32, bytes: &[u8]) {
        let kept = if unit == 1 { HEADER_LEN } else { 0 };
        if bytes.get(kept..) == [0; UNIT].get(kept..) {
            return;
        }
        match self.torn.last_mut() {
            Some(last) if last.unit + last.units == unit => last.units += 1,
            _ => self.torn.push(Place {
                segment: self.number,
                unit,
                units: 1,
            }),
        }
    }

    /// Returns the error if the file could not be accessed. Callers must check this before they use
    /// the result of the scan.
    pub(crate) fn check(&mut self) -> io::Result<()> {
        self.refused.take().map_or(Ok(()), Err)
    }

    /// Reads some bytes. Returns `None` if they are lost or the file cannot be accessed.
    fn read(&mut self, at: u64, len: u64) -> Option<Bytes> {
        match span::read(self.file, at, len, Source::Disk) {
            Ok(bytes) => Some(bytes),
            Err(error) => {
                if !is_damage(&error) {
                    self.refused = Some(error);
                }
                None
            }
        }
    }

    /// The unit at which the scan continues.
    pub(crate) fn position(&self) -> u32 {
        self.next
    }

    fn unit(&mut self, unit: u32) -> Option<Bytes> {
        if let Some(bytes) = self.in_window(unit) {
            return Some(bytes);
        }
        let at = u64::from(unit) * UNIT_U64;
        let left = u64::from(self.end.saturating_sub(unit)) * UNIT_U64;
        if let Some(window) = self.read(at, left.min(SCAN_WINDOW as u64)) {
            self.window = window;
            self.window_at = unit;
            return self.in_window(unit);
        }
        if self.refused.is_some() {
            return None;
        }
        // One unreadable unit must not hide the others in the same window.
        let bytes = self.read(at, UNIT_U64);
        self.unreadable += u64::from(bytes.is_none());
        bytes
    }

    fn in_window(&self, unit: u32) -> Option<Bytes> {
        let from = usize::try_from(unit.checked_sub(self.window_at)?).ok()? * UNIT;
        (from + UNIT <= self.window.len()).then(|| self.window.slice(from..from + UNIT))
    }

    fn record(&mut self, unit: u32, bytes: &[u8]) -> Option<Entry> {
        let shape = decode_header(bytes, self.salt, unit)?;
        let units = shape.units()?;
        if u64::from(unit) + u64::from(units) > u64::from(self.end) {
            return None;
        }
        let header: &[u8; HEADER_LEN] = bytes.first_chunk()?;
        let at = u64::from(unit) * UNIT_U64 + shape.trailer_offset();
        let Some(trailer) = self.read(at, shape.trailer_len() as u64) else {
            self.unreadable += 1;
            return None;
        };
        let trailer = decode_trailer(&trailer, &shape, self.salt, header)?;
        Some(Entry {
            shape,
            place: Place {
                segment: self.number,
                unit,
                units,
            },
            sequence: trailer.sequence,
            chunk: trailer.chunk,
        })
    }
}

impl Iterator for Scanner<'_> {
    type Item = Item;

    fn next(&mut self) -> Option<Item> {
        while self.next < self.torn_before.unwrap_or(self.end) && self.refused.is_none() {
            let unit = self.next;
            self.next += 1;
            let Some(bytes) = self.unit(unit) else {
                continue;
            };
            if let Some(entry) = self.record(unit, &bytes) {
                self.next = unit + entry.place.units;
                self.used = self.next;
                return Some(Item::Record(entry));
            }
            if let Some(found) = tombstone::decode(&bytes, self.salt, unit) {
                self.used = self.next;
                return Some(Item::Tombstones(unit, found));
            }
            if self.torn_before.is_some() {
                self.note_torn(unit, &bytes);
            }
        }
        None
    }
}
