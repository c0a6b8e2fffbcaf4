//! How many writes the records of concurrent uploads take.

use std::sync::Arc;
use std::time::Duration;

use cairn_model::DiskId;
use cairn_rpc::{ShardService, ShardUpload};
use cairn_store::MemoryStore;
use cairn_world::sim::{SimClock, SimDisk, SimEntropy};
use cairn_world::{Clock, Entropy};

use super::rig::{CLUSTER, NODE, Name, now};
use crate::{DiskSource, Settings, StorageNode};

/// The cells of one call: 64 KiB.
const CALL: usize = 16;

struct Scene {
    sim: SimDisk,
    clock: Arc<SimClock>,
    node: StorageNode,
    disk: DiskId,
}

impl Scene {
    fn new(upload_memory: u64) -> Self {
        let sim = SimDisk::new(1);
        sim.set_capacity(128 << 20);
        let source = DiskSource {
            disk: Arc::new(sim.clone()),
            index: Box::new(MemoryStore::new()),
        };
        let settings = Settings {
            upload_memory,
            ..Settings::inline(32 << 20)
        };
        let entropy: Arc<dyn Entropy> = Arc::new(SimEntropy::new(1));
        let clock = Arc::new(SimClock::new());
        let shared: Arc<dyn Clock> = clock.clone();
        let node =
            StorageNode::open_with_clock(CLUSTER, NODE, vec![source], &settings, &entropy, &shared);
        let node = node.unwrap();
        let disk = node.disks()[0].disk.unwrap();
        Self {
            sim,
            clock,
            node,
            disk,
        }
    }

    fn begin(&self, name: Name) -> Box<dyn ShardUpload> {
        now(self.node.prepare(name.header(self.disk))).unwrap()
    }

    /// Uploads 12 shards of 512 KiB side by side, and reads them back. Returns the operations of the disk while the
    /// cells arrived.
    fn early_writes(&self) -> u64 {
        let names = (0..12).map(|counter| Name::new(counter, 1 << 20));
        let begin = |name: Name| (name, name.cells(), self.begin(name));
        let mut uploads: Vec<_> = names.map(begin).collect();
        let before = self.sim.operations();
        for call in 0..8 {
            for (_, cells, upload) in &mut uploads {
                now(upload.write(&cells[call * CALL..][..CALL])).unwrap();
            }
        }
        let writes = self.sim.operations() - before;
        for (name, cells, upload) in uploads {
            now(upload.finish(name.trailer())).unwrap();
            let found = now(self.node.read(name.read(self.disk))).unwrap();
            assert!(found.cells == cells);
        }
        writes
    }
}

#[test]
fn concurrent_shards_are_written_whole_if_the_memory_suffices() {
    // The first three shards could have come from a single client.
    assert_eq!(Scene::new(16 << 20).early_writes(), 3);
    assert!((12..12 * 8).contains(&Scene::new(2 << 20).early_writes()));
    assert_eq!(Scene::new(0).early_writes(), 12 * 8);
}

#[test]
fn slow_uploads_leave_long_buffers_to_fast_ones() {
    let scene = Scene::new(16 << 20);
    let cells = Name::new(100, 2 * 4_096).cells();
    let names = (100..140).map(|counter| Name::new(counter, 1 << 20));
    let mut slow: Vec<_> = names.map(|name| scene.begin(name)).collect();
    scene.clock.advance(Duration::from_secs(10));
    for upload in &mut slow {
        now(upload.write(&cells)).unwrap();
    }
    // The slow uploads hold half of the memory, and the other half has room for all fast ones.
    assert_eq!(scene.early_writes(), 3);
}
