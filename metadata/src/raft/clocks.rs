//! Decides whether this member's wall clock is right enough for the time stamps of entries.
//!
//! Every two seconds a member asks the voters for the time, and remembers the median of a majority of their clocks.
//! Between two rounds it continues the median with its monotonic clock. So it notices a jump of its own wall clock at
//! once.
//!
//! As long as only a minority of the clocks is wrong, the median is as good as a right clock. If two clocks are in the
//! middle, the one nearer to the previous median is taken. Otherwise one wrong clock of three would make both others
//! look wrong as soon as one of them is away. A member without a recent median, as after a restart, goes by the time that
//! has passed on a monotonic clock since the last median: its own, or that of the other voter.

use std::sync::Mutex;
use std::time::Duration;

use cairn_model::limits;
use cairn_wire::metadata::VoterTime;
use cairn_world::{WallMillis, lock};

use super::errors::Member;
use super::host::{RaftHost, WeakHost};
use super::messages::{Answer, Call, Empty};
use super::settings::{CLOCKS_EVERY, CLOCKS_RETRY, CLOCKS_VALID};

/// Why an entry cannot be stamped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StampError {
    /// No majority of the voters has answered recently.
    #[error("the clocks of a majority of voters are not known")]
    Unknown,
    /// This clock differs too much from the median.
    #[error("this clock is {0} ms off the median of the voters")]
    Off(i64),
}

/// The median of a majority of the clocks, and when it was measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Anchor {
    median: WallMillis,
    at: Duration,
    /// The number of clocks that were compared.
    clocks: usize,
}

/// The signed difference, limited to the range of the type.
fn difference(left: WallMillis, right: WallMillis) -> i64 {
    let magnitude = i64::try_from(left.abs_diff(right)).unwrap_or(i64::MAX);
    if left < right { -magnitude } else { magnitude }
}

/// The median; `None` without readings. Of two readings in the middle it is the one nearer to `expected`, or their mean
/// if nothing is expected.
fn median(readings: &mut [WallMillis], expected: Option<WallMillis>) -> Option<WallMillis> {
    readings.sort_unstable();
    let (len, half) = (readings.len(), readings.len() / 2);
    let upper = *readings.get(half)?;
    if len % 2 == 1 {
        return Some(upper);
    }
    let lower = *readings.get(half - 1)?;
    match expected {
        Some(expected) if lower.abs_diff(expected) <= upper.abs_diff(expected) => Some(lower),
        Some(_) => Some(upper),
        None => Some(lower + (upper - lower) / 2),
    }
}

impl Anchor {
    fn continued(self, now: Duration) -> WallMillis {
        let passed = now.saturating_sub(self.at).as_millis();
        self.median
            .saturating_add(u64::try_from(passed).unwrap_or(u64::MAX))
    }

    /// The median continued to `now`; `None` once it is too old.
    fn at(self, now: Duration) -> Option<WallMillis> {
        (now.saturating_sub(self.at) <= CLOCKS_VALID).then(|| self.continued(now))
    }
}

/// Returns `wall` as a stamp if it is near the median.
fn judge(
    anchor: Option<Anchor>,
    wall: WallMillis,
    now: Duration,
) -> Result<WallMillis, StampError> {
    let expected = anchor.and_then(|anchor| anchor.at(now));
    let off = difference(wall, expected.ok_or(StampError::Unknown)?);
    if off.unsigned_abs() > limits::CLOCK_SKEW_MAX_MS {
        return Err(StampError::Off(off));
    }
    Ok(wall)
}

/// The last median of the voters' clocks.
#[derive(Debug, Default)]
pub(super) struct Clocks(Mutex<Option<Anchor>>);

impl Clocks {
    fn set(&self, anchor: Anchor) {
        *lock(&self.0) = Some(anchor);
    }

    fn anchor(&self) -> Option<Anchor> {
        *lock(&self.0)
    }
}

impl RaftHost {
    /// The wall clock, as the stamp of an entry. It may differ from the median of a majority of the voters by at most
    /// 5 s. The clock of a single voter is always right.
    ///
    /// # Errors
    /// See [`StampError`]. Another voter may be able to stamp entries.
    pub fn stamp(&self) -> Result<WallMillis, StampError> {
        let (wall, now) = (self.inner.clock.wall(), self.inner.clock.monotonic());
        if self.is_alone() {
            return Ok(wall);
        }
        judge(self.inner.clocks.anchor(), wall, now)
    }

    /// The time for other processes: the median if several voters have recently compared their clocks, and otherwise the
    /// wall clock of this member.
    #[must_use]
    pub fn voter_time(&self) -> VoterTime {
        let clock = &self.inner.clock;
        let anchor = self.inner.clocks.anchor();
        let anchor = anchor.filter(|anchor| anchor.clocks > 1);
        let agreed = anchor.and_then(|anchor| anchor.at(clock.monotonic()));
        VoterTime {
            wall_ms: agreed.unwrap_or_else(|| clock.wall()),
            is_agreed: agreed.is_some(),
        }
    }

    /// The last median of the voters' clocks, continued with the monotonic clock however old it is.
    pub(super) fn steady_time(&self) -> Option<WallMillis> {
        let now = self.inner.clock.monotonic();
        Some(self.inner.clocks.anchor()?.continued(now))
    }
}

/// The task that compares the clocks, for as long as the host exists. A leader with a wrong clock hands over to a voter
/// with a right one.
pub(super) async fn watch_clocks(host: WeakHost) {
    loop {
        let Some(running) = host.get() else { return };
        if running.is_stopped() {
            return;
        }
        let known = round(&running).await || running.is_alone();
        let sleep = running
            .inner
            .clock
            .tick(if known { CLOCKS_EVERY } else { CLOCKS_RETRY });
        drop(running);
        sleep.await;
    }
}

/// Asks all voters once. Returns whether the median is known.
async fn round(host: &RaftHost) -> bool {
    let clock = &host.inner.clock;
    let voters = host.members().voters;
    let me = host.inner.settings.node_id;
    let others = voters.iter().filter(|voter| voter.id != me);
    let asked = others.map(|voter| async move { Some((voter.id, reading(host, voter).await?)) });
    let answers = futures_util::future::join_all(asked).await;
    let (own, at) = (clock.wall(), clock.monotonic());
    let others: Vec<(u64, WallMillis)> = answers
        .into_iter()
        .flatten()
        .map(|(voter, reading)| (voter, reading.at(at)))
        .collect();
    let has_answered = |voter: &&Member| others.iter().any(|(id, _)| *id == voter.id);
    let answered: Vec<&Member> = voters.iter().filter(has_answered).collect();
    let mut readings: Vec<WallMillis> = others.iter().map(|(_, wall)| *wall).collect();
    if voters.iter().any(|voter| voter.id == me) {
        readings.push(own);
    }
    if readings.len() < voters.len() / 2 + 1 {
        return false;
    }
    let expected = host.inner.clocks.anchor();
    let found = match expected.and_then(|anchor| anchor.at(at)) {
        Some(expected) => median(&mut readings, Some(expected)),
        None => first_median(host, &mut readings, &answered).await,
    };
    let Some(median) = found else {
        return false;
    };
    let clocks = readings.len();
    host.inner.clocks.set(Anchor { median, at, clocks });
    if let (true, Err(StampError::Off(off))) = (host.is_leader(), host.stamp()) {
        tracing::error!(
            off,
            "this leader's clock is wrong, so it cannot stamp entries"
        );
        if let Some(better) = nearest(&others, median) {
            let _ = host.hand_over(better).await;
        }
    }
    true
}

/// The median for a member without a recent one. If the two clocks in the middle differ, only an older median tells which
/// of them is right.
async fn first_median(
    host: &RaftHost,
    readings: &mut [WallMillis],
    voters: &[&Member],
) -> Option<WallMillis> {
    let is_near =
        |one: WallMillis, other: WallMillis| one.abs_diff(other) <= limits::CLOCK_SKEW_MAX_MS;
    let mean = median(readings, None)?;
    if readings.iter().any(|wall| is_near(*wall, mean)) {
        return Some(mean);
    }
    let mut steady = host.steady_time();
    for voter in voters {
        if steady.is_none()
            && let Ok(Answer::Clock(time)) =
                (host.inner.peers.ask(voter, Call::SteadyClock(Empty {}))).await
        {
            steady = Some(time);
        }
    }
    let steady = steady?;
    median(readings, Some(steady)).filter(|median| is_near(*median, steady))
}

/// The voter with the clock nearest to the median, if that clock is right.
fn nearest(others: &[(u64, WallMillis)], median: WallMillis) -> Option<u64> {
    let nearest = others
        .iter()
        .min_by_key(|(voter, wall)| (wall.abs_diff(median), *voter))?;
    (nearest.1.abs_diff(median) <= limits::CLOCK_SKEW_MAX_MS).then_some(nearest.0)
}

/// The time of another clock in the middle of a call.
struct Reading {
    wall: WallMillis,
    middle: Duration,
}

impl Reading {
    fn at(&self, now: Duration) -> WallMillis {
        let passed = now.saturating_sub(self.middle).as_millis();
        self.wall
            .saturating_add(u64::try_from(passed).unwrap_or(u64::MAX))
    }
}

async fn reading(host: &RaftHost, voter: &Member) -> Option<Reading> {
    let clock = &host.inner.clock;
    let asked = clock.monotonic();
    let answer = host.inner.peers.ask(voter, Call::Clock(Empty {})).await;
    let answered = clock.monotonic();
    match answer {
        Ok(Answer::Clock(wall)) => Some(Reading {
            wall,
            middle: asked + answered.saturating_sub(asked) / 2,
        }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON: WallMillis = 1_800_000_000_000;

    fn anchor() -> Option<Anchor> {
        Some(Anchor {
            median: NOON,
            at: Duration::from_secs(100),
            clocks: 3,
        })
    }

    #[test]
    fn a_clock_may_differ_by_five_seconds() {
        let at = Duration::from_secs(100);
        assert_eq!(judge(anchor(), NOON + 5_000, at), Ok(NOON + 5_000));
        assert_eq!(judge(anchor(), NOON - 5_000, at), Ok(NOON - 5_000));
        assert_eq!(
            judge(anchor(), NOON + 5_001, at),
            Err(StampError::Off(5_001))
        );
        assert_eq!(
            judge(anchor(), NOON - 5_001, at),
            Err(StampError::Off(-5_001))
        );
    }

    #[test]
    fn a_jump_is_noticed_before_the_next_round() {
        let later = Duration::from_secs(103);
        assert_eq!(judge(anchor(), NOON + 3_000, later), Ok(NOON + 3_000));
        let jumped = NOON + 3_000 + 60_000;
        assert_eq!(judge(anchor(), jumped, later), Err(StampError::Off(60_000)));
        // A clock that stands still is wrong too.
        let later = Duration::from_secs(108);
        assert_eq!(judge(anchor(), NOON, later), Err(StampError::Off(-8_000)));
    }

    #[test]
    fn without_a_recent_median_no_entry_is_stamped() {
        let at = Duration::from_secs(100) + CLOCKS_VALID + Duration::from_millis(1);
        assert_eq!(judge(anchor(), NOON, at), Err(StampError::Unknown));
        assert_eq!(judge(None, NOON, at), Err(StampError::Unknown));
    }

    #[test]
    fn the_median_is_in_the_middle() {
        assert_eq!(median(&mut [], None), None);
        assert_eq!(median(&mut [9, 1, 5], Some(1)), Some(5));
        assert_eq!(median(&mut [100, 1], None), Some(50));
        assert_eq!(median(&mut [7, 8, 10, 1_000], None), Some(9));
        let far = &mut [u64::MAX, u64::MAX - 2];
        assert_eq!(median(far, None), Some(u64::MAX - 1));
    }

    #[test]
    fn the_clock_closest_to_the_last_time_wins() {
        assert_eq!(
            median(&mut [NOON + 600_000, NOON + 90], Some(NOON)),
            Some(NOON + 90)
        );
        assert_eq!(
            median(&mut [NOON - 600_000, NOON - 90], Some(NOON)),
            Some(NOON - 90)
        );
        assert_eq!(
            median(&mut [1, NOON, NOON + 7, NOON + 90], Some(NOON + 9)),
            Some(NOON + 7)
        );
    }

    #[test]
    fn the_leader_hands_over_to_the_nearest_clock_if_it_is_right() {
        let others = [(2, NOON - 40), (3, NOON + 30), (4, NOON + 90_000)];
        assert_eq!(nearest(&others, NOON), Some(3));
        assert_eq!(nearest(&[(2, NOON + 6_000)], NOON), None);
        assert_eq!(nearest(&[], NOON), None);
    }
}
