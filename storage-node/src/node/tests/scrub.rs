//! Tests of the period, the order and the position of scrubbing, with simulated time.
//!
//! The records are damaged, so the damage log shows when each of them is verified.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_store::MemoryStore;
use cairn_world::sim::{SimClock, SimDisk, SimEntropy};
use cairn_world::{Clock, Entropy};

use super::rig::*;
use crate::{DiskSource, Progress, ScrubReport, Settings, StorageNode};

const HOUR: Duration = Duration::from_secs(3_600);
const PERIOD: Duration = Duration::from_secs(14 * 86_400);

/// Opens a node whose pace follows from the period alone, like that of a large disk.
fn open(sim: SimDisk, store: MemoryStore, clock: &SimClock) -> Rig {
    let entropy: Arc<dyn Entropy> = Arc::new(SimEntropy::new(sim.operations() + 1));
    let clock: Arc<dyn Clock> = Arc::new(clock.clone());
    let sources = vec![DiskSource {
        disk: Arc::new(sim.clone()),
        index: Box::new(store.clone()),
    }];
    let settings = Settings {
        scrub_pause: Some(PERIOD * 100),
        ..Settings::inline(SEGMENT)
    };
    let node = StorageNode::open_with_clock(CLUSTER, NODE, sources, &settings, &entropy, &clock);
    let node = node.unwrap();
    let disk = node.disks()[0].disk.unwrap();
    Rig {
        sim,
        store,
        node,
        disk,
    }
}

fn restart(rig: Rig, clock: &SimClock) -> Rig {
    rig.node.close().unwrap();
    drop(rig.node);
    open(rig.sim, rig.store, clock)
}

/// Cuts the power. The index loses all batches that were not persisted.
fn crash(rig: Rig, clock: &SimClock) -> Rig {
    let sim = rig.sim.after_crash(1);
    let store = rig.store.crash_keeping(0);
    drop(rig);
    open(sim, store, clock)
}

fn name(counter: u64) -> Name {
    Name::new(counter, 2_000)
}

/// A disk with damaged records, which lie in the opposite order of the index.
fn damaged_disk(records: u64, clock: &SimClock) -> Rig {
    let rig = Rig::new(1);
    for counter in (0..records).rev() {
        rig.put(name(counter)).unwrap();
    }
    let rig = restart(rig, clock);
    for counter in 0..records {
        let (file, at, _len) = rig.place(name(counter));
        rig.sim.flip(&file, at + 100, 1).unwrap();
    }
    rig
}

/// The counters of the records that were verified since the last call.
fn verified(rig: &Rig) -> Vec<u64> {
    let damage = rig.node.take_damage(rig.disk).unwrap();
    let counters = damage.iter().map(|damage| damage.incarnation.counter);
    counters.collect()
}

fn finish_pass(rig: &Rig) {
    for _ in 0..100 {
        if rig.node.scrub_step(rig.disk).unwrap().0 == Progress::Idle {
            return;
        }
    }
    panic!("the pass does not end");
}

fn report(rig: &Rig) -> ScrubReport {
    rig.node.report()[0].scrub
}

/// Runs three periods, with ten interruptions of an hour in each.
fn check_periods(interrupt: fn(Rig, &SimClock) -> Rig) {
    const RECORDS: u64 = 1_100;
    let clock = SimClock::new();
    let mut rig = damaged_disk(RECORDS, &clock);
    let mut last: BTreeMap<u64, Duration> = (0..RECORDS).map(|at| (at, Duration::ZERO)).collect();
    let mut checks = 0;
    for life in 1..=30 {
        let end = PERIOD / 10 * life;
        while clock.monotonic() < end {
            let pause = rig.node.scrub_if_due(rig.disk).unwrap().unwrap();
            let now = clock.monotonic();
            let oldest = now.saturating_sub(*last.values().min().unwrap());
            assert!(oldest <= PERIOD, "a record is {oldest:?} old at {now:?}");
            for counter in verified(&rig) {
                last.insert(counter, now);
                checks += 1;
            }
            let oldest = now.saturating_sub(*last.values().min().unwrap());
            let age = report(&rig).age;
            assert!(age + Duration::from_millis(1) >= oldest && age <= PERIOD);
            let pause = pause.max(Duration::from_millis(20));
            clock.advance(pause.min(end.saturating_sub(now)));
        }
        clock.advance(HOUR);
        rig = interrupt(rig, &clock);
    }
    // Five passes begin in three periods. A node that forgot its position would repeat more.
    assert!((4 * RECORDS..=5 * RECORDS).contains(&checks), "{checks}");
}

#[test]
fn every_record_is_scrubbed_within_the_period_despite_ten_restarts() {
    check_periods(restart);
}

#[test]
fn every_record_is_scrubbed_within_the_period_despite_ten_crashes() {
    check_periods(crash);
}

#[test]
fn records_are_read_in_the_order_of_the_disk() {
    let rig = damaged_disk(200, &SimClock::new());
    finish_pass(&rig);
    assert_eq!(verified(&rig), (0..200).rev().collect::<Vec<u64>>());
}

#[test]
fn a_full_disk_is_scrubbed_without_a_queue() {
    let rig = damaged_disk(200, &SimClock::new());
    rig.sim.set_capacity(1 << 20);
    finish_pass(&rig);
    assert_eq!(verified(&rig), (0..200).collect::<Vec<u64>>());
}

#[test]
fn a_disk_rests_after_its_pass_and_a_crash_does_not_wake_it() {
    let clock = SimClock::new();
    let rig = damaged_disk(3, &clock);
    finish_pass(&rig);
    let rig = crash(rig, &clock);
    let operations = rig.sim.operations();
    for _ in 0..9 * 24 {
        clock.advance(HOUR);
        assert!(rig.node.scrub_if_due(rig.disk).unwrap() > Some(HOUR));
    }
    assert_eq!(rig.sim.operations(), operations);
    assert_eq!(rig.store.unpersisted(), 0);
    let expected = ScrubReport {
        age: HOUR * 9 * 24,
        period: PERIOD,
        left: 0,
        damaged: 3,
        inaccessible: 0,
    };
    assert_eq!(report(&rig), expected);
}

#[test]
fn a_pass_begins_anew_if_the_index_is_lost() {
    let clock = SimClock::new();
    let rig = Rig::new(1).also_put(name(1));
    finish_pass(&rig);
    drop(rig.node);
    let rig = open(rig.sim, MemoryStore::new(), &clock);
    assert!(report(&rig).left > 0);
    assert_eq!(
        rig.node.scrub_if_due(rig.disk).unwrap(),
        Some(Duration::ZERO)
    );
}

#[test]
fn a_record_with_a_damaged_header_is_found() {
    let rig = Rig::new(1).also_put(name(1)).also_put(name(2));
    let (file, at, _len) = rig.place(name(2));
    rig.sim.flip(&file, at, 1).unwrap();
    finish_pass(&rig);
    assert_eq!(verified(&rig), [2]);
}

#[test]
fn a_record_that_compaction_moves_during_a_pass_is_verified() {
    let rig = damaged_disk(100, &SimClock::new());
    rig.node.scrub_step(rig.disk).unwrap();
    let before = rig.place(name(0));
    for counter in 1..100 {
        rig.delete(name(counter)).unwrap();
    }
    rig.maintenance();
    assert_ne!(rig.place(name(0)), before);
    verified(&rig);
    finish_pass(&rig);
    assert_eq!(verified(&rig), [0]);
}
