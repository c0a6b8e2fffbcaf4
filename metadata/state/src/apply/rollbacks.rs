//! Stores the counters of disks, and the rollbacks that their nodes have found.
//!
//! ```text
//!   a disk is older than its row   Stale ── its check has ended ──> Rechecked
//!   a disk is newer than its row   Ahead: a new generation, and deletion stays frozen until the next restore
//! ```

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_model::{DiskId, TimedVersion};
use cairn_wire::metadata::{
    BumpGeneration, CheckKind, DiskAhead, DiskRollback, RecordCounters, Refusal, Reply, Rollback,
};
use cairn_wire::rollbacks::{DISKS_PER_ENTRY, RUNS_MAX, disks_in};

use super::{Context, Stop, Transaction, generation, history_gaps, malformed, refuse};
use crate::keyspace::check::CheckKey;
use crate::keyspace::cluster::{ClusterKey, ClusterRow};
use crate::keyspace::disk_counter::DiskCounterKey;

pub(super) fn record(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &RecordCounters,
) -> Result<Reply, Stop> {
    let cluster = context.cluster()?;
    let (counters, ahead) = (&command.counters, &command.ahead);
    if counters.len().max(ahead.len()) > DISKS_PER_ENTRY || command.stale.len() > counters.len() {
        return malformed("too many disks for one entry");
    }
    if command.generation != cluster.generation {
        return refuse(Refusal::RowChanged);
    }
    if !ahead.is_empty() {
        if !counters.is_empty() {
            return malformed("counters beside a disk that is ahead");
        }
        for one in ahead {
            own_disk(cluster, command.node, &one.disk)?;
        }
        return freeze(txn, context, ahead);
    }
    for row in counters {
        let key = DiskCounterKey(own_disk(cluster, command.node, &row.disk)?);
        if row.generation != cluster.generation || !(1..=RUNS_MAX).contains(&row.runs.len()) {
            return malformed("the generation or the runs of a counter");
        }
        if key.current(txn.get(&key)?, cluster.generation).count + 1 != row.count {
            return refuse(Refusal::RowChanged);
        }
        txn.put(&key, row);
        if command.stale.contains(&row.disk) {
            note(txn, &row.disk, Rollback::Stale)?;
        }
        note_if_rechecked(txn, key.0)?;
    }
    Ok(Reply::default())
}

fn own_disk(cluster: &ClusterRow, node: u64, disk: &Bytes) -> Result<DiskId, Stop> {
    let mut members = cluster.disks.iter();
    let is_own = members.any(|member| member.disk == disk && member.node == node);
    match disk.as_ref().try_into() {
        Ok(id) if is_own && !cluster.is_lost(disk) => Ok(DiskId(id)),
        _ => refuse(Refusal::RowChanged),
    }
}

/// Freezes deletion, because the disks may have the shards of objects that these rows do not know.
fn freeze(
    txn: &mut Transaction<'_>,
    context: &Context,
    ahead: &[DiskAhead],
) -> Result<Reply, Stop> {
    let cluster = context.cluster()?;
    // The lost history has used the next sessions and positions. If a disk knows a later generation, its fence keeps this
    // history out, and must go on doing so: the restored cluster may be running elsewhere.
    if !is_behind_disks(cluster) && ahead.iter().all(|one| one.generation <= cluster.generation) {
        let drawn = context.salt.first_chunk().copied().unwrap_or_default();
        let bump = BumpGeneration {
            site: u32::from_be_bytes(drawn) % TimedVersion::SITE_MAX + 1,
            ..BumpGeneration::default()
        };
        // The time of the store has advanced since the start, so it does not tell how old the rows are.
        if context.has_level(LEVEL_OF_SAFE_DEFAULTS) {
            let known_ms = history_gaps::last_change_ms(txn)?;
            history_gaps::open_lost_period(txn, known_ms + 1)?;
        }
        generation::bump(txn, context, &bump)?;
    } else if !cluster.is_frozen() {
        let frozen = ClusterRow {
            frozen_since: cluster.generation,
            ..cluster.clone()
        };
        txn.put(&ClusterKey, &frozen);
    }
    for one in ahead {
        note(txn, &one.disk, Rollback::Ahead)?;
    }
    Ok(Reply::default())
}

/// Whether the metadata is known to be older than a disk. Only an operator may allow deletion then.
pub(super) fn is_behind_disks(cluster: &ClusterRow) -> bool {
    disks_in(&cluster.rollbacks, Rollback::Ahead).count() > 0
}

/// Sets the state of a disk. `Ahead` stays until the next generation.
fn note(txn: &mut Transaction<'_>, disk: &Bytes, state: Rollback) -> Result<(), Stop> {
    let mut cluster = txn.get(&ClusterKey)?.unwrap_or_default();
    if disks_in(&cluster.rollbacks, Rollback::Ahead).any(|known| known == disk) {
        return Ok(());
    }
    cluster.rollbacks.retain(|one| one.disk != disk);
    cluster.rollbacks.push(DiskRollback {
        disk: disk.clone(),
        state: state.into(),
        session: txn.counters().session,
    });
    txn.put(&ClusterKey, &cluster);
    Ok(())
}

/// Ends the state `Stale` once a check that began after the rollback has passed all chunks. The counter and the position
/// of the check can be recorded in either order.
pub(super) fn note_if_rechecked(txn: &mut Transaction<'_>, disk: DiskId) -> Result<(), Stop> {
    let Some(cluster) = txn.cluster()? else {
        return Ok(());
    };
    let mut stale = disks_in(&cluster.rollbacks, Rollback::Stale);
    let Some(name) = stale.find(|name| name.as_ref() == disk.0.as_slice()) else {
        return Ok(());
    };
    let check = CheckKey {
        kind: CheckKind::Disk,
        disk: Some(disk),
    };
    if let (Some(position), Some(row)) = (txn.get(&check)?, txn.get(&DiskCounterKey(disk))?)
        && position.basis == row.doubt
        && position.next.is_empty()
    {
        note(txn, name, Rollback::Rechecked)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
