//! Opens the disks and the metadata of a server.

use std::sync::Arc;
use std::time::Duration;

use cairn_dirs::budget::ProcessBudget;
use cairn_dirs::damaged_metadata::{FoundCopies, lost, others_can_rebuild};
use cairn_dirs::data_dirs::{self, MetadataDirs};
use cairn_dirs::fast_dirs::FastDirs;
use cairn_dirs::identity::Directories;
use cairn_dirs::identity::node_dir::{NodeDir, State};
use cairn_dirs::metadata_keeper::{MetadataKeeper, Voter};
use cairn_dirs::world::World;
use cairn_dirs::{dir_probe, metadata_files, rollback};
use cairn_gateway::Gateway;
use cairn_host::Fatal;
use cairn_keys::MasterKey;
use cairn_metadata::Metadata;
use cairn_metadata::planner::placement::DiskWeights;
use cairn_metadata::raft::{Member, OpenError, RaftHost, RaftSettings};
use cairn_model::DiskId;
use cairn_recovery::restore;
use cairn_rpc::ShardInventory;
use cairn_rpc::quic::Role;
use cairn_storage_node::{StorageNode, upkeep};
use cairn_telemetry::{Gauge, Metric, catalog};
use cairn_world::Clock;

use super::survival;
use crate::Notify;
use crate::process::{LocalServices, OpenReplica, Standalone};
use crate::settings::ServerSettings;

/// Interval at which the metrics of the metadata's copies are updated.
const COPIES_EVERY: Duration = Duration::from_secs(1);
/// How long a start waits for Raft to name its members.
const MEMBERS_WITHIN: Duration = Duration::from_secs(10);

/// The running services of a server with metadata.
#[derive(Debug)]
pub(super) struct Parts {
    pub(super) metadata: Arc<Metadata>,
    pub(super) dirs: MetadataDirs,
    pub(super) keeper: Arc<MetadataKeeper>,
    node: Arc<StorageNode>,
    clock: Arc<dyn Clock>,
}

/// Opens the disks and the metadata of a server. `member` is its identity in a cluster. There are no [`Parts`] if it has
/// lost its vote in a restore.
pub(super) async fn open(
    directories: &Directories,
    server: &ServerSettings,
    member: Option<&NodeDir>,
    budget: ProcessBudget,
    master_key: Option<MasterKey>,
    world: &World,
) -> Result<(LocalServices, Option<Parts>), Fatal> {
    let fast = FastDirs::open(&server.fast_dirs, directories)?;
    if member.is_none() {
        check_for_rollback(directories, &fast)?;
    }
    let (keep_free, scrub_period) = (server.keep_free, server.scrub_period);
    let open_disks = || {
        let dirs = directories.responding();
        data_dirs::storage_node(&dirs, &fast, keep_free, scrub_period, budget, world)
    };
    let mut services = LocalServices::new(open_disks()?, budget);
    let (opened, directories) = (directories, &directories.responding());
    if member.is_some_and(|member| !member.profile.roles.has(Role::MetadataVoter)) {
        restore::put_copies_aside(&fast.with_metadata(&directories.paths));
        fast.remember(directories);
        return Ok((services, None));
    }
    let open_responding = async || {
        let responding = directories.responding();
        if member.is_none() && responding != *opened {
            // The directory that hangs may have had the only current copy of the metadata.
            check_for_rollback(&responding, &fast)?;
        }
        open_replica(&responding, &fast, server, member, &services, world).await
    };
    let (voter, host, dirs) = dir_probe::repeat_without_hung(open_responding).await?;
    dir_probe::recheck(&directories.paths);
    fast.remember(directories);
    if data_dirs::restore_identities(&directories.responding(), &host) {
        data_dirs::close(None, services.storage).await?;
        services.storage = open_disks()?;
    }
    let replica = OpenReplica {
        voter,
        host,
        place: &dirs,
        directories: directories.clone(),
        all_directories: directories,
        key_file: server.master_key_file.as_deref(),
    };
    let (metadata, keeper) = services.add_replica(replica, &fast, master_key, &server.build, world);
    let parts = Parts {
        metadata,
        dirs,
        keeper,
        node: Arc::clone(&services.storage),
        clock: Arc::clone(&world.clock),
    };
    Ok((services, Some(parts)))
}

/// This comes before anything is opened, because opening tidies the files. The other voters of a cluster may have what
/// the metadata of a member lacks.
fn check_for_rollback(directories: &Directories, fast: &FastDirs) -> Result<(), Fatal> {
    let settings = RaftSettings::new(directories.cluster, directories.node.0);
    match FoundCopies::find(&fast.with_metadata(&directories.paths), &settings) {
        Ok(copies) => rollback::check(&copies, &directories.paths, &settings),
        // Opening the metadata reports this.
        Err(_) => Ok(()),
    }
}

async fn open_replica(
    directories: &Directories,
    fast: &FastDirs,
    server: &ServerSettings,
    member: Option<&NodeDir>,
    services: &LocalServices,
    world: &World,
) -> Result<(Voter, RaftHost, MetadataDirs), Fatal> {
    let state = member.map(NodeDir::state);
    let mut settings = RaftSettings::new(directories.cluster, directories.node.0);
    settings.joining = state == Some(State::Joining);
    // A server that becomes the first node needs the newest level at once, and has no older gateways to wait for.
    settings.delays_level = state.is_some() || server.machine.advertised.is_none();
    let check_new = async || {
        let had_log = match state {
            Some(state) => state != State::Joining,
            None => directories.is_founded() || holds_shards(&services.storage).await?,
        };
        if had_log {
            return Err(fast.explain(lost(directories.first()?, state)));
        }
        Ok::<_, Fatal>(())
    };
    // This check comes before any file is created. If the missing metadata comes back later, it must not look older
    // than a new one.
    let may_rejoin = member.is_some_and(others_can_rebuild);
    if !may_rejoin
        && !metadata_files::has_metadata(&fast.with_metadata(&directories.paths), &settings)
    {
        check_new().await?;
    }
    let voter = Voter {
        settings,
        data: directories.paths.clone(),
        keep_free: server.keep_free,
        budget: services.budget,
        raft: Arc::new(services.raft.clone()),
        world: world.clone(),
    };
    let (host, dirs) = voter.open(fast, member).await?;
    if !host.is_initialized() && !host.is_rejoining() {
        check_new().await?;
        if state.is_none() {
            let member = Member {
                id: directories.node.0,
                address: String::new(),
            };
            let founded = host.initialize(vec![member]).await;
            founded.map_err(|error| Fatal::new("metadata", error))?;
        }
    }
    Ok((voter, host, dirs))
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
        let node = Arc::clone(&self.node);
        // If a disk hangs, the measurements of a second ago do.
        dir_probe::unless_hung(move || node.measure_room());
        let reports = self.node.report().into_iter();
        DiskWeights::new(reports.map(|report| (report.disk, report.usable)))
    }

    /// These services as a whole store.
    pub(super) fn standalone(&self) -> Standalone {
        Standalone {
            metadata: Arc::clone(&self.metadata),
            node: Arc::clone(&self.node),
            clock: Arc::clone(&self.clock),
        }
    }

    /// Tells the operator what the store survives.
    pub(super) async fn tell_survival(&self, notify: Notify) -> Result<(), Fatal> {
        self.metadata
            .note_status(self.node.id(), upkeep::status(&self.node));
        survival::tell(self.metadata.as_ref(), notify).await
    }

    /// The voters, as far as this replica knows. A single one answers without the network.
    pub(super) async fn voters(&self) -> Vec<u64> {
        let host = self.metadata.host();
        if host.is_rejoining() {
            // The old part of the log may name this node as the only voter.
            return Vec::new();
        }
        // Raft publishes its members shortly after its start.
        let deadline = self.clock.monotonic() + MEMBERS_WITHIN;
        while host.is_initialized()
            && host.members().voters.is_empty()
            && self.clock.monotonic() < deadline
        {
            self.clock.sleep(Duration::from_millis(5)).await;
        }
        host.members().voters.iter().map(|voter| voter.id).collect()
    }

    /// Keeps the metadata on disks that work, and updates the metrics of its copies. Returns after a failure that another disk
    /// would not help with. The process then has to end, so that the next start repairs what can be repaired.
    pub(super) async fn until_failed(&self, gateway: &Gateway) -> Fatal {
        let set = |metric: Metric<Gauge, 0>, count: usize| {
            let series = metric.series(gateway.registry(), []);
            series.set(i64::try_from(count).unwrap_or(i64::MAX));
        };
        let mut kept = std::pin::pin!(self.keeper.run());
        loop {
            set(catalog::METADATA_COPIES_WANTED, self.keeper.copies_wanted());
            set(catalog::METADATA_COPIES, self.dirs.mirror().copies.count());
            tokio::select! {
                failure = &mut kept => return failure,
                () = self.clock.next_round(COPIES_EVERY) => {}
            }
        }
    }

    /// Adds the commands that continue to the error of a server whose metadata has lost rows.
    pub(super) async fn explain<T>(&self, outcome: Result<T, Fatal>) -> Result<T, Fatal> {
        let Err(error) = outcome else {
            return outcome;
        };
        let Some(damage) = self.metadata.host().lost_rows().await else {
            return Err(error);
        };
        let refusal = self.dirs.refusal(&OpenError::Damaged(Box::new(damage)));
        Err(Fatal::from_text(format!("{error}. {refusal}")))
    }
}
