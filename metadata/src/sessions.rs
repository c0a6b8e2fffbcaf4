//! What the leader remembers of open sessions and does not replicate: when each sent its last call, and which feature
//! level its gateway knows.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use cairn_model::limits;
use cairn_wire::metadata::SessionsAnswer;
use cairn_world::idle::IDLE_ROUND;
use cairn_world::lock;

#[derive(Clone, Copy, Debug)]
struct Known {
    /// The last call, by the monotonic clock.
    called: Duration,
    /// The highest level that was reported, or 0.
    level: u32,
}

/// The calls of sessions since this replica became the leader.
#[derive(Debug, Default)]
pub(crate) struct Sessions(Mutex<BTreeMap<u64, Known>>);

impl Sessions {
    fn known(&self) -> MutexGuard<'_, BTreeMap<u64, Known>> {
        lock(&self.0)
    }

    /// Notes a call of these sessions, whose gateway reports `level`. Commands report none, which is 0.
    pub(crate) fn note(&self, sessions: &[u64], level: u32, now: Duration) {
        let mut known = self.known();
        for session in sessions {
            let before = known.get(session).map_or(0, |known| known.level);
            let level = level.max(before);
            known.insert(*session, Known { called: now, level });
        }
    }

    /// Returns the open sessions that have sent no call for `SESSION_EXPIRY_SECS`. For a session that this leader does
    /// not know, the time begins with this call.
    pub(crate) fn silent(&self, sessions: &SessionsAnswer, now: Duration) -> Vec<u64> {
        let mut known = self.known();
        // A session after the last one has begun since the answer was read.
        known.retain(|session, _| *session > sessions.last || sessions.open.contains(session));
        let expiry = Duration::from_secs(limits::SESSION_EXPIRY_SECS);
        let first = Known {
            called: now,
            level: 0,
        };
        let is_silent = |session: &&u64| {
            let known = known.entry(**session).or_insert(first);
            now.saturating_sub(known.called) > expiry
        };
        sessions.open.iter().filter(is_silent).copied().collect()
    }

    /// Whether a silent session could expire before the next round of an idle process.
    pub(crate) fn is_any_overdue(&self, now: Duration) -> bool {
        let limit = Duration::from_secs(limits::SESSION_EXPIRY_SECS).saturating_sub(IDLE_ROUND);
        let known = self.known();
        known.values().any(|known| now > known.called + limit)
    }

    /// Returns the lowest feature level that the gateway of an open session knows, and the session. `None` if no session
    /// is open.
    pub(crate) fn oldest_gateway(&self, open: &[u64]) -> Option<(u32, u64)> {
        let known = self.known();
        let level = |session: &u64| known.get(session).map_or(0, |known| known.level);
        open.iter().map(|session| (level(session), *session)).min()
    }

    /// Forgets all calls. A new leader does this, so that every session has its full time again.
    pub(crate) fn forget(&self) {
        self.known().clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn sessions(open: &[u64], last: u64) -> SessionsAnswer {
        SessionsAnswer {
            open: open.to_vec(),
            last,
            generation: 1,
            gateways: 1,
        }
    }

    #[test]
    fn a_session_is_silent_after_its_time_and_a_new_leader_gives_it_all_of_it_again() {
        let calls = Sessions::default();
        let expiry = Duration::from_secs(limits::SESSION_EXPIRY_SECS);
        calls.note(&[1], 0, SECOND);
        assert!(calls.silent(&sessions(&[1, 2], 2), 2 * SECOND).is_empty());
        let later = expiry + 2 * SECOND;
        assert_eq!(calls.silent(&sessions(&[1, 2], 2), later), [1]);
        assert_eq!(calls.silent(&sessions(&[1, 2], 2), later + SECOND), [1, 2]);
        calls.forget();
        let again = later + 2 * SECOND;
        assert!(calls.silent(&sessions(&[1, 2], 2), again).is_empty());
    }

    #[test]
    fn the_oldest_gateway_counts_and_a_silent_one_is_old() {
        let calls = Sessions::default();
        assert_eq!(calls.oldest_gateway(&[]), None);
        calls.note(&[1], 5, SECOND);
        calls.note(&[2], 4, SECOND);
        assert_eq!(calls.oldest_gateway(&[1, 2]), Some((4, 2)));
        assert_eq!(calls.oldest_gateway(&[1, 2, 3]), Some((0, 3)));
        // A command reports no level, and the answer may be older than the session.
        calls.note(&[1, 2], 0, 2 * SECOND);
        assert!(calls.silent(&sessions(&[1], 1), 2 * SECOND).is_empty());
        assert_eq!(calls.oldest_gateway(&[1, 2]), Some((4, 2)));
        calls.silent(&sessions(&[1], 2), 2 * SECOND);
        assert_eq!(calls.oldest_gateway(&[1, 2]), Some((0, 2)));
    }
}
