//! Copies the records and tombstones that compaction moves out of a segment.

use std::collections::BTreeSet;

use cairn_rpc::ShardError;
use cairn_world::DiskFile;

use super::buffers::{self, ReadBuffer, WriteBuffer};
use super::{CompactError, gone};
use crate::format::writer::{RecordWriter, Run};
use crate::format::{Salt, Tombstone, tombstone};
use crate::tuning::SCAN_WINDOW;
use crate::volume::{Entry, Place, Purpose, Source, Volume, verify};

/// A record and its copy.
#[derive(Debug)]
struct Copy {
    from: Entry,
    to: Entry,
    bad_cells: u64,
}

/// The records and tombstones that one step copies. It ends with [`CopyBatch::deliver`] or
/// [`CopyBatch::abandon`].
#[derive(Debug)]
pub(super) struct CopyBatch<'a> {
    volume: &'a Volume,
    copies: Vec<Copy>,
    tombstones: Vec<(Tombstone, Place)>,
    units: Vec<Place>,
    writes: WriteBuffer,
}

impl<'a> CopyBatch<'a> {
    pub(super) fn new(volume: &'a Volume) -> Self {
        Self {
            volume,
            copies: Vec::new(),
            tombstones: Vec::new(),
            units: Vec::new(),
            writes: WriteBuffer::default(),
        }
    }

    /// Copies a record into a segment for compaction, damaged cells included. The copy is not
    /// durable yet.
    pub(super) fn copy(
        &mut self,
        from: &Entry,
        file: &dyn DiskFile,
        salt: Salt,
    ) -> Result<(), CompactError> {
        let trailer = verify::read_ends(file, salt, from, Source::Disk)?;
        let volume = self.volume;
        let place = self.reserve(from.place.units)?;
        let to = Entry { place, ..*from };
        self.copies.push(Copy {
            from: *from,
            to,
            bad_cells: 0,
        });
        let new_salt = volume.salt(place.segment).ok_or_else(gone)?;
        let mut writer = RecordWriter::new(from.shape, new_salt, place.unit);
        let mut bad_cells = 0;
        verify::each_cell(file, salt, from, |_number, stored| {
            bad_cells += u64::from(!stored.fits);
            let runs = writer
                .carry(&stored.bytes, stored.plain)
                .map_err(ShardError::Refused)?;
            runs.iter()
                .try_for_each(|run| self.writes.write(volume, place, run))
        })??;
        let finished = writer
            .finish_carried(trailer.chunk, trailer.table)
            .map_err(ShardError::Refused)?;
        for run in finished.seal(from.sequence) {
            self.writes.write(volume, place, &run)?;
        }
        if let Some(copy) = self.copies.last_mut() {
            copy.bad_cells = bad_cells;
        }
        Ok(())
    }

    fn reserve(&self, units: u32) -> Result<Place, CompactError> {
        let place = self.volume.reserve(Purpose::Compaction(units));
        place.map_err(|error| match error {
            ShardError::Full => CompactError::Full,
            error => error.into(),
        })
    }

    /// Writes one unit of tombstones. It is not durable yet.
    pub(super) fn carry(&mut self, unit: Vec<Tombstone>) -> Result<(), CompactError> {
        let place = self.reserve(1)?;
        self.units.push(place);
        let salt = self.volume.salt(place.segment).ok_or_else(gone)?;
        let run = Run {
            offset: 0,
            bytes: tombstone::encode(&unit, salt, place.unit),
        };
        self.writes.write(self.volume, place, &run)?;
        self.tombstones
            .extend(unit.into_iter().map(|tombstone| (tombstone, place)));
        Ok(())
    }

    /// Makes the copies durable, reads them back, and then updates the index.
    pub(super) fn deliver(mut self) -> Result<(), CompactError> {
        let volume = self.volume;
        if let Err(error) = self.writes.flush(volume) {
            self.abandon()?;
            return Err(error.into());
        }
        let copied = self.copies.iter().map(|copy| copy.to.place.segment);
        let carried = self.units.iter().map(|place| place.segment);
        let written: BTreeSet<u64> = copied.chain(carried).collect();
        volume.sync_segments(&written)?;
        if !are_proven(volume, &self.copies) {
            self.abandon()?;
            return Err(CompactError::Abandoned(
                "a copy could not be verified".into(),
            ));
        }
        let effects = volume
            .index
            .edit(|edit| {
                for copy in &self.copies {
                    let shape = &copy.from.shape;
                    // If the record was deleted or replaced while it was copied, its copy is
                    // garbage too.
                    if edit.live(shape.incarnation, shape.shard)? == Some(copy.from) {
                        edit.land(&copy.to)?;
                    } else {
                        edit.add_dead(&copy.to)?;
                    }
                }
                self.tombstones
                    .iter()
                    .try_for_each(|(tombstone, place)| edit.delete(tombstone, place.segment))
            })
            .map_err(|error| volume.index_failed(&error))?;
        volume.apply(effects);
        self.end_units();
        Ok(())
    }

    /// Leaves the index as it was. The copies may be complete on disk, so they are recorded as
    /// dead: a later delete must cover them too.
    pub(super) fn abandon(mut self) -> Result<(), ShardError> {
        let volume = self.volume;
        if volume.fault().is_none() {
            // The rows of dead records are removed when a scan finds the records, so the copies should exist.
            let _without_space = self.writes.flush(volume);
        }
        if volume.fault().is_some() {
            return Ok(());
        }
        let effects = volume
            .index
            .edit(|edit| {
                self.copies
                    .iter()
                    .try_for_each(|copy| edit.add_dead(&copy.to))
            })
            .map_err(|error| volume.index_failed(&error))?;
        volume.apply(effects);
        self.end_units();
        Ok(())
    }

    fn end_units(&self) {
        let mut ledger = self.volume.ledger();
        self.units
            .iter()
            .for_each(|place| ledger.add_garbage(*place));
    }
}

/// Reads the copies back from the disk, and verifies them.
fn are_proven(volume: &Volume, copies: &[Copy]) -> bool {
    let len = buffers::buffer_len(&volume.settings);
    let mut rest = copies;
    while let Some(first) = rest.first() {
        let start = first.to.place;
        let in_buffer = |copy: &&Copy| {
            let place = copy.to.place;
            place.segment == start.segment
                && (start.offset()..start.offset() + len).contains(&place.offset())
        };
        let (some, later) = rest.split_at(rest.iter().take_while(in_buffer).count());
        rest = later;
        let (Some(salt), Ok(file)) = (volume.salt(start.segment), volume.files.get(start.segment))
        else {
            return false;
        };
        let ends = some
            .iter()
            .map(|copy| copy.to.place.offset() + copy.to.place.len());
        let wanted = ends.max().unwrap_or(0).saturating_sub(start.offset());
        let file = ReadBuffer::load(
            file.as_ref(),
            start.offset(),
            wanted.min(len + SCAN_WINDOW as u64),
        );
        let is_proven = |copy: &Copy| {
            let verdict = verify::record(&file, salt, &copy.to);
            verdict.is_ok_and(|verdict| verdict.readable && verdict.bad_cells == copy.bad_cells)
        };
        if !some.iter().all(is_proven) {
            return false;
        }
    }
    true
}
