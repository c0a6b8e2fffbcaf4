//! Tests the check after a crash. No client reads meanwhile, so nothing else can notice the loss.
//!
//! ```text
//!   a disk loses its segments ── the check stores a position ── the leader loses power ── every shard is rebuilt
//! ```

use std::sync::Arc;
use std::time::Duration;

use cairn_model::DiskId;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::check::CheckKey;
use cairn_tests::simulated::transport::Transport;
use cairn_wire::metadata::CheckKind;
use cairn_world::sim::SeededRng;
use cairn_world::{Disk as _, buggify};

use crate::cluster::{Cluster, NODES, VOTERS};
use crate::machine::End;
use crate::sent_objects::SentObjects;
use crate::{look, observe, points};

const BUCKET: &str = "simulated-lost-segments";
const OBJECTS: usize = 64;
/// Less than the pause between two steps of the check.
const TICK: Duration = Duration::from_millis(10);
/// Time limit for each step.
const PATIENCE: Duration = Duration::from_secs(300);

/// Whether the run of this seed begins with the test.
pub(crate) const fn is_drawn(seed: u64) -> bool {
    seed % 8 == 2
}

/// Runs the test on a new cluster. Returns the errors that it finds.
pub(crate) async fn phase(
    cluster: &mut Cluster,
    transport: &Arc<dyn Transport>,
    seed: u64,
) -> Result<Vec<String>, String> {
    let mut random = SeededRng::new(seed ^ 0x5E);
    cluster.until_level().await?;
    let mut objects = SentObjects::begin(transport, BUCKET).await?;
    for _ in 0..OBJECTS {
        objects.put(&mut random);
        tokio::time::sleep(10 * TICK).await;
    }
    observe::until_mended(cluster).await?;
    // The chunks of open sessions are checked twice, which would hide a fault of the first check.
    let last = observe::sessions(cluster).await?.last;
    let deadline = cluster.time.elapsed() + PATIENCE;
    while observe::sessions(cluster)
        .await?
        .open
        .iter()
        .any(|open| *open <= last)
        && cluster.time.elapsed() < deadline
    {
        tokio::time::sleep(100 * TICK).await;
    }
    points::begin(&["inventory-window-small"])?;
    let disk = lose_segments(cluster, VOTERS + 1 + random.below(NODES - VOTERS)).await?;
    let deadline = cluster.time.elapsed() + PATIENCE;
    let leader = loop {
        if let Some(leader) = leader_within_check(cluster, disk) {
            break leader;
        }
        if cluster.time.elapsed() > deadline {
            return Ok(vec!["the check of a disk stores no position".to_owned()]);
        }
        tokio::time::sleep(TICK).await;
    };
    buggify::end();
    cluster.crash(leader, End::PowerCut);
    tokio::time::sleep(Duration::from_secs(5)).await;
    cluster.start(leader).await?;
    observe::until_mended(cluster).await?;
    let mut wrong = look::healed(cluster).await?;
    wrong.extend(objects.read_and_delete().await?);
    Ok(wrong)
}

/// Starts a node again without its shards, and returns its disk.
async fn lose_segments(cluster: &mut Cluster, id: u64) -> Result<DiskId, String> {
    let disk = cluster.nodes.get(&id).ok_or("the node does not run")?.disk;
    cluster.network.truth().note_damage(id);
    cluster.stop(id).await;
    let shards = &cluster
        .machines
        .get(&id)
        .ok_or("the machine does not exist")?
        .shards;
    for name in shards.list("segments").unwrap() {
        shards.remove(&format!("segments/{name}")).unwrap();
    }
    shards.sync_dir("segments").unwrap();
    cluster.start(id).await?;
    Ok(disk)
}

/// The leader, if its rows say that the check of a disk has begun and not ended.
fn leader_within_check(cluster: &Cluster, disk: DiskId) -> Option<u64> {
    let leader = cluster.leader()?;
    let view = cluster
        .nodes
        .get(&leader)?
        .metadata
        .as_ref()?
        .host()
        .stale_view();
    let key = CheckKey {
        kind: CheckKind::Disk,
        disk: Some(disk),
    };
    let position = CheckKey::decode_row(&view.get(&key.encode()).ok()??).ok()?;
    (!position.next.is_empty()).then_some(leader)
}
