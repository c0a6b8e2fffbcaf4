//! Checks the state of the cluster after its recovery and after a period without load.

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_model::{ChunkId, DiskId, DomainId, Incarnation, Sha256};
use cairn_rpc::ShardFound;
use cairn_tests::simulated::checks::bounds::{self, Mark};
use cairn_tests::simulated::checks::references::{self, Marked, Voter};
use cairn_tests::simulated::checks::shards::{self, Found, Inventory, Row, State};
use cairn_wire::metadata::{Chunk, ClusterAnswer};

use crate::cluster::Cluster;
use crate::observe;

/// Time limit for the collection of garbage. Sessions must end, two searches for orphans are ten minutes
/// apart, and a leader that has just started counts from zero.
const QUIET: Duration = Duration::from_secs(75 * 60);
/// Time limit for the release of moved slots. The leader looks at shards that it had to spare every five minutes.
const RELEASE: Duration = Duration::from_secs(12 * 60);
const LOOK_EVERY: Duration = Duration::from_secs(60);
/// Maximum number of segments in a journal after purging: two in use, one prepared, and the rest for a slow
/// voter.
const JOURNAL_SEGMENTS: u64 = 24;
/// Maximum number of open sessions. During an upload of one hour, each of two gateways opens one per minute.
const OPEN_SESSIONS: u64 = 300;
/// Memory limit of the simulation with all its disks.
const MEMORY_KIB: u64 = 3 << 20;

/// Checks a recovered cluster: all voters have the same state, all reference counts are correct, and every
/// shard is on its disk.
pub(crate) async fn healed(cluster: &Cluster) -> Result<Vec<String>, String> {
    let rows = rows(cluster).await?;
    let mut wrong = shards::not_healed(&rows, &shards_on_disks(cluster)?);
    observe::let_followers_apply(cluster).await;
    let voters: Vec<Voter> = observe::voters(cluster)?
        .into_iter()
        .map(|(node, applied, hash)| Voter {
            node,
            applied,
            hash,
        })
        .collect();
    wrong.extend(references::voters_differ(&voters));
    wrong.extend(audit_violations(cluster)?);
    Ok(wrong)
}

/// Checks that nothing grows without limit: journals are purged, sessions end, and the memory of the process
/// is limited.
pub(crate) async fn bounds(cluster: &Cluster) -> Result<Vec<String>, String> {
    let mut marks = BTreeMap::new();
    for (id, node) in &cluster.nodes {
        if let Some(metadata) = &node.metadata {
            let usage = metadata.host().metrics().journal;
            let seen = usage.segments as u64;
            let bound = JOURNAL_SEGMENTS;
            marks.insert(
                format!("number of journal segments of node {id}"),
                Mark { seen, bound },
            );
        }
    }
    let seen = observe::sessions(cluster).await?.open.len() as u64;
    let bound = OPEN_SESSIONS;
    marks.insert("number of open sessions".to_owned(), Mark { seen, bound });
    let (seen, bound) = (observe::peak_memory_kib(), MEMORY_KIB);
    marks.insert("peak memory in KiB".to_owned(), Mark { seen, bound });
    Ok(bounds::violations(&marks))
}

/// Audits the metadata that the leader has applied.
pub(crate) fn audit_violations(cluster: &Cluster) -> Result<Vec<String>, String> {
    let view = observe::leader_view(cluster).ok_or("there is no leader")?;
    let report = cairn_state::audit::audit(view.as_ref());
    let report = report.map_err(|error| error.to_string())?;
    Ok(references::violations(&Marked {
        rows: report.rows_seen(),
        named: &report.discrepancies,
        total: report.total,
        unnamed: report.unnamed,
    }))
}

/// Waits until no disk has garbage. Returns what is left after the time limit.
pub(crate) async fn quiet(cluster: &Cluster) -> Result<Vec<String>, String> {
    let begun = cluster.time.elapsed();
    loop {
        let rows = rows(cluster).await?;
        let mut left = shards::garbage(&rows, &deletable_shards(cluster)?);
        let work = observe::garbage(cluster).await?;
        let view = cluster.cluster().await?;
        let waiting = [
            ("old pools", view.pools.len().saturating_sub(1)),
            ("deletable", work.deletable.len()),
            ("deleting", work.deleting.len()),
            ("releases", work.releases.len()),
            ("releases of slots", view.releases.len()),
            ("aborts", work.aborts.len()),
            ("condemned", usize::try_from(work.condemned).unwrap()),
        ];
        let waiting = waiting.iter().filter(|(_, count)| *count > 0);
        left.extend(waiting.map(|(what, count)| format!("{count} {what}")));
        left.extend(damaged(cluster, &rows));
        if left.is_empty() || cluster.time.elapsed() - begun > QUIET {
            return Ok(left);
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Waits until no disk has a shard of a live chunk whose slot is elsewhere. Returns those that are left after the time
/// limit.
pub(crate) async fn released(cluster: &Cluster) -> Result<Vec<String>, String> {
    let begun = cluster.time.elapsed();
    loop {
        let left = shards::strays(&rows(cluster).await?, &deletable_shards(cluster)?);
        if left.is_empty() || cluster.time.elapsed() - begun > RELEASE {
            return Ok(left);
        }
        tokio::time::sleep(LOOK_EVERY / 6).await;
    }
}

/// Returns damaged shards that are still needed. Others are garbage.
fn damaged(cluster: &Cluster, rows: &[Row]) -> Vec<String> {
    let wanted = |disk: &DiskId, chunk: &ChunkId, incarnation: &Incarnation, shard: u8| {
        let mut of = rows.iter();
        of.any(|row| {
            let place = row.disks.get(usize::from(shard));
            row.chunk == *chunk && row.incarnation == *incarnation && place == Some(disk)
        })
    };
    let found = observe::damaged(cluster).into_iter();
    let found = found.filter(|(disk, chunk, stamp, shard)| wanted(disk, chunk, stamp, *shard));
    found
        .map(|(disk, chunk, _, shard)| format!("shard {shard} of {chunk:?} on {disk:?} is damaged"))
        .collect()
}

/// Returns all chunks, with the disks on which their shards belong.
async fn rows(cluster: &Cluster) -> Result<Vec<Row>, String> {
    let view = cluster.cluster().await?;
    let chunks = observe::chunk_rows(cluster).await?;
    let rows = chunks.iter().filter_map(|chunk| row(&view, chunk));
    Ok(rows.collect())
}

fn row(view: &ClusterAnswer, chunk: &Chunk) -> Option<Row> {
    let coding = chunk.coding?;
    let shards = usize::try_from(coding.data + coding.parity).ok()?;
    let mut disks = observe::places(view, &chunk.incarnation);
    disks.truncate(shards);
    Some(Row {
        chunk: ChunkId {
            domain: DomainId(chunk.domain),
            sha256: Sha256(chunk.sha256.as_ref().try_into().ok()?),
        },
        incarnation: Incarnation::from_bytes(&chunk.incarnation)?,
        state: if chunk.live {
            State::Live
        } else {
            State::Condemned
        },
        disks,
        missing: chunk
            .missing
            .iter()
            .filter_map(|missing| u8::try_from(missing.shard).ok())
            .collect(),
        suspect: chunk.suspect,
    })
}

fn shards_on_disks(cluster: &Cluster) -> Result<Inventory, String> {
    observe::inventory(cluster).map(for_checks)
}

/// The shards on the disks, without the strays that no release can delete.
fn deletable_shards(cluster: &Cluster) -> Result<Inventory, String> {
    let mut inventory = observe::inventory(cluster)?;
    for (disk, shards) in &mut inventory {
        cluster.network.truth().drop_unreleasable(*disk, shards);
    }
    Ok(for_checks(inventory))
}

fn for_checks(inventory: BTreeMap<DiskId, Vec<ShardFound>>) -> Inventory {
    let found = |shard: ShardFound| Found {
        chunk: shard.chunk,
        incarnation: shard.incarnation,
        shard: shard.shard,
    };
    let disks = inventory.into_iter();
    disks
        .map(|(disk, shards)| (disk, shards.into_iter().map(found).collect()))
        .collect()
}
