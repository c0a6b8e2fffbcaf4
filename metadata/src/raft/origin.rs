//! The store that a snapshot comes from, for a restore on a disk that has no identity.

use super::rows;
use crate::snapshot::read_head;

/// The ids that a snapshot records about its store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotOrigin {
    /// The id of the cluster.
    pub cluster: [u8; 16],
    /// The ids of the voters. A single server is its own only voter.
    pub voters: Vec<u64>,
}

impl SnapshotOrigin {
    /// Reads the origin from the first bytes of a snapshot. Returns `None` if they are too few, or damaged.
    #[must_use]
    pub fn read(head: &[u8]) -> Option<Self> {
        let (cluster, meta) = read_head(head)?;
        let voters = rows::membership(&meta.membership)
            .ok()?
            .voter_ids()
            .collect();
        Some(Self { cluster, voters })
    }
}
