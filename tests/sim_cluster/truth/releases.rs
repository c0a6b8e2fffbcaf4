//! Checks every shard that a release deletes, at the moment of its deletion, and every shard that a move has left out. Repair
//! would hide both soon after.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use cairn_metadata::Metadata;
use cairn_model::{DiskId, Incarnation};
use cairn_rpc::ShardFound;
use cairn_state::query;
use cairn_store::View;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{Chunk, ChunkKey, ClusterAnswer, GetChunks, Query};

use super::{DiskTruth, Holding, ReplicaProgress, is_lost, node_of, row_of, slot_disks};
use crate::network::Services;

impl DiskTruth {
    /// Checks that none of the shards was needed that a release has just deleted from a disk.
    pub(crate) fn check_release(&self, running: &[Services], disk: DiskId, deleted: &[ShardFound]) {
        let Some(metadata) = self.newest_replica(running) else {
            return;
        };
        let view = metadata.host().stale_view();
        let Ok(cluster) = query::cluster(view.as_ref()) else {
            return;
        };
        self.count("released shard checked", deleted.len());
        let holdings = self.holdings(running, &cluster);
        for shard in deleted
            .iter()
            .filter(|shard| live_row(view.as_ref(), shard).is_some())
        {
            if let Some(why) = why_needed(&cluster, &holdings, disk, shard) {
                let ShardFound { chunk, shard, .. } = shard;
                self.note_violation(format!(
                    "a release has deleted {why}: shard {shard} of {chunk:?} on {disk:?}"
                ));
            }
        }
    }

    /// Checks shards that the leader has found on other disks and misses on this one. If their slots rest here, their rows
    /// must have said so before, unless a fault has destroyed them.
    pub(crate) fn check_lacking(&self, running: &[Services], disk: DiskId, lacking: &[ShardFound]) {
        let Some(metadata) = self.newest_replica(running) else {
            return;
        };
        let view = metadata.host().stale_view();
        let cluster = query::cluster(view.as_ref()).ok();
        let Some(cluster) = cluster.filter(|cluster| cluster.frozen_since == 0) else {
            return;
        };
        let node = node_of(&cluster, &disk.0);
        if node.is_none_or(|node| self.state().damaged.contains(&node)) {
            return;
        }
        for shard in lacking {
            let is_unrecorded = live_row(view.as_ref(), shard).is_some_and(|row| {
                !row.suspect && (row.missing.iter()).all(|one| one.shard != u32::from(shard.shard))
            });
            if is_unrecorded && rests_on(&cluster, disk, shard) {
                let ShardFound { chunk, shard, .. } = shard;
                self.note_violation(format!(
                    "a move has left a shard behind, and its row does not say so: shard {shard} of {chunk:?} is not on {disk:?}"
                ));
            }
        }
    }

    /// Notes that a disk has carried out a release, and still has these of its shards.
    pub(crate) fn note_passed_over(&self, disk: DiskId, left: &[ShardFound]) {
        let left = left.iter().map(|one| (disk, one.incarnation, one.shard));
        self.state().passed_over.extend(left);
    }

    /// Removes the strays from an inventory that the disk cannot release: a tombstone would also delete an earlier shard of
    /// the same chunk there.
    pub(crate) fn drop_unreleasable(&self, disk: DiskId, shards: &mut Vec<ShardFound>) {
        let state = self.state();
        let is_passed_over = |one: &ShardFound| {
            state
                .passed_over
                .contains(&(disk, one.incarnation, one.shard))
        };
        let kept = shards.iter().filter(|one| !is_passed_over(one));
        let kept: BTreeSet<Incarnation> = kept.map(|one| one.incarnation).collect();
        shards.retain(|one| !is_passed_over(one) || !kept.contains(&one.incarnation));
    }

    /// The replica that has applied the most, unless one that is down had applied more.
    fn newest_replica<'a>(&self, running: &'a [Services]) -> Option<&'a Arc<Metadata>> {
        let replicas = running.iter().filter_map(|one| one.metadata.as_ref());
        let newest = replicas.max_by_key(|metadata| ReplicaProgress::of(metadata))?;
        (ReplicaProgress::of(newest) >= self.state().ended_replicas).then_some(newest)
    }
}

fn live_row(view: &dyn View, shard: &ShardFound) -> Option<Chunk> {
    let chunks = vec![ChunkKey::from(shard.chunk)];
    let query = Some(Asked::GetChunks(GetChunks {
        chunks,
        ..GetChunks::default()
    }));
    let answer = query::answer(view, Query { query }).ok();
    let Some(Kind::Chunks(rows)) = answer.and_then(|answer| answer.answer) else {
        return None;
    };
    let incarnation = shard.incarnation.to_bytes();
    (rows.chunks.into_iter()).find(|row| row.live && row.incarnation == incarnation.as_slice())
}

/// Whether the slot of a shard is on a disk that is not lost, and does not move.
fn rests_on(cluster: &ClusterAnswer, disk: DiskId, shard: &ShardFound) -> bool {
    let row = row_of(cluster, shard.incarnation).filter(|_| !is_lost(cluster, &disk.0));
    row.is_some_and(|row| {
        let homes = slot_disks(row, shard.shard);
        homes.iter().all(|home| **home == disk.0.as_slice())
    })
}

/// Why a deleted shard of a live chunk was needed, if it was.
///
/// A slot that is only on its way back to the disk does not need it, because the move provides every shard. A copy on a
/// machine that was destroyed counts, because the release may have been sent before.
fn why_needed(
    cluster: &ClusterAnswer,
    holdings: &BTreeMap<Bytes, Holding>,
    disk: DiskId,
    shard: &ShardFound,
) -> Option<&'static str> {
    let homes = slot_disks(row_of(cluster, shard.incarnation)?, shard.shard);
    if rests_on(cluster, disk, shard) {
        return Some("a shard from the present disk of its slot");
    }
    let mut at_homes = homes.iter().filter_map(|home| holdings.get(*home));
    let has_copy = at_homes.any(|holding| holding.may_have(shard.incarnation, shard.shard))
        || (holdings.values()).any(|holding| holding.has(shard.incarnation, shard.shard));
    (!has_copy).then_some("the only copy of a shard")
}
