//! Answers with the cluster's members, storage classes and partition table.

use cairn_model::incarnation::pool_of;
use cairn_wire::jobs::DATA_MOVEMENT;
use cairn_wire::metadata::{
    ClusterAnswer, JoinTokensAnswer, MembersAnswer, MoveUnderWay, Node, PartitionRow, SlotRelease,
    StoredJoinToken,
};

use crate::apply::ApplyError;
use crate::keyspace::KeyKind as _;
use crate::keyspace::cluster::{ClusterKey, CountersKey, SettingsKey};
use crate::keyspace::node::{JoinTokenKey, NodeKey};
use crate::keyspace::partition::{self, PartitionKey};
use crate::query::Rows;

/// Whether the store encrypts new objects by default.
pub(crate) fn encrypts(rows: &Rows<'_>) -> Result<bool, ApplyError> {
    let safeguards = rows.get(&SettingsKey)?.and_then(|row| row.safeguards);
    Ok(safeguards.is_some_and(|safeguards| safeguards.encrypts))
}

/// All that a gateway needs to place and find shards. Before `InitCluster` the answer is empty.
pub(crate) fn get(rows: &Rows<'_>) -> Result<ClusterAnswer, ApplyError> {
    let counters = rows.get(&CountersKey)?.unwrap_or_default();
    let Some(cluster) = rows.get(&ClusterKey)? else {
        return Ok(ClusterAnswer::default());
    };
    let settings = rows.get(&SettingsKey)?.unwrap_or_default();
    let mut moves = Vec::new();
    let mut releases = Vec::new();
    let mut partitions = Vec::new();
    for row in rows.scan::<PartitionKey>(&[PartitionKey::PREFIX]) {
        let (key, row) = row?;
        let pool = pool_of(key.0).into();
        moves.extend(moves_of(key, &row));
        releases.extend(row.releases.into_iter().map(|release| SlotRelease {
            pool,
            partition: key.0,
            slot: release.slot,
            disk: release.disk,
            epoch: release.epoch,
        }));
        partitions.push(PartitionRow {
            epoch: row.epoch,
            current: row.current,
            next: row.next,
            pool,
        });
    }
    let nodes = nodes(rows)?;
    Ok(ClusterAnswer {
        is_indexed: cluster.is_indexed(),
        cluster: cluster.cluster,
        generation: cluster.generation,
        group: cluster.group,
        disks: cluster.disks,
        classes: cluster.classes,
        partition_bits: cluster.partition_bits,
        partitions,
        location_constraints: settings.location_constraints,
        extra: settings.extra,
        time_ms: counters.time_ms,
        clock_suspended: counters.clock_suspended,
        nodes,
        leaving: cluster.leaving,
        moves,
        frozen_since: cluster.frozen_since,
        feature_level: cluster.level,
        change_log: settings.change_log,
        safeguards: settings.safeguards,
        movement_paused: crate::query::jobs::is_paused(rows, DATA_MOVEMENT)?,
        releases,
        rooms: cluster.rooms,
        absent: cluster.absent,
        repair: cluster.repair,
        maintenance: cluster.maintenance,
        pools: cluster.pools,
        kinds: cluster.kinds,
        coding_changes: cluster.coding_changes,
        rollbacks: cluster.rollbacks,
        is_unreleased: cluster.is_unreleased,
    })
}

fn moves_of(
    key: PartitionKey,
    row: &partition::PartitionRow,
) -> impl Iterator<Item = MoveUnderWay> {
    let slots = (0..).zip(0..row.next.len());
    let moving = slots.filter(|(_, slot)| row.next_of(*slot).is_some());
    moving.map(move |(number, slot)| {
        let progress = row.progress.iter().find(|known| known.slot == number);
        let progress = progress.cloned().unwrap_or_default();
        MoveUnderWay {
            partition: key.0,
            slot: number,
            session: row.gate(slot),
            position: progress.position,
            copied: progress.copied,
        }
    })
}

/// Only the nodes and disks. Every process asks for them once a second.
pub(crate) fn members(rows: &Rows<'_>) -> Result<MembersAnswer, ApplyError> {
    let cluster = rows.get(&ClusterKey)?;
    Ok(MembersAnswer {
        nodes: nodes(rows)?,
        disks: cluster.map(|row| row.disks).unwrap_or_default(),
    })
}

/// The unused join tokens.
pub(crate) fn join_tokens(rows: &Rows<'_>) -> Result<JoinTokensAnswer, ApplyError> {
    let mut tokens = Vec::new();
    for row in rows.scan::<JoinTokenKey>(&[JoinTokenKey::PREFIX]) {
        let (key, row) = row?;
        tokens.push(StoredJoinToken {
            digest: key.0.to_vec().into(),
            roles: row.roles,
            end_ms: row.end_ms,
            creator: row.creator,
        });
    }
    Ok(JoinTokensAnswer { tokens })
}

fn nodes(rows: &Rows<'_>) -> Result<Vec<Node>, ApplyError> {
    rows.scan::<NodeKey>(&[NodeKey::PREFIX])
        .map(|row| row.map(|(_, node)| node))
        .collect()
}
