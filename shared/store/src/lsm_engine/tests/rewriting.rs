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
    let old = store.rewrite(5).unwrap();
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
        let rewriting = scope.spawn(|| store.rewrite(5).unwrap());
        std::thread::sleep(Duration::from_millis(50));
        assert!(!rewriting.is_finished());
        assert_eq!(view.get(b"\x05key").unwrap().as_deref(), Some(SECRET));
        drop(view);
        rewriting.join().unwrap();
    });
    assert!(with_secret(lsm.dir.path()).is_empty());
}
