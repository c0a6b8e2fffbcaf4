//! Tests of what the reads of clients ask of the disk and of the page cache.

use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_model::DiskId;
use cairn_rpc::{ReadHint, ShardError, ShardRead, ShardService};
use cairn_store::MemoryStore;
use cairn_world::sim::{Fault, FaultOn, SimClock, SimDisk, SimEntropy};
use cairn_world::{
    Access, Capabilities, Clock, Disk, DiskFile, DiskLock, Entropy, OpenMode, Space, lock,
};
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all};

use super::rig::*;
use crate::tuning::{READ_AHEAD_LEN, READ_WAIT_MAX, WINDOW_IDLE_TICKS};
use crate::{DiskSource, DiskTiming, Settings, StorageNode};

/// The length of a cell on the disk.
const STRIDE: u64 = 4_100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Call {
    Read,
    /// With the number of cells.
    ReadAhead(u64),
    /// A read past the page cache, with the number of cells in hundreds.
    Direct(u64),
}

/// A disk or file that records its reads.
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

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        lock(&self.1).push(Call::Direct(buf.len() as u64 / STRIDE / 100));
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
    cells: Vec<Bytes>,
    clock: SimClock,
    calls: Arc<Mutex<Vec<Call>>>,
}

impl Scene {
    fn new(cells: u64) -> Self {
        Self::on(SimDisk::new(1), cells, usize::MAX)
    }

    fn on(sim: SimDisk, cells: u64, download_memory: usize) -> Self {
        let (clock, calls) = (SimClock::new(), Arc::<Mutex<Vec<Call>>>::default());
        let sources = vec![DiskSource {
            disk: Arc::new(Recorded(sim, Arc::clone(&calls))),
            index: Box::new(MemoryStore::new()),
        }];
        let entropy: Arc<dyn Entropy> = Arc::new(SimEntropy::new(1));
        let time: Arc<dyn Clock> = Arc::new(clock.clone());
        let settings = Settings {
            download_memory,
            ..Settings::inline(3 * READ_AHEAD_LEN)
        };
        let node = StorageNode::open_with_clock(CLUSTER, NODE, sources, &settings, &entropy, &time);
        let node = node.unwrap();
        let (disk, name) = (node.disks()[0].disk.unwrap(), Name::new(1, cells * 8_192));
        let (mut upload, cells) = (now(node.prepare(name.header(disk))).unwrap(), name.cells());
        now(upload.write(&cells)).unwrap();
        now(upload.finish(name.trailer())).unwrap();
        lock(&calls).clear();
        Self {
            node,
            disk,
            name,
            cells,
            clock,
            calls,
        }
    }

    fn request(&self, cells: Range<u32>, ahead: u32) -> ShardRead {
        ShardRead {
            first_cell: cells.start.into(),
            cells: cells.end - cells.start,
            with_table: false,
            hint: ReadHint { ahead },
            ..self.name.read(self.disk)
        }
    }

    fn calls_of(&self, read: ShardRead) -> Vec<Call> {
        lock(&self.calls).clear();
        let found = now(self.node.read(read)).unwrap();
        assert!(found.cells == self.cells[read.first_cell as usize..][..read.cells as usize]);
        assert_eq!(found.cell_table, read.with_table.then(|| self.name.table()));
        lock(&self.calls).clone()
    }

    /// Reads the cells in steps of 100.
    fn download(&self, Range { start, end }: Range<u32>) -> Vec<Call> {
        let step = |at: u32| self.calls_of(self.request(at..at + 100, end - at - 100));
        (start..end).step_by(100).flat_map(step).collect()
    }
}

fn use_page_cache(calls: &[Call]) -> bool {
    !calls.is_empty() && !calls.iter().any(|call| matches!(call, Call::Direct(_)))
}

#[test]
fn the_cell_table_takes_one_read() {
    let scene = Scene::new(100);
    let cell = scene.request(50..51, 0);
    let with_table = ShardRead {
        with_table: true,
        ..cell
    };
    assert_eq!(scene.calls_of(with_table), [Call::Read; 2]);
    assert_eq!(scene.calls_of(cell), [Call::Read]);
}

#[test]
fn only_the_wanted_cells_are_read_ahead_up_to_the_end_of_a_window() {
    let scene = Scene::on(SimDisk::new(1), 1_200, 0);
    for (cells, ahead, announced) in [
        (0..2, 298, 300),
        (24..26, 5_000, 1_000),
        (1_024..1_026, u32::MAX, 176),
    ] {
        let calls = scene.calls_of(scene.request(cells, ahead));
        let [Call::ReadAhead(found), Call::Read] = calls[..] else {
            panic!("{calls:?}");
        };
        // The trailer and its padding are as long as three cells.
        assert!((announced..=announced + 3).contains(&found), "{calls:?}");
    }
}

#[test]
fn only_the_first_download_bypasses_the_page_cache() {
    let scene = Scene::new(2_100);
    assert!(use_page_cache(&scene.download(0..500)), "a short range");
    assert_eq!(scene.download(0..2_100), [Call::Direct(10); 2]);
    assert!(use_page_cache(&scene.download(0..2_100)));
}

#[test]
fn concurrent_ranges_take_one_read_each() {
    let scene = Scene::new(1_200);
    let with_table = ShardRead {
        with_table: true,
        ..scene.request(600..700, 500)
    };
    for first in [scene.request(0..100, 501), with_table] {
        assert_eq!(scene.calls_of(first), [Call::Direct(6)]);
    }
    assert_eq!(scene.download(100..600), []);
    assert_eq!(scene.download(700..1_200), []);
}

#[test]
fn a_file_system_without_direct_io_uses_the_page_cache() {
    let capabilities = Capabilities {
        direct: false,
        ..SimDisk::new(1).capabilities()
    };
    let scene = Scene::on(SimDisk::with_capabilities(1, capabilities), 600, usize::MAX);
    assert!(use_page_cache(&scene.download(0..600)));
}

#[test]
fn cells_that_a_client_holds_count_as_memory_and_delay_nobody() {
    let scene = Scene::on(SimDisk::new(1), 1_200, 3 << 20);
    let _held = now(scene.node.read(scene.request(0..100, 500))).unwrap();
    assert_eq!(scene.download(100..600), []);
    assert!(use_page_cache(&scene.download(600..1_200)));
}

#[test]
fn finished_and_abandoned_downloads_free_their_memory() {
    let scene = Scene::on(SimDisk::new(1), 1_800, 3 << 20);
    assert_eq!(scene.download(0..600), [Call::Direct(6)]);
    let abandoned = scene.request(600..700, 500);
    assert_eq!(scene.calls_of(abandoned), [Call::Direct(6)]);
    (0..WINDOW_IDLE_TICKS).for_each(|_| scene.node.review());
    assert_eq!(scene.download(1_200..1_800), [Call::Direct(6)]);
}

#[test]
fn a_window_ends_with_its_record() {
    let scene = Scene::new(600);
    let (name, next) = (scene.name, scene.request(100..200, 400));
    let first = scene.request(0..100, 500);
    assert_eq!(scene.calls_of(first), [Call::Direct(6)]);
    let chunk = Name::new(2, 1).chunk();
    let foreign = now(scene.node.read(ShardRead { chunk, ..next }));
    assert!(matches!(foreign, Err(ShardError::Corrupt(_))));
    now(scene.node.delete(scene.disk, 1, &[name.delete()])).unwrap();
    assert_eq!(now(scene.node.read(next)), Err(ShardError::Missing));
}

#[test]
fn damage_in_a_window_fails_only_the_step_that_needs_it() {
    let faults: [fn(&SimDisk, &str, u64); 3] = [
        |sim, file, at| sim.flip(file, at, 0).unwrap(),
        |sim, file, at| {
            let fault = Fault::new(FaultOn::Read).named(file);
            sim.inject(fault.within(at..at + 1).lasting());
        },
        |sim, file, at| {
            let file = sim.open(file, OpenMode::Existing, Access::Buffered);
            file.unwrap().set_len(at).unwrap();
        },
    ];
    for damage in faults {
        let (store, index) = (MemoryStore::new(), Box::new(MemoryStore::new()));
        let rig = Rig::open_long(SimDisk::new(1), store, index, READ_AHEAD_LEN).unwrap();
        let name = Name::new(1, 600 * 8_192);
        rig.put(name).unwrap();
        let (file, at, _) = rig.place(name);
        damage(&rig.sim, &file, at + 450 * STRIDE);
        let step = |first_cell, ahead| {
            now(rig.node.read(ShardRead {
                first_cell,
                cells: 300,
                with_table: false,
                hint: ReadHint { ahead },
                ..name.read(rig.disk)
            }))
        };
        assert!(step(0, 300).unwrap().cells == name.cells()[..300]);
        assert!(matches!(step(300, 0), Err(ShardError::Corrupt(_))));
    }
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
    let read = |_| scene.node.read(scene.request(1..2, 0));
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
