//! Tests that the reads and writes of a node follow the rules by which clients and repair share a disk.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use cairn_rpc::{ShardService, ShardUpload};
use futures_util::future::{BoxFuture, join_all};

use super::rig::*;
use crate::{DiskTiming, Settings};

/// A disk on which nothing ends. It counts what has begun.
#[derive(Debug, Default)]
struct Stalled(AtomicUsize);

impl Stalled {
    fn install(machine: &Machine) -> Arc<Self> {
        let stalled = Arc::new(Self::default());
        let model = Arc::clone(&stalled);
        machine.node.set_timing(machine.disk, model).unwrap();
        stalled
    }

    fn begun(&self) -> usize {
        self.0.load(Ordering::SeqCst)
    }
}

impl DiskTiming for Stalled {
    fn elapse(&self) -> BoxFuture<'static, ()> {
        self.0.fetch_add(1, Ordering::SeqCst);
        Box::pin(std::future::pending())
    }
}

#[test]
fn one_read_for_repair_passes_the_queue_of_the_clients() {
    let fleet = Fleet::new(coding(2, 1), 20_000);
    let (node, disk) = (&fleet.target.node, fleet.target.disk);
    fleet.target.put(&fleet.chunk, 1);
    let stalled = Stalled::install(&fleet.target);
    let read = fleet.chunk.read(1, disk);
    let readers = Settings::default().readers;
    let mut clients = pin!(join_all((0..2 * readers).map(|_| node.read(read))));
    assert!(poll(&mut clients).is_none());
    assert_eq!(stalled.begun(), readers);
    let mut repairs = pin!(join_all((0..3).map(|_| node.read_for_repair(read))));
    assert!(poll(&mut repairs).is_none());
    assert_eq!(stalled.begun(), readers + 1);
}

#[test]
fn a_rebuild_writes_beside_another_step_only_on_a_disk_without_clients() {
    let no_client: fn(&Fleet) = |_| {};
    let writer: fn(&Fleet) = |fleet| fleet.target.put(&fleet.chunk, 1);
    let reader: fn(&Fleet) = |fleet| assert!(!fleet.target.has(&fleet.chunk, 1));
    for (client, steps) in [(no_client, 2), (writer, 1), (reader, 1)] {
        // The first record is written by its commit, and the second has runs before that.
        for len in [20_000, 2_400_000] {
            let mut fleet = Fleet::new(coding(2, 1), len);
            fleet.target = Machine::with_segments(4 * SEGMENT);
            let (node, disk) = (&fleet.target.node, fleet.target.disk);
            client(&fleet);
            let repair = now(node.repair(&fleet.order(0))).unwrap();
            let mut upload = now(repair.begin()).unwrap();
            let stalled = Stalled::install(&fleet.target);
            let mut read = pin!(node.read_for_repair(fleet.chunk.read(1, disk)));
            assert!(poll(&mut read).is_none());
            let mut write = pin!(async {
                upload.write(&fleet.chunk.shards[0]).await.unwrap();
                repair.hold(upload, &fleet.chunk.table).await
            });
            assert!(poll(&mut write).is_none());
            assert_eq!(stalled.begun(), steps, "{len} bytes");
        }
    }
}
