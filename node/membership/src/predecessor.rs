//! Removes the node that a machine was before its disks were emptied.
//!
//! An emptied machine joins as a new node at its old address, and the leader rebuilds the shards of the old node. The old
//! disks may only be unmounted, so the old node is declared lost last, when no data depends on it any more.

use std::time::Duration;

use cairn_cluster::{ClusterControl, ClusterError, LoseNode};
use cairn_model::NodeId;
use cairn_wire::metadata::{AwayDisk, Disk, Remedy, RepairAnswer};

use super::Peers;

const LOOK_EVERY: Duration = Duration::from_secs(3);

/// Retires the other nodes that are registered at the address of this node, for as long as the future is polled.
pub async fn retire(peers: &Peers, control: ClusterControl<'_>) {
    loop {
        peers.clock.next_round(LOOK_EVERY).await;
        let Some(own) = peers.members.own_row() else {
            continue;
        };
        for (node, address) in peers.members.addresses() {
            if address == own.address
                && let Err(error) = retire_if_rebuilt(node, control).await
            {
                tracing::debug!(
                    ?error,
                    "the former node of this machine cannot be removed yet"
                );
            }
        }
    }
}

async fn retire_if_rebuilt(node: NodeId, control: ClusterControl<'_>) -> Result<(), ClusterError> {
    let disks = control.read_cluster().await?.disks;
    let repair = control.read_repair().await?;
    if is_rebuilt(node, &disks, &repair) {
        // Like the operator's command, this refuses a node that runs, or that unreadable data may need.
        control.lose_node(node.0, LoseNode { force: false }).await?;
        tracing::info!(
            node = %format_args!("{:016x}", node.0),
            "the former node of this machine is removed, because its data has been rebuilt"
        );
    }
    Ok(())
}

fn is_rebuilt(node: NodeId, disks: &[Disk], repair: &RepairAnswer) -> bool {
    let is_emptied = |disk: &Disk| {
        let says_so = |away: &AwayDisk| away.disk == disk.disk && away.remedy() == Remedy::Emptied;
        repair.away.iter().any(says_so)
    };
    disks
        .iter()
        .filter(|disk| disk.node == node.0)
        .all(is_emptied)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_stays_until_each_of_its_disks_is_rebuilt() {
        let disks = [(1, 7), (2, 7), (3, 8)].map(|(disk, node)| Disk {
            disk: vec![disk].into(),
            node,
            zone: String::new(),
        });
        let with = |remedies: &[Remedy]| {
            let away = disks.iter().zip(remedies).map(|(disk, remedy)| AwayDisk {
                disk: disk.disk.clone(),
                remedy: (*remedy).into(),
                ..AwayDisk::default()
            });
            let repair = RepairAnswer {
                away: away.collect(),
                ..RepairAnswer::default()
            };
            is_rebuilt(NodeId(7), &disks, &repair)
        };
        assert!(with(&[Remedy::Emptied, Remedy::Emptied]));
        assert!(!with(&[Remedy::Emptied, Remedy::Emptying]));
        assert!(!with(&[Remedy::Emptied]));
    }
}
