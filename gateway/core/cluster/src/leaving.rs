//! Removes disks and nodes from the cluster.

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_model::DiskId;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;

use super::info::{is_ready, partitions_on, report_of};
use super::{ClusterError, ClusterInfo, Obstacle};
use crate::ClusterControl;

/// How a disk leaves the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaveDisk {
    /// Whether the disk never comes back. Nothing is read from it any more.
    pub is_lost: bool,
    /// Whether the disk is given up although its node reports that it works.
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
        leave: LeaveDisk,
    ) -> Result<ClusterInfo, ClusterError> {
        if leave.is_lost && !leave.force {
            let status = self.read_status().await?;
            let works = report_of(&disk.0, &status).and_then(|(node, disk)| is_ready(node, disk));
            if works == Some(true) {
                return Err(Obstacle::DiskWorks.into());
            }
        }
        self.mark_disk(disk, leave.is_lost, false).await
    }

    /// Cancels the departure of a disk.
    ///
    /// # Errors
    /// An [`Obstacle`], `ServiceUnavailable`.
    #[boxed]
    pub async fn keep_disk(&self, disk: DiskId) -> Result<ClusterInfo, ClusterError> {
        self.mark_disk(disk, false, true).await
    }

    async fn mark_disk(
        &self,
        disk: DiskId,
        lost: bool,
        stay: bool,
    ) -> Result<ClusterInfo, ClusterError> {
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
        Ok(self.cluster_info().await?)
    }

    /// Removes a disk that is leaving and that the cluster does not need any more.
    ///
    /// # Errors
    /// An [`Obstacle`], `ServiceUnavailable`.
    #[boxed]
    pub async fn remove_disk(&self, disk: DiskId) -> Result<ClusterInfo, ClusterError> {
        let command = Command::RemoveDisk(wire::RemoveDisk {
            disk: Bytes::copy_from_slice(&disk.0),
        });
        if self.is_refused_as_in_use(command).await? {
            let cluster = self.read_cluster().await?;
            return Err(use_of_disk(disk, &cluster).into());
        }
        Ok(self.cluster_info().await?)
    }

    /// Removes a node that has no disks.
    ///
    /// # Errors
    /// An [`Obstacle`], `ServiceUnavailable`.
    #[boxed]
    pub async fn remove_node(&self, node: u64) -> Result<ClusterInfo, ClusterError> {
        let cluster = self.read_cluster().await?;
        if is_last_with_metadata(&cluster, node) {
            return Err(Obstacle::LastWithMetadata.into());
        }
        let command = Command::RemoveNode(wire::RemoveNode { node });
        if self.is_refused_as_in_use(command).await? {
            let disks = cluster.disks.iter().filter(|disk| disk.node == node);
            return Err(Obstacle::NodeHasDisks(disks.count()).into());
        }
        Ok(self.cluster_info().await?)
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

/// Returns whether a node has the metadata and no other node does.
fn is_last_with_metadata(cluster: &wire::ClusterAnswer, node: u64) -> bool {
    let has_metadata = |row: &&wire::Node| row.roles & wire::Role::Metadata as u32 != 0;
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
