//! Counts what was copied, and tells the user.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Mutex;
use std::time::Duration;

use cairn_world::real::RealClock;
use cairn_world::{Clock as _, lock};

use crate::{ObjectName, TransferError};

const STATUS_INTERVAL: Duration = Duration::from_millis(250);

/// Shows what happens. The texts can contain any character of a key or a file name.
pub trait TransferOutput: Sync {
    /// An object or a file was written or deleted.
    fn change(&self, action: &str, subject: &str);
    /// Something that the user should know, and that is no failure.
    fn note(&self, text: &str);
    /// Something was not transferred, and the run goes on.
    fn failure(&self, error: &TransferError);
    /// How far the run is.
    fn status(&self, text: &str);
}

#[derive(Default)]
struct Counts {
    files: u64,
    bytes: u64,
    expected: u64,
    transferred: u64,
    deleted: u64,
    failures: u64,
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
        counts.bytes += bytes;
        counts.transferred += transferred;
        if elapsed < counts.next_status {
            return;
        }
        counts.next_status = elapsed + STATUS_INTERVAL;
        let share = (counts.bytes * 100).checked_div(counts.expected);
        let share = share.map_or_else(String::new, |share| format!("{} %, ", share.min(100)));
        let rate = counts.transferred as f64 / 1e6 / elapsed.max(STATUS_INTERVAL).as_secs_f64();
        self.output
            .status(&format!("{share}{counts}, {rate:.1} MB/s"));
    }

    /// Forgets bytes that were in place, because their content starts again.
    pub(crate) fn take_back(&self, bytes: u64) {
        lock(&self.counts).bytes -= bytes;
    }

    pub(crate) fn add_file(&self) {
        lock(&self.counts).files += 1;
    }

    pub(crate) fn add_deletion(&self) {
        lock(&self.counts).deleted += 1;
    }

    pub(crate) fn fail(&self, error: &TransferError) {
        lock(&self.counts).failures += 1;
        self.output.failure(error);
    }

    pub(crate) fn failures(&self) -> u64 {
        lock(&self.counts).failures
    }

    /// Gives an explanation for the first object that needs it. It usually holds for a whole bucket.
    pub(crate) fn explain(&self, object: &ObjectName, text: &'static str) {
        if lock(&self.counts).explained.insert(text) {
            self.output.note(&format!("{object}: {text}"));
        }
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = if self.files == 1 { "" } else { "s" };
        write!(
            to,
            "{} file{plural}, {} bytes, {} transferred",
            self.files, self.bytes, self.transferred
        )?;
        if self.deleted > 0 {
            write!(to, ", {} deleted", self.deleted)?;
        }
        Ok(())
    }
}

impl fmt::Display for TransferProgress<'_> {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        lock(&self.counts).fmt(to)
    }
}
