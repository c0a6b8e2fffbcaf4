//! Remembers which gateways of older builds are in service.
//!
//! Every gateway, also an idle one, reads the list of members from the leader about once a second. If it cannot reach
//! the leader, it asks another member. So the members together hear of every gateway.
//!
//! What a member has heard is lost when it restarts or is removed, and a new leader may not have been called yet. After
//! each of these events the feature level waits until all gateways in service have called again.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use cairn_model::format_version::LEVEL_FLOOR;
use cairn_state::query;
use cairn_world::lock;

use super::host::RaftHost;
use super::stores::Stores;
use crate::journal::Journal;

/// How long a gateway counts as in service after a call. A gateway that restarts needs a few seconds.
const IN_SERVICE: Duration = Duration::from_secs(30);

/// The gateways whose builds know a lower feature level than this one.
#[derive(Debug)]
pub(super) struct Gateways {
    /// The highest feature level that this build knows.
    pub(super) build_level: u32,
    heard: Mutex<Heard>,
}

/// What a member has heard of gateways.
#[derive(Debug, Default)]
struct Heard {
    /// The last call of each older gateway, and its level.
    called: BTreeMap<u64, (Duration, u32)>,
    /// From this time on, every gateway in service has called, if it calls this member at all.
    complete_from: Duration,
    /// The last term in which this member led.
    led_in: u64,
}

impl Gateways {
    pub(super) fn open(
        build_level: u32,
        journal: &Journal,
        stores: &Stores,
        now: Duration,
    ) -> Self {
        // No gateway has called a new member before.
        let is_new = journal.state().last.is_none() && stores.applied().is_none();
        let gateways = Self {
            build_level,
            heard: Mutex::default(),
        };
        if !is_new {
            gateways.listen_again(now);
        }
        gateways
    }

    fn heard(&self) -> MutexGuard<'_, Heard> {
        lock(&self.heard)
    }

    fn note(&self, gateway: u64, level: u32, now: Duration) {
        self.heard().called.insert(gateway, (now, level));
    }

    /// Waits for the calls of all gateways again, because some may have called only a member that is gone.
    pub(super) fn listen_again(&self, now: Duration) {
        self.heard().complete_from = now.saturating_add(IN_SERVICE);
    }

    /// Notes that this member leads in `term`.
    pub(super) fn note_leadership(&self, term: u64, now: Duration) {
        let led_in = std::mem::replace(&mut self.heard().led_in, term);
        if led_in != term {
            self.listen_again(now);
        }
    }

    /// Whether a gateway that has not called this member yet may be in service.
    fn may_miss_one(&self, now: Duration) -> bool {
        now < self.heard().complete_from
    }

    /// The lowest level that a gateway in service knows, and the gateway. `None` if no older build is in service.
    fn oldest(&self, now: Duration) -> Option<(u32, u64)> {
        let mut heard = self.heard();
        (heard.called).retain(|_, (at, _)| now.saturating_sub(*at) < IN_SERVICE);
        let called = heard.called.iter();
        called.map(|(gateway, (_, level))| (*level, *gateway)).min()
    }
}

impl RaftHost {
    /// Notes a call of a gateway that knows a lower feature level than this build.
    pub(crate) fn note_gateway(&self, gateway: u64, level: u32) {
        let inner = self.inner.as_ref();
        inner.gateways.note(gateway, level, inner.clock.monotonic());
    }

    /// The highest feature level that this member and the gateways that call it know, and the process that knows no
    /// higher one.
    pub(super) fn own_level(&self) -> (u32, u64) {
        let inner = self.inner.as_ref();
        let (me, now) = (inner.settings.node_id, inner.clock.monotonic());
        let gateways = &inner.gateways;
        let waits = inner.settings.delays_level && gateways.may_miss_one(now);
        // The gateways of a new cluster are not in use yet.
        let waits = waits && query::has_accounts(self.stale_view().as_ref()).unwrap_or(true);
        let level = if waits {
            LEVEL_FLOOR
        } else {
            gateways.build_level
        };
        let own = (level, me);
        let oldest = gateways.oldest(now);
        oldest.map_or(own, |oldest| oldest.min(own))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_gateway_in_service_counts() {
        let second = Duration::from_secs(1);
        let gateways = Gateways {
            build_level: 6,
            heard: Mutex::default(),
        };
        assert_eq!(gateways.oldest(second), None);
        gateways.note(7, 3, second);
        gateways.note(8, 4, 2 * second);
        assert_eq!(gateways.oldest(2 * second), Some((3, 7)));
        assert_eq!(gateways.oldest(second + IN_SERVICE), Some((4, 8)));
        // After its upgrade a gateway may still be older than this build.
        gateways.note(8, 5, second + IN_SERVICE);
        assert_eq!(gateways.oldest(2 * second + IN_SERVICE), Some((5, 8)));
        assert_eq!(gateways.oldest(second + 2 * IN_SERVICE), None);
    }

    #[test]
    fn a_new_leader_hears_of_all_gateways_after_a_while() {
        let second = Duration::from_secs(1);
        let gateways = Gateways {
            build_level: 6,
            heard: Mutex::default(),
        };
        assert!(!gateways.may_miss_one(second), "a new member");
        gateways.note_leadership(4, second);
        gateways.note_leadership(4, 20 * second);
        assert!(gateways.may_miss_one(30 * second));
        assert!(!gateways.may_miss_one(31 * second));
        gateways.note_leadership(6, 40 * second);
        assert!(gateways.may_miss_one(69 * second));
        assert!(!gateways.may_miss_one(70 * second));
        gateways.listen_again(80 * second);
        assert!(gateways.may_miss_one(109 * second));
    }
}
