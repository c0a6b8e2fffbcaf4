//! Erases the bytes of a sealed segment that belong to no valid record or tombstone. Aborted uploads and crashes leave
//! such bytes, and releases before 0.6.0 also kept the first unit of a punched record.

use std::io;

use cairn_rpc::ShardError;

use crate::tuning::{STEP_BYTES, UNIT_U64};
use crate::volume::{Entry, Item, Place, Scanner, SegmentRow, Volume};

const STEP_UNITS: u32 = (STEP_BYTES / UNIT_U64) as u32;

/// The result of one step of a scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ScanStep {
    /// The scan has passed this many bytes, and continues.
    Read(u64),
    /// The segment has no torn records any more.
    Done,
    /// The segment was left alone. The next pass tries again.
    Skipped,
}

/// The scan of one segment.
#[derive(Debug)]
pub(super) struct TornScan {
    pub(super) number: u64,
    /// The unit at which the next step continues.
    unit: u32,
    records: Vec<Entry>,
    torn: Vec<Place>,
}

impl TornScan {
    pub(super) fn new(number: u64) -> Self {
        Self {
            number,
            unit: 1,
            records: Vec::new(),
            torn: Vec::new(),
        }
    }

    pub(super) fn step(&mut self, volume: &Volume) -> Result<ScanStep, ShardError> {
        // Compaction may have removed the segment.
        let Some(row) = volume.segment_row(self.number) else {
            return Ok(ScanStep::Done);
        };
        let has_only_live_records = row.live + 1 == u64::from(row.units);
        if self.unit < row.units && !has_only_live_records {
            return Ok(self.read(volume, &row).unwrap_or_else(|_| {
                volume.erasure.request_pass();
                ScanStep::Skipped
            }));
        }
        if !self.torn.is_empty() && !self.has_found_all_live_records(volume)? {
            return Ok(ScanStep::Skipped);
        }
        let holes = match volume.erase(&self.torn) {
            Err(ShardError::Full | ShardError::Unavailable(_)) => {
                volume.erasure.request_pass();
                return Ok(ScanStep::Skipped);
            }
            erased => erased?,
        };
        volume.ledger().erased_torn(self.number, &holes);
        if let Some(row) = volume.segment_row(self.number) {
            volume.forget_dead(&[], &[(self.number, row)])?;
        }
        Ok(ScanStep::Done)
    }

    /// Scans the next part of the segment.
    ///
    /// # Errors
    /// If the file cannot be accessed now.
    fn read(&mut self, volume: &Volume, row: &SegmentRow) -> io::Result<ScanStep> {
        let file = volume.files.get(self.number)?;
        let end = row.units.min(self.unit.saturating_add(STEP_UNITS));
        let scanner = Scanner::new(file.as_ref(), self.number, row.salt, self.unit)?;
        let mut scanner = scanner.for_torn_records_before(end);
        for item in scanner.by_ref() {
            if let Item::Record(entry) = item {
                self.records.push(entry);
            }
        }
        scanner.check()?;
        // An intact record with an unreadable trailer would look torn, and so would one in a file that was cut short.
        if scanner.unreadable > 0 || scanner.position() < end {
            return Ok(ScanStep::Skipped);
        }
        self.torn.append(&mut scanner.torn);
        let begun = std::mem::replace(&mut self.unit, scanner.position());
        Ok(ScanStep::Read(u64::from(self.unit - begun) * UNIT_U64))
    }

    /// A live record with a damaged header or trailer looks torn too, but reads may still need its cells. A deletion during
    /// this test also makes it fail. Both that deletion and a repair lead to another pass.
    fn has_found_all_live_records(&self, volume: &Volume) -> Result<bool, ShardError> {
        let live = volume.segment_row(self.number).map(|row| row.live);
        let mut found = 0;
        for entry in &self.records {
            if volume.is_live(entry)? {
                found += u64::from(entry.place.units);
            }
        }
        Ok(live == Some(found))
    }
}
