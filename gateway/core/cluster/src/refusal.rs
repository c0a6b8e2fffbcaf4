//! Says why the cluster cannot be changed now, and what its operator can do.

use cairn_data::metadata::CommitError;
use cairn_objects::S3Error;
use cairn_wire::metadata::Refusal;

/// How to go on if unreadable data keeps a disk in the cluster.
const UNREADABLE: &str = "One unreadable chunk is enough to keep a disk: `cairn admin lost` lists the objects to upload again or to delete.";

/// Why a change of the cluster failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterError {
    /// The change is not possible now.
    NotNow(Obstacle),
    /// An error that is not specific to the cluster.
    Other(S3Error),
}

/// Why a disk or a node cannot be changed or removed now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    /// The cluster has no disk with this id.
    #[error("The cluster has no such disk. `cairn admin cluster` lists the disks.")]
    NoSuchDisk,
    /// The cluster has no node with this id.
    #[error("The cluster has no such node. `cairn admin cluster` lists the nodes.")]
    NoSuchNode,
    /// The disk is to be given up, but it works.
    #[error(
        "The disk works: its node reports it as ready. A lost disk can never be used again. \
        Run `cairn admin disk leave` to drain the disk, or `cairn admin disk lost --force` to declare it lost."
    )]
    DiskWorks,
    /// The disk was marked as lost before.
    #[error(
        "The disk was marked as lost, which cannot be undone, because it lacks all data written since then. \
        Wait until the cluster has removed it. Then add an empty directory as a new disk."
    )]
    DiskIsLost,
    /// The disk is not leaving.
    #[error(
        "The disk is in use. Run `cairn admin disk leave` and wait until the disk has 0 partitions, then remove it."
    )]
    DiskIsNotLeaving,
    /// The disk still has this number of partitions.
    #[error(
        "The disk still has {0} of the cluster's partitions, which are moving to other disks. \
        Remove the disk when `cairn admin cluster` shows 0 partitions for it. \
        {UNREADABLE}"
    )]
    DiskHasPartitions(usize),
    /// The disk has shards that other disks lack.
    #[error(
        "The disk still has data that is being copied to other disks. Try again in a few minutes."
    )]
    DiskHasShards,
    /// The node runs, and still has this number of disks.
    #[error(
        "The node still has {0} of the cluster's disks. Drain each of them with `cairn admin disk leave`, and remove it \
        with `cairn admin disk remove`. {UNREADABLE}"
    )]
    NodeHasDisks(usize),
    /// The node does not answer, and has disks that are not lost.
    #[error(
        "The node still has {disks} of the cluster's disks, and does not respond. Start it and drain its disks. If it is \
        permanently gone, run `cairn admin node lost {node:016x}`, which cannot be undone."
    )]
    SilentNodeHasDisks {
        /// The node.
        node: u64,
        /// The number of its disks.
        disks: usize,
    },
    /// The node still has this number of disks, which are all lost.
    #[error(
        "The node still has {0} of the cluster's disks. They are lost, and go away once their shards are rebuilt, which \
        `cairn admin repair` shows. Then repeat this command. {UNREADABLE}"
    )]
    NodeHasLostDisks(usize),
    /// The node is lost, and still has this number of disks.
    #[error(
        "The node is lost, and is removed by itself once the shards of its {0} remaining disks are rebuilt, which \
        `cairn admin repair` shows. {UNREADABLE}"
    )]
    NodeIsLost(usize),
    /// The node is to be declared lost, but it may run.
    #[error(
        "The node runs, or has not been unresponsive for ten seconds yet. A lost node and its disks can never be used again. \
        Drain a node that works with `cairn admin disk leave`. Otherwise stop it, and repeat this command."
    )]
    NodeRuns,
    /// The node is to be declared lost, while some data cannot be read.
    #[error(
        "Some data cannot be read now, as `cairn admin repair` shows, and may need the disks of this node. Try to bring \
        the node or its disks back. `cairn admin node lost {0:016x} --force` abandons that data permanently."
    )]
    DataMayNeedNode(u64),
    /// The node has no disks that a maintenance could concern.
    #[error(
        "The node has no disks, so it needs no maintenance: nothing is rebuilt while it is offline."
    )]
    NodeHasNoDisks,
    /// No other node has the metadata.
    #[error(
        "The node is the only one with the metadata of the cluster. Add another metadata node first."
    )]
    LastWithMetadata,
    /// Deletion is frozen after a restore.
    #[error(
        "Nothing can be removed yet, because the cluster was restored from a backup and is still checking its disks. \
        Remove the disk when `cairn admin cluster` no longer shows that deletion is frozen."
    )]
    DeletionFrozen,
}

impl From<Obstacle> for ClusterError {
    fn from(obstacle: Obstacle) -> Self {
        Self::NotNow(obstacle)
    }
}

impl From<S3Error> for ClusterError {
    fn from(error: S3Error) -> Self {
        Self::Other(error)
    }
}

impl From<CommitError> for ClusterError {
    fn from(error: CommitError) -> Self {
        let CommitError::Refused { refusal, .. } = &error else {
            return Self::Other(error.into());
        };
        match refusal {
            Refusal::NoSuchDisk => Self::NotNow(Obstacle::NoSuchDisk),
            Refusal::NoSuchNode => Self::NotNow(Obstacle::NoSuchNode),
            Refusal::DeletionFrozen => Self::NotNow(Obstacle::DeletionFrozen),
            _ => Self::Other(error.into()),
        }
    }
}
