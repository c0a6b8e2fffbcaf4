//! Verifies complete records.

use bytes::Bytes;
use cairn_model::Incarnation;
use cairn_rpc::ShardError;
use cairn_world::DiskFile;

use super::index::Entry;
use super::span::{self, Source};
use super::{Damage, Unreadable, Volume, identity};
use crate::format::checksum::{Crc32c, crc32c};
use crate::format::record::{decode_header, decode_trailer, encode_header};
use crate::format::{HEADER_LEN, Salt, Shape, Trailer, cell};
use crate::tuning::SCAN_WINDOW;

/// The result of verifying a record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Verdict {
    /// The number of cells with a wrong checksum.
    pub(crate) bad_cells: u64,
    /// The first problem found.
    pub(crate) problem: Option<String>,
    /// Whether the header and trailer are valid and every byte could be read.
    pub(crate) readable: bool,
}

impl Verdict {
    fn broken(problem: impl Into<String>) -> Self {
        Self {
            problem: Some(problem.into()),
            ..Self::default()
        }
    }

    /// Whether the record has no problem.
    pub(crate) fn is_sound(&self) -> bool {
        self.readable && self.problem.is_none()
    }
}

/// The totals of scrubbing so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScrubCounts {
    /// Verified records.
    pub records: u64,
    /// Verified bytes of shards.
    pub bytes: u64,
    /// Damaged records. Each of them is in the damage log.
    pub damaged: u64,
    /// Records in files that could not be accessed. Their state is unknown.
    pub inaccessible: u64,
    /// Complete passes over the disk.
    pub passes: u64,
}

/// A cell as it is stored.
pub(crate) struct StoredCell {
    pub(crate) bytes: Bytes,
    /// The checksum that was stored with the cell, without the key.
    pub(crate) plain: u32,
    /// The checksum that was computed from the bytes.
    pub(crate) made: u32,
    /// Whether the stored and the computed checksum are equal.
    pub(crate) fits: bool,
}

/// Extracts a cell and its checksum from `span`, which begins at offset `from` of the record.
pub(crate) fn stored_cell(
    span: &Bytes,
    from: u64,
    shape: &Shape,
    salt: Salt,
    number: u64,
) -> Option<StoredCell> {
    let start = usize::try_from(shape.cell_offset(number).checked_sub(from)?).ok()?;
    let end = start + usize::try_from(shape.cell_len(number)).ok()?;
    let check: [u8; cell::CHECK_LEN] = span.get(end..end + cell::CHECK_LEN)?.try_into().ok()?;
    let key = cell::key(salt, shape.incarnation, shape.shard, number);
    let plain = u32::from_be_bytes(check) ^ key;
    let bytes = span.slice(start..end);
    let made = crc32c(&bytes);
    Some(StoredCell {
        bytes,
        plain,
        made,
        fits: made == plain,
    })
}

/// Reads the header and trailer of a record. Returns the reason if one of them is not as `entry`
/// says.
pub(crate) fn read_ends(
    file: &dyn DiskFile,
    salt: Salt,
    entry: &Entry,
    source: Source,
) -> Result<Trailer, Unreadable> {
    let shape = &entry.shape;
    let at = entry.place.offset();
    let header = span::read(file, at, HEADER_LEN as u64, source)
        .map_err(|error| Unreadable::new("header", &error))?;
    let header: &[u8; HEADER_LEN] = header.first_chunk().ok_or("the header is incomplete")?;
    if decode_header(header, salt, entry.place.unit).as_ref() != Some(shape) {
        return Err("the header is invalid".into());
    }
    read_trailer(file, salt, entry, source)
}

/// Reads the trailer of a record. Its checksum covers the header, which follows from `entry` and need not be read.
pub(crate) fn read_trailer(
    file: &dyn DiskFile,
    salt: Salt,
    entry: &Entry,
    source: Source,
) -> Result<Trailer, Unreadable> {
    let shape = &entry.shape;
    let trailer = span::read(
        file,
        entry.place.offset() + shape.trailer_offset(),
        shape.trailer_len() as u64,
        source,
    )
    .map_err(|error| Unreadable::new("trailer", &error))?;
    check_trailer(&trailer, salt, entry)
}

/// Decodes the trailer of a record from exactly its bytes.
pub(super) fn check_trailer(
    bytes: &[u8],
    salt: Salt,
    entry: &Entry,
) -> Result<Trailer, Unreadable> {
    let shape = &entry.shape;
    let header = &encode_header(shape, salt, entry.place.unit);
    let trailer = decode_trailer(bytes, shape, salt, header).ok_or("the trailer is invalid")?;
    if trailer.chunk != entry.chunk || trailer.sequence != entry.sequence {
        return Err("the trailer belongs to another record".into());
    }
    Ok(trailer)
}

/// Passes all cells of a record to `visit`, in order. It reads one window at a time.
pub(crate) fn each_cell(
    file: &dyn DiskFile,
    salt: Salt,
    entry: &Entry,
    mut visit: impl FnMut(u64, StoredCell) -> Result<(), ShardError>,
) -> Result<Result<(), Unreadable>, ShardError> {
    let shape = &entry.shape;
    let stride = u64::from(shape.coding.cell()) + cell::CHECK_LEN as u64;
    let per_window = (SCAN_WINDOW as u64 / stride).max(1);
    let mut number = 0;
    while number < shape.cells() {
        let last = (number + per_window).min(shape.cells());
        let from = shape.cell_offset(number);
        let to = if last == shape.cells() {
            shape.trailer_offset()
        } else {
            shape.cell_offset(last)
        };
        let span = match span::read(file, entry.place.offset() + from, to - from, Source::Disk) {
            Ok(span) => span,
            Err(error) => {
                let what = format!("cells from {number}");
                return Ok(Err(Unreadable::new(&what, &error)));
            }
        };
        for cell in number..last {
            let Some(stored) = stored_cell(&span, from, shape, salt, cell) else {
                return Ok(Err(format!("cell {cell} is incomplete").into()));
            };
            visit(cell, stored)?;
        }
        number = last;
    }
    Ok(Ok(()))
}

/// Verifies the header, the trailer and all cells of a record.
///
/// # Errors
/// `Unavailable` if the file cannot be accessed.
pub(crate) fn record(
    file: &dyn DiskFile,
    salt: Salt,
    entry: &Entry,
) -> Result<Verdict, ShardError> {
    let trailer = match read_ends(file, salt, entry, Source::Disk) {
        Ok(trailer) => trailer,
        Err(problem) => return broken(problem),
    };
    let shape = &entry.shape;
    let mut crc = Crc32c::new();
    let mut verdict = Verdict {
        readable: true,
        ..Verdict::default()
    };
    let walked = each_cell(file, salt, entry, |number, stored| {
        let key = cell::key(salt, shape.incarnation, shape.shard, number);
        crc.update(&(stored.plain ^ key).to_be_bytes());
        if !stored.fits {
            verdict.bad_cells += 1;
            verdict
                .problem
                .get_or_insert_with(|| format!("cell {number} has a wrong checksum"));
        }
        Ok(())
    });
    if let Err(problem) = walked? {
        return broken(problem);
    }
    if crc.value() != trailer.cells_crc {
        verdict.problem.get_or_insert_with(|| {
            "the checksums of the cells do not match the trailer".to_owned()
        });
    }
    Ok(verdict)
}

/// The verdict on a record that could not be read completely.
fn broken(problem: Unreadable) -> Result<Verdict, ShardError> {
    match problem {
        Unreadable::Damaged(problem) => Ok(Verdict::broken(problem)),
        Unreadable::Inaccessible(why) => Err(ShardError::Unavailable(why.to_string())),
    }
}

impl Volume {
    /// Verifies a record. Returns `None` if it is no longer the live record of its shard.
    ///
    /// # Errors
    /// `Unavailable` if the record cannot be accessed now. This says nothing about its condition.
    pub(crate) fn verify(&self, entry: &Entry) -> Result<Option<Verdict>, ShardError> {
        let number = entry.place.segment;
        let verdict = match (self.salt(number), self.files.get(number)) {
            (Some(salt), Ok(file)) => record(file.as_ref(), salt, entry)?,
            (None, _) => Verdict::broken("the segment does not exist"),
            (_, Err(error)) => broken(Unreadable::new("segment", &error))?,
        };
        if verdict.is_sound() {
            return Ok(Some(verdict));
        }
        if !self.is_live(entry)? {
            return Ok(None);
        }
        let reason = verdict.problem.clone().unwrap_or_default();
        self.report(entry, reason)?;
        Ok(Some(verdict))
    }

    /// Whether this is still the live record of its shard.
    pub(crate) fn is_live(&self, entry: &Entry) -> Result<bool, ShardError> {
        let now = self.locate(entry.shape.incarnation, entry.shape.shard)?;
        Ok(now.as_ref() == Some(entry))
    }

    /// Returns the live record of a shard.
    pub(crate) fn locate(
        &self,
        incarnation: Incarnation,
        shard: u8,
    ) -> Result<Option<Entry>, ShardError> {
        self.index
            .locate(incarnation, shard)
            .map_err(|error| self.index_unread(&error))
    }

    /// Adds a damaged shard to the log, from which it is reported for repair.
    ///
    /// # Errors
    /// `Failed` if the whole disk is unreadable. The disk then fails, and the shard does not count as damaged.
    pub(crate) fn report(&self, entry: &Entry, reason: String) -> Result<(), ShardError> {
        identity::check_device(self.disk()).map_err(|error| self.poison("a read", &error))?;
        tracing::warn!(
            disk = %self.id(), incarnation = %entry.shape.incarnation, shard = entry.shape.shard,
            segment = entry.place.segment, unit = entry.place.unit, reason, "a shard is damaged"
        );
        self.damage.add(Damage {
            incarnation: entry.shape.incarnation,
            shard: entry.shape.shard,
            chunk: entry.chunk,
            reason,
        });
        Ok(())
    }
}
