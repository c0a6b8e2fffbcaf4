//! Generations of a cluster. A new one begins when the cluster is restored from a backup, or when
//! one voter continues alone after the others are lost.
//!
//! ```text
//!   BumpGeneration   all sessions end, deletion is frozen
//!   RecordMissing    shards that are not where the rows expect them are recorded (as often as needed)
//!   LiftFreeze       deletion continues
//!   ReleaseRestore   after a complete backup was restored: jobs, outgoing connections and expiry begin
//! ```
//!
//! The cluster's history after the backup is unknown. In that time it may have deleted chunks that
//! the rows still name, moved shards, and written shards that no row names. So nothing is deleted
//! before the metadata is audited and all disks are compared with it.
//!
//! Session ids and epochs of the new generation are higher than any that the old one can have used.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_model::{TimedVersion, limits};
use cairn_wire::metadata::{
    BumpGeneration, ChangeEvent, ChangeRecord, LiftFreeze, Refusal, ReleaseRestore, Reply, Role,
};

use super::{
    Context, Stop, Transaction, changes, checks, cluster, history_gaps, join_tokens, malformed,
    refuse, reply_with, rollbacks,
};
use crate::keyspace::KeyKind as _;
use crate::keyspace::cluster::{ClusterKey, ClusterRow};
use crate::keyspace::node::NodeKey;
use crate::keyspace::partition::PartitionKey;
use crate::keyspace::session::{SessionKey, SessionRow};
use crate::sites::hooks;

/// Begins a new generation.
pub(super) fn bump(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &BumpGeneration,
) -> Result<Reply, Stop> {
    let mut cluster = context.cluster()?.clone();
    let wanted = (cluster.generation + 1).max(command.at_least);
    let Ok(generation) = u16::try_from(wanted) else {
        return refuse(Refusal::TooMany);
    };
    end_sessions(txn, generation)?;
    raise_epochs(txn, generation)?;
    checks::forget_all(txn)?;
    // The abandoned history may have used or revoked the restored tokens.
    join_tokens::revoke_all(txn, context)?;
    if context.has_level(LEVEL_OF_SAFE_DEFAULTS) {
        history_gaps::open_lost_period(txn, context.now_ms + 1)?;
    }
    if command.voter != 0 {
        leave_voter(txn, command.voter)?;
    }
    cluster.generation = wanted;
    cluster.frozen_since = wanted;
    // The check that ends the freeze covers all disks.
    cluster.rollbacks.clear();
    if context.has_stamps() {
        cluster.site = other_site(cluster.site, command.site)?;
    }
    hooks::around_restore(txn, context, |txn| {
        txn.put(&ClusterKey, &cluster);
        txn.number_by(&cluster)?;
        log(txn, context, generation)
    })?;
    Ok(reply_with(u64::from(generation)))
}

/// The new number of the site. Row versions of the abandoned history have the old one, so that none of them is assigned
/// again.
pub(crate) fn other_site(old: u32, drawn: u32) -> Result<u32, Stop> {
    let site = cluster::checked_site(drawn)?;
    if site == old {
        Ok(site % TimedVersion::SITE_MAX + 1)
    } else {
        Ok(site)
    }
}

fn log(txn: &mut Transaction<'_>, context: &Context, generation: u16) -> Result<(), Stop> {
    if !context.has_stamps() {
        return Ok(());
    }
    let record = ChangeRecord {
        event: ChangeEvent::GenerationBegun.into(),
        generation: generation.into(),
        ..ChangeRecord::default()
    };
    changes::log(txn, context, record, None)
}

/// Ends every session and reserves session ids that the old generation cannot have used. Otherwise
/// a gateway that still runs could commit in a session of another one.
fn end_sessions(txn: &mut Transaction<'_>, generation: u16) -> Result<(), Stop> {
    for (key, row) in txn.scan::<SessionKey>(&[SessionKey::PREFIX], usize::MAX)? {
        txn.put(&key, &SessionRow { ended: true, ..row });
    }
    let first = u64::from(generation) << limits::GENERATION_SESSION_BITS;
    let counters = txn.counters_mut();
    counters.session = counters.session.max(first);
    Ok(())
}

/// Whether a session id is low enough to be of this generation.
pub(super) fn is_session_of(generation: u32, session: u64) -> bool {
    session >> limits::GENERATION_SESSION_BITS <= u64::from(generation)
}

/// Gives every partition row an epoch that the old generation cannot have used. The old epochs say
/// nothing about where shards are now.
fn raise_epochs(txn: &mut Transaction<'_>, generation: u16) -> Result<(), Stop> {
    let first = u64::from(generation) << limits::GENERATION_EPOCH_BITS;
    let epoch = first.max(txn.counters().table_epoch + 1);
    let most = limits::POOL_SLOTS_MAX;
    for (key, mut row) in txn.scan::<PartitionKey>(&[PartitionKey::PREFIX], most)? {
        row.epoch = epoch;
        row.told_from = epoch;
        row.past.clear();
        // The old history may have moved the slots again, and released the disks that they were moving to.
        row.progress.clear();
        row.releases.clear();
        txn.put(&key, &row);
    }
    txn.counters_mut().table_epoch = epoch;
    Ok(())
}

/// Takes the metadata role from all voters but one, so that their votes are ignored: they know only
/// the old generation. Nodes without another role are removed.
fn leave_voter(txn: &mut Transaction<'_>, voter: u64) -> Result<(), Stop> {
    let role = Role::Metadata as u32;
    let others = txn.scan::<NodeKey>(&[NodeKey::PREFIX], limits::NODES_MAX)?;
    for (key, mut node) in others {
        if key.0 == voter || node.roles & role == 0 {
            continue;
        }
        node.roles &= !role;
        if node.roles == Role::None as u32 {
            txn.delete(&key);
        } else {
            txn.put(&key, &node);
        }
    }
    Ok(())
}

/// Refuses a command that leads to the deletion of shards while deletion is frozen.
pub(super) fn require_thawed(context: &Context) -> Result<(), Stop> {
    if !context.cluster()?.allows_deletion() {
        return refuse(Refusal::DeletionFrozen);
    }
    Ok(())
}

/// Ends the freeze of deletion.
///
/// The planner has audited the metadata and compared the disks with it. This function checks that
/// the planner has seen every disk that is not lost.
pub(super) fn lift(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &LiftFreeze,
) -> Result<Reply, Stop> {
    let mut cluster = context.cluster()?.clone();
    if command.disks.len() > limits::DISKS_MAX {
        return malformed("more disks than there can be");
    }
    if !cluster.is_frozen() || command.generation != cluster.generation {
        return refuse(Refusal::RowChanged);
    }
    if rollbacks::is_behind_disks(&cluster) {
        return refuse(Refusal::DeletionFrozen);
    }
    let seen: BTreeSet<&Bytes> = command.disks.iter().collect();
    if members(&cluster).any(|disk| !seen.contains(disk)) {
        return refuse(Refusal::RowChanged);
    }
    cluster.frozen_since = 0;
    checks::end_restore(txn)?;
    txn.put(&ClusterKey, &cluster);
    Ok(Reply::default())
}

/// Releases a store that was restored from a complete backup. `number` in the reply is 0 if it was not waiting for that.
pub(super) fn release(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &ReleaseRestore,
) -> Result<Reply, Stop> {
    let mut cluster = context.cluster()?.clone();
    if !std::mem::take(&mut cluster.is_unreleased) {
        return Ok(Reply::default());
    }
    txn.put(&ClusterKey, &cluster);
    let record = ChangeRecord {
        event: ChangeEvent::SettingsChanged.into(),
        ..ChangeRecord::default()
    };
    changes::log_administration(txn, context, None, record, command.origin.as_ref())?;
    Ok(reply_with(1))
}

/// The ids of all disks that are not lost.
fn members(cluster: &ClusterRow) -> impl Iterator<Item = &Bytes> {
    let disks = cluster.disks.iter().map(|disk| &disk.disk);
    disks.filter(move |disk| !cluster.is_lost(disk))
}
