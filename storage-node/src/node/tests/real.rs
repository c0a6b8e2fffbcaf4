//! Tests with a real directory, real threads and the real index engine.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::super::{DiskSource, DiskState, StorageNode};
use super::rig::{CLUSTER, NODE, Name};
use crate::settings::Settings;
use crate::tuning::READ_NOW_LEN;
use crate::volume::IndexEngine;
use cairn_model::DiskId;
use cairn_rpc::{ShardError, ShardService};
use cairn_store::{LsmSettings, LsmStore, OrderedStore, StoreError};
use cairn_world::real::{OsEntropy, RealClock, RealDisk};
use cairn_world::{Access, AlignedBuf, Clock as _, Disk, Entropy, ErrorMessage, OpenMode};

struct Index(PathBuf);

impl IndexEngine for Index {
    fn open(&self) -> Result<Arc<dyn OrderedStore>, StoreError> {
        // Without a cache, a read finds damage at once.
        let settings = LsmSettings {
            cache_bytes: 0,
            ..LsmSettings::default()
        };
        let store = LsmStore::open(&self.0, settings)?;
        Ok(Arc::new(store))
    }

    fn discard(&self) -> Result<(), StoreError> {
        std::fs::remove_dir_all(&self.0)
            .map_err(|error| StoreError::Failed(ErrorMessage::of(&error)))
    }
}

fn open(path: &Path) -> StorageNode {
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::open(path).unwrap());
    let index = Box::new(Index(path.join("index")));
    let entropy: Arc<dyn Entropy> = Arc::new(OsEntropy);
    let settings = Settings {
        segment_len: 8 << 20,
        keep_free: 0,
        ..Settings::default()
    };
    StorageNode::open(
        CLUSTER,
        NODE,
        vec![DiskSource { disk, index }],
        &settings,
        &entropy,
    )
    .unwrap()
}

async fn put(node: Arc<StorageNode>, disk: DiskId, name: Name) -> Result<(), ShardError> {
    let mut upload = node.prepare(name.header(disk)).await?;
    for cells in name.cells().chunks(3) {
        upload.write(cells).await?;
    }
    upload.finish(name.trailer()).await.map(drop)
}

async fn check(node: &StorageNode, disk: DiskId, name: Name) {
    let found = node.read(name.read(disk)).await.unwrap();
    assert_eq!(found.cells, name.cells());
    assert_eq!(found.cell_table, Some(name.table()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_uploads_on_a_real_directory() {
    let directory = tempfile::tempdir().unwrap();
    let node = Arc::new(open(directory.path()));
    let disk = node.disks()[0].disk.unwrap();
    assert_eq!(Path::new(&node.report()[0].directory), directory.path());
    let names: Vec<Name> = (0..60)
        .map(|counter| Name::new(counter, if counter % 5 == 0 { 3_000_000 } else { 40_000 }))
        .collect();
    let tasks: Vec<_> = names
        .iter()
        .map(|name| tokio::spawn(put(Arc::clone(&node), disk, *name)))
        .collect();
    for task in tasks {
        task.await.unwrap().unwrap();
    }
    for name in &names {
        check(&node, disk, *name).await;
    }
    let (gone, kept) = names.split_at(30);
    let orders: Vec<_> = gone.iter().map(Name::delete).collect();
    node.delete(disk, 1, &orders).await.unwrap();
    assert_eq!(node.verify_all(disk).unwrap().damaged, 0);
    let (free, total) = node.space(disk).await.unwrap();
    assert!(free > 0 && free < total);
    let report = &node.report()[0];
    assert_eq!((report.disk, report.total), (disk, total));
    assert!(report.free > 0 && report.free < total);

    // The node is dropped without `close`, so the next start scans the segments.
    drop(node);
    let node = open(directory.path());
    for name in kept {
        check(&node, disk, *name).await;
    }
    for name in gone {
        assert_eq!(node.read(name.read(disk)).await, Err(ShardError::Missing));
    }
    node.close().unwrap();
    node.close().unwrap();
    drop(node);

    // After a clean shutdown, and then without the index.
    let node = open(directory.path());
    check(&node, disk, kept[0]).await;
    node.close().unwrap();
    drop(node);
    std::fs::remove_dir_all(directory.path().join("index")).unwrap();
    let node = open(directory.path());
    for name in kept {
        check(&node, disk, *name).await;
    }
}

/// Whether the file system can read from the page cache without waiting.
fn reads_at_once(path: &Path) -> bool {
    let disk = RealDisk::open(path).unwrap();
    let file = disk
        .open("probe", OpenMode::CreateNew, Access::Direct)
        .unwrap();
    let mut page = AlignedBuf::zeroed(4_096);
    file.write_at(page.as_slice(), 0).unwrap();
    file.read_cached(page.as_mut_slice(), 0).unwrap();
    let at_once = file.read_now(page.as_mut_slice(), 0).is_ok();
    disk.remove("probe").unwrap();
    at_once
}

#[tokio::test]
async fn popular_shards_are_read_without_a_thread() {
    let directory = tempfile::tempdir().unwrap();
    let can_read_now = reads_at_once(directory.path());
    let node = Arc::new(open(directory.path()));
    let disk = node.disks()[0].disk.unwrap();
    let read_now = |name: Name| node.volume(disk).read_now(&name.read(disk));
    for name in [Name::new(1, 40_000), Name::new(2, 1_500_000)] {
        put(Arc::clone(&node), disk, name).await.unwrap();
        assert!(read_now(name).is_none(), "the first read asks the index");
        check(&node, disk, name).await;
        let popular = read_now(name);
        assert_eq!(popular.is_some(), can_read_now);
        if let Some((found, rest)) = popular {
            assert_eq!((found.cells, rest), (name.cells(), None));
        }
        node.delete(disk, 1, &[name.delete()]).await.unwrap();
        assert!(read_now(name).is_none());
    }
    let long = Name::new(3, 2 * READ_NOW_LEN + 1);
    put(Arc::clone(&node), disk, long).await.unwrap();
    check(&node, disk, long).await;
    assert!(
        read_now(long).is_none(),
        "it would take its caller too long"
    );
    node.close().unwrap();
}

#[tokio::test]
async fn maintenance_keeps_the_report_current() {
    let sim = cairn_world::sim::SimDisk::new(1);
    sim.set_capacity(64 << 20);
    let source = DiskSource {
        disk: Arc::new(sim.clone()),
        index: Box::new(cairn_store::MemoryStore::new()),
    };
    let entropy: Arc<dyn Entropy> = Arc::new(OsEntropy);
    let settings = Settings {
        segment_len: 1 << 20,
        keep_free: 0,
        ..Settings::default()
    };
    let node = StorageNode::open(CLUSTER, NODE, vec![source], &settings, &entropy).unwrap();
    assert_eq!(node.report()[0].total, 64 << 20, "known from the start");
    sim.set_capacity(32 << 20);
    let mut waits = 0;
    while node.report()[0].total != 32 << 20 {
        waits += 1;
        assert!(waits < 6_000, "never looked again");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    node.close().unwrap();
}

/// Applies `how` to the content of all files below a directory.
fn damage(path: &Path, how: &dyn Fn(&mut Vec<u8>)) {
    for entry in std::fs::read_dir(path).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            damage(&path, how);
        } else {
            let mut bytes = std::fs::read(&path).unwrap();
            how(&mut bytes);
            std::fs::write(&path, bytes).unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_index_is_rebuilt_from_the_segments() {
    let directory = tempfile::tempdir().unwrap();
    let names: Vec<Name> = (0..30).map(|counter| Name::new(counter, 40_000)).collect();
    let node = Arc::new(open(directory.path()));
    let disk = node.disks()[0].disk.unwrap();
    for name in &names {
        put(Arc::clone(&node), disk, *name).await.unwrap();
    }
    node.delete(disk, 1, &[names[0].delete()]).await.unwrap();
    node.close().unwrap();
    drop(node);
    type Damage<'a> = (&'a str, &'a dyn Fn(&mut Vec<u8>));
    let damages: [Damage<'_>; 4] = [
        ("every byte", &|bytes| {
            bytes.iter_mut().for_each(|byte| *byte ^= 0x5a)
        }),
        ("nothing left", &Vec::clear),
        ("half of it", &|bytes| bytes.truncate(bytes.len() / 2)),
        ("one byte in the middle", &|bytes| {
            let middle = bytes.len() / 2;
            if let Some(byte) = bytes.get_mut(middle) {
                *byte ^= 1;
            }
        }),
    ];
    for (what, how) in damages {
        damage(&directory.path().join("index"), how);
        let node = open(directory.path());
        for name in &names[1..] {
            check(&node, disk, *name).await;
        }
        let gone = node.read(names[0].read(disk)).await;
        assert_eq!(gone, Err(ShardError::Missing), "{what}");
        node.close().unwrap();
    }
}

/// The old volume has the locks of the directory and of the index, and its threads have the volume.
#[tokio::test]
async fn a_damaged_table_of_the_index_is_replaced_while_the_node_runs() {
    let home = tempfile::tempdir().unwrap();
    let node = Arc::new(open(home.path()));
    let disk = node.disks()[0].disk.unwrap();
    let [old, new] = [1, 2].map(|counter| Name::new(counter, 9_000));
    put(Arc::clone(&node), disk, old).await.unwrap();
    node.volume(disk).index.persist().unwrap();
    for table in home.path().join("index/rows/tables").read_dir().unwrap() {
        let path = table.unwrap().path();
        std::fs::write(&path, vec![0; path.metadata().unwrap().len() as usize]).unwrap();
    }
    let refused = node.read(old.read(disk)).await;
    assert!(matches!(refused, Err(ShardError::Failed(_))), "{refused:?}");
    let clock = RealClock::new();
    let healed = async {
        while node.disks()[0].state != DiskState::Ready {
            assert!(clock.monotonic().as_secs() < 120, "{:?}", node.disks());
            clock.sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        () = healed => {}
        () = node.keep_disks(&clock) => panic!("the task has ended"),
    }
    check(&node, disk, old).await;
    put(Arc::clone(&node), disk, new).await.unwrap();
    node.close().unwrap();
}

#[test]
fn a_disk_without_an_open_segment_fails_when_its_folder_is_gone() {
    let home = tempfile::tempdir().unwrap();
    let folder = home.path().join("shards");
    std::fs::create_dir(&folder).unwrap();
    let node = open(&folder);
    node.measure_room();
    assert_eq!(node.disks()[0].state, DiskState::Ready);
    std::fs::rename(&folder, home.path().join("elsewhere")).unwrap();
    node.measure_room();
    assert!(matches!(node.disks()[0].state, DiskState::Failed(_)));
}

#[tokio::test]
async fn a_shard_in_a_folder_that_is_away_is_unavailable_and_not_lost() {
    let home = tempfile::tempdir().unwrap();
    let (folder, away) = (home.path().join("shards"), home.path().join("away"));
    std::fs::create_dir(&folder).unwrap();
    let (node, name) = (Arc::new(open(&folder)), Name::new(1, 100_000));
    let disk = node.disks()[0].disk.unwrap();
    put(Arc::clone(&node), disk, name).await.unwrap();
    node.shut_down().await.unwrap();
    let node = open(&folder);
    std::fs::rename(&folder, &away).unwrap();
    let read = node.read(name.read(disk)).await;
    assert!(matches!(read, Err(ShardError::Unavailable(_))), "{read:?}");
    std::fs::rename(&away, &folder).unwrap();
    check(&node, disk, name).await;
}
