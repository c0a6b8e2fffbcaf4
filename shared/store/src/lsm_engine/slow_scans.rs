//! Finds the ranges in which scans spend their time on deleted rows.
//!
//! lsm-tree skips such rows without telling its caller, so a scan only notes that it was slow. The thread that reclaims space
//! then counts the rows in the tables. Time thus decides when tables are merged, and never what a scan returns.

use std::cmp::Reverse;
use std::ops::Bound;
use std::sync::Mutex;
use std::time::Duration;

use cairn_world::real::RealClock;
use cairn_world::{Clock as _, lock};
use lsm_tree::{AbstractTree, Guard, IterGuardImpl, KvPair, SeqNo, UserKey};

use super::saved::{owned, within};
use super::tree_files::TreeVersion;
use super::trees::Tree;
use crate::StoreError;
use crate::bounds::Span;

/// A scan is slow if it takes this long, and [`SLOW_PER_ROW`] more for each row that it finds.
const SLOW_AFTER: Duration = Duration::from_micros(300);
const SLOW_PER_ROW: Duration = Duration::from_micros(5);
/// Deleted rows are the cause if the tables have this many rows in the range, and [`ROWS_PER_LIVE_ROW`] more for each live row.
const DEAD_ROWS_MIN: usize = 1_000;
const ROWS_PER_LIVE_ROW: usize = 8;
/// Longer scans are background work, and counting their rows would repeat that work.
const LIVE_ROWS_MAX: u32 = 10_000;
/// The slowest ranges that are kept for one round.
const RANGES_MAX: usize = 8;

/// The part of a range that slow scans have passed.
struct SlowRange {
    span: Span,
    live_rows: u32,
    took: Duration,
}

/// The slow scans of a tree since the last round.
#[derive(Default)]
pub(super) struct SlowScans {
    pub(super) clock: RealClock,
    ranges: Mutex<Vec<SlowRange>>,
}

impl SlowScans {
    fn note(&self, slow: SlowRange) {
        let mut ranges = lock(&self.ranges);
        match ranges.iter_mut().find(|known| known.span == slow.span) {
            Some(known) => known.took += slow.took,
            None => ranges.push(slow),
        }
        ranges.sort_by_key(|range| Reverse(range.took / range.live_rows.max(1)));
        ranges.truncate(RANGES_MAX);
    }
}

/// A scan of one tree in one direction.
pub(super) struct TimedScan<'a> {
    slow_scans: &'a SlowScans,
    rows: Box<dyn DoubleEndedIterator<Item = IterGuardImpl> + Send>,
    span: Span,
    began: Duration,
    live_rows: u32,
    /// The last key in each direction, unless the scan has reached the end of its range.
    front: Option<UserKey>,
    back: Option<UserKey>,
}

fn key_of(row: Option<&lsm_tree::Result<KvPair>>) -> Option<UserKey> {
    Some(row?.as_ref().ok()?.0.clone())
}

impl Iterator for TimedScan<'_> {
    type Item = lsm_tree::Result<KvPair>;

    fn next(&mut self) -> Option<Self::Item> {
        let row = self.rows.next().map(Guard::into_inner);
        self.front = key_of(row.as_ref());
        self.live_rows = self.live_rows.saturating_add(1);
        row
    }
}

impl DoubleEndedIterator for TimedScan<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        let row = self.rows.next_back().map(Guard::into_inner);
        self.back = key_of(row.as_ref());
        self.live_rows = self.live_rows.saturating_add(1);
        row
    }
}

impl Drop for TimedScan<'_> {
    fn drop(&mut self) {
        let took = self.slow_scans.clock.monotonic().saturating_sub(self.began);
        if self.live_rows <= LIVE_ROWS_MAX && took >= SLOW_AFTER + SLOW_PER_ROW * self.live_rows {
            let (from, to) = self.span.clone();
            let reached = |key: UserKey| Bound::Included(key.to_vec());
            self.slow_scans.note(SlowRange {
                span: (
                    self.back.take().map_or(from, reached),
                    self.front.take().map_or(to, reached),
                ),
                live_rows: self.live_rows,
                took,
            });
        }
    }
}

impl Tree {
    pub(super) fn scan(&self, span: Span, now: SeqNo) -> TimedScan<'_> {
        TimedScan {
            slow_scans: &self.slow_scans,
            began: self.slow_scans.clock.monotonic(),
            rows: self
                .lsm
                .range::<Vec<u8>, _>((span.0.as_ref(), span.1.as_ref()), now, None),
            span,
            live_rows: 0,
            front: None,
            back: None,
        }
    }

    /// Returns the time that scans have lost on deleted rows since the last call.
    pub(super) fn time_lost_by_scans(&self) -> Result<Duration, StoreError> {
        let ranges = std::mem::take(&mut *lock(&self.slow_scans.ranges));
        let mut lost = Duration::ZERO;
        for range in ranges {
            let version = TreeVersion::of(self);
            let tables = version.runs.iter().flat_map(|run| within(run, &range.span));
            let rows = tables.flat_map(|table| table.range(owned(&range.span)));
            let limit = DEAD_ROWS_MIN + ROWS_PER_LIVE_ROW * range.live_rows as usize;
            if rows
                .take(limit)
                .try_fold(0, |count, row| row.map(|_| count + 1))?
                == limit
            {
                lost += range.took;
            }
        }
        Ok(lost)
    }
}
