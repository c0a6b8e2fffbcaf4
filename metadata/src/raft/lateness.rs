//! Applies the [rule for slow disks](cairn_world::slowness) to the metadata. The module is pure.
//!
//! The caller looks at the disk once a second. The disk stalls while the rounds see the same unfinished operation, so
//! operations below a second never count, and neither does the length of a pause of the whole machine.

use cairn_world::slowness::{Pace, Slowness, StallShare, Stalls};

/// The stalls of one disk.
#[derive(Clone, Debug, Default)]
pub struct Lateness {
    operation: Option<u64>,
    /// The rounds that have seen the operation.
    age: u32,
    stalls: Stalls,
    others: Option<Stalls>,
    slowness: Slowness,
    is_slow: bool,
}

impl Lateness {
    /// For a caller that reports only the operations which other disks have finished, so that those disks have no stalls.
    #[must_use]
    pub fn behind_others() -> Self {
        Self {
            others: Some(Stalls::default()),
            ..Self::default()
        }
    }

    /// For a disk that is compared with no other, so that an overloaded machine could be the cause.
    #[must_use]
    pub fn by_itself() -> Self {
        Self::default()
    }

    /// Notes a round, with the number of the operation that is unfinished.
    pub fn observe(&mut self, operation: Option<u64>) {
        self.age = match operation {
            None => 0,
            same if same == self.operation => self.age.saturating_add(1),
            Some(_) => 1,
        };
        self.operation = operation;
        self.stalls.add_second(self.age);
        let pace = self.slowness.judge(
            StallShare::OF_METADATA,
            &self.stalls,
            self.others.as_ref().as_slice(),
        );
        self.is_slow = matches!(pace, Pace::Slow(_));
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
        for (mut lateness, found) in [(Lateness::behind_others(), 11), (Lateness::by_itself(), 23)]
        {
            let braked = verdicts(&mut lateness, 4, 4, 200);
            assert_eq!(braked.iter().position(|is_slow| *is_slow), Some(found));
            assert!(!braked[found..].contains(&false));
            assert!(!verdicts(&mut lateness, 4, 30, 200).contains(&false));
            let calm = verdicts(&mut lateness, 1, 1, 48);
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
