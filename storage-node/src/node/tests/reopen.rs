//! A failed disk is opened again while the node runs.

use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::task::{Context, Waker};
use std::time::Duration;

use cairn_rpc::{ShardError, ShardService};
use cairn_store::{Batch, MemoryStore, OrderedStore, StoreError};
use cairn_world::sim::{Fault, FaultOn, SimClock, SimDisk, SimEntropy};
use cairn_world::{Access, Clock, Disk as _, Entropy, FaultSource as _, OpenMode, lock};
use futures_util::FutureExt as _;

use super::rig::*;
use crate::node::{DiskSource, DiskState, StorageNode};
use crate::settings::Settings;
use crate::volume::IndexEngine;

const LEN: u64 = 9_000;

/// An index that can be discarded, and opens only while it is `Some`.
#[derive(Clone)]
struct Engine(Arc<Mutex<Option<MemoryStore>>>);

impl IndexEngine for Engine {
    fn open(&self) -> Result<Arc<dyn OrderedStore>, StoreError> {
        let store = lock(&self.0).clone();
        Ok(Arc::new(
            store.ok_or(StoreError::Inaccessible("denied".into()))?,
        ))
    }

    fn discard(&self) -> Result<(), StoreError> {
        *lock(&self.0) = Some(MemoryStore::new());
        Ok(())
    }
}

/// A node with the shards 1 to 3, of which the second is deleted.
fn filled(clock: &SimClock) -> (Rig, Engine) {
    let (sim, store) = (SimDisk::new(1), MemoryStore::new());
    sim.set_capacity(64 << 20);
    let engine = Engine(Arc::new(Mutex::new(Some(store.clone()))));
    let source = DiskSource {
        disk: Arc::new(sim.clone()),
        index: Box::new(engine.clone()),
    };
    let entropy: Arc<dyn Entropy> = Arc::new(SimEntropy::new(1));
    let clock: Arc<dyn Clock> = Arc::new(clock.clone());
    let settings = Settings::inline(SEGMENT);
    let node =
        StorageNode::open_with_clock(CLUSTER, NODE, vec![source], &settings, &entropy, &clock);
    let node = node.unwrap();
    let disk = node.disks()[0].disk.unwrap();
    let rig = Rig {
        sim,
        store,
        node,
        disk,
    };
    for counter in 1..=3 {
        rig.put(Name::new(counter, LEN)).unwrap();
    }
    rig.delete(Name::new(2, LEN)).unwrap();
    (rig, engine)
}

/// Damages the row of the first shard, and lets a read find that.
fn damage_index(rig: &Rig) {
    let view = rig.store.view();
    let mut rows = view.scan(std::ops::Bound::Included(b"r"), std::ops::Bound::Unbounded);
    let mut batch = Batch::default();
    batch.put(rows.next().unwrap().unwrap().0.to_vec(), &b"nonsense"[..]);
    rig.store.commit(&batch).unwrap();
    assert!(matches!(read(rig, 1), Err(ShardError::Failed(_))));
}

fn read(rig: &Rig, counter: u64) -> Result<(), ShardError> {
    now(rig.node.read(Name::new(counter, LEN).read(rig.disk))).map(drop)
}

fn pass(keep: &mut Pin<&mut impl Future<Output = ()>>, clock: &SimClock, seconds: u64) {
    for _ in 0..=seconds {
        assert!(
            keep.as_mut()
                .poll(&mut Context::from_waker(Waker::noop()))
                .is_pending()
        );
        clock.advance(Duration::from_secs(1));
    }
}

fn failure(rig: &Rig) -> String {
    let report = rig.node.report().remove(0);
    assert_eq!(
        (&report.state, report.free),
        (&rig.node.disks()[0].state, 0)
    );
    let DiskState::Failed(why) = report.state else {
        panic!("the disk counts as {:?}", report.state);
    };
    why
}

fn assert_healed(rig: &Rig) {
    let report = rig.node.report().remove(0);
    assert_eq!(report.state, DiskState::Ready);
    assert_ne!(report.doubt, 0, "the leader has to check the disk");
    rig.put(Name::new(4, LEN)).unwrap();
    let found = [1, 2, 3, 4].map(|counter| rig.get(Name::new(counter, LEN)));
    assert_eq!(
        found,
        [Found::Exact, Found::Missing, Found::Exact, Found::Exact]
    );
}

#[test]
fn a_damaged_index_is_rebuilt_once_the_uploads_have_ended() {
    let clock = SimClock::new();
    let (rig, _) = filled(&clock);
    let mut keep = pin!(rig.node.keep_disks(&clock));
    let upload = rig.begin(Name::new(9, LEN)).unwrap();
    damage_index(&rig);
    pass(&mut keep, &clock, 5);
    assert!(failure(&rig).contains("index"));
    assert_eq!(read(&rig, 3), Ok(()));
    drop(upload);
    pass(&mut keep, &clock, 1);
    assert_healed(&rig);
}

#[test]
fn a_disk_that_does_not_open_again_denies_no_shard_and_is_tried_again() {
    let clock = SimClock::new();
    let (rig, engine) = filled(&clock);
    let mut keep = pin!(rig.node.keep_disks(&clock));
    damage_index(&rig);
    let store = lock(&engine.0).take();
    pass(&mut keep, &clock, 1);
    assert!(failure(&rig).contains("denied"));
    assert!(matches!(read(&rig, 3), Err(ShardError::Unavailable(_))));
    *lock(&engine.0) = store;
    pass(&mut keep, &clock, 11);
    assert_healed(&rig);
}

#[test]
fn a_failure_and_a_recovery_are_reported_at_once() {
    let clock = SimClock::new();
    let (rig, _) = filled(&clock);
    let mut keep = pin!(rig.node.keep_disks(&clock));
    let is_report_due = || {
        rig.node
            .until_report_is_due(&clock)
            .now_or_never()
            .is_some()
    };
    assert!(is_report_due(), "a disk was added");
    pass(&mut keep, &clock, 1);
    assert!(!is_report_due());
    damage_index(&rig);
    rig.sim.inject(Fault::new(FaultOn::Sync).lasting());
    pass(&mut keep, &clock, 1);
    assert!(is_report_due());
    pass(&mut keep, &clock, 11);
    assert!(!is_report_due());
    rig.sim.clear_faults();
    pass(&mut keep, &clock, 11);
    assert!(is_report_due());
}

#[test]
fn a_refused_upload_is_reported_soon_with_the_room_that_is_left() {
    let clock = SimClock::new();
    let (rig, _) = filled(&clock);
    let added = rig.node.until_report_is_due(&clock).now_or_never();
    assert!(added.is_some());
    assert!(rig.node.report()[0].free > 50 << 20);
    let mut due = pin!(rig.node.until_report_is_due(&clock));
    assert!(due.as_mut().now_or_never().is_none());
    let other = rig.sim.open("other", OpenMode::CreateNew, Access::Buffered);
    let free = rig.sim.space().unwrap().free;
    other.unwrap().allocate(0, free).unwrap();
    assert!((4..9).any(|counter| rig.put(Name::new(counter, 900_000)).is_err()));

    assert!(due.as_mut().now_or_never().is_none(), "reports have a rate");
    clock.advance(Duration::from_millis(100));
    assert!(due.now_or_never().is_some());
    // Unlike `report`, this does not measure again.
    let report = rig.node.last_report().remove(0);
    assert!((1..2 * SEGMENT).contains(&report.free), "{report:?}");
    assert_eq!(report.usage.free, report.free);
}

#[test]
fn a_disk_that_fails_writes_is_reported_as_readable_until_reads_fail_too() {
    let clock = SimClock::new();
    let (rig, _) = filled(&clock);
    let mut keep = pin!(rig.node.keep_disks(&clock));
    rig.sim.inject(Fault::new(FaultOn::Sync).lasting());
    rig.put(Name::new(4, LEN)).unwrap_err();
    pass(&mut keep, &clock, 1);
    assert!(rig.node.report()[0].is_read_only);
    assert_eq!(read(&rig, 3), Ok(()));
    rig.sim.inject(Fault::new(FaultOn::Read).lasting());
    pass(&mut keep, &clock, 11);
    assert!(!rig.node.report()[0].is_read_only);
}

#[test]
fn a_disk_that_cannot_be_written_keeps_serving_reads() {
    let clock = SimClock::new();
    let (rig, _) = filled(&clock);
    let mut keep = pin!(rig.node.keep_disks(&clock));
    damage_index(&rig);
    rig.sim.inject(Fault::new(FaultOn::Sync).lasting());
    pass(&mut keep, &clock, 5);
    assert_eq!(read(&rig, 3), Ok(()));
    rig.sim.clear_faults();
    pass(&mut keep, &clock, 11);
    assert_healed(&rig);
}

#[test]
fn a_disk_returns_when_its_errors_stop_and_serves_reads_until_then() {
    for on in [FaultOn::Write, FaultOn::Sync] {
        let clock = SimClock::new();
        let (rig, _) = filled(&clock);
        let mut keep = pin!(rig.node.keep_disks(&clock));
        rig.sim.inject(Fault::new(on).lasting());
        rig.put(Name::new(4, LEN)).unwrap_err();
        pass(&mut keep, &clock, 600);
        assert_eq!(read(&rig, 3), Ok(()));
        let [fault] = rig.node.faults().try_into().unwrap();
        assert!(fault.problem.starts_with(&failure(&rig)), "{fault:?}");
        assert!(fault.remedy.contains(&rig.disk.to_string()), "{fault:?}");
        rig.sim.clear_faults();
        pass(&mut keep, &clock, 6);
        assert_healed(&rig);
        assert_eq!(rig.node.faults(), []);
        let written = rig.sim.operations();
        pass(&mut keep, &clock, 600);
        assert_eq!(rig.sim.operations(), written, "an idle disk is not written");
    }
}

/// Repair would find such a record, and take it for durable.
#[test]
fn a_record_whose_sync_has_failed_does_not_return_from_the_page_cache() {
    let clock = SimClock::new();
    let (rig, _) = filled(&clock);
    let mut keep = pin!(rig.node.keep_disks(&clock));
    rig.sim.inject(Fault::new(FaultOn::Sync));
    rig.put(Name::new(9, LEN)).unwrap_err();
    pass(&mut keep, &clock, 1);
    assert_healed(&rig);
    assert_eq!(rig.get(Name::new(9, LEN)), Found::Missing);
}

#[test]
fn a_dying_disk_returns_ever_more_rarely() {
    let clock = SimClock::new();
    let (rig, _) = filled(&clock);
    let mut keep = pin!(rig.node.keep_disks(&clock));
    let mut returns = 0;
    for counter in 10..3_610 {
        if rig.node.disks()[0].state == DiskState::Ready {
            returns += 1;
            rig.sim.inject(Fault::new(FaultOn::Sync));
            rig.put(Name::new(counter, LEN)).unwrap_err();
        }
        pass(&mut keep, &clock, 0);
    }
    assert_eq!(returns, 10);
}

#[test]
fn a_disk_that_is_added_later_takes_writes_and_is_opened_again_too() {
    let clock = SimClock::new();
    let (rig, _) = filled(&clock);
    let mut keep = pin!(rig.node.keep_disks(&clock));
    let sim = SimDisk::new(2);
    let source = || DiskSource {
        disk: Arc::new(sim.clone()),
        index: Box::new(MemoryStore::new()),
    };
    rig.node
        .note_left_out(1, "/second".to_owned(), "not mounted".to_owned());
    sim.inject(Fault::new(FaultOn::SyncDir));
    rig.node.add_disk(1, source()).unwrap_err();
    assert_eq!(rig.node.faults()[0].part, "/second");
    pass(&mut keep, &clock, 1);
    let disk = rig.node.add_disk(1, source()).unwrap();
    assert_eq!(rig.node.faults(), []);
    let prepare = || now(rig.node.prepare(Name::new(1, LEN).header(disk))).map(drop);
    sim.inject(Fault::new(FaultOn::Sync));
    assert!(matches!(prepare(), Err(ShardError::Failed(_))));
    pass(&mut keep, &clock, 1);
    assert_eq!(prepare(), Ok(()));
}

#[test]
fn a_disk_that_other_files_have_filled_says_so_until_they_are_gone() {
    let (rig, _) = filled(&SimClock::new());
    let other = rig.sim.open("other", OpenMode::CreateNew, Access::Buffered);
    let other = other.unwrap();
    other.allocate(0, rig.sim.space().unwrap().free).unwrap();
    assert!(rig.node.report()[0].filled_with > Some(60 << 20));
    assert!(rig.node.faults()[0].problem.starts_with("other files"));
    // The open segment has its space already.
    rig.put(Name::new(5, 900_000)).unwrap();
    assert_eq!(rig.put(Name::new(4, 900_000)), Err(ShardError::Filled));
    other.set_len(0).unwrap();
    assert_eq!(rig.node.report()[0].filled_with, None);
    rig.put(Name::new(4, 900_000)).unwrap();
}
