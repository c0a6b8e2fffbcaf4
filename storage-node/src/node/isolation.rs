//! Decides from the evidence whether a disk hangs or is slow, and when a faulty disk may return. This module does no I/O.
//!
//! ```text
//!   working ──hangs or is slow──> delayed ──responds again──> on probation ──pause has passed──> working
//! ```
//!
//! A disk is compared with the other disks of its machine, because what slows all of them is no fault of one.

use cairn_world::slowness::{Pace, Slowness, StallShare};

use std::time::Duration;

use crate::activity::{Evidence, Operation, Stalls};

/// A disk hangs if an operation is unfinished for this long. A sleeping hard disk wakes up in half of that time.
const HUNG_AFTER: Duration = Duration::from_secs(30);
/// The same for the only disk of a machine, and while most of the others stall too.
const HUNG_AFTER_UNCOMPARED: Duration = Duration::from_secs(60);
/// Another disk is well if it has stalled for fewer seconds than this during such a hang.
const STALLED_OF_WELL: usize = 4;
/// The pause before a disk returns from its second fault. It doubles with each further fault.
const PAUSE_MIN: Duration = Duration::from_secs(10);
/// The longest pause. Each such time without a fault also makes up for one earlier fault.
pub(super) const PAUSE_MAX: Duration = Duration::from_secs(3_600);

/// How a disk delays its calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Delay {
    /// An operation has been unfinished for this long.
    Hung(Operation, Duration),
    /// It stalls again and again.
    Slow(StallShare),
}

impl Delay {
    /// Finds out whether a disk hangs. `others` are the comparable disks of its machine.
    pub(super) fn hang(own: &Evidence, others: &[&Evidence]) -> Option<Self> {
        let during = usize::try_from(HUNG_AFTER.as_secs()).unwrap_or(Stalls::KEPT);
        let is_well = |other: &&&Evidence| {
            other.waited() < HUNG_AFTER / 8 && other.stalls.seconds_in(during) < STALLED_OF_WELL
        };
        let limit = if 2 * others.iter().filter(is_well).count() > others.len() {
            HUNG_AFTER
        } else {
            HUNG_AFTER_UNCOMPARED
        };
        let (operation, age) = own.oldest?;
        (age >= limit).then_some(Self::Hung(operation, age))
    }

    pub(super) fn describe(self) -> String {
        match self {
            Self::Hung(operation, age) => format!(
                "it hangs: a {} has not completed for {} s",
                operation.name(),
                age.as_secs()
            ),
            Self::Slow(StallShare { stalled, of }) => {
                format!("it is slow: it has stalled for {stalled} of the last {of} s")
            }
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Standing {
    #[default]
    Working,
    Delayed(Delay),
    /// The disk responds, and returns at this time.
    OnProbation(Duration),
}

/// The recent faults of a disk. Each return starts checks and moves, so a dying disk must return ever more rarely.
#[derive(Debug, Default)]
pub(super) struct Isolation {
    standing: Standing,
    slowness: Slowness,
    /// Set while a disk is slow that cannot be compared. The load may be the cause, so the disk is only named.
    pub(super) warning: Option<Delay>,
    faults: u32,
    /// When the disk was last known to be faulty.
    faulty_at: Duration,
}

impl Isolation {
    /// Counts a fault that begins now.
    pub(super) fn note_fault(&mut self, now: Duration) {
        let forgiven = now.saturating_sub(self.faulty_at).as_secs() / PAUSE_MAX.as_secs();
        let forgiven = u32::try_from(forgiven).unwrap_or(u32::MAX);
        self.faults = self.faults.saturating_sub(forgiven);
        if self.pause() < PAUSE_MAX {
            self.faults += 1;
        }
        self.faulty_at = now;
    }

    /// The pause before the disk returns from its latest fault.
    pub(super) fn pause(&self) -> Duration {
        let Some(doublings) = self.faults.checked_sub(2) else {
            return Duration::ZERO;
        };
        (PAUSE_MIN * 2_u32.saturating_pow(doublings)).min(PAUSE_MAX)
    }

    /// Judges the disk after another second. `others` are the comparable disks of its machine.
    pub(super) fn review(&mut self, own: &Evidence, others: &[&Evidence], now: Duration) -> Pace {
        let stalls: Vec<&Stalls> = others.iter().map(|other| &other.stalls).collect();
        let pace = self
            .slowness
            .judge(StallShare::OF_SHARDS, &own.stalls, &stalls);
        let mut slow = match pace {
            Pace::Slow(share) => Some(Delay::Slow(share)),
            Pace::Normal | Pace::Suspect => None,
        };
        self.warning = slow.take_if(|_| others.is_empty());
        self.update(Delay::hang(own, others).or(slow), now);
        pace
    }

    /// Whether the last review has found that the disk hangs.
    pub(super) fn is_hung(&self) -> bool {
        matches!(self.standing, Standing::Delayed(Delay::Hung(..)))
    }

    /// Takes the latest verdict.
    fn update(&mut self, delay: Option<Delay>, now: Duration) {
        if delay.is_some() && self.standing == Standing::Working {
            self.note_fault(now);
        }
        self.standing = match (delay, self.standing) {
            (Some(delay), _) => Standing::Delayed(delay),
            (None, Standing::Delayed(_)) => Standing::OnProbation(now + self.pause()),
            (None, standing) => standing,
        };
        match self.standing {
            Standing::OnProbation(until) if now >= until => self.standing = Standing::Working,
            Standing::Delayed(_) => self.faulty_at = now,
            Standing::Working | Standing::OnProbation(_) => {}
        }
    }

    /// Why the disk is isolated, if it is.
    pub(super) fn reason(&self, now: Duration) -> Option<String> {
        match self.standing {
            Standing::Working => None,
            Standing::Delayed(delay) => Some(delay.describe()),
            Standing::OnProbation(until) => Some(format!(
                "it responds again, but has been faulty repeatedly and returns only in {} s",
                until.saturating_sub(now).as_secs()
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use cairn_world::Clock;
    use cairn_world::sim::SimClock;

    use super::*;
    use crate::activity::Activity;

    const fn secs(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// The evidence about a disk after each second, while all its syncs take four seconds.
    fn stalling(seconds: usize) -> Vec<Evidence> {
        let activity = Activity::new(&(Arc::new(SimClock::new()) as Arc<dyn Clock>));
        let mut all = Vec::new();
        while all.len() < seconds {
            let _running = activity.begin(Operation::Sync);
            for _ in 0..4 {
                activity.tick();
                all.push(activity.evidence());
            }
        }
        all
    }

    #[test]
    fn a_slow_disk_is_isolated_only_beside_better_ones() {
        let (mut compared, mut alone) = (Isolation::default(), Isolation::default());
        for own in stalling(80) {
            compared.review(&own, &[&Evidence::default()], secs(0));
            alone.review(&own, &[], secs(0));
        }
        assert!(compared.reason(secs(0)).unwrap().contains("it is slow"));
        assert!(compared.warning.is_none());
        assert!(alone.reason(secs(0)).is_none() && alone.warning.is_some());
    }

    #[test]
    fn a_disk_hangs_later_if_nothing_shows_that_its_machine_is_well() {
        let waiting = |age| Evidence {
            oldest: Some((Operation::Write, secs(age))),
            ..Evidence::default()
        };
        let hangs = |age, others: &[&Evidence]| Delay::hang(&waiting(age), others).is_some();
        let idle = Evidence::default();
        assert!(!hangs(29, &[&idle]) && hangs(30, &[&idle]));
        for others in [&[][..], &[&waiting(20)], &[&stalling(9)[8]]] {
            assert!(!hangs(59, others) && hangs(60, others));
        }
    }

    #[test]
    fn a_disk_that_keeps_stalling_returns_ever_later_until_it_has_worked_for_long() {
        let mut isolation = Isolation::default();
        let mut now = Duration::ZERO;
        let mut stall = |after: Duration| {
            now += after;
            isolation.update(Some(Delay::Hung(Operation::Read, HUNG_AFTER)), now);
            let ended = now;
            loop {
                isolation.update(None, now);
                if isolation.reason(now).is_none() {
                    return (now - ended).as_secs();
                }
                now += secs(10);
            }
        };
        let pauses = [60; 13].map(|after| stall(secs(after)));
        assert_eq!(pauses[..5], [0, 10, 20, 40, 80]);
        assert_eq!(pauses[10..], [3_600; 3]);
        assert_eq!(stall(12 * PAUSE_MAX), 0);
    }
}
