//! Removes disks and nodes from the cluster.

use bytes::Bytes;
use cairn_api::cluster::{Cluster, DiskDeparture};
use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_model::{DiskId, limits};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;

use super::info::{has_role, is_ready, is_silent, partitions_on, report_of};
use super::{ClusterError, Obstacle};
use crate::ClusterControl;

/// How a node is declared lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoseNode {
    /// Whether the node is given up although some data cannot be read now.
    pub force: bool,
}

impl ClusterControl<'_> {
    /// Lets a disk leave the cluster. Its partitions move to other disks.
    ///
    /// # Errors
    /// An [`Obstacle`], `ServiceUnavailable`.
    #[boxed]
    pub async fn leave_disk(
        &self,
        disk: DiskId,
        leave: DiskDeparture,
    ) -> Result<Cluster, ClusterError> {
        if leave.lost && !leave.force {
            let status = self.read_status().await?;
            let works = report_of(&disk.0, &status).and_then(|(node, disk)| is_ready(node, disk));
            if works == Some(true) {
                return Err(Obstacle::DiskWorks.into());
            }
        }
        self.mark_disk(disk, leave.lost, false).await
    }

    /// Cancels the departure of a disk.
    ///
    /// # Errors
    /// An [`Obstacle`], `ServiceUnavailable`.
    #[boxed]
    pub async fn keep_disk(&self, disk: DiskId) -> Result<Cluster, ClusterError> {
        self.mark_disk(disk, false, true).await
    }

    async fn mark_disk(
        &self,
        disk: DiskId,
        lost: bool,
        stay: bool,
    ) -> Result<Cluster, ClusterError> {
        let disk = wire::LeavingDisk {
            disk: Bytes::copy_from_slice(&disk.0),
            lost,
        };
        let command = Command::MarkDisk(wire::MarkDisk {
            disk: Some(disk),
            stay,
        });
        if self.is_refused_as_in_use(command).await? {
            return Err(Obstacle::DiskIsLost.into());
        }
        Ok(self.cluster_info().await?.describe())
    }

    /// Removes a disk that is leaving and that the cluster does not need any more.
    ///
    /// # Errors
    /// An [`Obstacle`], `ServiceUnavailable`.
    #[boxed]
    pub async fn remove_disk(&self, disk: DiskId) -> Result<Cluster, ClusterError> {
        let command = Command::RemoveDisk(wire::RemoveDisk {
            disk: Bytes::copy_from_slice(&disk.0),
        });
        if self.is_refused_as_in_use(command).await? {
            let cluster = self.read_cluster().await?;
            return Err(use_of_disk(disk, &cluster).into());
        }
        Ok(self.cluster_info().await?.describe())
    }

    /// Removes a node that has no disks.
    ///
    /// # Errors
    /// An [`Obstacle`], `ServiceUnavailable`.
    #[boxed]
    pub async fn remove_node(&self, node: u64) -> Result<Cluster, ClusterError> {
        let cluster = self.read_cluster().await?;
        if is_last_with_metadata(&cluster, node) {
            return Err(Obstacle::LastWithMetadata.into());
        }
        let command = Command::RemoveNode(wire::RemoveNode { node });
        if self.is_refused_as_in_use(command).await? {
            return Err(use_of_node(node, &cluster, &self.read_status().await?).into());
        }
        Ok(self.cluster_info().await?.describe())
    }

    /// Declares a node that does not run and all its disks lost. It loses its vote now, and is removed with its last disk.
    ///
    /// # Errors
    /// An [`Obstacle`], `ServiceUnavailable`.
    #[boxed]
    pub async fn lose_node(&self, node: u64, lose: LoseNode) -> Result<Cluster, ClusterError> {
        let cluster = self.read_cluster().await?;
        let repair = (!lose.force).then_some(self.read_repair().await?);
        let status = self.read_status().await?;
        check_loss(node, &cluster, &status, repair.as_ref())?;
        if self
            .is_refused_as_in_use(Command::LoseNode(wire::LoseNode { node }))
            .await?
        {
            return Err(Obstacle::LastWithMetadata.into());
        }
        Ok(self.cluster_info().await?.describe())
    }

    /// Sends a command. Returns whether it was refused because the disk or the node is in use. The metadata does not
    /// say by what.
    async fn is_refused_as_in_use(&self, command: Command) -> Result<bool, ClusterError> {
        let session = self.enter().await?;
        match session.propose(command).await {
            Ok(_) => Ok(false),
            Err(CommitError::Refused {
                refusal: Refusal::InUse,
                ..
            }) => Ok(true),
            Err(error) => Err(error.into()),
        }
    }
}

/// Returns what keeps a disk from being removed.
fn use_of_disk(disk: DiskId, cluster: &wire::ClusterAnswer) -> Obstacle {
    if !cluster
        .leaving
        .iter()
        .any(|leaving| leaving.disk == disk.0.as_slice())
    {
        return Obstacle::DiskIsNotLeaving;
    }
    match partitions_on(&disk.0, cluster) {
        0 => Obstacle::DiskHasShards,
        partitions => Obstacle::DiskHasPartitions(partitions),
    }
}

/// Returns what keeps a node from being removed.
fn use_of_node(node: u64, cluster: &wire::ClusterAnswer, status: &wire::StatusAnswer) -> Obstacle {
    let all = cluster
        .disks
        .iter()
        .filter(|disk| disk.node == node)
        .count();
    let row = cluster.nodes.iter().find(|row| row.node == node);
    if row.is_some_and(is_lost) {
        Obstacle::NodeIsLost(all)
    } else if !has_usable_disks(node, cluster) {
        Obstacle::NodeHasLostDisks(all)
    } else if row.is_some_and(|row| is_silent(row, status)) {
        Obstacle::SilentNodeHasDisks { node, disks: all }
    } else {
        Obstacle::NodeHasDisks(all)
    }
}

/// Checks that a node may be declared lost. Without `repair`, unreadable data is no obstacle.
fn check_loss(
    node: u64,
    cluster: &wire::ClusterAnswer,
    status: &wire::StatusAnswer,
    repair: Option<&wire::RepairAnswer>,
) -> Result<(), Obstacle> {
    let row = cluster.nodes.iter().find(|row| row.node == node);
    let row = row.ok_or(Obstacle::NoSuchNode)?;
    if is_lost(row) {
        return Ok(());
    }
    let is_heard =
        |build: &wire::NodeBuild| build.node == node && build.silent_ms <= limits::NODE_SILENT_MS;
    // A replica that has just started lists no node as silent.
    let has_disks = cluster.disks.iter().any(|disk| disk.node == node);
    if status.builds.iter().any(is_heard) || has_disks && !is_silent(row, status) {
        return Err(Obstacle::NodeRuns);
    }
    let is_unreadable = |repair: &wire::RepairAnswer| {
        let mut data = repair.protection.iter();
        data.any(|data| data.spare < 0 && !data.is_lost)
            || repair.counting && repair.least_spare.is_some_and(i32::is_negative)
    };
    if has_usable_disks(node, cluster) && repair.is_some_and(is_unreadable) {
        return Err(Obstacle::DataMayNeedNode(node));
    }
    Ok(())
}

fn is_lost(row: &wire::Node) -> bool {
    row.roles == wire::Role::None as u32
}

/// Returns whether a node has disks that are not lost.
fn has_usable_disks(node: u64, cluster: &wire::ClusterAnswer) -> bool {
    let is_lost = |disk: &Bytes| (cluster.leaving.iter()).any(|one| one.lost && one.disk == disk);
    let mut disks = cluster.disks.iter();
    disks.any(|disk| disk.node == node && !is_lost(&disk.disk))
}

/// Returns whether a node has the metadata and no other node does.
fn is_last_with_metadata(cluster: &wire::ClusterAnswer, node: u64) -> bool {
    let has_metadata = |row: &&wire::Node| has_role(row, wire::Role::Metadata);
    let mut nodes = cluster.nodes.iter().filter(has_metadata);
    nodes.clone().any(|row| row.node == node) && nodes.all(|row| row.node == node)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_node_with_metadata_stays() {
        let node = |node, roles| wire::Node {
            node,
            roles,
            ..Default::default()
        };
        let mut cluster = wire::ClusterAnswer {
            nodes: vec![node(0x5e, 6)],
            ..Default::default()
        };
        assert!(is_last_with_metadata(&cluster, 0x5e));
        assert!(!is_last_with_metadata(&cluster, 0x5f));
        cluster.nodes.push(node(0x5f, 2));
        assert!(
            is_last_with_metadata(&cluster, 0x5e),
            "the other has disks only"
        );
        cluster.nodes.push(node(0x60, 6));
        assert!(!is_last_with_metadata(&cluster, 0x5e));
    }

    /// Four nodes with a disk each, of which the first has been silent for `silent_ms`.
    fn store(silent_ms: u64) -> (wire::ClusterAnswer, wire::StatusAnswer) {
        let (cluster, mut status) = crate::survival::tests::store("node", &["a", "b", "c", "d"]);
        if let Some(first) = status.nodes.first_mut() {
            first.silent_ms = silent_ms;
        }
        (cluster, status)
    }

    #[test]
    fn a_node_is_lost_only_if_it_is_silent_and_no_data_waits_for_it() {
        let (cluster, mut status) = store(60_000);
        let data = |spare, is_lost| wire::RepairAnswer {
            protection: vec![wire::Protection {
                spare,
                is_lost,
                ..Default::default()
            }],
            ..Default::default()
        };
        let check = |node, repair: Option<_>| check_loss(node, &cluster, &status, repair.as_ref());
        assert_eq!(check(1, Some(data(0, false))), Ok(()));
        assert_eq!(check(1, Some(data(-1, true))), Ok(()));
        assert_eq!(
            check(1, Some(data(-1, false))),
            Err(Obstacle::DataMayNeedNode(1))
        );
        assert_eq!(check(2, None), Err(Obstacle::NodeRuns));
        assert_eq!(check(9, None), Err(Obstacle::NoSuchNode));
        status.nodes.remove(0);
        assert_eq!(
            check_loss(1, &cluster, &status, None),
            Err(Obstacle::NodeRuns)
        );
    }

    #[test]
    fn the_advice_for_a_node_with_disks_fits_its_state() {
        let (cluster, status) = store(0);
        assert_eq!(use_of_node(1, &cluster, &status), Obstacle::NodeHasDisks(1));
        let (mut cluster, status) = store(60_000);
        let silent = Obstacle::SilentNodeHasDisks { node: 1, disks: 1 };
        assert_eq!(use_of_node(1, &cluster, &status), silent);
        cluster.leaving.push(wire::LeavingDisk {
            disk: cluster.disks[0].disk.clone(),
            lost: true,
        });
        assert_eq!(
            use_of_node(1, &cluster, &status),
            Obstacle::NodeHasLostDisks(1)
        );
        cluster.nodes[0].roles = 0;
        assert_eq!(use_of_node(1, &cluster, &status), Obstacle::NodeIsLost(1));
    }

    #[test]
    fn a_disk_that_cannot_be_removed_says_by_what_it_is_used() {
        let disk = DiskId([1; 16]);
        let id = Bytes::copy_from_slice(&disk.0);
        let mut cluster = wire::ClusterAnswer {
            partitions: vec![wire::PartitionRow {
                pool: 0,
                epoch: 1,
                current: vec![id.clone()],
                next: vec![],
            }],
            ..Default::default()
        };
        assert_eq!(use_of_disk(disk, &cluster), Obstacle::DiskIsNotLeaving);
        cluster.leaving.push(wire::LeavingDisk {
            disk: id,
            lost: false,
        });
        assert_eq!(use_of_disk(disk, &cluster), Obstacle::DiskHasPartitions(1));
        cluster.partitions.clear();
        assert_eq!(use_of_disk(disk, &cluster), Obstacle::DiskHasShards);
    }
}
