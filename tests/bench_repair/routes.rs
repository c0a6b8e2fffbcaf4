//! The routes to the disks of the benchmark. They count the shards that are rebuilt.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_model::DiskId;
use cairn_rpc::{DiskRoute, Rebuild, Rebuilt, ShardError, ShardRebuild, ShardRoutes, ShardService};
use cairn_storage_node::{Rebuilder, StorageNode};
use cairn_world::{Clock, lock};

/// What the storage nodes have rebuilt.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RepairTally {
    pub(crate) first_order_at: Option<Duration>,
    pub(crate) last_written_at: Duration,
    pub(crate) shards: usize,
    pub(crate) bytes: u64,
    pub(crate) failed: usize,
}

impl RepairTally {
    fn seconds(&self) -> f64 {
        let began = self.first_order_at.unwrap_or_default();
        self.last_written_at.saturating_sub(began).as_secs_f64()
    }

    pub(crate) fn shards_per_second(&self) -> f64 {
        self.shards as f64 / self.seconds()
    }

    pub(crate) fn bytes_per_second(&self) -> f64 {
        self.bytes as f64 / self.seconds()
    }
}

/// Routes to the disks that work.
#[derive(Clone, Debug, Default)]
pub(crate) struct Routes {
    working: Arc<Mutex<BTreeMap<DiskId, DiskRoute>>>,
    tally: Arc<Mutex<RepairTally>>,
}

impl Routes {
    pub(crate) fn add(&self, disk: DiskId, node: &Arc<StorageNode>, clock: &Arc<dyn Clock>) {
        let rebuilder = Rebuilder::new(Arc::clone(node), Arc::new(self.clone()), Arc::clone(clock));
        let counted = CountedRebuilder {
            rebuilder,
            clock: Arc::clone(clock),
            tally: Arc::clone(&self.tally),
        };
        let route = DiskRoute {
            shards: Arc::clone(node) as _,
            inventory: Arc::clone(node) as _,
            release: Some(Arc::clone(node) as _),
            rebuild: Some(Arc::new(counted)),
        };
        lock(&self.working).insert(disk, route);
    }

    pub(crate) fn remove(&self, disk: DiskId) {
        lock(&self.working).remove(&disk);
    }

    pub(crate) fn tally(&self) -> RepairTally {
        *lock(&self.tally)
    }
}

impl ShardRoutes for Routes {
    fn shards(&self, disk: DiskId) -> Option<Arc<dyn ShardService>> {
        self.route(disk).map(|route| route.shards)
    }

    fn route(&self, disk: DiskId) -> Option<DiskRoute> {
        lock(&self.working).get(&disk).cloned()
    }

    fn disks(&self) -> Vec<DiskId> {
        lock(&self.working).keys().copied().collect()
    }

    fn is_reachable(&self, disk: DiskId) -> bool {
        lock(&self.working).contains_key(&disk)
    }

    fn is_back_since(&self, _: DiskId, _: Duration) -> bool {
        false
    }
}

#[derive(Debug)]
struct CountedRebuilder {
    rebuilder: Rebuilder,
    clock: Arc<dyn Clock>,
    tally: Arc<Mutex<RepairTally>>,
}

#[boxed]
impl ShardRebuild for CountedRebuilder {
    async fn rebuild(&self, order: Rebuild) -> Result<Rebuilt, ShardError> {
        let bytes = order.coding.shard_len(order.chunk_len);
        let now = self.clock.monotonic();
        lock(&self.tally).first_order_at.get_or_insert(now);
        let outcome = self.rebuilder.rebuild(order).await;
        let mut tally = lock(&self.tally);
        match outcome {
            Ok(Rebuilt::Written) => {
                tally.last_written_at = self.clock.monotonic();
                tally.shards += 1;
                tally.bytes += bytes;
            }
            Ok(Rebuilt::Found) => {}
            Err(_) => tally.failed += 1,
        }
        outcome
    }
}
