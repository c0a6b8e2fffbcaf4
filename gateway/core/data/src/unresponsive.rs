//! Learns from the status which disks hang or are slow, so that no upload has to wait for one to find that out again.
//!
//! The node of such a disk probes it, and reports when it has recovered. The status is read only while an upload has
//! failed on a disk or a disk is known to be unresponsive, so a healthy store pays nothing.

use std::collections::BTreeSet;

use cairn_boxed::boxed;
use cairn_model::DiskId;
use cairn_wire::metadata as wire;
use cairn_world::{Fault, FaultSource, lock};

use crate::{DataPath, tuning};

impl DataPath {
    /// Keeps the list of unresponsive disks up to date for as long as the future is polled.
    #[boxed]
    pub async fn follow_unresponsive_disks(&self) {
        loop {
            self.clock.next_round(tuning::DISK_STATUS_EVERY).await;
            if !self.nodes.suspects_a_disk() {
                continue;
            }
            self.clock.note_activity();
            let query = wire::query::Query::GetStatus(wire::GetStatus {});
            let answer = self.metadata.ask_once(query, tuning::METADATA_PATIENCE);
            if let Some(wire::answer::Answer::Status(status)) = answer.await {
                self.nodes.set_unresponsive(unresponsive(&status));
            }
        }
    }
}

impl FaultSource for DataPath {
    fn faults(&self) -> Vec<Fault> {
        let Some(view) = self.views.cached() else {
            return Vec::new();
        };
        let slow = lock(&self.nodes.slow_machines);
        slow.nodes(self.clock.monotonic())
            .filter_map(|node| view.addresses().get(&node).cloned())
            .map(Fault::slow_peer)
            .collect()
    }
}

fn unresponsive(status: &wire::StatusAnswer) -> BTreeSet<DiskId> {
    let disks = status.nodes.iter().flat_map(|node| &node.disks);
    disks
        .filter(|disk| disk.condition() == wire::DiskCondition::Unresponsive)
        .filter_map(|disk| disk.disk.as_ref().try_into().ok().map(DiskId))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_disks_that_hang_or_are_slow_are_listed() {
        let disk = |name: u8, condition: wire::DiskCondition| wire::DiskStatus {
            disk: vec![name; 16].into(),
            condition: condition.into(),
            ..wire::DiskStatus::default()
        };
        let status = wire::StatusAnswer {
            nodes: vec![wire::NodeStatus {
                disks: vec![
                    disk(1, wire::DiskCondition::Normal),
                    disk(2, wire::DiskCondition::Unresponsive),
                    disk(3, wire::DiskCondition::Filled),
                ],
                ..wire::NodeStatus::default()
            }],
            ..wire::StatusAnswer::default()
        };
        assert_eq!(unresponsive(&status), BTreeSet::from([DiskId([2; 16])]));
    }
}
