//! Judges the network between this process and the other members by the calls that arrive in each direction.
//!
//! A member that is offline causes none of the faults: no relay reaches it, and it answers no ping.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_model::NodeId;
use cairn_rpc::quic::{BrokenLink, Pool, Resources};
use cairn_world::{Clock, Fault, FaultKind, FaultSource, lock};

use super::members::Members;

/// How long the evidence must last. A busy machine can lose its connections for some seconds.
const FAULT_AFTER: Duration = Duration::from_secs(10);

/// A slow member is avoided, so its link empties and its pings are quick until it is used again. Its fault outlasts that gap.
const SLOW_FOR: Duration = Duration::from_secs(45);

/// The state of the links of this process.
#[derive(Debug)]
pub struct Links {
    pool: Arc<Pool>,
    members: Arc<Members>,
    pub(super) resources: Arc<Resources>,
    clock: Arc<dyn Clock>,
    uncalled: Mutex<Uncalled>,
    slow: Mutex<SlowMembers>,
}

/// The members that are named as slow, each with the time at which it was last found so.
#[derive(Debug, Default)]
struct SlowMembers(BTreeMap<NodeId, Duration>);

impl SlowMembers {
    fn note(&mut self, reachable: &[NodeId], is_slow: impl Fn(NodeId) -> bool, now: Duration) {
        self.0.extend(
            reachable
                .iter()
                .filter(|node| is_slow(**node))
                .map(|node| (*node, now)),
        );
        self.0.retain(|_, found| now < *found + SLOW_FOR);
    }
}

/// The time for which members have answered this process while none of them has called it.
#[derive(Debug, Default)]
struct Uncalled {
    /// Counted in looks, so that a stall of this process does not count.
    looks: u32,
}

impl Uncalled {
    fn note(&mut self, reaches_others: bool, is_called: bool) {
        self.looks = if reaches_others && !is_called {
            self.looks.saturating_add(1)
        } else {
            0
        };
    }

    fn is_fault(&self) -> bool {
        Links::LOOK_EVERY.saturating_mul(self.looks) > FAULT_AFTER
    }
}

impl Links {
    const LOOK_EVERY: Duration = Duration::from_secs(1);

    pub(super) fn new(
        pool: Arc<Pool>,
        members: Arc<Members>,
        resources: Arc<Resources>,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self {
            pool,
            members,
            resources,
            clock,
            uncalled: Mutex::default(),
            slow: Mutex::default(),
        }
    }

    /// Whether this process reaches other members, and none of them can call it.
    pub(super) fn is_uncallable(&self) -> bool {
        lock(&self.uncalled).is_fault()
    }

    /// Watches for calls for as long as the future is polled. `on_fault` runs after each look while nobody can call.
    pub async fn watch(&self, on_fault: impl AsyncFn()) {
        loop {
            self.clock.tick(Self::LOOK_EVERY).await;
            self.look();
            if self.is_uncallable() {
                on_fault().await;
            }
        }
    }

    /// Between members with addresses, pings go in both directions or in none.
    fn look(&self) {
        let others = self.members.addresses().into_iter();
        let pinged: Vec<NodeId> = others
            .map(|(node, _)| node)
            .filter(|node| self.members.watches(*node))
            .collect();
        let reaches_others = pinged.iter().any(|node| self.pool.is_reachable(*node));
        let is_called = pinged.iter().any(|node| self.pool.is_called_by(*node));
        let mut uncalled = lock(&self.uncalled);
        let was_fault = uncalled.is_fault();
        uncalled.note(reaches_others, is_called);
        if uncalled.is_fault() && !was_fault {
            tracing::error!(
                "no member can call this node, so it counts as offline: check --advertise and the firewall"
            );
        }
    }

    fn own_address(&self) -> Option<String> {
        let mut all = self.members.all_addresses().into_iter();
        let own = all.find(|(node, _)| *node == self.members.me());
        own.map(|(_, address)| address)
    }
}

impl FaultSource for Links {
    fn faults(&self) -> Vec<Fault> {
        let mut faults = Vec::new();
        if self.is_uncallable() {
            faults.extend(self.own_address().map(uncallable));
        }
        let broken = self.pool.broken_links().into_iter();
        faults.extend(broken.filter(|link| link.age >= FAULT_AFTER).map(relayed));
        let mut refused = self.members.all_addresses();
        refused.retain(|(node, _)| self.resources.is_outdated(*node));
        faults.extend(
            refused
                .into_iter()
                .map(|(node, address)| outdated(node, address)),
        );
        let mut members = self.members.addresses();
        members.retain(|(node, _)| self.pool.is_reachable(*node));
        let reachable: Vec<NodeId> = members.iter().map(|(node, _)| *node).collect();
        let mut named = lock(&self.slow);
        named.note(
            &reachable,
            |node| self.pool.is_slow(node),
            self.clock.monotonic(),
        );
        let slow = members
            .into_iter()
            .filter(|(node, _)| named.0.contains_key(node));
        faults.extend(slow.map(|(_, address)| Fault::slow_peer(address)));
        faults
    }
}

fn outdated(node: NodeId, address: String) -> Fault {
    Fault {
        kind: FaultKind::Link,
        // A gateway has no address.
        part: if address.is_empty() {
            format!("{:016x}", node.0)
        } else {
            address
        },
        problem: "this member runs, but is refused, because its release is too old".to_owned(),
        remedy: "Install the release of the other members there, and restart it".to_owned(),
    }
}

fn uncallable(address: String) -> Fault {
    Fault {
        kind: FaultKind::Link,
        problem: "the node runs and reaches other members, but none of them can call it at this address, so its disks and its vote do not count".to_owned(),
        remedy: "Allow incoming UDP on that port, or restart the node with an `--advertise` address at which the other members reach it".to_owned(),
        part: address,
    }
}

fn relayed(link: BrokenLink) -> Fault {
    let BrokenLink { relay, reason, .. } = &link;
    Fault {
        kind: FaultKind::Link,
        problem: format!(
            "direct calls to this peer fail ({reason}), so they go through {relay}. Data stays available for as long as a third member reaches both"
        ),
        remedy: "Check the route and the firewalls between the two machines. UDP packets of 1,200 bytes must pass in both directions".to_owned(),
        part: link.address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_that_reaches_others_and_is_never_called_has_a_fault() {
        let after = |looks: &[(usize, bool, bool)]| {
            let mut uncalled = Uncalled::default();
            for (times, reaches_others, is_called) in looks {
                (0..*times).for_each(|_| uncalled.note(*reaches_others, *is_called));
            }
            uncalled.is_fault()
        };
        assert!(after(&[(11, true, false)]));
        assert!(!after(&[(10, true, false)]), "the others may be busy");
        assert!(!after(&[(99, false, false)]), "the others are offline");
        assert!(!after(&[(99, true, false), (1, true, true)]));
    }

    #[test]
    fn a_slow_member_stays_named_while_it_is_avoided() {
        let (both, mut slow) = ([NodeId(1), NodeId(2)], SlowMembers::default());
        slow.note(&both, |node| node == both[0], Duration::ZERO);
        for (second, is_named) in [(30, true), (50, false)] {
            slow.note(&both, |_| false, Duration::from_secs(second));
            assert_eq!(slow.0.contains_key(&both[0]), is_named, "{second}");
        }
    }
}
