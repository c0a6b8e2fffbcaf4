//! Tests a restore from a backup. All voters stop. A copy of one voter's directory, which may be some minutes
//! old, becomes the complete metadata of the next generation. The clients are stopped during this time.
//!
//! ```text
//!   copy of the leader's directory ── garbage collection and repairs continue, slots move and are released ── voters stop
//!        ── the copy starts alone with a new generation ── the other nodes continue with their disks only
//!        ── no shard may disappear while deletion is frozen ── deletion continues
//!        ── all disks refuse commands of the old generation ── new voters join
//! ```
//!
//! A machine that has joined after the copy is admitted again, before or after deletion continues.
//!
//! The clients write nothing between the copy and the stop, so that no acknowledged data may be lost.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_metadata::raft::Member;
use cairn_metadata::restore::restore;
use cairn_model::{Coding, DiskId, Incarnation, SessionId};
use cairn_rpc::{ShardError, ShardFound, ShardHeader, ShardService as _};
use cairn_tests::simulated::workload::Run;
use cairn_wire::metadata::ClusterAnswer;
use cairn_world::Disk;
use cairn_world::sim::{SeededRng, SimEntropy};

use crate::cluster::{Cluster, NODES, VOTERS, address};
use crate::machine::{End, VoterDisk};
use crate::node::voter_settings;
use crate::observe;

/// Time limit for the audit and the inventory, which must finish before deletion continues.
const THAW: Duration = Duration::from_secs(20 * 60);
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// A period longer than any call to a disk.
const SENT: Duration = Duration::from_secs(60);
/// Time limit for the election of a leader without load.
const LEADER: Duration = Duration::from_secs(120);

/// Runs clients for a while, so that there is garbage with open sessions, and then restores the cluster.
/// With `has_moves`, slots move between the copy and the restore. Returns the errors that it finds.
pub(crate) async fn phase(
    cluster: &mut Cluster,
    work: &Run,
    random: &mut SeededRng,
    has_moves: bool,
) -> Result<Vec<String>, String> {
    let ended = Arc::new(AtomicBool::new(false));
    let (until, working) = (Arc::clone(&ended), work.clone());
    let mut drawn = SeededRng::new(random.next_u64());
    let clients = tokio::spawn(async move {
        let until = move || until.load(Ordering::SeqCst);
        working.clients(&mut drawn, until).await;
    });
    tokio::time::sleep(Duration::from_secs(5 + random.below(30))).await;
    ended.store(true, Ordering::SeqCst);
    clients.await.map_err(|error| error.to_string())?;
    restore_after(cluster, random, has_moves).await
}

/// Copies the directory of the leader, waits for up to ten minutes, and restores the cluster from the copy.
pub(crate) async fn act(
    cluster: &mut Cluster,
    random: &mut SeededRng,
) -> Result<Vec<String>, String> {
    restore_after(cluster, random, false).await
}

async fn restore_after(
    cluster: &mut Cluster,
    random: &mut SeededRng,
    has_moves: bool,
) -> Result<Vec<String>, String> {
    let chosen = leader(cluster).await?;
    let generation = cluster.cluster().await?.generation;
    // The leader stops in an orderly way. Its directory then contains everything that was acknowledged.
    cluster.stop(chosen).await;
    let image = image(cluster, chosen)?;
    cluster.start(chosen).await?;
    let mut gap = Duration::from_secs(random.below(2) * random.below(600));
    let mut later = None;
    if has_moves {
        later = begin_moves(cluster, random).await?;
        gap = Duration::from_secs(10 + random.below(240));
    }
    tracing::info!(
        chosen,
        ?gap,
        has_moves,
        later,
        "the directory of the leader is copied"
    );
    tokio::time::sleep(gap).await;
    let voters = voters(cluster);
    for id in &voters {
        let how = [End::Kill, End::PowerCut];
        cluster.crash(*id, *random.pick(&how).unwrap_or(&End::Kill));
    }
    // Commands that the old leader has sent to disks can still arrive during this time.
    tokio::time::sleep(SENT).await;
    let admitted_early = later.take_if(|_| random.chance(1, 2));
    if let Some(id) = later {
        cluster.stop(id).await;
    }
    let before = shards_on_disks(cluster)?;
    if let Some(id) = admitted_early {
        cluster.stop(id).await;
    }
    restore_copy(cluster, chosen, image, random)?;
    for id in voters {
        if id != chosen
            && let Some(machine) = cluster.machines.get_mut(&id)
        {
            // Keep the data disk and drop the metadata.
            machine.voter = None;
        }
        cluster.start(id).await?;
    }
    if let Some(id) = admitted_early {
        cluster.admit(id).await?;
    }
    let mut wrong = until_thawed(cluster, generation, &before).await?;
    if let Some(id) = later {
        tokio::time::sleep(Duration::from_secs(random.below(60))).await;
        cluster.admit(id).await?;
        tokio::time::sleep(SENT).await;
    }
    for id in cluster.nodes.keys().copied().collect::<Vec<u64>>() {
        if random.chance(1, 3) {
            cluster.crash(id, End::PowerCut);
            cluster.start(id).await?;
        }
    }
    wrong.extend(unfenced(cluster, generation).await?);
    while count_voters(cluster) < usize::try_from(VOTERS).unwrap() {
        cluster.join(true).await?;
    }
    Ok(wrong)
}

/// Adds a machine, empties a disk, or does both. Returns the new machine.
async fn begin_moves(cluster: &mut Cluster, random: &mut SeededRng) -> Result<Option<u64>, String> {
    let disks: Vec<DiskId> = cluster.nodes.values().map(|node| node.disk).collect();
    let mut joined = None;
    if disks.len() as u64 <= NODES || random.chance(2, 3) {
        joined = Some(cluster.join(false).await?);
    }
    if joined.is_none() || random.chance(1, 2) {
        cluster.empty_disk(*random.pick(&disks).unwrap()).await?;
    }
    Ok(joined)
}

async fn leader(cluster: &Cluster) -> Result<u64, String> {
    let begun = cluster.time.elapsed();
    loop {
        if let Some(leader) = cluster.leader() {
            return Ok(leader);
        }
        if cluster.time.elapsed() - begun > LEADER {
            return Err("there is no leader before the restore".to_owned());
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

fn voters(cluster: &Cluster) -> Vec<u64> {
    let machines = cluster.machines.values();
    let voters = machines.filter(|machine| machine.voter.is_some());
    voters.map(|machine| machine.id).collect()
}

fn count_voters(cluster: &Cluster) -> usize {
    voters(cluster).len()
}

/// Copies the directory of a stopped voter.
fn image(cluster: &Cluster, id: u64) -> Result<VoterDisk, String> {
    let voter = cluster
        .machines
        .get(&id)
        .and_then(|machine| machine.voter.as_ref());
    voter
        .map(VoterDisk::copy)
        .ok_or_else(|| "the leader has no metadata directory".to_owned())
}

/// Restores the copy with the function that `cairn` uses.
fn restore_copy(
    cluster: &mut Cluster,
    id: u64,
    image: VoterDisk,
    random: &mut SeededRng,
) -> Result<(), String> {
    let tuning = cluster.tuning;
    let machine = cluster
        .machines
        .get_mut(&id)
        .ok_or("the machine does not exist")?;
    let settings = voter_settings(machine, &tuning, false);
    let disk: Arc<dyn Disk> = Arc::new(image.disk.clone());
    let alone = Member {
        id,
        address: address(id),
    };
    let entropy = SimEntropy::new(random.next_u64());
    restore(&settings, disk, &entropy, &alone, 0).map_err(|error| error.to_string())?;
    // Also test a power failure before the first start.
    let end = if random.chance(1, 2) {
        End::PowerCut
    } else {
        End::Kill
    };
    machine.voter = Some(image);
    machine.end(end);
    Ok(())
}

type ShardsOnDisks = BTreeSet<(DiskId, ShardKey)>;
type ShardKey = (Incarnation, u8, cairn_model::ChunkId);

fn shards_on_disks(cluster: &Cluster) -> Result<ShardsOnDisks, String> {
    let key = |shard: ShardFound| (shard.incarnation, shard.shard, shard.chunk);
    let all = observe::inventory(cluster)?.into_iter();
    Ok(all
        .flat_map(|(disk, shards)| shards.into_iter().map(move |shard| (disk, key(shard))))
        .collect())
}

/// Waits until deletion continues. No shard may disappear before.
async fn until_thawed(
    cluster: &Cluster,
    generation: u32,
    before: &ShardsOnDisks,
) -> Result<Vec<String>, String> {
    let begun = cluster.time.elapsed();
    let mut was_frozen = false;
    loop {
        let now = shards_on_disks(cluster)?;
        let view = cluster.cluster().await?;
        if view.generation != generation + 1 {
            return Ok(vec![format!(
                "the generation after the restore is {}",
                view.generation
            )]);
        }
        if view.frozen_since == 0 && was_frozen {
            return Ok(Vec::new());
        }
        // The state is read after the inventory. A missing shard therefore disappeared while deletion was
        // frozen.
        was_frozen = true;
        if let Some((disk, shard)) = before.difference(&now).next() {
            return Ok(vec![format!(
                "{shard:?} has disappeared from {disk:?} although deletion is frozen"
            )]);
        }
        if cluster.time.elapsed() - begun > THAW {
            return Ok(vec![format!("deletion is still frozen after {THAW:?}")]);
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Returns an error for each disk that accepts a write or a deletion of the old generation.
async fn unfenced(cluster: &Cluster, generation: u32) -> Result<Vec<String>, String> {
    let view: ClusterAnswer = cluster.cluster().await?;
    let members = view
        .disks
        .iter()
        .map(|row| row.node)
        .collect::<BTreeSet<u64>>();
    let before = u16::try_from(generation).unwrap();
    let mut wrong = Vec::new();
    for (id, node) in cluster.nodes.iter().filter(|(id, _)| members.contains(id)) {
        let header = ShardHeader {
            disk: node.disk,
            // With a newer epoch than the node knows, its partition table does not matter.
            epoch: u64::MAX,
            incarnation: Incarnation {
                group: 1,
                generation: before,
                session: SessionId(1),
                counter: 1,
            },
            shard: 0,
            coding: Coding::new(4, 2).unwrap(),
            chunk_len: 1_000_000,
        };
        match node.storage.prepare(header).await {
            Err(ShardError::Refused(_)) => {}
            Err(other) => tracing::info!(id, %other, "the node did not check the generation"),
            Ok(_) => wrong.push(format!(
                "node {id} accepts a write of generation {generation}"
            )),
        }
        match node.storage.delete(node.disk, before, &[]).await {
            Err(ShardError::Refused(_)) => {}
            Err(other) => tracing::info!(id, %other, "the node did not check the generation"),
            Ok(()) => wrong.push(format!(
                "node {id} accepts deletions of generation {generation}"
            )),
        }
    }
    Ok(wrong)
}
