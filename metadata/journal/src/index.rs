//! The index of the log in memory: which entries there are, and where.

mod evicted;

use bytes::Bytes;
use std::collections::VecDeque;

use self::evicted::{EntryId, Evicted};
use super::format::Record;
use super::{JournalError, LogEntry, LogPosition, Vote};

/// The place of an entry's payload on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Location {
    pub(super) file: u32,
    pub(super) offset: u64,
    pub(super) len: u32,
    pub(super) sum: u64,
}

/// The vote and the log pointers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Pointers {
    pub(super) vote: Option<Vote>,
    pub(super) committed: Option<LogPosition>,
    pub(super) purged: Option<LogPosition>,
}

impl Pointers {
    /// The records that restore these values.
    pub(super) fn records(&self) -> Vec<Record> {
        let mut records = Vec::with_capacity(3);
        records.extend(self.vote.map(Record::Vote));
        records.extend(self.committed.map(Record::Committed));
        records.extend(self.purged.map(Record::Purged));
        records
    }

    pub(super) fn apply(&mut self, record: &Record) {
        match record {
            Record::Vote(vote) => self.vote = Some(*vote),
            Record::Committed(position) => self.committed = Some(*position),
            Record::Purged(position) => self.purged = self.purged.max(Some(*position)),
            Record::Truncate(_) | Record::Entry(..) => {}
        }
    }
}

/// Identifies an entry together with its index. While an entry is written, it may be truncated and replaced by another
/// one with the same index.
pub(super) type Serial = u64;

/// An entry whose payload is in memory.
#[derive(Clone, Debug)]
struct Slot {
    id: EntryId,
    location: Option<Location>,
    payload: Bytes,
}

/// An entry in memory, or its place on the disk.
#[derive(Clone, Debug)]
pub(super) enum Found {
    Ready(LogEntry),
    OnDisk(LogPosition, Serial, Location),
}

/// The index of the log. The entries of `evicted` and then of `slots` have consecutive indexes.
#[derive(Debug, Default)]
pub(super) struct Index {
    pub(super) pointers: Pointers,
    evicted: Evicted,
    slots: VecDeque<Slot>,
    next_serial: Serial,
    cached: usize,
    cache_len: usize,
}

impl Index {
    pub(super) fn new(cache_len: usize) -> Self {
        Self {
            cache_len,
            ..Self::default()
        }
    }

    pub(super) fn first_index(&self) -> Option<u64> {
        let first_cached = self.slots.front().map(|slot| slot.id.position.index);
        self.evicted.first_index().or(first_cached)
    }

    /// The last entry, or the last purged one if the log is empty.
    pub(super) fn last(&self) -> Option<LogPosition> {
        self.slots
            .back()
            .map(|slot| slot.id.position)
            .or_else(|| self.evicted.last())
            .or(self.pointers.purged)
    }

    /// The number of entries.
    pub(super) fn len(&self) -> usize {
        self.evicted.len() + self.slots.len()
    }

    /// The next index of the log. `None` before the first entry, which may have any index.
    fn expected(&self) -> Option<u64> {
        self.last().map(|last| last.index.saturating_add(1))
    }

    /// Adds a new entry.
    pub(super) fn push(&mut self, entry: LogEntry) -> Result<Serial, JournalError> {
        if let Some(expected) = self.expected()
            && expected != entry.position.index
        {
            return Err(JournalError::Gap {
                expected,
                found: entry.position.index,
            });
        }
        let id = self.identify(entry.position);
        self.cached += entry.payload.len();
        self.slots.push_back(Slot {
            id,
            location: None,
            payload: entry.payload,
        });
        Ok(id.serial)
    }

    /// Adds an entry that recovery has read, before any entry is pushed. The log may begin with any index, because older
    /// segments may have been removed.
    pub(super) fn restore(&mut self, position: LogPosition, location: Location) -> bool {
        if let Some(last) = self.evicted.last()
            && last.index.checked_add(1) != Some(position.index)
        {
            return false;
        }
        let id = self.identify(position);
        self.evicted.push(id, location);
        true
    }

    fn identify(&mut self, position: LogPosition) -> EntryId {
        let serial = self.next_serial;
        self.next_serial += 1;
        EntryId { position, serial }
    }

    /// Records the place of an entry that is durable now, unless the entry was removed in the meantime.
    pub(super) fn written(&mut self, index: u64, serial: Serial, location: Location) {
        if let Some(slot) = self.slot_mut(index)
            && slot.id.serial == serial
        {
            slot.location = Some(location);
        }
    }

    /// Removes the entries above `keep`, or all entries if it is `None`.
    pub(super) fn truncate(&mut self, keep: Option<u64>) {
        while let Some(last) = self.slots.back()
            && keep.is_none_or(|keep| last.id.position.index > keep)
        {
            if let Some(slot) = self.slots.pop_back() {
                self.cached -= slot.payload.len();
            }
        }
        self.evicted.truncate(keep);
    }

    /// Removes the entries up to `upto`.
    pub(super) fn purge(&mut self, upto: LogPosition) {
        self.pointers.apply(&Record::Purged(upto));
        self.evicted.purge(upto.index);
        while let Some(first) = self.slots.front()
            && first.id.position.index <= upto.index
        {
            if let Some(slot) = self.slots.pop_front() {
                self.cached -= slot.payload.len();
            }
        }
    }

    /// Drops the oldest durable payloads from memory until the cache is small enough.
    pub(super) fn evict(&mut self) {
        while self.cached > self.cache_len
            && let Some(slot) = self.slots.front()
            && let Some(location) = slot.location
        {
            self.cached -= slot.payload.len();
            self.evicted.push(slot.id, location);
            self.slots.pop_front();
        }
    }

    /// Frees the memory of all entries, as if they were purged.
    pub(super) fn forget(&mut self) {
        if let Some(last) = self.last() {
            self.purge(last);
        }
        self.slots.shrink_to_fit();
    }

    /// The bytes of all payloads in memory.
    #[cfg(test)]
    pub(super) fn cached(&self) -> usize {
        self.cached
    }

    fn slot_at(&self, index: u64) -> Option<usize> {
        let first = self.slots.front()?.id.position.index;
        usize::try_from(index.checked_sub(first)?).ok()
    }

    fn slot_mut(&mut self, index: u64) -> Option<&mut Slot> {
        let at = self.slot_at(index)?;
        self.slots.get_mut(at)
    }

    fn slot(&self, index: u64) -> Option<&Slot> {
        self.slots.get(self.slot_at(index)?)
    }

    fn id(&self, index: u64) -> Option<EntryId> {
        match self.slot(index) {
            Some(slot) => Some(slot.id),
            None => self.evicted.get(index).map(|(id, _)| id),
        }
    }

    /// The position of the entry at `index`.
    pub(super) fn position(&self, index: u64) -> Option<LogPosition> {
        self.id(index).map(|id| id.position)
    }

    /// The entry at `index`.
    pub(super) fn find(&self, index: u64) -> Option<Found> {
        if let Some(slot) = self.slot(index) {
            return Some(Found::Ready(LogEntry {
                position: slot.id.position,
                payload: slot.payload.clone(),
            }));
        }
        let (id, location) = self.evicted.get(index)?;
        Some(Found::OnDisk(id.position, id.serial, location))
    }

    /// Whether the entry at `index` is durable.
    pub(super) fn is_durable(&self, index: u64) -> bool {
        match self.slot(index) {
            Some(slot) => slot.location.is_some(),
            None => self.evicted.get(index).is_some(),
        }
    }

    /// Whether the entry at `index` is still the one with this serial number.
    pub(super) fn holds(&self, index: u64, serial: Serial) -> bool {
        self.id(index).is_some_and(|id| id.serial == serial)
    }
}

/// Which lap each written entry is in. Records that still wait to be written do not count, because a crash would lose
/// them.
#[derive(Debug, Default)]
pub(super) struct LapRuns {
    /// The first index and the lap of each run of entries, in ascending order.
    runs: VecDeque<(u64, u64)>,
    /// The first index that is not purged.
    start: u64,
    /// The index after the last entry.
    end: u64,
}

impl LapRuns {
    pub(super) fn apply(&mut self, record: &Record, lap: u64) {
        match record {
            Record::Entry(position, _) => {
                if self.runs.back().is_none_or(|(_, last)| *last != lap) {
                    self.runs.push_back((position.index, lap));
                }
                self.end = position.index.saturating_add(1);
            }
            Record::Truncate(keep) => {
                self.end = self.end.min(keep.map_or(0, |keep| keep.saturating_add(1)));
            }
            Record::Purged(upto) => self.start = self.start.max(upto.index.saturating_add(1)),
            Record::Vote(_) | Record::Committed(_) => return,
        }
        while self
            .runs
            .back()
            .is_some_and(|(first, _)| *first >= self.end)
        {
            self.runs.pop_back();
        }
        while self
            .runs
            .get(1)
            .is_some_and(|(next, _)| *next <= self.start)
        {
            self.runs.pop_front();
        }
        if self.end <= self.start {
            self.runs.clear();
        }
    }

    /// The oldest lap with an entry, or `current` if there is no entry.
    pub(super) fn oldest(&self, current: u64) -> u64 {
        self.runs.front().map_or(current, |(_, lap)| *lap)
    }

    /// The index after the last entry, or after the last purged one.
    pub(super) fn log_end(&self) -> u64 {
        self.end.max(self.start)
    }

    /// Whether `record` would change the vote or remove entries from the end.
    pub(super) fn is_turn(&self, record: &Record) -> bool {
        match record {
            Record::Vote(_) => true,
            Record::Truncate(keep) => keep.map_or(0, |keep| keep.saturating_add(1)) < self.end,
            Record::Committed(_) | Record::Purged(_) | Record::Entry(..) => false,
        }
    }

    /// Whether the entry at `index` was written.
    pub(super) fn reaches(&self, index: u64) -> bool {
        index < self.end
    }
}

#[cfg(test)]
mod tests;
