//! The planner of a cluster with one voter, with disks that are slow, full, or do not answer.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_maintenance::DISK_TIMEOUT;
use cairn_maintenance::backup_holds::HOLDS;
use cairn_maintenance::find_orphans::EVERY;
use cairn_maintenance::maintenance::{AVOID_HANGING, PAGE};
use cairn_maintenance::repair::RepairReplica as _;
use cairn_model::{ChunkId, DiskId, DomainId, Incarnation, NodeId, SessionId, Sha256, limits};
use cairn_rpc::{
    DiskRoute, MetadataService as _, ShardCells, ShardDelete, ShardError, ShardFound, ShardHeader,
    ShardInventory, ShardRead, ShardService, ShardUpload,
};
use cairn_state_testing::{begin, end};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    DiskStatus, GetGarbage, JudgeOrphans, Orphan, PutReader, Refusal, StepJob, SubmitJob,
};
use cairn_world::Clock as _;

use super::*;
use crate::planner::audit_tests::{PausedClock, World, world};

/// How long a disk takes to answer with one page of its inventory.
const ANSWER: Duration = Duration::from_secs(5);

/// How disks answer deletes.
#[derive(Clone, Copy, Debug)]
enum Answers {
    Deleted,
    NoRoom,
    Never,
    Failed,
    /// The disk answers after [`ANSWER`], except for disk 4, which never answers.
    Late,
}

/// The node of all disks.
#[derive(Debug)]
struct Node {
    clock: Arc<PausedClock>,
    answers: Mutex<Answers>,
    /// When each disk was asked for its inventory.
    reads: Mutex<Vec<(DiskId, Duration)>>,
    /// How many orphans a disk holds. The disks hold no other shards.
    orphans: Mutex<BTreeMap<DiskId, u64>>,
}

fn id(name: u8) -> DiskId {
    DiskId([name; 16])
}

impl Node {
    fn new(world: &World, answers: Answers) -> Arc<Self> {
        Arc::new(Self {
            clock: Arc::clone(&world.clock),
            answers: Mutex::new(answers),
            reads: Mutex::default(),
            orphans: Mutex::default(),
        })
    }

    /// A planner that reaches some disks.
    fn planner(self: &Arc<Self>, world: &World, disks: &[u8]) -> Planner {
        let route = |name: &u8| {
            let route = DiskRoute {
                shards: Arc::clone(self) as _,
                inventory: Arc::clone(self) as _,
                rebuild: None,
                release: None,
            };
            (id(*name), route)
        };
        let routes: BTreeMap<DiskId, DiskRoute> = disks.iter().map(route).collect();
        Planner::new(Arc::clone(&world.metadata), Arc::new(routes))
    }

    fn set_answers(&self, answers: Answers) {
        *self.answers.lock().unwrap() = answers;
    }

    fn reads_of(&self, name: u8) -> Vec<Duration> {
        let reads = self.reads.lock().unwrap();
        let at = reads.iter().filter(|(disk, _)| *disk == id(name));
        at.map(|(_, at)| *at).collect()
    }
}

#[boxed]
impl ShardService for Node {
    async fn prepare(&self, _: ShardHeader) -> Result<Box<dyn ShardUpload>, ShardError> {
        Err(ShardError::Refused("no upload expected"))
    }

    async fn read(&self, _: ShardRead) -> Result<ShardCells, ShardError> {
        Err(ShardError::Refused("no read expected"))
    }

    async fn delete(&self, disk: DiskId, _: u16, _: &[ShardDelete]) -> Result<(), ShardError> {
        let answers = *self.answers.lock().unwrap();
        match answers {
            Answers::Deleted => Ok(()),
            Answers::NoRoom => Err(ShardError::Unavailable("no room".to_owned())),
            Answers::Failed => Err(ShardError::Failed("EIO".to_owned())),
            Answers::Late if disk != id(4) => {
                self.clock.sleep(ANSWER).await;
                Ok(())
            }
            Answers::Never | Answers::Late => std::future::pending().await,
        }
    }

    async fn space(&self, _: DiskId) -> Result<(u64, u64), ShardError> {
        Err(ShardError::Refused("no such call expected"))
    }
}

#[boxed]
impl ShardInventory for Node {
    async fn inventory(
        &self,
        disk: DiskId,
        after: Option<(Incarnation, u8)>,
        limit: usize,
    ) -> Result<Vec<ShardFound>, ShardError> {
        let now = self.clock.monotonic();
        self.reads.lock().unwrap().push((disk, now));
        self.clock.sleep(ANSWER).await;
        let orphans = self.orphans.lock().unwrap().get(&disk).copied();
        let first = after.map_or(1, |(last, _)| last.counter + 1);
        let counters = first..=orphans.unwrap_or_default();
        Ok(counters.take(limit).map(orphan).collect())
    }
}

/// A shard that the first session has written and no row names.
fn orphan(counter: u64) -> ShardFound {
    ShardFound {
        chunk: ChunkId {
            domain: DomainId(1),
            sha256: Sha256([7; 32]),
        },
        incarnation: Incarnation {
            group: 1,
            generation: 1,
            session: SessionId(1),
            counter,
        },
        shard: 0,
    }
}

/// Condemns incarnations that may have shards on `disks` besides those of their partitions.
async fn condemn(world: &World, count: u64, disks: &[u8]) {
    let propose = async |command: Command| {
        let reply = world.metadata.propose(0, 0, command).await.unwrap();
        assert_eq!(reply.refusal(), Refusal::None, "{}", reply.detail);
        reply.number
    };
    let session = propose(begin()).await;
    propose(end(session)).await;
    let orphan = |counter: u64| {
        let incarnation = Incarnation {
            group: 1,
            generation: 1,
            session: SessionId(session),
            counter,
        };
        let bytes = |name: &u8| Bytes::from(vec![*name; 16]);
        Orphan {
            domain: 1,
            sha256: vec![7; 32].into(),
            incarnation: incarnation.to_bytes().to_vec().into(),
            disks: disks.iter().map(bytes).collect(),
        }
    };
    let orphans = (1..=count).map(orphan).collect();
    let judged = propose(Command::JudgeOrphans(JudgeOrphans { orphans })).await;
    assert_eq!(judged, count);
}

/// How many incarnations are still condemned.
async fn condemned(world: &World) -> u64 {
    let asked = GetGarbage {
        limit: 2 * PAGE,
        from: Bytes::new(),
    };
    match world.metadata.ask(Asked::GetGarbage(asked)).await.unwrap() {
        Kind::Garbage(work) => work.condemned,
        other => panic!("{other:?}"),
    }
}

async fn rounds(planner: &mut Planner) {
    for _ in 0..8 {
        planner.round().await.unwrap();
    }
}

/// The first search is long overdue when the task begins to run. The later searches must keep their
/// distance all the same.
#[tokio::test(start_paused = true)]
#[ignore = "full check: slow"]
async fn two_searches_for_orphans_are_never_closer_than_ten_minutes() {
    let world = world(true).await;
    let node = Node::new(&world, Answers::Deleted);
    let disks: Vec<u8> = (1..=20).collect();
    let orphans = node.planner(&world, &disks).tasks.find_orphans();
    let orphans = Runner::new(world.metadata.clone(), orphans);
    tokio::time::advance(Duration::from_secs(24 * 3_600)).await;
    let (stop, stopping) = watch::channel(false);
    let running = tokio::spawn(orphans.run(stopping));
    world.clock.sleep(3 * EVERY).await;
    stop.send_replace(true);
    running.await.unwrap();
    let (first, last) = (node.reads_of(1), node.reads_of(20));
    assert!(first.len() > 1, "{first:?}");
    for (before, next) in last.iter().zip(first.iter().skip(1)) {
        assert!(*next >= *before + EVERY, "{last:?} {first:?}");
    }
}

/// Reading the inventories of twenty disks takes 10 seconds.
#[tokio::test(start_paused = true)]
#[ignore = "full check: slow"]
async fn a_search_for_orphans_does_not_delay_a_stop() {
    let world = world(true).await;
    let node = Node::new(&world, Answers::Deleted);
    let disks: Vec<u8> = (1..=20).collect();
    let planner = node.planner(&world, &disks);
    let (stop, stopping) = watch::channel(false);
    let running = tokio::spawn(planner.run(stopping));
    while node.reads_of(2).is_empty() {
        world.clock.sleep(ANSWER / 2).await;
    }
    stop.send_replace(true);
    let ended = tokio::time::timeout(Duration::from_secs(1), running).await;
    ended.unwrap().unwrap();
    assert!(node.reads_of(20).is_empty());
}

/// Begins a session that holds the job of a backup, and places its hold. Returns the session.
async fn hold_for_backup(world: &World) -> u64 {
    let metadata = &world.metadata;
    let session = metadata.propose(0, 0, begin()).await.unwrap().number;
    let submit = Command::SubmitJob(SubmitJob {
        name: "backup-1".to_owned(),
        kind: "backup".to_owned(),
        held: true,
        ..SubmitJob::default()
    });
    metadata.propose(session, 1, submit).await.unwrap();
    let hold = Command::PutReader(PutReader {
        name: format!("{HOLDS}backup-1"),
        document: session.to_string().into(),
        ..PutReader::default()
    });
    metadata.propose(session, 2, hold).await.unwrap();
    session
}

#[tokio::test(start_paused = true)]
async fn a_backup_holds_newer_garbage_until_its_gateway_is_gone() {
    let world = world(true).await;
    let mut planner = Node::new(&world, Answers::Deleted).planner(&world, &[]);
    planner.raise_level().await.unwrap();
    condemn(&world, 2, &[]).await;
    let first = hold_for_backup(&world).await;
    condemn(&world, 3, &[]).await;
    // The job moves on, so that no open session protects the garbage.
    let metadata = &world.metadata;
    let second = metadata.propose(0, 0, begin()).await.unwrap().number;
    let step = Command::StepJob(StepJob {
        name: "backup-1".to_owned(),
        from: first,
        ..StepJob::default()
    });
    metadata.propose(second, 1, step).await.unwrap();
    metadata.propose(0, 0, end(first)).await.unwrap();
    rounds(&mut planner).await;
    assert_eq!(condemned(&world).await, 3);
    let silence = Duration::from_secs(limits::SESSION_EXPIRY_SECS + 1);
    world.clock.sleep(silence).await;
    rounds(&mut planner).await;
    assert_eq!(condemned(&world).await, 0);
}

/// Pages of a fixed size would need two rounds each.
#[tokio::test(start_paused = true)]
async fn rounds_take_more_garbage_while_there_is_a_backlog() {
    let world = world(true).await;
    let mut planner = Node::new(&world, Answers::Deleted).planner(&world, &[9]);
    for _ in 0..10 {
        condemn(&world, PAGE.into(), &[9]).await;
    }
    rounds(&mut planner).await;
    assert_eq!(condemned(&world).await, 0);
}

/// A whole page of deletes waits for a full disk.
#[tokio::test(start_paused = true)]
async fn deletes_that_wait_for_a_disk_do_not_hide_later_ones() {
    let world = world(true).await;
    let node = Node::new(&world, Answers::NoRoom);
    let mut planner = node.planner(&world, &[9]);
    condemn(&world, PAGE.into(), &[9]).await;
    condemn(&world, 1, &[]).await;
    rounds(&mut planner).await;
    assert_eq!(condemned(&world).await, u64::from(PAGE));
    node.set_answers(Answers::Deleted);
    rounds(&mut planner).await;
    assert_eq!(condemned(&world).await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_disk_that_hangs_is_waited_for_once_and_then_avoided() {
    let world = world(true).await;
    let node = Node::new(&world, Answers::Never);
    let mut planner = node.planner(&world, &[9]);
    condemn(&world, 1, &[9]).await;
    condemn(&world, 1, &[]).await;
    let eight = tokio::time::timeout(2 * DISK_TIMEOUT, rounds(&mut planner));
    eight.await.unwrap();
    assert_eq!(condemned(&world).await, 1);
    node.set_answers(Answers::Deleted);
    world.clock.sleep(AVOID_HANGING).await;
    rounds(&mut planner).await;
    assert_eq!(condemned(&world).await, 0);
}

/// The search of a hundred disks, of which one has many shards, takes hours.
#[tokio::test(start_paused = true)]
#[ignore = "full check: slow"]
async fn a_silent_session_is_ended_in_time_during_a_long_search_for_orphans() {
    let world = world(true).await;
    let node = Node::new(&world, Answers::Deleted);
    let disks: Vec<u8> = (1..=100).collect();
    node.orphans.lock().unwrap().insert(id(1), 1 << 20);
    let planner = node.planner(&world, &disks);
    let (stop, stopping) = watch::channel(false);
    let running = tokio::spawn(planner.run(stopping));
    while node.reads_of(1).is_empty() {
        world.clock.sleep(ANSWER).await;
    }
    world.metadata.propose(0, 0, begin()).await.unwrap();
    let open = async || world.metadata.sessions().await.unwrap().open.len();
    assert_eq!(open().await, 1);
    let expiry = Duration::from_secs(limits::SESSION_EXPIRY_SECS);
    world.clock.sleep(expiry + 2 * ANSWER).await;
    assert_eq!(open().await, 0);
    assert_eq!(
        world.metadata.check_progress().await.len(),
        1,
        "the search goes on"
    );
    stop.send_replace(true);
    running.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn disks_delete_at_the_same_time_and_do_not_wait_for_one_that_hangs() {
    let world = world(true).await;
    let node = Node::new(&world, Answers::Late);
    let disks: Vec<u8> = (4..=11).collect();
    let mut planner = node.planner(&world, &disks);
    condemn(&world, 1, &disks).await;
    planner.round().await.unwrap();
    let begun = world.clock.monotonic();
    planner.round().await.unwrap();
    let took = world.clock.monotonic() - begun;
    assert!(
        (DISK_TIMEOUT..DISK_TIMEOUT + ANSWER).contains(&took),
        "{took:?}"
    );
}

/// A disk that failed deletes nothing, so its orphans would be condemned again and again.
#[tokio::test(start_paused = true)]
async fn a_disk_that_failed_is_not_searched_for_orphans() {
    let world = world(true).await;
    let node = Node::new(&world, Answers::Failed);
    let mut planner = node.planner(&world, &[8, 9]);
    condemn(&world, 1, &[9]).await;
    rounds(&mut planner).await;
    assert_eq!(condemned(&world).await, 0, "no delete waits for it");
    planner.tasks.find_orphans().search().await.unwrap();
    assert_eq!((node.reads_of(8).len(), node.reads_of(9).len()), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn a_disk_that_failed_is_searched_for_orphans_as_soon_as_it_works_again() {
    let world = world(true).await;
    let node = Node::new(&world, Answers::Failed);
    let mut planner = node.planner(&world, &[9]);
    condemn(&world, 1, &[9]).await;
    rounds(&mut planner).await;
    for ready in [false, true] {
        let status = DiskStatus {
            disk: id(9).0.to_vec().into(),
            ready,
            usable: 1 << 30,
            ..DiskStatus::default()
        };
        world.metadata.note_status(NodeId(9), vec![status]);
        planner.tasks.find_orphans().search().await.unwrap();
        assert_eq!(node.reads_of(9).len(), usize::from(ready));
    }
}
