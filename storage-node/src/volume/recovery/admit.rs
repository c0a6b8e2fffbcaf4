//! Adds the records and tombstones of a scanned segment to the index.

use std::io;

use cairn_rpc::ShardError;
use cairn_store::access::is_damage;
use cairn_world::{AlignedBuf, DiskFile};

use super::{IndexProblem, Recovered};
use crate::format::{Salt, tombstone};
use crate::tuning::{SCAN_WINDOW, UNIT_U64};
use crate::volume::files::Files;
use crate::volume::index::{Edit, Entry, Index};
use crate::volume::{Item, Scanner, verify};

/// Items per index batch.
const BATCH: usize = 1_024;

/// What a scan does with the tombstones that it finds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tombstones {
    Apply,
    /// Their units are overwritten with empty ones, so that no later scan applies them either.
    Cancel,
}

/// The state that [`admit`] needs for adding a segment to the index.
pub(super) struct Admission<'a> {
    pub(super) index: &'a Index,
    pub(super) files: &'a Files,
    pub(super) found: &'a mut Recovered,
}

/// Adds all items of a segment. Returns the first unit after the last valid item, and the number of
/// unreadable units.
pub(super) fn admit(
    admission: &mut Admission<'_>,
    file: &dyn DiskFile,
    number: u64,
    tombstones: Tombstones,
) -> Result<(u32, u64), IndexProblem> {
    let segment = admission.found.ledger.segments.get(&number);
    let salt = segment.map(|segment| segment.salt);
    let salt = salt.ok_or(IndexProblem::Wrong("the segment is unknown"))?;
    let mut scanner = Scanner::new(file, number, salt, 1)?;
    loop {
        let mut items: Vec<Item> = scanner.by_ref().take(BATCH).collect();
        let accessed = scanner.check();
        accessed.map_err(|error| admission.files.named(number, &error))?;
        if items.is_empty() {
            return Ok((scanner.used, scanner.unreadable));
        }
        if tombstones == Tombstones::Cancel {
            for item in &mut items {
                if let Item::Tombstones(_unit, entries) = item {
                    admission.found.has_cancelled_tombstones |= !entries.is_empty();
                    entries.clear();
                }
            }
        }
        write_again(file, &items, salt)?;
        let Admission {
            index,
            files,
            found,
        } = admission;
        index.edit_or_fail(|edit| {
            let mut items = items.iter();
            items.try_for_each(|item| take(edit, files, found, item, number))
        })?;
    }
}

/// Rewrites the tombstones of a scanned segment. A tombstone that can be read may not be durable:
/// the sync after its write may have failed, and only the process was restarted. Deletes that are
/// acknowledged from now on would rely on it. Writing the same bytes to the same place makes it
/// durable with the sync at the end of the scan, and an interrupted rewrite changes nothing.
fn write_again(file: &dyn DiskFile, items: &[Item], salt: Salt) -> io::Result<()> {
    for item in items {
        if let Item::Tombstones(unit, tombstones) = item {
            let bytes = tombstone::encode(tombstones, salt, *unit);
            file.write_at(bytes.as_slice(), u64::from(*unit) * UNIT_U64)?;
        }
    }
    Ok(())
}

fn take(
    edit: &mut Edit,
    files: &Files,
    found: &mut Recovered,
    item: &Item,
    number: u64,
) -> Result<(), IndexProblem> {
    match item {
        Item::Record(entry) => {
            found.next_sequence = found.next_sequence.max(entry.sequence.saturating_add(1));
            take_record(edit, files, found, entry)
        }
        Item::Tombstones(_unit, tombstones) => {
            for tombstone in tombstones {
                found.next_sequence = found
                    .next_sequence
                    .max(tombstone.sequence.saturating_add(1));
                edit.delete(tombstone, number)?;
            }
            Ok(())
        }
    }
}

fn take_record(
    edit: &mut Edit,
    files: &Files,
    found: &mut Recovered,
    entry: &Entry,
) -> Result<(), IndexProblem> {
    let shape = &entry.shape;
    let buried = edit
        .tombstone(shape.incarnation, entry.chunk)?
        .is_some_and(|tombstone| tombstone.sequence > entry.sequence);
    let counts = !buried
        && match edit.live(shape.incarnation, shape.shard)? {
            Some(other) if other.place != entry.place => resolve(files, found, entry, &other)?,
            _ => true,
        };
    if counts {
        edit.land(entry)?;
    } else {
        edit.add_dead(entry)?;
    }
    Ok(())
}

/// Decides which of two records of one shard is live, and returns true if it is `entry`. The newer
/// one wins unless it is incomplete, which means that it was never acknowledged or has been damaged
/// since. It is unknown which of them was acknowledged, and the other one will be punched. So the
/// winner is rewritten, and synced before the recovery ends.
fn resolve(
    files: &Files,
    found: &mut Recovered,
    entry: &Entry,
    other: &Entry,
) -> Result<bool, IndexProblem> {
    let rank = |entry: &Entry| (entry.sequence, entry.place);
    let (newer, older) = if rank(entry) > rank(other) {
        (entry, other)
    } else {
        (other, entry)
    };
    let winner = if is_whole(files, found, newer)? {
        newer
    } else {
        older
    };
    if is_whole(files, found, winner)? {
        let number = winner.place.segment;
        let file = files.get(number)?;
        rewrite(file.as_ref(), winner).map_err(|error| files.named(number, &error))?;
        found.rewritten.insert(number, file);
    }
    Ok(winner == entry)
}

/// Writes a record's own bytes to its place again.
fn rewrite(file: &dyn DiskFile, entry: &Entry) -> io::Result<()> {
    let end = entry.place.offset() + entry.place.len();
    let mut at = entry.place.offset();
    while at < end {
        let size = (end - at).min(SCAN_WINDOW as u64);
        let mut bytes = AlignedBuf::zeroed(usize::try_from(size).unwrap_or(SCAN_WINDOW));
        if file.read_at(bytes.as_mut_slice(), at)? < bytes.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        file.write_at(bytes.as_slice(), at)?;
        at += size;
    }
    Ok(())
}

/// Whether a record is complete and undamaged.
///
/// # Errors
/// If its file cannot be accessed now.
fn is_whole(files: &Files, found: &Recovered, entry: &Entry) -> io::Result<bool> {
    let number = entry.place.segment;
    let Some(segment) = found.ledger.segments.get(&number) else {
        return Ok(false);
    };
    let file = match files.get(number) {
        Err(error) if is_damage(&error) => return Ok(false),
        file => file?,
    };
    match verify::record(file.as_ref(), segment.salt, entry) {
        Ok(verdict) => Ok(verdict.is_sound()),
        Err(ShardError::Unavailable(why)) => {
            let refused = io::Error::new(io::ErrorKind::ResourceBusy, why);
            Err(files.named(number, &refused))
        }
        Err(error) => Err(io::Error::other(error)),
    }
}
