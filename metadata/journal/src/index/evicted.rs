//! The entries whose payloads are only on the disk.
//!
//! A busy log has hundreds of thousands of such entries. Only their locations are stored one by one, because the positions
//! and serial numbers are consecutive until the leader changes or the log is truncated.

use std::collections::VecDeque;

use super::{Location, Serial};
use crate::LogPosition;

/// The queue of locations grows by this fraction of its length. A ring buffer touches its whole capacity in time, so
/// doubling would keep up to twice the memory resident.
const GROWTH_DIVISOR: usize = 8;

/// Identifies an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EntryId {
    pub(super) position: LogPosition,
    pub(super) serial: Serial,
}

impl EntryId {
    /// Returns the entry with a later index in the same run.
    fn advanced_to(self, index: u64) -> Self {
        Self {
            position: LogPosition {
                index,
                ..self.position
            },
            serial: self.serial + (index - self.position.index),
        }
    }
}

/// Entries with consecutive indexes.
#[derive(Debug, Default)]
pub(super) struct Evicted {
    /// The first entry of each run, in ascending order. No run is empty.
    runs: VecDeque<EntryId>,
    locations: VecDeque<Location>,
}

impl Evicted {
    pub(super) fn len(&self) -> usize {
        self.locations.len()
    }

    pub(super) fn first_index(&self) -> Option<u64> {
        self.runs.front().map(|run| run.position.index)
    }

    pub(super) fn last(&self) -> Option<LogPosition> {
        let index = self.first_index()? + self.len().checked_sub(1)? as u64;
        Some(self.runs.back()?.advanced_to(index).position)
    }

    pub(super) fn get(&self, index: u64) -> Option<(EntryId, Location)> {
        let offset = usize::try_from(index.checked_sub(self.first_index()?)?).ok()?;
        let location = *self.locations.get(offset)?;
        let begun = self.runs.partition_point(|run| run.position.index <= index);
        let run = self.runs.get(begun.checked_sub(1)?)?;
        Some((run.advanced_to(index), location))
    }

    /// Adds the entry that follows the last entry.
    pub(super) fn push(&mut self, id: EntryId, location: Location) {
        let continues = |run: &EntryId| run.advanced_to(id.position.index) == id;
        if !self.runs.back().is_some_and(continues) {
            self.runs.push_back(id);
        }
        if self.len() == self.locations.capacity() {
            self.locations.reserve_exact(self.len() / GROWTH_DIVISOR);
        }
        self.locations.push_back(location);
    }

    /// Removes the entries above `keep`, or all entries if it is `None`.
    pub(super) fn truncate(&mut self, keep: Option<u64>) {
        let kept = keep.map_or(0, |keep| self.count_up_to(keep));
        self.locations.truncate(kept);
        self.runs.retain(|run| Some(run.position.index) <= keep);
    }

    /// Removes the entries up to and including `upto`.
    pub(super) fn purge(&mut self, upto: u64) {
        let purged = self.count_up_to(upto);
        if purged == 0 {
            return;
        }
        let Some((first, _)) = upto.checked_add(1).and_then(|next| self.get(next)) else {
            *self = Self::default();
            return;
        };
        self.locations.drain(..purged);
        self.runs
            .retain(|run| run.position.index > first.position.index);
        self.runs.push_front(first);
    }

    fn count_up_to(&self, index: u64) -> usize {
        let offset = self
            .first_index()
            .and_then(|first| index.checked_sub(first));
        let count = offset.map_or(0, |offset| offset.saturating_add(1));
        usize::try_from(count).unwrap_or(usize::MAX).min(self.len())
    }

    #[cfg(test)]
    pub(super) fn allocated(&self) -> usize {
        self.runs.capacity() * size_of::<EntryId>()
            + self.locations.capacity() * size_of::<Location>()
    }
}
