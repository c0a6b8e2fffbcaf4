//! Many uploads at once, from slow and from fast clients.

use std::sync::atomic::AtomicUsize;

use cairn_fakes::{FakeDisks, HandClock};
use cairn_model::DiskId;
use cairn_rpc::{DiskRoute, ShardRoutes, ShardService};
use cairn_world::Clock as _;

use super::*;
use crate::memory::RequestMemory;
use crate::nodes::Completed;
use crate::rig::now;

/// A body whose client pauses before each segment from `fast_len` on.
struct Paced {
    body: Script,
    clock: Arc<HandClock>,
    fast_len: u64,
    pause: Duration,
}

impl Source for Paced {
    type Proof = ();

    fn length(&self) -> u64 {
        self.body.length()
    }

    fn makes_sha256(&self) -> bool {
        false
    }

    async fn fill(&mut self, buffer: &mut PooledBuf, wanted: usize) -> Result<(), S3Error> {
        if self.body.position.load(Ordering::SeqCst) >= self.fast_len {
            self.clock.sleep(self.pause).await;
        }
        self.body.fill(buffer, wanted).await
    }

    fn digest(&mut self, piece: &[u8]) -> u64 {
        self.body.digest(piece)
    }

    async fn finish(self) -> Result<((), Option<Sha256>), S3Error> {
        self.body.finish().await
    }
}

const SECOND: Duration = Duration::from_secs(1);

pub(super) fn with_memory(rig: Rig, uploads: u64) -> Rig {
    let memory = RequestMemory {
        uploads,
        ..RequestMemory::default()
    };
    let path = Arc::new(Arc::into_inner(rig.path).unwrap().with_memory(memory));
    Rig { path, ..rig }
}

fn begin(
    rig: &Arc<Rig>,
    body: &Bytes,
    fast_len: u64,
    pause: Duration,
) -> JoinHandle<Result<(), WriteError>> {
    let paced = Paced {
        body: Script::new(body.clone()),
        clock: Arc::clone(&rig.clock),
        fast_len,
        pause,
    };
    let rig = Arc::clone(rig);
    tokio::spawn(async move { rig.put("key", paced).await })
}

async fn settle() {
    for _ in 0..300 {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn slow_clients_leave_memory_to_a_fast_one_and_are_served_too() {
    let rig = Arc::new(with_memory(Rig::new(4, 2, 6).await, 4 << 20));
    let body = Bytes::from(pattern(300_000));
    let slow: Vec<_> = (0..20).map(|_| begin(&rig, &body, 0, SECOND)).collect();
    settle().await;
    assert_eq!(rig.disks.uploads().0, 0, "no cell has arrived yet");
    rig.clock.advance(SECOND);
    settle().await;
    let open = rig.disks.uploads().0 / 6;
    assert!((8..12).contains(&open), "{open} have memory");
    // The clock stands still, so this upload waits for no slow one.
    rig.write(Script::new(pattern(MIB))).await.unwrap();
    let passing = rig.let_time_pass();
    for upload in slow {
        upload.await.unwrap().unwrap();
    }
    passing.abort();
}

#[tokio::test]
async fn clients_that_stall_after_a_burst_give_way_to_a_fast_one() {
    for length in [200_000, 600_000] {
        let rig = Arc::new(with_memory(Rig::new(4, 2, 6).await, 8 << 20));
        let body = Bytes::from(pattern(length));
        let stalled = (0..30).map(|_| begin(&rig, &body, 1, 3_600 * SECOND));
        let stalled: Vec<_> = stalled.collect();
        settle().await;
        let passing = rig.let_time_pass();
        let fast = rig.write(Script::new(pattern(MIB))).await;
        passing.abort();
        assert!(fast.is_ok(), "{length}: {fast:?}");
        let open = stalled.iter().filter(|upload| !upload.is_finished());
        assert!(open.count() >= 6, "{length}: slow clients keep their part");
        stalled.iter().for_each(JoinHandle::abort);
    }
}

#[tokio::test]
async fn a_long_queue_of_clients_that_stall_after_a_burst_delays_a_fast_one_briefly() {
    let rig = Arc::new(with_memory(Rig::new(4, 2, 6).await, 16 << 20));
    let body = Bytes::from(pattern(2 * MIB));
    // About 40 uploads have memory, and five of them at a time are judged.
    let stalled = (0..100).map(|_| begin(&rig, &body, 1, 3_600 * SECOND));
    let stalled: Vec<_> = stalled.collect();
    settle().await;
    let (begun, passing) = (now(&rig), rig.let_time_pass());
    rig.write(Script::new(pattern(MIB))).await.unwrap();
    passing.abort();
    let waited = now(&rig) - begun;
    assert!(waited < 6 * SECOND, "{waited:?}");
    stalled.iter().for_each(JoinHandle::abort);
}

#[tokio::test]
async fn further_chunks_wait_for_a_turn_and_a_client_that_stalls_loses_its_turn() {
    let rig = Arc::new(Rig::new(1, 0, 1).await);
    let body = Bytes::from(vec![0; 16 * MIB]);
    let turns = usize::try_from(tuning::WRITING_MIN).unwrap() / body.len();
    let stalled = (0..turns + 4).map(|_| begin(&rig, &body, 1, 3_600 * SECOND));
    let stalled: Vec<_> = stalled.collect();
    settle().await;
    assert_eq!(rig.disks.uploads().0, turns);
    rig.clock.advance(tuning::TURN_CLIENT_WAIT);
    settle().await;
    assert_eq!(rig.disks.uploads().0, turns + 4);
    stalled.iter().for_each(JoinHandle::abort);
    settle().await;
    assert_eq!(rig.disks.uploads(), (turns + 4, turns + 4));
}

/// Lets a disk seal shards of other uploads all the time.
fn keep_busy(rig: &Arc<Rig>, disk: u8) -> JoinHandle<()> {
    let rig = Arc::clone(rig);
    tokio::spawn(async move {
        loop {
            rig.path
                .nodes
                .note_completed(FakeDisks::id(disk), Completed::Seal);
            rig.clock.sleep(tuning::LATE_BY / 2).await;
        }
    })
}

#[tokio::test]
async fn a_disk_with_a_long_queue_misses_no_shard() {
    let queued = 2 * tuning::SHARD_FINISH_GRACE;
    for fault in [DiskFault::SealsLate(queued), DiskFault::TakesLate(queued)] {
        let rig = Arc::new(Rig::new(4, 2, 6).await);
        rig.disks.fault(2, fault);
        let tasks = [rig.let_time_pass(), keep_busy(&rig, 2)];
        for _ in 0..tuning::LATE_WRITES + 2 {
            let written = rig.write(Script::new(pattern(70_000))).await.unwrap();
            assert!(chunks(&written)[0].missing.is_empty(), "{fault:?}");
        }
        tasks.iter().for_each(JoinHandle::abort);
    }
}

#[tokio::test]
async fn a_reservation_is_awaited_only_while_its_disk_serves_others() {
    let rig = Arc::new(Rig::new(4, 2, 6).await);
    let tasks = [rig.let_time_pass(), keep_busy(&rig, 2)];
    let prepare = |disk| {
        let call = async {
            rig.clock.sleep(5 * SECOND).await;
            Ok(())
        };
        (rig.path.nodes).await_prepare(FakeDisks::id(disk), tuning::PREPARE_PATIENCE, call)
    };
    assert!(prepare(2).await.is_ok());
    let begun = now(&rig);
    assert!(prepare(3).await.is_err());
    assert_eq!(now(&rig) - begun, tuning::PREPARE_PATIENCE);
    tasks.iter().for_each(JoinHandle::abort);
}

/// The routes of a cluster of `count` disks. They count how often a disk is examined.
#[derive(Debug)]
struct CountedRoutes {
    routes: Arc<dyn ShardRoutes>,
    count: u16,
    examined: AtomicUsize,
}

impl ShardRoutes for CountedRoutes {
    fn shards(&self, disk: DiskId) -> Option<Arc<dyn ShardService>> {
        self.routes.shards(disk)
    }

    fn route(&self, disk: DiskId) -> Option<DiskRoute> {
        self.routes.route(disk)
    }

    fn disks(&self) -> Vec<DiskId> {
        let others = (12..self.count).map(|number| DiskId(u128::from(number).to_be_bytes()));
        self.routes.disks().into_iter().chain(others).collect()
    }

    fn is_reachable(&self, disk: DiskId) -> bool {
        self.examined.fetch_add(1, Ordering::Relaxed);
        self.routes.is_reachable(disk)
    }

    fn is_back_since(&self, disk: DiskId, moment: Duration) -> bool {
        self.routes.is_back_since(disk, moment)
    }
}

#[tokio::test]
async fn a_new_chunk_examines_only_the_disks_of_its_partition() {
    for count in [12, 1_000] {
        let rig = Rig::new(4, 2, 12).await;
        let routes = Arc::new(CountedRoutes {
            routes: rig.disks.routes(12),
            count,
            examined: AtomicUsize::new(0),
        });
        let path = Arc::new(DataPath {
            nodes: Nodes::new(routes.clone(), rig.clock.clone()),
            ..Arc::into_inner(rig.path).unwrap()
        });
        let rig = Rig { path, ..rig };
        rig.write(Script::new(pattern(70_000))).await.unwrap();
        assert_eq!(routes.examined.load(Ordering::Relaxed), 6, "{count} disks");
    }
}
