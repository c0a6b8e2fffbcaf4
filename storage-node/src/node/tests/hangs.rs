//! A disk with threads whose writes hang, as on a frozen file system. The test counts the seconds.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use cairn_rpc::{ShardError, ShardService};
use cairn_store::MemoryStore;
use cairn_wire::metadata::DiskCondition;
use cairn_world::sim::{SimDisk, SimEntropy};
use cairn_world::{
    Access, Capabilities, Disk, DiskFile, DiskLock, Entropy, FaultSource as _, OpenMode, Space,
    ignore_poison, lock,
};
use futures_util::FutureExt as _;

use super::rig::*;
use crate::{DiskSource, DiskState, Drive, Settings, StorageNode, upkeep};

const LEN: u64 = 9_000;

#[derive(Debug, Default)]
struct Gate {
    /// Whether writes wait, and how many have done so.
    state: Mutex<(bool, usize)>,
    changed: Condvar,
}

impl Gate {
    fn freeze(&self, is_frozen: bool) {
        lock(&self.state).0 = is_frozen;
        self.changed.notify_all();
    }

    fn pass(&self) {
        let mut state = lock(&self.state);
        state.1 += usize::from(state.0);
        self.changed.notify_all();
        drop(ignore_poison(
            self.changed.wait_while(state, |state| state.0),
        ));
    }

    fn until_a_write_waits(&self) {
        let waited = self
            .changed
            .wait_while(lock(&self.state), |state| state.1 == 0);
        drop(ignore_poison(waited));
    }
}

#[derive(Debug)]
struct Gated<T>(T, Arc<Gate>);

impl Disk for Gated<SimDisk> {
    fn open(&self, name: &str, mode: OpenMode, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.0.open(name, mode, access)?;
        Ok(Arc::new(Gated(file, Arc::clone(&self.1))))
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

impl DiskFile for Gated<Arc<dyn DiskFile>> {
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.1.pass();
        self.0.write_at(bytes, offset)
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.0.read_at(buf, offset)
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

fn source(sim: &SimDisk, gate: &Arc<Gate>) -> DiskSource {
    DiskSource {
        disk: Arc::new(Gated(sim.clone(), Arc::clone(gate))),
        index: Box::new(MemoryStore::new()),
    }
}

/// A node with a gated disk and a healthy one.
fn open(gate: &Arc<Gate>, healthy: &SimDisk) -> Arc<StorageNode> {
    let sources = vec![
        source(&SimDisk::new(1), gate),
        source(healthy, &Arc::default()),
    ];
    let settings = Settings {
        drive: Drive::Threads,
        scrub_pause: None,
        ..Settings::inline(SEGMENT)
    };
    let entropy: Arc<dyn Entropy> = Arc::new(SimEntropy::new(1));
    Arc::new(StorageNode::open(CLUSTER, NODE, sources, &settings, &entropy).unwrap())
}

async fn put(node: &StorageNode, counter: u64) -> Result<(), ShardError> {
    let (name, disk) = (Name::new(counter, LEN), node.disks()[0].disk.unwrap());
    let mut upload = node.prepare(name.header(disk)).await?;
    upload.write(&name.cells()).await?;
    upload.finish(name.trailer()).await.map(drop)
}

async fn read(node: &StorageNode, counter: u64) -> Result<(), ShardError> {
    let (name, disk) = (Name::new(counter, LEN), node.disks()[0].disk.unwrap());
    assert_eq!(node.read(name.read(disk)).await?.cells, name.cells());
    Ok(())
}

fn pass(node: &StorageNode, seconds: u32) {
    (0..seconds).for_each(|_| node.review());
}

#[tokio::test]
async fn a_frozen_disk_is_isolated_serves_reads_and_returns_with_its_late_write() {
    let gate = Arc::default();
    let node = open(&gate, &SimDisk::new(2));
    put(&node, 1).await.unwrap();
    gate.freeze(true);
    let [mut hung, mut queued] = [2, 3].map(|counter| Box::pin(put(&node, counter)));
    assert!(hung.as_mut().now_or_never().is_none());
    gate.until_a_write_waits();
    assert!(queued.as_mut().now_or_never().is_none());
    pass(&node, 29);
    assert_eq!(node.faults(), []);
    pass(&node, 1);
    assert!(
        node.faults()[0]
            .problem
            .contains("a write has not completed for 30 s")
    );
    let status = upkeep::status(&node);
    let away: Vec<_> = status.iter().filter(|disk| !disk.ready).collect();
    assert!(matches!(away[..], [disk] if disk.condition() == DiskCondition::Unresponsive));
    assert!(matches!(now(queued), Err(ShardError::Unavailable(_))));
    assert!(matches!(now(put(&node, 4)), Err(ShardError::Failed(_))));
    assert_eq!(read(&node, 1).await, Ok(()));

    gate.freeze(false);
    hung.await.unwrap();
    pass(&node, 1);
    assert_eq!(node.disks()[0].state, DiskState::Ready);
    put(&node, 4).await.unwrap();
    for (counter, found) in [(2, Ok(())), (3, Err(ShardError::Missing)), (4, Ok(()))] {
        assert_eq!(read(&node, counter).await, found);
    }
}

#[tokio::test]
async fn a_stop_releases_the_healthy_disk_and_does_not_wait_for_the_frozen_one() {
    let (gate, healthy) = (Arc::default(), SimDisk::new(2));
    let node = open(&gate, &healthy);
    put(&node, 1).await.unwrap();
    gate.freeze(true);
    assert!(put(&node, 2).now_or_never().is_none());
    gate.until_a_write_waits();
    pass(&node, 30);
    let stopped = tokio::time::timeout(Duration::from_secs(120), node.shut_down()).await;
    assert_eq!(stopped.unwrap(), Ok(()));
    assert!(healthy.lock("lock").is_ok());
    gate.freeze(false);
}

#[test]
fn a_disk_that_hangs_while_it_is_opened_is_named_and_arrives_later() {
    let gate = Arc::new(Gate::default());
    let node = open(&Arc::default(), &SimDisk::new(2));
    gate.freeze(true);
    std::thread::scope(|scope| {
        let adding = scope.spawn(|| node.add_disk(2, source(&SimDisk::new(3), &gate)));
        gate.until_a_write_waits();
        pass(&node, 30);
        let (is_hung, faults) = (node.is_hung_while_opening(2), node.faults());
        gate.freeze(false);
        assert!(
            is_hung && faults[0].problem.contains("it hangs"),
            "{faults:?}"
        );
        assert!(node.has(adding.join().unwrap().unwrap()));
    });
    assert_eq!(node.faults(), []);
}
