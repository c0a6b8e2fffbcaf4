//! A leased chunk is kept until the end of its lease and then deleted. The test simulates a week without
//! load.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use cairn_compat_suite::call::Call;
use cairn_compat_suite::checksums::sha256_hex;
use cairn_metadata::Planner;
use cairn_model::{DiskId, limits};
use cairn_rpc::ShardInventory;
use tokio::sync::Mutex;

use crate::clock::HandWall;
use crate::machine::{Machine, Node};
use crate::s3::{Answer, send_after};

/// Time by which the wall clock advances between two rounds of the planner.
const STEP_MS: u64 = 10 * 60 * 1_000;

struct World {
    node: Node,
    clock: Arc<HandWall>,
    planner: Mutex<Planner>,
    disk: DiskId,
}

impl World {
    async fn new() -> Self {
        let clock = HandWall::new(0);
        let node = Machine::new(1).start_at(clock.clone()).await.unwrap();
        let (disk, planner) = node.planner();
        Self {
            node,
            clock,
            planner: Mutex::new(planner),
            disk,
        }
    }

    async fn send(&self, call: Call) -> Answer {
        let ahead = self.clock.ahead_ms.load(Ordering::SeqCst);
        send_after(&self.node, call, ahead / 1_000).await
    }

    /// Advances the time while only the planner runs.
    async fn pass(&self, ms: u64) {
        let mut left = ms;
        while left > 0 {
            let step = left.min(STEP_MS);
            self.clock.ahead_ms.fetch_add(step, Ordering::SeqCst);
            left -= step;
            self.settle().await;
        }
    }

    async fn settle(&self) {
        let mut planner = self.planner.lock().await;
        while planner.round().await.unwrap() {}
    }

    async fn shards(&self) -> usize {
        let inventory: &dyn ShardInventory = self.node.storage.as_ref();
        inventory
            .inventory(self.disk, None, 100)
            .await
            .unwrap()
            .len()
    }
}

fn put(bytes: &[u8]) -> (Call, String) {
    let path = format!("/cas/chunks/{}", sha256_hex(bytes));
    (Call::new("PUT", &path).body(bytes.to_vec()), path)
}

#[tokio::test(start_paused = true)]
async fn a_chunk_is_deleted_after_its_lease_and_not_before() {
    let world = World::new().await;
    let (renewed, renewed_path) = put(&[7; 70_000]);
    let (left, left_path) = put(&[8; 100]);
    for call in [renewed, left] {
        let answer = world.send(call).await;
        assert_eq!(answer.status, 201, "{}", answer.text());
    }
    let status = async |path: &str| world.send(Call::new("GET", path)).await.status;
    world.pass(limits::LEASE_MS / 2).await;
    let hash = renewed_path.rsplit('/').next().unwrap();
    let ask = format!(r#"{{"chunks":["{hash}"]}}"#);
    let ask = Call::new("POST", "/cas/missing").body(ask.into_bytes());
    assert_eq!(world.send(ask).await.text(), r#"{"missing":[]}"#);
    world.pass(limits::LEASE_MS / 2 - STEP_MS).await;
    for path in [&renewed_path, &left_path] {
        assert_eq!(status(path).await, 200, "both leases must still be valid");
    }
    world.pass(STEP_MS + 1_000).await;
    assert_eq!(status(&left_path).await, 404, "the lease must have ended");
    assert_eq!(status(&renewed_path).await, 200);
    assert_eq!(
        world.shards().await,
        2,
        "the session of the reader must still be open"
    );
    world.node.gateway.close().await;
    world.settle().await;
    assert_eq!(world.shards().await, 1);
    world.pass(limits::LEASE_MS / 2).await;
    assert_eq!(world.shards().await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_jumps_ends_no_lease() {
    let world = World::new().await;
    let (call, path) = put(&[7; 70_000]);
    assert_eq!(world.send(call).await.status, 201);
    world
        .clock
        .ahead_ms
        .fetch_add(2 * limits::LEASE_MS, Ordering::SeqCst);
    world.settle().await;
    assert_eq!(world.send(Call::new("GET", &path)).await.status, 200);
    let clock = world.send(Call::new("POST", "/v1/clock/accept")).await;
    assert_eq!(clock.status, 200, "{}", clock.text());
    world.settle().await;
    assert_eq!(world.send(Call::new("GET", &path)).await.status, 404);
}
