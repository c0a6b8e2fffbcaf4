//! Decides from the evidence whether a disk hangs or is slow, and when a faulty disk may return. This module does no I/O.
//!
//! ```text
//!   working ──hangs or is slow──> delayed ──responds again──> on probation ──pause has passed──> working
//! ```
//!
//! A disk is compared with the other disks of its machine, because what slows all of them is no fault of one.

use std::time::Duration;

use crate::activity::{Evidence, Operation, SLOW};

/// A disk hangs if an operation is unfinished for this long. A sleeping hard disk wakes up in half of that time.
const HUNG_AFTER: Duration = Duration::from_secs(30);
/// The same for the only disk of a machine, and while most of the others are slow too.
const HUNG_AFTER_UNCOMPARED: Duration = Duration::from_secs(60);
/// For how long slow operations must have completed. One stall delays many of them, but they all end at once.
const SLOW_FOR: Duration = Duration::from_secs(30);
/// A slow disk takes this many times as long as the others.
const SLOWER_BY: u32 = 8;
/// The pause before a disk returns from its second fault. It doubles with each further fault.
const PAUSE_MIN: Duration = Duration::from_secs(10);
/// The longest pause. Each such time without a fault also makes up for one earlier fault.
pub(super) const PAUSE_MAX: Duration = Duration::from_secs(3_600);

/// How a disk delays its calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Delay {
    /// An operation has been unfinished for this long.
    Hung(Operation, Duration),
    /// Operations of one kind take this long.
    Slow(Operation, Duration),
}

impl Delay {
    /// Judges a disk. `others` are the comparable disks of its machine.
    pub(super) fn of(own: &Evidence, others: &[&Evidence]) -> Option<Self> {
        let is_quick = |other: &&&Evidence| {
            let mut latencies = other.latencies.values();
            other.waited() < HUNG_AFTER / SLOWER_BY && latencies.all(|one| one.median < SLOW)
        };
        let limit = if 2 * others.iter().filter(is_quick).count() > others.len() {
            HUNG_AFTER
        } else {
            HUNG_AFTER_UNCOMPARED
        };
        if let Some((operation, age)) = own.oldest
            && age >= limit
        {
            return Some(Self::Hung(operation, age));
        }
        own.latencies.iter().find_map(|(operation, latency)| {
            let of_others = others.iter().filter_map(|one| one.latencies.get(operation));
            let mut medians: Vec<Duration> = of_others.map(|one| one.median).collect();
            medians.sort_unstable();
            let usual = *medians.get(medians.len() / 2)?;
            (latency.slow_for >= SLOW_FOR && latency.median >= usual * SLOWER_BY)
                .then_some(Self::Slow(*operation, latency.median))
        })
    }

    pub(super) fn describe(self) -> String {
        match self {
            Self::Hung(operation, age) => format!(
                "it hangs: a {} has not completed for {} s",
                operation.name(),
                age.as_secs()
            ),
            Self::Slow(operation, took) => format!(
                "it is much slower than the other disks of its machine: a {} takes {:.1} s",
                operation.name(),
                took.as_secs_f32()
            ),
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

    /// Takes the latest verdict.
    pub(super) fn update(&mut self, delay: Option<Delay>, now: Duration) {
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

    /// The evidence about a disk whose syncs have taken these times, one after another.
    fn after_syncs(millis: impl IntoIterator<Item = u64>) -> Evidence {
        let clock = SimClock::new();
        let activity = Activity::new(&(Arc::new(clock.clone()) as Arc<dyn Clock>));
        for took in millis.into_iter().map(Duration::from_millis) {
            activity.during(Operation::Sync, || clock.advance(took));
        }
        activity.evidence()
    }

    #[test]
    fn a_disk_is_slow_only_for_long_and_beside_much_quicker_ones() {
        let [quick, busy, slow] = [10, 900, 2_000].map(|took| after_syncs([took; 50]));
        let verdict = Delay::of(&slow, &[&quick, &quick, &slow]);
        assert_eq!(verdict, Some(Delay::Slow(Operation::Sync, secs(2))));
        assert_eq!(Delay::of(&busy, &[&quick]), None, "a busy hard disk");
        assert_eq!(Delay::of(&slow, &[&busy, &busy]), None, "a slow machine");
        assert_eq!(Delay::of(&slow, &[&Evidence::default()]), None);
        let stalls = after_syncs([25_000, 10, 10, 25_000, 10, 10, 25_000]);
        assert_eq!(Delay::of(&stalls, &[&quick]), None, "single stalls");
        let recovered = after_syncs([2_000; 50].into_iter().chain([10; 3]));
        assert_eq!(Delay::of(&recovered, &[&quick]), None);
    }

    #[test]
    fn a_disk_hangs_later_if_nothing_shows_that_its_machine_is_well() {
        let waiting = |age| Evidence {
            oldest: Some((Operation::Write, secs(age))),
            ..Evidence::default()
        };
        let hangs = |age, others: &[&Evidence]| Delay::of(&waiting(age), others).is_some();
        let idle = Evidence::default();
        assert!(!hangs(29, &[&idle]) && hangs(30, &[&idle]));
        for others in [&[][..], &[&waiting(20)], &[&after_syncs([2_000; 5])]] {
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
