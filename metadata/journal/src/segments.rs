//! Creates, zeroes and removes the segment files of the journal.
//!
//! The unused part of the files is the reserve for deletions on a disk that other programs have filled. A new store has
//! nothing to delete, so it begins with short files, and adds files of the full size as it stores more.

use cairn_world::{Access, AlignedBuf, Disk, DiskFile, OpenMode};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use super::format::BLOCK;
use super::settings::SWEEP_LEN;
use super::{JournalError, JournalSettings};

/// One segment file.
#[derive(Clone, Debug)]
pub(super) struct Segment {
    pub(super) file: Arc<dyn DiskFile>,
    pub(super) len: u64,
    /// The newest lap in the file; 0 if there is none.
    pub(super) lap: u64,
    /// The end of the last durable group of that lap.
    pub(super) used: u64,
    /// Whether the file is removed instead of being used again.
    is_retired: bool,
}

/// All segment files of a journal.
#[derive(Debug)]
pub(super) struct Segments {
    disk: Arc<dyn Disk>,
    dir: String,
    segment_len: u64,
    first_len: u64,
    at_rest: u32,
    files: BTreeMap<u32, Segment>,
    growing: Option<Growing>,
}

/// A new file that is zeroed in parts between the groups. Zeroing it at once would delay the groups for too long.
#[derive(Debug)]
struct Growing {
    number: u32,
    file: Arc<dyn DiskFile>,
    len: u64,
    zeros: AlignedBuf,
    zeroed: u64,
}

const PREFIX: &str = "segment-";
/// Until the journal has its usual files, they are this many times as long as what the member has stored.
const RESERVE_FACTOR: u64 = 4;

impl Segments {
    /// Opens all segment files. The directory is synced first, because a process that was killed may have left a new
    /// file whose name is not durable.
    pub(super) fn open(
        disk: Arc<dyn Disk>,
        settings: &JournalSettings,
    ) -> Result<Self, JournalError> {
        let mut segments = Self {
            disk,
            dir: settings.dir.clone(),
            segment_len: settings.segment_len,
            first_len: settings.shortest_len(),
            at_rest: settings.segments,
            files: BTreeMap::new(),
            growing: None,
        };
        let list = || {
            segments.disk.sync_dir(&segments.dir)?;
            segments.disk.list(&segments.dir)
        };
        let names = list().map_err(|error| JournalError::failed("list the journal", &error))?;
        for number in names.iter().filter_map(|name| parse(name)) {
            let name = segments.name(number);
            let opened = segments
                .disk
                .open(&name, OpenMode::Existing, Access::Direct);
            let file = opened.map_err(|error| JournalError::failed(&name, &error))?;
            let len = file
                .len()
                .map_err(|error| JournalError::failed(&name, &error))?;
            let segment = Segment {
                file,
                len: whole_blocks(len),
                lap: 0,
                used: 0,
                is_retired: false,
            };
            segments.files.insert(number, segment);
        }
        Ok(segments)
    }

    /// The path of a segment file on the disk.
    pub(super) fn name(&self, number: u32) -> String {
        name(&self.dir, number)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    pub(super) fn count(&self) -> usize {
        self.files.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (u32, &Segment)> {
        self.files
            .iter()
            .map(|(number, segment)| (*number, segment))
    }

    pub(super) fn get(&self, number: u32) -> Option<&Segment> {
        self.files.get(&number)
    }

    pub(super) fn set_lap(&mut self, number: u32, lap: u64) {
        if let Some(segment) = self.files.get_mut(&number) {
            segment.lap = lap;
            segment.used = 0;
        }
    }

    pub(super) fn set_used(&mut self, number: u32, used: u64) {
        if let Some(segment) = self.files.get_mut(&number) {
            segment.used = used;
        }
    }

    /// The newest lap of all files.
    pub(super) fn newest_lap(&self) -> u64 {
        self.files
            .values()
            .map(|segment| segment.lap)
            .max()
            .unwrap_or(0)
    }

    /// The segments with lap `oldest` or a newer one.
    pub(super) fn live(&self, oldest: u64) -> impl Iterator<Item = &Segment> {
        let all = self.files.values();
        all.filter(move |segment| segment.lap >= oldest)
    }

    /// The bytes of all files.
    pub(super) fn total_len(&self) -> u64 {
        self.files.values().map(|segment| segment.len).sum()
    }

    fn full_size_count(&self) -> usize {
        let all = self.files.values();
        all.filter(|file| file.len == self.segment_len).count()
    }

    fn is_starting(&self) -> bool {
        self.first_len < self.segment_len && self.full_size_count() < self.at_rest as usize
    }

    /// Whether a file of this length may be used again.
    fn is_reusable(&self, len: u64) -> bool {
        len == self.segment_len || len == self.first_len && self.is_starting()
    }

    /// Whether the reserve is too small for a log that begins in lap `oldest`, and for `state_len` bytes before it.
    pub(super) fn lacks_reserve(&self, oldest: u64, state_len: u64) -> bool {
        let logged = || self.live(oldest).map(|segment| segment.used).sum::<u64>();
        self.is_starting() && self.total_len() < RESERVE_FACTOR * (logged() + state_len)
    }

    /// A file with a lap older than `oldest`, which can be used again.
    pub(super) fn free(&self, oldest: u64) -> Option<u32> {
        let is_free = |segment: &Segment| {
            segment.lap < oldest && self.is_reusable(segment.len) && !segment.is_retired
        };
        self.files
            .iter()
            .find(|(_, segment)| is_free(segment))
            .map(|(number, _)| *number)
    }

    /// The part of a new file that is zeroed between two groups, at least.
    pub(super) fn growth_step(&self) -> u64 {
        (self.segment_len / 64).next_multiple_of(BLOCK as u64)
    }

    /// Creates a zeroed file, or finishes one that was begun. It is durable when the function returns.
    pub(super) fn grow(&mut self) -> io::Result<u32> {
        loop {
            if let Some(number) = self.grow_by(self.segment_len)? {
                return Ok(number);
            }
        }
    }

    /// Zeroes the next `bytes` of a new file. Returns its number once the file is complete and durable.
    pub(super) fn grow_by(&mut self, bytes: u64) -> io::Result<Option<u32>> {
        let mut growing = match self.growing.take() {
            Some(growing) => growing,
            None => self.begin(self.segment_len)?,
        };
        let number = growing.number;
        match self.zero(&mut growing, bytes) {
            Ok(false) => {
                self.growing = Some(growing);
                Ok(None)
            }
            Ok(true) => {
                let segment = Segment {
                    file: growing.file,
                    len: growing.len,
                    lap: 0,
                    used: 0,
                    is_retired: false,
                };
                self.files.insert(number, segment);
                Ok(Some(number))
            }
            Err(error) => {
                // Remove the incomplete file, because the disk may be full. Also remove a file whose name could not be
                // synced: the name may never become durable, but the next start would see it and use the file.
                drop(growing);
                let _ = self.disk.remove(&self.name(number));
                Err(error)
            }
        }
    }

    fn begin(&self, len: u64) -> io::Result<Growing> {
        let mut number = 1;
        while self.files.contains_key(&number) {
            number += 1;
        }
        let name = self.name(number);
        let file = self.disk.open(&name, OpenMode::CreateNew, Access::Direct)?;
        Ok(Growing {
            number,
            file,
            len,
            zeros: AlignedBuf::zeroed(
                usize::try_from(len).map_or(SWEEP_LEN, |len| len.min(SWEEP_LEN)),
            ),
            zeroed: 0,
        })
    }

    /// Zeroes the next `bytes`. Returns whether the file is complete and durable.
    fn zero(&self, growing: &mut Growing, bytes: u64) -> io::Result<bool> {
        if growing.zeroed == 0 {
            growing.file.allocate(0, growing.len)?;
        }
        // Write real zeros, because every later write to an allocated but unwritten extent would update the file
        // system's metadata.
        let end = growing.len.min(growing.zeroed + bytes);
        while growing.zeroed < end {
            let left = usize::try_from(end - growing.zeroed).unwrap_or(usize::MAX);
            let zeros = growing.zeros.as_slice();
            let piece = zeros.get(..left.min(zeros.len())).unwrap_or_default();
            growing.file.write_at(piece, growing.zeroed)?;
            growing.zeroed += piece.len() as u64;
        }
        if growing.zeroed < growing.len {
            return Ok(false);
        }
        growing.file.sync()?;
        self.disk.sync_dir(&self.dir)?;
        Ok(true)
    }

    /// Creates short files up to the minimum number.
    pub(super) fn fill(&mut self) -> io::Result<()> {
        while self.files.len() < self.at_rest as usize {
            self.growing = Some(self.begin(self.first_len)?);
            self.grow()?;
        }
        Ok(())
    }

    /// Removes free files that exceed the number to keep or have an old size, and a new file that is not needed any
    /// more. Returns whether a segment was removed.
    pub(super) fn shrink(&mut self, oldest: u64, kept: usize) -> io::Result<bool> {
        if let Some(begun) = self.growing.take() {
            self.disk.remove(&self.name(begun.number))?;
        }
        let kept = kept.max(self.at_rest as usize);
        let mut spare = self.full_size_count().saturating_sub(kept);
        let mut surplus = Vec::new();
        for (number, segment) in self.files.iter().rev() {
            if segment.lap >= oldest {
                continue;
            }
            if !self.is_reusable(segment.len) {
                surplus.push(*number);
            } else if spare > 0 {
                surplus.push(*number);
                spare -= 1;
            }
        }
        for number in &surplus {
            self.files.remove(number);
            self.remove(*number)?;
        }
        if !surplus.is_empty() {
            self.disk.sync_dir(&self.dir)?;
        }
        Ok(!surplus.is_empty())
    }

    /// Marks all files except `fresh` for removal.
    pub(super) fn retire_all_but(&mut self, fresh: u32) {
        for (number, segment) in &mut self.files {
            segment.is_retired = *number != fresh;
        }
    }

    /// Whether a file is marked for removal.
    pub(super) fn is_retired(&self, number: u32) -> bool {
        self.get(number).is_some_and(|segment| segment.is_retired)
    }

    /// Whether any file is marked for removal.
    pub(super) fn has_retired(&self) -> bool {
        self.files.values().any(|segment| segment.is_retired)
    }

    /// Removes the marked files with laps older than `oldest`. Returns whether there were any.
    pub(super) fn remove_retired(&mut self, oldest: u64) -> io::Result<bool> {
        let is_done = |segment: &Segment| segment.is_retired && segment.lap < oldest;
        let done = self.files.iter().filter(|(_, segment)| is_done(segment));
        let done: Vec<u32> = done.map(|(number, _)| *number).collect();
        for number in &done {
            self.files.remove(number);
            self.remove(*number)?;
        }
        if !done.is_empty() {
            self.disk.sync_dir(&self.dir)?;
        }
        Ok(!done.is_empty())
    }

    /// Removes a file, unless somebody else has done so.
    fn remove(&self, number: u32) -> io::Result<()> {
        match self.disk.remove(&self.name(number)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    /// Removes all files of a journal that was not completely created.
    pub(super) fn clear(&mut self) -> io::Result<()> {
        while let Some((number, _)) = self.files.pop_first() {
            self.disk.remove(&self.name(number))?;
        }
        self.disk.sync_dir(&self.dir)
    }
}

/// The length of a file without the rest of a block, which only a truncation leaves and direct I/O cannot read.
pub(super) fn whole_blocks(len: u64) -> u64 {
    len - len % BLOCK as u64
}

pub(super) fn name(dir: &str, number: u32) -> String {
    format!("{dir}/{PREFIX}{number:06}")
}

/// The number of the segment with this file name.
pub(super) fn parse(name: &str) -> Option<u32> {
    let digits = name.strip_prefix(PREFIX)?;
    if digits.len() < 6 || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    digits.parse().ok().filter(|number| *number > 0)
}
