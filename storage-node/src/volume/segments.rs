//! Creates, extends, seals and removes segments. Apart from hole punching, only this module changes how much
//! file system space the store uses.

use std::io;
use std::sync::Arc;

use cairn_rpc::ShardError;
use cairn_store::access::is_damage;
use cairn_world::{Access, DiskFile, OpenMode, Space, lock};

use super::files::{self, DIR};
use super::index::SegmentRow;
use super::ledger::{Class, Ledger, Phase, Place, Purpose, Segment};
use super::{Volume, is_full};
use crate::format::{Salt, SegmentHeader};
use crate::tuning::{
    FULL_DISK_SEGMENT_UNITS, GROWTH_PART, GROWTH_RECORDS, GROWTH_UNITS_MAX, GROWTH_UNITS_MIN,
    TOMBSTONE_RESERVE, TOMBSTONE_UNITS, UNIT_U64,
};

impl Volume {
    /// The longest record that a client can store, in units.
    pub(crate) fn record_units_max(&self) -> u32 {
        self.settings.segment_units() - 1 - TOMBSTONE_RESERVE
    }

    /// Reserves space for `purpose`, in a new segment if necessary.
    pub(crate) fn reserve(&self, purpose: Purpose) -> Result<Place, ShardError> {
        if let Purpose::Repair(_) = purpose {
            self.check_spare(0)?;
        }
        loop {
            if let Some(place) = self.ledger().reserve(purpose) {
                return Ok(place);
            }
            let creation = lock(&self.creation);
            if let Some(place) = self.ledger().reserve(purpose) {
                return Ok(place);
            }
            match (self.grow(purpose), purpose) {
                (Err(ShardError::Full), Purpose::Client(units)) => {
                    let lacking = self.lacking_units(self.space()?);
                    let place = self.ledger().reserve_anywhere(units, lacking);
                    drop(creation);
                    if place.is_none() {
                        self.correct_measurement();
                    }
                    return place.ok_or(ShardError::Full);
                }
                (grown, _) => grown?,
            }
        }
    }

    /// Starts a new segment although the current one still has space. If that fails, the current
    /// one stays in use.
    pub(super) fn roll(&self, purpose: Purpose) {
        let _lock = lock(&self.creation);
        let number = self.ledger().next_segment;
        // A short segment is extended until it is whole.
        while self.ledger().next_segment == number {
            if let Err(error) = self.grow(purpose) {
                tracing::debug!(disk = %self.id(), %error, "no new segment could be created");
                return;
            }
        }
    }

    /// Creates or extends the segment that `purpose` needs. After this, the next reservation succeeds.
    fn grow(&self, purpose: Purpose) -> Result<(), ShardError> {
        self.check()?;
        let device = Arc::clone(&lock(&self.device));
        let room = self.space().map_or(0, |space| self.for_new_segments(space));
        let _turn = self.is_contended(room).then(|| lock(&device.growth));
        let units = self.settings.segment_units();
        match purpose {
            Purpose::Client(needed) => self.grow_for_client(needed, units),
            Purpose::Tombstone => self.grow_for_tombstones(units),
            Purpose::Compaction(needed) | Purpose::Repair(needed) if needed >= units => {
                Err(ShardError::Refused("the record is longer than a segment"))
            }
            Purpose::Compaction(needed) => self.grow_for_compaction(needed, units),
            Purpose::Repair(needed) => {
                let step = self.growth_step(needed);
                self.check_spare(u64::from(step) * UNIT_U64)?;
                let extended = self.extend(Class::Maintenance, needed, step);
                extended.unwrap_or_else(|| self.make(Class::Maintenance, step))
            }
        }
    }

    /// The units to preallocate for a record of `needed` units and those that follow. The step grows with what the disk
    /// holds, so a small store stays small, and a large store gets each segment in one piece, with long extents.
    fn growth_step(&self, needed: u32) -> u32 {
        let ledger = self.ledger();
        let held = ledger.allocated().saturating_sub(ledger.unfilled()) / UNIT_U64;
        let for_disk = u32::try_from(held / GROWTH_PART).unwrap_or(u32::MAX);
        let for_records = needed
            .saturating_mul(GROWTH_RECORDS)
            .clamp(GROWTH_UNITS_MIN, GROWTH_UNITS_MAX);
        let step = for_disk.max(for_records).saturating_add(needed);
        step.min(self.settings.segment_units())
    }

    /// Creates a segment for clients. They leave headroom for deletes, compaction and repair, so the last
    /// segment of a disk is shorter. It is extended when space comes back: with new segments, a full disk on
    /// which objects come and go would end up with a file for each.
    fn grow_for_client(&self, needed: u32, units: u32) -> Result<(), ShardError> {
        if needed + TOMBSTONE_RESERVE >= units {
            return Err(ShardError::Refused("the record is longer than a segment"));
        }
        let mut room = self.for_new_segments(self.space()?);
        if self.is_contended(room) {
            room = self.share_of(room, needed);
        }
        let step = self.growth_step(needed);
        let most = u32::try_from(room / UNIT_U64).map_or(step, |room| room.min(step));
        if let Some(extended) = self.extend(Class::of(needed), needed, most) {
            return extended;
        }
        if needed + TOMBSTONE_RESERVE >= most {
            return Err(ShardError::Full);
        }
        self.make(Class::of(needed), most)
    }

    /// Adds up to `most` units to the segment of `class`. Returns `None` if a record of `needed` units needs a new segment.
    fn extend(&self, class: Class, needed: u32, most: u32) -> Option<Result<(), ShardError>> {
        let whole = self.settings.segment_units();
        let place = self.ledger().begin_extension(class, needed, most, whole)?;
        let extended = self.extend_file(place);
        let added = if extended.is_ok() { place.units } else { 0 };
        self.ledger().end_extension(place.segment, added);
        Some(extended.map_err(|error| self.write_failed("extending a segment", &error)))
    }

    /// Adds `place` to the end of its file. The commit of the first record in it makes the new length durable.
    fn extend_file(&self, place: Place) -> io::Result<()> {
        let file = self.files.get(place.segment)?;
        let extended = self.allocate_end(file.as_ref(), place.offset(), place.len());
        if extended.as_ref().is_err_and(is_full) {
            // Some file systems keep the blocks that they have found.
            file.set_len(place.offset())?;
        }
        extended
    }

    fn preallocates(&self) -> bool {
        self.settings.preallocates && self.disk().capabilities().allocate
    }

    /// Adds `len` bytes to a file that ends at `offset`.
    fn allocate_end(&self, file: &dyn DiskFile, offset: u64, len: u64) -> io::Result<()> {
        if self.preallocates() {
            file.allocate(offset, len)
        } else {
            // Filling the file with zeros would take longer than the uploads wait, and write everything twice.
            file.set_len(offset + len)
        }
    }

    /// Creates a segment for compaction. If a full one would take space that is reserved for the
    /// metadata, the segment is shorter. If there is no space for that one either, the segment is
    /// as short as the record allows, because compaction frees more space than it uses.
    fn grow_for_compaction(&self, needed: u32, units: u32) -> Result<(), ShardError> {
        let space = self.space()?;
        let room = space
            .free
            .saturating_sub(self.settings.metadata_room(space.total))
            / UNIT_U64;
        let most = u32::try_from(room).map_or(units, |room| room.min(units));
        if most > needed && most >= FULL_DISK_SEGMENT_UNITS {
            let step = self.growth_step(needed);
            let grown = if step < most {
                let extended = self.extend(Class::Maintenance, needed, step);
                extended.unwrap_or_else(|| self.make(Class::Maintenance, step))
            } else {
                self.make(Class::Maintenance, most)
            };
            match grown {
                Err(ShardError::Full) => {}
                made => return made,
            }
        }
        self.make(Class::Maintenance, FULL_DISK_SEGMENT_UNITS.max(needed + 1))
    }

    /// Creates a segment for tombstones. Deletes must be able to free space on a full disk, so this
    /// segment is small. It is smallest on a full disk, where compaction needs the rest.
    fn grow_for_tombstones(&self, units: u32) -> Result<(), ShardError> {
        if !self.is_full() {
            match self.make(Class::Maintenance, TOMBSTONE_UNITS.min(units)) {
                Err(ShardError::Full) => {}
                made => return made,
            }
        }
        self.make(Class::Maintenance, FULL_DISK_SEGMENT_UNITS)
    }

    /// Repair can use the headroom, except for one segment or twice the metadata's reserve,
    /// whichever is more. The metadata needs its part for data and for snapshots. The segment is
    /// for deletes and compaction, which must always find some space because they free more. `more`
    /// is the number of bytes that the repair will use.
    fn check_spare(&self, more: u64) -> Result<(), ShardError> {
        let space = self.space()?;
        let metadata = 2 * self.settings.metadata_room(space.total);
        if space.free < metadata.max(self.settings.segment_len) + more {
            return Err(ShardError::Full);
        }
        Ok(())
    }

    /// The space of the file system, as if it had reserved all segments.
    pub(super) fn space(&self) -> Result<Space, ShardError> {
        let mut space = self.disk().space().map_err(|error| match error.kind() {
            // Without an open segment, nothing else would notice that the folder was deleted, moved or unmounted.
            io::ErrorKind::NotFound => self.poison("finding the folder of the shards", &error),
            _ => ShardError::Unavailable(format!("space: {error}")),
        })?;
        if !self.preallocates() {
            let others: u64 = self.neighbours(Ledger::unfilled).iter().sum();
            space.free = space.free.saturating_sub(self.ledger().unfilled() + others);
        }
        Ok(space)
    }

    /// The number of units that compaction may copy out of one segment. It is all free space except
    /// for the metadata's reserve, or half of the free space if that is more. It is unbounded if
    /// the file system does not report its free space.
    pub(crate) fn units_for_compaction(&self) -> u64 {
        let Ok(space) = self.space() else {
            return u64::MAX;
        };
        let metadata = self.settings.metadata_room(space.total);
        (space.free / 2).max(space.free.saturating_sub(metadata)) / UNIT_U64
    }

    /// Creates a segment. It is durable before the first record is written to it.
    fn make(&self, class: Class, units: u32) -> Result<(), ShardError> {
        let number = self.ledger().next_segment;
        let mut salt = [0; 16];
        self.entropy.fill(&mut salt);
        let header = SegmentHeader {
            disk: self.id(),
            number,
            units,
            salt: Salt(salt),
        };
        // The number is not reused even if the creation fails, so a file that was left behind is
        // never overwritten.
        self.ledger().next_segment = number + 1;
        let file = match self.files.create(number) {
            Ok(file) => file,
            Err(error) if is_full(&error) => return Err(ShardError::Full),
            // Nothing was written, so the disk has not failed.
            Err(error)
                if !is_damage(&error) && error.kind() != io::ErrorKind::ReadOnlyFilesystem =>
            {
                let error = self.files.named(number, &error);
                tracing::error!(disk = %self.id(), %error, "no new segment can be created");
                return Err(ShardError::Unavailable(format!(
                    "creating a segment: {error}"
                )));
            }
            Err(error) => return Err(self.poison("creating a segment", &error)),
        };
        match self.write_new(file.as_ref(), &header) {
            Ok(()) => {
                let segment = Segment::new(header.salt, units, Phase::Filling(class));
                self.ledger().install(number, segment);
                Ok(())
            }
            Err(error) if is_full(&error) => {
                // The file never contained any data.
                if let Err(error) = self.files.remove(number) {
                    tracing::warn!(disk = %self.id(), %error, "an empty segment file could not be removed");
                }
                Err(ShardError::Full)
            }
            Err(error) => Err(self.poison("creating a segment", &error)),
        }
    }

    fn write_new(&self, file: &dyn DiskFile, header: &SegmentHeader) -> io::Result<()> {
        self.allocate_end(file, 0, u64::from(header.units) * UNIT_U64)?;
        file.write_at(header.encode().as_slice(), 0)?;
        file.sync().map_err(never_full)?;
        self.disk().sync_dir(DIR).map_err(never_full)
    }

    /// Seals all segments that are no longer being filled and have no open reservations.
    pub(super) fn seal_drained(&self, next_sequence: u64) -> Result<(), ShardError> {
        let drained = self.ledger().drained();
        for number in drained {
            self.seal(number, next_sequence)?;
        }
        Ok(())
    }

    fn seal(&self, number: u64, next_sequence: u64) -> Result<(), ShardError> {
        let Some(segment) = self.ledger().segments.get(&number).cloned() else {
            return Ok(());
        };
        if segment.next < segment.units {
            self.files
                .get(number)
                .and_then(|file| {
                    file.set_len(u64::from(segment.next) * UNIT_U64)?;
                    file.sync()
                })
                .map_err(|error| self.poison("sealing a segment", &error))?;
        }
        if let Some(segment) = self.ledger().segments.get_mut(&number) {
            segment.units = segment.next;
        }
        let state = self.state_row(false, next_sequence);
        let row = self.segment_row(number);
        self.index
            .edit(|edit| {
                if let Some(row) = &row {
                    edit.put_segment(number, row);
                }
                edit.put_state(&state);
                Ok(())
            })
            .map_err(|error| self.index_failed(&error))?;
        // This is the last step, so that compaction only sees the segment after its index row
        // exists.
        if let Some(segment) = self.ledger().segments.get_mut(&number) {
            segment.phase = Phase::Sealed;
        }
        self.files.sealed(number);
        Ok(())
    }

    /// Fails the disk if somebody has removed a segment that is being filled. Writes to its open file would go on
    /// succeeding, and be gone after the next start. Compaction must not run at the same time.
    pub(crate) fn check_open_segments(&self) {
        let numbers = self.ledger().being_filled();
        for number in numbers {
            let opened =
                self.disk()
                    .open(&files::name(number), OpenMode::Existing, Access::Buffered);
            if let Err(error) = opened
                && error.kind() == io::ErrorKind::NotFound
            {
                self.poison("finding an open segment", &error);
            }
        }
    }

    /// Deletes an emptied segment.
    pub(crate) fn remove_segment(&self, number: u64) -> io::Result<()> {
        self.ledger().segments.remove(&number);
        self.files.remove(number)?;
        self.disk().sync_dir(DIR)
    }

    /// The salt of a segment.
    pub(crate) fn salt(&self, number: u64) -> Option<Salt> {
        self.ledger()
            .segments
            .get(&number)
            .map(|segment| segment.salt)
    }

    /// The index row of a segment.
    pub(crate) fn segment_row(&self, number: u64) -> Option<SegmentRow> {
        let ledger = self.ledger();
        let segment = ledger.segments.get(&number)?;
        Some(SegmentRow {
            salt: segment.salt,
            units: segment.units,
            live: segment.live,
            punched: segment.punched,
            tombstones: segment.tombstones,
            may_have_torn: segment.may_have_torn,
        })
    }
}

/// If a sync fails because the disk is full, written data may be lost, so this is a failure of the
/// disk.
fn never_full(error: io::Error) -> io::Error {
    if is_full(&error) {
        io::Error::other(error)
    } else {
        error
    }
}
