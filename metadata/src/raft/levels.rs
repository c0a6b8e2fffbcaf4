//! Finds the highest feature level that the builds of all members and gateways know.
//!
//! With each answer to the leader, several times a second, every member reports the level that it and the gateways that
//! call it know. A member that has not answered recently may come back with any build, so it counts as the oldest one.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use cairn_world::lock;

use super::host::RaftHost;
use super::settings::REPORT_VALID;

/// The last report of every other member, and when it came.
#[derive(Debug)]
pub(super) struct Reported<T>(Mutex<BTreeMap<u64, (Duration, T)>>);

/// The feature levels of the other members.
pub(super) type Levels = Reported<u32>;

impl<T> Default for Reported<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Copy> Reported<T> {
    /// Notes a report of `member`.
    pub(super) fn note(&self, member: u64, report: T, now: Duration) {
        let mut all = lock(&self.0);
        all.insert(member, (now, report));
    }

    /// All reports that are not too old.
    pub(super) fn recent(&self, now: Duration) -> Vec<T> {
        let members: Vec<u64> = lock(&self.0).keys().copied().collect();
        members
            .into_iter()
            .filter_map(|member| self.of(member, now))
            .collect()
    }

    /// The last report of `member`; `None` if it is too old.
    pub(super) fn of(&self, member: u64, now: Duration) -> Option<T> {
        let all = lock(&self.0);
        let (at, report) = all.get(&member)?;
        (now.saturating_sub(*at) < REPORT_VALID).then_some(*report)
    }
}

impl RaftHost {
    /// The highest feature level that this build knows.
    pub(crate) fn level(&self) -> u32 {
        self.inner.gateways.build_level
    }

    /// The highest feature level that all voters, learners and gateways in service know, and the process that knows no
    /// higher one. For a gateway that called another member, this is the member. Only the leader has recent reports.
    pub(crate) fn common_level(&self) -> (u32, u64) {
        let inner = self.inner.as_ref();
        let (me, now) = (inner.settings.node_id, inner.clock.monotonic());
        if let Some(term) = self.leadership() {
            inner.gateways.note_leadership(term, now);
        }
        let members = self.members();
        let others = members.voters.iter().chain(&members.learners);
        others
            .filter(|member| member.id != me)
            .map(|member| {
                let level = inner.peers.levels.of(member.id, now);
                (level.unwrap_or_default(), member.id)
            })
            .chain([self.own_level()])
            .min()
            .unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_member_may_have_any_build() {
        let (levels, second) = (Levels::default(), Duration::from_secs(1));
        assert_eq!(levels.of(2, second), None);
        levels.note(2, 3, second);
        levels.note(3, 2, 2 * second);
        let know = |now| [levels.of(2, now), levels.of(3, now)];
        assert_eq!(know(2 * second), [Some(3), Some(2)]);
        assert_eq!(know(second + REPORT_VALID), [None, Some(2)]);
        levels.note(2, 4, second + REPORT_VALID);
        assert_eq!(know(second + REPORT_VALID), [Some(4), Some(2)]);
    }
}
