//! Builds, writes and syncs one group at a time.

use cairn_model::planted::{Bug, planted};
use cairn_world::{DiskFile, buggify, is_shortage};
use std::collections::VecDeque;
use std::io;

use super::format::{self, BLOCK, GroupHeader, HEADER_LEN, Place, Record, Seed, Summary};
use super::group_buffer::GroupBuffer;
use super::identity::Keeper;
use super::index::{LapRuns, Location, Pointers, Serial};
use super::log::Done;
use super::segments::Segments;
use super::{JournalError, LogPosition};

/// Space in every group for the committed pointer.
const COMMITTED_LEN: usize = format::ENTRY_OVERHEAD;

/// A record that waits to be written.
pub(super) struct Pending {
    pub(super) record: Record,
    /// The serial number of an entry.
    pub(super) serial: Serial,
    /// Called once the record is durable.
    pub(super) done: Option<Done>,
}

/// The changes in a group.
#[derive(Default)]
pub(super) struct Written {
    pub(super) entries: Vec<(u64, Serial, Location)>,
    pub(super) done: Vec<Done>,
    pub(super) committed: Option<LogPosition>,
}

/// Writes at the end of the journal.
pub(super) struct Writer {
    pub(super) seed: Seed,
    /// `None` only while the journal is created.
    pub(super) keeper: Option<Keeper>,
    pub(super) segments: Segments,
    pub(super) group_len: usize,
    /// The segment in use.
    pub(super) current: u32,
    pub(super) lap: u64,
    pub(super) at: u64,
    /// The length of the last group.
    pub(super) last_len: u64,
    pub(super) next_number: u64,
    /// The newest lap of all segments.
    pub(super) newest_lap: u64,
    /// The vote and the pointers after the last group.
    pub(super) pointers: Pointers,
    pub(super) runs: LapRuns,
    /// See [`Summary::last_turn`].
    pub(super) last_turn: u64,
    /// The `oldest_lap` of the last durable group. Segments with older laps are free.
    pub(super) durable_oldest: u64,
    pub(super) sealed: bool,
    /// Whether a shortage prevents another segment.
    pub(super) short_of_space: bool,
    /// The lap in which a shortage has last kept the reserve from growing.
    pub(super) reserve_refused_in: u64,
    pub(super) buffer: GroupBuffer,
}

impl Writer {
    /// Creates a journal and writes its first group.
    pub(super) fn create(
        seed: Seed,
        mut segments: Segments,
        group_len: usize,
    ) -> Result<Self, JournalError> {
        segments
            .fill()
            .map_err(|error| JournalError::failed("make segments", &error))?;
        let mut writer = Self::after_lap(0, seed, segments, group_len);
        writer.write_group(&mut VecDeque::new(), None, &mut Written::default())?;
        Ok(writer)
    }

    /// A writer for an empty log, whose first lap follows `newest_lap`.
    pub(super) fn after_lap(
        newest_lap: u64,
        seed: Seed,
        segments: Segments,
        group_len: usize,
    ) -> Self {
        Self {
            seed,
            keeper: None,
            segments,
            group_len,
            current: 0,
            lap: 0,
            at: 0,
            last_len: 0,
            next_number: 1,
            newest_lap,
            pointers: Pointers::default(),
            runs: LapRuns::default(),
            last_turn: 0,
            durable_oldest: newest_lap + 1,
            sealed: false,
            short_of_space: false,
            reserve_refused_in: 0,
            buffer: GroupBuffer::default(),
        }
    }

    /// Takes as many records from `queue` as fit into one group, and makes them durable.
    ///
    /// The committed pointer is written only after the entry that it names, because recovery must find that entry.
    /// `written` has all records that were taken from the queue, also after an error. Then none of them may be
    /// acknowledged.
    pub(super) fn write_group(
        &mut self,
        queue: &mut VecDeque<Pending>,
        committed: Option<LogPosition>,
        written: &mut Written,
    ) -> Result<(), JournalError> {
        let wanted = queue
            .front()
            .map_or(0, |pending| pending.record.encoded_len());
        let first = self.room().is_none_or(|room| room < wanted)
            || self.segments.is_retired(self.current)
            || self.rotates_early();
        if first {
            self.rotate()?;
        }
        let place = Place {
            file: self.current,
            offset: self.at,
        };
        self.buffer.clear();
        if first {
            for record in self.pointers.records() {
                self.buffer.push(&record);
            }
        }
        let state_len = self.buffer.payload().len();
        let limit = self
            .room()
            .unwrap_or(0)
            .saturating_sub(state_len)
            .min(self.group_len.max(wanted));
        let limit = if buggify("journal-group-small") {
            limit.min(wanted)
        } else {
            limit
        };
        while let Some(pending) = queue.front() {
            if self.buffer.payload().len() - state_len + pending.record.encoded_len() > limit {
                break;
            }
            let Some(pending) = queue.pop_front() else {
                break;
            };
            self.take(pending, place, written);
        }
        if let Some(committed) = committed
            && self.pointers.committed != Some(committed)
            && self.runs.reaches(committed.index)
        {
            self.apply(&Record::Committed(committed));
            self.buffer.push(&Record::Committed(committed));
        }
        written.committed = self.pointers.committed;
        self.put(place, first)
    }

    fn take(&mut self, pending: Pending, place: Place, out: &mut Written) {
        self.apply(&pending.record);
        self.buffer.push(&pending.record);
        if let Record::Entry(position, bytes) = &pending.record {
            let end = HEADER_LEN + self.buffer.payload().len();
            let offset = place.offset + (end - bytes.len()) as u64;
            let location = Location {
                file: place.file,
                offset,
                len: u32::try_from(bytes.len()).unwrap_or(u32::MAX),
                sum: format::entry_sum(bytes),
            };
            out.entries.push((position.index, pending.serial, location));
        }
        out.done.extend(pending.done);
    }

    fn apply(&mut self, record: &Record) {
        if self.runs.is_turn(record) {
            self.last_turn = self.next_number;
        }
        self.pointers.apply(record);
        self.runs.apply(record, self.lap);
    }

    fn summary(&self) -> Summary {
        Summary {
            log_end: self.runs.log_end(),
            last_turn: self.last_turn,
        }
    }

    fn put(&mut self, place: Place, first: bool) -> Result<(), JournalError> {
        let payload = self.buffer.payload();
        let header = GroupHeader {
            lap: self.lap,
            number: self.next_number,
            durable_upto: self.next_number - 1,
            oldest_lap: self.runs.oldest(self.lap),
            payload_len: u32::try_from(payload.len()).unwrap_or(u32::MAX),
            payload_sum: self
                .seed
                .payload_sum(place, self.lap, self.next_number, payload),
            seal: false,
            first,
            summary: Some(self.summary()),
        };
        self.write_durably(place, &header)
            .map_err(|error| JournalError::failed("write a group", &error))?;
        if first && let Some(keeper) = &mut self.keeper {
            keeper
                .note_lap(self.lap)
                .map_err(|error| JournalError::failed("note a lap", &error))?;
        }
        self.last_len = header.disk_len();
        self.at += self.last_len;
        self.segments.set_used(self.current, self.at);
        self.next_number += 1;
        self.durable_oldest = header.oldest_lap;
        self.sealed = false;
        Ok(())
    }

    /// Writes a seal after the last group, if there is none yet.
    pub(super) fn seal(&mut self) -> Result<(), JournalError> {
        if self.sealed {
            return Ok(());
        }
        let place = Place {
            file: self.current,
            offset: self.at,
        };
        let header = GroupHeader {
            lap: self.lap,
            number: self.next_number,
            durable_upto: self.next_number - 1,
            oldest_lap: self.runs.oldest(self.lap),
            payload_len: 0,
            payload_sum: 0,
            seal: true,
            first: false,
            summary: Some(self.summary()),
        };
        self.buffer.clear();
        self.write_durably(place, &header)
            .map_err(|error| JournalError::failed("seal the journal", &error))?;
        self.sealed = true;
        Ok(())
    }

    /// Writes the buffer with this header.
    fn write_durably(&mut self, place: Place, header: &GroupHeader) -> io::Result<()> {
        let blocks = self.buffer.finish(&header.encode(&self.seed, place));
        let Some(segment) = self.segments.get(place.file) else {
            return Err(io::Error::new(io::ErrorKind::NotFound, "segment is gone"));
        };
        write_synced(segment.file.as_ref(), blocks, place.offset)
    }

    /// Whether the simulation wants the next segment before this one is full. It must be half full, so that the journal
    /// does not grow without bound.
    fn rotates_early(&self) -> bool {
        let segment = self.segments.get(self.current);
        segment.is_some_and(|segment| self.at > segment.len / 2) && buggify("journal-lap-early")
    }

    /// The payload bytes that still fit into the segment. The last block is for a seal.
    fn room(&self) -> Option<usize> {
        let segment = self.segments.get(self.current)?;
        let taken = self.at + (BLOCK + HEADER_LEN + COMMITTED_LEN) as u64;
        usize::try_from(segment.len.checked_sub(taken)?).ok()
    }

    /// Makes sure that a segment has room for `next`. Returns false if a shortage prevents that.
    pub(super) fn make_room(&mut self, next: &Pending) -> Result<bool, JournalError> {
        let fits = self.room() >= Some(next.record.encoded_len());
        if fits || self.segments.free(self.durable_oldest).is_some() {
            return Ok(true);
        }
        match self.segments.grow() {
            Ok(_) => Ok(true),
            Err(error) if is_shortage(&error) => Ok(false),
            Err(error) => Err(JournalError::failed("grow the journal", &error)),
        }
    }

    /// Continues in the next segment.
    fn rotate(&mut self) -> Result<(), JournalError> {
        let number = match self.segments.free(self.durable_oldest) {
            Some(number) => number,
            None => self
                .segments
                .grow()
                .map_err(|error| JournalError::failed("grow the journal", &error))?,
        };
        self.newest_lap += 1;
        self.lap = self.newest_lap;
        self.current = number;
        self.at = 0;
        self.segments.set_lap(number, self.lap);
        Ok(())
    }

    /// Prepares a part of the next segment once the current one is half full. The part is twice as long as the last
    /// group, and at least a 64th of the segment, so the segment is complete when it is needed. Returns whether there
    /// is more to do.
    pub(super) fn prepare(&mut self) -> Result<bool, JournalError> {
        let spare = self.segments.free(self.durable_oldest).is_some();
        let Some(segment) = self.segments.get(self.current) else {
            return Ok(false);
        };
        if spare || self.at <= segment.len / 2 {
            return Ok(false);
        }
        match self.grow_next() {
            Ok(whole) => {
                self.short_of_space = false;
                Ok(whole.is_none())
            }
            Err(error) if is_shortage(&error) => {
                // The current segment still has room, and purging the log frees others.
                self.short_of_space = true;
                Ok(false)
            }
            Err(error) => Err(JournalError::failed("grow the journal", &error)),
        }
    }

    fn grow_next(&mut self) -> io::Result<Option<u32>> {
        let step = self.segments.growth_step();
        self.segments.grow_by(step.max(2 * self.last_len))
    }

    /// Adds a part to a reserve that is too small for the log and for `state_len` bytes before it. Returns whether it did.
    pub(super) fn grow_reserve(&mut self, state_len: u64) -> Result<bool, JournalError> {
        if self.reserve_refused_in == self.lap
            || !self.segments.lacks_reserve(self.durable_oldest, state_len)
        {
            return Ok(false);
        }
        match self.grow_next() {
            Ok(_) => Ok(true),
            Err(error) if is_shortage(&error) => {
                self.reserve_refused_in = self.lap;
                Ok(false)
            }
            Err(error) => Err(JournalError::failed("grow the journal", &error)),
        }
    }

    /// Makes the next group begin a new file. The files that exist now are removed once nothing in them is needed.
    pub(super) fn renew(&mut self) -> Result<(), JournalError> {
        let fresh = self.segments.grow();
        let fresh = fresh.map_err(|error| JournalError::failed("renew the journal", &error))?;
        self.segments.retire_all_but(fresh);
        Ok(())
    }

    /// Removes files after [`Writer::renew`]. Returns whether any was removed.
    pub(super) fn remove_retired(&mut self) -> Result<bool, JournalError> {
        let removed = self.segments.remove_retired(self.durable_oldest);
        removed.map_err(|error| JournalError::failed("remove an old segment", &error))
    }

    /// Does the work for idle moments: prepares the next segment and removes surplus ones. Returns whether there is
    /// more to do.
    pub(super) fn tidy(&mut self, files_kept: usize, state_len: u64) -> Result<bool, JournalError> {
        if self.grow_reserve(state_len)? {
            return Ok(true);
        }
        self.short_of_space &= self.segments.free(self.durable_oldest).is_none();
        let segment = self.segments.get(self.current);
        let needs_next = segment.is_some_and(|segment| self.at > segment.len / 2);
        if needs_next && self.segments.free(self.durable_oldest).is_none() {
            return self.prepare();
        }
        let needed = self.segments.live(self.durable_oldest).count() + usize::from(needs_next);
        self.segments
            .shrink(self.durable_oldest, files_kept.max(needed))
            .map_err(|error| JournalError::failed("shrink the journal", &error))?;
        Ok(false)
    }
}

/// Writes bytes and returns after they are synced. A failed sync is an error.
fn write_synced(file: &dyn DiskFile, bytes: &[u8], offset: u64) -> io::Result<()> {
    if planted(Bug::JournalAckBeforeFsync) {
        // The groups before this one must be durable, because its header says so.
        file.sync()?;
        return file.write_at(bytes, offset);
    }
    file.write_at(bytes, offset)?;
    match file.sync() {
        Err(_) if planted(Bug::JournalSyncErrorIgnored) => Ok(()),
        synced => synced,
    }
}
