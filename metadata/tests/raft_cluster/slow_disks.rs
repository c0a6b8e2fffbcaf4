//! Followers with slow disks.

use super::cluster::{Cluster, pause, run_in_real_time};
use super::world::payload;
use cairn_metadata::journal::Driver;
use cairn_world::sim::SimDisk;
use cairn_world::{Access, Capabilities, Disk, DiskFile, DiskLock, OpenMode, Space};
use std::io;
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

/// Delays the syncs of journal segments while it is closed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Gate(Arc<(Mutex<bool>, Condvar)>);

/// Keeps the gate closed until it is dropped.
pub(crate) struct Closed(Gate);

impl Gate {
    pub(crate) fn close(&self) -> Closed {
        *self.0.0.lock().unwrap() = true;
        Closed(self.clone())
    }

    fn pass(&self) {
        let closed = self.0.0.lock().unwrap();
        drop(self.0.1.wait_while(closed, |closed| *closed).unwrap());
    }
}

impl Drop for Closed {
    fn drop(&mut self) {
        *self.0.0.0.lock().unwrap() = false;
        self.0.0.1.notify_all();
    }
}

/// A disk whose syncs wait for a gate.
#[derive(Debug)]
pub(crate) struct GatedDisk {
    pub(crate) disk: SimDisk,
    pub(crate) gate: Gate,
}

#[derive(Debug)]
struct GatedFile {
    file: Arc<dyn DiskFile>,
    gate: Gate,
}

impl Disk for GatedDisk {
    fn open(&self, name: &str, mode: OpenMode, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.disk.open(name, mode, access)?;
        if !name.contains("segment-") {
            return Ok(file);
        }
        let gate = self.gate.clone();
        Ok(Arc::new(GatedFile { file, gate }))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        self.disk.list(dir)
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        self.disk.create_dir(dir)
    }

    fn overwrite_in_place(&self, dir: &str) -> io::Result<()> {
        self.disk.overwrite_in_place(dir)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.disk.remove(name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        self.disk.sync_dir(dir)
    }

    fn space(&self) -> io::Result<Space> {
        self.disk.space()
    }

    fn capabilities(&self) -> Capabilities {
        self.disk.capabilities()
    }

    fn lock(&self, name: &str) -> io::Result<Box<dyn DiskLock>> {
        self.disk.lock(name)
    }

    fn path(&self, name: &str) -> Option<std::path::PathBuf> {
        self.disk.path(name)
    }
}

impl DiskFile for GatedFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file.read_at(buf, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.file.write_at(bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.gate.pass();
        self.file.sync()
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn allocate(&self, offset: u64, len: u64) -> io::Result<()> {
        self.file.allocate(offset, len)
    }

    fn punch(&self, offset: u64, len: u64) -> io::Result<()> {
        self.file.punch(offset, len)
    }
}

/// For a read the followers only confirm that they still follow the leader.
#[test]
fn a_read_does_not_wait_for_the_disks_of_the_followers() {
    run_in_real_time(async {
        let mut cluster = Cluster::new(76);
        for id in 1..=3 {
            cluster.add_machine(id);
            let settings = &mut cluster.machines.get_mut(&id).unwrap().settings;
            settings.journal.driver = Driver::Thread;
            settings.heartbeat = Duration::from_millis(100);
            settings.election = (Duration::from_secs(2), Duration::from_secs(4));
            cluster.gates.insert(id, Gate::default());
            cluster.start(id).await;
        }
        cluster.initialize(3).await;
        let mut acknowledged = cluster.propose_all(0..5).await;
        cluster.settle(&acknowledged, "before").await;
        let (leader, followers) = (cluster.led().await, cluster.followers());
        let closed: Vec<Closed> = followers
            .iter()
            .map(|id| cluster.gates[id].close())
            .collect();
        let host = cluster.hosts[&leader].clone();
        let last = |id: &u64| cluster.hosts[id].metrics().last_index;
        let before = last(&leader);
        let proposer = host.clone();
        let proposed = tokio::spawn(async move { proposer.propose(payload(5)).await });
        while last(&leader) == before || followers.iter().any(|id| last(id) != last(&leader)) {
            pause(1).await;
        }
        for _ in 0..20 {
            host.read().await.unwrap();
            pause(10).await;
        }
        assert!(!proposed.is_finished(), "nobody has synced it");
        drop(closed);
        let reply = proposed.await.unwrap().unwrap();
        acknowledged.push((5, u64::from_be_bytes(reply.as_ref().try_into().unwrap())));
        cluster.settle(&acknowledged, "after").await;
    });
}
