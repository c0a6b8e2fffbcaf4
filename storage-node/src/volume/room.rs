//! Measures the room of a disk.
//!
//! ```text
//!   file system   | other files, metadata | segments              | free                 |
//!                                         | live | garbage | rest |           | headroom |
//!   usable                                |-----------------------------------|
//!   for clients                                            |------------------|
//! ```

use cairn_rpc::ShardError;
use cairn_world::{Space, lock};

use super::Volume;
use super::usage::MetadataSize;
use crate::tuning::{SEGMENT_UNITS_MIN, UNIT_U64};

/// One measurement of a disk. All numbers are bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct MeasuredRoom {
    /// The size of the file system.
    pub(crate) total: u64,
    /// The free space of the file system, with the headroom.
    pub(crate) free: u64,
    /// What the segments occupy.
    pub(crate) allocated: u64,
    /// The live records.
    pub(crate) live: u64,
    /// The ends of the segments that are being filled.
    pub(crate) unfilled: u64,
    /// The part of these ends that clients may write to. They keep it when other files take the headroom.
    pub(crate) unfilled_for_clients: u64,
    pub(crate) metadata: MetadataSize,
}

impl MeasuredRoom {
    pub(super) fn space(self) -> Space {
        Space {
            total: self.total,
            free: self.free,
        }
    }
}

impl Volume {
    /// The bytes of other files, if they are why the disk has no space for clients. Shards never take the end of the
    /// reserve. `device` has the measurements of all directories on the disk's device.
    pub(crate) fn filled_with(&self, device: &[MeasuredRoom]) -> Option<u64> {
        let MeasuredRoom { total, free, .. } = self.measured_room();
        let headroom = self.settings.headroom(total);
        let allocated: u64 = device.iter().map(|room| room.allocated).sum();
        let others = total.saturating_sub(free).saturating_sub(allocated);
        let is_reserve_gone = free < self.settings.metadata_room(total) / 2;
        (free < headroom
            && others > headroom / 2
            && (is_reserve_gone || others > allocated + headroom))
            .then_some(others)
    }

    /// The space available to clients and the total size, in bytes.
    pub(crate) fn room(&self) -> Result<(u64, u64), ShardError> {
        let space = self.space()?;
        Ok((self.for_clients(space), space.total))
    }

    /// Whether there is no space for another whole segment of client records.
    pub(crate) fn is_full(&self) -> bool {
        self.space().is_ok_and(|space| self.lacks_a_segment(space))
    }

    /// Stops filling a segment whose garbage exceeds what clients can still write to it. The arguments are those of the
    /// ledger. Returns whether there was such a segment.
    pub(crate) fn drain_wasted(&self, least: u64, room: u64) -> bool {
        let lacking = self.space().map_or(0, |space| self.lacking_units(space));
        self.ledger().drain_wasted(least, room, lacking)
    }

    /// The bytes that were free above the headroom at the last measurement.
    pub(crate) fn measured_above_headroom(&self) -> u64 {
        self.above_headroom(self.measured_room().space())
    }

    fn lacks_a_segment(&self, space: Space) -> bool {
        self.above_headroom(space) < self.settings.segment_len
    }

    /// The share of the file system that is free for new segments of clients, in thousandths.
    pub(crate) fn free_permille(&self) -> u64 {
        let share = |space: Space| self.above_headroom(space) / space.total.div_ceil(1_000).max(1);
        self.space().map_or(1_000, share)
    }

    /// Measures the room. If that fails, the last measurement stays.
    pub(crate) fn measure_space(&self) {
        // A segment that is being created is neither free nor in the ledger.
        let creation = lock(&self.creation);
        let Ok(space) = self.space() else {
            return;
        };
        let metadata = self.measured_room().metadata;
        let ledger = self.ledger();
        let measured = MeasuredRoom {
            total: space.total,
            free: space.free,
            allocated: ledger.allocated(),
            live: ledger.live(),
            unfilled: ledger.unfilled(),
            unfilled_for_clients: ledger.client_room(self.lacking_units(space)),
            metadata,
        };
        drop(ledger);
        *lock(&self.measured_room) = measured;
        drop(creation);
        let outside = space.total.saturating_sub(space.free + measured.allocated);
        let metadata = self.metadata_size(metadata, outside);
        lock(&self.measured_room).metadata = metadata;
    }

    /// Measures the room if the last measurement is outdated. That costs less than a measurement of many segments.
    pub(crate) fn correct_measurement(&self) {
        let measured = self.measured_for_clients();
        if self.room().is_ok_and(|(free, _)| free != measured) {
            self.measure_space();
        }
    }

    /// The last measurement.
    pub(crate) fn measured_room(&self) -> MeasuredRoom {
        *lock(&self.measured_room)
    }

    /// The bytes that clients could write at the last measurement.
    pub(crate) fn measured_for_clients(&self) -> u64 {
        let room = self.measured_room();
        self.for_new_segments(room.space()) + room.unfilled_for_clients
    }

    /// The bytes that clients can write: to new segments, and to those that are being filled.
    fn for_clients(&self, space: Space) -> u64 {
        self.for_new_segments(space) + self.ledger().client_room(self.lacking_units(space))
    }

    /// The bytes that clients may take for a new segment, or to extend one.
    pub(super) fn for_new_segments(&self, space: Space) -> u64 {
        let free = self.above_headroom(space);
        if free < u64::from(SEGMENT_UNITS_MIN) * UNIT_U64 {
            return 0;
        }
        free
    }

    fn above_headroom(&self, space: Space) -> u64 {
        space
            .free
            .saturating_sub(self.settings.headroom(space.total))
    }

    /// The units by which the free space is below the headroom.
    pub(super) fn lacking_units(&self, space: Space) -> u32 {
        let lacking = self
            .settings
            .headroom(space.total)
            .saturating_sub(space.free);
        u32::try_from(lacking.div_ceil(UNIT_U64)).unwrap_or(u32::MAX)
    }
}
