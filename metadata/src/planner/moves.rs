//! Decides which moves of partition slots to begin, to abandon and to end. This module does no I/O.
//!
//! A move takes a slot from its current disk to its next one. Both disks get new shards during the move, and
//! repair copies the old ones in passes over the chunk rows. One pass serves all moving slots.
//!
//! ```text
//!   plan_moves ── from lost disks first, of those the most endangered partitions ──> BeginMove
//!   a move to a disk that is lost ────────────────────────────────────────────────> AbandonMove
//!   pass 1, at once: rebuild every shard of the moving slots on `next`
//!   pass 2, after all sessions that began before the move have ended: check all of them again
//!                    none failed ──> ready ──> CutOver, repeated until it is accepted
//!   a lost disk that no partition names ──> RemoveDisk (an operator removes an emptied disk)
//! ```
//!
//! The second pass is needed because a session that began before the move may not know `next`, and commit
//! chunks without a shard there.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cairn_model::planted::{Bug, planted};
use cairn_model::{DiskId, limits};
use cairn_placement::{Move, MoveReason, PlacementError, plan_moves};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{
    AbandonMove, BeginMove, ClusterAnswer, CutOver, RemoveDisk, SessionsAnswer,
};

use super::orders::Seats;
use super::placement;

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
    let moving = cluster.moves.iter().filter_map(|found| {
        let slot = u8::try_from(found.slot).ok()?;
        let row = seats.table.row(found.partition)?;
        let next = row.slots.get(usize::from(slot))?.next?;
        Some(Moving {
            partition: found.partition,
            slot,
            next,
            gate: found.session,
        })
    });
    moving.collect()
}

/// Abandons the moves to lost disks.
#[must_use]
pub fn abandon(moving: &BTreeSet<Moving>, seats: &Seats) -> Vec<Command> {
    let hopeless = moving.iter().filter(|one| seats.lost.contains(&one.next));
    // Each change needs the current epoch of the partition, so a second slot of it waits for the next step.
    let mut rows = BTreeSet::new();
    hopeless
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

/// Begins moves, up to the number that may be in progress at the same time.
///
/// # Errors
/// Too few failure domains accept data, so the shards have to stay where they are.
pub fn begin(cluster: &ClusterAnswer, seats: &Seats) -> Result<Vec<Command>, PlacementError> {
    let Some((_, level)) = placement::class(cluster) else {
        return Ok(Vec::new());
    };
    let view = placement::candidates(cluster);
    let seed = placement::seed(&cluster.cluster);
    let mut planned = plan_moves(&view, level, &seats.table, seed)?;
    let urgent = |step: &Move| seats.lost.contains(&step.from);
    let mut lost_slots: BTreeMap<u32, usize> = BTreeMap::new();
    for step in planned.iter().filter(|step| urgent(step)) {
        *lost_slots.entry(step.partition).or_default() += 1;
    }
    let endangered = |step: &Move| lost_slots.get(&step.partition).copied().unwrap_or(0);
    planned.sort_by_key(|step| (!urgent(step), std::cmp::Reverse(endangered(step)), *step));
    let mut under_way = cluster.moves.len();
    let mut rows = BTreeSet::new();
    let mut commands = Vec::new();
    if cluster.movement_paused {
        planned.retain(urgent);
    }
    for step in planned {
        let most = match step.reason {
            MoveReason::Leaving if urgent(&step) => limits::MOVES_URGENT_MAX,
            _ => limits::MOVES_MAX,
        };
        let (Some(row), true) = (seats.table.row(step.partition), under_way < most) else {
            continue;
        };
        if !rows.insert(step.partition) {
            continue;
        }
        under_way += 1;
        commands.push(Command::BeginMove(BeginMove {
            partition: step.partition,
            slot: u32::from(step.slot),
            epoch: row.epoch,
            from: Bytes::copy_from_slice(&step.from.0),
            to: Bytes::copy_from_slice(&step.to.0),
        }));
    }
    Ok(commands)
}

/// Whether the shards of moving slots are copied now. An operator can pause this, but not while slots move away from
/// lost disks.
#[must_use]
pub fn may_copy(cluster: &ClusterAnswer, moving: &BTreeSet<Moving>, seats: &Seats) -> bool {
    let is_urgent = |one: &Moving| {
        let row = seats.table.row(one.partition);
        let slot = row.and_then(|row| row.slots.get(usize::from(one.slot)));
        slot.is_some_and(|slot| seats.lost.contains(&slot.current))
    };
    !cluster.movement_paused || moving.iter().any(is_urgent)
}

/// Removes the lost disks that no partition names any more.
#[must_use]
pub fn removable(cluster: &ClusterAnswer, seats: &Seats) -> Vec<Command> {
    let named: BTreeSet<DiskId> = seats
        .table
        .rows()
        .iter()
        .flat_map(|row| row.disks())
        .collect();
    let lost = cluster.leaving.iter().filter(|one| one.lost);
    lost.filter(|one| placement::disk_id(&one.disk).is_some_and(|disk| !named.contains(&disk)))
        .map(|one| {
            Command::RemoveDisk(RemoveDisk {
                disk: one.disk.clone(),
            })
        })
        .collect()
}

/// What this leader has verified of the moves in its term.
#[derive(Debug, Default)]
pub struct Progress {
    /// Slots that some pass has completely rebuilt on `next`.
    made: BTreeSet<Moving>,
    /// Slots that were complete on `next` in a pass that began after the gate. They can be cut over.
    ready: BTreeSet<Moving>,
}

/// One pass over the chunk rows.
#[derive(Debug)]
pub struct Pass {
    moving: BTreeMap<(u32, u8), Moving>,
    failed: BTreeSet<Moving>,
    /// The oldest session that was open when the pass began.
    oldest: u64,
    /// The key after which the next page begins.
    pub after: Bytes,
}

/// Whether every session has ended that began before the move.
fn is_past_gate(oldest: u64, one: &Moving) -> bool {
    oldest > one.gate || planted(Bug::CutOverWithoutSessions)
}

/// Whether a pass found every shard of a slot good on its next disk.
fn is_verified(pass: &Pass, one: &Moving) -> bool {
    !pass.failed.contains(one) || planted(Bug::CutOverUnverified)
}

impl Progress {
    /// Forgets moves that have ended or changed.
    pub fn keep(&mut self, moving: &BTreeSet<Moving>) {
        self.made.retain(|one| moving.contains(one));
        self.ready.retain(|one| moving.contains(one));
    }

    /// Creates the next pass, if any slot needs one. `sessions` must be read after `moving` and before any chunk
    /// row.
    #[must_use]
    pub fn pass(
        &self,
        moving: &BTreeSet<Moving>,
        sessions: &SessionsAnswer,
        seats: &Seats,
    ) -> Option<Pass> {
        let oldest = sessions.open.iter().copied().min().unwrap_or(u64::MAX);
        let due = moving.iter().filter(|one| {
            let counts = is_past_gate(oldest, one) && !self.ready.contains(one);
            seats.reachable.contains(&one.next) && (counts || !self.made.contains(one))
        });
        let moving: BTreeMap<_, _> = due.map(|one| ((one.partition, one.slot), *one)).collect();
        (!moving.is_empty()).then(|| Pass {
            moving,
            failed: BTreeSet::new(),
            oldest,
            after: Bytes::new(),
        })
    }

    /// Takes over the result of a complete pass. Returns whether every shard was good.
    pub fn finish(&mut self, pass: Pass) -> bool {
        for one in pass.moving.values().filter(|one| is_verified(&pass, one)) {
            self.made.insert(*one);
            if is_past_gate(pass.oldest, one) {
                self.ready.insert(*one);
            }
        }
        pass.failed.is_empty()
    }

    /// Ends the moves that are ready, one slot of a partition at a time.
    #[must_use]
    pub fn cut_overs(&self, seats: &Seats) -> Vec<Command> {
        let mut rows = BTreeSet::new();
        let ready = self.ready.iter().filter(|one| rows.insert(one.partition));
        ready
            .filter_map(|one| {
                Some(Command::CutOver(CutOver {
                    partition: one.partition,
                    slot: u32::from(one.slot),
                    epoch: seats.table.row(one.partition)?.epoch,
                }))
            })
            .collect()
    }
}

impl Pass {
    /// The partitions of the pass.
    #[must_use]
    pub fn partitions(&self) -> Vec<u32> {
        let mut partitions: Vec<u32> = self.moving.keys().map(|(number, _)| *number).collect();
        partitions.dedup();
        partitions
    }

    /// The number of disks that the slots of the pass move to.
    #[must_use]
    pub fn disks(&self) -> usize {
        let disks: BTreeSet<DiskId> = self.moving.values().map(|one| one.next).collect();
        disks.len()
    }

    /// The slots of a partition that belong to the pass and still have the same move as at its beginning.
    #[must_use]
    pub fn slots(&self, partition: u32, moving: &BTreeSet<Moving>) -> Vec<u8> {
        let slots = self.moving.range((partition, 0)..=(partition, u8::MAX));
        slots
            .filter(|(_, one)| moving.contains(one))
            .map(|((_, slot), _)| *slot)
            .collect()
    }

    /// Notes that a chunk row could not be read. It may have a shard in any of the slots.
    pub fn fail_all(&mut self) {
        self.failed.extend(self.moving.values().copied());
    }

    /// Notes that a shard is not good on the next disk of its slot.
    pub fn fail(&mut self, partition: u32, slot: u8) {
        if let Some(one) = self.moving.get(&(partition, slot)) {
            self.failed.insert(*one);
        }
    }
}

#[cfg(test)]
mod tests;
