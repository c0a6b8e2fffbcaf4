//! Scrubbing: reads all live records and verifies their checksums.
//!
//! ```text
//!  Listing    walks the live rows, and queues each record in the index under its place
//!  Checking   verifies the queued records in the order of the disk, and removes them from the queue;
//!             then verifies the segment headers and the identity, and writes damaged ones again
//!  Resting    does no I/O until the next pass is due
//! ```
//!
//! The queue comes from the index and not from a scan of the segments, because a scan cannot see a
//! record with a damaged header. Each step changes the queue and the position in one batch, so a
//! crash repeats some steps and never skips one.

mod pace;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_model::Incarnation;
use cairn_rpc::ShardError;
use cairn_world::{Clock, lock};

use super::{BackgroundStep, Progress};
use crate::tuning::{
    IDLE_PAUSE, SCRUB_BUSY_FACTOR, SCRUB_CHECK_ROWS, SCRUB_LIST_ROWS, SCRUB_SAVE_EVERY, STEP_BYTES,
    UNIT_U64,
};
use crate::volume::{Entry, ScrubCounts, ScrubRow, ScrubStage, Volume};

/// How far the scrubbing of a disk has come, and what it has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScrubReport {
    /// Every record was verified or written within this time.
    pub age: Duration,
    /// The time within which every record should be verified.
    pub period: Duration,
    /// The bytes that the current pass has yet to read. It is 0 between two passes.
    pub left: u64,
    /// Damaged records that the latest pass has found so far.
    pub damaged: u64,
    /// Records that the latest pass could not access.
    pub inaccessible: u64,
}

/// The position of a [`Scrub`], which can be read while a step waits for the disk.
#[derive(Clone, Debug)]
pub(crate) struct ScrubWatch {
    row: Arc<Mutex<ScrubRow>>,
    clock: Arc<dyn Clock>,
    period: Duration,
}

impl ScrubWatch {
    pub(crate) fn report(&self) -> ScrubReport {
        let row = *lock(&self.row);
        ScrubReport {
            age: Duration::from_millis(self.clock.wall().saturating_sub(row.checked_since)),
            period: self.period,
            left: row.left,
            damaged: row.damaged,
            inaccessible: row.inaccessible,
        }
    }
}

/// A step that the pace has to account for.
#[derive(Clone, Copy, Debug)]
struct LastStep {
    /// The monotonic time at which it began.
    began: Duration,
    progress: Progress,
    /// The time from its beginning to the deadline of the pass.
    time_left: Duration,
}

/// The regular scrubbing of one disk. A pass ends with [`Progress::Idle`]; the next step begins a
/// new one.
#[derive(Debug)]
pub(crate) struct Scrub {
    volume: Arc<Volume>,
    pub(crate) watch: ScrubWatch,
    last: Option<LastStep>,
    /// The monotonic time at which the position was last made durable.
    saved: Option<Duration>,
    /// The segment at which the check of the headers continues. A restart repeats that check.
    next_header: u64,
    pub(crate) counts: ScrubCounts,
}

impl Scrub {
    /// Continues at the position that the index has. Without one, a pass begins.
    pub(crate) fn new(volume: Arc<Volume>, clock: Arc<dyn Clock>) -> Self {
        let stored = volume.index.scrub_row().unwrap_or_else(|error| {
            tracing::warn!(disk = %volume.id(), %error, "the position of the scrub cannot be read, so a new pass begins");
            None
        });
        let now = clock.wall();
        let row = stored.unwrap_or_else(|| new_pass(&volume, now, now));
        Self {
            watch: ScrubWatch {
                row: Arc::new(Mutex::new(row)),
                clock,
                period: volume.settings.scrub_period,
            },
            volume,
            last: None,
            saved: None,
            next_header: 0,
            counts: ScrubCounts::default(),
        }
    }

    /// Does a step if one is due. Returns the time until the next one, or `None` if the disk is
    /// scrubbed on request only.
    pub(crate) fn step_if_due(&mut self) -> Option<Duration> {
        if self.until_due()?.is_zero() {
            self.step();
        }
        self.until_due()
    }

    fn until_due(&self) -> Option<Duration> {
        let mut longest = self.volume.settings.scrub_pause?;
        if self.volume.busy() {
            longest = longest.saturating_mul(SCRUB_BUSY_FACTOR);
        }
        let row = *lock(&self.watch.row);
        let clock = &self.watch.clock;
        let rest = pace::rest(&row, self.watch.period, clock.wall());
        let Some(last) = self.last else {
            return Some(rest);
        };
        let pause = match last.progress {
            Progress::Worked(bytes) => pace::pause(bytes, row.left, last.time_left, longest),
            Progress::Idle => Duration::ZERO,
            Progress::Stopped => IDLE_PAUSE,
        };
        let passed = clock.monotonic().saturating_sub(last.began);
        Some(rest.max(pause.saturating_sub(passed)))
    }

    fn scrub(&mut self) -> Result<Progress, ShardError> {
        self.volume.check()?;
        let now = self.watch.clock.wall();
        let mut row = *lock(&self.watch.row);
        // After the clock was set back, times in the future would postpone the deadline.
        row.began = row.began.min(now);
        row.checked_since = row.checked_since.min(now);
        if row.stage == ScrubStage::Resting {
            row = new_pass(&self.volume, now, row.checked_since);
        }
        let before = self.counts;
        let work = match row.stage {
            ScrubStage::Listing(after) => self.list(after)?,
            ScrubStage::Checking { segment, unit } => self.check(segment, unit)?,
            ScrubStage::Resting => Work::new(ScrubStage::Resting),
        };
        row.stage = work.stage;
        row.left = row.left.saturating_sub(work.bytes);
        row.damaged += self.counts.damaged - before.damaged;
        row.inaccessible += self.counts.inaccessible - before.inaccessible;
        if row.stage != ScrubStage::Resting {
            self.store(&row, &work)?;
            return Ok(Progress::Worked(work.bytes));
        }
        row.left = 0;
        // A record that could not be accessed is as unchecked as it was before the pass.
        if row.inaccessible == 0 {
            row.checked_since = row.began;
        }
        self.store(&row, &work)?;
        self.counts.passes += 1;
        Ok(Progress::Idle)
    }

    /// Queues the next live records.
    fn list(&mut self, after: Option<(Incarnation, u8)>) -> Result<Work, ShardError> {
        let rows = live_rows(&self.volume, after, SCRUB_LIST_ROWS)?;
        let mut work = Work::new(ScrubStage::Checking {
            segment: 0,
            unit: 0,
        });
        // The queue must not take the space that deletions need, so a full disk is verified in the
        // order of the index.
        let is_full = self.volume.is_full();
        for entry in rows {
            work.stage = ScrubStage::Listing(Some((entry.shape.incarnation, entry.shape.shard)));
            if !is_full {
                work.queued.push(entry);
                continue;
            }
            self.verify_into(&entry, &mut work)?;
            if work.is_enough() {
                break;
            }
        }
        Ok(work)
    }

    /// Verifies the next queued records, from a place on.
    fn check(&mut self, segment: u64, unit: u32) -> Result<Work, ShardError> {
        let rows = self.volume.index.queued(segment, unit, SCRUB_CHECK_ROWS);
        let rows = rows.map_err(|error| self.volume.index_unread(&error))?;
        if rows.is_empty() {
            return self.check_headers(ScrubStage::Checking { segment, unit });
        }
        let mut work = Work::new(ScrubStage::Resting);
        for entry in rows {
            work.stage = ScrubStage::Checking {
                segment: entry.place.segment,
                unit: entry.place.unit,
            };
            self.verify_into(&entry, &mut work)?;
            work.dequeued.push(entry);
            if work.is_enough() {
                break;
            }
        }
        Ok(work)
    }

    /// Verifies the next segment headers, and ends the pass after the last one. Until then the pass stays at `stage`.
    fn check_headers(&mut self, stage: ScrubStage) -> Result<Work, ShardError> {
        let numbers: Vec<u64> = {
            let ledger = self.volume.ledger();
            let left = ledger.segments.range(self.next_header..);
            left.map(|(number, _)| *number)
                .take(SCRUB_CHECK_ROWS)
                .collect()
        };
        for number in &numbers {
            self.next_header = number + 1;
            self.volume.mend_header(*number)?;
        }
        if numbers.len() == SCRUB_CHECK_ROWS {
            return Ok(Work::new(stage));
        }
        self.next_header = 0;
        self.volume.mend_identity();
        Ok(Work::new(ScrubStage::Resting))
    }

    fn verify_into(&mut self, entry: &Entry, work: &mut Work) -> Result<(), ShardError> {
        verify(&self.volume, entry, &mut self.counts)?;
        work.records += 1;
        work.bytes += entry.place.len();
        Ok(())
    }

    /// Writes the result of a step to the index.
    fn store(&mut self, row: &ScrubRow, work: &Work) -> Result<(), ShardError> {
        let index = &self.volume.index;
        let edited = index.edit(|edit| {
            work.queued.iter().for_each(|entry| edit.enqueue(entry));
            work.dequeued.iter().for_each(|entry| edit.dequeue(entry));
            edit.put_scrub(row);
            Ok(())
        });
        edited.map_err(|error| self.volume.index_failed(&error))?;
        *lock(&self.watch.row) = *row;
        let now = self.watch.clock.monotonic();
        let is_stale = |saved| now.saturating_sub(saved) >= SCRUB_SAVE_EVERY;
        if row.stage == ScrubStage::Resting || self.saved.is_none_or(is_stale) {
            let persisted = index.persist();
            persisted.map_err(|error| self.volume.index_failed(&error))?;
            self.saved = Some(now);
        }
        Ok(())
    }
}

impl BackgroundStep for Scrub {
    fn step(&mut self) -> Progress {
        let began = self.watch.clock.monotonic();
        let now = self.watch.clock.wall();
        let progress = self.scrub().unwrap_or(Progress::Stopped);
        let row = *lock(&self.watch.row);
        self.last = Some(LastStep {
            began,
            progress,
            time_left: pace::time_left(&row, self.watch.period, now),
        });
        progress
    }
}

/// What one step has done.
#[derive(Debug)]
struct Work {
    /// Where the next step continues.
    stage: ScrubStage,
    queued: Vec<Entry>,
    dequeued: Vec<Entry>,
    records: usize,
    bytes: u64,
}

impl Work {
    /// A step that leads to `stage` unless it finds a record.
    fn new(stage: ScrubStage) -> Self {
        Self {
            stage,
            queued: Vec::new(),
            dequeued: Vec::new(),
            records: 0,
            bytes: 0,
        }
    }

    fn is_enough(&self) -> bool {
        self.bytes >= STEP_BYTES || self.records >= SCRUB_CHECK_ROWS
    }
}

fn new_pass(volume: &Volume, now: u64, checked_since: u64) -> ScrubRow {
    let ledger = volume.ledger();
    let units: u64 = ledger.segments.values().map(|segment| segment.live).sum();
    ScrubRow {
        stage: ScrubStage::Listing(None),
        began: now,
        checked_since,
        left: units * UNIT_U64,
        damaged: 0,
        inaccessible: 0,
    }
}

fn live_rows(
    volume: &Volume,
    after: Option<(Incarnation, u8)>,
    limit: usize,
) -> Result<Vec<Entry>, ShardError> {
    let mut rows = Vec::new();
    volume
        .index
        .each_live(after, |entry| {
            rows.push(entry);
            rows.len() < limit
        })
        .map_err(|error| volume.index_unread(&error))?;
    Ok(rows)
}

/// Verifies a record and counts the result.
fn verify(volume: &Volume, entry: &Entry, counts: &mut ScrubCounts) -> Result<(), ShardError> {
    let mut verdict = volume.verify(entry);
    // Compaction may have moved the record since it was listed, and it copies damage too.
    if matches!(verdict, Ok(None))
        && let Some(moved) = volume.locate(entry.shape.incarnation, entry.shape.shard)?
    {
        verdict = volume.verify(&moved);
    }
    match verdict {
        Ok(Some(verdict)) => {
            counts.records += 1;
            counts.bytes += entry.shape.len();
            counts.damaged += u64::from(!verdict.is_sound());
        }
        Ok(None) => {}
        Err(ShardError::Unavailable(_)) => counts.inaccessible += 1,
        Err(error) => return Err(error),
    }
    Ok(())
}

/// Verifies all live records at once, in the order of the index. It writes nothing, so it works on
/// a disk that has failed, and it does not affect the regular pass.
pub(crate) fn verify_all(volume: &Volume) -> Result<ScrubCounts, ShardError> {
    let mut counts = ScrubCounts::default();
    let mut after = None;
    loop {
        let rows = live_rows(volume, after, SCRUB_CHECK_ROWS)?;
        if rows.is_empty() {
            counts.passes = 1;
            return Ok(counts);
        }
        for entry in &rows {
            after = Some((entry.shape.incarnation, entry.shape.shard));
            verify(volume, entry, &mut counts)?;
        }
    }
}
