//! The check after a restore on a cluster with one voter, with disks that are lists of shards.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::Mutex;
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_maintenance::leader_task::{LeaderTask as _, Runner};
use cairn_maintenance::recheck_disks::RecheckDisks;
use cairn_maintenance::replica::Replica as _;
use cairn_maintenance::unfreeze_deletion::UnfreezeDeletion;
use cairn_model::{ChunkId, DiskId, DomainId, Incarnation, SessionId, Sha256, limits};
use cairn_rpc::{
    DiskRoute, MetadataService as _, ShardCells, ShardDelete, ShardError, ShardFound, ShardHeader,
    ShardInventory, ShardRead, ShardRoutes, ShardService, ShardUpload,
};
use cairn_state_testing::{State, begin};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{AddDisks, BumpGeneration, Chunk, Disk, DiskStatus, Refusal, Reply};
use cairn_world::Clock as _;
use tokio::sync::watch;

use crate::Metadata;
use crate::planner::audit_tests::{World, world};
use crate::planner::reach_floor;

const WHILE: Duration = Duration::from_secs(40);

/// The shards on three disks, and the disks that are away.
#[derive(Debug, Default)]
struct Lists {
    found: BTreeMap<DiskId, Vec<ShardFound>>,
    away: Mutex<BTreeSet<DiskId>>,
    /// The metadata in which a session begins while disk 1 is searched for foreign shards. The session
    /// writes a shard to that disk.
    late: Mutex<Option<Arc<Metadata>>>,
}

#[derive(Clone, Debug)]
struct Disks(Arc<Lists>);

fn id(name: u8) -> DiskId {
    DiskId([name; 16])
}

fn away<T>() -> Result<T, ShardError> {
    Err(ShardError::Unavailable("away".to_owned()))
}

#[boxed]
impl ShardService for Disks {
    async fn prepare(&self, _header: ShardHeader) -> Result<Box<dyn ShardUpload>, ShardError> {
        away()
    }

    async fn read(&self, _read: ShardRead) -> Result<ShardCells, ShardError> {
        away()
    }

    async fn delete(
        &self,
        _disk: DiskId,
        _: u16,
        _deletes: &[ShardDelete],
    ) -> Result<(), ShardError> {
        away()
    }

    async fn space(&self, _disk: DiskId) -> Result<(u64, u64), ShardError> {
        away()
    }
}

#[boxed]
impl ShardInventory for Disks {
    async fn inventory(
        &self,
        disk: DiskId,
        after: Option<(Incarnation, u8)>,
        limit: usize,
    ) -> Result<Vec<ShardFound>, ShardError> {
        if self.0.away.lock().unwrap().contains(&disk) {
            return away();
        }
        let mut all = self.0.found.get(&disk).cloned().unwrap_or_default();
        let late = if disk == id(1) && limit == 1 {
            self.0.late.lock().unwrap().take()
        } else {
            None
        };
        if let Some(metadata) = late {
            let session = metadata.propose(0, 0, begin()).await.unwrap().number;
            let mut written = all[0];
            written.incarnation = stamp(2, session);
            all.push(written);
        }
        all.sort_by_key(|shard| (shard.incarnation, shard.shard));
        let later = |shard: &ShardFound| Some((shard.incarnation, shard.shard)) > after;
        Ok(all.into_iter().filter(later).take(limit).collect())
    }
}

impl ShardRoutes for Disks {
    fn shards(&self, _disk: DiskId) -> Option<Arc<dyn ShardService>> {
        None
    }

    fn route(&self, _disk: DiskId) -> Option<DiskRoute> {
        Some(DiskRoute {
            shards: Arc::new(self.clone()),
            inventory: Arc::new(self.clone()),
            rebuild: None,
            release: None,
        })
    }

    fn disks(&self) -> Vec<DiskId> {
        self.0.found.keys().copied().collect()
    }

    fn is_reachable(&self, _disk: DiskId) -> bool {
        true
    }

    fn is_back_since(&self, _disk: DiskId, _moment: Duration) -> bool {
        false
    }
}

struct Rig {
    world: World,
    lists: Arc<Lists>,
}

impl Rig {
    /// Stores chunk 1 and then begins a new generation. `places` has the shards of the chunk that are left, as
    /// (shard, disk), and `foreign` the incarnations of other shards on disk 1.
    async fn new(places: &[(u8, u8)], foreign: &[Incarnation]) -> Self {
        let world = world(true).await;
        let propose = async |session: u64, operation: u64, command: Command| -> Reply {
            let reply = world.metadata.propose(session, operation, command).await;
            let reply = reply.unwrap();
            assert_eq!(reply.refusal(), Refusal::None, "{}", reply.detail);
            reply
        };
        let session = propose(0, 0, begin()).await.number;
        let put = State::with_bucket().put(session, "a", &[1]);
        propose(session, 1, put).await;
        // The chunk is older than the index by incarnation, and no task indexes it.
        reach_floor(&world.metadata).await.unwrap();
        let row = chunk(&world.metadata).await;
        let stamp = Incarnation::from_bytes(&row.incarnation).unwrap();
        propose(
            0,
            0,
            Command::BumpGeneration(BumpGeneration {
                site: 2,
                ..BumpGeneration::default()
            }),
        )
        .await;
        let mut lists = Lists::default();
        let found = |incarnation, shard| ShardFound {
            chunk: ChunkId {
                domain: DomainId(1),
                sha256: Sha256([1; 32]),
            },
            incarnation,
            shard,
        };
        for (shard, disk) in places {
            let disk = lists.found.entry(id(*disk)).or_default();
            disk.push(found(stamp, *shard));
        }
        for incarnation in foreign {
            let disk = lists.found.entry(id(1)).or_default();
            disk.push(found(*incarnation, 0));
        }
        let lists = Arc::new(lists);
        Self { world, lists }
    }

    /// Every disk but those in `but` reports that it refuses writes of generations before `at`.
    fn fence(&self, at: u32, but: &[u8]) {
        for name in (1..=3_u8).filter(|name| !but.contains(name)) {
            let status = DiskStatus {
                disk: vec![name; 16].into(),
                fenced: at,
                ..DiskStatus::default()
            };
            let node = cairn_model::NodeId(name.into());
            self.world.metadata.note_status(node, vec![status]);
        }
    }

    /// Adds disk 4 to the node of disk 1. It reports that it refuses the generations before `fenced`.
    async fn admit_later_disk(&self, fenced: u32) {
        let metadata = &self.world.metadata;
        let disk = Disk {
            disk: vec![4; 16].into(),
            ..metadata.cluster().await.unwrap().disks.remove(0)
        };
        let status = DiskStatus {
            disk: disk.disk.clone(),
            fenced,
            ..DiskStatus::default()
        };
        let command = Command::AddDisks(AddDisks { disks: vec![disk] });
        let reply = metadata.propose(0, 0, command).await.unwrap();
        assert_eq!(reply.refusal(), Refusal::None, "{}", reply.detail);
        metadata.note_status(cairn_model::NodeId(4), vec![status]);
    }

    /// Runs the task for a while. Returns whether deletion is still frozen.
    async fn is_frozen_still(&self) -> bool {
        let (stop, stopping) = watch::channel(false);
        let disks = Arc::new(Disks(Arc::clone(&self.lists)));
        let metadata = &self.world.metadata;
        let task = UnfreezeDeletion::new(metadata.clone(), disks);
        let running = tokio::spawn(Runner::new(metadata.clone(), task).run(stopping));
        self.world.clock.sleep(WHILE).await;
        stop.send_replace(true);
        running.await.unwrap();
        let cluster = self.world.metadata.cluster().await.unwrap();
        cluster.frozen_since != 0
    }
}

async fn chunk(metadata: &Metadata) -> Chunk {
    let key = ChunkId {
        domain: DomainId(1),
        sha256: Sha256([1; 32]),
    };
    metadata.chunks(vec![key]).await.unwrap().remove(0)
}

const WHOLE: [(u8, u8); 3] = [(0, 1), (1, 2), (2, 3)];

#[tokio::test(start_paused = true)]
async fn deletion_is_allowed_once_every_disk_has_fenced_and_was_searched() {
    let rig = Rig::new(&WHOLE, &[]).await;
    assert!(rig.is_frozen_still().await, "no disk has fenced");
    rig.fence(2, &[3]);
    assert!(rig.is_frozen_still().await, "one has not");
    rig.fence(1, &[1, 2]);
    assert!(rig.is_frozen_still().await, "an older generation");
    rig.fence(2, &[]);
    rig.lists.away.lock().unwrap().insert(id(2));
    assert!(rig.is_frozen_still().await, "one is away");
    rig.lists.away.lock().unwrap().clear();
    assert!(!rig.is_frozen_still().await);
    assert!(chunk(&rig.world.metadata).await.missing.is_empty());
}

#[tokio::test(start_paused = true)]
async fn missing_shards_are_recorded_before_deletion_is_allowed() {
    let rig = Rig::new(&[(0, 1), (1, 3)], &[]).await;
    rig.fence(2, &[]);
    assert!(!rig.is_frozen_still().await);
    let row = chunk(&rig.world.metadata).await;
    let missing: Vec<(u32, Option<u8>)> = row
        .missing
        .iter()
        .map(|missing| (missing.shard, missing.found.first().copied()))
        .collect();
    assert_eq!(
        (missing, row.suspect),
        (vec![(1, Some(3)), (2, None)], true)
    );
}

#[tokio::test(start_paused = true)]
async fn a_disk_that_joins_during_the_check_must_fence_and_is_searched_for_all_chunks() {
    let rig = Rig::new(&[(0, 1), (1, 4), (2, 4)], &[]).await;
    rig.fence(2, &[]);
    let metadata = &rig.world.metadata;
    let disks = Arc::new(Disks(Arc::clone(&rig.lists)));
    let mut task = UnfreezeDeletion::new(metadata.clone(), disks);
    while !task.searches_successors() {
        task.step().await.unwrap();
    }
    let found = async || -> Vec<Option<u8>> {
        let missing = chunk(metadata).await.missing;
        let disks = missing.iter().map(|one| one.found.first().copied());
        disks.collect()
    };
    assert_eq!(found().await, [None, None]);
    for (fenced, is_frozen) in [(1, true), (2, false)] {
        rig.admit_later_disk(fenced).await;
        for _ in 0..20 {
            task.step().await.unwrap();
        }
        assert_eq!(task.is_frozen().unwrap(), is_frozen, "fenced at {fenced}");
    }
    assert_eq!(found().await, [Some(4), Some(4)]);
}

/// One of two disks in doubt does not answer. The shard that the other one lost is found all the same.
#[tokio::test(start_paused = true)]
async fn an_unreachable_disk_does_not_delay_others() {
    let rig = Rig::new(&[(0, 1), (2, 3)], &[]).await;
    let status = |name: u8| DiskStatus {
        disk: vec![name; 16].into(),
        doubt: 7,
        ready: true,
        ..DiskStatus::default()
    };
    let node = cairn_model::NodeId(1);
    let metadata = &rig.world.metadata;
    metadata.note_status(node, vec![status(2), status(3)]);
    rig.lists.away.lock().unwrap().insert(id(3));
    let (stop, stopping) = watch::channel(false);
    let disks = Arc::new(Disks(Arc::clone(&rig.lists)));
    let task = RecheckDisks::new(metadata.clone(), disks);
    let running = tokio::spawn(Runner::new(metadata.clone(), task).run(stopping));
    rig.world.clock.sleep(WHILE).await;
    stop.send_replace(true);
    running.await.unwrap();
    assert!(chunk(metadata).await.suspect);
}

#[tokio::test(start_paused = true)]
async fn deletion_stays_frozen_after_an_audit_with_discrepancies() {
    let rig = Rig::new(&WHOLE, &[]).await;
    rig.world.damage();
    rig.fence(2, &[]);
    assert!(rig.is_frozen_still().await);
}

fn stamp(generation: u16, session: u64) -> Incarnation {
    Incarnation {
        group: 1,
        generation,
        session: SessionId(session),
        counter: 1,
    }
}

#[tokio::test(start_paused = true)]
async fn a_foreign_shard_behind_one_that_is_written_during_the_search_is_found() {
    let rig = Rig::new(&WHOLE, &[stamp(3, 1)]).await;
    *rig.lists.late.lock().unwrap() = Some(Arc::clone(&rig.world.metadata));
    rig.fence(2, &[]);
    assert!(rig.is_frozen_still().await);
    let is_used = rig.lists.late.lock().unwrap().is_none();
    assert!(is_used, "the session must begin during the search");
}

#[tokio::test(start_paused = true)]
async fn a_generation_that_was_used_before_keeps_deletion_frozen() {
    let used = stamp(2, (2 << limits::GENERATION_SESSION_BITS) + 50);
    for foreign in [stamp(3, 1), used] {
        let rig = Rig::new(&WHOLE, &[foreign]).await;
        rig.fence(2, &[]);
        assert!(rig.is_frozen_still().await, "{foreign:?}");
    }
    let rig = Rig::new(&WHOLE, &[stamp(1, 1 << 20)]).await;
    rig.fence(3, &[]);
    assert!(rig.is_frozen_still().await, "a disk knows of another");
    rig.fence(2, &[]);
    assert!(
        !rig.is_frozen_still().await,
        "orphans of this cluster do no harm"
    );
}

#[tokio::test(start_paused = true)]
async fn deletion_stays_frozen_while_a_candidate_can_be_neither_adopted_nor_ruled_out() {
    let rig = Rig::new(&[], &[stamp(1, 90).in_pool(1)]).await;
    rig.fence(2, &[]);
    assert!(rig.is_frozen_still().await, "the chunks are not indexed");
    let metadata = &rig.world.metadata;
    let index = Command::IndexChunks(Default::default());
    metadata.propose(0, 0, index).await.unwrap();
    assert!(metadata.cluster().await.unwrap().is_indexed);
    assert!(rig.is_frozen_still().await, "the node does not inspect it");

    let rig = Rig::new(&[], &[]).await;
    rig.fence(2, &[]);
    assert!(!rig.is_frozen_still().await, "there is no candidate");
}
