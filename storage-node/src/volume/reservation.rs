//! A reservation of space for one record. The space is freed when the last owner drops the
//! reservation.
//!
//! ```text
//!   Open ──a trailer may be written──► Sealed       client records: live after the commit
//!     │                                  └─durable─► Held ──read back──► live        rebuilt records
//!     └─dropped: space is allocated again             └─dropped: space is garbage
//! ```

use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use cairn_rpc::ShardError;
use cairn_world::{buggify, lock};
use tokio::sync::OwnedSemaphorePermit;

use super::index::Entry;
use super::{Place, Purpose, Volume};
use crate::format::Salt;
use crate::format::writer::Run;
use crate::tuning::SYNC_EARLY_LEN;

/// Reserved space for a record. Every task that may still write to the space shares the
/// reservation, so it is only allocated again after the last of them has finished.
#[derive(Debug)]
pub(crate) struct Reservation {
    volume: Arc<Volume>,
    pub(crate) place: Place,
    pub(crate) salt: Salt,
    /// The record belongs to a rebuild. The commit does not make it live; [`Volume::land`] does.
    pub(crate) is_repair: bool,
    state: Mutex<State>,
    /// The memory of the last run, which the committer writes.
    last_run: OnceLock<OwnedSemaphorePermit>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Nothing was written.
    Open,
    /// Some runs were written, but no trailer.
    Begun,
    /// A trailer may have been written. The commit step decides what happens to the space.
    Sealed,
    /// The record is durable but not live yet. Its segment stays unsealed, so compaction does not
    /// move the record.
    Held(Entry),
}

impl Reservation {
    /// Reserves space. This may create a segment and therefore block.
    pub(crate) fn new(volume: &Arc<Volume>, purpose: Purpose) -> Result<Arc<Self>, ShardError> {
        volume.check()?;
        let place = volume.reserve(purpose)?;
        Self::at(volume, place, purpose)
    }

    /// Reserves space for a client record of `units` without any I/O. Returns `None` if a segment
    /// must be created first.
    pub(crate) fn without_io(
        volume: &Arc<Volume>,
        units: u32,
    ) -> Result<Option<Arc<Self>>, ShardError> {
        volume.check()?;
        let purpose = Purpose::Client(units);
        if buggify("segment-rolled-early") {
            volume.roll(purpose);
        }
        let place = volume.ledger().reserve(purpose);
        let at = |place| Self::at(volume, place, purpose);
        place.map(at).transpose()
    }

    fn at(volume: &Arc<Volume>, place: Place, purpose: Purpose) -> Result<Arc<Self>, ShardError> {
        let salt = volume.salt(place.segment);
        let salt = salt.ok_or(ShardError::Refused(
            "the segment of the reservation does not exist",
        ))?;
        let is_repair = matches!(purpose, Purpose::Repair(_));
        if is_repair {
            volume.erasure.rebuilds().insert(place);
        }
        Ok(Arc::new(Self {
            volume: Arc::clone(volume),
            place,
            salt,
            is_repair,
            state: Mutex::new(State::Open),
            last_run: OnceLock::new(),
        }))
    }

    /// Writes a run to its place. The record is not live before the commit.
    pub(crate) fn write(&self, run: &Run) -> Result<(), ShardError> {
        self.volume.check()?;
        let mut state = self.state();
        if *state == State::Open {
            *state = State::Begun;
        }
        drop(state);
        self.volume.write_run(self.place, run)
    }

    /// Keeps the permit for the buffer of the last run until the reservation ends.
    pub(crate) fn hold_memory(&self, permit: OwnedSemaphorePermit) {
        self.last_run.get_or_init(|| permit);
    }

    /// Syncs the segment early if a part of the record ends in this run. The commit then has less to
    /// wait for.
    pub(crate) fn sync_early(&self, run: &Run) -> Result<(), ShardError> {
        if ends_part(self.place.len(), run.offset, run.bytes.len() as u64) {
            self.volume.sync_early(self.place.segment)
        } else {
            Ok(())
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// From now on, dropping the reservation does not make the space available again.
    pub(super) fn seal(&self) {
        *self.state() = State::Sealed;
    }

    /// Notes that the record is durable but not live.
    pub(super) fn hold(&self, entry: Entry) {
        *self.state() = State::Held(entry);
    }

    /// Returns the record if it is durable but not live yet.
    pub(crate) fn held(&self) -> Option<Entry> {
        match *self.state() {
            State::Held(entry) => Some(entry),
            State::Open | State::Begun | State::Sealed => None,
        }
    }
}

/// Whether a part of a record of `len` bytes ends in the `written` bytes at `offset`. The commit comes
/// soon after the last part.
fn ends_part(len: u64, offset: u64, written: u64) -> bool {
    let end = offset + written;
    offset / SYNC_EARLY_LEN != end / SYNC_EARLY_LEN && end + SYNC_EARLY_LEN / 2 < len
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let state = *self.state();
        let (volume, place) = (&self.volume, self.place);
        // This comes first, because the next rebuild may get the same place.
        if self.is_repair {
            volume.erasure.rebuilds().remove(&place);
        }
        match state {
            State::Open => volume.ledger().release(place),
            State::Begun => {
                volume.ledger().mark_torn(place);
                volume.ledger().release(place);
                volume.erasure.request_pass();
            }
            State::Held(_) => {
                volume.ledger().add_garbage(place);
                volume.erasure.request_pass();
            }
            // The commit of a rebuild may have failed, and left a dead record that a pass has skipped.
            State::Sealed if self.is_repair => volume.erasure.request_pass(),
            State::Sealed => {}
        }
    }
}

impl Volume {
    /// Makes the record in `reservation` live in place of `former`. The caller has read it back and
    /// verified it.
    pub(crate) fn land(
        &self,
        reservation: &Reservation,
        former: Option<&Entry>,
    ) -> Result<(), ShardError> {
        self.check()?;
        let entry = reservation.held().ok_or(ShardError::Refused(
            "the reservation has no complete record",
        ))?;
        let shape = &entry.shape;
        let mut overtaken = None;
        let effects = self
            .index
            .edit(|edit| {
                let tombstone = edit.tombstone(shape.incarnation, entry.chunk)?;
                let now = edit.live(shape.incarnation, shape.shard)?;
                // Compaction moves a record but keeps its sequence.
                let sequence = |entry: &Entry| entry.sequence;
                if tombstone.is_some_and(|tombstone| tombstone.sequence > entry.sequence) {
                    overtaken = Some("the shard was deleted during the rebuild");
                } else if now.as_ref().map(sequence) != former.map(sequence) {
                    overtaken = Some("the shard was written or deleted during the rebuild");
                } else {
                    edit.land(&entry)?;
                }
                Ok(())
            })
            .map_err(|error| self.index_failed(&error))?;
        if let Some(why) = overtaken {
            return Err(ShardError::Unavailable(why.to_owned()));
        }
        // The effects below settle the space of the record.
        reservation.seal();
        self.apply(effects);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_record_is_synced_in_parts() {
        let ends = |len: u64| {
            let runs = (0..len).step_by(256 << 10);
            runs.filter(|offset| ends_part(len, *offset, (len - offset).min(256 << 10)))
                .map(|offset| (offset + (256 << 10)) >> 20)
                .collect::<Vec<_>>()
        };
        assert_eq!(ends((16 << 20) + 20_480), [2, 4, 6, 8, 10, 12, 14]);
        assert_eq!(ends((4 << 20) + 20_480), [2]);
        assert!(ends((2 << 20) + 20_480).is_empty());
    }
}
