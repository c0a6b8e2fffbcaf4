//! Recovery: makes the index agree with the segments when a disk is opened.
//!
//! ```text
//!  index is clean              -> used as it is, no segment is read
//!  index is outdated           -> segments without an index row are scanned
//!  index is missing or wrong   -> cleared, and all segments are scanned
//!  older files among newer     -> the same, and the tombstones are cancelled
//! ```
//!
//! Records and tombstones can be added in any order, because their sequences decide. A scanned
//! segment is truncated after its last valid item, synced and sealed. The sync is necessary because
//! a killed process may have left data in the page cache only. New records go to new segments.

mod admit;
mod count;

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use cairn_model::DiskId;
use cairn_store::StoreError;
use cairn_store::access::is_damage;
use cairn_wire::doubt::Doubt;
use cairn_world::{Access, Disk, DiskFile, OpenMode};

use super::files::{self, Files};
use super::index::{Entry, Index, SegmentRow, StateRow};
use super::ledger::{Ledger, Phase, Place, Segment};
use super::span::{self, Source};
use super::{OpenError, RecordedCounter, identity, salt};
use crate::format::{Salt, SegmentHeader};
use crate::tuning::UNIT_U64;
use admit::{Admission, Tombstones, admit};
use count::count;

/// The result of a recovery.
#[derive(Debug, Default)]
pub(super) struct Recovered {
    pub(super) ledger: Ledger,
    pub(super) next_sequence: u64,
    pub(super) punches: BTreeMap<Place, Entry>,
    pub(super) has_unreadable: bool,
    /// Whether the index was not that of a clean stop with all segments. A scan misses records with a
    /// damaged header or trailer, and cannot know of segments that are gone.
    pub(super) may_lack_shards: bool,
    /// Whether the index named records that the segments no longer have.
    has_lost_records: bool,
    has_cancelled_tombstones: bool,
    /// Segments that were written to while records were compared. Their files stay open until they
    /// are synced.
    rewritten: BTreeMap<u64, Arc<dyn DiskFile>>,
}

impl Recovered {
    /// Why the disk has to be checked, if it may lack shards.
    pub(super) fn doubt(&self) -> Doubt {
        if self.has_lost_records || self.has_unreadable {
            Doubt::Loss
        } else {
            Doubt::Precaution
        }
    }
}

/// Whether an older copy of the directory was written over it. The newer segments that are left have tombstones for the
/// shards of the copy. Cancelling a tombstone is always safe, because the search for orphans finds the shard again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mixture {
    /// The counter proves it.
    Proven,
    /// It does not. A copy from before the counters shows only by segments that its clean index does not know.
    Unproven,
}

impl Mixture {
    pub(super) fn shown_by(counter: RecordedCounter) -> Self {
        if counter.is_mixed {
            Self::Proven
        } else {
            Self::Unproven
        }
    }
}

const MIXED: IndexProblem = IndexProblem::Wrong("the directory has older and newer files");

/// Why the index is not used as it is.
#[derive(Debug)]
enum IndexProblem {
    /// The index is damaged, belongs to another disk, or contradicts the directory.
    Wrong(&'static str),
    /// The index names records that the segments no longer have.
    Loss(&'static str),
    /// The disk failed or the index cannot be accessed. Rebuilding the index would not help.
    Fatal(OpenError),
}

impl From<io::Error> for IndexProblem {
    fn from(error: io::Error) -> Self {
        Self::Fatal(error.into())
    }
}

/// A damaged index is cleared and rebuilt. If that fails too, it cannot be used.
impl From<StoreError> for IndexProblem {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Failed(_) => Self::Wrong("it cannot be read"),
            StoreError::Inaccessible(_) => Self::Fatal(error.into()),
        }
    }
}

/// Opens the segments of a disk and makes the index agree with them.
pub(super) fn recover(
    disk: &dyn Disk,
    files: &Files,
    index: &Index,
    id: DiskId,
    mixture: Mixture,
) -> Result<Recovered, OpenError> {
    disk.sync_dir(files::DIR)?;
    let names = disk.list(files::DIR)?;
    let numbers: Vec<u64> = names
        .iter()
        .filter_map(|name| files::number(name))
        .collect();
    let mut recovery = Recovery {
        disk,
        files,
        index,
        id,
        mixture,
        numbers,
        salts: BTreeMap::new(),
    };
    match recovery.with_index() {
        Err(problem @ (IndexProblem::Wrong(why) | IndexProblem::Loss(why))) => {
            tracing::warn!(disk = %id, why, "the index is rebuilt from the segments");
            recovery.rescue_salts();
            index.clear()?;
            let mut found = recovery.with_index().map_err(|distrust| match distrust {
                IndexProblem::Fatal(error) => error,
                IndexProblem::Wrong(why) | IndexProblem::Loss(why) => {
                    OpenError::Index(StoreError::Failed(why.into()))
                }
            })?;
            found.has_lost_records = matches!(problem, IndexProblem::Loss(_));
            Ok(found)
        }
        Err(IndexProblem::Fatal(error)) => Err(error),
        Ok(recovered) => Ok(recovered),
    }
}

struct Recovery<'a> {
    disk: &'a dyn Disk,
    files: &'a Files,
    index: &'a Index,
    id: DiskId,
    mixture: Mixture,
    numbers: Vec<u64>,
    /// The salts of segments with a damaged header, from an index that was cleared since.
    salts: BTreeMap<u64, Salt>,
}

impl Recovery<'_> {
    fn with_index(&self) -> Result<Recovered, IndexProblem> {
        let state = self.index.state()?;
        let trusted: BTreeMap<u64, SegmentRow> = self.index.segments()?.into_iter().collect();
        match &state {
            Some(state) if state.disk != self.id => {
                return Err(IndexProblem::Wrong("it belongs to another disk"));
            }
            Some(_) if self.mixture == Mixture::Proven => return Err(MIXED),
            None if !trusted.is_empty() || !self.numbers.is_empty() && self.holds_rows()? => {
                return Err(IndexProblem::Wrong("it has no state row"));
            }
            _ => {}
        }
        for (number, row) in &trusted {
            self.check_file(*number, row)?;
        }
        let mut found = Recovered {
            next_sequence: state.map_or(1, |state| state.next_sequence),
            ..Recovered::default()
        };
        found.ledger.next_segment = state.map_or(1, |state| state.next_segment);
        // All segments must be known before the first record is added, because adding a record may
        // compare it with one in another segment.
        let mut unknown = Vec::new();
        for number in &self.numbers {
            found.ledger.next_segment = found.ledger.next_segment.max(number + 1);
            match trusted.get(number) {
                Some(row) => found.ledger.install(*number, trust(row)),
                None => unknown.extend(self.look(*number, &mut found)?.then_some(*number)),
            }
        }
        let was_closed = state.is_some_and(|state| state.clean);
        let tombstones = if was_closed || self.mixture == Mixture::Proven {
            Tombstones::Cancel
        } else {
            Tombstones::Apply
        };
        for number in &unknown {
            self.scan(*number, tombstones, &mut found)?;
        }
        // A segment is scanned only once, so the index would never get the records that a failed device has hidden.
        if found.has_unreadable || !unknown.is_empty() {
            identity::check_device(self.disk)?;
        }
        // The index lists the shards that those tombstones have deleted, even if their space was freed.
        if was_closed && found.has_cancelled_tombstones {
            return Err(MIXED);
        }
        for file in found.rewritten.values() {
            file.sync()?;
        }
        found.rewritten.clear();
        let clean = was_closed && unknown.is_empty();
        found.may_lack_shards = !clean || !found.ledger.unreadable.is_empty();
        let can_punch = self.disk.capabilities().punch;
        count(self.index, &mut found, clean, can_punch)?;
        self.vouch(&found, clean)?;
        Ok(found)
    }

    /// Checks that a sealed segment still has its file, with the length that it was sealed with.
    fn check_file(&self, number: u64, row: &SegmentRow) -> Result<(), IndexProblem> {
        if self.numbers.binary_search(&number).is_err() {
            return Err(IndexProblem::Loss("it names a segment that does not exist"));
        }
        let file = self
            .disk
            .open(&files::name(number), OpenMode::Existing, Access::Buffered);
        // A file that cannot be accessed is reported when it is read.
        let units = file.and_then(|file| file.len()).map(|len| len / UNIT_U64);
        match units.map(|units| units.cmp(&row.units.into())) {
            Ok(Ordering::Less) => Err(IndexProblem::Loss("a segment was cut short")),
            Ok(Ordering::Greater) => Err(IndexProblem::Loss(
                "a segment is a copy from before it was sealed",
            )),
            Ok(Ordering::Equal) | Err(_) => Ok(()),
        }
    }

    fn holds_rows(&self) -> Result<bool, StoreError> {
        let mut any = false;
        self.index.each_live(None, |_entry| {
            any = true;
            false
        })?;
        Ok(any)
    }

    /// Reads the header of a segment without an index row. Returns false if the segment cannot be
    /// used.
    fn look(&self, number: u64, found: &mut Recovered) -> Result<bool, IndexProblem> {
        let file = match self.files.get(number) {
            Err(error) if is_damage(&error) => {
                self.leave_alone(number, "its file cannot be opened", found);
                return Ok(false);
            }
            file => file?,
        };
        // After a failed sync, the page cache may have records that the disk lacks. The scan's own sync would succeed.
        file.forget_cached()?;
        let header = salt::read_header(file.as_ref());
        let header = match header.map_err(|error| self.files.named(number, &error))? {
            Some(header) if header.number == number && header.disk == self.id => Some(header),
            Some(_) => {
                self.leave_alone(number, "it has the header of another segment", found);
                None
            }
            None => self.without_header(number, file.as_ref(), found)?,
        };
        if let Some(header) = header {
            let segment = Segment::new(header.salt, header.units, Phase::Sealed);
            found.ledger.install(number, segment);
        }
        Ok(header.is_some())
    }

    /// Adds the content of a segment to the index and truncates the segment after its last valid
    /// item.
    fn scan(
        &self,
        number: u64,
        tombstones: Tombstones,
        found: &mut Recovered,
    ) -> Result<(), IndexProblem> {
        let file = self.files.get(number)?;
        let mut admission = Admission {
            index: self.index,
            files: self.files,
            found,
        };
        let (used, unreadable) = admit(&mut admission, file.as_ref(), number, tombstones)?;
        found.has_unreadable |= unreadable > 0;
        let units = salt::units(file.as_ref())?;
        // If something could not be read, the segment keeps its length.
        let keep = if unreadable > 0 { units } else { used };
        if keep < units {
            file.set_len(u64::from(keep) * UNIT_U64)?;
        }
        file.sync()?;
        if let Some(segment) = found.ledger.segments.get_mut(&number) {
            segment.units = keep;
            segment.next = keep;
            segment.may_have_torn = true;
        }
        Ok(())
    }

    /// Handles a segment without a valid header. If its creation was interrupted, it has no other
    /// content and is removed. Otherwise the header is written again, if the salt can be found.
    fn without_header(
        &self,
        number: u64,
        file: &dyn DiskFile,
        found: &mut Recovered,
    ) -> Result<Option<SegmentHeader>, IndexProblem> {
        let named = |error| self.files.named(number, &error);
        if is_blank(file).map_err(named)? {
            self.files.remove(number)?;
            self.disk.sync_dir(files::DIR)?;
            return Ok(None);
        }
        let first = salt::of_first_unit(file).map_err(named)?;
        let salt = match first.or(self.salts.get(&number).copied()) {
            Some(salt) => Some(salt),
            None => salt::confirmed::<IndexProblem>(file, number, self.index)?,
        };
        let Some(salt) = salt else {
            self.leave_alone(number, "its header and its first record are damaged", found);
            return Ok(None);
        };
        let header = SegmentHeader {
            disk: self.id,
            number,
            units: salt::units(file)?,
            salt,
        };
        // The scan syncs the file. If the write fails, the index still gets the salt, and the scrub tries again.
        match file.write_at(header.encode().as_slice(), 0) {
            Ok(()) => {
                tracing::warn!(disk = %self.id, segment = number, "a damaged segment header was written again, and no shard was lost with it");
            }
            Err(error) => {
                tracing::error!(error = %named(error), "a damaged segment header could not be written again");
            }
        }
        Ok(Some(header))
    }

    /// Notes a segment that cannot be used. It is never changed or removed.
    fn leave_alone(&self, number: u64, why: &str, found: &mut Recovered) {
        let path = self.disk.path(&files::name(number)).unwrap_or_default();
        tracing::error!(disk = %self.id, segment = number, path = %path.display(), why, "a segment cannot be used, so its shards are missing");
        found.ledger.unreadable.insert(number);
        found.has_unreadable = true;
    }

    /// Takes the salts of segments with a damaged header from an index that is about to be cleared, as far as it can
    /// still be read.
    fn rescue_salts(&mut self) {
        if !matches!(self.index.state(), Ok(Some(state)) if state.disk == self.id) {
            return;
        }
        let rescue = |number: &u64| {
            let file = self.files.get(*number).ok()?;
            let Ok(None) = salt::read_header(file.as_ref()) else {
                return None;
            };
            let salt = salt::confirmed::<IndexProblem>(file.as_ref(), *number, self.index);
            Some((*number, salt.ok()??))
        };
        self.salts = self.numbers.iter().filter_map(rescue).collect();
    }

    /// Writes the rows of all segments and makes the index durable.
    fn vouch(&self, found: &Recovered, clean: bool) -> Result<(), IndexProblem> {
        let state = StateRow {
            disk: self.id,
            clean: false,
            next_segment: found.ledger.next_segment,
            next_sequence: found.next_sequence,
        };
        self.index.edit(|edit| {
            // A clean index has these rows already.
            for (number, segment) in found.ledger.segments.iter().filter(|_| !clean) {
                edit.put_segment(*number, &row(segment));
            }
            edit.put_state(&state);
            Ok(())
        })?;
        self.index.persist()?;
        Ok(())
    }
}

fn trust(row: &SegmentRow) -> Segment {
    let mut segment = Segment::new(row.salt, row.units, Phase::Sealed);
    segment.next = row.units;
    segment.live = row.live;
    segment.punched = row.punched;
    segment.tombstones = row.tombstones;
    segment.may_have_torn = row.may_have_torn;
    segment
}

fn row(segment: &Segment) -> SegmentRow {
    SegmentRow {
        salt: segment.salt,
        units: segment.units,
        live: segment.live,
        punched: segment.punched,
        tombstones: segment.tombstones,
        may_have_torn: segment.may_have_torn,
    }
}

/// Whether the file contains only readable zeros after the header.
///
/// # Errors
/// If the file cannot be accessed now.
fn is_blank(file: &dyn DiskFile) -> io::Result<bool> {
    let len = file.len()?;
    let mut at = UNIT_U64;
    while at < len {
        let size = (len - at).min(1 << 20);
        match span::read(file, at, size, Source::Disk) {
            Ok(bytes) if bytes.iter().all(|byte| *byte == 0) => at += size,
            Err(error) if !is_damage(&error) => return Err(error),
            _ => return Ok(false),
        }
    }
    Ok(true)
}
