//! Many clients read short ranges from hard disks, in simulated time.

use std::pin::Pin;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use cairn_boxed::boxed;
use cairn_rpc::{
    DiskRoute, ShardCells, ShardDelete, ShardError, ShardHeader, ShardRead, ShardRoutes,
    ShardService, ShardUpload,
};
use cairn_world::sim::SeededRng;
use cairn_world::{Clock, WallMillis, lock};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::*;
use crate::hashing::Hashing;

const SECOND: Duration = Duration::from_secs(1);
/// The time of a read. The four data shards allow 100 requests a second.
const ACCESS: Duration = Duration::from_millis(40);
/// A storage node refuses a read that has waited for longer.
const WAIT_MAX: Duration = Duration::from_secs(9);

#[derive(Debug)]
struct PausedClock(Instant);

impl Clock for PausedClock {
    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }

    fn wall(&self) -> WallMillis {
        0
    }

    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(sleep(duration))
    }
}

/// Disks that carry out one read at a time, in the order of arrival.
#[derive(Clone, Debug)]
struct HardDisks {
    content: FakeDisks,
    clock: Arc<PausedClock>,
    /// By disk, the time of a read. It is locked during the read.
    heads: Arc<BTreeMap<DiskId, tokio::sync::Mutex<Duration>>>,
    /// The reads that have reached a head.
    reads: Arc<AtomicUsize>,
}

#[boxed]
impl ShardService for HardDisks {
    async fn prepare(&self, header: ShardHeader) -> Result<Box<dyn ShardUpload>, ShardError> {
        self.content.prepare(header).await
    }

    async fn read(&self, read: ShardRead) -> Result<ShardCells, ShardError> {
        let arrived = self.clock.monotonic();
        let head = self.heads[&read.disk].lock().await;
        if self.clock.monotonic() > arrived + WAIT_MAX {
            return Err(ShardError::queue_full());
        }
        self.reads.fetch_add(1, Ordering::Relaxed);
        sleep(*head).await;
        drop(head);
        self.content.read(read).await
    }

    async fn delete(&self, disk: DiskId, at: u16, all: &[ShardDelete]) -> Result<(), ShardError> {
        self.content.delete(disk, at, all).await
    }

    async fn space(&self, disk: DiskId) -> Result<(u64, u64), ShardError> {
        self.content.space(disk).await
    }
}

impl ShardRoutes for HardDisks {
    fn shards(&self, _: DiskId) -> Option<Arc<dyn ShardService>> {
        Some(Arc::new(self.clone()))
    }

    fn route(&self, _: DiskId) -> Option<DiskRoute> {
        None
    }

    fn disks(&self) -> Vec<DiskId> {
        self.heads.keys().copied().collect()
    }

    fn is_reachable(&self, _: DiskId) -> bool {
        true
    }

    fn is_back_since(&self, _: DiskId, _: Duration) -> bool {
        false
    }
}

/// What the clients have seen in some time.
#[derive(Debug, Default)]
struct Tally {
    served: usize,
    slowest: Duration,
    refused: usize,
    slowest_refusal: Duration,
    disk_reads: usize,
}

struct Scene {
    rig: Rig,
    disks: HardDisks,
    gateways: Vec<Arc<DataPath>>,
    tally: Arc<Mutex<Tally>>,
    clients: JoinSet<()>,
}

impl Scene {
    async fn new(gateways: usize) -> Self {
        let rig = rig(4, 2).await;
        let head = |disk| (FakeDisks::id(disk), tokio::sync::Mutex::new(ACCESS));
        let clock = Arc::new(PausedClock(sleep(Duration::ZERO).deadline()));
        let disks = HardDisks {
            clock: Arc::clone(&clock),
            content: rig.disks.clone(),
            heads: Arc::new((0..6).map(head).collect()),
            reads: Arc::default(),
        };
        let gateway = |_| {
            let (metadata, routes) = (rig.path.metadata.clone(), Arc::new(disks.clone()));
            Arc::new(DataPath::new(
                metadata,
                routes,
                clock.clone(),
                Hashing::default(),
            ))
        };
        let gateways = (0..gateways).map(gateway).collect();
        Self {
            rig,
            disks,
            gateways,
            tally: Arc::default(),
            clients: JoinSet::new(),
        }
    }

    /// Adds clients until there are this many. Each sends one request after the other.
    async fn grow_to(&mut self, clients: usize, admission: Admission) {
        let session = self.rig.sessions.enter().await.unwrap();
        let row = ChunkRow::read(&self.rig.metadata.chunks()[0]).unwrap();
        for client in self.clients.len()..clients {
            let path = Arc::clone(&self.gateways[client % self.gateways.len()]);
            let (session, row, tally) = (session.clone(), row.clone(), Arc::clone(&self.tally));
            let mut random = SeededRng::new(client as u64);
            self.clients.spawn(async move {
                loop {
                    let mut reader = ChunkReader::new(&path, &session, row.clone());
                    reader.prepare(StepContext {
                        admission,
                        ..StepContext::default()
                    });
                    let (start, begun) = (random.below(12) << 16, path.clock.monotonic());
                    let outcome = reader.read(start..start + 4_096).await;
                    let is_served = outcome.is_ok();
                    lock(&tally).note(outcome, path.clock.monotonic() - begun);
                    if !is_served {
                        sleep(SECOND).await;
                    }
                }
            });
        }
    }

    async fn measure(&mut self, seconds: u32) -> Tally {
        *lock(&self.tally) = Tally::default();
        self.disks.reads.store(0, Ordering::Relaxed);
        sleep(SECOND * seconds).await;
        assert!(self.clients.try_join_next().is_none(), "a read has failed");
        Tally {
            disk_reads: self.disks.reads.load(Ordering::Relaxed),
            ..std::mem::take(&mut *lock(&self.tally))
        }
    }

    fn head(&self, shard: u8) -> &tokio::sync::Mutex<Duration> {
        &self.disks.heads[&FakeDisks::id(holder(&self.rig, shard))]
    }

    fn blames_no_disk(&self) -> bool {
        let is_content = |path: &Arc<DataPath>| path.nodes.missing().is_empty();
        self.gateways.iter().all(is_content)
    }
}

impl Tally {
    fn note(&mut self, outcome: Result<Vec<Bytes>, ReadError>, took: Duration) {
        if let Err(error) = outcome {
            assert_eq!(error, ReadError::Busy);
            self.refused += 1;
            self.slowest_refusal = self.slowest_refusal.max(took);
        } else {
            self.served += 1;
            self.slowest = self.slowest.max(took);
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "full check: slow"]
async fn more_clients_never_lower_the_throughput() {
    for gateways in [1, 16] {
        let mut scene = Scene::new(gateways).await;
        for clients in [32, 128, 1_024] {
            scene.grow_to(clients, Admission::Refusable).await;
            scene.measure(if clients > 128 { 12 } else { 4 }).await;
            let tally = scene.measure(5).await;
            let case = format!("{clients} clients at {gateways} gateways: {tally:?}");
            // The disks allow 500. A gateway with few reads knows their queues less well.
            let least = if gateways == 1 && clients >= 128 {
                450
            } else {
                375
            };
            assert!(tally.served >= least, "{case}");
            assert_eq!(tally.refused > 0, clients > 128, "{case}");
            assert!(scene.blames_no_disk(), "{case}");
            if gateways == 1 {
                assert_eq!(tally.slowest_refusal, Duration::ZERO, "{case}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "full check: slow"]
async fn a_read_that_cannot_be_refused_outlasts_a_long_queue() {
    let mut scene = Scene::new(1).await;
    scene.grow_to(1_100, Admission::Granted).await;
    let tally = scene.measure(22).await;
    assert!(tally.served >= 2_000 && tally.refused == 0, "{tally:?}");
    assert!(tally.slowest > tuning::SHARD_READ_PATIENCE, "{tally:?}");
    assert!(scene.blames_no_disk());
}

#[tokio::test(start_paused = true)]
async fn a_hanging_or_slow_disk_is_bypassed_under_full_load() {
    for access in [3_600 * SECOND, 10 * ACCESS] {
        let mut scene = Scene::new(1).await;
        scene.grow_to(32, Admission::Refusable).await;
        scene.measure(2).await;
        *scene.head(1).lock().await = access;
        let tally = scene.measure(10).await;
        // A quarter of the requests reads all other data shards, which allows 50 requests a second.
        assert!(tally.served >= 400 && tally.refused == 0, "{tally:?}");
        assert!(tally.disk_reads <= 2 * tally.served + 100, "{tally:?}");
        assert!(tally.slowest < 4 * SECOND, "{tally:?}");
    }
}
