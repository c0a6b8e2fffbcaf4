//! Replaced and removed values leave the files when a store is rewritten.

use super::*;

const SECRET: &[u8] = b"a secret that was replaced";

/// The files below `dir` that contain the secret.
fn with_secret(dir: &Path) -> Vec<std::path::PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(with_secret(&path));
        } else {
            let bytes = match std::fs::read(&path) {
                // A merge in the background removes the file of the former version of the tree.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => continue,
                bytes => bytes.unwrap(),
            };
            let contains = bytes.windows(SECRET.len()).any(|part| part == SECRET);
            found.extend(contains.then_some(path));
        }
    }
    found
}

fn put(store: &LsmStore, key: &[u8], value: &[u8]) {
    let mut batch = Batch::default();
    batch.put(key, Bytes::copy_from_slice(value));
    store.commit(&batch).unwrap();
}

#[test]
fn replaced_and_removed_values_leave_no_trace() {
    let lsm = Lsm::new();
    let store = lsm.store.as_ref().unwrap();
    put(store, b"\x05replaced", SECRET);
    put(store, b"\x05removed", SECRET);
    put(store, b"\x06other", b"stays");
    store.persist().unwrap();
    put(store, b"\x05replaced", b"harmless");
    let mut batch = Batch::default();
    batch.delete(b"\x05removed".as_slice());
    store.commit(&batch).unwrap();
    store.persist().unwrap();
    assert!(!with_secret(lsm.dir.path()).is_empty());

    let saved = store.saved_view().unwrap();
    let old = store.rewrite(&Arc::default()).unwrap();
    assert!(!old.are_gone(), "a view still reads the old tables");
    let value = saved.get(b"\x05replaced").unwrap();
    assert_eq!(value.as_deref(), Some(&b"harmless"[..]));
    drop(saved);
    for round in 0_u8..100 {
        if old.are_gone() {
            break;
        }
        put(store, b"\x07round", &[round]);
        store.persist().unwrap();
    }
    assert!(old.are_gone());
    assert_eq!(
        with_secret(lsm.dir.path()),
        Vec::<std::path::PathBuf>::new()
    );
    let rows = rows(store.view().as_ref());
    assert!(rows.len() >= 2, "{rows:?}");
}

#[test]
fn a_rewrite_waits_for_older_views() {
    let lsm = Lsm::new();
    let store = lsm.store.as_ref().unwrap();
    put(store, b"\x05key", SECRET);
    let view = store.view();
    put(store, b"\x05key", b"harmless");
    std::thread::scope(|scope| {
        let rewriting = scope.spawn(|| store.rewrite(&Arc::default()).unwrap());
        std::thread::sleep(Duration::from_millis(50));
        assert!(!rewriting.is_finished());
        assert_eq!(view.get(b"\x05key").unwrap().as_deref(), Some(SECRET));
        drop(view);
        rewriting.join().unwrap();
    });
    assert!(with_secret(lsm.dir.path()).is_empty());
}

/// A value that LZ4 cannot shorten, with the secret in the middle if the row is to be deleted.
fn value_of(number: u64) -> Vec<u8> {
    let noise = |word: u64| xxhash_rust::xxh3::xxh3_64(&(number << 8 | word).to_le_bytes());
    let mut value: Vec<u8> = (0..128)
        .flat_map(|word| noise(word).to_le_bytes())
        .collect();
    if number.is_multiple_of(500) {
        value[500..500 + SECRET.len()].copy_from_slice(SECRET);
    }
    value
}

fn key_of(kind: u8, number: u64) -> Vec<u8> {
    [&[kind][..], &number.reverse_bits().to_be_bytes()].concat()
}

/// An engine without threads whose trees count as large. It has deleted rows in tables and in blob files.
fn large_engine(dir: &Path) -> Engine {
    let settings = LsmSettings {
        apart: Some(b'v'),
        ..SETTINGS
    };
    let mut engine = Engine::open(dir, &settings).unwrap();
    engine.sizes.whole_max = 0;
    engine.sizes.table_min = 32 << 10;
    engine.sizes.table_max = 64 << 10;
    for flush in 0..13 {
        let mut batch = Batch::default();
        for number in flush * 200..(flush + 1) * 200 {
            batch.put(key_of(b'a', number), value_of(number));
            batch.put(key_of(b'v', number), value_of(number));
        }
        engine.commit(&batch).unwrap();
        engine.save().unwrap();
        for tree in engine.trees.all() {
            engine.merge(tree).unwrap();
        }
    }
    let mut batch = Batch::default();
    for number in (0..2_600).step_by(500) {
        batch.delete(key_of(b'a', number));
        batch.delete(key_of(b'v', number));
    }
    batch.delete(SECRET);
    engine.commit(&batch).unwrap();
    assert!(!with_secret(dir).is_empty());
    engine
}

fn assert_intact(engine: &Engine) {
    for (kind, number) in (0..2_600).flat_map(|number| [(b'a', number), (b'v', number)]) {
        let key = key_of(kind, number);
        let found = engine.trees.of(&key).lsm.get(&key, SeqNo::MAX).unwrap();
        let expected = (!number.is_multiple_of(500)).then(|| value_of(number));
        assert_eq!(found.as_deref(), expected.as_deref(), "{kind} {number}");
    }
}

#[test]
fn a_large_store_is_rewritten_slowly_while_new_tables_are_merged() {
    let dir = tempfile::tempdir().unwrap();
    let engine = large_engine(dir.path());
    let pace = Arc::new(RewritePace::limited(2 << 20));
    let mut written = 0_u64;
    let old = std::thread::scope(|scope| {
        let rewriting = scope.spawn(|| engine.rewrite(&pace).unwrap());
        // More flushes than a tree allows without a merge.
        while !rewriting.is_finished() && written < 25 {
            written += 1;
            let mut batch = Batch::default();
            batch.put("counter", written.to_le_bytes().to_vec());
            engine.commit(&batch).unwrap();
            engine.save().unwrap();
            std::thread::sleep(Duration::from_millis(20));
        }
        rewriting.join().unwrap()
    });
    engine.settle(Ok(())).unwrap();
    assert!(old.are_gone(), "{old:?}");
    assert_eq!(with_secret(dir.path()), Vec::<std::path::PathBuf>::new());
    let tree = engine.trees.of(b"counter");
    assert!(tree.lsm.l0_run_count() < 25);
    engine.merge(tree).unwrap();
    let counter = tree.lsm.get("counter", SeqNo::MAX).unwrap().unwrap();
    assert_eq!(*counter, written.to_le_bytes());
    assert_intact(&engine);
}

#[test]
fn a_cancelled_rewrite_leaves_a_usable_store_and_can_be_repeated() {
    let dir = tempfile::tempdir().unwrap();
    let engine = large_engine(dir.path());
    let pace = Arc::new(RewritePace::default());
    pace.cancel();
    let error = engine.rewrite(&pace).unwrap_err();
    assert!(error.to_string().contains("cancelled"), "{error}");
    assert_intact(&engine);
    assert!(engine.rewrite(&Arc::default()).unwrap().are_gone());
    assert_eq!(with_secret(dir.path()), Vec::<std::path::PathBuf>::new());
    assert_intact(&engine);
}
