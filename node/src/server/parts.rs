//! The services of a server: opened in order, and closed in reverse.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cairn_gateway::{Gateway, Settings};
use cairn_keys::MasterKey;
use cairn_metadata::mirror::Copies;
use cairn_metadata::planner::placement::DiskWeights;
use cairn_metadata::raft::network::NoPeers;
use cairn_metadata::raft::{Member, RaftSettings};
use cairn_metadata::{Metadata, Planner, recorded_check};
use cairn_model::DiskId;
use cairn_rpc::{DiskRoute, MetadataService, ShardInventory, ShardRoutes, ShardService};
use cairn_storage_node::{Rebuilder, StorageNode, upkeep};
use cairn_world::Clock;

use super::survival;
use crate::budget::ProcessBudget;
use crate::identity::Directories;
use crate::master_key::{self, KeyDirs};
use crate::member::World;
use crate::settings::ServerSettings;
use crate::{Fatal, Notify, data_dirs};

/// Interval at which the state of the metadata is checked.
const FAILURE_EVERY: Duration = Duration::from_secs(1);
/// Interval at which the metadata learns the state of the disks.
const REPORT_EVERY: Duration = Duration::from_secs(2);

/// The running services.
#[derive(Debug)]
pub(super) struct Parts {
    pub(super) metadata: Arc<Metadata>,
    /// The data directory whose copy of the metadata is in use.
    pub(super) source: PathBuf,
    copies: Copies,
    node: Arc<StorageNode>,
    clock: Arc<dyn Clock>,
}

/// Opens the storage node and the metadata replica of a server.
pub(super) async fn open(
    directories: &Directories,
    server: &ServerSettings,
    budget: ProcessBudget,
    master_key: Option<MasterKey>,
    world: &World,
) -> Result<Parts, Fatal> {
    let keep_free = server.keep_free;
    let node = data_dirs::storage_node(directories, keep_free, server.scrub_period, budget, world)?;
    let mut settings = RaftSettings::new(directories.cluster, directories.node.0);
    settings.delays_level = true;
    // This check comes before any file is created. If the missing metadata comes back later, it must not look older
    // than a new one.
    if !data_dirs::has_log(&directories.paths, &settings)
        && (directories.is_founded()? || holds_shards(&node).await?)
    {
        return Err(lost(directories)?);
    }
    let (metadata_dir, copies, dirs) =
        data_dirs::metadata_of_server(directories, &settings, &world.entropy)?;
    let source = metadata_dir.directory.clone();
    let host = data_dirs::raft_host(
        metadata_dir,
        keep_free,
        budget,
        settings.clone(),
        world,
        NoPeers,
    );
    let host = host.await;
    let host = host.inspect_err(|_| copies.leave_first())?;
    if !host.is_initialized() {
        if directories.is_founded()? || holds_shards(&node).await? {
            return Err(lost(directories)?);
        }
        let member = Member {
            id: directories.node.0,
            address: String::new(),
        };
        let founded = host.initialize(vec![member]).await;
        founded.map_err(|error| Fatal::new("metadata", error))?;
    }
    let with_copy = copies.clone();
    let key_dirs = KeyDirs::new(dirs, &source, move |place| with_copy.is_on(place));
    let recorded = recorded_check(&host);
    let keys = master_key::keys(master_key, key_dirs, recorded.as_deref(), &world.entropy)?;
    let metadata = Metadata::new(host, Arc::clone(&world.clock))
        .with_keys(Arc::new(keys))
        .with_build(server.build.clone());
    Ok(Parts {
        metadata: Arc::new(metadata),
        source,
        copies,
        node: Arc::new(node),
        clock: Arc::clone(&world.clock),
    })
}

/// The error if the metadata of an existing store is missing. New, empty metadata would treat all objects as garbage.
fn lost(directories: &Directories) -> Result<Fatal, Fatal> {
    let why = "its metadata is lost. The objects are still in the shards: name the directories that hold it too, or restore a backup with `cairn restore --backup`";
    Ok(Fatal::new(directories.first()?.display(), why))
}

async fn holds_shards(node: &StorageNode) -> Result<bool, Fatal> {
    for disk in data_dirs::disks(node) {
        let found = ShardInventory::inventory(node, disk, None, 1).await;
        if !found.map_err(|error| Fatal::new(disk, error))?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

impl Parts {
    /// The usable disks in the order of the directories.
    pub(super) fn disks(&self) -> Vec<DiskId> {
        data_dirs::disks(&self.node)
    }

    /// The weights of the disks, now that the metadata has taken its room.
    pub(super) fn weights(&self) -> DiskWeights {
        self.node.measure_room();
        let reports = self.node.report().into_iter();
        DiskWeights::new(reports.map(|report| (report.disk, report.usable)))
    }

    /// Tells the operator what the store survives.
    pub(super) async fn tell_survival(&self, notify: Notify) -> Result<(), Fatal> {
        survival::tell(&self.metadata, &self.node, notify).await
    }

    fn routes(&self) -> Arc<dyn ShardRoutes> {
        let disks = self.disks().into_iter().collect();
        Arc::new(OwnDisks {
            node: Arc::clone(&self.node),
            clock: Arc::clone(&self.clock),
            disks,
        })
    }

    /// Runs the background work between disks and metadata, and updates the metric of metadata copies, for as long as
    /// the future is polled.
    pub(super) async fn keep(&self, gateway: &Gateway) {
        let copies = async {
            let help = "Directories that hold all metadata of this server: one, or up to three of several.";
            let shown = gateway.registry().gauge("cairn_metadata_copies", help, &[]);
            loop {
                shown.set(i64::try_from(self.copies.count()).unwrap_or(i64::MAX));
                self.clock.sleep(FAILURE_EVERY).await;
            }
        };
        let upkeep = upkeep::keep(&self.node, self.metadata.as_ref(), self.clock.as_ref());
        let report = async {
            loop {
                let disks = upkeep::status(&self.node);
                self.metadata.note_status(self.node.id(), disks);
                self.clock.sleep(REPORT_EVERY).await;
            }
        };
        let ((), (), ()) = tokio::join!(upkeep, report, copies);
    }

    /// Waits until the journal or the store of the metadata fails. Returns the reason.
    pub(super) async fn until_failed(&self) -> String {
        loop {
            if let Some(reason) = self.metadata.host().metrics().failure {
                self.copies.leave_first();
                return reason;
            }
            self.clock.sleep(FAILURE_EVERY).await;
        }
    }

    /// The background work of the metadata leader.
    pub(super) fn planner(&self) -> Planner {
        Planner::new(Arc::clone(&self.metadata), self.routes())
    }

    /// A gateway to the services of this process.
    pub(super) fn gateway(&self, settings: Settings, world: &World) -> Gateway {
        let (clock, entropy) = (Arc::clone(&world.clock), Arc::clone(&world.entropy));
        let metadata: Arc<dyn MetadataService> = Arc::clone(&self.metadata) as _;
        Gateway::new(settings, clock, entropy, metadata, self.routes())
    }

    /// Closes the services.
    pub(super) async fn close(self) -> Result<(), Fatal> {
        data_dirs::close(Some(self.metadata.host()), self.node).await
    }
}

/// Routes to the disks of this process, which has all disks of the store.
#[derive(Clone, Debug)]
struct OwnDisks {
    node: Arc<StorageNode>,
    clock: Arc<dyn Clock>,
    disks: BTreeSet<DiskId>,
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
        self.disks.iter().copied().collect()
    }

    fn is_reachable(&self, disk: DiskId) -> bool {
        self.disks.contains(&disk)
    }

    fn is_back_since(&self, _: DiskId, _: Duration) -> bool {
        false
    }
}
