//! Plans the first table of a cluster, and the moves that follow from a changed view.

use std::collections::BTreeSet;

use cairn_model::{DiskId, DomainLevel, limits};

use crate::planned_table::{PlannedRow, PlannedSlot, PlannedTable};
use crate::table::{PartitionRow, PartitionTable, Slot};
use crate::topology::{Candidate, Place, ShardSpread, Topology};

/// The reasons why a plan is impossible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlacementError {
    /// The operator must add disks in more failure domains or choose a smaller coding.
    #[error(
        "the erasure-coding scheme needs {need} {level}s, but the store has {have}, not counting {leaving} that are \
         drained or lost"
    )]
    TooFewDomains {
        /// The level at which the shards are separated.
        level: DomainLevel,
        /// Number of domains needed, which is the number of slots in a row.
        need: usize,
        /// Number of domains with a weight above 0.
        have: usize,
        /// Number of domains with weight 0.
        leaving: usize,
    },
    /// The same for a pool with several shards in a domain.
    #[error(
        "the erasure-coding scheme needs {need} disks that take data, at most {per_domain} in one {level}, and \
         there are {have} such disks"
    )]
    TooFewDisks {
        /// The level at which the shards are separated.
        level: DomainLevel,
        /// The most shards in one domain.
        per_domain: usize,
        /// The number of slots in a row.
        need: usize,
        /// The number of slots that the disks can hold.
        have: usize,
    },
    /// The view has the same disk twice.
    #[error("disk {0} is in the view twice")]
    Repeated(DiskId),
    /// The number of rows or of slots is out of bounds.
    #[error("a table cannot have 2^{bits} rows of {slots} slots")]
    Shape {
        /// The binary logarithm of the number of partitions.
        bits: u32,
        /// Number of slots in a row.
        slots: usize,
    },
}

/// The reason for a move. Moves are planned in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MoveReason {
    /// The disk is not in the view or has weight 0.
    Leaving,
    /// Too many slots of the row are in the same failure domain.
    Separation,
    /// The disk holds more than its share.
    Balance,
}

/// A planned move of one slot. [`PartitionTable::begin`] starts it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Move {
    /// The reason for the move.
    pub reason: MoveReason,
    /// The partition.
    pub partition: u32,
    /// The slot, which is the shard index.
    pub slot: u8,
    /// The disk that has the slot.
    pub from: DiskId,
    /// The disk that gets the slot.
    pub to: DiskId,
}

/// The table of a new pool. It has `2^bits` rows of `slots` disks that keep `spread`, and each
/// disk gets its share by weight.
///
/// # Errors
/// `TooFewDomains` and `Repeated`. `Shape` if the bits or the slots are out of bounds.
pub fn first_table(
    view: &[Candidate],
    spread: impl Into<ShardSpread>,
    bits: u32,
    slots: usize,
    seed: u64,
) -> Result<PartitionTable, PlacementError> {
    let shape = PlacementError::Shape { bits, slots };
    let bits_fit = (1..=limits::PARTITION_BITS_MAX).contains(&bits);
    if !bits_fit || slots == 0 || slots > limits::SHARDS_MAX as usize {
        return Err(shape);
    }
    let topology = Topology::new(view, spread.into(), slots)?;
    let empty = PlannedRow {
        slots: vec![PlannedSlot::Empty; slots],
        left: Vec::new(),
    };
    let mut planned = PlannedTable::new(&topology, vec![empty; 1 << bits], seed);
    planned.fill();
    planned.balance_until_stable();
    let rows = planned.into_rows();
    let rows = rows.iter().map(|row| PartitionRow {
        epoch: 1,
        slots: in_turns(&topology, row),
    });
    PartitionTable::new(1, bits, rows.collect()).map_err(|_| shape)
}

/// Orders the slots of a new row so that the domains take turns. The copies of a small chunk use the first slots only.
fn in_turns(topology: &Topology, row: &PlannedRow) -> Vec<Slot> {
    let disks = row
        .slots
        .iter()
        .filter_map(|slot| planned_disk(topology, *slot));
    let mut domains = Vec::new();
    let mut turns = Vec::new();
    for disk in disks {
        let domain = topology
            .place(disk)
            .and_then(|place| topology.domain(place));
        let turn = domains.iter().filter(|other| **other == domain).count();
        domains.push(domain);
        turns.push((turn, disk));
    }
    turns.sort_by_key(|(turn, _)| *turn);
    turns.into_iter().map(|(_, disk)| Slot::at(disk)).collect()
}

/// The moves that adapt a table to a changed view. They empty the disks that leave, restore the
/// spread in each row, and bring all disks within a few percent of their share. Nothing
/// else moves.
///
/// The view is the membership and does not depend on which disks are up. A disk that is only down
/// must stay in the view with its weight, or the plan moves all of its data away.
///
/// The moves can begin in any order and any number at a time. At no point does a row have too many write
/// disks in one domain. In a row with a move in progress, only slots on leaving disks move. Other
/// changes wait for the next plan, so the caller plans again after the cut-overs until no move
/// results.
///
/// # Errors
/// `TooFewDomains` and `Repeated`.
pub fn plan_moves(
    view: &[Candidate],
    spread: impl Into<ShardSpread>,
    table: &PartitionTable,
    seed: u64,
) -> Result<Vec<Move>, PlacementError> {
    let topology = Topology::new(view, spread.into(), table.slots())?;
    let opened = (table.rows().iter())
        .map(|row| open_row(&topology, row))
        .collect();
    let mut planned = PlannedTable::new(&topology, opened, seed);
    planned.fill();
    planned.balance_until_stable();
    let planned = planned.into_rows();
    let mut moves: Vec<Move> = (0_u32..)
        .zip(table.rows().iter().zip(&planned))
        .flat_map(|(partition, (row, planned))| row_moves(&topology, partition, row, planned))
        .collect();
    moves.sort_unstable();
    Ok(moves)
}

/// A row of the table in which the slots that must move are empty.
fn open_row(topology: &Topology, row: &PartitionRow) -> PlannedRow {
    let mut opened = PlannedRow::default();
    let mut domains = Vec::new();
    for slot in row.slots.iter().filter(|slot| slot.next.is_some()) {
        let target = topology.place(slot.write_disk());
        domains.extend(target.and_then(|place| topology.domain(place)));
        opened.left.extend(topology.place(slot.current));
    }
    for slot in &row.slots {
        let place = topology.place(slot.write_disk());
        let usable = place.filter(|place| topology.takes(*place));
        let domain = usable.and_then(|place| topology.domain(place));
        let beside = domains
            .iter()
            .filter(|other| Some(**other) == domain)
            .count();
        let planned = match usable {
            _ if slot.next.is_some() => PlannedSlot::Pinned(place),
            Some(place) if beside < topology.per_domain() => {
                domains.extend(domain);
                PlannedSlot::Held(place)
            }
            _ => PlannedSlot::Empty,
        };
        opened.slots.push(planned);
    }
    opened
}

fn planned_disk(topology: &Topology, slot: PlannedSlot) -> Option<DiskId> {
    match slot {
        PlannedSlot::Held(place) => topology.disk(place),
        PlannedSlot::Empty | PlannedSlot::Pinned(_) => None,
    }
}

/// The moves of one row.
///
/// A chain can have passed a disk from slot to slot, so only the difference between the old and the
/// new disks of the row counts. Disks that stay keep their slots. A new disk takes the slot of a
/// disk in its own domain if there is one. Each single move then keeps the spread of the row.
fn row_moves(
    topology: &Topology,
    partition: u32,
    row: &PartitionRow,
    planned: &PlannedRow,
) -> Vec<Move> {
    let domain = |disk: DiskId| {
        topology
            .place(disk)
            .and_then(|place| topology.domain(place))
    };
    let now: BTreeSet<DiskId> = planned
        .slots
        .iter()
        .filter_map(|s| planned_disk(topology, *s))
        .collect();
    let at_rest = || {
        (0_u8..)
            .zip(&row.slots)
            .filter(|(_, slot)| slot.next.is_none())
    };
    let mut coming = now.clone();
    for (_, slot) in at_rest() {
        coming.remove(&slot.current);
    }
    let going: Vec<(u8, DiskId)> = at_rest()
        .filter(|(_, slot)| !now.contains(&slot.current))
        .map(|(number, slot)| (number, slot.current))
        .collect();
    let in_place = |(_, from): &(u8, DiskId), coming: &BTreeSet<DiskId>| {
        coming
            .iter()
            .copied()
            .find(|to| domain(*from).is_some() && domain(*to) == domain(*from))
    };
    let mut moves = Vec::new();
    let mut others = Vec::new();
    for slot in going {
        match in_place(&slot, &coming) {
            Some(to) => {
                coming.remove(&to);
                moves.push((slot, to));
            }
            None => others.push(slot),
        }
    }
    // Slots that must move come before those that move for balance, because there can be fewer new
    // disks than slots if one stayed empty.
    others.sort_by_key(|(_, from)| reason(topology, row, *from));
    moves.extend(others.into_iter().zip(coming));
    (moves.into_iter())
        .map(|((slot, from), to)| Move {
            reason: reason(topology, row, from),
            partition,
            slot,
            from,
            to,
        })
        .collect()
}

/// The reason why a row gives up a disk.
fn reason(topology: &Topology, row: &PartitionRow, from: DiskId) -> MoveReason {
    let domain = |place: Place| topology.domain(place);
    let place = topology.place(from).filter(|place| topology.takes(*place));
    let Some(from_domain) = place.and_then(domain) else {
        return MoveReason::Leaving;
    };
    let shared = (row.slots.iter().map(|slot| slot.write_disk()))
        .filter(|disk| topology.place(*disk).and_then(domain) == Some(from_domain))
        .count();
    if shared > topology.per_domain() {
        MoveReason::Separation
    } else {
        MoveReason::Balance
    }
}

#[cfg(test)]
mod tests;
