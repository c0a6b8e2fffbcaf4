//! Tells a disk that is slow from one that is merely busy. The module is pure.
//!
//! The caller looks at the disk once a second. A round is *late* if it sees the same unfinished operation as the round before,
//! so operations below a second never count, and a machine that was paused has one late round at most.

/// The number of rounds that count.
const WINDOW: u32 = 48;
/// A slow disk counts as recovered once at most this many of those rounds were late.
const RECOVERED_MAX: u32 = 2;

/// The late rounds of one disk.
#[derive(Clone, Debug)]
pub struct Lateness {
    /// The number of late rounds that make the disk slow.
    limit: u32,
    operation: Option<u64>,
    /// One bit for each round, the newest in the lowest place.
    late: u64,
    is_slow: bool,
}

impl Lateness {
    /// For a disk that is late while others have done the same work.
    #[must_use]
    pub fn behind_others() -> Self {
        Self::with_limit(WINDOW / 6)
    }

    /// For a disk that is compared with no other, so that an overloaded machine could be the cause.
    #[must_use]
    pub fn by_itself() -> Self {
        Self::with_limit(WINDOW / 3)
    }

    fn with_limit(limit: u32) -> Self {
        Self {
            limit,
            operation: None,
            late: 0,
            is_slow: false,
        }
    }

    /// Notes a round, with the number of the operation that is unfinished.
    pub fn observe(&mut self, operation: Option<u64>) {
        let is_late = operation.is_some() && operation == self.operation;
        self.operation = operation;
        self.late = ((self.late << 1) | u64::from(is_late)) & ((1 << WINDOW) - 1);
        let rounds = self.late.count_ones();
        // One stall is not enough, because a disk may have to spin up.
        let stalls = (self.late & !(self.late >> 1)).count_ones();
        self.is_slow = if self.is_slow {
            rounds > RECOVERED_MAX
        } else {
            rounds >= self.limit && stalls > 1
        };
    }

    /// Whether the disk is slow.
    #[must_use]
    pub fn is_slow(&self) -> bool {
        self.is_slow
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The verdict in each round for a disk that begins an operation every `period` rounds, which `seen` rounds see.
    fn verdicts(lateness: &mut Lateness, seen: u64, period: u64, rounds: u64) -> Vec<bool> {
        let observe = |round: u64| {
            lateness.observe((round % period < seen).then_some(round / period));
            lateness.is_slow()
        };
        (0..rounds).map(observe).collect()
    }

    #[test]
    fn a_disk_that_stalls_again_and_again_stays_slow_until_it_has_recovered() {
        for (mut lateness, found) in [(Lateness::behind_others(), 10), (Lateness::by_itself(), 21)]
        {
            let braked = verdicts(&mut lateness, 4, 4, 200);
            assert_eq!(braked.iter().position(|is_slow| *is_slow), Some(found));
            assert!(!braked[found..].contains(&false));
            assert!(!verdicts(&mut lateness, 4, 30, 200).contains(&false));
            let calm = verdicts(&mut lateness, 1, 1, WINDOW.into());
            assert_eq!((calm[0], calm.last()), (true, Some(&false)));
        }
    }

    #[test]
    fn a_busy_disk_a_spin_up_and_rare_stalls_are_not_slow() {
        for (seen, period) in [(1, 1), (2, 10), (20, 600), (4, 30)] {
            let verdicts = verdicts(&mut Lateness::behind_others(), seen, period, 2_000);
            assert!(!verdicts.contains(&true), "{seen} of {period}");
        }
    }
}
