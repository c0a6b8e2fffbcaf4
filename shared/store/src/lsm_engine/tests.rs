//! Runs the suite on the engine of the product, and tests what only this engine has.

mod apart;
mod crashes;
mod directories;
mod foreign;
mod images;
mod kill;
mod merges;
mod reclaiming;
mod rewriting;

use super::*;
use crate::suite::{Reopen, check_engine, rows};
use std::time::Duration;

const SETTINGS: LsmSettings = LsmSettings {
    cache_bytes: 1 << 20,
    write_buffer_bytes: 64 << 10,
    open_tables: 900,
    apart: None,
    merge_threads: 1,
};

struct Lsm {
    store: Option<LsmStore>,
    dir: tempfile::TempDir,
    settings: LsmSettings,
}

impl Lsm {
    fn new() -> Self {
        Self::with(SETTINGS)
    }

    fn with(settings: LsmSettings) -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self {
            store: Some(LsmStore::open(dir.path(), settings).unwrap()),
            dir,
            settings,
        }
    }
}

impl Reopen for Lsm {
    fn store(&self) -> &dyn OrderedStore {
        self.store.as_ref().unwrap()
    }

    fn reopen(&mut self) {
        self.store().persist().unwrap();
        self.store = None;
        self.store = Some(LsmStore::open(self.dir.path(), self.settings).unwrap());
    }
}

check_engine!(Lsm::new);

#[test]
fn an_open_store_cannot_be_opened_again() {
    let lsm = Lsm::new();
    let error = LsmStore::open(lsm.dir.path(), SETTINGS).unwrap_err();
    assert!(error.to_string().contains("open already"), "{error}");
}

#[test]
fn a_persist_ends_while_others_commit_and_after_everything_was_deleted() {
    let lsm = Lsm::new();
    let done = std::sync::atomic::AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut number = 0_u32;
            while !done.load(std::sync::atomic::Ordering::Relaxed) {
                let mut batch = Batch::default();
                batch.put((number % 100).to_be_bytes(), vec![1; 300]);
                batch.delete(((number + 50) % 100).to_be_bytes());
                lsm.store().commit(&batch).unwrap();
                number += 1;
            }
        });
        (0..10).for_each(|_| lsm.store().persist().unwrap());
        done.store(true, std::sync::atomic::Ordering::Relaxed);
    });
    let mut batch = Batch::default();
    rows(&*lsm.store().view())
        .into_iter()
        .for_each(|(key, _)| batch.delete(key.to_vec()));
    lsm.store().commit(&batch).unwrap();
    (0..3).for_each(|_| lsm.store().persist().unwrap());
    assert!(rows(&*lsm.store().view()).is_empty());
}

/// Writes 40 times 32 rows, which is more than a few write buffers can hold.
fn fill(lsm: &Lsm, byte: u8) {
    for part in 0..40_u8 {
        let mut batch = Batch::default();
        (0..32_u8).for_each(|key| batch.put([part, key], vec![byte; 256]));
        lsm.store().commit(&batch).unwrap();
    }
}

#[test]
fn commits_wait_when_the_buffers_of_both_trees_have_used_up_their_memory() {
    let lsm = Lsm::with(LsmSettings {
        apart: Some(7),
        ..SETTINGS
    });
    let store = lsm.store.as_ref().unwrap();
    let engine = &store.0.engine;
    let buffered = || {
        let held = |tree: &trees::Tree| tree.lsm.get_version_history_lock().memtable_size_sum();
        engine.trees.all().map(held).sum::<u64>()
    };
    let limit = LsmSettings::WRITE_BUFFERS * SETTINGS.write_buffer_bytes;
    let flushes = engine.hold_flushes();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for number in 0..=u8::MAX {
                let mut batch = Batch::default();
                batch.put([1, number], vec![1; 1_000]);
                batch.put([7, number], vec![1; 1_000]);
                store.commit(&batch).unwrap();
            }
        });
        while buffered() < limit {
            std::thread::yield_now();
        }
        std::thread::sleep(Duration::from_millis(50));
        let held = buffered();
        drop(flushes);
        assert!(held < limit + 4_096, "{held} bytes");
    });
    assert_eq!(rows(&*store.view()).len(), 512);
}

#[test]
fn views_outlive_flushes_of_the_write_buffer() {
    let lsm = Lsm::new();
    let fill = |byte| fill(&lsm, byte);
    fill(1);
    let view = lsm.store().view();
    (2..6).for_each(fill);
    let seen = rows(&*view);
    assert_eq!(seen.len(), 40 * 32);
    assert!(
        seen.iter()
            .all(|(_, value)| value.iter().all(|byte| *byte == 1))
    );
}

/// A view that is open for hours must not keep later commits in memory.
#[test]
fn a_saved_view_is_of_one_moment_and_holds_no_buffers() {
    let lsm = Lsm::new();
    let fill = |byte| fill(&lsm, byte);
    fill(1);
    let view = lsm.store().saved_view().unwrap();
    (2..6).for_each(fill);
    lsm.store().persist().unwrap();
    let trees = &lsm.store.as_ref().unwrap().0.engine.trees;
    let held = |tree: &trees::Tree| tree.lsm.get_version_history_lock().memtable_size_sum();
    assert_eq!(trees.all().map(held).sum::<u64>(), 0);
    let seen = rows(&*view);
    assert_eq!(seen.len(), 40 * 32);
    assert!(seen.iter().all(|(_, value)| *value == vec![1; 256]));
    assert_eq!(view.get(&[7, 7]).unwrap().unwrap(), vec![1; 256]);
}

#[test]
fn a_scan_over_deleted_rows_has_them_merged_away() {
    let lsm = Lsm::new();
    let (store, engine) = (lsm.store(), &lsm.store.as_ref().unwrap().0.engine);
    let tree = engine.trees.of(&[0]);
    let (mut written, mut deleted) = (Batch::default(), Batch::default());
    (0..20_000_u32).for_each(|number| written.put(number.to_be_bytes(), "row"));
    (0..1_500_u32).for_each(|number| deleted.delete(number.to_be_bytes()));
    for batch in [written, deleted] {
        store.commit(&batch).unwrap();
        store.persist().unwrap();
    }
    let mut reclaimer = super::reclaiming::TreeReclaimer::default();
    for (from, stored) in [(5_000_u32, 21_500), (0, 18_500)] {
        let slow = &mut |_: &[u8], _: &[u8]| {
            std::thread::sleep(Duration::from_millis(2));
            std::ops::ControlFlow::Break(())
        };
        store
            .view()
            .visit(Bound::Included(&from.to_be_bytes()), Bound::Unbounded, slow)
            .unwrap();
        reclaimer.round(engine, tree).unwrap();
        assert_eq!(tree.lsm.approximate_len(), stored);
    }
}
