//! The process of a storage node, with a replica of the metadata if its machine votes. Its parts are connected
//! as in `cairn storage-node`.

use std::sync::Arc;
use std::time::Duration;

use cairn_membership::{Peers, REFRESH_EVERY, register};
use cairn_metadata::keys::Keys;
use cairn_metadata::planner::voters;
use cairn_metadata::raft::{RaftHost, RaftSettings};
use cairn_metadata::{Metadata, Planner};
use cairn_model::{DiskId, NodeId};
use cairn_rpc::MetadataService;
use cairn_storage_node::{
    DiskSource, Drive, IndexEngine, MirroredIndex, Progress, Rebuilder,
    Settings as StorageSettings, StorageNode, upkeep,
};
use cairn_world::sim::SimEntropy;
use cairn_world::{Clock, Disk, Entropy, Fault, FaultKind, IdleClock};
use tokio::sync::watch;

use crate::cluster::{CLUSTER, address};
use crate::machine::{End, Machine};
use crate::network::raft::RaftLines;
use crate::network::releases::LeaderRoutes;
use crate::network::shards::RemoteShards;
use crate::network::{Network, Services};
use crate::peers::peers;
use crate::process::Process;

/// Size of a segment in bytes. The longest shard must fit into it: a quarter of a chunk of 16 MiB.
const SEGMENT: u64 = 8 << 20;
/// Interval at which a disk is compacted and releases unused space, and the maximum number of steps each time.
const CARE_EVERY: Duration = Duration::from_secs(3);
const CARE_STEPS: usize = 8;
/// Interval at which the next part of a disk is verified.
const SCRUB_EVERY: Duration = Duration::from_secs(5);

/// Settings of the voters that differ between runs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct VoterTuning {
    pub(crate) sync_entries: u64,
    pub(crate) snapshot_entries: u64,
    pub(crate) log_kept: u64,
    pub(crate) journal_segment: u64,
}

/// A running node.
pub(crate) struct Node {
    pub(crate) process: Process,
    pub(crate) storage: Arc<StorageNode>,
    pub(crate) metadata: Option<Arc<Metadata>>,
    /// The first of `disks`.
    pub(crate) disk: DiskId,
    pub(crate) disks: Vec<DiskId>,
    stop: watch::Sender<bool>,
}

impl Node {
    /// Starts the node of a machine. The error is the message that a real node would print.
    pub(crate) async fn start(
        machine: &mut Machine,
        network: &Network,
        tuning: &VoterTuning,
        is_founder: bool,
    ) -> Result<Self, String> {
        let entropy: Arc<dyn Entropy> = Arc::new(SimEntropy::new(machine.next_boot()));
        let process = Process::new(machine.id);
        let clock: Arc<dyn Clock> = Arc::new(IdleClock::new(machine.time.clock(&process)));
        let storage = open_storage(machine, &entropy)?;
        let disks: Option<Vec<DiskId>> = storage.disks().iter().map(|one| one.disk).collect();
        let disks = disks.ok_or("a disk does not open")?;
        let disk = *disks.first().ok_or("no disk")?;
        let settings = voter_settings(machine, tuning, is_founder);
        let metadata = match &machine.voter {
            None => None,
            Some(voter) => {
                let lines = RaftLines {
                    network: network.clone(),
                    process: process.clone(),
                };
                let host = RaftHost::open(
                    settings,
                    Arc::new(voter.disk.clone()) as Arc<dyn Disk>,
                    Arc::clone(&clock),
                    Arc::clone(&entropy),
                    Arc::new(voter.stores.clone()),
                    Box::new(cairn_metadata::Machine),
                    Arc::new(lines),
                );
                let host = host.await.map_err(|error| error.to_string())?;
                let file = voter.key.clone();
                let keys = Keys::new(file.read(), Box::new(file), Arc::clone(&entropy));
                let metadata = Metadata::new(host, Arc::clone(&clock));
                Some(Arc::new(metadata.with_keys(Arc::new(keys))))
            }
        };
        let (stop, stopping) = watch::channel(false);
        let node = Self {
            process,
            storage,
            metadata,
            disk,
            disks,
            stop,
        };
        network.truth().note_start(machine.id);
        node.work(machine, network, &clock, stopping);
        Ok(node)
    }

    /// Connects the services of the node to the network and starts its background tasks.
    fn work(
        &self,
        machine: &Machine,
        network: &Network,
        clock: &Arc<dyn Clock>,
        stopping: watch::Receiver<bool>,
    ) {
        let peers = peers(&self.process, network, clock, &machine.members);
        let own = self.metadata.clone().map(|own| own as _);
        let group: Arc<dyn MetadataService> = Arc::new(peers.metadata(own));
        let disks = Arc::new(peers.disks(Some(Arc::clone(&self.storage))));
        let routes = Arc::clone(&disks) as _;
        let rebuilder = Rebuilder::new(Arc::clone(&self.storage), routes, Arc::clone(clock));
        network.connect(Services {
            process: self.process.clone(),
            metadata: self.metadata.clone(),
            group: self.metadata.as_ref().map(|_| Arc::clone(&group)),
            storage: Some(Arc::clone(&self.storage)),
            rebuild: Some(Arc::new(rebuilder)),
        });
        self.keep_members(peers, &group, clock);
        let (storage, keeping) = (Arc::clone(&self.storage), Arc::clone(clock));
        self.process.spawn(async move {
            upkeep::keep(&storage, group.as_ref(), keeping.as_ref()).await;
        });
        if let Some(metadata) = &self.metadata {
            let own_line = RemoteShards {
                network: network.clone(),
                process: self.process.clone(),
                to: machine.id,
            };
            let routes = LeaderRoutes {
                routes: disks,
                own_disks: self.disks.clone(),
                own_line: Arc::new(own_line),
            };
            let planner = Planner::new(Arc::clone(metadata), Arc::new(routes));
            self.process.spawn(planner.run(stopping.clone()));
            self.process
                .spawn(voters::keep(Arc::clone(metadata), stopping));
        }
        for disk in self.disks.iter().copied() {
            let storage = Arc::clone(&self.storage);
            let clock = Arc::clone(clock);
            self.process
                .spawn(async move { care(&storage, disk, clock.as_ref()).await });
        }
    }

    /// Starts the tasks that send heartbeats to the other members, report the status of this node, and keep the
    /// list of members up to date.
    fn keep_members(&self, peers: Peers, group: &Arc<dyn MetadataService>, clock: &Arc<dyn Clock>) {
        let watching = peers.clone();
        self.process.spawn(async move { watching.watch().await });
        let (reporting, storage) = (peers.clone(), Arc::clone(&self.storage));
        let own = self.metadata.clone();
        self.process
            .spawn(async move { reporting.report(&storage, own.as_deref()).await });
        let (group, clock, own) = (Arc::clone(group), Arc::clone(clock), self.metadata.clone());
        let me = NodeId(self.process.id);
        let disks = self.disks.clone();
        self.process.spawn(async move {
            loop {
                if let Some(members) = peers.refresh(group.as_ref(), own.as_deref()).await {
                    register(group.as_ref(), &members, me, &address(me.0), &disks).await;
                }
                clock.next_round(REFRESH_EVERY).await;
            }
        });
    }

    /// Ends the node abruptly. `how` determines which data survives on the machine.
    pub(crate) fn end(self, machine: &mut Machine, network: &Network, how: End) {
        let id = self.process.id;
        self.note_end(network);
        network.disconnect(id);
        self.process.kill();
        machine.has_joined |= self.is_initialized();
        machine.end(how);
        if let Some(metadata) = self.metadata {
            // This only ends the tasks of the Raft host. Its disk and its connections no longer work.
            tokio::spawn(async move { metadata.host().shutdown().await });
        }
    }

    /// Stops the node in an orderly way. All its data survives.
    pub(crate) async fn stop(self, machine: &mut Machine, network: &Network) {
        self.stop.send_replace(true);
        self.note_end(network);
        network.disconnect(self.process.id);
        machine.has_joined |= self.is_initialized();
        if let Some(metadata) = &self.metadata {
            let _ = metadata.host().shutdown().await;
        }
        // Calls that had arrived before may have stored shards in the meantime.
        network.truth().note_end(&self.storage, None);
        let _ = self.storage.close();
        self.process.kill();
        machine.end(End::Kill);
    }

    fn note_end(&self, network: &Network) {
        let metadata = self.metadata.as_deref();
        network.truth().note_end(&self.storage, metadata);
    }

    fn is_initialized(&self) -> bool {
        let metadata = self.metadata.as_ref();
        metadata.is_some_and(|metadata| metadata.host().is_initialized())
    }
}

fn open_storage(machine: &Machine, entropy: &Arc<dyn Entropy>) -> Result<Arc<StorageNode>, String> {
    let further = machine.further.iter().map(|one| (&one.shards, &one.index));
    let disks = std::iter::once((&machine.shards, &machine.index)).chain(further);
    let sources = disks.enumerate().map(|(position, (shards, index))| {
        let mut index: Box<dyn IndexEngine> = Box::new(index.clone());
        if let Some(ssd) = &machine.ssd {
            let fault = Fault {
                kind: FaultKind::ShardDisk,
                part: "ssd".to_owned(),
                problem: "the SSD is not in use".to_owned(),
                remedy: "Replace the SSD".to_owned(),
            };
            let mirror = ssd.mirror(position);
            let mirrored = MirroredIndex::new(index, mirror, fault, Drive::Inline, entropy);
            index = Box::new(mirrored);
        }
        let disk = Arc::new(shards.clone());
        DiskSource { disk, index }
    });
    let sources = sources.collect();
    let settings = StorageSettings::inline(SEGMENT);
    let node = NodeId(machine.id);
    StorageNode::open(CLUSTER, node, sources, &settings, entropy)
        .map(Arc::new)
        .map_err(|error| error.to_string())
}

pub(crate) fn voter_settings(
    machine: &Machine,
    tuning: &VoterTuning,
    is_founder: bool,
) -> RaftSettings {
    let mut settings = RaftSettings::new(CLUSTER, machine.id).inline();
    settings.journal.segment_len = tuning.journal_segment;
    settings.journal.segments = 2;
    settings.sync_entries = tuning.sync_entries;
    settings.snapshot_entries = tuning.snapshot_entries;
    settings.log_kept = tuning.log_kept;
    settings.joining = !is_founder && !machine.has_joined;
    settings
}

/// Compacts and verifies the disk. In a real node, separate threads do this.
async fn care(storage: &StorageNode, disk: DiskId, clock: &dyn Clock) {
    let mut scrub_due = clock.monotonic() + SCRUB_EVERY;
    loop {
        clock.sleep(CARE_EVERY).await;
        for _ in 0..CARE_STEPS {
            if !matches!(storage.maintenance_step(disk), Ok(Progress::Worked(_))) {
                break;
            }
        }
        if clock.monotonic() >= scrub_due {
            scrub_due = clock.monotonic() + SCRUB_EVERY;
            let _ = storage.scrub_step(disk);
        }
    }
}
