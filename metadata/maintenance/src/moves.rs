//! Decides which moves of partition slots to begin and to abandon. This module does no I/O.
//!
//! A move takes a slot from its current disk to its next one. New shards go to the next disk, and
//! [passes](super::passes) over the chunk rows copy the old ones.
//!
//! ```text
//!   plan_moves ── from lost and absent disks first, of those the most endangered partitions ──> BeginMove
//!   a move to a disk that is lost or absent, or from an absent disk that is back ─────────────> AbandonMove
//!   a lost disk that no partition names ──> RemoveDisk (an operator removes an emptied disk)
//! ```

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cairn_model::incarnation::{partition_number, pool_of};
use cairn_model::{DiskId, limits};
use cairn_placement::{
    Move, MoveReason, PartitionRow, PlacementError, PoolTables, ShardState, Slot, Writable,
    plan_moves,
};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{
    AbandonMove, BeginMove, ClusterAnswer, Disk, EndReleases, MoveUnderWay, Pool, RemoveDisk,
};

use super::orders::Seats;
pub use super::passes::{Pass, Progress};
use super::placement::FailureDomain;
use super::slot_sizes::SlotSizes;
use super::{placement, recoding_room};

/// The bytes that may be on their way to one disk for balance. The old disks get their room back only when moves end, and
/// the moves of one pass end together.
const BYTES_PER_DISK: u64 = 32 << 30;
/// The slots that may move to one disk for balance, however large they are.
const SLOTS_PER_DISK: usize = 4;

/// A slot that moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moving {
    /// The partition.
    pub partition: u32,
    /// The slot. It has the same number as the shard that it holds.
    pub slot: u8,
    /// The disk that it moves to.
    pub next: DiskId,
    /// The last session that began before the move. The second pass waits until it and all earlier ones have
    /// ended.
    pub gate: u64,
}

/// The moves in progress.
#[must_use]
pub fn under_way(cluster: &ClusterAnswer, seats: &Seats) -> BTreeSet<Moving> {
    let moves = cluster.moves.iter();
    moves.filter_map(|found| read(found, seats)).collect()
}

pub(super) fn read(found: &MoveUnderWay, seats: &Seats) -> Option<Moving> {
    let slot = u8::try_from(found.slot).ok()?;
    Some(Moving {
        partition: found.partition,
        slot,
        next: seats.slot(found.partition, slot)?.next?,
        gate: found.session,
    })
}

/// Abandons the moves to lost and absent disks. A move between two absent disks is redirected by [`plan`] instead.
#[must_use]
pub fn abandon(moving: &BTreeSet<Moving>, seats: &Seats) -> Vec<Command> {
    let hopeless = moving.iter().filter(|one| {
        let leaves_absent = current_of(one, seats).is_some_and(|disk| seats.absent.contains(&disk));
        seats.lost.contains(&one.next) || (seats.absent.contains(&one.next) && !leaves_absent)
    });
    reverse(hopeless, seats)
}

/// Abandons the moves away from absent disks that are back. Most of their shards are still there.
pub(super) fn take_back(
    moving: &BTreeSet<Moving>,
    seats: &Seats,
    back: &BTreeSet<DiskId>,
) -> Vec<Command> {
    let needless = moving.iter().filter(|one| {
        current_of(one, seats).is_some_and(|disk| back.contains(&disk))
            && !seats.absent.contains(&one.next)
    });
    reverse(needless, seats)
}

fn current_of(one: &Moving, seats: &Seats) -> Option<DiskId> {
    Some(seats.slot(one.partition, one.slot)?.current)
}

fn reverse<'a>(moves: impl Iterator<Item = &'a Moving>, seats: &Seats) -> Vec<Command> {
    // Each change needs the current epoch of the partition, so a second slot of it waits for the next step.
    let mut rows = BTreeSet::new();
    moves
        .filter(|one| rows.insert(one.partition))
        .filter_map(|one| {
            Some(Command::AbandonMove(AbandonMove {
                partition: one.partition,
                slot: u32::from(one.slot),
                epoch: seats.table.row(one.partition)?.epoch,
            }))
        })
        .collect()
}

/// How full the slots and the disks are.
#[derive(Debug, Default)]
pub(super) struct StoreFill {
    /// `None` until all chunks are counted.
    pub(super) sizes: Option<SlotSizes>,
    /// The bytes that each disk can still take after the moves in progress. A disk that has not said so is left out.
    pub(super) free: BTreeMap<DiskId, u64>,
    /// The moves that copy nothing now, because they wait for uploads to end or have failed. They count for no limit.
    pub(super) idle: BTreeSet<Moving>,
}

/// The moves that can begin now.
#[derive(Debug, Default)]
pub(super) struct MovePlan {
    /// No two of them concern the same partition.
    pub(super) commands: Vec<Command>,
    /// The disks that have no room for a slot that they should get.
    pub(super) full: BTreeSet<DiskId>,
    /// Why the slots of a pool have to stay.
    pub(super) error: Option<PlacementError>,
}

/// The moves in progress and those of a plan, as far as they limit further ones.
#[derive(Debug, Default)]
struct Traffic {
    urgent: usize,
    others: usize,
    /// The sizes of the slots that move to each disk.
    incoming: BTreeMap<DiskId, Vec<u64>>,
}

impl Traffic {
    fn add(&mut self, is_urgent: bool, to: DiskId, size: Option<u64>) {
        if is_urgent {
            self.urgent += 1;
        } else {
            self.others += 1;
        }
        self.incoming.entry(to).or_default().extend(size);
    }

    fn admits(&self, is_urgent: bool, to: DiskId, size: Option<u64>) -> bool {
        if is_urgent {
            return self.urgent < limits::MOVES_URGENT_MAX;
        }
        let Some(size) = size else {
            return self.urgent + self.others < limits::MOVES_MAX;
        };
        let incoming = self.incoming.get(&to).map_or(&[][..], Vec::as_slice);
        incoming.len() < SLOTS_PER_DISK || incoming.iter().sum::<u64>() + size <= BYTES_PER_DISK
    }
}

/// Begins moves, up to the number that may be in progress at the same time if nothing is known about their sizes.
///
/// # Errors
/// Too few failure domains accept data, so the shards have to stay where they are.
pub fn begin(cluster: &ClusterAnswer, seats: &Seats) -> Result<Vec<Command>, PlacementError> {
    let plan = plan(cluster, seats, StoreFill::default());
    plan.error.map_or(Ok(plan.commands), Err)
}

/// Begins the moves away from lost and absent disks, and as many others as their next disks can take.
pub(super) fn plan(cluster: &ClusterAnswer, seats: &Seats, mut fill: StoreFill) -> MovePlan {
    let NeededMoves {
        moves: mut planned,
        error,
    } = needed_with(cluster, seats, |slot| {
        if can_redirect(seats, slot) {
            Slot::at(slot.current)
        } else {
            slot
        }
    });
    // A disk that is too full for recoded shards has to pass old ones on first.
    let is_tight = |disk: &DiskId| {
        fill.free
            .get(disk)
            .is_some_and(|free| *free < 2 * recoding_room::reserve(cluster, *disk))
    };
    planned.retain(|step| !is_wasted(seats, step) || is_tight(&step.from));
    planned.retain(|step| seats.reachable.contains(&step.to));
    planned.sort_by_key(|step| (Reverse(seats.danger(step.partition, step.slot)), *step));
    let size_of = |partition, slot| Some(fill.sizes.as_ref()?.of(partition, slot));
    let mut traffic = Traffic::default();
    let is_copying = |one: &&Moving| seats.reachable.contains(&one.next);
    for one in under_way(cluster, seats)
        .difference(&fill.idle)
        .filter(is_copying)
    {
        let is_urgent = seats.is_urgent(one.partition, one.slot);
        traffic.add(is_urgent, one.next, size_of(one.partition, one.slot));
    }
    let may_balance = may_balance(cluster);
    let members = placement::members(cluster);
    let mut rows = BTreeSet::new();
    let mut plan = MovePlan {
        error,
        ..MovePlan::default()
    };
    for step in planned {
        let is_urgent = seats.is_urgent(step.partition, step.slot);
        let size = size_of(step.partition, step.slot);
        let is_timely = !cluster.movement_paused
            && (step.reason != MoveReason::Balance
                || may_balance && is_online(seats, step.partition));
        let is_admitted =
            traffic.admits(is_urgent, step.to, size) || unblocks_writes(&members, seats, &step);
        if rows.contains(&step.partition) || !is_admitted || !(is_urgent || is_timely) {
            continue;
        }
        if let Some((free, size)) = fill.free.get_mut(&step.to).zip(size) {
            if *free < size {
                plan.full.insert(step.to);
                if !is_urgent {
                    continue;
                }
            }
            *free = free.saturating_sub(size);
        }
        rows.insert(step.partition);
        traffic.add(is_urgent, step.to, size);
        plan.commands.extend(first_step(cluster, seats, &step));
    }
    plan
}

/// Whether a move takes a slot off a lost disk, in a partition that has too few other disks for an upload of some storage
/// class. Such a move must not wait for the end of others, which takes minutes even if there is nothing to copy.
fn unblocks_writes(members: &BTreeMap<DiskId, &Disk>, seats: &Seats, step: &Move) -> bool {
    let is_blocked = || {
        let pool = seats.pools.get(pool_of(step.partition))?;
        let rule = pool.rule.as_ref()?;
        let shards = seats.table.row(step.partition)?.slots.iter().map(|slot| {
            let disk = slot.write_disk();
            // A lost machine does not count as offline, because uploads should survive the loss of another machine again.
            let state = if seats.lost.contains(&disk) {
                ShardState::Missing
            } else {
                ShardState::Stored
            };
            (
                members
                    .get(&disk)
                    .map(|member| FailureDomain::of(member, &rule.domain)),
                state,
            )
        });
        let uses = pool.uses.iter().filter(|one| !one.is_given_up);
        let mut codings = uses.filter_map(|one| Some(pool.coding_of(one)?.coding));
        Some(codings.any(|coding| {
            cairn_placement::writable(coding, rule.most_shards(), shards.clone()) == Writable::No
        }))
    };
    seats.lost.contains(&step.from) && is_blocked() == Some(true)
}

/// After a restore the shards may be anywhere, and nothing that moves gives its room back. A disk without a size might get
/// slots that it would have to give back. A replaced machine counts as two failure domains until its old disks are absent.
fn may_balance(cluster: &ClusterAnswer) -> bool {
    let candidates = placement::candidates(cluster);
    let weighted: BTreeSet<u64> = candidates
        .iter()
        .filter(|disk| disk.weight > 0)
        .map(|disk| disk.node.0)
        .collect();
    let mut machines = cluster
        .nodes
        .iter()
        .filter(|row| weighted.contains(&row.node) && !row.address.is_empty());
    let mut addresses = BTreeSet::new();
    cluster.frozen_since == 0
        && placement::is_weighed(cluster)
        && machines.all(|row| addresses.insert(&row.address))
}

/// Whether all disks of a partition work. Otherwise its data depends on where the remaining shards are, so they must stay.
fn is_online(seats: &Seats, partition: u32) -> bool {
    let works = |disk: DiskId| seats.reachable.contains(&disk) && !seats.is_gone(disk);
    seats
        .table
        .row(partition)
        .is_some_and(|row| row.disks().all(works))
}

fn can_redirect(seats: &Seats, slot: Slot) -> bool {
    slot.read_disks().all(|disk| seats.absent.contains(&disk))
}

/// Begins a move, or ends the releases that keep the partition off its next disk.
fn first_step(cluster: &ClusterAnswer, seats: &Seats, step: &Move) -> Option<Command> {
    let to = Bytes::copy_from_slice(&step.to.0);
    let releases = super::garbage::releases_of(cluster, step.partition).iter();
    let releases: Vec<_> = releases.filter(|one| one.disk == to).cloned().collect();
    if !releases.is_empty() {
        return Some(Command::EndReleases(EndReleases { releases }));
    }
    Some(Command::BeginMove(BeginMove {
        partition: step.partition,
        slot: u32::from(step.slot),
        epoch: seats.table.row(step.partition)?.epoch,
        from: Bytes::copy_from_slice(&step.from.0),
        to,
    }))
}

/// The moves that the tables need.
#[derive(Debug, Default)]
struct NeededMoves {
    moves: Vec<Move>,
    /// Why the slots of a pool have to stay. Those of the others move.
    error: Option<PlacementError>,
}

fn needed(cluster: &ClusterAnswer, tables: &PoolTables) -> NeededMoves {
    let mut needed = NeededMoves::default();
    for pool in cluster
        .pool_set()
        .all()
        .iter()
        .filter(|pool| !pool.is_closed)
    {
        let rule = pool.rule.clone().unwrap_or_default();
        let Some((spread, table)) = placement::spread(&rule).zip(tables.pool(pool.id())) else {
            continue;
        };
        let view = placement::candidates_for(cluster, &rule);
        match plan_moves(&view, spread, table, placement::seed(&cluster.cluster)) {
            Ok(moves) => needed.moves.extend(moves.into_iter().map(|step| Move {
                partition: partition_number(pool.id(), step.partition),
                ..step
            })),
            // The recoding takes its data elsewhere.
            Err(_) if pool.is_given_up() => {}
            Err(error) => needed.error = Some(error),
        }
    }
    needed
}

/// Whether a move only balances data that is about to be recoded.
fn is_wasted(seats: &Seats, step: &Move) -> bool {
    let pool = seats.pools.get(pool_of(step.partition));
    step.reason == MoveReason::Balance && pool.is_some_and(Pool::is_given_up)
}

/// The moves that the tables would need if each slot were changed in this way.
fn needed_with(
    cluster: &ClusterAnswer,
    seats: &Seats,
    change: impl Fn(Slot) -> Slot,
) -> NeededMoves {
    let changed = |row: &PartitionRow| PartitionRow {
        epoch: row.epoch,
        slots: row.slots.iter().copied().map(&change).collect(),
    };
    let rows = seats
        .table
        .rows()
        .map(|(number, row)| (number, changed(row)));
    PoolTables::new(seats.table.bits(), rows.collect())
        .map(|tables| needed(cluster, &tables))
        .unwrap_or_default()
}

/// The moves that will be needed when those in progress have ended.
pub(super) fn remaining(cluster: &ClusterAnswer, seats: &Seats) -> Vec<Move> {
    let mut moves = needed_with(cluster, seats, |slot| Slot::at(slot.write_disk())).moves;
    moves.retain(|step| !is_wasted(seats, step));
    moves
}

/// Whether the shards of moving slots are copied now. An operator can pause this, but not while slots move away from
/// lost or absent disks.
#[must_use]
pub fn may_copy(cluster: &ClusterAnswer, moving: &BTreeSet<Moving>, seats: &Seats) -> bool {
    let is_urgent = |one: &Moving| seats.is_urgent(one.partition, one.slot);
    !cluster.movement_paused || moving.iter().any(is_urgent)
}

/// Removes the lost disks that no partition names any more.
#[must_use]
pub fn removable(cluster: &ClusterAnswer, seats: &Seats) -> Vec<Command> {
    let named = seats.named_disks();
    let lost = cluster.leaving.iter().filter(|one| one.lost);
    lost.filter(|one| placement::disk_id(&one.disk).is_some_and(|disk| !named.contains(&disk)))
        .map(|one| {
            Command::RemoveDisk(RemoveDisk {
                disk: one.disk.clone(),
            })
        })
        .collect()
}

#[cfg(test)]
mod histories;
#[cfg(test)]
pub(super) mod tests;
