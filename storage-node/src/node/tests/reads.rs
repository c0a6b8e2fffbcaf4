//! Tests of what the reads of clients ask of the disk and of the page cache.

use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::{Arc, Mutex};

use cairn_model::DiskId;
use cairn_rpc::{ReadHint, ShardError, ShardRead, ShardService};
use cairn_store::MemoryStore;
use cairn_world::sim::{SimClock, SimDisk, SimEntropy};
use cairn_world::{
    Access, Capabilities, Clock, Disk, DiskFile, DiskLock, Entropy, OpenMode, Space, lock,
};
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all};

use super::rig::*;
use crate::tuning::{READ_AHEAD_LEN, READ_WAIT_MAX};
use crate::{DiskSource, DiskTiming, Settings, StorageNode};

/// The length of a cell on the disk.
const STRIDE: u64 = 4_100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Call {
    Read,
    /// With the number of cells.
    ReadAhead(u64),
    DropBehind(u64),
}

/// A disk or file that records the calls that concern the page cache.
#[derive(Debug)]
struct Recorded<T>(T, Arc<Mutex<Vec<Call>>>);

impl Disk for Recorded<SimDisk> {
    fn open(&self, name: &str, mode: OpenMode, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.0.open(name, mode, access)?;
        Ok(Arc::new(Recorded(file, Arc::clone(&self.1))))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        self.0.list(dir)
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        self.0.create_dir(dir)
    }

    fn overwrite_in_place(&self, dir: &str) -> io::Result<()> {
        self.0.overwrite_in_place(dir)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.0.remove(name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.0.rename(from, to)
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        self.0.sync_dir(dir)
    }

    fn space(&self) -> io::Result<Space> {
        self.0.space()
    }

    fn capabilities(&self) -> Capabilities {
        self.0.capabilities()
    }

    fn lock(&self, name: &str) -> io::Result<Box<dyn DiskLock>> {
        self.0.lock(name)
    }

    fn path(&self, name: &str) -> Option<PathBuf> {
        self.0.path(name)
    }
}

impl DiskFile for Recorded<Arc<dyn DiskFile>> {
    fn read_cached(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        lock(&self.1).push(Call::Read);
        self.0.read_cached(buf, offset)
    }

    fn read_ahead(&self, bytes: Range<u64>) {
        lock(&self.1).push(Call::ReadAhead((bytes.end - bytes.start) / STRIDE));
    }

    fn drop_behind(&self, bytes: Range<u64>) {
        lock(&self.1).push(Call::DropBehind((bytes.end - bytes.start) / STRIDE));
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.0.read_at(buf, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_at(bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync()
    }

    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn allocate(&self, offset: u64, len: u64) -> io::Result<()> {
        self.0.allocate(offset, len)
    }

    fn punch(&self, offset: u64, len: u64) -> io::Result<()> {
        self.0.punch(offset, len)
    }
}

/// A node with one shard.
struct Scene {
    node: StorageNode,
    disk: DiskId,
    name: Name,
    clock: SimClock,
    calls: Arc<Mutex<Vec<Call>>>,
}

impl Scene {
    fn new(cells: u64) -> Self {
        let (clock, calls) = (SimClock::new(), Arc::default());
        let sources = vec![DiskSource {
            disk: Arc::new(Recorded(SimDisk::new(1), Arc::clone(&calls))),
            index: Box::new(MemoryStore::new()),
        }];
        let entropy: Arc<dyn Entropy> = Arc::new(SimEntropy::new(1));
        let time: Arc<dyn Clock> = Arc::new(clock.clone());
        let settings = Settings::inline(2 * READ_AHEAD_LEN);
        let node = StorageNode::open_with_clock(CLUSTER, NODE, sources, &settings, &entropy, &time);
        let node = node.unwrap();
        let (disk, name) = (node.disks()[0].disk.unwrap(), Name::new(1, cells * 8_192));
        let mut upload = now(node.prepare(name.header(disk))).unwrap();
        now(upload.write(&name.cells())).unwrap();
        now(upload.finish(name.trailer())).unwrap();
        Self {
            node,
            disk,
            name,
            clock,
            calls,
        }
    }

    fn request(&self, cells: Range<u32>, ahead: u32, behind: u32) -> ShardRead {
        ShardRead {
            first_cell: cells.start.into(),
            cells: cells.end - cells.start,
            with_table: false,
            hint: ReadHint { ahead, behind },
            ..self.name.read(self.disk)
        }
    }

    fn calls_of(&self, read: ShardRead) -> Vec<Call> {
        lock(&self.calls).clear();
        let found = now(self.node.read(read)).unwrap();
        assert_eq!(found.cells.len(), read.cells as usize);
        lock(&self.calls).clone()
    }
}

#[test]
fn the_cell_table_takes_one_read() {
    let scene = Scene::new(100);
    let cell = scene.request(50..51, 0, 0);
    let with_table = ShardRead {
        with_table: true,
        ..cell
    };
    assert_eq!(scene.calls_of(with_table), [Call::Read; 2]);
    assert_eq!(scene.calls_of(cell), [Call::Read]);
}

#[test]
fn only_the_wanted_cells_are_read_ahead_up_to_the_end_of_a_window() {
    let scene = Scene::new(1_200);
    for (cells, ahead, announced) in [
        (0..2, 298, 300),
        (24..26, 5_000, 1_000),
        (1_024..1_026, u32::MAX, 176),
    ] {
        let calls = scene.calls_of(scene.request(cells, ahead, 0));
        let [Call::ReadAhead(found), Call::Read] = calls[..] else {
            panic!("{calls:?}");
        };
        // The trailer and its padding are as long as three cells.
        assert!((announced..=announced + 3).contains(&found), "{calls:?}");
    }
}

#[test]
fn a_shard_leaves_the_page_cache_unless_it_is_read_again() {
    let scene = Scene::new(100);
    let download = || {
        scene.calls_of(scene.request(0..50, 50, 0));
        scene.calls_of(scene.request(50..100, 0, 100))
    };
    assert_eq!(download(), [Call::Read, Call::DropBehind(100)]);
    assert_eq!(download(), [Call::Read]);
}

/// A disk on which each read takes two thirds of the longest wait.
#[derive(Debug)]
struct Crawling(SimClock);

impl DiskTiming for Crawling {
    fn elapse(&self) -> BoxFuture<'static, ()> {
        self.0.sleep(READ_WAIT_MAX * 2 / 3)
    }
}

#[test]
fn a_read_that_has_waited_too_long_is_refused_without_using_the_disk() {
    let scene = Scene::new(100);
    let model = Arc::new(Crawling(scene.clock.clone()));
    scene.node.set_timing(scene.disk, model).unwrap();
    let readers = Settings::default().readers;
    let read = |_| scene.node.read(scene.request(1..2, 0, 0));
    let mut reads = pin!(join_all((0..3 * readers).map(read)));
    let outcomes = loop {
        match reads.as_mut().now_or_never() {
            Some(outcomes) => break outcomes,
            None => scene.clock.advance(READ_WAIT_MAX / 30),
        }
    };
    let (served, refused) = outcomes.split_at(2 * readers);
    assert!(served.iter().all(Result::is_ok));
    assert_eq!(refused, vec![Err(ShardError::queue_full()); readers]);
    assert_eq!(lock(&scene.calls).len(), served.len());
}
