//! What the last heartbeat of each process said about its health.
//!
//! Every process sends heartbeats to all voters, so each replica knows all faults without storing or replicating anything.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_maintenance::pace::millis;
use cairn_model::{NodeId, limits};
use cairn_wire::metadata::{Health, NodeHealth};
use cairn_world::{Clock, FaultKind, HealthBoard, lock};

/// The faults of a process that is silent for this long are no longer known.
const SILENT: Duration = Duration::from_millis(limits::NODE_SILENT_MS);

/// The health of this process and of the others.
#[derive(Debug, Default)]
pub(crate) struct HealthReports {
    own: Option<(NodeId, Arc<HealthBoard>)>,
    others: Mutex<BTreeMap<NodeId, (Duration, Health)>>,
}

impl HealthReports {
    /// Creates the list of the process `node`.
    pub(crate) fn new(node: NodeId, board: Arc<HealthBoard>) -> Self {
        Self {
            own: Some((node, board)),
            others: Mutex::default(),
        }
    }

    /// Notes a heartbeat at `now` of the monotonic clock.
    pub(crate) fn note(&self, node: NodeId, health: Health, now: Duration) {
        let mut others = lock(&self.others);
        if !others.contains_key(&node) {
            others.retain(|_, (at, _)| now.saturating_sub(*at) <= SILENT);
        }
        others.insert(node, (now, health));
    }

    pub(crate) fn own_board(&self) -> Option<&HealthBoard> {
        self.own.as_ref().map(|(_, board)| board.as_ref())
    }

    /// Whether this process has a fault.
    pub(crate) fn has_own_fault(&self, now: Duration) -> bool {
        let own = self.own.as_ref();
        own.is_some_and(|(_, board)| !board.recent_faults(now).is_empty())
    }

    /// The health of all processes that are heard, beginning with this one. Once the list has its limit of faults, each
    /// further process keeps only its first.
    pub(crate) fn list(&self, clock: &dyn Clock) -> Vec<NodeHealth> {
        let mut list = Vec::new();
        if let Some((node, board)) = &self.own {
            list.push(NodeHealth {
                node: node.0,
                silent_ms: 0,
                health: Some(cairn_rpc::health::describe(board, clock)),
            });
        }
        let (now, mut room) = (clock.monotonic(), limits::FAULTS_PER_STATUS_MAX);
        for (node, (at, health)) in lock(&self.others).iter() {
            let silent = now.saturating_sub(*at);
            if silent <= SILENT {
                let mut health = health.clone();
                health.faults.truncate(room.max(1));
                room = room.saturating_sub(health.faults.len());
                list.push(NodeHealth {
                    node: node.0,
                    silent_ms: millis(silent),
                    health: Some(health),
                });
            }
        }
        list
    }

    /// The addresses of the members that are reported as slow, each with the number of processes that report it.
    pub(crate) fn slow_members(&self, clock: &dyn Clock) -> BTreeMap<String, usize> {
        let reports = self
            .list(clock)
            .into_iter()
            .filter_map(|process| process.health);
        let mut slow = BTreeMap::new();
        for fault in reports.flat_map(|health| health.faults) {
            if fault.kind == FaultKind::SlowPeer.name() {
                *slow.entry(fault.part).or_default() += 1;
            }
        }
        slow
    }
}

#[cfg(test)]
mod tests {
    use cairn_wire::metadata::Fault;
    use cairn_world::sim::SimClock;

    use super::*;

    fn with_faults(number: usize) -> Health {
        Health {
            faults: vec![Fault::default(); number],
            ..Health::default()
        }
    }

    fn faults(reports: &HealthReports, clock: &SimClock) -> Vec<usize> {
        let list = reports.list(clock).into_iter();
        list.map(|node| node.health.unwrap().faults.len()).collect()
    }

    #[test]
    fn the_last_heartbeat_counts_until_its_process_is_silent() {
        let clock = SimClock::new();
        let reports = HealthReports::new(NodeId(1), Arc::default());
        reports.note(NodeId(2), with_faults(2), clock.monotonic());
        assert_eq!(faults(&reports, &clock), [0, 2]);
        reports.note(NodeId(2), with_faults(1), clock.monotonic());
        assert_eq!(faults(&reports, &clock), [0, 1]);
        clock.advance(2 * SILENT);
        assert_eq!(faults(&reports, &clock), [0]);
    }

    #[test]
    fn a_long_list_still_names_every_faulty_process() {
        let (clock, reports) = (SimClock::new(), HealthReports::default());
        for node in 0..100 {
            reports.note(NodeId(node), with_faults(16), clock.monotonic());
        }
        let faults = faults(&reports, &clock);
        assert!(faults.iter().all(|number| *number > 0));
        assert!(faults.iter().sum::<usize>() <= limits::FAULTS_PER_STATUS_MAX + 100);
    }
}
