//! Removes the bytes of dead and torn records from a segment, by punching holes or writing zeros.

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};

use cairn_rpc::ShardError;
use cairn_store::access::is_damage;
use cairn_world::{AlignedBuf, DiskFile, lock};

use super::span::{self, Source};
use super::{Entry, Place, SegmentRow, Volume, is_full};
use crate::format::HEADER_LEN;
use crate::tuning::{MERGED_LEN, UNIT, UNIT_U64};

/// What the writers of a disk and its erasure know about each other.
#[derive(Debug, Default)]
pub(crate) struct ErasureState {
    /// A record has died or was torn since the last pass began.
    is_needed: AtomicBool,
    /// A pass is in progress.
    pub(crate) is_running: AtomicBool,
    /// The places of the rebuilds in progress. The index lists their records as dead until they are read back.
    rebuilds: Mutex<BTreeSet<Place>>,
}

impl ErasureState {
    pub(crate) fn request_pass(&self) {
        self.is_needed.store(true, Ordering::SeqCst);
    }

    /// Whether a pass was requested since the last call.
    pub(crate) fn take_request(&self) -> bool {
        self.is_needed.swap(false, Ordering::SeqCst)
    }

    pub(crate) fn rebuilds(&self) -> MutexGuard<'_, BTreeSet<Place>> {
        lock(&self.rebuilds)
    }
}

impl Volume {
    /// Queues a dead record for reclaiming, unless it is queued already.
    pub(crate) fn queue_punch(&self, entry: Entry) {
        let mut ledger = self.ledger();
        if self.punches().insert(entry.place, entry).is_none() {
            ledger.queue_punch(entry.place);
        }
    }

    /// Removes the rows of dead records that are durably gone, and the tombstones that only those records needed. The same
    /// batch stores the rows of `segments`.
    pub(crate) fn forget_dead(
        &self,
        gone: &[Entry],
        segments: &[(u64, SegmentRow)],
    ) -> Result<(), ShardError> {
        let effects = self.index.edit(|edit| {
            for (number, row) in segments {
                edit.put_segment(*number, row);
            }
            gone.iter().for_each(|entry| edit.remove_dead(entry));
            // A record that could not be read when the disk was opened may need any tombstone.
            if self.has_unreadable {
                return Ok(());
            }
            let mut incarnations = gone.iter().map(|entry| entry.shape.incarnation);
            incarnations.try_for_each(|one| edit.remove_unneeded_tombstones(one))
        });
        self.apply(effects.map_err(|error| self.index_failed(&error))?);
        Ok(())
    }

    /// Durably erases places that no live record, tombstone or reservation uses. They must be sorted. Returns the holes
    /// that were punched, for [`Ledger::punched`](super::Ledger::punched).
    pub(crate) fn erase(&self, places: &[Place]) -> Result<Vec<Place>, ShardError> {
        let mut holes = Vec::new();
        for of_segment in places.chunk_by(|one, next| one.segment == next.segment) {
            let Some(number) = of_segment.first().map(|place| place.segment) else {
                continue;
            };
            // Compaction may have removed the segment.
            let Some(row) = self.segment_row(number) else {
                continue;
            };
            let failed = |error| self.write_failed("erasing a record", &error);
            let file = self.files.get(number).map_err(failed)?;
            for place in of_segment {
                // Recovery truncates a segment after its last valid item, and a write must not extend it again.
                let place = Place {
                    units: place.units.min(row.units.saturating_sub(place.unit)),
                    ..*place
                };
                holes.extend(self.erase_place(file.as_ref(), place).map_err(failed)?);
            }
            file.sync().map_err(|error| self.poison("a sync", &error))?;
        }
        Ok(holes)
    }

    fn erase_place(&self, file: &dyn DiskFile, place: Place) -> io::Result<Option<Place>> {
        if place.units == 0 {
            return Ok(None);
        }
        let hole = place.hole();
        let is_punched = self.disk().capabilities().punch
            && match file.punch(hole.offset(), hole.len()) {
                // A file system can need space to free some. Until the deadline is near, a later attempt is better than
                // zeros, which free nothing.
                Err(error) if is_full(&error) && self.erasure.is_running.load(Ordering::SeqCst) => {
                    false
                }
                punched => punched.map(|()| true)?,
            };
        if !is_punched {
            write_zeros(file, hole)?;
        }
        if hole != place {
            erase_first_unit(file)?;
        }
        Ok(is_punched.then_some(hole))
    }
}

fn write_zeros(file: &dyn DiskFile, place: Place) -> io::Result<()> {
    let (mut at, end) = (place.offset(), place.offset() + place.len());
    while at < end {
        let len = usize::try_from(end - at).map_or(MERGED_LEN, |left| left.min(MERGED_LEN));
        file.write_at(AlignedBuf::zeroed(len).as_slice(), at)?;
        at += len as u64;
    }
    Ok(())
}

/// Erases unit 1 except for the header of its record, which is the spare copy of the salt. The header is the same in the
/// old and the new bytes, so it survives a torn write.
fn erase_first_unit(file: &dyn DiskFile) -> io::Result<()> {
    let mut unit = AlignedBuf::zeroed(UNIT);
    match span::read(file, UNIT_U64, HEADER_LEN as u64, Source::Disk) {
        Ok(header) => {
            let pairs = unit.as_mut_slice().iter_mut().zip(header);
            pairs.for_each(|(target, byte)| *target = byte);
        }
        Err(error) if is_damage(&error) => {}
        Err(error) => return Err(error),
    }
    file.write_at(unit.as_slice(), UNIT_U64)
}
