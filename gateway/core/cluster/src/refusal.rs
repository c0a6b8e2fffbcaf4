//! Says why the cluster cannot be changed now, and what its operator can do.

use cairn_data::metadata::CommitError;
use cairn_objects::S3Error;
use cairn_wire::metadata::Refusal;

use crate::error;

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
        "The disk works: its node calls it ready. A lost disk can never be used again. \
        Run `cairn admin disk leave` to empty the disk, or `cairn admin disk lost --force` to give it up."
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
        Lost data can stop the move: `cairn admin lost` lists the objects to upload again or to delete."
    )]
    DiskHasPartitions(usize),
    /// The disk has shards that other disks lack.
    #[error(
        "The disk still has data that is being copied to other disks. Try again in a few minutes."
    )]
    DiskHasShards,
    /// The node still has this number of disks.
    #[error(
        "The node still has {0} of the cluster's disks. First remove each of them with `cairn admin disk leave` and \
        `cairn admin disk remove`, or with `cairn admin disk lost` if the node does not work any more. \
        A lost disk goes away once its shards are rebuilt, which `cairn admin repair` shows. \
        Lost data can stop that: `cairn admin lost` lists the objects to upload again or to delete."
    )]
    NodeHasDisks(usize),
    /// The node has no disks that a maintenance could concern.
    #[error(
        "The node has no disks, so it needs no maintenance: nothing is rebuilt while it is away."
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
            return Self::Other(error::of_commit(error));
        };
        match refusal {
            Refusal::NoSuchDisk => Self::NotNow(Obstacle::NoSuchDisk),
            Refusal::NoSuchNode => Self::NotNow(Obstacle::NoSuchNode),
            Refusal::DeletionFrozen => Self::NotNow(Obstacle::DeletionFrozen),
            _ => Self::Other(error::of_commit(error)),
        }
    }
}
