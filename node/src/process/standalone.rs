//! A store whose metadata and disks are all in this process, so that its roles call each other directly.

use std::sync::Arc;
use std::time::Duration;

use cairn_dirs::data_dirs;
use cairn_dirs::world::World;
use cairn_gateway::{GatewayBuilder, Settings as S3Settings};
use cairn_host::Fatal;
use cairn_metadata::{Metadata, Planner};
use cairn_model::DiskId;
use cairn_rpc::{DiskRoute, MetadataService, ShardRoutes, ShardService};
use cairn_storage_node::{Rebuilder, StorageNode, counting, upkeep};
use cairn_world::Clock;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// How long a start or a stop waits for the counters of the disks.
const COUNTERS_WITHIN: Duration = Duration::from_secs(10);

/// The services of a server that is no member of a cluster.
pub(crate) struct Standalone {
    pub(crate) metadata: Arc<Metadata>,
    pub(crate) node: Arc<StorageNode>,
    pub(crate) clock: Arc<dyn Clock>,
}

impl Standalone {
    /// Compares the disks with the metadata, and advances their counters.
    pub(crate) async fn settle_counters(&self) {
        let (metadata, clock) = (self.metadata.as_ref(), self.clock.as_ref());
        counting::settle(&self.node, metadata, clock, COUNTERS_WITHIN).await;
    }

    fn routes(&self) -> Arc<dyn ShardRoutes> {
        Arc::new(OwnDisks {
            node: Arc::clone(&self.node),
            clock: Arc::clone(&self.clock),
        })
    }

    /// Runs the background work between disks and metadata for as long as the future is polled.
    pub(super) async fn keep(&self) {
        let upkeep = upkeep::keep(&self.node, self.metadata.as_ref(), self.clock.as_ref());
        let report = async {
            loop {
                let disks = upkeep::status(&self.node);
                self.metadata.note_status(self.node.id(), disks);
                self.node.until_report_is_due(self.clock.as_ref()).await;
            }
        };
        tokio::join!(upkeep, report);
    }

    /// Starts the background work of the metadata leader.
    pub(super) fn work(&self, stopped: &watch::Receiver<bool>) -> Vec<JoinHandle<()>> {
        let planner = Planner::new(Arc::clone(&self.metadata), self.routes());
        vec![tokio::spawn(planner.run(stopped.clone()))]
    }

    /// A gateway to the services of this process.
    pub(super) fn gateway(&self, settings: S3Settings, world: &World) -> GatewayBuilder {
        let (clock, entropy) = (Arc::clone(&world.clock), Arc::clone(&world.entropy));
        let metadata: Arc<dyn MetadataService> = Arc::clone(&self.metadata) as _;
        let mut builder = GatewayBuilder::new(settings, clock, entropy, metadata, self.routes());
        builder.health = Some((self.node.id(), Arc::clone(&world.health)));
        builder
    }

    /// Closes the services.
    pub(super) async fn close(&self) -> Result<(), Fatal> {
        self.settle_counters().await;
        data_dirs::close(Some(self.metadata.host()), Arc::clone(&self.node)).await
    }
}

/// Routes to the disks of this process, which has all disks of the store.
#[derive(Clone, Debug)]
pub(super) struct OwnDisks {
    pub(super) node: Arc<StorageNode>,
    pub(super) clock: Arc<dyn Clock>,
}

impl ShardRoutes for OwnDisks {
    fn shards(&self, disk: DiskId) -> Option<Arc<dyn ShardService>> {
        self.is_reachable(disk).then(|| Arc::clone(&self.node) as _)
    }

    fn route(&self, disk: DiskId) -> Option<DiskRoute> {
        let node = || Arc::clone(&self.node);
        let rebuild = Rebuilder::new(node(), Arc::new(self.clone()), Arc::clone(&self.clock));
        self.is_reachable(disk).then(|| DiskRoute {
            shards: node(),
            inventory: node(),
            release: Some(node()),
            rebuild: Some(Arc::new(rebuild)),
        })
    }

    fn disks(&self) -> Vec<DiskId> {
        self.node.disk_ids()
    }

    fn is_reachable(&self, disk: DiskId) -> bool {
        self.node.has(disk)
    }

    fn is_back_since(&self, _: DiskId, _: Duration) -> bool {
        false
    }
}
