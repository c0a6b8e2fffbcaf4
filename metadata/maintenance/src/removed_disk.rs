//! Decides whether the shards on a removed disk may be erased.
//!
//! The removal alone does not show that: a disk that is declared lost is removed even if it has the only readable shards, and
//! the disk that has received a shard may have failed since. So the rule of [`super::strays`] applies here too.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cairn_model::{DiskId, limits};
use cairn_rpc::{MetadataError, ShardError, ShardFound, ShardInventory, ShardRoutes};
use cairn_state::query;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{ClusterAnswer, GetCluster, GetMissingShards, GetSessions, Query};

use super::disk_walk::PAUSE;
use super::pace::within;
use super::{DISK_TIMEOUT, inventory, orphans, placement};
use crate::replica::{Replica, UNEXPECTED_ANSWER, query_error, read_rows};

/// Why the shards on a removed disk are kept.
#[derive(Debug, thiserror::Error)]
pub enum KeepReason {
    /// The rows may be older than the disks.
    #[error("the check after a restore has not ended")]
    Restore,
    /// The removed disk may have what a chunk lacks, even in a record that its index does not list.
    #[error("some data of the store lacks shards, which this disk may have")]
    Degraded,
    /// An upload may still commit a shard.
    #[error("an upload to this disk has not ended")]
    OpenUpload,
    /// This disk is offline, or lacks a shard that it should have received.
    #[error("disk {0} does not confirm that it has the shards that were moved to it")]
    Unconfirmed(DiskId),
    /// The index of the removed disk cannot be read.
    #[error("the disk cannot be read: {0}")]
    Unreadable(#[from] ShardError),
    /// The rows cannot be read.
    #[error(transparent)]
    Metadata(#[from] MetadataError),
}

/// Checks that every live shard on a removed disk is also on the disk of its slot. `own` is the node of the removed disk.
///
/// # Errors
/// The reason why that cannot be shown now.
pub async fn check_unneeded(
    metadata: &dyn Replica,
    routes: &dyn ShardRoutes,
    own: &dyn ShardInventory,
    disk: DiskId,
) -> Result<(), KeepReason> {
    let mut after = None;
    loop {
        let shards = own.inventory(disk, after, limits::RPC_STRAYS_MAX).await?;
        let cluster = healthy_cluster(metadata, disk).await?;
        let Some(last) = shards.last() else {
            return Ok(());
        };
        after = Some((last.incarnation, last.shard));
        for (home, shards) in live_by_home(metadata, &cluster, shards).await? {
            let service = routes.route(home).and_then(|route| route.release);
            let service = service.ok_or(KeepReason::Unconfirmed(home))?;
            let (wanted, call) = (shards.len(), service.find(home, shards));
            let found = within(metadata.clock().as_ref(), DISK_TIMEOUT, call).await;
            if !matches!(found, Some(Ok(found)) if found.len() == wanted) {
                return Err(KeepReason::Unconfirmed(home));
            }
        }
        metadata.clock().sleep(PAUSE).await;
    }
}

/// Reads the cluster, and checks that no row lacks a shard and no slot is on a lost disk.
async fn healthy_cluster(
    metadata: &dyn Replica,
    disk: DiskId,
) -> Result<ClusterAnswer, KeepReason> {
    let (limit, after) = (1, Bytes::new());
    let missing = ask(
        metadata,
        Asked::GetMissingShards(GetMissingShards { limit, after }),
    )
    .await?;
    let cluster = ask(metadata, Asked::GetCluster(GetCluster {})).await?;
    let (Kind::ChunkPage(missing), Kind::Cluster(cluster)) = (missing, cluster) else {
        return Err(UNEXPECTED_ANSWER.into());
    };
    // A restore can make the disk a member again.
    if cluster.frozen_since != 0 || cluster.disks.iter().any(|row| row.disk == disk.0[..]) {
        return Err(KeepReason::Restore);
    }
    if !missing.chunks.is_empty() || !placement::lost(&cluster).is_empty() {
        return Err(KeepReason::Degraded);
    }
    Ok(cluster)
}

/// Groups the shards of live chunks by the disks of their slots.
async fn live_by_home(
    metadata: &dyn Replica,
    cluster: &ClusterAnswer,
    shards: Vec<ShardFound>,
) -> Result<BTreeMap<DiskId, Vec<ShardFound>>, KeepReason> {
    // The sessions come first, so that the rows have everything that an ended session has committed.
    let Kind::Sessions(sessions) = ask(metadata, Asked::GetSessions(GetSessions {})).await? else {
        return Err(UNEXPECTED_ANSWER.into());
    };
    let rows = (metadata.chunks(shards.iter().map(|shard| shard.chunk).collect())).await?;
    let live = rows.iter().filter(|row| row.live);
    let live: BTreeSet<_> = live.filter_map(inventory::incarnation_of).collect();
    let mut by_home: BTreeMap<DiskId, Vec<ShardFound>> = BTreeMap::new();
    for shard in shards {
        if live.contains(&(shard.incarnation, shard.chunk)) {
            let row = cluster.partition(shard.incarnation.partition_number(cluster.partition_bits));
            let home =
                row.and_then(|row| placement::disk_id(row.current.get(usize::from(shard.shard))?));
            by_home
                .entry(home.ok_or(KeepReason::Degraded)?)
                .or_default()
                .push(shard);
        } else if !orphans::has_ended(shard.incarnation, &sessions) {
            return Err(KeepReason::OpenUpload);
        }
    }
    Ok(by_home)
}

/// A linearizable read that waits for a lagging follower, instead of referring to the leader.
async fn ask(metadata: &dyn Replica, asked: Asked) -> Result<Kind, MetadataError> {
    let view = metadata.linearizable_view().await?;
    let read = move || Ok(query::answer(view.as_ref(), Query { query: Some(asked) }));
    let answer = read_rows(metadata, read).await?.map_err(query_error)?;
    answer.answer.ok_or(UNEXPECTED_ANSWER)
}
