//! A machine that can lose power, with a simulated disk, its stores, and the node that is started on them
//! repeatedly.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use cairn_gateway::{Gateway, GatewayBuilder, Settings as GatewaySettings};
use cairn_keys::MasterKey;
use cairn_metadata::keys::{HeldKey, KeyStore, Keys};
use cairn_metadata::raft::network::NoPeers;
use cairn_metadata::raft::{Member, RaftHost, RaftSettings, StoreFactory};
use cairn_metadata::{Machine as StateMachine, Metadata, Planner};
use cairn_model::{DiskId, NodeId};
use cairn_rpc::{DiskRoute, MetadataService, ShardService};
use cairn_storage_node::{DiskSource, Settings as StorageSettings, StorageNode};
use cairn_store::memory::MemoryStore;
use cairn_store::{OrderedStore, StoreError};
use cairn_wire::metadata::answer::Answer;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    Coding, Disk as DiskRow, GetUser, InitCluster, PutUser, Query, Refusal, StorageClass, User,
};
use cairn_world::sim::{SimDisk, SimEntropy};
use cairn_world::{Clock, Disk, Entropy};

use crate::clock::PausedClock;

pub(crate) const CLUSTER: [u8; 16] = *b"a simulated node";
pub(crate) const ACCESS_KEY: &str = "simulated";
pub(crate) const SECRET_KEY: &str = "a secret of some length";
const NODE: u64 = 1;
/// Default size of a segment.
const SEGMENT: u64 = 1 << 20;

/// The data that survives a power cut.
#[derive(Clone)]
pub(crate) struct Machine {
    pub(crate) disk: SimDisk,
    index: MemoryStore,
    generations: Generations,
    seed: u64,
    segment: u64,
    pub(crate) notification_targets: Vec<cairn_gateway::NotificationTarget>,
}

/// The generations of a store, kept in memory. A power cut removes what was not persisted.
#[derive(Clone, Default)]
struct Generations(Arc<Mutex<BTreeMap<String, MemoryStore>>>);

impl StoreFactory for Generations {
    fn open(&self, name: &str) -> Result<Arc<dyn OrderedStore>, StoreError> {
        let mut stores = self.0.lock().unwrap();
        Ok(Arc::new(stores.entry(name.to_owned()).or_default().clone()))
    }

    fn remove(&self, name: &str) -> Result<(), StoreError> {
        self.0.lock().unwrap().remove(name);
        Ok(())
    }
}

impl Machine {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            disk: SimDisk::new(seed),
            index: MemoryStore::new(),
            generations: Generations::default(),
            seed,
            segment: SEGMENT,
            notification_targets: Vec::new(),
        }
    }

    /// Creates a machine whose segments have this size, which also limits the size of a shard.
    pub(crate) fn with_segments(seed: u64, segment: u64) -> Self {
        Self {
            segment,
            ..Self::new(seed)
        }
    }

    /// Returns the machine as its next start finds it.
    pub(crate) fn after_power_cut(&self, seed: u64) -> Self {
        let stores = self.generations.0.lock().unwrap();
        let kept = stores
            .iter()
            .map(|(name, store)| (name.clone(), store.crash()))
            .collect();
        Self {
            disk: self.disk.after_crash(seed),
            index: self.index.crash(),
            generations: Generations(Arc::new(Mutex::new(kept))),
            seed: seed ^ 0x5eed,
            segment: self.segment,
            notification_targets: self.notification_targets.clone(),
        }
    }

    /// Returns the number of batches that the stores have taken since they were last persisted.
    pub(crate) fn unpersisted(&self) -> u64 {
        let stores = self.generations.0.lock().unwrap();
        stores
            .values()
            .chain([&self.index])
            .map(MemoryStore::unpersisted)
            .sum()
    }

    /// Starts the node.
    pub(crate) async fn start(&self) -> Result<Node, String> {
        self.start_at(Arc::new(PausedClock::new())).await
    }

    /// Starts the node with a clock of the test.
    pub(crate) async fn start_at(&self, clock: Arc<dyn Clock>) -> Result<Node, String> {
        let entropy: Arc<dyn Entropy> = Arc::new(SimEntropy::new(self.seed));
        let disk: Arc<dyn Disk> = Arc::new(self.disk.clone());
        let storage = self.storage(Arc::clone(&disk), &entropy)?;
        let host = self
            .host(disk, Arc::clone(&clock), Arc::clone(&entropy))
            .await?;
        let metadata = Metadata::new(host, Arc::clone(&clock)).with_keys(keys(&entropy));
        let metadata = Arc::new(metadata);
        let disk_id = storage
            .disks()
            .first()
            .and_then(|status| status.disk)
            .ok_or("the node has no disk")?;
        introduce(metadata.as_ref(), disk_id).await?;
        let shards: Arc<dyn ShardService> = Arc::clone(&storage) as _;
        let service: Arc<dyn MetadataService> = Arc::clone(&metadata) as _;
        let nodes = Arc::new(BTreeMap::from([(disk_id, shards)]));
        let settings = GatewaySettings {
            notification_targets: self.notification_targets.clone(),
            ..GatewaySettings::default()
        };
        let gateway = GatewayBuilder::new(settings, clock, entropy, service, nodes).build();
        Ok(Node {
            gateway,
            metadata,
            storage,
        })
    }

    fn storage(
        &self,
        disk: Arc<dyn Disk>,
        entropy: &Arc<dyn Entropy>,
    ) -> Result<Arc<StorageNode>, String> {
        let source = DiskSource {
            disk,
            index: Box::new(self.index.clone()),
        };
        let settings = StorageSettings::inline(self.segment);
        StorageNode::open(CLUSTER, NodeId(NODE), vec![source], &settings, entropy)
            .map(Arc::new)
            .map_err(|error| error.to_string())
    }

    pub(crate) async fn host(
        &self,
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        entropy: Arc<dyn Entropy>,
    ) -> Result<RaftHost, String> {
        let mut settings = RaftSettings::new(CLUSTER, NODE).inline();
        settings.journal.segment_len = 512 << 10;
        settings.journal.segments = 2;
        // Syncs, snapshots and the reuse of journal segments must occur within a short workload.
        settings.sync_entries = 7;
        settings.snapshot_entries = 17;
        let stores = Arc::new(self.generations.clone());
        let machine = Box::new(StateMachine);
        let host = RaftHost::open(
            settings,
            disk,
            clock,
            entropy,
            stores,
            machine,
            Arc::new(NoPeers),
        )
        .await
        .map_err(|error| error.to_string())?;
        if !host.is_initialized() {
            let member = Member {
                id: NODE,
                address: String::new(),
            };
            host.initialize(vec![member])
                .await
                .map_err(|error| error.to_string())?;
        }
        if host.wait_ready(std::time::Duration::from_secs(30)).await {
            Ok(host)
        } else {
            Err("the voter does not become the leader".to_owned())
        }
    }
}

/// A running node.
pub(crate) struct Node {
    pub(crate) gateway: Gateway,
    pub(crate) metadata: Arc<Metadata>,
    pub(crate) storage: Arc<StorageNode>,
}

impl Node {
    /// Creates a planner for the only disk of the node. Returns the disk and the planner.
    pub(crate) fn planner(&self) -> (DiskId, Planner) {
        let first = self.storage.disks().into_iter().next();
        let disk = first.and_then(|status| status.disk).unwrap();
        let route = DiskRoute {
            shards: self.storage.clone(),
            inventory: self.storage.clone(),
            rebuild: None,
            release: Some(self.storage.clone()),
        };
        let disks = Arc::new(BTreeMap::from([(disk, route)]));
        (disk, Planner::new(Arc::clone(&self.metadata), disks))
    }

    /// Stops the node in an orderly way.
    pub(crate) async fn stop(self) -> Result<(), String> {
        self.metadata
            .host()
            .shutdown()
            .await
            .map_err(|error| error.to_string())?;
        self.storage.close().map_err(|error| error.to_string())
    }
}

/// The master key, which an operator gives to the node at each start.
pub(crate) fn keys(entropy: &Arc<dyn Entropy>) -> Arc<Keys> {
    let given = HeldKey {
        key: MasterKey::generate(&SimEntropy::new(NODE)),
        is_given: true,
    };
    Arc::new(Keys::new(
        Some(given),
        Box::new(Nowhere),
        Arc::clone(entropy),
    ))
}

/// Stores no key, because an operator has it.
#[derive(Debug)]
struct Nowhere;

impl KeyStore for Nowhere {
    fn store(&self, _key: &MasterKey) -> std::io::Result<()> {
        Err(std::io::Error::other(
            "the key of an operator is not stored",
        ))
    }
}

/// Whether the root user exists.
async fn has_root(metadata: &Metadata) -> Result<bool, String> {
    let query = Query {
        query: Some(Asked::GetUser(GetUser {
            access_key: ACCESS_KEY.to_owned(),
            sealed: true,
        })),
    };
    let answer = metadata.query(query).await;
    match answer.map_err(|error| error.to_string())?.answer {
        Some(Answer::Users(found)) => Ok(!found.users.is_empty()),
        other => Err(format!("{other:?}")),
    }
}

/// Stores the cluster settings and the root user if they do not exist.
async fn introduce(metadata: &Metadata, disk: DiskId) -> Result<(), String> {
    let class = StorageClass {
        name: "STANDARD".into(),
        coding: Some(Coding {
            data: 1,
            parity: 0,
            cell: 65_536,
            layout: 1,
        }),
        domain: "disk".into(),
    };
    let init = InitCluster {
        cluster: CLUSTER.to_vec().into(),
        generation: 1,
        disks: vec![DiskRow {
            disk: disk.0.to_vec().into(),
            node: NODE,
            zone: String::new(),
        }],
        classes: vec![class],
        partition_bits: 2,
        slots: vec![0; 8].into(),
    };
    let user = User {
        id: "root".into(),
        display_name: "root".into(),
        access_key: ACCESS_KEY.into(),
        secret_key: SECRET_KEY.into(),
        root: true,
        ..User::default()
    };
    let mut commands = vec![Command::InitCluster(init)];
    if !has_root(metadata).await? {
        commands.push(Command::PutUser(PutUser {
            user: Some(user),
            ..Default::default()
        }));
    }
    for command in commands {
        let reply = metadata
            .propose(0, 0, command)
            .await
            .map_err(|error| error.to_string())?;
        if !matches!(reply.refusal(), Refusal::None | Refusal::AlreadyInitialized) {
            return Err(format!("{reply:?}"));
        }
    }
    Ok(())
}
