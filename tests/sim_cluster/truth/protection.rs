//! Checks that the answer to `GetRepair` claims no more protection than the disks give.
//!
//! ```text
//!   a disk is away, or data moves ──> the leader's answer ──> at the same instant: its rows, the shards on the disks
//! ```
//!
//! A shard counts if it is where readers look for it, on a disk that the leader cannot know to be away.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_metadata::Metadata;
use cairn_model::{Incarnation, limits};
use cairn_rpc::MetadataService as _;
use cairn_state::query;
use cairn_store::View;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{Chunk, ClusterAnswer, GetChunkRows, GetRepair, Query, RepairAnswer};

use super::{DiskTruth, Holding, ReplicaProgress, is_lost, pools, row_of, slot_disks};
use crate::network::Network;

const LOOK_EVERY: Duration = Duration::from_secs(2);
/// Pause while no disk is away. Slots can wait an hour for an upload, and each look reads all rows.
const LOOK_AT_MOVES_EVERY: Duration = Duration::from_secs(10);
/// A leader must know that a disk is away after this time. The second is for the drift of its clock.
const DETECTION: Duration = Duration::from_millis(limits::NODE_SILENT_MS + 1_000);
/// A leader reads its rows, and then waits at least this long if a disk has yet to report for the first time.
const HELD_BACK: Duration = Duration::from_millis(50);

/// Checks the answers of the leader for as long as the future is polled.
pub(crate) async fn watch(network: Network) {
    let truth = network.truth();
    let mut moves_due = Duration::ZERO;
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        for services in network.running() {
            let Some(leader) = services.metadata.filter(|one| one.host().is_leader()) else {
                continue;
            };
            let Ok(cluster) = query::cluster(leader.host().stale_view().as_ref()) else {
                continue;
            };
            let id = services.process.id;
            let now = truth.time.elapsed();
            let is_whole = truth.present_disks(id, &cluster).len() == cluster.disks.len();
            let is_resting = cluster.moves.is_empty() && !cluster.pool_set().has_old_codings();
            if is_whole && (is_resting || now < moves_due) {
                continue;
            }
            moves_due = now + LOOK_AT_MOVES_EVERY;
            let looking = services.process.spawn(look(network.clone(), id, leader));
            // A leader that stands still answers later, and one that dies does not.
            let _ = tokio::time::timeout(LOOK_EVERY, looking).await;
        }
    }
}

async fn look(network: Network, id: u64, leader: Arc<Metadata>) {
    let truth = network.truth();
    let (asked_at, asked_in) = (truth.time.elapsed(), ReplicaProgress::of(&leader));
    let query = Some(Asked::GetRepair(GetRepair {}));
    let answer = leader.query(Query { query }).await.ok();
    let Some(Kind::Repair(answer)) = answer.and_then(|answer| answer.answer) else {
        return;
    };
    if truth.time.elapsed() - asked_at >= HELD_BACK && ReplicaProgress::of(&leader) != asked_in {
        return;
    }
    // Nothing has changed since the leader read its rows.
    let view = leader.host().stale_view();
    let (Ok(cluster), Some(chunks)) = (query::cluster(view.as_ref()), live_chunks(view.as_ref()))
    else {
        return;
    };
    // Until the check after a restore has ended, the rows are older than the disks, and the answer says so.
    if cluster.frozen_since != 0 {
        return;
    }
    let holdings = truth.holdings(&network.running(), &cluster);
    let present = truth.present_disks(id, &cluster).into_iter();
    let holding = |disk: &Bytes| holdings.get(disk).cloned().unwrap_or(Holding::Unknown);
    let disks = present.map(|disk| (disk.clone(), holding(&disk))).collect();
    let degraded = degraded(&cluster, &chunks, &disks);
    truth.count("protection checked", 1);
    truth.count(
        "protection checked with lacking shards",
        usize::from(!degraded.is_empty()),
    );
    let violation = pools::crowded_row(&cluster)
        .or_else(|| overstatement(&answer, &degraded))
        .or_else(|| pools::overstated_nodes(&answer, &cluster, &chunks, &disks));
    if let Some(violation) = violation {
        tracing::error!(?answer, ?degraded, ?cluster.moves, "the protection is overstated");
        truth.note_violation(violation);
    }
}

impl DiskTruth {
    /// The disks that a leader may believe to work.
    fn present_disks(&self, leader: u64, cluster: &ClusterAnswer) -> BTreeSet<Bytes> {
        let members = cluster.disks.iter();
        members
            .filter(|member| !is_lost(cluster, &member.disk))
            .filter(|member| self.silence(leader, member) < DETECTION)
            .map(|member| member.disk.clone())
            .collect()
    }
}

fn live_chunks(view: &dyn View) -> Option<Vec<Chunk>> {
    let mut chunks = Vec::new();
    let mut asked = GetChunkRows {
        limit: limits::CHUNK_PAGE_MAX,
        ..GetChunkRows::default()
    };
    loop {
        let query = Some(Asked::GetChunkRows(asked.clone()));
        let Kind::ChunkPage(page) = query::answer(view, Query { query }).ok()?.answer? else {
            return None;
        };
        chunks.extend(page.chunks.into_iter().filter(|chunk| chunk.live));
        if page.next.is_empty() {
            return Some(chunks);
        }
        asked.after = page.next;
    }
}

/// A chunk that lacks shards.
#[derive(Debug)]
struct DegradedChunk {
    /// The disks that it can still lose.
    spare: i32,
    partition: u32,
    /// Whether a slot of its partition moves.
    is_moving: bool,
}

/// Those of `disks` on which readers may find a shard.
pub(super) fn holders<'a>(
    cluster: &'a ClusterAnswer,
    chunk: &'a Chunk,
    shard: u8,
    disks: &BTreeMap<Bytes, Holding>,
) -> Vec<&'a Bytes> {
    let incarnation = Incarnation::from_bytes(&chunk.incarnation).unwrap();
    let row = row_of(cluster, incarnation);
    let mut places = row.map(|row| slot_disks(row, shard)).unwrap_or_default();
    let listed = (chunk.missing.iter()).filter(|one| one.shard == u32::from(shard));
    places.extend(listed.map(|one| &one.found));
    places.retain(|disk| {
        disks
            .get(*disk)
            .is_some_and(|held| held.may_have(incarnation, shard))
    });
    places
}

fn degraded(
    cluster: &ClusterAnswer,
    chunks: &[Chunk],
    disks: &BTreeMap<Bytes, Holding>,
) -> Vec<DegradedChunk> {
    let assess = |chunk: &Chunk| {
        let incarnation = Incarnation::from_bytes(&chunk.incarnation)?;
        let row = row_of(cluster, incarnation)?;
        let coding = chunk.coding?;
        let is_lacking = |shard: &u8| holders(cluster, chunk, *shard, disks).is_empty();
        let shards = 0..u8::try_from(coding.data + coding.parity).unwrap();
        let lacking = i32::try_from(shards.filter(is_lacking).count()).unwrap();
        (lacking > 0).then(|| DegradedChunk {
            spare: coding.parity.cast_signed() - lacking,
            partition: incarnation.partition_number(cluster.partition_bits),
            is_moving: row.next.iter().any(|disk| !disk.is_empty()),
        })
    };
    chunks.iter().filter_map(assess).collect()
}

/// Compares the least protection, and for each protection the number of chunks that have at most that much.
fn overstatement(answer: &RepairAnswer, degraded: &[DegradedChunk]) -> Option<String> {
    let spares: BTreeSet<i32> = degraded.iter().map(|chunk| chunk.spare).collect();
    let least = *spares.first()?;
    let claimed = answer
        .least_spare
        .map(|spare| answer.least_spare_disks.unwrap_or(spare).max(spare));
    if claimed.is_none_or(|claimed| claimed > least) {
        return Some(format!(
            "the protection is overstated: a chunk can lose {least} more disks, and the least spare is {claimed:?}"
        ));
    }
    if answer.counting {
        return None;
    }
    spares.into_iter().find_map(|spare| {
        let endangered = degraded.iter().filter(|chunk| chunk.spare <= spare);
        // The chunks that a move has yet to copy are estimated from their bytes, so only one of each partition is certain.
        let moving = endangered.clone().filter(|chunk| chunk.is_moving);
        let moving: BTreeSet<u32> = moving.map(|chunk| chunk.partition).collect();
        let certain = endangered.filter(|chunk| !chunk.is_moving).count() + moving.len();
        let classes = answer.protection.iter().filter(|one| one.spare + one.more_disks.cast_signed() <= spare);
        let claimed: u64 = classes.map(|class| class.chunks).sum();
        (claimed < certain as u64).then(|| {
            format!(
                "the protection is overstated: {certain} chunks can lose at most {spare} more disks, and {claimed} are shown"
            )
        })
    })
}
