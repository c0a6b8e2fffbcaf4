//! The host with the real store engine, which is killed, damaged and restarted.

use super::world::{Counter, LIMIT, ROWS, check, count, me, propose_all, until};
use cairn_metadata::raft::network::NoPeers;
use cairn_metadata::raft::{FormerGeneration, OpenError, RaftHost, RaftSettings, StoreFactory};
use cairn_store::lsm_engine::FormerStore;
use cairn_store::{ImageSource, LsmSettings, LsmStore, OrderedStore, StoreError};
use cairn_world::real::{OsEntropy, RealClock, RealDisk};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

struct Directory(PathBuf);

const SETTINGS: LsmSettings = LsmSettings {
    cache_bytes: 1 << 20,
    write_buffer_bytes: 8 << 20,
    open_tables: 900,
    apart: Some(ROWS),
    merge_threads: 1,
};

impl StoreFactory for Directory {
    fn open(&self, name: &str) -> Result<Arc<dyn OrderedStore>, StoreError> {
        Ok(Arc::new(LsmStore::open(self.0.join(name), SETTINGS)?))
    }

    fn import(
        &self,
        name: &str,
        image: &dyn ImageSource,
        former: FormerGeneration<'_>,
    ) -> Result<Arc<dyn OrderedStore>, StoreError> {
        let former = FormerStore {
            path: &self.0.join(former.name),
            is_trusted: former.is_trusted,
        };
        Ok(Arc::new(LsmStore::import(
            &self.0.join(name),
            SETTINGS,
            image,
            former,
        )?))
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
    settings.allows_checkpoints = |_| true;
    RaftHost::open(
        settings,
        Arc::new(RealDisk::open(dir).unwrap()),
        Arc::new(RealClock::new()),
        Arc::new(OsEntropy),
        Arc::new(Directory(dir.join("stores"))),
        Box::<Counter>::default(),
        Arc::new(NoPeers),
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

/// Adds everything below a directory to `found`: files with their bytes, and directories without any.
fn read_tree(dir: &Path, found: &mut BTreeMap<PathBuf, Option<Vec<u8>>>) -> std::io::Result<()> {
    found.insert(dir.to_owned(), None);
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            read_tree(&path, found)?;
        } else {
            found.insert(path.clone(), Some(std::fs::read(path)?));
        }
    }
    Ok(())
}

/// Copies the files as they are at one moment. A running host replaces and deletes some in the background, so they are
/// read until two readings agree.
fn copy(from: &Path, to: &Path) {
    let read = || {
        let mut found = BTreeMap::new();
        read_tree(from, &mut found).ok().map(|()| found)
    };
    let still = (0..1_000).find_map(|_| read().filter(|first| read().as_ref() == Some(first)));
    for (path, bytes) in still.expect("the files come to rest") {
        let target = to.join(path.strip_prefix(from).unwrap());
        match bytes {
            Some(bytes) => std::fs::write(target, bytes).unwrap(),
            None => std::fs::create_dir_all(target).unwrap(),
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
    // The copy of a running host can have a file that a flush or a merge had only just created.
    if let Some(byte) = bytes.get_mut(middle) {
        *byte ^= 1;
    }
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

/// Leaves a stopped host with two checkpoints and a purged log. Returns the acknowledged proposals.
fn purged(dir: &Path) -> Vec<(u64, u64)> {
    std::fs::create_dir_all(dir).unwrap();
    boot(async {
        let host = start(dir).await;
        let mut acknowledged = Vec::new();
        for numbers in [0..50, 50..100] {
            acknowledged.extend(propose_all(&host, numbers).await.0);
            host.snapshot().await.unwrap();
        }
        while host.metrics().purged.is_none() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        host.shutdown().await.unwrap();
        acknowledged
    })
}

fn files(dir: &Path) -> Vec<PathBuf> {
    std::fs::read_dir(dir)
        .unwrap()
        .map(|file| file.unwrap().path())
        .collect()
}

#[test]
fn a_single_voter_survives_damage_to_its_store_and_to_any_file_of_its_checkpoints() {
    let home = tempfile::tempdir().unwrap();
    let good = home.path().join("good");
    let acknowledged = purged(&good);
    let all = files(&good.join("snapshots"));
    assert!(all.len() >= 6, "{all:?}");
    for file in all {
        let name = file.file_name().unwrap().to_str().unwrap();
        let victim = home.path().join(name);
        copy(&good, &victim);
        damage(&victim.join("snapshots").join(name));
        damage(&victim.join("stores/gen-1/checkpoint"));
        assert!(rebuilt(&victim, &acknowledged, name));
    }
    std::fs::remove_dir_all(good.join("stores")).unwrap();
    assert!(rebuilt(&good, &acknowledged, "without the store"));
}

#[test]
fn the_scrub_repairs_tables_in_both_directions_and_continues_after_a_restart() {
    let home = tempfile::tempdir().unwrap();
    let dir = home.path();
    let acknowledged = purged(dir);
    let stored = dir.join("stores/gen-1/kept/values-02/0");
    let stored_bytes = std::fs::read(&stored).unwrap();
    let other = std::fs::read(dir.join("stores/gen-1/kept/values-02/1")).unwrap();
    let mut copies = files(&dir.join("snapshots")).into_iter();
    let copied = copies
        .find(|file| std::fs::read(file).unwrap() == other)
        .unwrap();
    damage(&copied);
    std::fs::write(&stored, [&[0; 50], &stored_bytes[50..]].concat()).unwrap();
    let is_repaired = || {
        std::fs::read(&stored).unwrap() == stored_bytes && std::fs::read(&copied).unwrap() == other
    };
    // Each start also makes new tables.
    for _ in 0..20 {
        boot(async {
            let host = start(dir).await;
            for _ in 0..2 {
                host.scrub_next_table().await.unwrap();
            }
            host.shutdown().await.unwrap();
        });
        if is_repaired() {
            break;
        }
    }
    assert!(is_repaired());
    assert!(!rebuilt(dir, &acknowledged, "repaired"));
}

/// Stops a host that has no checkpoint, and damages the file with the values of its rows.
fn with_damaged_values(dir: &Path) -> Vec<(u64, u64)> {
    let acknowledged = boot(async {
        let host = start(dir).await;
        let (acknowledged, _) = propose_all(&host, 0..50).await;
        host.propose("rot".into()).await.unwrap();
        host.shutdown().await.unwrap();
        acknowledged
    });
    let tables = files(&dir.join("stores/gen-1/kept/values-02"));
    let has_row = |bytes: &Vec<u8>| bytes.windows(8).position(|bytes| bytes == b"proposal");
    for table in tables {
        let mut bytes = std::fs::read(&table).unwrap();
        if let Some(at) = has_row(&bytes) {
            bytes[at] ^= 1;
            std::fs::write(table, bytes).unwrap();
        }
    }
    acknowledged
}

#[test]
fn a_damaged_table_without_a_checkpoint_is_rebuilt_while_the_host_runs() {
    for is_found_by_apply in [false, true] {
        let home = tempfile::tempdir().unwrap();
        let acknowledged = with_damaged_values(home.path());
        boot(async {
            let host = start(home.path()).await;
            if is_found_by_apply {
                host.propose("rot again".into()).await.unwrap();
            } else {
                host.snapshot().await.unwrap_err();
                until(|| home.path().join("stores/gen-2").exists() && host.damage().is_none())
                    .await;
            }
            check(host.read().await.unwrap().as_ref(), &acknowledged, "healed");
            host.propose("later".into()).await.unwrap();
            host.shutdown().await.unwrap();
        });
        assert!(rebuilt(home.path(), &acknowledged, "after a restart"));
    }
}

#[test]
fn a_single_voter_without_any_good_copy_of_a_table_starts_and_reports_it() {
    let home = tempfile::tempdir().unwrap();
    let dir = home.path();
    purged(dir);
    let stored = dir.join("stores/gen-1/kept/values-02/0");
    let mut bytes = std::fs::read(&stored).unwrap();
    let mut copies = files(&dir.join("snapshots")).into_iter();
    let copied = copies.find(|file| std::fs::read(file).unwrap() == bytes);
    bytes[..50].fill(0);
    for file in [stored, copied.unwrap()] {
        std::fs::write(file, &bytes).unwrap();
    }
    for _ in 0..2 {
        boot(async {
            let host = start(dir).await;
            for _ in 0..10 {
                drop(host.scrub_next_table().await);
            }
            until(|| {
                host.damage()
                    .is_some_and(|damage| damage.contains("has failed"))
            })
            .await;
            assert_eq!(count(host.read().await.unwrap().as_ref()), 100);
            host.shutdown().await.unwrap();
        });
    }
}
