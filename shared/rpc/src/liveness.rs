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
}

/// Which of the last 32 responses of a member to pings were late.
#[derive(Clone, Copy, Debug, Default)]
pub struct LatePings(u32);

impl LatePings {
    const LATE_AFTER: Duration = Duration::from_millis(200);

    /// Records a response.
    pub fn note(&mut self, took: Duration) {
        self.0 = self.0 << 1 | u32::from(took >= Self::LATE_AFTER);
    }

    /// Whether the member is mostly late, while most of the `others` are not. Otherwise the caller itself may be slow.
    #[must_use]
    pub fn is_slow_among(self, others: impl Iterator<Item = Self>) -> bool {
        let late = self.0.count_ones();
        late >= u32::BITS / 2
            && others
                .map(|other| {
                    if 4 * other.0.count_ones() <= late {
                        1
                    } else {
                        -1
                    }
                })
                .sum::<i32>()
                > 0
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
    fn a_member_is_slow_only_if_the_others_are_quick() {
        let (mut late, quick) = (LatePings::default(), LatePings::default());
        for _ in 0..16 {
            assert!(!late.is_slow_among([quick].into_iter()));
            late.note(Duration::from_millis(600));
        }
        assert!(late.is_slow_among([quick].into_iter()));
        assert!(
            !late.is_slow_among([late, quick].into_iter()) && !late.is_slow_among([].into_iter())
        );
    }
}
