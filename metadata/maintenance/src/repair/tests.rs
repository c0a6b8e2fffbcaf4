//! Repair on a state machine in memory, with disks that are sets of shards.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};

use cairn_boxed::boxed;
use cairn_model::Incarnation;
use cairn_rpc::{
    DiskRoute, Rebuild, Rebuilt, ShardCells, ShardDelete, ShardError, ShardFound, ShardHeader,
    ShardInventory, ShardRead, ShardRebuild, ShardService, ShardUpload,
};
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::cluster::{ClusterKey, ClusterRow};
use cairn_state::query;
use cairn_state_testing::moves::{
    chunk, commit, disk, leave, partition_of, row, upload, view, wide,
};
use cairn_state_testing::{State, audit, delete, end};
use cairn_wire::metadata::{Answer, ExtentWrite, MarkSuspect, RepairAnswer, Reply};
use cairn_world::sim::SimClock;

use super::listed::PAGES;
use super::*;
use crate::rebuilder::{AVOID_HANGING, REBUILD_TIMEOUT};
use crate::repair_state::RepairFacts;

mod growth;
mod releases;
mod unrecoverable;

type Records = BTreeMap<DiskId, BTreeSet<(ChunkId, Incarnation, u8)>>;

/// A cluster in memory: the metadata, the disks and their nodes.
struct Fake {
    state: Mutex<State>,
    disks: Mutex<Records>,
    down: Mutex<BTreeSet<DiskId>>,
    orders: Mutex<Vec<Rebuild>>,
    at_once: AtomicUsize,
    most_at_once: AtomicUsize,
    /// Most chunks in one page of chunks with missing shards.
    repair_page: AtomicU32,
    /// A clock on which every rebuild takes a minute.
    slow: Mutex<Option<SimClock>>,
    /// A disk that never answers.
    hangs: Mutex<Option<(DiskId, SimClock)>>,
    /// What the heartbeats say. Disks that are left out have not been heard.
    health: Mutex<HealthMap>,
    notes: Arc<Mutex<RepairNotes>>,
}

impl std::fmt::Debug for Fake {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Fake")
    }
}

/// All nodes of the cluster.
#[derive(Clone, Debug)]
struct Nodes(Arc<Fake>);

fn id(name: u8) -> DiskId {
    DiskId([name; 16])
}

impl Fake {
    fn new(state: State) -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::new(state),
            disks: Mutex::new((1..=6).map(|name| (id(name), BTreeSet::new())).collect()),
            down: Mutex::default(),
            orders: Mutex::default(),
            at_once: AtomicUsize::new(0),
            most_at_once: AtomicUsize::new(0),
            repair_page: AtomicU32::new(u32::MAX),
            slow: Mutex::default(),
            hangs: Mutex::default(),
            health: Mutex::default(),
            notes: Arc::default(),
        })
    }

    fn repair(self: &Arc<Self>, clock: &SimClock) -> Repair {
        let metadata: Arc<dyn RepairReplica> = Arc::clone(self) as _;
        Repair::new(
            metadata,
            Arc::new(Nodes(Arc::clone(self))),
            Arc::new(clock.clone()),
        )
    }

    /// The answer to `GetRepair`.
    fn answer(&self, clock: &SimClock) -> RepairAnswer {
        let state = self.state.lock().unwrap();
        let facts = RepairFacts {
            cluster: &view(&state),
            totals: &query::chunk_totals(&*state).unwrap(),
            least_spare_listed: query::least_spare_listed(&*state).unwrap(),
            health: &self.health(&[]),
            losses: &Default::default(),
            recoding: &Default::default(),
            now: clock.monotonic(),
            now_ms: state.now_ms,
        };
        facts.answer(lock(&self.notes).clone())
    }

    fn with<T>(&self, act: impl FnOnce(&mut State) -> T) -> T {
        act(&mut self.state.lock().unwrap())
    }

    /// Uploads and commits a chunk with the current partition table, without the `missing` shards.
    fn put(&self, session: u64, name: u8, missing: &[u32]) {
        let extent = self.with(|state| {
            let partition = u32::from(name) % 4;
            let epoch = row(state, partition).epoch;
            upload(state, session, (partition, name), epoch, missing)
        });
        self.store(&extent, missing);
        let reply = self.with(|state| commit(state, session, extent));
        assert_eq!(reply.refusal(), Refusal::None);
    }

    fn store(&self, extent: &ExtentWrite, missing: &[u32]) {
        let place = self.with(|state| row(state, partition_of(&extent.incarnation)));
        for shard in (0..4).filter(|shard| !missing.contains(&u32::from(*shard))) {
            let at = place.write_disk(usize::from(shard)).unwrap();
            let at = DiskId(at.as_ref().try_into().unwrap());
            let stamp = Incarnation::from_bytes(&extent.incarnation).unwrap();
            let record = (chunk_id(extent.sha256[0]), stamp, shard);
            self.disks
                .lock()
                .unwrap()
                .get_mut(&at)
                .unwrap()
                .insert(record);
        }
    }

    fn holds(&self, disk: DiskId, record: (ChunkId, Incarnation, u8)) -> bool {
        let disks = self.disks.lock().unwrap();
        let up = !self.down.lock().unwrap().contains(&disk);
        up && disks.get(&disk).is_some_and(|held| held.contains(&record))
    }

    /// Removes all shards of a chunk from the disks.
    fn destroy(&self, name: u8) {
        for held in self.disks.lock().unwrap().values_mut() {
            held.retain(|(chunk, _, _)| *chunk != chunk_id(name));
        }
    }

    /// Removes a disk and declares it lost.
    fn lose(&self, name: u8) {
        self.disks.lock().unwrap().remove(&id(name));
        self.with(|state| state.done(leave(name, true)));
    }

    fn suspect(&self, name: u8) {
        self.with(|state| {
            let incarnation = chunk(state, name).incarnation;
            state.done(Command::MarkSuspect(MarkSuspect {
                domain: 1,
                sha256: vec![name; 32].into(),
                incarnation,
                reason: "test".into(),
            }))
        });
    }

    /// Counts the chunks whose disks hold every shard where readers look first.
    fn whole(&self, names: std::ops::RangeInclusive<u8>) -> usize {
        let whole = |name: &u8| {
            let row = self.with(|state| chunk(state, *name));
            let place = self.with(|state| self::row(state, partition_of(&row.incarnation)));
            let stamp = Incarnation::from_bytes(&row.incarnation).unwrap();
            (0..4_u8).all(|shard| {
                let at = place.current[usize::from(shard)].as_ref();
                self.holds(
                    DiskId(at.try_into().unwrap()),
                    (chunk_id(*name), stamp, shard),
                )
            })
        };
        names.filter(whole).count()
    }
}

fn chunk_id(name: u8) -> ChunkId {
    ChunkId {
        domain: cairn_model::DomainId(1),
        sha256: cairn_model::Sha256([name; 32]),
    }
}

#[boxed]
impl MetadataService for Fake {
    async fn propose(
        &self,
        session: u64,
        op: u64,
        command: Command,
    ) -> Result<Reply, MetadataError> {
        Ok(self.with(|state| {
            let reply = state.run_as(session, op, command);
            audit::check(state);
            reply
        }))
    }

    async fn query(&self, mut query: Query) -> Result<Answer, MetadataError> {
        if let Some(Asked::GetMissingShards(asked)) = &mut query.query {
            asked.limit = asked.limit.min(self.repair_page.load(Ordering::SeqCst));
        }
        Ok(self.with(|state| query::answer(state, query).unwrap()))
    }

    async fn keep_alive(&self, _sessions: &[u64], _level: u32) -> Result<(), MetadataError> {
        Ok(())
    }
}

#[boxed]
impl RepairReplica for Fake {
    async fn totals(&self) -> Result<Vec<ChunkTotal>, MetadataError> {
        Ok(self.with(|state| query::chunk_totals(state).unwrap()))
    }

    fn health(&self, _: &[Disk]) -> HealthMap {
        self.health.lock().unwrap().clone()
    }

    fn repair_notes(&self) -> Arc<Mutex<RepairNotes>> {
        Arc::clone(&self.notes)
    }
}

impl ShardRoutes for Nodes {
    fn shards(&self, disk: DiskId) -> Option<Arc<dyn ShardService>> {
        self.route(disk).map(|route| route.shards)
    }

    fn route(&self, disk: DiskId) -> Option<DiskRoute> {
        self.0.disks.lock().unwrap().get(&disk)?;
        let node = Arc::new(self.clone());
        Some(DiskRoute {
            shards: node.clone(),
            inventory: node.clone(),
            rebuild: Some(node.clone()),
            release: Some(node),
        })
    }

    fn disks(&self) -> Vec<DiskId> {
        self.0.disks.lock().unwrap().keys().copied().collect()
    }

    fn is_reachable(&self, disk: DiskId) -> bool {
        !self.0.down.lock().unwrap().contains(&disk)
    }

    fn is_back_since(&self, _: DiskId, _: Duration) -> bool {
        false
    }
}

#[boxed]
impl ShardRebuild for Nodes {
    async fn rebuild(&self, order: Rebuild) -> Result<Rebuilt, ShardError> {
        let fake = &self.0;
        let now = fake.at_once.fetch_add(1, Ordering::SeqCst) + 1;
        fake.most_at_once.fetch_max(now, Ordering::SeqCst);
        tokio::task::yield_now().await;
        fake.at_once.fetch_sub(1, Ordering::SeqCst);
        fake.orders.lock().unwrap().push(order.clone());
        if let Some(clock) = fake.slow.lock().unwrap().as_ref() {
            clock.advance(Duration::from_secs(60));
        }
        let hangs = fake.hangs.lock().unwrap().clone();
        if let Some((_, clock)) = hangs.filter(|(disk, _)| *disk == order.disk) {
            clock.advance(REBUILD_TIMEOUT);
            std::future::pending::<()>().await;
        }
        let record = (order.chunk, order.incarnation, order.shard);
        let is_there = fake.holds(order.disk, record);
        let is_computed = order.thorough && order.shard >= 2;
        if is_there && !is_computed {
            return Ok(Rebuilt::Found);
        }
        let good: BTreeSet<u8> = (order.sources.iter())
            .filter(|(shard, disk)| fake.holds(*disk, (order.chunk, order.incarnation, *shard)))
            .map(|(shard, _)| *shard)
            .collect();
        if good.len() < 2 && !good.contains(&order.shard) {
            let down = fake.down.lock().unwrap();
            let away = order.sources.iter().filter(|(_, disk)| down.contains(disk));
            let hoped: BTreeSet<u8> = away.map(|(shard, _)| *shard).chain(good).collect();
            if hoped.len() >= 2 || hoped.contains(&order.shard) {
                return Err(ShardError::Unavailable("a source is away".to_owned()));
            }
            return Err(ShardError::Missing);
        }
        if is_there {
            return Ok(Rebuilt::Found);
        }
        let mut disks = fake.disks.lock().unwrap();
        let Some(held) = disks.get_mut(&order.disk) else {
            return Err(ShardError::NotMine);
        };
        held.insert(record);
        Ok(Rebuilt::Written)
    }
}

#[boxed]
impl ShardService for Nodes {
    async fn prepare(&self, _: ShardHeader) -> Result<Box<dyn ShardUpload>, ShardError> {
        Err(ShardError::Refused("repair does not upload itself"))
    }

    async fn read(&self, _: ShardRead) -> Result<ShardCells, ShardError> {
        Err(ShardError::Refused("repair does not read itself"))
    }

    async fn delete(&self, _: DiskId, _: u16, _: &[ShardDelete]) -> Result<(), ShardError> {
        Err(ShardError::Refused("repair deletes nothing"))
    }

    async fn space(&self, _: DiskId) -> Result<(u64, u64), ShardError> {
        Err(ShardError::Refused("no such call expected"))
    }
}

#[boxed]
impl ShardInventory for Nodes {
    async fn inventory(
        &self,
        _: DiskId,
        _: Option<(Incarnation, u8)>,
        _: usize,
    ) -> Result<Vec<ShardFound>, ShardError> {
        Err(ShardError::Refused("repair reads rows, not inventories"))
    }
}

/// Runs steps until none has changed anything for a minute.
async fn settle(repair: &mut Repair, clock: &SimClock) {
    let mut quiet = 0;
    for _ in 0..2_000 {
        if repair.advance().await.unwrap() {
            quiet = 0;
        } else {
            quiet += 1;
            clock.advance(Duration::from_secs(5));
        }
        if quiet == 12 {
            return;
        }
    }
    panic!("repair never ends");
}

/// A cluster without spare disks, so that no slot can move.
fn tight() -> Arc<Fake> {
    let fake = Fake::new(wide().raised());
    edit_members(&fake, |cluster| cluster.disks.truncate(4));
    fake
}

fn edit_members(fake: &Fake, edit: impl FnOnce(&mut ClusterRow)) {
    fake.with(|state| {
        let mut cluster = state.row(&ClusterKey).unwrap();
        edit(&mut cluster);
        let row = ClusterKey::encode_row(&cluster);
        state.rows.insert(ClusterKey.encode(), row);
    });
}

fn join(fake: &Fake, name: u8) {
    let new = Disk {
        disk: disk(name),
        node: u64::from(name),
        zone: String::new(),
    };
    edit_members(fake, |cluster| cluster.disks.push(new));
}

/// After a disk is lost and replaced, every chunk has all its shards again.
#[tokio::test]
async fn a_lost_disk_is_replaced_and_every_row_is_whole_again() {
    let clock = SimClock::new();
    let fake = tight();
    let mut repair = fake.repair(&clock);
    let session = fake.with(State::begin);
    for name in 1..=24 {
        fake.put(session, name, &[]);
    }
    fake.lose(2);
    repair.advance().await.unwrap();
    assert!(
        fake.orders.lock().unwrap().is_empty(),
        "there is no disk to move to"
    );
    join(&fake, 6);
    settle(&mut repair, &clock).await;
    let cluster = fake.with(|state| view(state));
    assert_eq!(
        cluster.moves.len(),
        4,
        "the shards are on the new disk, but the slots are not cut over"
    );
    assert_eq!(
        fake.whole(1..=24),
        0,
        "a session from before the moves is open"
    );
    assert_eq!(fake.disks.lock().unwrap()[&id(6)].len(), 24);
    // The session ends.
    fake.with(|state| state.done(end(session)));
    settle(&mut repair, &clock).await;
    assert_eq!(fake.whole(1..=24), 24);
    let cluster = fake.with(|state| view(state));
    assert!(cluster.moves.is_empty() && cluster.leaving.is_empty());
    assert!(
        cluster.disks.iter().all(|one| one.disk != disk(2)),
        "the lost disk was removed"
    );
    assert_eq!(fake.most_at_once.load(Ordering::SeqCst), 24, "one batch");
}

#[tokio::test]
async fn all_disks_rebuild_at_once_and_each_has_one_batch_at_a_time() {
    let clock = SimClock::new();
    let fake = tight();
    let mut repair = fake.repair(&clock);
    let session = fake.with(State::begin);
    for name in 0..120 {
        fake.put(session, name, &[u32::from(name) / 4 % 4]);
    }
    assert!(repair.advance().await.unwrap());
    assert_eq!(fake.whole(0..=119), 120);
    let most = fake.most_at_once.load(Ordering::SeqCst);
    assert_eq!(most, 4 * limits::REBUILD_BATCH_MAX);
}

/// A session from before the move commits a chunk that the pass did not see. Its shard is missing on the new disk, and
/// is rebuilt before the slot is cut over.
#[tokio::test]
async fn a_chunk_that_is_committed_behind_the_pass_is_repaired() {
    let clock = SimClock::new();
    let fake = tight();
    let mut repair = fake.repair(&clock);
    let old = fake.with(State::begin);
    let written = fake.with(|state| upload(state, old, (1, 1), 1, &[]));
    fake.store(&written, &[]);
    join(&fake, 6);
    fake.with(|state| state.done(leave(2, false)));
    settle(&mut repair, &clock).await;
    assert!(!fake.with(|state| view(state)).moves.is_empty());
    let reply = fake.with(|state| commit(state, old, written));
    assert_eq!(reply.refusal(), Refusal::None);
    assert_eq!(fake.with(|state| chunk(state, 1)).missing.len(), 1);
    fake.with(|state| state.done(end(old)));
    settle(&mut repair, &clock).await;
    assert!(fake.with(|state| chunk(state, 1)).missing.is_empty());
    assert_eq!(fake.whole(1..=1), 1);
    let cluster = fake.with(|state| view(state));
    let mut rows = cluster.partitions.iter();
    assert!(rows.all(|row| !row.current.contains(&disk(2))));
}

#[tokio::test]
async fn the_most_endangered_chunks_are_repaired_first() {
    let clock = SimClock::new();
    let fake = tight();
    let mut repair = fake.repair(&clock);
    let session = fake.with(State::begin);
    for (name, missing) in [(1, &[3][..]), (2, &[]), (3, &[0])] {
        fake.put(session, name, missing);
    }
    fake.suspect(3);
    repair.advance().await.unwrap();
    let first = fake.orders.lock().unwrap()[0].clone();
    assert_eq!(first.chunk, chunk_id(3));
    settle(&mut repair, &clock).await;
    assert_eq!(fake.whole(1..=3), 3);
    for name in 1..=3 {
        let row = fake.with(|state| chunk(state, name));
        assert!(row.missing.is_empty() && !row.suspect);
    }
    assert!(
        fake.orders
            .lock()
            .unwrap()
            .iter()
            .all(|order| order.chunk != chunk_id(2))
    );
}

#[tokio::test]
async fn chunks_on_a_disk_that_is_away_are_repaired_later() {
    let clock = SimClock::new();
    let fake = tight();
    let mut repair = fake.repair(&clock);
    let session = fake.with(State::begin);
    fake.put(session, 1, &[3]);
    fake.put(session, 2, &[]);
    fake.suspect(2);
    fake.down.lock().unwrap().insert(id(4));
    settle(&mut repair, &clock).await;
    assert_eq!(fake.with(|state| chunk(state, 1)).missing.len(), 1);
    assert!(
        fake.with(|state| chunk(state, 2)).suspect,
        "a suspect chunk needs all its shards"
    );
    fake.down.lock().unwrap().clear();
    settle(&mut repair, &clock).await;
    assert!(fake.with(|state| chunk(state, 1)).missing.is_empty());
    assert!(!fake.with(|state| chunk(state, 2)).suspect);
}

#[tokio::test]
async fn a_failed_rebuild_is_retried_after_a_pause_and_does_not_hide_others() {
    let clock = SimClock::new();
    let fake = tight();
    let mut repair = fake.repair(&clock);
    let session = fake.with(State::begin);
    fake.put(session, 1, &[3]);
    fake.put(session, 2, &[3]);
    fake.destroy(1);
    assert!(repair.advance().await.unwrap());
    assert!(fake.with(|state| chunk(state, 2)).missing.is_empty());
    let tried = fake.orders.lock().unwrap().len();
    assert!(!repair.advance().await.unwrap());
    assert_eq!(
        fake.orders.lock().unwrap().len(),
        tried,
        "it is not retried yet"
    );
    clock.advance(REST);
    assert!(!repair.advance().await.unwrap());
    let all = tried + 6;
    assert_eq!(
        fake.orders.lock().unwrap().len(),
        all,
        "all shards of a suspect chunk are tried, and its parity twice"
    );
    assert_eq!(fake.with(|state| chunk(state, 1)).missing.len(), 1);
}

/// More chunks than one step reads cannot be repaired, and the last one can.
#[tokio::test]
async fn chunks_that_cannot_be_repaired_do_not_hide_those_behind_them() {
    let clock = SimClock::new();
    let fake = tight();
    let mut repair = fake.repair(&clock);
    let session = fake.with(State::begin);
    let last = u8::try_from(2 * PAGES).unwrap();
    for name in 1..=last {
        fake.put(session, name, &[3]);
    }
    (1..last).for_each(|name| fake.destroy(name));
    fake.repair_page.store(1, Ordering::SeqCst);
    for _ in 0..4 * PAGES {
        repair.advance().await.unwrap();
        clock.advance(Repair::POLL);
    }
    assert!(fake.with(|state| chunk(state, last)).missing.is_empty());
    assert_eq!(fake.with(|state| chunk(state, 1)).missing.len(), 1);
}

#[tokio::test]
async fn chunks_that_wait_for_a_disk_are_skipped_at_once() {
    let clock = SimClock::new();
    let fake = tight();
    let mut repair = fake.repair(&clock);
    let session = fake.with(State::begin);
    let last = u8::try_from(PAGES).unwrap();
    for name in 1..last {
        fake.put(session, name, &[3]);
    }
    fake.put(session, last, &[0]);
    fake.repair_page.store(1, Ordering::SeqCst);
    fake.down.lock().unwrap().insert(id(4));
    assert!(repair.advance().await.unwrap());
    assert!(fake.with(|state| chunk(state, last)).missing.is_empty());
}

#[tokio::test]
async fn a_chunk_in_danger_does_not_wait_for_the_walk_through_all_chunks() {
    let clock = SimClock::new();
    let fake = tight();
    let mut repair = fake.repair(&clock);
    let session = fake.with(State::begin);
    for name in 1..=8 {
        fake.put(session, name, &[3]);
    }
    fake.repair_page.store(1, Ordering::SeqCst);
    for _ in 0..3 {
        assert!(repair.advance().await.unwrap());
    }
    fake.suspect(8);
    for _ in 0..2 {
        assert!(repair.advance().await.unwrap());
    }
    assert!(!fake.with(|state| chunk(state, 8)).suspect);
    assert_eq!(fake.with(|state| chunk(state, 7)).missing.len(), 1);
}

#[tokio::test]
async fn the_pause_begins_after_the_rebuild() {
    let clock = SimClock::new();
    let fake = tight();
    let mut repair = fake.repair(&clock);
    let session = fake.with(State::begin);
    fake.put(session, 1, &[3]);
    fake.destroy(1);
    *fake.slow.lock().unwrap() = Some(clock.clone());
    // After the first failure the chunk is suspect, so the second attempt tries all four shards, and its parity twice.
    for tried in [1, 1, 7] {
        assert!(!repair.advance().await.unwrap());
        assert_eq!(fake.orders.lock().unwrap().len(), tried);
        clock.advance(REST / 2);
    }
}

/// Forty chunks lack a shard on the disk that hangs. Only the first batch may wait for that disk.
#[tokio::test]
async fn a_disk_that_hangs_is_waited_for_once() {
    let clock = SimClock::new();
    let fake = tight();
    let mut repair = fake.repair(&clock);
    let session = fake.with(State::begin);
    for name in 1..=40 {
        fake.put(session, name, &[1]);
    }
    fake.put(session, 41, &[3]);
    *fake.hangs.lock().unwrap() = Some((id(2), clock.clone()));
    let orders = || {
        let orders = fake.orders.lock().unwrap();
        orders.iter().filter(|order| order.disk == id(2)).count()
    };
    for _ in 0..3 {
        repair.advance().await.unwrap();
        assert_eq!(orders(), limits::REBUILD_BATCH_MAX);
    }
    assert_eq!(fake.whole(1..=41), 1);
    *fake.hangs.lock().unwrap() = None;
    clock.advance(AVOID_HANGING);
    settle(&mut repair, &clock).await;
    assert_eq!(fake.whole(1..=41), 41);
}

#[tokio::test]
async fn a_shard_that_cannot_be_rebuilt_keeps_its_slot_from_moving() {
    let clock = SimClock::new();
    let fake = tight();
    let mut repair = fake.repair(&clock);
    let session = fake.with(State::begin);
    for name in 1..=8 {
        fake.put(session, name, &[]);
    }
    fake.with(|state| state.done(end(session)));
    fake.destroy(1);
    join(&fake, 6);
    fake.with(|state| state.done(leave(2, false)));
    for _ in 0..60 {
        repair.advance().await.unwrap();
        clock.advance(Duration::from_secs(1));
    }
    let cluster = fake.with(|state| view(state));
    assert_eq!(cluster.moves.len(), 1);
    assert_eq!(cluster.moves[0].partition, 1);
    assert_eq!(fake.whole(2..=8), 7);
    assert!(
        cluster.disks.iter().any(|one| one.disk == disk(2)),
        "a partition still names the disk"
    );
    fake.with(|state| state.done(delete("1")));
    settle(&mut repair, &clock).await;
    let cluster = fake.with(|state| view(state));
    assert!(cluster.moves.is_empty(), "the chunk is not needed any more");
}

/// Chunk 1 has no shards left. If it kept its slot from moving, the lost disk could never be removed.
#[tokio::test]
async fn a_lost_chunk_does_not_delay_the_removal_of_its_disk() {
    let clock = SimClock::new();
    let fake = tight();
    let mut repair = fake.repair(&clock);
    let session = fake.with(State::begin);
    for name in 1..=8 {
        fake.put(session, name, &[]);
    }
    fake.with(|state| state.done(end(session)));
    fake.destroy(1);
    join(&fake, 6);
    fake.lose(2);
    settle(&mut repair, &clock).await;
    let cluster = fake.with(|state| view(state));
    assert!(cluster.moves.is_empty());
    assert!(cluster.disks.iter().all(|one| one.disk != disk(2)));
    assert_eq!(fake.whole(2..=8), 7);
    // The row of chunk 1 records no missing shard, though no disk has a shard of the chunk.
    let session = fake.with(State::begin);
    fake.put(session, 1, &[]);
    assert_eq!(
        fake.whole(1..=8),
        8,
        "an upload of the same bytes stores them again"
    );
}

#[tokio::test]
async fn a_move_to_a_disk_that_is_lost_is_abandoned() {
    let clock = SimClock::new();
    let fake = tight();
    let mut repair = fake.repair(&clock);
    let session = fake.with(State::begin);
    for name in 1..=8 {
        fake.put(session, name, &[]);
    }
    join(&fake, 6);
    fake.lose(2);
    settle(&mut repair, &clock).await;
    // The shards of these chunks are written to the next disks only.
    for name in 9..=16 {
        fake.put(session, name, &[]);
    }
    fake.lose(6);
    join(&fake, 5);
    settle(&mut repair, &clock).await;
    fake.with(|state| state.done(end(session)));
    settle(&mut repair, &clock).await;
    assert_eq!(fake.whole(1..=16), 16);
    let cluster = fake.with(|state| view(state));
    let members: Vec<u8> = cluster.disks.iter().map(|one| one.disk[0]).collect();
    assert_eq!(members, [1, 3, 4, 5]);
}

#[tokio::test]
async fn shards_on_a_next_disk_that_is_lost_are_rebuilt_on_the_current_one() {
    let clock = SimClock::new();
    let fake = tight();
    let mut repair = fake.repair(&clock);
    join(&fake, 6);
    fake.with(|state| state.done(leave(2, false)));
    let session = fake.with(State::begin);
    for _ in 0..4 {
        repair.advance().await.unwrap();
    }
    for name in 1..=8 {
        fake.put(session, name, &[]);
    }
    fake.lose(6);
    join(&fake, 5);
    settle(&mut repair, &clock).await;
    fake.with(|state| state.done(end(session)));
    settle(&mut repair, &clock).await;
    assert_eq!(fake.whole(1..=8), 8);
}

#[tokio::test]
async fn a_new_disk_gets_its_share() {
    let clock = SimClock::new();
    let fake = Fake::new(wide().raised());
    growth::weigh(&fake);
    let mut repair = fake.repair(&clock);
    let session = fake.with(State::begin);
    for name in 1..=16 {
        fake.put(session, name, &[]);
    }
    fake.with(|state| state.done(end(session)));
    settle(&mut repair, &clock).await;
    assert_eq!(fake.whole(1..=16), 16);
    let cluster = fake.with(|state| view(state));
    let on = |name: u8| {
        let rows = cluster.partitions.iter();
        rows.filter(|row| row.current.contains(&disk(name))).count()
    };
    let shares: Vec<usize> = (1..=6).map(on).collect();
    // Four partitions are too few for even shares, which the placement crate tests.
    let some = shares.iter().all(|share| (1..=4).contains(share));
    assert!(some, "{shares:?}");
    assert!(cluster.moves.is_empty());
}

/// Moves store their positions only once the chunks are indexed.
#[tokio::test]
async fn a_new_leadership_of_an_older_store_verifies_all_shards_again() {
    let clock = SimClock::new();
    let fake = growth::stored_at(wide(), 1);
    growth::raise_level(&fake);
    let mut repair = fake.repair(&clock);
    join(&fake, 6);
    fake.with(|state| state.done(leave(2, false)));
    repair.advance().await.unwrap();
    assert_eq!(fake.with(|state| view(state)).moves.len(), 4);
    repair.advance().await.unwrap();
    repair.start_over();
    // The shards that the other leader had verified are lost.
    fake.disks.lock().unwrap().get_mut(&id(6)).unwrap().clear();
    settle(&mut repair, &clock).await;
    assert_eq!(fake.whole(1..=1), 1);
}

#[tokio::test]
async fn there_is_nothing_to_repair_before_the_first_table() {
    let clock = SimClock::new();
    let fake = Fake::new(State::default());
    assert!(!fake.repair(&clock).advance().await.unwrap());
}
