//! Reads the stored state of the cluster for the checks, and detects when it has recovered.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;

use cairn_explorer::versions::commands;
use cairn_explorer::versions::mirror::{Copied, Versions};
use cairn_metadata::planner::placement;
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_model::{ChunkId, DiskId, Incarnation};
use cairn_rpc::ShardFound;
use cairn_storage_node::Damage;
use cairn_store::View;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    ChangesAnswer, Chunk, ClusterAnswer, GarbageAnswer, GetBucket, GetChanges, GetChunkRows,
    GetGarbage, GetJob, GetMissingShards, GetSessions, Job, ListVersions, ListedVersion, Query,
    SessionsAnswer,
};
use cairn_wire::pools::STANDARD;
use sha2::{Digest as _, Sha256};

use crate::cluster::Cluster;
use crate::node::Node;

/// Time limit for the repair of a cluster without faults.
const MENDING: Duration = Duration::from_secs(45 * 60);
/// Interval between two checks. Within this time a node reports damage, and the leader records the missing
/// shards.
const LOOK_EVERY: Duration = Duration::from_secs(12);
/// Number of consecutive checks that must find nothing to repair.
const LOOKS: u32 = 3;
/// Number of versions in a page.
const VERSIONS: u32 = 1_000;
/// First byte of the rows that belong to the Raft host itself.
const HOST_ROWS: u8 = 0;

/// Waits until no shard is missing, suspect or moving and all voters are up to date. During this time it
/// repeatedly verifies every record on every disk, so that all damage is found and repaired. A damaged record
/// that is not needed is deleted later.
pub(crate) async fn until_mended(cluster: &Cluster) -> Result<(), String> {
    let begun = cluster.time.elapsed();
    let mut whole = 0;
    while whole < LOOKS {
        cluster.network.truth().verdict()?;
        match unmended(cluster).await? {
            None => {
                whole += 1;
                if whole == 1 {
                    cluster.network.repeat_releases().await;
                }
                verify(cluster);
            }
            Some(why) if cluster.time.elapsed() - begun > MENDING => {
                return Err(format!(
                    "the cluster is not repaired after {MENDING:?}: {why}"
                ));
            }
            Some(_) => whole = 0,
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    Ok(())
}

async fn unmended(cluster: &Cluster) -> Result<Option<String>, String> {
    let view = cluster.cluster().await?;
    if !view.moves.is_empty() || !view.leaving.is_empty() || !view.absent.is_empty() {
        let (moves, leaving) = (view.moves.len(), view.leaving.len() + view.absent.len());
        return Ok(Some(format!(
            "{moves} moves and {leaving} leaving or absent disks are not finished"
        )));
    }
    if view.feature_level != FEATURE_LEVEL || !view.is_indexed || !placement::is_weighed(&view) {
        let level = view.feature_level;
        return Ok(Some(format!(
            "at feature level {level}, the chunks are not indexed or the disks are not weighed"
        )));
    }
    if view.coding_changes > 0 && outdated_chunks(cluster).await? > 0 {
        return Ok(Some("chunks still have an old coding".to_owned()));
    }
    let needing_repair = needing_repair(cluster).await?;
    if let Some(chunk) = needing_repair.first() {
        return Ok(Some(format!(
            "{} chunks have missing shards or are suspect: {chunk:?}",
            needing_repair.len()
        )));
    }
    let applied = applied(cluster);
    let last = cluster.leader().and_then(|id| {
        let host = cluster.nodes.get(&id)?.metadata.as_ref()?.host().clone();
        host.metrics().last_index
    });
    if last.is_none() || applied.values().any(|index| *index != last) {
        return Ok(Some(format!(
            "the last entry is {last:?}, and the voters have applied {applied:?}"
        )));
    }
    Ok(None)
}

/// Index of the last applied entry of each voter.
fn applied(cluster: &Cluster) -> BTreeMap<u64, Option<u64>> {
    let voters = cluster.nodes.iter().filter_map(|(id, node)| {
        let applied = node.metadata.as_ref()?.host().metrics().applied;
        Some((*id, applied.map(|position| position.index)))
    });
    voters.collect()
}

async fn needing_repair(cluster: &Cluster) -> Result<Vec<Chunk>, String> {
    let asked = GetMissingShards {
        limit: 100,
        ..GetMissingShards::default()
    };
    match cluster.ask(Asked::GetMissingShards(asked)).await? {
        Kind::ChunkPage(page) => Ok(page.chunks),
        other => Err(format!("{other:?}")),
    }
}

/// The disks of all running nodes.
fn disks(cluster: &Cluster) -> impl Iterator<Item = (&Node, DiskId)> {
    let nodes = cluster.nodes.values();
    nodes.flat_map(|node| node.disks.iter().map(move |disk| (node, *disk)))
}

/// The number of live chunks outside the pool of `STANDARD`, which is the only class. A chunk without a table is an error.
pub(crate) async fn outdated_chunks(cluster: &Cluster) -> Result<usize, String> {
    let view = cluster.cluster().await?;
    let pools = view.pool_set();
    let wanted = pools.of_class(STANDARD).ok_or("there is no class")?.pool;
    let mut outdated = 0;
    for chunk in chunk_rows(cluster).await?.iter().filter(|chunk| chunk.live) {
        let pool = Incarnation::from_bytes(&chunk.incarnation).unwrap().pool();
        // The pool may be newer than the view.
        if view.table(pool).is_empty() && cluster.cluster().await?.table(pool).is_empty() {
            return Err(format!("pool {pool} is dropped, and has a live chunk"));
        }
        outdated += usize::from(pool != wanted);
    }
    Ok(outdated)
}

/// Verifies every record on every disk. The nodes report the damaged ones.
fn verify(cluster: &Cluster) {
    for (node, disk) in disks(cluster) {
        // If the disk fails now, its next reader notices it.
        let _ = node.storage.verify_all(disk);
    }
}

/// Verifies every record on every disk and returns the damaged shards.
pub(crate) fn damaged(cluster: &Cluster) -> Vec<(DiskId, ChunkId, Incarnation, u8)> {
    let mut all = Vec::new();
    for (node, disk) in disks(cluster) {
        let _ = node.storage.verify_all(disk);
        let found = node.storage.take_damage(disk).unwrap_or_default();
        let of = |damage: Damage| (disk, damage.chunk, damage.incarnation, damage.shard);
        all.extend(found.into_iter().map(of));
    }
    all
}

/// Returns all chunk rows that are not being deleted.
pub(crate) async fn chunk_rows(cluster: &Cluster) -> Result<Vec<Chunk>, String> {
    let mut rows = Vec::new();
    let mut asked = GetChunkRows {
        limit: 500,
        ..GetChunkRows::default()
    };
    loop {
        match cluster.ask(Asked::GetChunkRows(asked.clone())).await? {
            Kind::ChunkPage(page) => {
                rows.extend(page.chunks);
                if page.next.is_empty() {
                    return Ok(rows);
                }
                asked.after = page.next;
            }
            other => return Err(format!("{other:?}")),
        }
    }
}

/// Returns the shards on each disk.
pub(crate) fn inventory(cluster: &Cluster) -> Result<BTreeMap<DiskId, Vec<ShardFound>>, String> {
    let mut all = BTreeMap::new();
    for (node, disk) in disks(cluster) {
        let found = node.storage.inventory(disk, None, usize::MAX);
        all.insert(disk, found.map_err(|error| error.to_string())?);
    }
    Ok(all)
}

/// Returns the pending work of the garbage collector.
pub(crate) async fn garbage(cluster: &Cluster) -> Result<GarbageAnswer, String> {
    match cluster
        .ask(Asked::GetGarbage(GetGarbage {
            limit: 1_000,
            ..GetGarbage::default()
        }))
        .await?
    {
        Kind::Garbage(garbage) => Ok(garbage),
        other => Err(format!("{other:?}")),
    }
}

/// Returns the open sessions.
pub(crate) async fn sessions(cluster: &Cluster) -> Result<SessionsAnswer, String> {
    match cluster.ask(Asked::GetSessions(GetSessions {})).await? {
        Kind::Sessions(sessions) => Ok(sessions),
        other => Err(format!("{other:?}")),
    }
}

/// Returns a job.
pub(crate) async fn job(cluster: &Cluster, name: &str) -> Result<Job, String> {
    let query = GetJob {
        name: name.to_owned(),
        ..GetJob::default()
    };
    match cluster.ask(Asked::GetJob(query)).await? {
        Kind::Job(answer) => answer
            .job
            .ok_or_else(|| format!("the job {name} does not exist")),
        other => Err(format!("{other:?}")),
    }
}

/// Returns the id of a bucket.
pub(crate) async fn bucket(cluster: &Cluster, name: &str) -> Result<u64, String> {
    let query = GetBucket {
        name: name.to_owned(),
        known_settings: None,
    };
    match cluster.ask(Asked::GetBucket(query)).await? {
        Kind::Buckets(answer) => {
            let found = answer.buckets.first().map(|bucket| bucket.id);
            found.ok_or_else(|| format!("the bucket {name} does not exist"))
        }
        other => Err(format!("{other:?}")),
    }
}

/// Returns a page of the change log.
pub(crate) async fn changes(cluster: &Cluster, query: GetChanges) -> Result<ChangesAnswer, String> {
    match cluster.ask(Asked::GetChanges(query)).await? {
        Kind::Changes(page) => Ok(page),
        other => Err(format!("{other:?}")),
    }
}

/// Lists the versions in a bucket.
pub(crate) async fn versions(cluster: &Cluster, bucket: u64) -> Result<Versions, String> {
    let mut versions = Versions::new();
    let mut query = ListVersions {
        bucket,
        limit: VERSIONS,
        ..ListVersions::default()
    };
    loop {
        let Kind::Versions(page) = cluster.ask(Asked::ListVersions(query.clone())).await? else {
            return Err("there is no list of versions".to_owned());
        };
        for one in page.versions {
            let key = String::from_utf8_lossy(&one.key).into_owned();
            versions.entry(key).or_default().push(copied(&one));
        }
        if !page.truncated {
            return Ok(versions);
        }
        query.after_key = page.next_key;
        query.after_version = Some(page.next_version);
    }
}

fn copied(one: &ListedVersion) -> Copied {
    Copied {
        version: commands::number(&one.version),
        is_null: !one.versioned,
        is_marker: one.delete_marker,
        etag: one.etag.clone(),
        length: one.length,
    }
}

/// Peak memory of this process according to the kernel.
pub(crate) fn peak_memory_kib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let digits = line.and_then(|line| line.trim().strip_suffix(" kB"));
    digits.and_then(|digits| digits.parse().ok()).unwrap()
}

/// Returns each voter with the index of its last applied entry and a hash of its rows, except those of the
/// Raft host. All of its snapshots must be complete.
pub(crate) fn voters(cluster: &Cluster) -> Result<Vec<(u64, u64, [u8; 32])>, String> {
    let mut found = Vec::new();
    for (id, node) in &cluster.nodes {
        let Some(metadata) = &node.metadata else {
            continue;
        };
        let host = metadata.host();
        for snapshot in host.shelf().snapshots() {
            snapshot
                .verify()
                .map_err(|error| format!("voter {id}: {error}"))?;
        }
        let applied = host.metrics().applied.map_or(0, |position| position.index);
        let view = host.stale_view();
        let mut digest = Sha256::new();
        let from = [HOST_ROWS + 1];
        for row in view.scan(Bound::Included(&from), Bound::Unbounded) {
            let (key, value) = row.map_err(|error| error.to_string())?;
            digest.update((key.len() as u64).to_be_bytes());
            digest.update(&key);
            digest.update((value.len() as u64).to_be_bytes());
            digest.update(&value);
        }
        found.push((*id, applied, digest.finalize().into()));
    }
    Ok(found)
}

/// Waits up to two seconds until all voters have applied the same entries. The leader applies each entry before its followers.
pub(crate) async fn let_followers_apply(cluster: &Cluster) {
    for _ in 0..200 {
        let applied = applied(cluster);
        if applied.values().min() == applied.values().max() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Returns the rows that the leader has applied, without letting time pass.
pub(crate) fn leader_view(cluster: &Cluster) -> Option<Box<dyn View>> {
    let leader = cluster.nodes.get(&cluster.leader()?)?;
    Some(leader.metadata.as_ref()?.host().stale_view())
}

/// Answers a query from these rows.
pub(crate) fn answer(view: &dyn View, asked: Asked) -> Kind {
    let query = Query { query: Some(asked) };
    cairn_state::query::answer(view, query)
        .unwrap()
        .answer
        .unwrap()
}

/// Returns whether there is a row whose key begins with this byte.
pub(crate) fn has_rows(view: &dyn View, prefix: u8) -> bool {
    let (from, to) = ([prefix], [prefix + 1]);
    let mut rows = view.scan(Bound::Included(&from), Bound::Excluded(&to));
    rows.next().is_some()
}

/// Returns the disks for the shards of an incarnation, in the order of the shards.
pub(crate) fn places(cluster: &ClusterAnswer, incarnation: &[u8]) -> Vec<DiskId> {
    let row = Incarnation::from_bytes(incarnation)
        .and_then(|stamp| cluster.partition(stamp.partition_number(cluster.partition_bits)));
    let disks = row.map(|row| row.current.as_slice()).unwrap_or_default();
    let id = |disk: &bytes::Bytes| disk.as_ref().try_into().ok().map(DiskId);
    disks.iter().filter_map(id).collect()
}
