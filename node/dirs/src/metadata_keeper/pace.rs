//! Finds the directories whose disks are slow, and keeps the commits from waiting for them.
//!
//! A directory loses its copy only if commits have waited for its disk alone, and only one directory at a time. So neither an
//! overloaded machine nor hard disks that are all busy cost the metadata its copies. Test writes then take the place of the
//! commits, and the directory gets a copy again once they have been quick for a while.

use cairn_metadata::mirror::CopyState;
use cairn_metadata::raft::Lateness;

use super::Rounds;
use crate::data_dirs::OpenMirror;

/// Why a slow directory has no copy.
pub(super) const SLOW: &str = "the disk is slow, and commits have waited for it again and again";

/// How quick the disk of a directory is. The type is pure.
#[derive(Clone, Debug)]
pub(super) struct Pace {
    /// Counts the rounds in which no other copy was waited for.
    behind: Lateness,
    /// Counts all rounds.
    own: Lateness,
}

impl Pace {
    pub(super) fn new() -> Self {
        Self {
            behind: Lateness::behind_others(),
            own: Lateness::by_itself(),
        }
    }

    /// Notes a round of a complete copy. `all` has the unfinished operation of each complete copy, including this one.
    fn note_copy(&mut self, operation: Option<u64>, all: &[Option<u64>]) {
        let is_last = all.len() > 1 && all.iter().flatten().count() == 1;
        self.behind.observe(operation.filter(|_| is_last));
        self.own.observe(operation);
    }

    /// Notes a round without a copy, and the test write that is unfinished.
    fn note_test(&mut self, write: Option<u64>) {
        self.behind.observe(write);
        self.own.observe(None);
    }

    /// Whether the metadata is better off without this disk.
    pub(super) fn lags(&self) -> bool {
        self.behind.is_slow()
    }

    /// Whether the status names the disk.
    pub(super) fn is_slow(&self) -> bool {
        self.lags() || self.own.is_slow()
    }
}

impl Rounds<'_> {
    /// Takes note of what the commits wait for, and leaves out a copy that lags, unless it is the one that is read.
    pub(super) fn watch_pace(&mut self, mirror: &OpenMirror) {
        let unfinished = |at: usize| mirror.copies.log_operation(at);
        let mut operations = Vec::new();
        for place in &self.places {
            let has_copy = mirror.state(&place.dir) == CopyState::Complete;
            let at = mirror.place(&place.dir).filter(|_| has_copy);
            operations.push(at.map(unfinished));
        }
        let all: Vec<Option<u64>> = operations.iter().flatten().copied().collect();
        for (place, operation) in self.places.iter_mut().zip(operations) {
            if let Some(operation) = operation {
                place.pace.note_copy(operation, &all);
            } else {
                let write = place.pace.lags().then(|| place.test_write(mirror));
                place.pace.note_test(write);
            }
        }
        if let Some(at) = self
            .laggard(mirror)
            .filter(|at| Some(*at) != mirror.place(&mirror.source))
        {
            mirror.copies.leave_out(at, SLOW);
        }
    }

    /// The place in the mirror of a copy that lags and may be given up.
    pub(super) fn laggard(&self, mirror: &OpenMirror) -> Option<usize> {
        let lagging = || self.places.iter().filter(|place| place.pace.lags());
        let is_one_out = lagging().any(|place| mirror.state(&place.dir) != CopyState::Complete);
        if is_one_out || mirror.copies.count() < 2 {
            return None;
        }
        mirror.place(&lagging().next()?.dir)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The paces of the copies after a minute in which the first `braked` ones have needed four seconds for each operation.
    fn after_a_minute(copies: usize, braked: usize) -> Vec<(bool, bool)> {
        let mut paces = vec![Pace::new(); copies];
        for round in 0..60_u64 {
            let operation = |at: usize| (at < braked).then_some(round / 4);
            let all: Vec<Option<u64>> = (0..copies).map(operation).collect();
            for (pace, operation) in paces.iter_mut().zip(&all) {
                pace.note_copy(*operation, &all);
            }
        }
        let verdict = |pace: &Pace| (pace.lags(), pace.is_slow());
        paces.iter().map(verdict).collect()
    }

    #[test]
    fn every_slow_disk_is_named_but_only_one_that_is_slow_alone_is_given_up() {
        let (quick, named, given_up) = ((false, false), (false, true), (true, true));
        assert_eq!(after_a_minute(3, 1), [given_up, quick, quick]);
        assert_eq!(after_a_minute(3, 2), [named, named, quick]);
        assert_eq!(after_a_minute(2, 2), [named, named]);
        assert_eq!(after_a_minute(1, 1), [named]);
    }

    #[test]
    fn a_disk_stays_out_while_its_test_writes_are_slow() {
        let mut pace = Pace::new();
        for round in 0..20 {
            pace.note_copy(Some(round / 4), &[Some(round / 4), None]);
        }
        for round in 0..600 {
            pace.note_test(Some(round / 4));
            assert!(pace.lags(), "{round}");
        }
        (0..60).for_each(|round| pace.note_test(Some(round)));
        assert!(!pace.is_slow());
    }
}
