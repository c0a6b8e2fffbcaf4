//! The lengths of tables, and the threads of merges.

use super::*;

/// Table lengths at a 256th of their real size.
const LONG: u64 = 256 << 10;
const SHORT: u64 = 32 << 10;

/// An engine without threads that merges to tables of this length.
fn engine(dir: &Path, table_len: u64) -> Engine {
    let mut engine = Engine::open(dir, &SETTINGS).unwrap();
    engine.sizes.table_min = table_len;
    engine.sizes.table_max = LONG;
    engine
}

/// Writes rows at random places, one table at a time, and merges them. Returns the largest number
/// of runs that a read had to search.
fn write(engine: &Engine, tables: std::ops::Range<u64>) -> usize {
    let tree = engine.trees.of(b"any");
    let mut runs = 0;
    for table in tables {
        let mut batch = Batch::default();
        for row in 0..256 {
            let key = (table * 256 + row).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            batch.put(key.to_be_bytes(), key.to_le_bytes().repeat(128));
        }
        engine.commit(&batch).unwrap();
        engine.save().unwrap();
        engine.merge(tree).unwrap();
        runs = runs.max(tree.lsm.l0_run_count());
    }
    runs
}

/// lsm-tree does not merge a table that overlaps with more than 50 times the length that it writes.
/// Such a level would stay full, no other level would be merged, and commits would wait forever.
#[test]
#[ignore = "full check: slow"]
fn long_tables_of_earlier_builds_do_not_hold_up_merges() {
    let dir = tempfile::tempdir().unwrap();
    let before = write(&engine(dir.path(), LONG), 0..60);
    let after = write(&engine(dir.path(), SHORT), 60..124);
    assert!(after <= before.max(12), "{after} runs, before {before}");
}

#[test]
fn commits_slow_down_before_they_stop() {
    let dir = tempfile::tempdir().unwrap();
    let engine = engine(dir.path(), LONG);
    let commit = |len| {
        let mut batch = Batch::default();
        batch.put("key", vec![0; len]);
        engine.commit(&batch).unwrap();
    };
    for _ in 1..trees::RUNS_MAX {
        commit(1);
        engine.save().unwrap();
    }
    let clock = cairn_world::real::RealClock::new();
    let began = cairn_world::Clock::monotonic(&clock);
    commit(60_000);
    assert!(cairn_world::Clock::monotonic(&clock) >= began + Duration::from_millis(30));

    let pause = |len, runs_left| engine::pause_for_merges(len, runs_left).as_millis();
    assert_eq!(
        [9, 8, 2, 1].map(|left| pause(1_000_000, left)),
        [0, 3, 250, 500]
    );
    assert_eq!(pause(u64::from(u32::MAX), 1), 1_000);
}

#[test]
fn tables_and_threads_grow_with_the_tree() {
    let sizes = super::super::merges::MergeSizes::new(4);
    for (mib, flushes) in [(0, 4), (128, 4), (256, 8), (384, 12), (400 << 10, 12)] {
        let layout = trees::ValueLayout::InTables;
        assert_eq!(sizes.flushes_per_merge(layout, mib << 20), flushes);
    }
    for (gib, table_mib, threads) in [(0, 8, 1), (4, 8, 2), (40, 32, 4), (400, 64, 4)] {
        assert_eq!(
            sizes.table_len(trees::ValueLayout::InTables, gib << 30),
            table_mib << 20
        );
        assert_eq!(sizes.threads(gib << 30), threads);
    }
}

#[test]
#[ignore = "full check: slow"]
fn merges_on_several_threads_keep_every_row() {
    let dir = tempfile::tempdir().unwrap();
    let mut engine = engine(dir.path(), SHORT);
    engine.sizes.threads_max = 4;
    engine.sizes.per_thread = 1;
    assert!(write(&engine, 0..40) <= 4);
    engine.save().unwrap();
    drop(engine);
    let store = LsmStore::open(dir.path(), SETTINGS).unwrap();
    let view = store.view();
    let found = rows(&*view);
    assert_eq!(found.len(), 40 * 256);
    for (key, value) in found {
        assert_eq!(view.get(&key).unwrap(), Some(value));
    }
}
