//! Follows how far the shards of moving slots have been copied. This module does no I/O.
//!
//! A pass reads the chunks of its slots in the order of their incarnations, and has their shards rebuilt on the next
//! disks. Each slot has a position: the shards of all earlier incarnations are there. The position stops at the first
//! shard that fails, and at the oldest session that was open when the pass began, since that one may still commit chunks
//! behind the pass. The next pass continues there, also under another leader.
//!
//! ```text
//!   pass 1, at once ──> made ── the sessions from before the move end ──> pass 2, short ──> ready ──> CutOver
//! ```
//!
//! Without the index by incarnation a pass reads the chunks by name, and every pass begins at the front.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cairn_model::planted::{Bug, planted};
use cairn_model::{DiskId, Incarnation, SessionId};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{ClusterAnswer, CutOver, MoveProgress, SessionsAnswer};

use super::moves::{self, Moving};
use super::orders::Seats;

/// The position before all chunks.
const FRONT: Incarnation = Incarnation {
    group: 0,
    generation: 0,
    session: SessionId(0),
    counter: 0,
};
/// The position after all chunks.
pub(super) const END: Incarnation = Incarnation {
    group: u16::MAX,
    generation: u16::MAX,
    session: SessionId((1 << 48) - 1),
    counter: (1 << 48) - 1,
};

/// The position of a slot, and the bytes of its shards before that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Mark {
    position: Incarnation,
    bytes: u64,
}

/// What is known about one move.
#[derive(Clone, Copy, Debug)]
struct SlotState {
    mark: Mark,
    /// The position that the partition's row has.
    stored: Incarnation,
    /// The most bytes that one pass has found on the next disk, also behind the position.
    copied: u64,
    /// A pass has completely rebuilt the slot on its next disk.
    is_made: bool,
    /// The last pass could not rebuild a shard.
    has_failed: bool,
}

impl Default for SlotState {
    fn default() -> Self {
        Self {
            mark: Mark {
                position: FRONT,
                bytes: 0,
            },
            stored: FRONT,
            copied: 0,
            is_made: false,
            has_failed: false,
        }
    }
}

impl SlotState {
    /// Whether the slot was complete on its next disk in a pass that began after the gate. It can be cut over then.
    fn is_ready(&self) -> bool {
        self.mark.position == END
    }
}

/// How much of a moving slot is on its next disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SlotCopied {
    /// These bytes, and the other shards may be missing there.
    Part(u64),
    /// Every shard that its chunk row does not list as missing.
    All,
}

/// What this leader knows about the moves.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    slots: BTreeMap<Moving, SlotState>,
}

/// A slot in a pass.
#[derive(Debug)]
struct PassSlot {
    moving: Moving,
    /// The position at the beginning of the pass.
    start: Incarnation,
    /// The farthest position that this pass can establish.
    bound: Incarnation,
    mark: Mark,
    copied: u64,
    has_failed: bool,
}

/// One pass over the chunk rows.
#[derive(Debug)]
pub struct Pass {
    slots: BTreeMap<(u32, u8), PassSlot>,
    /// Whether the chunks come in the order of their incarnations.
    is_ordered: bool,
    generation: u32,
    /// The highest [danger](Seats::danger) of a slot at the beginning.
    danger: usize,
    /// The key after which the next page begins.
    pub after: Bytes,
}

/// Whether every session has ended that began before the move.
fn is_past_gate(oldest: u64, one: &Moving) -> bool {
    oldest > one.gate || planted(Bug::CutOverWithoutSessions)
}

impl Progress {
    /// Forgets moves that have ended or changed.
    pub fn keep(&mut self, moving: &BTreeSet<Moving>) {
        self.slots.retain(|one, _| moving.contains(one));
    }

    /// Takes over the positions that other leaders have stored.
    pub(crate) fn load(&mut self, cluster: &ClusterAnswer, seats: &Seats) {
        for found in &cluster.moves {
            let one = moves::read(found, seats);
            if let Some((one, position)) = one.zip(Incarnation::from_bytes(&found.position)) {
                let bytes = found.copied;
                self.slots.entry(one).or_insert(SlotState {
                    mark: Mark { position, bytes },
                    stored: position,
                    copied: bytes,
                    is_made: position == END,
                    has_failed: false,
                });
            }
        }
    }

    fn state(&self, one: &Moving) -> SlotState {
        self.slots.get(one).copied().unwrap_or_default()
    }

    /// How much of a slot is on its next disk.
    pub(crate) fn copied(&self, one: &Moving) -> SlotCopied {
        let state = self.state(one);
        if state.is_made && !state.has_failed {
            SlotCopied::All
        } else {
            SlotCopied::Part(state.copied)
        }
    }

    /// Whether the last pass of a slot could not rebuild a shard.
    pub(super) fn has_failed(&self, one: &Moving) -> bool {
        self.state(one).has_failed
    }

    /// The moves that are copied and wait for uploads to end, and those whose last pass has failed.
    pub(super) fn idle(&self) -> BTreeSet<Moving> {
        self.slots
            .iter()
            .filter(|(_, state)| state.is_made || state.has_failed)
            .map(|(one, _)| *one)
            .collect()
    }

    /// The highest danger of the slots that wait for their first pass. Slots that have failed do not count, because they
    /// may fail for ever.
    pub(super) fn danger(&self, moving: &BTreeSet<Moving>, seats: &Seats) -> usize {
        let waiting = moving.iter().filter(|one| {
            let state = self.state(one);
            !state.is_made && !state.has_failed && seats.reachable.contains(&one.next)
        });
        let dangers = waiting.map(|one| seats.danger(one.partition, one.slot));
        dangers.max().unwrap_or(0)
    }

    /// Creates the next pass, if any slot needs one. Less endangered slots wait for a later pass. `sessions` must be read
    /// after `moving` and before any chunk row.
    #[must_use]
    pub fn pass(
        &self,
        moving: &BTreeSet<Moving>,
        sessions: &SessionsAnswer,
        seats: &Seats,
    ) -> Option<Pass> {
        let oldest = sessions.open.iter().copied().min().unwrap_or(u64::MAX);
        let open = Incarnation {
            group: seats.group,
            generation: u16::try_from(sessions.generation).ok()?,
            session: SessionId(oldest),
            counter: 0,
        };
        let danger = self.danger(moving, seats);
        let mut slots = BTreeMap::new();
        for one in moving {
            let state = self.state(one);
            let is_last = is_past_gate(oldest, one);
            let is_due = if state.is_made {
                is_last && !state.is_ready()
            } else {
                seats.danger(one.partition, one.slot) >= danger
            };
            if is_due && seats.reachable.contains(&one.next) {
                let slot = PassSlot {
                    moving: *one,
                    start: state.mark.position,
                    bound: if is_last { END } else { open },
                    mark: state.mark,
                    copied: state.mark.bytes,
                    has_failed: false,
                };
                slots.insert((one.partition, one.slot), slot);
            }
        }
        (!slots.is_empty()).then(|| Pass {
            slots,
            is_ordered: seats.is_indexed,
            generation: sessions.generation,
            danger,
            after: Bytes::new(),
        })
    }

    /// Takes over what a pass has done so far.
    pub(super) fn note(&mut self, pass: &Pass) {
        for slot in pass.slots.values() {
            let state = self.slots.entry(slot.moving).or_default();
            state.copied = state.copied.max(slot.copied);
            if pass.is_ordered {
                state.mark = slot.mark;
            }
        }
    }

    /// Takes over the result of a complete pass. Returns whether every shard was good.
    pub fn finish(&mut self, mut pass: Pass) -> bool {
        pass.reach(END);
        self.note(&pass);
        for slot in pass.slots.values() {
            let state = self.slots.entry(slot.moving).or_default();
            state.has_failed = slot.has_failed;
            if !slot.has_failed {
                state.is_made = true;
                if slot.bound == END {
                    state.mark.position = END;
                }
            }
        }
        pass.slots.values().all(|slot| !slot.has_failed)
    }

    /// The positions that the rows of the partitions do not have yet. They count as stored afterwards.
    pub(super) fn take_unstored(&mut self, seats: &Seats) -> Vec<MoveProgress> {
        let mut moves = Vec::new();
        for (one, state) in &mut self.slots {
            let row = seats.table.row(one.partition);
            if let Some(row) = row.filter(|_| state.stored != state.mark.position) {
                state.stored = state.mark.position;
                moves.push(MoveProgress {
                    partition: one.partition,
                    slot: one.slot.into(),
                    epoch: row.epoch,
                    position: Bytes::copy_from_slice(&state.stored.to_bytes()),
                    copied: state.mark.bytes,
                });
            }
        }
        moves
    }

    /// Ends the moves that are ready, one slot of a partition at a time. A move to a disk that does not answer waits,
    /// because the shards on the old disk may be the ones that are left.
    #[must_use]
    pub fn cut_overs(&self, seats: &Seats) -> Vec<Command> {
        let mut rows = BTreeSet::new();
        let slots = self.slots.iter();
        slots
            .filter(|(one, state)| state.is_ready() && seats.reachable.contains(&one.next))
            .filter(|(one, _)| rows.insert(one.partition))
            .filter_map(|(one, _)| {
                Some(Command::CutOver(CutOver {
                    partition: one.partition,
                    slot: u32::from(one.slot),
                    epoch: seats.table.row(one.partition)?.epoch,
                }))
            })
            .collect()
    }
}

impl PassSlot {
    fn reach(&mut self, position: Incarnation) {
        if !self.has_failed {
            self.mark.position = self.mark.position.max(position.min(self.bound));
        }
    }
}

impl Pass {
    /// The partitions of the pass.
    #[must_use]
    pub fn partitions(&self) -> Vec<u32> {
        let mut partitions: Vec<u32> = self.slots.keys().map(|(number, _)| *number).collect();
        partitions.dedup();
        partitions
    }

    /// The number of disks that the slots of the pass move to.
    #[must_use]
    pub fn disks(&self) -> usize {
        let disks: BTreeSet<DiskId> = self.slots.values().map(|slot| slot.moving.next).collect();
        disks.len()
    }

    /// The incarnation at which the pass begins. `None` if it reads the chunks by name.
    pub(crate) fn start(&self) -> Option<Incarnation> {
        let starts = self.slots.values().map(|slot| slot.start);
        starts.min().filter(|_| self.is_ordered)
    }

    /// The danger of the slots that the pass was made for.
    pub(super) fn danger(&self) -> usize {
        self.danger
    }

    /// Drops the slots whose moves have changed or whose next disks do not answer. They keep their positions. Returns
    /// whether any slot is left.
    pub(super) fn keep(&mut self, moving: &BTreeSet<Moving>, seats: &Seats) -> bool {
        let goes_on = |one: &Moving| moving.contains(one) && seats.reachable.contains(&one.next);
        self.slots.retain(|_, slot| goes_on(&slot.moving));
        !self.slots.is_empty()
    }

    /// The slots of a partition that belong to the pass and still have the same move as at its beginning.
    #[must_use]
    pub fn slots(&self, partition: u32, moving: &BTreeSet<Moving>) -> Vec<u8> {
        let slots = self.slots.range((partition, 0)..=(partition, u8::MAX));
        slots
            .filter(|(_, slot)| moving.contains(&slot.moving))
            .map(|((_, slot), _)| *slot)
            .collect()
    }

    /// Whether the pass has to provide this shard. An earlier pass has done so before the slot's position. A session that
    /// began after the move has written it on the next disk, or its commit has listed it as missing.
    pub(crate) fn needs(&self, partition: u32, slot: u8, incarnation: Incarnation) -> bool {
        self.slots.get(&(partition, slot)).is_some_and(|slot| {
            let is_new = u32::from(incarnation.generation) == self.generation
                && incarnation.session.0 > slot.moving.gate;
            !self.is_ordered || (incarnation >= slot.start && !is_new)
        })
    }

    /// Notes that a shard of `bytes` needs no more work. The shards must be noted in the order of the pass.
    pub(crate) fn count(&mut self, partition: u32, slot: u8, incarnation: Incarnation, bytes: u64) {
        let slot = self.slots.get_mut(&(partition, slot));
        if let Some(slot) = slot.filter(|slot| incarnation >= slot.start) {
            slot.copied += bytes;
            if !slot.has_failed && incarnation < slot.bound {
                slot.mark.bytes += bytes;
            }
        }
    }

    /// Notes that all chunks before `position` have been counted or have failed.
    pub(crate) fn reach(&mut self, position: Incarnation) {
        for slot in self.slots.values_mut() {
            slot.reach(position);
        }
    }

    /// Notes that a chunk row could not be read. It may have a shard in any of the slots.
    pub fn fail_all(&mut self) {
        for slot in self.slots.values_mut() {
            slot.has_failed = true;
        }
    }

    /// Notes that a shard is not good on the next disk of its slot.
    pub fn fail(&mut self, partition: u32, slot: u8) {
        self.fail_at(partition, slot, FRONT);
    }

    /// Notes that the shard of an incarnation is not good, and that all earlier ones have been counted or have failed.
    pub(crate) fn fail_at(&mut self, partition: u32, slot: u8, incarnation: Incarnation) {
        if let Some(slot) = self.slots.get_mut(&(partition, slot)) {
            slot.reach(incarnation);
            slot.has_failed |= !planted(Bug::CutOverUnverified);
        }
    }
}
