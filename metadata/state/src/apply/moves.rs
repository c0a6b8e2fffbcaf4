//! Moves a slot of a partition from disk A to disk B.
//!
//! ```text
//!   A ──BeginMove──> A -> B ──CutOver──> B
//!                      └──────AbandonMove──> B -> A
//! ```
//!
//! While the slot moves, its shards are written on B and read from both disks. The planner copies
//! the shards that B lacks. Once every session has ended that was open when the move began, it goes
//! through the chunk rows again and verifies that all shards are on B. Then `CutOver` ends the
//! move and [releases](super::slot_releases) A.
//!
//! `AbandonMove` reverses the direction, since B has new shards by now that A lacks. If A is lost and
//! B is lost or absent, the slot stays on A, and the next move rebuilds its shards.
//!
//! If A and B are both absent, `BeginMove` can redirect the move to a third disk. B is released, so it
//! stays a source of rebuilds, and keeps its shards until the new disk has them.
//!
//! Each step gives the partition row a new epoch. The row also keeps the disks on which its slots
//! were written before. A gateway may have placed an upload by an older row and commit it much
//! later, so a former disk is kept until every session has ended that was open at the end of the
//! move.

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_REDIRECTED_MOVES;
use cairn_model::planted::{Bug, planted};
use cairn_model::{Incarnation, limits};
use cairn_wire::metadata::{AbandonMove, BeginMove, CutOver, RecordMoves, Refusal, Reply};

use super::{Context, Stop, Transaction, malformed, refuse, repairs, sessions, slot_releases};
use crate::keyspace::missing::MissingSlotKey;
use crate::keyspace::partition::{PartitionKey, PartitionRow, PastDisk, SlotProgress};

/// Begins a move by setting the slot's `next` disk.
pub(super) fn begin(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &BeginMove,
) -> Result<Reply, Stop> {
    let cluster = context.cluster()?;
    let (key, mut row, slot) = unchanged_row(txn, command.partition, command.slot, command.epoch)?;
    let former = row.next_of(slot).cloned();
    let can_redirect = |next: &Bytes| {
        cluster.has_level(LEVEL_OF_REDIRECTED_MOVES)
            && cluster.absent.contains(next)
            && cluster.absent.contains(&command.from)
    };
    if !former.as_ref().is_none_or(can_redirect) || row.current.get(slot) != Some(&command.from) {
        return malformed("the slot is not at rest where the move begins");
    }
    let stays = cluster.disks.iter().any(|disk| disk.disk == command.to)
        && !(cluster.leaving.iter()).any(|disk| disk.disk == command.to);
    if !stays || cluster.absent.contains(&command.to) {
        return refuse(Refusal::NoSuchDisk);
    }
    if row.disks().any(|disk| *disk == command.to) {
        return malformed("two shards of a partition on one disk");
    }
    if row
        .releases
        .iter()
        .any(|release| release.disk == command.to)
    {
        return refuse(Refusal::InUse);
    }
    set_next(txn, &mut row, slot, Some(command.to.clone()))?;
    if let Some(former) = former {
        slot_releases::add(cluster, &mut row, command.slot, former);
    }
    if planted(Bug::ReleaseBeforeCutOver) {
        slot_releases::add(cluster, &mut row, command.slot, command.from.clone());
    }
    txn.put(&key, &row);
    Ok(Reply::default())
}

/// Stores how far moves have come. The epochs of the rows stay, because no shard has another place.
pub(super) fn record(txn: &mut Transaction<'_>, command: RecordMoves) -> Result<Reply, Stop> {
    if command.moves.len() > limits::SLOTS_PER_ENTRY {
        return malformed("too many slots for one entry");
    }
    for one in command.moves {
        let key = PartitionKey(one.partition);
        let Some(mut row) = txn.get(&key)?.filter(|row| row.epoch == one.epoch) else {
            continue;
        };
        let slot = usize::try_from(one.slot).unwrap_or(usize::MAX);
        if row.next_of(slot).is_none() || one.position.len() != Incarnation::LEN {
            return malformed("the slot does not move, or its position is no incarnation");
        }
        row.progress.retain(|known| known.slot != one.slot);
        row.progress.push(SlotProgress {
            slot: one.slot,
            position: one.position,
            copied: one.copied,
        });
        txn.put(&key, &row);
    }
    Ok(Reply::default())
}

/// Ends a move.
///
/// The planner has verified that every shard is on `next`. This function checks that no shard can
/// have been written elsewhere after that.
pub(super) fn cut_over(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &CutOver,
) -> Result<Reply, Stop> {
    let cluster = context.cluster()?;
    let (key, mut row, slot) = unchanged_row(txn, command.partition, command.slot, command.epoch)?;
    let Some(next) = row.next_of(slot).cloned() else {
        return malformed("the slot does not move");
    };
    if cluster.is_lost(&next) {
        return refuse(Refusal::NoSuchDisk);
    }
    if may_write_old_disk(sessions::oldest_open(txn)?, row.gate(slot)) {
        return refuse(Refusal::TooSoon);
    }
    let shard = u8::try_from(command.slot).unwrap_or(u8::MAX);
    let keys = MissingSlotKey::of(command.partition, cluster.partition_bits, shard);
    let missing = txn.scan_range::<MissingSlotKey>(keys, repairs::LOOKED_AT)?;
    let chunks = missing.into_iter().map(|(key, _)| key.chunk).collect();
    if repairs::forbid_change(txn, cluster, chunks, |one| one.shard == command.slot)? {
        return refuse(Refusal::ShardsMissing);
    }
    let current = row.current.get_mut(slot);
    let left = current.map(|current| std::mem::replace(current, next));
    set_next(txn, &mut row, slot, None)?;
    slot_releases::add(cluster, &mut row, command.slot, left.unwrap_or_default());
    keep_past_disks(&mut row, command.slot, txn.counters().session);
    txn.put(&key, &row);
    Ok(Reply::default())
}

/// Whether a session may still write on the disk that a slot leaves. Those that began after the
/// gate, which is the newest session at the start of the move, know of the new disk.
fn may_write_old_disk(oldest_open: Option<u64>, gate: u64) -> bool {
    oldest_open.is_some_and(|session| session <= gate) && !planted(Bug::CutOverWithoutSessions)
}

/// Keeps the former disks of a slot until all sessions up to `newest` have ended.
fn keep_past_disks(row: &mut PartitionRow, slot: u32, newest: u64) {
    if planted(Bug::CutOverWithoutSessions) {
        row.past.retain(|past| past.slot != slot);
    }
    for past in row.past.iter_mut().filter(|past| past.slot == slot) {
        past.session = newest;
    }
}

/// Reverses a move. If there is nothing to move back to or from, the slot stays where it is.
pub(super) fn abandon(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &AbandonMove,
) -> Result<Reply, Stop> {
    let cluster = context.cluster()?;
    let (key, mut row, slot) = unchanged_row(txn, command.partition, command.slot, command.epoch)?;
    let (Some(current), Some(next)) = (row.current.get(slot).cloned(), row.next_of(slot).cloned())
    else {
        return malformed("the slot does not move");
    };
    if cluster.is_lost(&current) && (cluster.is_lost(&next) || cluster.absent.contains(&next)) {
        set_next(txn, &mut row, slot, None)?;
    } else {
        set_next(txn, &mut row, slot, Some(current))?;
        if let Some(current) = row.current.get_mut(slot) {
            *current = next;
        }
    }
    txn.put(&key, &row);
    Ok(Reply::default())
}

/// The row of a partition, if its epoch is still the one that the command names.
fn unchanged_row(
    txn: &Transaction<'_>,
    partition: u32,
    slot: u32,
    epoch: u64,
) -> Result<(PartitionKey, PartitionRow, usize), Stop> {
    let key = PartitionKey(partition);
    let Some(row) = txn.get(&key)? else {
        return malformed("no such partition");
    };
    let slot = usize::try_from(slot).unwrap_or(usize::MAX);
    if slot >= row.current.len() {
        return malformed("no such slot");
    }
    if row.epoch != epoch {
        return refuse(Refusal::StaleEpoch);
    }
    Ok((key, row, slot))
}

/// Sets the `next` disk of a slot and gives the row a new epoch. If new shards go to another disk
/// from now on, the former one is added to `past`.
fn set_next(
    txn: &mut Transaction<'_>,
    row: &mut PartitionRow,
    slot: usize,
    next: Option<Bytes>,
) -> Result<(), Stop> {
    let oldest = sessions::oldest_open(txn)?;
    let session = txn.counters().session;
    let epoch = txn.counters().table_epoch.max(row.epoch) + 1;
    txn.counters_mut().table_epoch = epoch;
    let before = row.write_disk(slot).cloned();
    let slots = row.current.len();
    row.next.resize(slots, Bytes::new());
    row.gates.resize(slots, 0);
    if let Some(gate) = row.gates.get_mut(slot) {
        *gate = if next.is_some() { session } else { 0 };
    }
    if let Some(place) = row.next.get_mut(slot) {
        *place = next.unwrap_or_default();
    }
    row.epoch = epoch;
    (row.progress).retain(|known| usize::try_from(known.slot) != Ok(slot));
    if let Some(disk) = before.filter(|disk| row.write_disk(slot) != Some(disk)) {
        forget_past(row, oldest);
        row.past.push(PastDisk {
            epoch,
            slot: u32::try_from(slot).unwrap_or(u32::MAX),
            disk,
            session,
        });
    }
    Ok(())
}

/// Removes former disks that no open session can have written on, and makes room for one more.
fn forget_past(row: &mut PartitionRow, oldest_open: Option<u64>) {
    while let Some(first) = row.past.first() {
        let over = oldest_open.is_none_or(|open| open > first.session);
        if !over && row.past.len() < limits::PAST_PLACES_MAX {
            break;
        }
        row.told_from = first.epoch;
        row.past.remove(0);
    }
}
