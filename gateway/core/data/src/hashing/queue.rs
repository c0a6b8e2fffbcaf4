//! The threads that work off the [backlogs](super::backlog) of MD5 and SHA-256.

use std::future::poll_fn;
use std::marker::PhantomData;
use std::sync::{Arc, Condvar, Mutex};
use std::task::Waker;
use std::time::Duration;

use bytes::Bytes;
use cairn_digest::{Addition, Chain, Rounds, add_both, has_both, md5, sha256};
use cairn_telemetry::{Counter, Registry, catalog};
use cairn_world::real::{CpuLoad, RealClock};
use cairn_world::{Clock, ignore_poison, lock};

use super::backlog::{CpuUse, DigestBacklog, DigestId, HashLane, LOAD_INTERVAL, Urgency};

/// The most pieces of one digest in the queue.
pub(super) const PIECES_MAX: usize = 8;
/// The same for pieces that do not wait for others.
const IMMEDIATE_PIECES_MAX: usize = 2;
/// An upload counts as alone if the pieces of different uploads have not alternated for this long.
pub(super) const ALONE_AFTER: Duration = Duration::from_millis(200);

/// An algorithm with a backlog.
pub(crate) trait QueuedRounds: Rounds {
    fn backlog(backlogs: &mut Backlogs) -> &mut DigestBacklog<Self>;
}

impl QueuedRounds for md5::Rounds {
    fn backlog(backlogs: &mut Backlogs) -> &mut DigestBacklog<Self> {
        &mut backlogs.md5
    }
}

impl QueuedRounds for sha256::Rounds {
    fn backlog(backlogs: &mut Backlogs) -> &mut DigestBacklog<Self> {
        &mut backlogs.sha256
    }
}

/// Tells concurrent uploads from consecutive uploads. An upload whose client has stalled does not count. Two uploads
/// count as alone too: they lose more time by waiting for each other than their batch saves.
#[derive(Debug, Default)]
pub(super) struct UploadOverlap {
    last_body: u64,
    until: Duration,
}

impl UploadOverlap {
    /// Notes a piece of the body with this number, while so many uploads are open.
    pub(super) fn note(&mut self, body: u64, uploads: usize, now: Duration) {
        if body < self.last_body && uploads > 2 {
            self.until = now + ALONE_AFTER;
        }
        self.last_body = body;
    }

    pub(super) fn is_alone(&self, now: Duration) -> bool {
        now >= self.until
    }
}

/// What the uploads and the threads share.
#[derive(Debug)]
pub(crate) struct Backlogs {
    md5: DigestBacklog<md5::Rounds>,
    sha256: DigestBacklog<sha256::Rounds>,
    overlap: UploadOverlap,
    /// The last sample of the load, and its time.
    load: (CpuUse, Duration),
    is_closed: bool,
}

impl Backlogs {
    fn cpus(&mut self, load: &CpuLoad, now: Duration) -> CpuUse {
        if self.overlap.is_alone(now) {
            return CpuUse::Idle;
        }
        if now >= self.load.1 + LOAD_INTERVAL {
            let cpus = if load.is_busy() {
                CpuUse::Busy
            } else {
                CpuUse::Idle
            };
            self.load = (cpus, now);
        }
        self.load.0
    }

    /// Like [`DigestBacklog::delay`]. Busy CPUs gain nothing from a second thread, unless its batch is full. The thread that is
    /// running takes the other pieces along after its slice.
    fn delay(&self, now: Duration, cpus: CpuUse) -> Option<Duration> {
        let is_running = self.md5.in_batches() + self.sha256.in_batches() > 0;
        let is_full = self.md5.has_full_batch() || self.sha256.has_full_batch();
        if cpus == CpuUse::Busy && is_running && !is_full {
            return None;
        }
        self.md5
            .delay(now, cpus)
            .into_iter()
            .chain(self.sha256.delay(now, cpus))
            .min()
    }

    /// Takes the batch that is due. A processor without instructions for SHA-256 cannot compute both kinds of digests in one
    /// loop. There idle CPUs get one kind each, so that the digests of an upload run side by side.
    fn take(&mut self, threads: usize, now: Duration, cpus: CpuUse) -> HashBatch {
        let mut batch = HashBatch::default();
        let is_due = |delay| delay == Some(Duration::ZERO);
        let (md5_due, sha256_due) = (
            is_due(self.md5.delay(now, cpus)),
            is_due(self.sha256.delay(now, cpus)),
        );
        if has_both() || threads < 2 || cpus == CpuUse::Busy {
            if md5_due {
                batch.md5 = self.md5.take(threads, cpus);
            }
            if sha256_due {
                batch.sha256 = self.sha256.take(threads, cpus);
            }
        } else if md5_due && (!sha256_due || self.sha256.in_batches() > self.md5.in_batches()) {
            batch.md5 = self.md5.take(threads / 2, cpus);
        } else {
            batch.sha256 = self.sha256.take(threads / 2, cpus);
        }
        batch
    }
}

#[derive(Debug, Default)]
struct HashBatch {
    md5: Vec<HashLane<md5::Rounds>>,
    sha256: Vec<HashLane<sha256::Rounds>>,
}

#[derive(Debug)]
struct LaneMetrics {
    passes: Counter,
    lanes: Counter,
}

impl LaneMetrics {
    fn new(registry: &Registry, digest: &str) -> Self {
        Self {
            passes: catalog::HASH_PASSES_TOTAL.series(registry, [digest]),
            lanes: catalog::HASH_LANES_TOTAL.series(registry, [digest]),
        }
    }

    fn count(&self, lanes: usize) {
        self.passes.add(u64::from(lanes > 0));
        self.lanes.add(lanes as u64);
    }
}

#[derive(Debug)]
pub(super) struct HashQueue {
    backlogs: Mutex<Backlogs>,
    sleepers: Condvar,
    threads: usize,
    /// Threads sleep in real time, whichever clock the gateway has.
    clock: RealClock,
    load: CpuLoad,
    md5_metrics: LaneMetrics,
    sha256_metrics: LaneMetrics,
}

impl HashQueue {
    /// Starts the threads. Returns `None` if there are none.
    pub(super) fn start(threads: usize, registry: &Registry) -> Option<Arc<Self>> {
        if threads == 0 {
            return None;
        }
        let queue = Arc::new(Self {
            backlogs: Mutex::new(Backlogs {
                md5: DigestBacklog::new(),
                sha256: DigestBacklog::new(),
                overlap: UploadOverlap::default(),
                load: (CpuUse::Idle, Duration::ZERO),
                is_closed: false,
            }),
            sleepers: Condvar::new(),
            threads,
            clock: RealClock::new(),
            load: CpuLoad::open(),
            md5_metrics: LaneMetrics::new(registry, "md5"),
            sha256_metrics: LaneMetrics::new(registry, "sha256"),
        });
        for _ in 0..threads {
            let thread = std::thread::Builder::new().name("cairn-hash".to_owned());
            let shared = Arc::clone(&queue);
            if let Err(error) = thread.spawn(move || shared.run()) {
                tracing::warn!(%error, "a thread for checksums could not be started");
                queue.close();
                return None;
            }
        }
        Some(queue)
    }

    /// Lets the threads end when no digest is open.
    pub(super) fn close(&self) {
        lock(&self.backlogs).is_closed = true;
        self.sleepers.notify_all();
    }

    /// Adds the pieces of the body with this number, as soon as each digest has room.
    pub(super) async fn push(
        &self,
        body: Option<u64>,
        md5: Vec<(&QueuedDigest<md5::Rounds>, Bytes)>,
        sha256: Vec<(&QueuedDigest<sha256::Rounds>, Bytes)>,
        urgency: Urgency,
    ) {
        if md5.is_empty() && sha256.is_empty() {
            return;
        }
        let urgency = if self.is_alone(body) {
            Urgency::Immediate
        } else {
            urgency
        };
        let most = match urgency {
            Urgency::Immediate => IMMEDIATE_PIECES_MAX,
            Urgency::Relaxed | Urgency::Awaited => PIECES_MAX,
        };
        for (digest, _) in &sha256 {
            digest.wait_for_pieces(most - 1).await;
        }
        for (digest, _) in &md5 {
            digest.wait_for_pieces(most - 1).await;
        }
        let now = self.clock.monotonic();
        let mut backlogs = lock(&self.backlogs);
        for (digest, bytes) in md5 {
            backlogs.md5.push(digest.id, bytes, urgency, now);
        }
        for (digest, bytes) in sha256 {
            backlogs.sha256.push(digest.id, bytes, urgency, now);
        }
        drop(backlogs);
        self.sleepers.notify_one();
    }

    fn is_alone(&self, body: Option<u64>) -> bool {
        let now = self.clock.monotonic();
        let Backlogs {
            md5,
            sha256,
            overlap,
            ..
        } = &mut *lock(&self.backlogs);
        // An upload has at most one MD5, but can have many SHA-256s.
        let uploads = if md5.is_empty() {
            sha256.len()
        } else {
            md5.len()
        };
        if let Some(body) = body {
            overlap.note(body, uploads, now);
        }
        overlap.is_alone(now)
    }

    fn run(&self) {
        while let Some(mut batch) = self.next_batch() {
            add_both(additions(&mut batch.md5), additions(&mut batch.sha256));
            self.md5_metrics.count(batch.md5.len());
            self.sha256_metrics.count(batch.sha256.len());
            let mut woken = Vec::new();
            let mut backlogs = lock(&self.backlogs);
            backlogs.md5.restore(&batch.md5, &mut woken);
            backlogs.sha256.restore(&batch.sha256, &mut woken);
            // Buffers are freed and tasks are woken outside the lock.
            drop(backlogs);
            drop(batch);
            woken.into_iter().for_each(Waker::wake);
        }
    }

    /// Sleeps until a batch is due. Returns `None` when the thread ends.
    fn next_batch(&self) -> Option<HashBatch> {
        let mut backlogs = lock(&self.backlogs);
        let (now, cpus) = loop {
            if backlogs.is_closed && backlogs.md5.is_empty() && backlogs.sha256.is_empty() {
                return None;
            }
            let now = self.clock.monotonic();
            let cpus = backlogs.cpus(&self.load, now);
            backlogs = match backlogs.delay(now, cpus) {
                Some(delay) if delay.is_zero() => break (now, cpus),
                Some(delay) => ignore_poison(self.sleepers.wait_timeout(backlogs, delay)).0,
                None => ignore_poison(self.sleepers.wait(backlogs)),
            };
        };
        let batch = backlogs.take(self.threads, now, cpus);
        if backlogs.delay(now, cpus) == Some(Duration::ZERO) {
            self.sleepers.notify_one();
        }
        Some(batch)
    }
}

fn additions<R: Rounds>(batch: &mut [HashLane<R>]) -> Vec<Addition<'_, R>> {
    batch
        .iter_mut()
        .map(|lane| (&mut lane.chain, &*lane.slice))
        .collect()
}

/// A digest in the queue. Dropping it frees its pieces.
#[derive(Debug)]
pub(crate) struct QueuedDigest<R: QueuedRounds> {
    queue: Arc<HashQueue>,
    id: DigestId,
    rounds: PhantomData<R>,
}

impl<R: QueuedRounds> QueuedDigest<R> {
    pub(super) fn open(queue: &Arc<HashQueue>) -> Self {
        Self {
            queue: Arc::clone(queue),
            id: R::backlog(&mut lock(&queue.backlogs)).open(),
            rounds: PhantomData,
        }
    }

    /// Waits until at most `most` pieces are left.
    async fn wait_for_pieces(&self, most: usize) {
        poll_fn(|context| {
            let now = self.queue.clock.monotonic();
            let poll = R::backlog(&mut lock(&self.queue.backlogs)).poll_pieces(
                self.id,
                most,
                context.waker(),
                now,
            );
            if poll.is_pending() {
                self.queue.sleepers.notify_one();
            }
            poll
        })
        .await;
    }

    /// Returns the digest if all its pieces are hashed.
    pub(super) fn result(&self) -> Option<Chain<R>> {
        R::backlog(&mut lock(&self.queue.backlogs)).result(self.id)
    }

    pub(super) async fn finish(self) -> Option<Chain<R>> {
        self.wait_for_pieces(0).await;
        self.result()
    }
}

impl<R: QueuedRounds> Drop for QueuedDigest<R> {
    fn drop(&mut self) {
        let mut backlogs = lock(&self.queue.backlogs);
        R::backlog(&mut backlogs).close(self.id);
        if backlogs.is_closed {
            drop(backlogs);
            self.queue.close();
        }
    }
}
