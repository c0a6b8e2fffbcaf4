//! Decides from the answers to pings which members are reachable.

use std::time::Duration;

/// The interval of pings to the members.
pub const PING_EVERY: Duration = Duration::from_millis(500);
/// Timeout for the answer to a ping.
pub const PING_TIMEOUT: Duration = Duration::from_secs(1);
/// A member without an answer for this time has missed a ping, so it was absent.
const ABSENT_AFTER: Duration = Duration::from_millis(750);
/// A member without an answer for this time counts as unreachable.
const UNREACHABLE_AFTER: Duration = Duration::from_millis(1_600);
/// A port that still passes data does not lose all pings to a member for this long.
const GONE_AFTER: Duration = Duration::from_secs(10);

const _: () = assert!(
    PING_EVERY.as_millis() < ABSENT_AFTER.as_millis()
        && ABSENT_AFTER.as_millis() < UNREACHABLE_AFTER.as_millis()
);

/// The answers of one member to pings.
#[derive(Clone, Copy, Debug)]
pub struct LastAnswer {
    /// The time of the last answer. For a new member it is the time when it was added.
    at: Duration,
    /// The time of the first answer after the last absence.
    back: Option<Duration>,
    /// The number of connections at the last answer. If it has increased, the process was restarted
    /// or disconnected.
    connections: u64,
}

impl LastAnswer {
    /// A member that is added at this time of the monotonic clock. It counts as reachable at first.
    #[must_use]
    pub fn new(now: Duration) -> Self {
        Self {
            at: now,
            back: None,
            connections: 0,
        }
    }

    /// Records the answer to a ping. The member was absent if an earlier ping was not answered, or
    /// if this answer came over another connection.
    pub fn note(&mut self, now: Duration, connections: u64) {
        let silent = now.saturating_sub(self.at);
        if silent > ABSENT_AFTER || connections != self.connections {
            self.back = Some(now);
        }
        self.at = now.max(self.at);
        self.connections = connections;
    }

    /// Whether the member has answered recently.
    #[must_use]
    pub fn is_reachable(&self, now: Duration) -> bool {
        now.saturating_sub(self.at) <= UNREACHABLE_AFTER
    }

    /// Whether the member was absent and has answered again after `moment`.
    #[must_use]
    pub fn is_back_since(&self, moment: Duration) -> bool {
        self.back.is_some_and(|back| back > moment)
    }

    /// Judges whether the caller's own port explains the failures of calls to this member. `reachable` has the pings to the
    /// members on other machines that respond, and `cut_off` is the last time at which none of several did.
    #[must_use]
    pub fn judge_own_port(
        &self,
        now: Duration,
        reachable: &[LatePings],
        cut_off: Option<Duration>,
    ) -> OwnPort {
        let silent = now.saturating_sub(self.at);
        // One late response can be a pause of either process.
        let is_late = |pings: &LatePings| pings.late.count_ones() > 1 || pings.timeouts != 0;
        if cut_off.is_some_and(|cut_off| now < cut_off + GONE_AFTER)
            || (silent < GONE_AFTER && reachable.iter().all(is_late))
        {
            OwnPort::Failing
        } else if silent <= ABSENT_AFTER && reachable.iter().all(|pings| pings.delayed != 0) {
            OwnPort::Congested
        } else {
            OwnPort::Cleared
        }
    }
}

/// Which failures of calls to a member the network port of the caller's own machine can explain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OwnPort {
    /// None.
    #[default]
    Cleared,
    /// Timeouts. A queue or a little loss stalls TCP for seconds while all pings are answered.
    Congested,
    /// Lost pings and broken connections too.
    Failing,
}

/// Which of the last 32 responses of a member to pings were late.
#[derive(Clone, Copy, Debug, Default)]
pub struct LatePings {
    late: u32,
    /// The responses that have waited in a queue, or were sent again. They include the late responses.
    delayed: u32,
    /// The pings after which a call for a shard has timed out. A port can pass small packets and drop large packets.
    timeouts: u32,
    is_slow: bool,
    /// Whether the member was to blame when it was last late and could be compared.
    was_to_blame: bool,
}

impl LatePings {
    const LATE_AFTER: Duration = Duration::from_millis(200);
    /// QUIC sends a lost packet again after at least this time.
    const DELAYED_AFTER: Duration = Duration::from_millis(25);

    /// Records a response, or a timeout of a member that is still reachable.
    pub fn note(&mut self, took: Duration) {
        self.late = self.late << 1 | u32::from(took >= Self::LATE_AFTER);
        self.delayed = self.delayed << 1 | u32::from(took >= Self::DELAYED_AFTER);
        self.timeouts <<= 1;
    }

    /// Records that a call for a shard has timed out.
    pub fn note_timeout(&mut self) {
        self.timeouts |= 1;
    }

    /// Compares the member with the `others` that are reachable. If most of them are late too, the caller itself may be slow.
    /// Without any others, the last comparison holds whenever the member is late.
    pub fn judge(&mut self, others: impl Iterator<Item = Self>) {
        let late = self.late.count_ones();
        if late < u32::BITS / 2 {
            self.is_slow = false;
            return;
        }
        let (quick, also_late): (Vec<_>, Vec<_>) =
            others.partition(|other| 4 * other.late.count_ones() <= late);
        if !quick.is_empty() || !also_late.is_empty() {
            self.was_to_blame = quick.len() > also_late.len();
        }
        self.is_slow = self.was_to_blame;
    }

    /// The result of the last comparison.
    pub fn is_slow(self) -> bool {
        self.is_slow
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn millis(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    /// Simulates answers, given as (time, number of connections). Returns the times at which the
    /// member was back after an absence.
    fn backs(answers: &[(u64, u64)]) -> Vec<u64> {
        let mut last_answer = LastAnswer::new(millis(1_000));
        let mut backs = Vec::new();
        for (at, connections) in answers {
            last_answer.note(millis(*at), *connections);
            if last_answer.back == Some(millis(*at)) {
                backs.push(*at);
            }
        }
        backs
    }

    #[test]
    fn a_member_is_back_after_a_ping_was_missed_or_another_connection_made() {
        assert_eq!(backs(&[]), []);
        assert_eq!(backs(&[(1_020, 1)]), [1_020], "the first answer");
        let steady = [(1_020, 1), (1_530, 1), (2_010, 1), (2_600, 1), (3_010, 1)];
        assert_eq!(backs(&steady), [1_020]);
        assert_eq!(backs(&[(1_020, 1), (2_020, 1), (2_520, 1)]), [1_020, 2_020]);
        assert_eq!(backs(&[(1_020, 1), (1_520, 2), (2_020, 2)]), [1_020, 1_520]);
    }

    #[test]
    fn answers_out_of_order_are_no_absence() {
        assert_eq!(
            backs(&[(1_020, 1), (1_600, 1), (1_590, 1), (2_050, 1)]),
            [1_020]
        );
    }

    #[test]
    fn failures_count_against_a_member_only_if_pings_clear_the_own_port() {
        use OwnPort::{Cleared, Congested, Failing};
        let pings = |took: &[u64]| {
            let mut pings = LatePings::default();
            took.iter().for_each(|took| pings.note(millis(*took)));
            pings
        };
        let (prompt, queued) = (pings(&[1, 1, 1]), pings(&[1, 120, 1]));
        let (paused, lossy) = (pings(&[1, 900, 1]), pings(&[400, 1, 900]));
        let mut stalling = prompt;
        stalling.note_timeout();
        let mut recovered = lossy;
        recovered.note_timeout();
        (0..32).for_each(|_| recovered.note(millis(1)));
        for (silent, reachable, cut_off, expected) in [
            (400, vec![prompt, prompt], None, Cleared),
            (400, vec![lossy, prompt], None, Cleared),
            (400, vec![recovered, recovered], None, Cleared),
            (400, vec![queued, lossy], None, Congested),
            (400, vec![lossy, lossy], None, Failing),
            (400, vec![stalling, prompt], None, Cleared),
            (400, vec![stalling, stalling], None, Failing),
            (1_000, vec![queued, queued], None, Cleared),
            (2_000, vec![paused], None, Cleared),
            (2_000, vec![lossy, prompt], None, Cleared),
            (2_000, vec![lossy], None, Failing),
            (2_000, vec![], None, Failing),
            (10_000, vec![lossy], None, Cleared),
            (60_000, vec![prompt], Some(55_000), Failing),
            (60_000, vec![prompt], Some(50_000), Cleared),
        ] {
            let member = LastAnswer::new(Duration::ZERO);
            assert_eq!(
                member.judge_own_port(millis(silent), &reachable, cut_off.map(millis)),
                expected,
                "silent for {silent} ms among {reachable:?}"
            );
        }
    }

    #[test]
    fn a_member_is_slow_only_if_the_others_are_quick_and_stays_slow_without_them() {
        let (mut late, quick) = (LatePings::default(), LatePings::default());
        let is_slow_among = |member: &mut LatePings, others: &[LatePings]| {
            member.judge(others.iter().copied());
            member.is_slow()
        };
        for _ in 0..16 {
            assert!(!is_slow_among(&mut late, &[quick]));
            late.note(Duration::from_millis(600));
        }
        let also_late = late;
        assert!(!is_slow_among(&mut late, &[]));
        assert!(!is_slow_among(&mut late, &[also_late, quick]));
        assert!(is_slow_among(&mut late, &[quick]));
        assert!(is_slow_among(&mut late, &[]));
        (0..17).for_each(|_| late.note(Duration::ZERO));
        assert!(!is_slow_among(&mut late, &[]));
        (0..16).for_each(|_| late.note(PING_TIMEOUT));
        assert!(is_slow_among(&mut late, &[]));
    }
}
