//! The clients for all disks of the cluster, in this process and in others.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_model::DiskId;

use crate::{OwnPort, ShardInventory, ShardRebuild, ShardRelease, ShardService};

/// The services of one disk.
#[derive(Clone, Debug)]
pub struct DiskRoute {
    /// Writes, reads and deletes shards.
    pub shards: Arc<dyn ShardService>,
    /// Lists the shards.
    pub inventory: Arc<dyn ShardInventory>,
    /// Rebuilds shards. `None` if the disk's node cannot do this.
    pub rebuild: Option<Arc<dyn ShardRebuild>>,
    /// Frees the room of moved slots. `None` if the disk's node cannot do this.
    pub release: Option<Arc<dyn ShardRelease>>,
}

/// How far a disk is from this process, from the nearest to the farthest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Distance {
    /// It belongs to this process, so its cells are neither encrypted nor sent.
    Process,
    /// It belongs to another process on the same machine.
    Machine,
    /// It is on another machine of the same zone.
    Zone,
    /// It is in another zone, or its place is unknown.
    Far,
}

/// Finds the node of a disk. The methods are called for every request and every placement, so they
/// must be fast. Their results change as nodes join, leave and fail.
pub trait ShardRoutes: Send + Sync + std::fmt::Debug {
    /// Returns the service for shards on a disk, or `None` if the disk's node is unknown.
    fn shards(&self, disk: DiskId) -> Option<Arc<dyn ShardService>>;

    /// Returns all services of a disk. `None` if the disk's node is unknown, or if this process
    /// only reads and writes shards.
    fn route(&self, disk: DiskId) -> Option<DiskRoute>;

    /// Returns all disks with a known node.
    fn disks(&self) -> Vec<DiskId>;

    /// Whether the disk's node has responded recently. This is only a hint; a wrong result must not
    /// cause data loss.
    fn is_reachable(&self, disk: DiskId) -> bool;

    /// Whether the disk's node was absent and has responded again after `moment` of the monotonic
    /// clock. Errors from before that time are then no longer relevant. It is always false for a
    /// disk of this process. This is only a hint.
    fn is_back_since(&self, disk: DiskId, moment: Duration) -> bool;

    /// Whether the disk's node responds to pings lastingly later than other nodes. This is only a hint.
    fn is_slow(&self, _disk: DiskId) -> bool {
        false
    }

    /// Judges whether the network port of this machine explains the failures of calls to the disk.
    fn own_port(&self, _disk: DiskId) -> OwnPort {
        OwnPort::Cleared
    }

    /// Records that a call to the disk has timed out, as evidence for [`ShardRoutes::own_port`].
    fn note_timeout(&self, _disk: DiskId) {}

    /// Returns how far the disk is. Readers prefer near disks. This is only a hint.
    fn distance(&self, _disk: DiskId) -> Distance {
        Distance::Far
    }
}

/// Static routes to disks that are always reachable, for single processes and tests.
impl ShardRoutes for BTreeMap<DiskId, DiskRoute> {
    fn shards(&self, disk: DiskId) -> Option<Arc<dyn ShardService>> {
        self.get(&disk).map(|route| Arc::clone(&route.shards))
    }

    fn route(&self, disk: DiskId) -> Option<DiskRoute> {
        self.get(&disk).cloned()
    }

    fn disks(&self) -> Vec<DiskId> {
        self.keys().copied().collect()
    }

    fn is_reachable(&self, disk: DiskId) -> bool {
        self.contains_key(&disk)
    }

    fn is_back_since(&self, _: DiskId, _: Duration) -> bool {
        false
    }
}

/// Static routes, for processes that only read and write shards.
impl ShardRoutes for BTreeMap<DiskId, Arc<dyn ShardService>> {
    fn shards(&self, disk: DiskId) -> Option<Arc<dyn ShardService>> {
        self.get(&disk).cloned()
    }

    fn route(&self, _disk: DiskId) -> Option<DiskRoute> {
        None
    }

    fn disks(&self) -> Vec<DiskId> {
        self.keys().copied().collect()
    }

    fn is_reachable(&self, disk: DiskId) -> bool {
        self.contains_key(&disk)
    }

    fn is_back_since(&self, _: DiskId, _: Duration) -> bool {
        false
    }
}
