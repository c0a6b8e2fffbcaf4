//! Compares the system clock of a process with the times that the voters name in their answers to heartbeats.

use std::collections::BTreeMap;
use std::sync::RwLock;
use std::time::Duration;

use cairn_model::{NodeId, limits};

use crate::{Clock, WallMillis, read_lock, write_lock};

/// How long the answer of a voter counts. It outlasts an election and the restart of a voter.
const SAMPLE_VALID: Duration = Duration::from_secs(30);

/// What a voter's time rests on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeBasis {
    /// Several voters have compared their clocks, and this is the time of their majority.
    Agreed,
    /// It is only the voter's own clock, because the voter is alone or the voters cannot tell who is right.
    OwnClock,
}

/// The time that one voter has named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockSample {
    /// That time.
    pub wall: WallMillis,
    /// When it was read, on the monotonic clock of this process.
    pub at: Duration,
    /// What it rests on.
    pub basis: TimeBasis,
}

/// How the system clock relates to the voters' time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockOffset {
    /// How far the system clock is ahead. It is negative if the clock is behind.
    pub ahead_ms: i64,
    /// The voter that has named the time.
    pub voter: NodeId,
    /// What that time rests on.
    pub basis: TimeBasis,
}

impl ClockOffset {
    /// Whether the clocks differ by more than [`limits::CLOCK_SKEW_MAX_MS`].
    #[must_use]
    pub fn is_too_large(&self) -> bool {
        self.ahead_ms.unsigned_abs() > limits::CLOCK_SKEW_MAX_MS
    }
}

/// The last time that each voter has named.
#[derive(Debug, Default)]
pub struct VoterClocks(RwLock<BTreeMap<NodeId, ClockSample>>);

impl VoterClocks {
    /// Notes the answer of a voter.
    pub fn note(&self, voter: NodeId, sample: ClockSample) {
        let mut samples = write_lock(&self.0);
        samples.retain(|_, old| sample.at.saturating_sub(old.at) < SAMPLE_VALID);
        samples.insert(voter, sample);
    }

    /// Compares the `system` clock with the voters' time. Returns `None` if no voter has answered recently.
    ///
    /// An agreed time counts before a voter's own clock. Among equals the nearest time counts, so that a single voter
    /// cannot make a clock look wrong that another voter confirms.
    #[must_use]
    pub fn offset(&self, system: &dyn Clock) -> Option<ClockOffset> {
        self.offset_at(system.wall(), system.monotonic())
    }

    /// The time of the `system` clock, or the agreed time of the voters if the system clock is wrong.
    #[must_use]
    pub fn corrected(&self, system: &dyn Clock) -> WallMillis {
        let wall = system.wall();
        match self.offset_at(wall, system.monotonic()) {
            Some(offset) if offset.basis == TimeBasis::Agreed && offset.is_too_large() => {
                wall.saturating_add_signed(offset.ahead_ms.saturating_neg())
            }
            Some(_) | None => wall,
        }
    }

    fn offset_at(&self, wall: WallMillis, now: Duration) -> Option<ClockOffset> {
        let compare = |(voter, sample): (&NodeId, &ClockSample)| {
            let age = now.saturating_sub(sample.at);
            let passed = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
            let theirs = sample.wall.saturating_add(passed);
            let distance = i64::try_from(wall.abs_diff(theirs)).unwrap_or(i64::MAX);
            (age < SAMPLE_VALID).then_some(ClockOffset {
                ahead_ms: if wall < theirs { -distance } else { distance },
                voter: *voter,
                basis: sample.basis,
            })
        };
        let rank = |offset: &ClockOffset| {
            let is_unconfirmed = offset.basis == TimeBasis::OwnClock;
            (is_unconfirmed, offset.ahead_ms.unsigned_abs())
        };
        let samples = read_lock(&self.0);
        samples.iter().filter_map(compare).min_by_key(rank)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::SimClock;

    const TWENTY_MINUTES: i64 = 1_200_000;

    fn hear(clocks: &VoterClocks, voter: u64, clock: &SimClock, basis: TimeBasis) {
        let (wall, at) = (clock.wall(), clock.monotonic());
        clocks.note(NodeId(voter), ClockSample { wall, at, basis });
    }

    #[test]
    fn a_wrong_clock_is_replaced_by_the_agreed_time_until_it_is_set() {
        for error in [TWENTY_MINUTES, -TWENTY_MINUTES] {
            let (clocks, right) = (VoterClocks::default(), SimClock::new());
            let own = right.sibling(error);
            hear(&clocks, 1, &right, TimeBasis::Agreed);
            right.advance(Duration::from_secs(3));
            assert_eq!(clocks.offset(&own).unwrap().ahead_ms, error);
            assert_eq!(clocks.corrected(&own), right.wall());
            own.jump_wall(40 - error);
            assert_eq!(clocks.corrected(&own), own.wall());
        }
    }

    #[test]
    fn the_clock_of_one_voter_is_compared_but_not_followed() {
        let (clocks, own) = (VoterClocks::default(), SimClock::new());
        let voter = own.sibling(TWENTY_MINUTES);
        hear(&clocks, 1, &voter, TimeBasis::OwnClock);
        assert!(clocks.offset(&own).unwrap().is_too_large());
        assert_eq!(clocks.corrected(&own), own.wall());
    }

    #[test]
    fn one_voter_does_not_overrule_another_and_old_answers_do_not_count() {
        let (clocks, own) = (VoterClocks::default(), SimClock::new());
        hear(&clocks, 1, &own, TimeBasis::Agreed);
        own.advance(SAMPLE_VALID / 2);
        hear(&clocks, 2, &own.sibling(TWENTY_MINUTES), TimeBasis::Agreed);
        assert_eq!(clocks.corrected(&own), own.wall());
        own.advance(SAMPLE_VALID);
        assert_eq!(clocks.offset(&own), None);
    }
}
