//! Tests of releases and rebuilds that meet on one disk.

use cairn_rpc::{
    Rebuild, Rebuilt, ReleasedShard, ShardError, ShardFound, ShardRelease, ShardUpload,
};
use cairn_store::MemoryStore;

use super::rig::*;
use crate::{PartitionUpdate, Progress, RowUpdate};

const LEN: u64 = 40_000;

fn learn(target: &Machine, epoch: u64) {
    let row = |partition| RowUpdate {
        partition,
        epoch,
        disks: vec![target.disk],
    };
    let update = PartitionUpdate {
        generation: 1,
        bits: 1,
        rows: vec![row(0), row(1)],
    };
    target.node.update_partitions(&update).unwrap();
}

fn release(fleet: &Fleet, shard: u8, epoch: u64) -> Result<(), ShardError> {
    let shard = ShardFound {
        chunk: fleet.chunk.id,
        incarnation: fleet.chunk.incarnation,
        shard,
    };
    let shards = vec![ReleasedShard { shard, epoch }];
    now(fleet.target.node.release(fleet.target.disk, 1, shards))
}

#[test]
fn a_shard_that_is_rebuilt_after_its_release_stays() {
    let fleet = Fleet::new(coding(2, 1), LEN);
    fleet.target.put(&fleet.chunk, 0);
    learn(&fleet.target, 1);
    release(&fleet, 0, 1).unwrap();
    assert!(!fleet.target.has(&fleet.chunk, 0));
    assert_eq!(fleet.rebuild(fleet.order(0)), Ok(Rebuilt::Written));
    let crashed = fleet.target.crash(1, 0);
    assert!(crashed.has(&fleet.chunk, 0));
    while let Progress::Worked(_) = crashed.node.maintenance_step(crashed.disk).unwrap() {}
    assert!(crashed.has(&fleet.chunk, 0));
    let scanned = Machine::open(crashed.sim.after_crash(2), MemoryStore::new(), 9);
    assert!(scanned.has(&fleet.chunk, 0));
}

/// The slot has returned, and the leader has verified the old shard. The node has not read the new row yet.
#[test]
fn a_delayed_release_is_refused_once_a_newer_rebuild_was_ordered() {
    let fleet = Fleet::new(coding(2, 1), LEN);
    fleet.target.put(&fleet.chunk, 0);
    learn(&fleet.target, 1);
    let order = Rebuild {
        epoch: 2,
        ..fleet.order(0)
    };
    assert_ne!(fleet.rebuild(order).unwrap(), Rebuilt::Written);
    let delayed = release(&fleet, 0, 1);
    assert!(matches!(delayed, Err(ShardError::Unavailable(_))));
    learn(&fleet.target, 2);
    let stale = Err(ShardError::StaleEpoch { current: 2 });
    assert_eq!(release(&fleet, 0, 1), stale);
    assert!(fleet.target.crash(1, 0).has(&fleet.chunk, 0));
}

#[test]
fn a_release_spares_the_rebuild_of_another_shard_that_is_being_read_back() {
    let fleet = Fleet::new(coding(2, 1), LEN);
    learn(&fleet.target, 1);
    let repair = now(fleet.target.node.repair(&fleet.order(0))).unwrap();
    let mut upload = now(repair.begin()).unwrap();
    now(upload.write(&fleet.chunk.shards[0])).unwrap();
    let held = now(repair.hold(upload, &fleet.chunk.table)).unwrap();
    fleet.target.put(&fleet.chunk, 1);
    release(&fleet, 1, 1).unwrap();
    now(repair.swap(held, None)).unwrap();
    assert!(fleet.target.crash(1, 0).has(&fleet.chunk, 0));
}
