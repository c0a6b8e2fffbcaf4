//! Finds the salt of a segment whose header is damaged, and writes the header again.
//!
//! Every record repeats the salt. But an object can contain anything, even a whole segment with valid records, and only
//! the salt tells such contents from real records. So a salt is never taken from what merely looks like a record:
//!
//! | source | why it cannot be a client's bytes |
//! |---|---|
//! | the beginning of unit 1 | Whatever covers this unit begins there, with a header. It is never punched. |
//! | the row of the segment in the index | The node wrote it when it sealed the segment. |
//! | a record at the place that the index has for it | Such a place is never allocated again. |

use std::io;

use bytes::Bytes;
use cairn_rpc::ShardError;
use cairn_store::StoreError;
use cairn_store::access::is_damage;
use cairn_world::DiskFile;

use super::Volume;
use super::index::Index;
use super::span::{self, Source};
use crate::format::{Salt, SegmentHeader, record, tombstone};
use crate::tuning::UNIT_U64;

/// Reads one unit. Returns `None` if its bytes are lost.
fn read_unit(file: &dyn DiskFile, unit: u32) -> io::Result<Option<Bytes>> {
    match span::read(file, u64::from(unit) * UNIT_U64, UNIT_U64, Source::Disk) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if is_damage(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Reads the header of a segment. Returns `None` if it is damaged.
///
/// # Errors
/// If the file cannot be accessed now.
pub(crate) fn read_header(file: &dyn DiskFile) -> io::Result<Option<SegmentHeader>> {
    Ok(read_unit(file, 0)?.and_then(|unit| SegmentHeader::decode(&unit)))
}

/// The salt of the record or the tombstones directly behind the header.
///
/// # Errors
/// If the file cannot be accessed now.
pub(crate) fn of_first_unit(file: &dyn DiskFile) -> io::Result<Option<Salt>> {
    Ok(read_unit(file, 1)?.and_then(|unit| {
        let of_record = record::claimed_header(&unit, 1).map(|(salt, _shape)| salt);
        of_record.or_else(|| tombstone::claimed_salt(&unit, 1))
    }))
}

/// The salt of segment `number` according to the index, which must be that of the same disk.
///
/// # Errors
/// If the file cannot be accessed now, or the index cannot be read.
pub(super) fn confirmed<E: From<io::Error> + From<StoreError>>(
    file: &dyn DiskFile,
    number: u64,
    index: &Index,
) -> Result<Option<Salt>, E> {
    if let Some(row) = index.segment(number)? {
        return Ok(Some(row.salt));
    }
    let look = index.look();
    for unit in 2..units(file)? {
        let claimed = read_unit(file, unit)?.and_then(|bytes| record::claimed_header(&bytes, unit));
        let Some((salt, shape)) = claimed else {
            continue;
        };
        let mut known = look.live_of(shape.incarnation)?;
        known.extend(look.dead_of(shape.incarnation)?);
        let mut places = known
            .iter()
            .map(|entry| (entry.place.segment, entry.place.unit));
        if places.any(|place| place == (number, unit)) {
            return Ok(Some(salt));
        }
    }
    Ok(None)
}

/// The length of a segment in units.
pub(super) fn units(file: &dyn DiskFile) -> io::Result<u32> {
    Ok(u32::try_from(file.len()? / UNIT_U64).unwrap_or(u32::MAX))
}

impl Volume {
    /// Verifies the header of a segment, and writes it again if it is damaged. Compaction must not run at the same time.
    pub(crate) fn mend_header(&self, number: u64) -> Result<(), ShardError> {
        // The records of a file that is gone or inaccessible are reported when they are verified.
        let (Some(row), Ok(file)) = (self.segment_row(number), self.files.get(number)) else {
            return Ok(());
        };
        if !matches!(read_header(file.as_ref()), Ok(None)) {
            return Ok(());
        }
        let header = SegmentHeader {
            disk: self.id(),
            number,
            units: row.units,
            salt: row.salt,
        };
        file.write_at(header.encode().as_slice(), 0)
            .map_err(|error| self.write_failed("writing a segment header", &error))?;
        file.sync().map_err(|error| self.poison("a sync", &error))?;
        tracing::warn!(disk = %self.id(), segment = number, "a damaged segment header was written again, and no shard was lost with it");
        Ok(())
    }
}
