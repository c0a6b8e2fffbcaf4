use cairn_state::keyspace::chunk_index::TotalRow;
use cairn_wire::metadata::ClusterAnswer;

use super::*;
use crate::moves::tests::{cluster, id, moving, seats};

/// Whole chunks of the coding 2+1.
pub(crate) fn total(partition: u32, chunks: u64, shard_bytes: u64) -> ChunkTotal {
    let key = TotalKey {
        pool: 0,
        partition,
        data: 2,
        parity: 1,
        missing: 0,
        elsewhere: 0,
        suspect: false,
    };
    let row = TotalRow {
        chunks,
        bytes: 2 * shard_bytes,
        shard_bytes,
        saved_bytes: 0,
    };
    ChunkTotal { key, row }
}

/// Disk 1 is being emptied if it is away.
fn assess(
    cluster: &ClusterAnswer,
    totals: &[ChunkTotal],
    away: &[u8],
    copied: &[(u8, SlotCopied)],
) -> DataState {
    let copied = copied.iter().map(|(slot, copied)| ((0, *slot), *copied));
    let facts = ProtectionFacts {
        seats: &seats(cluster),
        away: &away.iter().copied().map(id).collect(),
        emptying: &BTreeSet::from([id(1)]),
        read_only: &BTreeSet::new(),
        copied: &copied.collect(),
        sizes: &SlotSizes::new(totals),
        rollbacks: &RolledBack::of(cluster),
    };
    facts.assess(totals)
}

fn bytes_by_spare(state: &DataState) -> Vec<(i32, u64)> {
    let classes = state.protection.iter();
    classes.map(|class| (class.spare, class.bytes)).collect()
}

#[test]
fn a_shard_that_is_away_and_a_listed_one_add_up_only_in_different_slots() {
    let cluster = cluster(1, 3);
    let mut listed = total(0, 1, 10);
    listed.key.missing = 0b010;
    let totals = [total(0, 9, 90), listed];
    let state = assess(&cluster, &totals, &[], &[]);
    assert_eq!(bytes_by_spare(&state), [(0, 20), (1, 180)]);
    assert_eq!((state.repair_bytes, state.degraded_chunks), (10, 1));
    let state = assess(&cluster, &totals, &[2], &[]);
    assert_eq!(bytes_by_spare(&state), [(0, 200)]);
    assert_eq!((state.repair_bytes, state.waiting_bytes), (0, 100));
    let state = assess(&cluster, &totals, &[3], &[]);
    assert_eq!(bytes_by_spare(&state), [(-1, 20), (0, 180)]);
    assert_eq!(state.least_spare, Some(-1));
}

#[test]
fn protection_returns_with_the_bytes_that_are_rebuilt_and_fully_only_at_the_end() {
    let mut cluster = cluster(1, 5);
    moving(&mut cluster, 0, 0, 4, 9);
    let totals = [total(0, 8, 800)];
    let state = |copied| assess(&cluster, &totals, &[1], &[(0, copied)]);
    let quarter = state(SlotCopied::Part(200));
    assert_eq!(bytes_by_spare(&quarter), [(0, 1_200), (1, 400)]);
    assert_eq!((quarter.repair_bytes, quarter.degraded_chunks), (600, 6));
    let after_deletions = state(SlotCopied::Part(900));
    assert_eq!(after_deletions.least_spare, Some(0));
    let whole = state(SlotCopied::All);
    assert_eq!((whole.least_spare, whole.repair_bytes), (None, 0));
}

#[test]
fn the_chunks_that_a_faster_slot_lacks_are_lacked_by_the_slower_one_too() {
    let mut cluster = cluster(1, 5);
    moving(&mut cluster, 0, 0, 4, 9);
    moving(&mut cluster, 0, 1, 5, 9);
    let copied = [(0, SlotCopied::Part(600)), (1, SlotCopied::Part(200))];
    let state = assess(&cluster, &[total(0, 8, 800)], &[1, 2], &copied);
    assert_eq!(bytes_by_spare(&state), [(-1, 400), (0, 800), (1, 400)]);
}

#[test]
fn a_move_between_working_disks_costs_no_protection() {
    let mut cluster = cluster(1, 5);
    moving(&mut cluster, 0, 1, 4, 9);
    let totals = [total(0, 8, 800)];
    let state = assess(&cluster, &totals, &[], &[(1, SlotCopied::Part(200))]);
    assert_eq!((state.least_spare, state.balance_bytes), (None, 600));
    let state = assess(&cluster, &totals, &[4], &[(1, SlotCopied::All)]);
    assert_eq!(state.least_spare, Some(0), "new shards are only on disk 4");
}

#[test]
fn shards_on_other_disks_make_data_readable_but_not_protected() {
    let mut restored = total(0, 1, 10);
    restored.key.missing = 0b111;
    restored.key.suspect = true;
    let spare = |total| assess(&cluster(1, 3), &[total], &[], &[]).least_spare;
    assert_eq!(spare(restored), Some(-2));
    restored.key.elsewhere = 3;
    assert_eq!(spare(restored), Some(0));
}

#[test]
fn shards_on_disks_that_went_back_in_time_are_no_protection_but_may_be_readable() {
    let spare = |state: Rollback, disks: &[u8], suspect, away: &[u8]| {
        let mut cluster = cluster(1, 3);
        let rollback = |name: &u8| cairn_wire::metadata::DiskRollback {
            disk: id(*name).0.to_vec().into(),
            state: state.into(),
            session: 1,
        };
        cluster.rollbacks = disks.iter().map(rollback).collect();
        let mut total = total(0, 1, 10);
        total.key.suspect = suspect;
        assess(&cluster, &[total], away, &[]).least_spare
    };
    assert_eq!(spare(Rollback::Stale, &[1], false, &[]), Some(0));
    assert_eq!(spare(Rollback::Stale, &[1, 2, 3], false, &[]), Some(0));
    assert_eq!(spare(Rollback::Stale, &[1], false, &[2, 3]), Some(-1));
    assert_eq!(spare(Rollback::Rechecked, &[1], false, &[]), None);
    assert_eq!(spare(Rollback::Rechecked, &[1, 2], true, &[]), Some(0));
    let key = TotalKey {
        parity: 4,
        suspect: true,
        ..total(0, 1, 10).key
    };
    let left = [0, 1, 3].map(|unproven| super::spare(&key, 0, unproven, 0));
    assert_eq!(left, [3, 3, 1]);
}

#[test]
fn shards_on_read_only_disks_can_be_read_but_are_no_protection() {
    let (cluster, totals) = (cluster(1, 3), [total(0, 9, 90)]);
    let disks = |count: u8| (1..=count).map(id).collect::<BTreeSet<_>>();
    for (away, read_only, spare) in [(1, 1, 0), (2, 0, -1), (2, 1, 0), (3, 1, -1), (3, 3, 0)] {
        let facts = ProtectionFacts {
            seats: &seats(&cluster),
            away: &disks(away),
            emptying: &BTreeSet::new(),
            read_only: &disks(read_only),
            copied: &BTreeMap::new(),
            sizes: &SlotSizes::new(&totals),
            rollbacks: &RolledBack::default(),
        };
        assert_eq!(
            facts.assess(&totals).least_spare,
            Some(spare),
            "{read_only} of {away}"
        );
    }
}
