//! Faults that make slots leave a disk and return to it, and releases arrive late.

use std::time::Duration;

use cairn_model::DiskId;

use super::{Faults, Undo};
use crate::cluster::{Cluster, NODES};

const SECOND: Duration = Duration::from_secs(1);
/// After this time without faults, every command has arrived that an operator has sent during a storm.
const ARRIVED: Duration = Duration::from_secs(15);

impl Faults {
    /// Marks a disk as leaving, and takes the mark back later.
    pub(super) async fn disk_returns(&mut self, cluster: &Cluster) -> bool {
        let staying = cluster.machines.len() - self.emptying.len();
        let mut ids = Self::running(cluster);
        ids.retain(|id| self.emptying.iter().all(|(going, _)| going != id));
        let node = self.pick(&ids).and_then(|id| cluster.nodes.get(&id));
        let Some(node) = node.filter(|_| staying as u64 > NODES) else {
            return false;
        };
        self.returning.insert(node.disk);
        cluster.request_emptying(node.disk).await;
        self.later(cluster, 50 * SECOND, Undo::Stay(node.disk));
        true
    }

    /// Takes back the marks whose cancellation was lost, or was not due before the end of the storm.
    pub(super) async fn keep_returning_disks(&mut self, cluster: &Cluster) -> Result<(), String> {
        let mut returning = std::mem::take(&mut self.returning);
        let going = self.leaving.iter().chain(&self.emptying);
        let going: Vec<DiskId> = going.map(|(_, disk)| *disk).collect();
        returning.retain(|disk| !going.contains(disk));
        if !returning.is_empty() {
            tokio::time::sleep(ARRIVED).await;
        }
        for disk in returning {
            cluster.keep_disk(disk).await?;
        }
        Ok(())
    }

    /// Ends a node for so long that its disk may be emptied. No other one may be down, because nothing is emptied then.
    pub(super) fn node_absent(&mut self, cluster: &mut Cluster) -> bool {
        let id = self.pick(&Self::running(cluster));
        let Some(id) = id.filter(|_| self.down.is_empty()) else {
            return false;
        };
        let how = self.how();
        cluster.crash(id, how);
        self.down.insert(id);
        self.later(cluster, 80 * SECOND, Undo::Start(id));
        true
    }

    /// Delivers earlier releases again, and holds the next ones back.
    pub(super) fn late_releases(&mut self, cluster: &Cluster) -> bool {
        Self::repeat_releases(cluster);
        cluster.network.hold_releases(true);
        self.later(cluster, 30 * SECOND, Undo::Releases);
        true
    }

    pub(super) fn repeat_releases(cluster: &Cluster) {
        let network = cluster.network.clone();
        tokio::spawn(async move { network.repeat_releases().await });
    }
}
