//! A disk whose index has a mirror on an SSD that fails and returns.

use std::future::Future;
use std::ops::Bound;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::task::{Context, Waker};
use std::time::Duration;

use cairn_store::{Batch, MemoryStore, OrderedStore, Row, StoreError, View};
use cairn_world::sim::{SimClock, SimDisk, SimEntropy};
use cairn_world::{Clock, Entropy, Fault, FaultKind, FaultSource as _, lock};

use super::rig::*;
use crate::node::{DiskSource, DiskState, MirroredIndex, StorageNode};
use crate::settings::{Drive, Settings};
use crate::volume::IndexEngine;

const LEN: u64 = 9_000;

#[derive(Clone, Default)]
struct SimSsd(Arc<SsdState>);

#[derive(Default)]
struct SsdState {
    store: Mutex<MemoryStore>,
    has_failed: AtomicBool,
    /// Commits wait for this lock.
    gate: Mutex<()>,
    views: AtomicUsize,
    discards: AtomicUsize,
}

/// The open store of a [`SimSsd`].
struct SsdStore(SimSsd, MemoryStore);

impl SimSsd {
    fn store(&self) -> MemoryStore {
        lock(&self.0.store).clone()
    }
}

impl IndexEngine for SimSsd {
    fn open(&self) -> Result<Arc<dyn OrderedStore>, StoreError> {
        self.check_present()?;
        Ok(Arc::new(SsdStore(self.clone(), self.store())))
    }

    fn discard(&self) -> Result<(), StoreError> {
        self.check_present()?;
        self.0.discards.fetch_add(1, SeqCst);
        *lock(&self.0.store) = MemoryStore::new();
        Ok(())
    }

    fn check_present(&self) -> Result<(), StoreError> {
        if self.0.has_failed.load(SeqCst) {
            return Err(StoreError::Failed("Input/output error".into()));
        }
        Ok(())
    }
}

impl OrderedStore for SsdStore {
    fn view(&self) -> Box<dyn View> {
        self.0.0.views.fetch_add(1, SeqCst);
        self.1.view()
    }

    fn commit(&self, batch: &Batch) -> Result<(), StoreError> {
        drop(lock(&self.0.0.gate));
        self.0.check_present().and_then(|()| self.1.commit(batch))
    }

    fn persist(&self) -> Result<(), StoreError> {
        self.0.check_present().and_then(|()| self.1.persist())
    }
}

fn mirrored(primary: &MemoryStore, ssd: &SimSsd, drive: Drive, seed: u64) -> MirroredIndex {
    let fault = Fault {
        kind: FaultKind::ShardDisk,
        part: "/ssd".to_owned(),
        problem: "it has failed".to_owned(),
        remedy: "Check it".to_owned(),
    };
    let entropy: Arc<dyn Entropy> = Arc::new(SimEntropy::new(seed));
    let (primary, ssd) = (Box::new(primary.clone()), Box::new(ssd.clone()));
    MirroredIndex::new(primary, ssd, fault, drive, &entropy)
}

fn open(ssd: &SimSsd, clock: &SimClock) -> Rig {
    let (sim, store) = (SimDisk::new(1), MemoryStore::new());
    sim.set_capacity(64 << 20);
    let source = DiskSource {
        disk: Arc::new(sim.clone()),
        index: Box::new(mirrored(&store, ssd, Drive::Inline, 1)),
    };
    let entropy: Arc<dyn Entropy> = Arc::new(SimEntropy::new(1));
    let clock: Arc<dyn Clock> = Arc::new(clock.clone());
    let settings = Settings::inline(SEGMENT);
    let node =
        StorageNode::open_with_clock(CLUSTER, NODE, vec![source], &settings, &entropy, &clock);
    let node = node.unwrap();
    let disk = node.disks()[0].disk.unwrap();
    Rig {
        sim,
        store,
        node,
        disk,
    }
}

fn pass(keep: &mut Pin<&mut impl Future<Output = ()>>, clock: &SimClock, seconds: u64) {
    for _ in 0..=seconds {
        let polled = keep.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        assert!(polled.is_pending());
        clock.advance(Duration::from_secs(1));
    }
}

fn rows(store: &dyn OrderedStore) -> Vec<Row> {
    let view = store.view();
    let all = view.scan(Bound::Unbounded, Bound::Unbounded);
    all.map(Result::unwrap).collect()
}

fn put(store: &dyn OrderedStore, keys: impl IntoIterator<Item = u32>, value: &'static str) {
    let mut batch = Batch::default();
    for key in keys {
        batch.put(key.to_be_bytes(), value);
    }
    store.commit(&batch).unwrap();
}

#[test]
fn a_disk_stays_in_service_while_its_ssd_fails_and_returns() {
    let (clock, ssd) = (SimClock::new(), SimSsd::default());
    let rig = open(&ssd, &clock);
    let mut keep = pin!(rig.node.keep_disks(&clock));
    let [deleted, kept, later] = [1, 2, 3].map(|counter| Name::new(counter, LEN));
    rig.put(deleted).unwrap();
    pass(&mut keep, &clock, 1);
    rig.put(kept).unwrap();
    assert_eq!(rows(&ssd.store()), rows(&rig.store));
    let doubt = rig.node.report()[0].doubt;

    ssd.0.has_failed.store(true, SeqCst);
    rig.put(later).unwrap();
    rig.delete(deleted).unwrap();
    pass(&mut keep, &clock, 20);
    let parts: Vec<String> = rig.node.faults().into_iter().map(|one| one.part).collect();
    assert_eq!(parts, ["/ssd"]);
    let report = rig.node.report().remove(0);
    assert_eq!((report.state, report.doubt), (DiskState::Ready, doubt));
    assert_eq!(rig.get(kept), Found::Exact);

    ssd.0.has_failed.store(false, SeqCst);
    pass(&mut keep, &clock, 10);
    assert!(rig.node.faults().is_empty());
    assert_eq!(rows(&ssd.store()), rows(&rig.store));
    let views = ssd.0.views.load(SeqCst);
    assert_eq!(rig.get(deleted), Found::Missing);
    assert_eq!(rig.get(later), Found::Exact);
    assert!(ssd.0.views.load(SeqCst) > views, "the SSD serves lookups");
}

#[test]
fn an_ssd_that_keeps_failing_is_filled_ever_more_rarely() {
    let (clock, ssd) = (SimClock::new(), SimSsd::default());
    let rig = open(&ssd, &clock);
    let mut keep = pin!(rig.node.keep_disks(&clock));
    for round in 0..120 {
        ssd.0.has_failed.store(round % 2 == 1, SeqCst);
        pass(&mut keep, &clock, 14);
        assert_eq!(rig.node.disks()[0].state, DiskState::Ready);
    }
    assert!((3..=12).contains(&ssd.0.discards.load(SeqCst)));
}

#[test]
fn a_mirror_is_kept_after_a_crash_only_if_it_has_the_same_commits() {
    // The mirror needs three steps, and each step is followed by a commit.
    for (steps, on_disk, on_ssd) in (0..20_u32).map(|case| (case / 4, case / 2 % 2, case % 2)) {
        let (primary, ssd) = (MemoryStore::new(), SimSsd::default());
        let engine = mirrored(&primary, &ssd, Drive::Inline, 1);
        let store = engine.open().unwrap();
        put(store.as_ref(), 0..8_200, "first");
        store.persist().unwrap();
        for step in 0..steps {
            engine.tend(Duration::ZERO);
            put(store.as_ref(), [step, 5_000 + step, 9_000 + step], "later");
            if step == 2 {
                assert_eq!(rows(&ssd.store()), rows(&primary));
                store.persist().unwrap();
            }
        }
        let (primary, after) = (primary.crash_keeping(on_disk.into()), SimSsd::default());
        *lock(&after.0.store) = ssd.store().crash_keeping(on_ssd.into());
        let is_current = rows(&after.store()) == rows(&primary);
        drop(mirrored(&primary, &after, Drive::Inline, 2).open().unwrap());
        let is_kept = after.0.discards.load(SeqCst) == 0;
        assert_eq!(is_kept, is_current, "{steps} {on_disk} {on_ssd}");
    }
}

#[test]
#[ignore = "long: waits five seconds for the SSD"]
fn an_ssd_that_hangs_delays_one_commit_and_is_not_touched_until_it_responds() {
    let (primary, ssd) = (MemoryStore::new(), SimSsd::default());
    let engine = mirrored(&primary, &ssd, Drive::Threads, 1);
    let store = engine.open().unwrap();
    engine.tend(Duration::ZERO);
    let hang = lock(&ssd.0.gate);
    put(store.as_ref(), [1], "first");
    put(store.as_ref(), [1], "second");
    for _ in 0..3 {
        engine.tend(Duration::ZERO);
    }
    assert!(engine.fault().is_some());
    assert_eq!(ssd.0.discards.load(SeqCst), 1);
    drop(hang);
    while engine.fault().is_some() {
        engine.tend(Duration::ZERO);
        std::thread::yield_now();
    }
    assert_eq!(rows(&ssd.store()), rows(&primary));
}
