//! Compaction: empties segments that hold mostly garbage, then removes them.
//!
//! ```text
//!  pick a segment   sealed and mostly garbage, or the shortest of many short ones;
//!                   the fuller the disk, the less garbage is enough
//!  in steps         copy live records to another segment, sync, read back, update the index
//!  at the end       copy the tombstones that are still needed, sync
//!  then             remove the segment's index row, persist the index, delete the file, sync the directory
//!  after that       remove the rows of its records, and the tombstones that are no longer needed
//! ```
//!
//! A step reads, writes and reads back through buffers of a few MiB, so hundreds of records need only a few accesses.
//!
//! Cells are copied with their stored checksums, which are re-keyed for the new place and never
//! recomputed. A damaged cell therefore stays detectably damaged. A segment is left alone if the
//! index names a record in it that the scan did not find.

mod buffers;
mod copy_batch;

use std::sync::Arc;

use cairn_rpc::ShardError;
use cairn_world::{ErrorMessage, buggify, is_shortage};

use super::{BackgroundStep, Progress};
use crate::format::{Tombstone, tombstone};
use crate::tuning::{
    COMPACT_PERCENT, COMPACT_PERCENT_FULL, SCAN_WINDOW, SHORT_SEGMENT_PART, SHORT_SEGMENTS,
    STEP_BYTES, TOMBSTONE_CLEANUP, UNIT_U64,
};
use crate::volume::{Entry, Item, Scanner, Unreadable, Volume};
use buffers::ReadBuffer;
use copy_batch::CopyBatch;

/// The segment that is being emptied.
#[derive(Debug)]
struct Victim {
    number: u64,
    /// The unit at which the next step continues.
    unit: u32,
    /// The records found so far. Each is dead already, or will be once its copy is live.
    found: Vec<Entry>,
    /// Tombstones that are still needed and not yet copied.
    pending: Vec<Tombstone>,
}

/// Compaction of one disk.
#[derive(Debug)]
pub(crate) struct Compact {
    volume: Arc<Volume>,
    victim: Option<Victim>,
}

/// Why a segment cannot be emptied now.
#[derive(Debug)]
enum CompactError {
    /// The segment cannot be read completely, or it contradicts the index. It is left alone until
    /// the next start.
    Abandoned(ErrorMessage),
    /// There is no free space left. What was copied so far is complete.
    Full,
    /// The segment is empty, but the index cannot record that durably during a shortage.
    Unsaved,
    /// The disk failed. The failure is logged where it occurs.
    Disk,
}

impl From<ShardError> for CompactError {
    fn from(_reported: ShardError) -> Self {
        Self::Disk
    }
}

impl From<std::io::Error> for CompactError {
    fn from(error: std::io::Error) -> Self {
        Self::Abandoned(ErrorMessage::of(&error))
    }
}

impl From<Unreadable> for CompactError {
    fn from(problem: Unreadable) -> Self {
        Self::Abandoned(ErrorMessage::of(&problem))
    }
}

impl Compact {
    pub(crate) fn new(volume: Arc<Volume>) -> Self {
        Self {
            volume,
            victim: None,
        }
    }

    /// Returns the segment in progress, or picks the next one.
    fn next_victim(&mut self) -> Option<Victim> {
        self.victim.take().or_else(|| {
            let short = self.volume.settings.segment_units() / SHORT_SEGMENT_PART;
            let is_full = self.volume.is_full();
            let share = if buggify("compact-now") {
                1
            } else if is_full {
                COMPACT_PERCENT_FULL
            } else {
                garbage_percent(self.volume.free_permille())
            };
            // Only a completed compaction frees space; until then its copies take some. So a
            // segment is chosen only if all of its live records fit.
            let room = self.volume.units_for_compaction();
            // On a full disk no new segment takes the place of one that is being filled, so it would never be sealed.
            let least =
                u64::from(self.volume.settings.segment_units()) * COMPACT_PERCENT_FULL / 100;
            let is_drained = is_full && self.volume.drain_wasted(least, room);
            if is_drained {
                self.volume.step();
            }
            let ledger = self.volume.ledger();
            let number = ledger.most_wasted(share, room).or_else(|| {
                // Merging short segments frees no space and needs some.
                if is_full {
                    return None;
                }
                ledger.shortest_of_many(short, SHORT_SEGMENTS)
            })?;
            Some(Victim {
                number,
                unit: 1,
                found: Vec::new(),
                pending: Vec::new(),
            })
        })
    }

    /// Does one step on `victim`. Returns the number of bytes moved and whether the segment was
    /// removed.
    fn empty(&self, victim: &mut Victim) -> Result<(u64, bool), CompactError> {
        let mut batch = CopyBatch::new(&self.volume);
        let walked = self.walk(victim, &mut batch);
        let (bytes, ended) = match walked {
            Ok(walked) => walked,
            // If the copies made so far were dropped, they would waste space and the next step
            // would make them again.
            Err(CompactError::Full) => {
                batch.deliver()?;
                return Err(CompactError::Full);
            }
            Err(setback) => {
                batch.abandon()?;
                return Err(setback);
            }
        };
        batch.deliver()?;
        if ended {
            self.drop_segment(victim)?;
        }
        Ok((bytes, ended))
    }

    /// Reads the next part of the segment. Copies the live records and the tombstones that are
    /// still needed into `batch`. Returns the amount of work and whether the end of the segment was
    /// reached.
    fn walk(
        &self,
        victim: &mut Victim,
        batch: &mut CopyBatch<'_>,
    ) -> Result<(u64, bool), CompactError> {
        let (begun, mut ended) = (victim.unit, false);
        let walked = |victim: &Victim| u64::from(victim.unit - begun) * UNIT_U64;
        while walked(victim) < STEP_BYTES && !ended {
            ended = self.walk_buffer(victim, batch)?;
        }
        while victim.pending.len() >= tombstone::PER_UNIT || ended && !victim.pending.is_empty() {
            let count = victim.pending.len().min(tombstone::PER_UNIT);
            batch.carry(victim.pending.drain(..count).collect())?;
        }
        Ok((walked(victim), ended))
    }

    /// Reads one buffer of the segment, and handles the items that begin in it. Returns whether the end of the segment was
    /// reached.
    fn walk_buffer(
        &self,
        victim: &mut Victim,
        batch: &mut CopyBatch<'_>,
    ) -> Result<bool, CompactError> {
        let volume = &self.volume;
        let salt = volume.salt(victim.number).ok_or_else(gone)?;
        let file = volume.files.get(victim.number)?;
        let (offset, len) = (
            u64::from(victim.unit) * UNIT_U64,
            buffers::buffer_len(&volume.settings),
        );
        // The margin holds the scanner's last window, and the rest of a small record.
        let file = ReadBuffer::load(file.as_ref(), offset, len + SCAN_WINDOW as u64);
        let mut scanner = Scanner::new(&file, victim.number, salt, victim.unit)?;
        let mut ended = false;
        while u64::from(victim.unit) * UNIT_U64 < offset + len && !ended {
            match scanner.next() {
                Some(Item::Record(entry)) => {
                    victim.found.push(entry);
                    if volume.is_live(&entry)? {
                        batch.copy(&entry, &file, salt)?;
                    }
                }
                Some(Item::Tombstones(_unit, found)) => {
                    for tombstone in found {
                        if self.is_needed(&tombstone, victim.number)? {
                            victim.pending.push(tombstone);
                        }
                    }
                }
                None => ended = true,
            }
            victim.unit = scanner.position();
        }
        scanner.check()?;
        if scanner.unreadable > 0 {
            return Err(CompactError::Abandoned(
                "it cannot be read completely".into(),
            ));
        }
        Ok(ended)
    }

    /// Whether `tombstone` is still needed. It must be the newest one for its incarnation and
    /// chunk, and a dead record of the incarnation must be outside of `victim`. If some region of
    /// the disk is unreadable, every newest tombstone is needed.
    fn is_needed(&self, tombstone: &Tombstone, victim: u64) -> Result<bool, ShardError> {
        let look = self.volume.index.look();
        let needed = || {
            let newest = look.tombstone(tombstone.incarnation, tombstone.chunk)?;
            let is_this = newest
                .is_some_and(|row| row.sequence == tombstone.sequence && row.segment == victim);
            if !is_this || self.volume.has_unreadable {
                return Ok(is_this);
            }
            let dead = look.dead_of(tombstone.incarnation)?;
            Ok(dead.iter().any(|entry| entry.place.segment != victim))
        };
        needed().map_err(|error| self.volume.index_failed(&error))
    }

    /// Removes the emptied segment.
    fn drop_segment(&self, victim: &Victim) -> Result<(), CompactError> {
        let volume = &self.volume;
        let live = |number| {
            volume
                .ledger()
                .segments
                .get(&number)
                .map(|segment| segment.live)
        };
        // The copied records became dead when the index was updated. A record that is still live
        // was not found by the scan.
        if live(victim.number) != Some(0) {
            return Err(CompactError::Abandoned(
                "the index names a record that it does not contain".into(),
            ));
        }
        let is_saved = volume
            .index
            .edit(|edit| {
                edit.remove_segment_row(victim.number);
                Ok(())
            })
            .and_then(|_no_effects| volume.index.persist())
            .map_err(|error| volume.index_failed(&error))?;
        if !is_saved {
            return Err(CompactError::Unsaved);
        }
        volume
            .remove_segment(victim.number)
            .map_err(|error| volume.poison("removing a segment", &error))?;
        // The rows outlive the file, so that the erasure finds the records if the file has to stay.
        for some in victim.found.chunks(TOMBSTONE_CLEANUP) {
            volume.forget_dead(some, &[])?;
        }
        Ok(())
    }
}

/// The share of garbage from which a segment is compacted. It falls once less than a tenth of the disk is free, so that
/// the space is back before clients are refused.
fn garbage_percent(free_permille: u64) -> u64 {
    (free_permille * COMPACT_PERCENT / 100).clamp(COMPACT_PERCENT_FULL, COMPACT_PERCENT)
}

fn gone() -> ShardError {
    ShardError::Refused("the segment of the reservation does not exist")
}

impl BackgroundStep for Compact {
    fn step(&mut self) -> Progress {
        if self.volume.check().is_err() {
            return Progress::Stopped;
        }
        let Some(mut victim) = self.next_victim() else {
            return Progress::Idle;
        };
        let number = victim.number;
        match self.empty(&mut victim) {
            Ok((bytes, ended)) => {
                self.victim = (!ended).then_some(victim);
                Progress::Worked(bytes)
            }
            Err(CompactError::Full | CompactError::Disk) => Progress::Stopped,
            Err(CompactError::Unsaved) => {
                // No other segment may go first: it could have tombstones that the records in this one still need.
                self.victim = Some(victim);
                Progress::Stopped
            }
            Err(CompactError::Abandoned(why)) if is_shortage(&why) => Progress::Stopped,
            Err(CompactError::Abandoned(why)) => {
                tracing::warn!(
                    disk = %self.volume.id(), segment = number, %why, "a segment cannot be compacted"
                );
                if let Some(segment) = self.volume.ledger().segments.get_mut(&number) {
                    segment.skip_compaction = true;
                }
                Progress::Worked(0)
            }
        }
    }
}
