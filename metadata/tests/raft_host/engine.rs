//! The host with the real store engine, which is killed, damaged and restarted.

use super::world::{Counter, LIMIT, check, me, propose_all};
use cairn_metadata::raft::network::NoPeers;
use cairn_metadata::raft::{OpenError, RaftHost, RaftSettings, StoreFactory};
use cairn_state::keyspace::KeyKind;
use cairn_state::keyspace::object::InlineKey;
use cairn_store::{LsmSettings, LsmStore, OrderedStore, StoreError};
use cairn_world::real::{OsEntropy, RealClock, RealDisk};
use std::path::{Path, PathBuf};
use std::sync::Arc;

struct Directory(PathBuf);

impl StoreFactory for Directory {
    fn open(&self, name: &str) -> Result<Arc<dyn OrderedStore>, StoreError> {
        let settings = LsmSettings {
            cache_bytes: 1 << 20,
            write_buffer_bytes: 8 << 20,
            apart: Some(InlineKey::PREFIX),
            ..LsmSettings::default()
        };
        let path = self.0.join(name);
        Ok(Arc::new(LsmStore::open(path, settings)?))
    }

    fn remove(&self, name: &str) -> Result<(), StoreError> {
        match std::fs::remove_dir_all(self.0.join(name)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.into()),
            _ => Ok(()),
        }
    }
}

async fn start(dir: &Path) -> RaftHost {
    let host = try_start(dir).await.unwrap();
    if !host.is_initialized() {
        host.initialize(vec![me()]).await.unwrap();
    }
    assert!(host.wait_ready(LIMIT).await);
    host
}

async fn try_start(dir: &Path) -> Result<RaftHost, OpenError> {
    let mut settings = RaftSettings::new([9; 16], 1);
    settings.journal.segment_len = 256 << 10;
    settings.journal.segments = 2;
    settings.journal.entry_len_max = 20_000;
    settings.snapshot_entries = 0;
    RaftHost::open(
        settings,
        Arc::new(RealDisk::open(dir).unwrap()),
        Arc::new(RealClock::new()),
        Arc::new(OsEntropy),
        Arc::new(Directory(dir.join("stores"))),
        Box::<Counter>::default(),
        NoPeers,
    )
    .await
}

fn boot<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .unwrap();
    let result = runtime.block_on(work);
    runtime.shutdown_timeout(LIMIT);
    result
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).unwrap();
        }
    }
}

/// The files of a host that was killed, and its acknowledged proposals. Half of them came after the last sync of the
/// store.
fn killed(home: &Path) -> (PathBuf, Vec<(u64, u64)>) {
    let (live, frozen) = (home.join("live"), home.join("frozen"));
    std::fs::create_dir_all(&live).unwrap();
    let acknowledged = boot(async {
        let host = start(&live).await;
        let (mut acknowledged, error) = propose_all(&host, 0..100).await;
        assert_eq!(error, None);
        host.snapshot().await.unwrap();
        let (mut more, error) = propose_all(&host, 100..200).await;
        assert_eq!(error, None);
        acknowledged.append(&mut more);
        copy(&live, &frozen);
        acknowledged
    });
    (frozen, acknowledged)
}

/// Starts a host on a copy of the files. Returns whether its store was discarded.
fn rebuilt(dir: &Path, acknowledged: &[(u64, u64)], what: &str) -> bool {
    boot(async {
        let host = start(dir).await;
        check(host.read().await.unwrap().as_ref(), acknowledged, what);
        host.shutdown().await.unwrap();
    });
    dir.join("stores/gen-2").exists()
}

#[test]
fn entries_that_the_store_lost_are_applied_again() {
    let home = tempfile::tempdir().unwrap();
    let (frozen, acknowledged) = killed(home.path());
    assert!(!rebuilt(&frozen, &acknowledged, "killed"));
}

#[test]
fn a_store_with_damaged_files_is_rebuilt() {
    let home = tempfile::tempdir().unwrap();
    let (frozen, acknowledged) = killed(home.path());
    for name in ["checkpoint", "rows"] {
        let victim = home.path().join(name);
        copy(&frozen, &victim);
        damage(&victim.join("stores/gen-1").join(name));
        assert!(rebuilt(&victim, &acknowledged, name), "{name}");
    }
}

/// File permissions do not stop root, as which tests may run. A symbolic link to itself cannot be opened by any user.
#[test]
fn a_store_whose_files_cannot_be_accessed_is_kept() {
    let home = tempfile::tempdir().unwrap();
    let (frozen, acknowledged) = killed(home.path());
    let store = frozen.join("stores/gen-1");
    let mut kept = std::fs::read_dir(store.join("kept/rows")).unwrap();
    let table = kept.next().unwrap().unwrap().file_name();
    for file in [
        store.join("checkpoint"),
        store.join("rows/tables").join(table),
    ] {
        let aside = home.path().join("aside");
        std::fs::rename(&file, &aside).unwrap();
        std::os::unix::fs::symlink(&file, &file).unwrap();
        let refused = boot(try_start(&frozen)).err().unwrap().to_string();
        assert!(refused.contains(file.to_str().unwrap()), "{refused}");
        std::fs::rename(&aside, &file).unwrap();
    }
    assert!(!rebuilt(&frozen, &acknowledged, "accessible again"));
}

/// Flips a bit in the middle of every file.
fn damage(path: &Path) {
    if path.is_dir() {
        let entries = std::fs::read_dir(path).unwrap();
        return entries.for_each(|entry| damage(&entry.unwrap().path()));
    }
    let mut bytes = std::fs::read(path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(path, bytes).unwrap();
}

#[test]
fn restarts_keep_everything() {
    let home = tempfile::tempdir().unwrap();
    let mut acknowledged = Vec::new();
    for round in 0..4u64 {
        boot(async {
            let host = start(home.path()).await;
            check(
                host.read().await.unwrap().as_ref(),
                &acknowledged,
                "restart",
            );
            let (mut more, error) = propose_all(&host, round * 50..round * 50 + 50).await;
            assert_eq!(error, None);
            acknowledged.append(&mut more);
            if round == 1 {
                host.snapshot().await.unwrap();
            }
            host.shutdown().await.unwrap();
        });
    }
}
