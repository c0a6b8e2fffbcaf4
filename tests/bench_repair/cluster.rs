//! The planner, the storage nodes and a gateway, connected without a network. One disk has a node of
//! its own, and is the one that gets lost.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_gateway::{Gateway, GatewayBuilder, Settings as GatewaySettings};
use cairn_metadata::planner::placement;
use cairn_metadata::raft::network::NoPeers;
use cairn_metadata::raft::{Member, RaftHost, RaftSettings, StoreFactory};
use cairn_metadata::{Machine, Metadata, Planner};
use cairn_model::{Coding, DiskId, NodeId, limits};
use cairn_rpc::{MetadataService as _, ShardRoutes as _};
use cairn_storage_node::{DiskSource, Drive, Settings as StorageSettings, StorageNode, upkeep};
use cairn_store::memory::MemoryStore;
use cairn_store::{OrderedStore, StoreError};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    ClusterAnswer, Disk as DiskRow, GetCluster, InitCluster, LeavingDisk, MarkDisk, PutUser, Query,
    Refusal, StorageClass, User,
};
use cairn_world::sim::{SimDisk, SimEntropy};
use cairn_world::{Clock, Entropy, lock};
use tokio::sync::watch;

use crate::clock::FineClock;
use crate::disk::{Speed, TimedDisk};
use crate::routes::{RepairTally, Routes};

pub(crate) const ACCESS_KEY: &str = "benchmark";
pub(crate) const SECRET_KEY: &str = "a secret of some length";
/// The coding is 4+2.
pub(crate) const DATA_SHARDS: u8 = 4;
pub(crate) const PARITY_SHARDS: u8 = 2;
const CLUSTER: [u8; 16] = *b"repair benchmark";
const MAIN_NODE: NodeId = NodeId(1);
const LOST_NODE: NodeId = NodeId(2);
/// Interval at which the metadata learns the state of the disks.
const REPORT_EVERY: Duration = Duration::from_secs(2);
/// Interval at which the benchmark looks whether the repair has ended.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// The time in which a repair must end.
const PATIENCE: Duration = Duration::from_secs(300);

/// A running cluster.
pub(crate) struct Cluster {
    pub(crate) gateway: Gateway,
    pub(crate) clock: Arc<FineClock>,
    metadata: Arc<Metadata>,
    routes: Routes,
    disks: Vec<TimedDisk>,
    nodes: [Arc<StorageNode>; 2],
    /// The planner runs for as long as this exists.
    _running: watch::Sender<bool>,
}

impl Cluster {
    /// Starts an empty cluster whose disks have [`Speed::Unlimited`].
    pub(crate) async fn start(disks: u64) -> Self {
        let clock = Arc::new(FineClock::new());
        let shared_clock: Arc<dyn Clock> = Arc::clone(&clock) as _;
        let disks: Vec<_> = (0..disks).map(|n| TimedDisk::new(n, &clock)).collect();
        let (lost, others) = disks.split_at(1);
        let nodes = [(MAIN_NODE, others), (LOST_NODE, lost)];
        let nodes = nodes.map(|(node, disks)| storage_node(node, disks, &shared_clock));
        let metadata = Arc::new(metadata(&shared_clock).await);
        let routes = Routes::default();
        for node in &nodes {
            for disk in disks_of(node) {
                routes.add(disk, node, &shared_clock);
            }
        }
        let gateway = GatewayBuilder::new(
            GatewaySettings::default(),
            shared_clock,
            Arc::new(SimEntropy::new(3)),
            Arc::clone(&metadata) as _,
            Arc::new(routes.clone()),
        )
        .build();
        let (running, stopping) = watch::channel(false);
        let cluster = Self {
            gateway,
            clock,
            metadata,
            routes,
            disks,
            nodes,
            _running: running,
        };
        cluster.found().await;
        cluster.spawn_tasks(stopping);
        cluster.until_ready().await;
        cluster
    }

    async fn found(&self) {
        let rows = self.nodes.iter().flat_map(|node| {
            disks_of(node).into_iter().map(|disk| DiskRow {
                disk: disk.0.to_vec().into(),
                node: node.id().0,
                zone: String::new(),
            })
        });
        let class = StorageClass {
            name: "STANDARD".into(),
            coding: Some(Coding::new(DATA_SHARDS, PARITY_SHARDS).unwrap().into()),
            domain: "disk".into(),
        };
        let planned = ClusterAnswer {
            cluster: CLUSTER.to_vec().into(),
            disks: rows.collect(),
            classes: vec![class],
            partition_bits: limits::PARTITION_BITS_DEFAULT,
            ..ClusterAnswer::default()
        };
        let table = placement::first(&planned).unwrap().unwrap();
        self.commit(Command::InitCluster(InitCluster {
            cluster: planned.cluster,
            generation: 1,
            disks: planned.disks,
            classes: planned.classes,
            partition_bits: planned.partition_bits,
            slots: table.slots,
        }))
        .await;
        let user = User {
            id: "root".into(),
            access_key: ACCESS_KEY.into(),
            secret_key: SECRET_KEY.into(),
            root: true,
            ..User::default()
        };
        self.commit(Command::PutUser(PutUser {
            user: Some(user),
            ..PutUser::default()
        }))
        .await;
    }

    fn spawn_tasks(&self, stopping: watch::Receiver<bool>) {
        let planner = Planner::new(Arc::clone(&self.metadata), Arc::new(self.routes.clone()));
        tokio::spawn(planner.run(stopping));
        let gateway = self.gateway.clone();
        tokio::spawn(async move { gateway.keep().await });
        for node in self.nodes.clone() {
            let metadata = Arc::clone(&self.metadata);
            let clock = Arc::clone(&self.clock);
            let routes = self.routes.clone();
            tokio::spawn(async move {
                let report = async {
                    while disks_of(&node).iter().all(|one| routes.is_reachable(*one)) {
                        metadata.note_status(node.id(), upkeep::status(&node));
                        clock.sleep(REPORT_EVERY).await;
                    }
                };
                tokio::select! {
                    () = upkeep::keep(&node, metadata.as_ref(), clock.as_ref()) => {}
                    () = report => {}
                }
            });
        }
    }

    /// Waits until the cluster has the newest feature level and its index of chunks.
    async fn until_ready(&self) {
        for _ in 0..60 {
            let query = Some(Asked::GetCluster(GetCluster {}));
            let answer = self.metadata.query(Query { query }).await.unwrap().answer;
            if matches!(answer, Some(Kind::Cluster(cluster)) if cluster.is_indexed) {
                return;
            }
            self.clock.sleep(Duration::from_secs(1)).await;
        }
        panic!("the chunks have no index");
    }

    pub(crate) async fn commit(&self, command: Command) {
        let reply = self.metadata.propose(0, 0, command).await.unwrap();
        assert_eq!(reply.refusal(), Refusal::None, "{}", reply.detail);
    }

    pub(crate) fn set_speed(&self, speed: Speed) {
        self.disks.iter().for_each(|disk| disk.set_speed(speed));
    }

    /// The reads of all disks that have taken time.
    pub(crate) fn reads(&self) -> u64 {
        self.disks.iter().map(TimedDisk::reads).sum()
    }

    /// Makes one disk unreachable, and returns it. This does not begin its repair.
    pub(crate) fn unplug(&self) -> DiskId {
        let [_, lost] = &self.nodes;
        let disk = disks_of(lost).pop().unwrap();
        self.routes.remove(disk);
        disk
    }

    /// Declares that disk lost, which begins its repair.
    pub(crate) async fn lose_disk(&self) {
        let disk = self.unplug();
        self.commit(Command::MarkDisk(MarkDisk {
            disk: Some(LeavingDisk {
                disk: disk.0.to_vec().into(),
                lost: true,
            }),
            stay: false,
        }))
        .await;
    }

    /// What has been rebuilt so far.
    pub(crate) fn tally(&self) -> RepairTally {
        self.routes.tally()
    }

    /// Declares that disk lost, and waits until all its shards are rebuilt.
    pub(crate) async fn repair(&self) -> RepairTally {
        let [_, lost] = &self.nodes;
        let shards = lost
            .inventory(self.unplug(), None, usize::MAX)
            .unwrap()
            .len();
        self.lose_disk().await;
        let end = self.clock.monotonic() + PATIENCE;
        while self.tally().shards < shards {
            let is_late = self.clock.monotonic() > end;
            assert!(!is_late, "{shards} shards are lost: {:?}", self.tally());
            self.clock.sleep(LOOK_EVERY).await;
        }
        self.tally()
    }
}

impl Drop for Cluster {
    /// Removes the routes, which refer to each other and would keep the nodes alive.
    fn drop(&mut self) {
        for disk in self.routes.disks() {
            self.routes.remove(disk);
        }
    }
}

fn disks_of(node: &StorageNode) -> Vec<DiskId> {
    let disks = node.disks().into_iter();
    disks.filter_map(|status| status.disk).collect()
}

fn storage_node(node: NodeId, disks: &[TimedDisk], clock: &Arc<dyn Clock>) -> Arc<StorageNode> {
    let source = |disk: &TimedDisk| DiskSource {
        disk: Arc::new(disk.clone()),
        index: Box::new(MemoryStore::new()),
    };
    let sources = disks.iter().map(source).collect();
    let settings = StorageSettings {
        drive: Drive::Inline,
        ..StorageSettings::default()
    };
    let entropy: Arc<dyn Entropy> = Arc::new(SimEntropy::new(node.0));
    let node = StorageNode::open_with_clock(CLUSTER, node, sources, &settings, &entropy, clock);
    let node = node.unwrap();
    for status in node.disks() {
        let model = disks.get(status.position).unwrap().clone();
        node.set_timing(status.disk.unwrap(), Arc::new(model))
            .unwrap();
    }
    Arc::new(node)
}

/// Starts the only voter, on a disk that takes no time.
async fn metadata(clock: &Arc<dyn Clock>) -> Metadata {
    let host = RaftHost::open(
        RaftSettings::new(CLUSTER, MAIN_NODE.0).inline(),
        Arc::new(SimDisk::new(0)),
        Arc::clone(clock),
        Arc::new(SimEntropy::new(4)),
        Arc::new(MemoryStores::default()),
        Box::new(Machine),
        Arc::new(NoPeers),
    );
    let host = host.await.unwrap();
    let member = Member {
        id: MAIN_NODE.0,
        address: String::new(),
    };
    host.initialize(vec![member]).await.unwrap();
    assert!(host.wait_ready(Duration::from_secs(30)).await);
    Metadata::new(host, Arc::clone(clock))
}

#[derive(Default)]
struct MemoryStores(Mutex<BTreeMap<String, MemoryStore>>);

impl StoreFactory for MemoryStores {
    fn open(&self, name: &str) -> Result<Arc<dyn OrderedStore>, StoreError> {
        let mut stores = lock(&self.0);
        Ok(Arc::new(stores.entry(name.to_owned()).or_default().clone()))
    }

    fn remove(&self, name: &str) -> Result<(), StoreError> {
        lock(&self.0).remove(name);
        Ok(())
    }
}
