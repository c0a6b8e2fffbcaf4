//! Counts what was copied, and tells the user.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;

use cairn_world::real::RealClock;
use cairn_world::{Clock as _, lock};
use serde::Serialize;

use crate::output::TransferOutput;
use crate::{ObjectName, TransferError};

const STATUS_INTERVAL: Duration = Duration::from_millis(250);

/// The counts of a run.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct TransferTotals {
    /// The files that are in place, including those that were equal.
    pub files: u64,
    /// Their length.
    pub bytes: u64,
    /// The bytes that have travelled.
    pub transferred: u64,
    /// The files or objects that had another content.
    pub replaced: u64,
    /// The files, objects or versions that were deleted.
    pub deleted: u64,
    /// The failures after which the run went on. Each one was reported.
    pub failures: u64,
}

impl TransferTotals {
    /// Returns the line that ends a transfer. Lengths are exact unless `size` writes them with a unit.
    #[must_use]
    pub fn summary(&self, size: Option<fn(u64) -> String>) -> String {
        let plural = if self.files == 1 { "" } else { "s" };
        let lengths = match size {
            Some(size) => format!("{}, {}", size(self.bytes), size(self.transferred)),
            None => format!("{} bytes, {}", self.bytes, self.transferred),
        };
        let mut text = format!("{} file{plural}, {lengths} transferred", self.files);
        if self.deleted > 0 {
            text += &format!(", {} deleted", self.deleted);
        }
        text
    }
}

#[derive(Default)]
struct Counts {
    totals: TransferTotals,
    expected: u64,
    next_status: Duration,
    explained: BTreeSet<&'static str>,
}

pub(crate) struct TransferProgress<'a> {
    output: &'a dyn TransferOutput,
    clock: RealClock,
    began: Duration,
    counts: Mutex<Counts>,
}

impl<'a> TransferProgress<'a> {
    pub(crate) fn new(output: &'a dyn TransferOutput) -> Self {
        let clock = RealClock::new();
        Self {
            output,
            began: clock.monotonic(),
            clock,
            counts: Mutex::default(),
        }
    }

    pub(crate) fn expect(&self, bytes: u64) {
        lock(&self.counts).expected += bytes;
    }

    /// Counts bytes of a content that are in place, and the bytes that have travelled for them.
    pub(crate) fn add(&self, bytes: u64, transferred: u64) {
        let elapsed = self.clock.monotonic().saturating_sub(self.began);
        let mut counts = lock(&self.counts);
        counts.totals.bytes += bytes;
        counts.totals.transferred += transferred;
        if elapsed < counts.next_status {
            return;
        }
        counts.next_status = elapsed + STATUS_INTERVAL;
        let share = (counts.totals.bytes * 100).checked_div(counts.expected);
        let share = share.map_or_else(String::new, |share| format!("{} %, ", share.min(100)));
        let rate =
            counts.totals.transferred as f64 / 1e6 / elapsed.max(STATUS_INTERVAL).as_secs_f64();
        let summary = counts.totals.summary(None);
        self.output
            .status(&format!("{share}{summary}, {rate:.1} MB/s"));
    }

    /// Forgets bytes that were in place, because their content starts again.
    pub(crate) fn take_back(&self, bytes: u64) {
        lock(&self.counts).totals.bytes -= bytes;
    }

    pub(crate) fn add_file(&self) {
        lock(&self.counts).totals.files += 1;
    }

    pub(crate) fn add_deletion(&self) {
        lock(&self.counts).totals.deleted += 1;
    }

    pub(crate) fn add_replacement(&self) {
        lock(&self.counts).totals.replaced += 1;
    }

    pub(crate) fn fail(&self, error: &TransferError) {
        lock(&self.counts).totals.failures += 1;
        self.output.failure(error);
    }

    pub(crate) fn totals(&self) -> TransferTotals {
        lock(&self.counts).totals
    }

    /// Gives an explanation for the first object that needs it. It usually holds for a whole bucket.
    pub(crate) fn explain(&self, object: &ObjectName, text: &'static str) {
        if lock(&self.counts).explained.insert(text) {
            self.output.note(&format!("{object}: {text}"));
        }
    }
}
