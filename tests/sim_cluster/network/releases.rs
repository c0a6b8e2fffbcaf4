//! Releases over the simulated network. The network keeps copies of them, and delivers these at any later time: after the
//! slot has returned, under another leader, or after a restore.

use std::sync::Arc;
use std::time::Duration;

use cairn_membership::timeouts;
use cairn_model::DiskId;
use cairn_rpc::{
    DiskRoute, Distance, ReleasedShard, ShardError, ShardFound, ShardRelease as _, ShardRoutes,
    ShardService,
};
use cairn_storage_node::StorageNode;
use futures_util::future::join_all;

use super::Network;
use super::shards::RemoteShards;
use crate::process::Process;

/// Number of releases that the network keeps.
const KEPT_MAX: usize = 48;
/// Id of the sender of repeated releases. It never dies, and its lines are never cut.
const REPEATER: u64 = 9_998;

/// A call that deletes the shards of moved slots.
#[derive(Clone, Debug)]
pub(super) struct ReleaseCall {
    pub(super) to: u64,
    pub(super) disk: DiskId,
    pub(super) generation: u16,
    pub(super) shards: Vec<ReleasedShard>,
}

impl ReleaseCall {
    /// Sends the call for the first time.
    pub(super) async fn send(self, line: &RemoteShards) -> Result<(), ShardError> {
        if line.network.keep_release(self.clone()) {
            tokio::time::sleep(timeouts::SHARD).await;
            line.process.running().await;
            return Err(ShardError::Unavailable("no answer".to_owned()));
        }
        self.deliver(line).await
    }

    async fn deliver(self, line: &RemoteShards) -> Result<(), ShardError> {
        let network = line.network.clone();
        let work = async move |storage: Arc<StorageNode>| self.execute(&network, &storage).await;
        line.there(work).await
    }

    async fn execute(self, network: &Network, storage: &StorageNode) -> Result<(), ShardError> {
        let named: Vec<ShardFound> = self.shards.iter().map(|one| one.shard).collect();
        let before = storage.find(self.disk, named.clone()).await;
        let outcome = (storage.release(self.disk, self.generation, self.shards)).await;
        if let (Ok(mut deleted), Ok(left)) = (before, storage.find(self.disk, named).await) {
            if outcome.is_ok() {
                network.truth().note_passed_over(self.disk, &left);
            }
            deleted.retain(|shard| !left.contains(shard));
            if !deleted.is_empty() {
                (network.truth()).check_release(&network.running(), self.disk, &deleted);
            }
        }
        outcome
    }
}

impl Network {
    /// While this is set, releases arrive only when they are [repeated](Self::repeat_releases).
    pub(crate) fn hold_releases(&self, is_held: bool) {
        self.lines().holds_releases = is_held;
    }

    /// Keeps a copy of a release. Returns whether releases are held back.
    fn keep_release(&self, call: ReleaseCall) -> bool {
        let mut lines = self.lines();
        if lines.releases.len() >= KEPT_MAX {
            let dropped = lines.random.below(KEPT_MAX as u64) as usize;
            lines.releases.swap_remove(dropped);
        }
        lines.releases.push(call);
        lines.holds_releases
    }

    /// Delivers the releases again that the network has kept, and waits until they are executed or lost.
    pub(crate) async fn repeat_releases(&self) {
        let calls = self.lines().releases.clone();
        self.lines().counts.repeated_releases += calls.len() as u64;
        let repeat = |call: ReleaseCall| async move {
            let line = RemoteShards {
                network: self.clone(),
                process: Process::new(REPEATER),
                to: call.to,
            };
            // Most of them are refused.
            let _ = call.deliver(&line).await;
        };
        join_all(calls.into_iter().map(repeat)).await;
    }
}

/// The routes of a leader, which sends releases over the network also to its own disks, so that all of them are checked.
#[derive(Debug)]
pub(crate) struct LeaderRoutes {
    pub(crate) routes: Arc<dyn ShardRoutes>,
    pub(crate) own_disks: Vec<DiskId>,
    pub(crate) own_line: Arc<RemoteShards>,
}

impl ShardRoutes for LeaderRoutes {
    fn shards(&self, disk: DiskId) -> Option<Arc<dyn ShardService>> {
        self.routes.shards(disk)
    }

    fn route(&self, disk: DiskId) -> Option<DiskRoute> {
        let mut route = self.routes.route(disk)?;
        if self.own_disks.contains(&disk) {
            route.release = Some(Arc::clone(&self.own_line) as _);
        }
        Some(route)
    }

    fn disks(&self) -> Vec<DiskId> {
        self.routes.disks()
    }

    fn is_reachable(&self, disk: DiskId) -> bool {
        self.routes.is_reachable(disk)
    }

    fn is_back_since(&self, disk: DiskId, moment: Duration) -> bool {
        self.routes.is_back_since(disk, moment)
    }

    fn distance(&self, disk: DiskId) -> Distance {
        self.routes.distance(disk)
    }
}
