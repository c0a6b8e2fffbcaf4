//! Decides the next step between the counter of a disk and its row. This module does no I/O.

use cairn_wire::metadata::DiskCounter;
use cairn_wire::rollbacks::{Counter, Standing};
use cairn_world::Entropy;

use crate::volume::RecordedCounter;

/// What has to happen before the row is read again.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Step {
    /// Nothing.
    Rest,
    /// The disk records this counter.
    Save(Counter),
    /// The metadata records this row.
    Advance(DiskCounter),
    /// The metadata records this row, and that the disk is stale.
    AdvanceStale(DiskCounter),
    /// The metadata is older than the disk, whose counter is of this generation.
    Ahead(u32),
}

/// What a process knows about the counter of one disk.
#[derive(Debug)]
pub(crate) struct Tracker {
    recorded: RecordedCounter,
    /// The run of this process, or 0 before its first step.
    run: u64,
    /// Whether the run was drawn because the disk is stale, and the disk has not recorded it yet.
    is_rejoining: bool,
    /// Whether something was written since the last step.
    has_written: bool,
    /// The first count that follows those writes.
    wanted: u64,
    /// Not 0 if the disk may have lost records without knowing which. The leader checks the disk once for each number.
    doubt: u64,
    /// Whether the metadata is known not to be older than the disk.
    is_confirmed: bool,
}

impl Tracker {
    pub(crate) fn new(recorded: RecordedCounter, doubt: u64) -> Self {
        Self {
            recorded,
            run: 0,
            is_rejoining: false,
            has_written: false,
            wanted: 0,
            doubt,
            is_confirmed: false,
        }
    }

    pub(crate) fn doubt(&self) -> u64 {
        self.doubt
    }

    pub(crate) fn has_counter(&self) -> bool {
        self.recorded.counter.is_some()
    }

    /// Whether the disk may obey an order to delete. Older metadata would take the newer shards for orphans.
    pub(crate) fn allows_deletion(&self) -> bool {
        self.is_confirmed || !self.has_counter()
    }

    /// Makes the counter advance. The next row must be read after this call.
    pub(crate) fn note_write(&mut self) {
        self.has_written = true;
    }

    /// Whether the disk has recorded a later counter. A write that was delayed must not undo it.
    pub(crate) fn is_beyond(&self, counter: Counter) -> bool {
        let place = |counter: Counter| (counter.generation, counter.count);
        self.recorded.counter.map(place) > Some(place(counter))
    }

    /// Notes that [`Step::Save`] has succeeded.
    pub(crate) fn note_saved(&mut self, counter: Counter) {
        self.is_rejoining &= counter.run != self.run;
        self.recorded = RecordedCounter {
            counter: Some(counter),
            is_mixed: false,
            is_durable: true,
        };
    }

    /// The next step, after a linearizable read of the row. A step that fails or is lost is returned again.
    pub(crate) fn next(&mut self, row: &DiskCounter, entropy: &dyn Entropy) -> Step {
        let draw = || entropy.next_u64().max(1);
        let standing = row.standing(self.recorded.counter);
        self.is_confirmed = standing != Standing::Ahead;
        if self.run == 0 {
            self.run = draw();
        }
        // A check that a clean restart has interrupted, or that has not begun, must still take place.
        if self.doubt == 0 {
            self.doubt = row.doubt;
        }
        if std::mem::take(&mut self.has_written) {
            self.wanted = row.count + 1;
        }
        let as_in_row = Counter {
            generation: row.generation,
            count: row.count,
            run: row.run().unwrap_or(0),
            next_run: self.run,
        };
        match (standing, self.recorded.counter) {
            (Standing::Ahead, counter) => Step::Ahead(counter.map_or(0, |own| own.generation)),
            (Standing::Uncounted, _) => {
                (self.is_rejoining, self.wanted) = (false, 0);
                Step::Save(as_in_row)
            }
            _ if self.is_rejoining && as_in_row.run == self.run => Step::Save(as_in_row),
            (Standing::Pending, _) if !self.recorded.is_mixed => Step::Save(as_in_row),
            (Standing::Current, Some(own)) if !self.recorded.is_mixed => self.when_equal(own, row),
            (Standing::Stale | Standing::Pending | Standing::Current, _) => {
                if !std::mem::replace(&mut self.is_rejoining, true) {
                    self.run = draw();
                    self.doubt = self.run;
                }
                Step::AdvanceStale(self.advanced(row, self.run))
            }
        }
    }

    fn when_equal(&self, own: Counter, row: &DiskCounter) -> Step {
        if !self.recorded.is_durable {
            Step::Save(own)
        } else if own.run != self.run || own.count < self.wanted {
            // A start first completes the step that the last process has announced. Only its second step leaves a copy
            // of the stopped disk behind.
            Step::Advance(self.advanced(row, own.next_run))
        } else {
            Step::Rest
        }
    }

    fn advanced(&self, row: &DiskCounter, run: u64) -> DiskCounter {
        DiskCounter {
            doubt: self.doubt,
            ..row.advanced(run)
        }
    }
}

#[cfg(test)]
mod tests;
