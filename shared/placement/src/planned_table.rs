//! The partition table during planning: rows with empty slots, and the search that fills them.
//!
//! This is a flow problem. An empty slot takes a disk with less than its share, if the separation
//! of the row allows it. Otherwise another row gives up its slot on a suitable disk and takes a
//! different one, and so on along a chain:
//!
//! ```text
//!   row 7: _ ◄─ disk B          B has its full share, so row 3 takes D,
//!   row 3: B ◄─ disk D          which has less than its share, and gives up B
//! ```
//!
//! A slot that this plan has filled can change its disk for free. A slot with data costs a move.
//! The search takes the cheapest chain.

use std::collections::BTreeSet;

use crate::chain::{Goal, Link, Search};
use crate::shares::{Share, shares};
use crate::topology::{Place, Topology};

/// Rounds of balancing in one plan.
const ROUNDS_MAX: usize = 8;

/// One slot of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PlannedSlot {
    /// The slot needs a disk.
    Empty,
    /// The slot is on a disk of the view.
    Held(Place),
    /// The slot is moving and must not change. The disk that it moves to can be missing from the
    /// view.
    Pinned(Option<Place>),
}

impl PlannedSlot {
    fn place(self) -> Option<Place> {
        match self {
            Self::Empty => None,
            Self::Held(place) => Some(place),
            Self::Pinned(place) => place,
        }
    }
}

/// One row.
#[derive(Clone, Debug, Default)]
pub(crate) struct PlannedRow {
    pub(crate) slots: Vec<PlannedSlot>,
    /// The disks that slots of this row are moving away from.
    pub(crate) left: Vec<Place>,
}

impl PlannedRow {
    /// Whether a move is in progress in the row. Then only its empty slots are filled.
    fn is_frozen(&self) -> bool {
        self.slots
            .iter()
            .any(|slot| matches!(slot, PlannedSlot::Pinned(_)))
    }
}

/// The rows, and the number of slots on each disk.
#[derive(Debug)]
pub(crate) struct PlannedTable<'a> {
    topology: &'a Topology,
    rows: Vec<PlannedRow>,
    held: Vec<u64>,
    /// For each disk the rows with data on it that can move to another disk.
    stored: Vec<BTreeSet<usize>>,
    /// For each disk the rows that this plan has assigned to it.
    fresh: Vec<BTreeSet<usize>>,
    shares: Vec<Share>,
    random: Random,
}

impl<'a> PlannedTable<'a> {
    pub(crate) fn new(topology: &'a Topology, rows: Vec<PlannedRow>, seed: u64) -> Self {
        let disks = topology.members().len();
        let mut table = Self {
            topology,
            held: vec![0; disks],
            stored: vec![BTreeSet::new(); disks],
            fresh: vec![BTreeSet::new(); disks],
            shares: Vec::new(),
            random: Random(seed),
            rows: Vec::new(),
        };
        for (number, row) in rows.iter().enumerate() {
            for place in row.slots.iter().filter_map(|slot| slot.place()) {
                count(&mut table.held, place, 1);
                if let Some(stored) = table.stored.get_mut(place).filter(|_| !row.is_frozen()) {
                    stored.insert(number);
                }
            }
        }
        table.rows = rows;
        table.shares = table.divide();
        table
    }

    /// Computes the shares of the disks from what they hold.
    fn divide(&self) -> Vec<Share> {
        let rows = u64::try_from(self.rows.len()).unwrap_or(0);
        let slots = self.rows.first().map_or(0, |row| row.slots.len());
        let slots = u64::try_from(slots).unwrap_or(0);
        shares(self.topology, rows, slots, &self.held)
    }

    /// The planned rows.
    pub(crate) fn into_rows(self) -> Vec<PlannedRow> {
        self.rows
    }

    /// Fills each empty slot that can be filled. A slot can stay empty in a row with a move in
    /// progress, because both disks of the move exclude others. A later plan fills it.
    pub(crate) fn fill(&mut self) {
        let empty: Vec<(usize, usize)> = (self.rows.iter().enumerate())
            .flat_map(|(number, row)| {
                let empty = row
                    .slots
                    .iter()
                    .enumerate()
                    .filter(|(_, slot)| **slot == PlannedSlot::Empty);
                empty
                    .map(move |(slot, _)| (number, slot))
                    .collect::<Vec<_>>()
            })
            .collect();
        for (row, slot) in empty {
            if let Some(place) = self.choose_disk(row) {
                self.assign(row, slot, place);
            }
        }
    }

    /// Balances until another plan for the result would change nothing. Several rounds can be
    /// needed, because filled and moved slots can change the target of a domain within its band.
    pub(crate) fn balance_until_stable(&mut self) {
        for _ in 0..ROUNDS_MAX {
            self.balance();
            let next = self.divide();
            if next == self.shares {
                return;
            }
            self.shares = next;
        }
    }

    /// Moves slots away from disks above their band, then to disks below theirs.
    fn balance(&mut self) {
        for disk in 0..self.held.len() {
            let goal = Goal {
                sink: None,
                row_to_fill: None,
                limit: usize::MAX,
            };
            let is_far = self.held(disk) > self.share(disk).high;
            while is_far && self.is_over(disk) && self.shift(&[disk], goal).is_some() {}
        }
        for disk in 0..self.held.len() {
            let goal = Goal {
                sink: Some(disk),
                row_to_fill: None,
                limit: usize::MAX,
            };
            let is_far = self.held(disk) < self.share(disk).low;
            while is_far && self.is_short(disk) {
                let over: Vec<Place> = (0..self.held.len()).filter(|d| self.is_over(*d)).collect();
                if self.shift(&over, goal).is_none() {
                    break;
                }
            }
        }
    }

    /// Chooses the disk for an empty slot of `row`, without additional moves if possible.
    fn choose_disk(&mut self, row: usize) -> Option<Place> {
        let candidates = self.candidates(row, true);
        let short = self.weigh(&candidates, |share| share.target);
        if let Some(place) = self.random.draw(&short) {
            return Some(place);
        }
        let goal = |limit| Goal {
            sink: None,
            row_to_fill: Some(row),
            limit,
        };
        if let Some(start) = self.shift(&candidates, goal(0)) {
            return Some(start);
        }
        let within = self.weigh(&candidates, |share| share.high);
        if let Some(place) = self.random.draw(&within) {
            return Some(place);
        }
        if let Some(start) = self.shift(&candidates, goal(usize::MAX)) {
            return Some(start);
        }
        let candidates = if candidates.is_empty() {
            self.candidates(row, false)
        } else {
            candidates
        };
        let load = |place: &Place| (self.held(*place) << 32) / self.share(*place).target.max(1);
        candidates.into_iter().min_by_key(load)
    }

    fn weigh(&self, candidates: &[Place], up_to: impl Fn(Share) -> u64) -> Vec<(Place, u64)> {
        candidates
            .iter()
            .map(|place| {
                (
                    *place,
                    up_to(self.share(*place)).saturating_sub(self.held(*place)),
                )
            })
            .filter(|(_, short)| *short > 0)
            .collect()
    }

    /// The disks that an empty slot of `row` can take. With `apart` the disks that slots of the row are
    /// just leaving count too.
    fn candidates(&self, row: usize, apart: bool) -> Vec<Place> {
        let Some(row) = self.rows.get(row) else {
            return Vec::new();
        };
        (0..self.held.len())
            .filter(|place| self.topology.takes(*place) && !row.left.contains(place))
            .filter(|place| !self.clashes(row, *place, None))
            .filter(|place| {
                let held = row.slots.iter().filter_map(|slot| slot.place());
                !apart || !self.is_crowded(held.chain(row.left.iter().copied()), *place)
            })
            .collect()
    }

    /// Whether the other slots of the row leave no room for one on `place`. The slot on `giving` does
    /// not count.
    fn clashes(&self, row: &PlannedRow, place: Place, giving: Option<Place>) -> bool {
        let held = row.slots.iter().filter_map(|slot| slot.place());
        self.is_crowded(held.filter(|other| Some(*other) != giving), place)
    }

    /// Whether `place` is among `others`, or its domain has as many of them as it may.
    fn is_crowded(&self, others: impl Iterator<Item = Place>, place: Place) -> bool {
        let beside = others.filter(|other| self.same_domain(*other, place));
        (1..)
            .zip(beside)
            .any(|(count, other)| other == place || count >= self.topology.per_domain())
    }

    fn same_domain(&self, a: Place, b: Place) -> bool {
        self.topology.domain(a) == self.topology.domain(b)
    }

    /// Moves one slot away from one of the disks `from`, along the cheapest chain to the goal.
    /// Returns the disk that now has one slot less.
    fn shift(&mut self, from: &[Place], goal: Goal) -> Option<Place> {
        let chain = self.chain(from, goal)?;
        for link in &chain {
            let held = PlannedSlot::Held(link.from);
            let slots = self.rows.get(link.row).map(|row| row.slots.iter());
            if let Some(slot) = slots.and_then(|mut slots| slots.position(|slot| *slot == held)) {
                self.assign(link.row, slot, link.to);
            }
        }
        chain.first().map(|link| link.from)
    }

    fn chain(&mut self, starts: &[Place], goal: Goal) -> Option<Vec<Link>> {
        let mut search = Search::new(self.held.len(), starts);
        while let Some((from, cost)) = search.next() {
            if search.has_found(cost) {
                break;
            }
            if let Some(rows) = self.fresh.get(from) {
                self.expand(&mut search, goal, (from, cost), rows.iter());
            }
            let first = self.random.below(self.rows.len() as u64);
            let first = usize::try_from(first).unwrap_or(0);
            if let Some(rows) = self.stored.get(from).filter(|_| cost < goal.limit) {
                let rows = rows.range(first..).chain(rows.range(..first));
                self.expand(&mut search, goal, (from, cost + 1), rows);
            }
        }
        search.best()
    }

    /// Searches these rows for swaps that replace `from`, at the given cost.
    fn expand<'r>(
        &self,
        search: &mut Search,
        goal: Goal,
        (from, cost): (Place, usize),
        rows: impl Iterator<Item = &'r usize>,
    ) {
        let used = search.path(from);
        for row in rows.copied() {
            if search.has_found(cost) || search.is_complete(cost) {
                return;
            }
            if goal.row_to_fill == Some(row) || used.iter().any(|link| link.row == row) {
                continue;
            }
            for to in self.swaps(row, from, |place| search.improves(place, cost)) {
                search.reach(Link { row, from, to }, cost);
                if goal
                    .sink
                    .map_or_else(|| self.is_short(to), |sink| sink == to)
                {
                    search.found(to, cost);
                }
            }
        }
    }

    /// The disks that `row` could use instead of `from`. Those that are furthest below their share
    /// come first.
    fn swaps(&self, row: usize, from: Place, wanted: impl Fn(Place) -> bool) -> Vec<Place> {
        let Some(row) = self.rows.get(row) else {
            return Vec::new();
        };
        let mut candidates: Vec<Place> = (0..self.held.len())
            .filter(|place| wanted(*place) && self.topology.takes(*place))
            .filter(|place| !self.clashes(row, *place, Some(from)))
            .collect();
        candidates.sort_by_key(|place| {
            std::cmp::Reverse(self.share(*place).target.saturating_sub(self.held(*place)))
        });
        candidates
    }

    fn assign(&mut self, number: usize, slot: usize, place: Place) {
        let Some(row) = self.rows.get_mut(number) else {
            return;
        };
        let frozen = row.is_frozen();
        let Some(entry) = row.slots.get_mut(slot) else {
            return;
        };
        let before = std::mem::replace(entry, PlannedSlot::Held(place)).place();
        if let Some(before) = before {
            count(&mut self.held, before, -1);
            for sets in [&mut self.stored, &mut self.fresh] {
                if let Some(rows) = sets.get_mut(before) {
                    rows.remove(&number);
                }
            }
        }
        count(&mut self.held, place, 1);
        if let Some(fresh) = self.fresh.get_mut(place).filter(|_| !frozen) {
            fresh.insert(number);
        }
    }

    fn is_short(&self, place: Place) -> bool {
        self.held(place) < self.share(place).target
    }

    fn is_over(&self, place: Place) -> bool {
        self.held(place) > self.share(place).target
    }

    fn held(&self, place: Place) -> u64 {
        self.held.get(place).copied().unwrap_or(0)
    }

    fn share(&self, place: Place) -> Share {
        self.shares.get(place).copied().unwrap_or_default()
    }
}

fn count(held: &mut [u64], place: Place, change: i64) {
    if let Some(held) = held.get_mut(place) {
        *held = held.saturating_add_signed(change);
    }
}

/// Splitmix64, which gives the same numbers on all machines.
#[derive(Debug)]
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// A number below `bound`, or 0 if `bound` is 0.
    fn below(&mut self, bound: u64) -> u64 {
        let wide = u128::from(self.next()) * u128::from(bound);
        u64::try_from(wide >> 64).unwrap_or(0)
    }

    /// Draws one of the disks with a probability proportional to its weight.
    fn draw(&mut self, weighted: &[(Place, u64)]) -> Option<Place> {
        let sum = weighted.iter().map(|(_, weight)| weight).sum();
        let mut at = self.below(sum);
        for (place, weight) in weighted {
            if at < *weight {
                return Some(*place);
            }
            at -= weight;
        }
        None
    }
}
