//! Frees the blocks of the queued dead records by punching holes into their segments, or else overwrites them with zeros.
//!
//! The steps sweep over the disk in the order of the places. Neighbouring records therefore share a hole, and the holes of
//! a segment share a sync.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use cairn_rpc::ShardError;
use cairn_store::access::is_damage;
use cairn_world::buggify;

use super::{BackgroundStep, Progress};
use crate::tuning::{PUNCH_HOLES, STEP_BYTES, TOMBSTONE_CLEANUP};
use crate::volume::{Entry, Phase, Place, SegmentRow, Volume};

/// Punches holes for dead records. The tombstone or the newer record that replaced each of them was
/// durable before the index marked it as dead.
#[derive(Debug)]
pub(crate) struct Reclaim {
    volume: Arc<Volume>,
    /// The place after which the sweep continues.
    position: Bound<Place>,
}

impl Reclaim {
    pub(crate) fn new(volume: Arc<Volume>) -> Self {
        Self {
            volume,
            position: Bound::Unbounded,
        }
    }

    /// Removes the next records of the sweep from the queue.
    fn next_batch(&mut self) -> Vec<Entry> {
        let mut queue = self.volume.punches();
        if queue
            .range((self.position, Bound::Unbounded))
            .next()
            .is_none()
        {
            self.position = Bound::Unbounded;
        }
        let most = if buggify("punch-one") {
            1
        } else {
            TOMBSTONE_CLEANUP
        };
        let next = queue.range((self.position, Bound::Unbounded)).take(most);
        let next: Vec<Entry> = next.map(|(_, entry)| *entry).collect();
        // Unlike a hole, zeros take time in proportion to their length.
        let (can_punch, mut len) = (self.volume.disk().capabilities().punch, 0);
        let fits = |entry: &&Entry| {
            let before = len;
            len += entry.place.len();
            can_punch || before < STEP_BYTES
        };
        let batch: Vec<Entry> = next
            .chunk_by(are_neighbours)
            .take(PUNCH_HOLES)
            .flatten()
            .take_while(fits)
            .copied()
            .collect();
        for entry in &batch {
            queue.remove(&entry.place);
            self.position = Bound::Excluded(entry.place);
        }
        batch
    }

    fn reclaim(&mut self) -> Result<Progress, ShardError> {
        self.volume.check()?;
        let batch = self.next_batch();
        let (volume, taken) = (&self.volume, batch.len());
        // Records whose files cannot be accessed now wait for the next sweep.
        let is_refused = |entry: &Entry| {
            let file = volume.files.get(entry.place.segment);
            file.is_err_and(|error| !is_damage(&error))
        };
        let (refused, batch): (Vec<Entry>, Vec<Entry>) = batch.into_iter().partition(is_refused);
        queue_again(volume, &refused);
        if refused.len() == taken {
            return Ok(Progress::Idle);
        }
        // A file system can need space to free some.
        let holes = volume.erase(&joined(&batch));
        let holes = holes.inspect_err(|_| queue_again(volume, &batch))?;
        volume.forget_dead(&batch, &note(volume, &batch, &holes))?;
        Ok(Progress::Worked(
            batch.iter().map(|entry| entry.place.len()).sum(),
        ))
    }
}

fn are_neighbours(one: &Entry, next: &Entry) -> bool {
    one.place.segment == next.place.segment && one.place.unit + one.place.units == next.place.unit
}

fn queue_again(volume: &Volume, entries: &[Entry]) {
    let placed = entries.iter().map(|entry| (entry.place, *entry));
    volume.punches().extend(placed);
}

/// Returns one place for each run of neighbouring records.
fn joined(batch: &[Entry]) -> Vec<Place> {
    let join = |neighbours: &[Entry]| {
        Some(Place {
            units: neighbours.iter().map(|entry| entry.place.units).sum(),
            ..neighbours.first()?.place
        })
    };
    batch.chunk_by(are_neighbours).filter_map(join).collect()
}

/// Updates the counts of freed blocks and returns the new index rows of the sealed segments.
/// Without these rows, a start after a crash would count the holes as garbage and compact the
/// segment for nothing.
fn note(volume: &Volume, batch: &[Entry], holes: &[Place]) -> Vec<(u64, SegmentRow)> {
    let sealed: BTreeSet<u64> = {
        let mut ledger = volume.ledger();
        batch.iter().for_each(|entry| ledger.end_punch(entry.place));
        ledger.punched(holes);
        let is_sealed = |number: &u64| {
            let segment = ledger.segments.get(number);
            segment.is_some_and(|segment| segment.phase == Phase::Sealed)
        };
        let touched = batch.iter().map(|entry| entry.place.segment);
        touched.filter(is_sealed).collect()
    };
    let row = |number| Some((number, volume.segment_row(number)?));
    sealed.into_iter().filter_map(row).collect()
}

impl BackgroundStep for Reclaim {
    fn step(&mut self) -> Progress {
        self.reclaim().unwrap_or(Progress::Stopped)
    }
}
