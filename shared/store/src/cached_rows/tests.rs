//! Runs the suite with a cache over the memory engine, and tests the errors that a cache can cause.

use std::sync::atomic::AtomicBool;

use super::*;
use crate::MemoryStore;
use crate::suite::{Reopen, check_engine};

struct CachedMemory {
    engine: MemoryStore,
    store: CachedRows,
}

fn over(engine: MemoryStore) -> CachedMemory {
    CachedMemory {
        // With so few slots, keys share them all the time.
        store: CachedRows::with_slots(Arc::new(engine.clone()), 3),
        engine,
    }
}

impl Reopen for CachedMemory {
    fn store(&self) -> &dyn OrderedStore {
        &self.store
    }

    fn reopen(&mut self) {
        self.store.persist().unwrap();
        *self = over(self.engine.crash());
    }
}

check_engine!(|| over(MemoryStore::new()));

fn put(store: &dyn OrderedStore, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
    let mut batch = Batch::default();
    batch.put(key, value.to_vec());
    store.commit(&batch)
}

/// An engine that counts its reads and can fail before or after a commit.
#[derive(Default)]
struct Watched {
    engine: MemoryStore,
    asked: Arc<AtomicU64>,
    refuses: AtomicBool,
    fails: AtomicBool,
}

struct WatchedView(Box<dyn View>, Arc<AtomicU64>);

impl OrderedStore for Watched {
    fn view(&self) -> Box<dyn View> {
        Box::new(WatchedView(self.engine.view(), Arc::clone(&self.asked)))
    }

    fn commit(&self, batch: &Batch) -> Result<(), StoreError> {
        if self.refuses.load(Ordering::Relaxed) {
            return Err(StoreError::Failed("told to".into()));
        }
        self.engine.commit(batch)?;
        if self.fails.load(Ordering::Relaxed) {
            return Err(StoreError::Failed("told to".into()));
        }
        Ok(())
    }

    fn persist(&self) -> Result<(), StoreError> {
        self.engine.persist()
    }
}

impl View for WatchedView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.1.fetch_add(1, Ordering::Relaxed);
        self.0.get(key)
    }

    fn scan(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        self.0.scan(from, to)
    }

    fn scan_back(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        self.0.scan_back(from, to)
    }
}

fn watched() -> (Arc<Watched>, CachedRows) {
    let engine = Arc::new(Watched::default());
    let store = CachedRows::new(Arc::clone(&engine) as Arc<dyn OrderedStore>);
    (engine, store)
}

fn read(store: &dyn OrderedStore, key: &[u8]) -> Option<Bytes> {
    store.view().get(key).unwrap()
}

#[test]
fn the_engine_is_asked_once_until_a_row_is_deleted() {
    let (engine, store) = watched();
    let asked = || engine.asked.load(Ordering::Relaxed);
    put(&store, b"a", b"old").unwrap();
    for _ in 0..3 {
        assert_eq!(read(&store, b"a").unwrap(), "old");
        put(&store, b"b", b"another row").unwrap();
    }
    put(&store, b"a", b"new").unwrap();
    assert_eq!(read(&store, b"a").unwrap(), "new");
    assert_eq!(asked(), 1);
    let mut batch = Batch::default();
    batch.delete(*b"a");
    store.commit(&batch).unwrap();
    assert_eq!(read(&store, b"a"), None);
    assert_eq!(asked(), 2);
}

#[test]
fn a_missing_row_is_looked_up_once_until_it_is_written() {
    let (engine, store) = watched();
    assert_eq!(read(&store, b"a"), None);
    assert_eq!(read(&store, b"a"), None);
    assert_eq!(engine.asked.load(Ordering::Relaxed), 1);
    put(&store, b"a", b"new").unwrap();
    assert_eq!(read(&store, b"a").unwrap(), "new");
}

#[test]
fn an_old_view_reads_its_own_time_and_leaves_nothing_behind() {
    let (_, store) = watched();
    put(&store, b"a", b"old").unwrap();
    let old = store.view();
    put(&store, b"a", b"new").unwrap();
    assert_eq!(read(&store, b"a").unwrap(), "new");
    assert_eq!(old.get(b"a").unwrap().unwrap(), "old");
    assert_eq!(read(&store, b"a").unwrap(), "new");
    assert_eq!(old.get(b"a2").unwrap(), None);
    put(&store, b"a2", b"there").unwrap();
    assert_eq!(old.get(b"a2").unwrap(), None);
    assert_eq!(read(&store, b"a2").unwrap(), "there");
}

#[test]
fn a_commit_that_failed_half_way_is_not_taken_for_undone() {
    let (engine, store) = watched();
    put(&store, b"a", b"old").unwrap();
    assert_eq!(read(&store, b"a").unwrap(), "old");
    engine.fails.store(true, Ordering::Relaxed);
    put(&store, b"a", b"perhaps").unwrap_err();
    assert_eq!(read(&store, b"a").unwrap(), "perhaps");
    engine.fails.store(false, Ordering::Relaxed);
    put(&store, b"a", b"new").unwrap();
    assert_eq!(read(&store, b"a").unwrap(), "new");
}

#[test]
fn a_commit_that_was_refused_is_not_taken_for_done() {
    let (engine, store) = watched();
    put(&store, b"a", b"old").unwrap();
    assert_eq!(read(&store, b"a").unwrap(), "old");
    engine.refuses.store(true, Ordering::Relaxed);
    put(&store, b"a", b"never").unwrap_err();
    engine.refuses.store(false, Ordering::Relaxed);
    put(&store, b"b", b"the next commit").unwrap();
    assert_eq!(read(&store, b"a").unwrap(), "old");
}

#[test]
fn rows_hardly_evict_each_other_while_a_quarter_of_the_cache_is_in_use() {
    let (engine, store) = watched();
    let keys: Vec<_> = (0..SLOTS * WAYS / 4).map(usize::to_be_bytes).collect();
    let mut batch = Batch::default();
    for key in &keys {
        batch.put(*key, b"row".to_vec());
    }
    store.commit(&batch).unwrap();
    for key in keys.iter().chain(&keys) {
        assert_eq!(read(&store, key).unwrap(), "row");
    }
    let again = engine.asked.load(Ordering::Relaxed) - keys.len() as u64;
    assert!(again < keys.len() as u64 / 20, "{again}");
}

#[test]
fn long_rows_are_not_cached() {
    let (_, store) = watched();
    let key = HashedKey::of(b"a");
    let is_cached = || lock(store.slots.of(key).unwrap()).get(key).is_some();
    for (len, expected) in [(ROW_LEN_MAX - 1, true), (ROW_LEN_MAX, false)] {
        put(&store, b"a", &vec![7; len]).unwrap();
        assert_eq!(read(&store, b"a").unwrap().len(), len);
        assert_eq!(is_cached(), expected);
    }
}

/// Two rows change together again and again. No reader may see them differ, whatever is cached.
#[test]
fn readers_beside_a_writer_see_rows_of_one_moment() {
    for slots in [1, SLOTS] {
        read_beside_a_writer(CachedRows::with_slots(Arc::new(MemoryStore::new()), slots));
    }
}

fn read_beside_a_writer(store: CachedRows) {
    put(&store, b"a1", &0_u32.to_be_bytes()).unwrap();
    put(&store, b"b1", &0_u32.to_be_bytes()).unwrap();
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                let mut last = Bytes::from_static(&[0; 4]);
                while !done.load(Ordering::Relaxed) {
                    let view = store.view();
                    let cached = view.get(b"a1").unwrap().unwrap();
                    assert_eq!(Some(&cached), view.get(b"b1").unwrap().as_ref());
                    assert!(cached >= last);
                    last = cached;
                }
            });
        }
        for number in 1..20_000_u32 {
            let mut batch = Batch::default();
            batch.put(*b"a1", number.to_be_bytes().to_vec());
            batch.put(*b"b1", number.to_be_bytes().to_vec());
            store.commit(&batch).unwrap();
            assert_eq!(read(&store, b"a1").unwrap(), number.to_be_bytes().to_vec());
        }
        done.store(true, Ordering::Relaxed);
    });
}
