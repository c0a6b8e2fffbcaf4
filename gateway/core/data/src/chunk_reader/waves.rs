//! Sends the shard reads of one attempt in up to three waves.
//!
//! The first wave asks one shard for the cell table, which costs its disk another access. If the table is still unknown,
//! later waves ask every shard for it. Any k shards that can restore the range then include one with the table.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use cairn_erasure::{RangePlan, ShardSet};
use cairn_model::DiskId;
use cairn_placement::{PartitionRow, Slot};
use cairn_rpc::{ReadHint, ShardCells, ShardError, ShardRead};
use cairn_world::buggify;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;

use super::choice::{Candidate, Choice, Condition};
use super::gather::Gather;
use super::{Admission, AttemptError, ChunkRow, MissingShard};
use crate::DataPath;
use crate::nodes::{Backlog, Failure, slow_shards};
use crate::tuning;

/// The outcome of one shard read.
pub(super) struct Read {
    pub(super) shard: u8,
    /// The first stripe that was requested.
    pub(super) first: u64,
    pub(super) outcome: Result<ShardCells, ShardFailure>,
    wave: Wave,
}

/// Why no disk has given a shard.
pub(super) struct ShardFailure {
    /// It is `Missing` only if none of the disks has the shard.
    pub(super) error: ShardError,
    /// The disks that may have an intact copy, because they have not answered.
    pub(super) silent: Vec<DiskId>,
}

/// Which shards have been asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wave {
    /// As few shards as the range needs.
    Wanted,
    /// All shards that are not listed as missing.
    Expected,
    /// All shards.
    All,
}

/// The shard reads of one attempt.
pub(super) struct Waves<'a> {
    path: &'a DataPath,
    row: &'a ChunkRow,
    epoch: u64,
    slots: Vec<Slot>,
    /// Whether the next read asks for the cell table.
    with_table: bool,
    /// Shards that are not on the disks that a reader asks, according to the chunk row.
    known_missing: ShardSet,
    /// The latest wave.
    wave: Wave,
    /// The stripes that each shard has been asked for.
    asked: BTreeMap<u8, Range<u64>>,
    /// The shards of the latest wave that have not answered, each with the time from which it is late.
    due: BTreeMap<u8, Duration>,
    /// When the disks of these shards are compared with the others again.
    next_review: Duration,
    pub(super) reads: FuturesUnordered<BoxFuture<'a, Read>>,
}

impl<'a> Waves<'a> {
    pub(super) fn new(
        path: &'a DataPath,
        row: &'a ChunkRow,
        partition: &PartitionRow,
        with_table: bool,
    ) -> Self {
        let slots: Vec<Slot> = partition
            .slots
            .iter()
            .take(row.coding.shards())
            .copied()
            .collect();
        Self {
            path,
            row,
            epoch: partition.epoch,
            known_missing: known_missing(row, &slots),
            slots,
            with_table,
            wave: Wave::Wanted,
            asked: BTreeMap::new(),
            due: BTreeMap::new(),
            next_review: path.clock.monotonic() + tuning::HEDGE_MAX,
            reads: FuturesUnordered::new(),
        }
    }

    /// Returns the shards that are known to be missing.
    pub(super) fn known_missing(&self) -> ShardSet {
        self.known_missing
    }

    fn shards(&self) -> Range<u8> {
        0..u8::try_from(self.slots.len()).unwrap_or(u8::MAX)
    }

    fn candidate(&self, shard: u8, slot: &Slot, slow: ShardSet) -> Candidate {
        let nodes = &self.path.nodes;
        let condition = if self.known_missing.contains(shard) {
            Condition::Missing
        } else if !slot.read_disks().any(|disk| nodes.is_up(disk)) {
            Condition::Down
        } else if slow.contains(shard) || nodes.is_slow(slot.current) || !nodes.is_up(slot.current)
        {
            // The next disk of a lost one may not have the shard yet, and asking it in vain costs a second wave.
            Condition::Slow
        } else {
            Condition::Good
        };
        Candidate {
            condition,
            distance: nodes.distance(slot.current),
            shard,
        }
    }

    /// Sends the first wave, and the second one too if the first cannot be expected to suffice.
    ///
    /// # Errors
    /// `Busy` if the read may be refused and needs an overloaded disk. Nothing is sent then.
    pub(super) fn send_first(
        &mut self,
        plan: &RangePlan,
        hint: ReadHint,
        admission: Admission,
    ) -> Result<(), AttemptError> {
        let (nodes, data) = (&self.path.nodes, self.row.coding.data());
        let backlogs = nodes.backlogs(self.slots.iter().map(|slot| slot.current));
        let slow = slow_shards(&backlogs, data);
        let candidates = (0..).zip(&self.slots);
        let candidates = candidates.map(|(shard, slot)| self.candidate(shard, slot, slow));
        let choice = Choice::new(plan, hint, data, candidates.collect());
        if choice == Choice::All {
            self.send_next(plan);
            return Ok(());
        }
        let stripes_of = |shard: u8| match choice {
            Choice::Holders => plan.stripes_of(shard),
            Choice::Stripes(shards) if shards.contains(shard) => plan.stripes(),
            Choice::Stripes(_) | Choice::All => 0..0,
        };
        let holds_up = |(shard, backlog): (u8, &Backlog)| {
            backlog.is_overloaded && !stripes_of(shard).is_empty()
        };
        if admission == Admission::Refusable && (0..).zip(&backlogs).any(holds_up) {
            return Err(AttemptError::Busy);
        }
        for shard in self.shards() {
            let stripes = stripes_of(shard);
            if !stripes.is_empty() {
                nodes.hedges.earn();
                self.ask(shard, stripes, hint);
                self.with_table = false;
            }
        }
        Ok(())
    }

    /// Returns the shards that should be bypassed now, whichever of their disks is being asked.
    fn slow_shards(&self) -> ShardSet {
        let worst = |(shard, slot): (u8, &Slot)| {
            let disks = slot.read_disks().chain(self.found_elsewhere(shard));
            let backlogs = self.path.nodes.backlogs(disks).into_iter();
            backlogs
                .max_by_key(|backlog| backlog.wait)
                .unwrap_or_default()
        };
        let backlogs: Vec<Backlog> = (0..).zip(&self.slots).map(worst).collect();
        slow_shards(&backlogs, self.row.coding.data())
    }

    /// Whether a shard of the first wave was refused by a busy disk, and the other disks are no better.
    pub(super) fn is_held_up(&self, gather: &Gather) -> bool {
        if self.wave != Wave::Wanted || gather.busy.is_empty() {
            return false;
        }
        let slow = self.slow_shards();
        gather.busy.iter().any(|shard| !slow.contains(shard))
    }

    /// Returns how many bytes of a shard these stripes have.
    fn bytes(&self, stripes: &Range<u64>) -> u64 {
        let cell_len = self
            .row
            .coding
            .cell_len(self.row.frames().stored_len(), stripes.start);
        cell_len * stripes.end.saturating_sub(stripes.start)
    }

    /// Sends further waves as long as the shards asked so far cannot suffice: too many have failed, or all of the
    /// latest wave have answered.
    pub(super) fn send_needed(&mut self, plan: &RangePlan, gather: &Gather) {
        while self.has_next() && (self.due.is_empty() || self.cannot_suffice(gather)) {
            self.with_table = gather.decoder.is_none();
            self.send_next(plan);
        }
    }

    fn cannot_suffice(&self, gather: &Gather) -> bool {
        let can =
            |shard: &u8| !self.known_missing.contains(*shard) && !gather.failed.contains(*shard);
        match self.wave {
            Wave::Wanted => gather.has_failures,
            Wave::Expected => self.shards().filter(can).count() < self.row.coding.data(),
            Wave::All => false,
        }
    }

    fn has_next(&self) -> bool {
        match self.wave {
            Wave::Wanted => true,
            Wave::Expected => !self.known_missing.is_empty(),
            Wave::All => false,
        }
    }

    /// Returns how long to wait before [`Waves::hedge`], or `None` if there is no next wave.
    pub(super) fn due(&self) -> Option<Duration> {
        let due = self.due.values().min().filter(|_| self.has_next())?;
        Some(
            (*due)
                .min(self.next_review)
                .saturating_sub(self.path.clock.monotonic()),
        )
    }

    /// Records that a shard has answered.
    pub(super) fn answered(&mut self, read: &Read) {
        if read.wave == self.wave {
            self.due.remove(&read.shard);
        }
    }

    /// Sends the next wave if it bypasses a slow disk, or if a shard is late and the budget allows it. Otherwise the
    /// attempt waits until the next review.
    pub(super) fn hedge(&mut self, plan: &RangePlan, gather: &Gather) {
        let now = self.path.clock.monotonic();
        let mut slow = ShardSet::EMPTY;
        if now >= self.next_review {
            self.next_review = now + tuning::HEDGE_MAX;
            slow = self.slow_shards();
        }
        let is_late = self.due.values().any(|due| *due <= now);
        if self.due.keys().any(|shard| slow.contains(*shard))
            || (is_late && self.path.nodes.hedges.spend(self.next_shards(plan).len()))
        {
            self.with_table = gather.decoder.is_none();
            return self.send_next(plan);
        }
        for due in self.due.values_mut().filter(|due| **due <= now) {
            *due = self.next_review;
        }
    }

    /// Returns the shards of the next wave that have not been asked for all stripes.
    fn next_shards(&self, plan: &RangePlan) -> ShardSet {
        let is_last = self.wave != Wave::Wanted;
        let is_next = |shard: &u8| {
            let is_asked = self.asked.get(shard) == Some(&plan.stripes());
            self.known_missing.contains(*shard) == is_last && !is_asked
        };
        self.shards().filter(is_next).collect()
    }

    /// Sends the next wave. Its disks read nothing ahead, because the next step may not need them.
    fn send_next(&mut self, plan: &RangePlan) {
        let shards = self.next_shards(plan);
        self.wave = match self.wave {
            Wave::Wanted => Wave::Expected,
            Wave::Expected | Wave::All => Wave::All,
        };
        self.due.clear();
        self.next_review = self.path.clock.monotonic() + tuning::HEDGE_MAX;
        for shard in shards.iter() {
            self.ask(shard, plan.stripes(), ReadHint::default());
        }
    }

    /// Returns the disk outside of its slot on which the chunk row has a shard.
    fn found_elsewhere(&self, shard: u8) -> Option<DiskId> {
        let listed = self.row.missing.iter().find(|one| one.shard == shard)?;
        listed.found.filter(|_| self.known_missing.contains(shard))
    }

    fn ask(&mut self, shard: u8, stripes: Range<u64>, hint: ReadHint) {
        let Some(slot) = self.slots.get(usize::from(shard)).copied() else {
            return;
        };
        let (path, row, wave) = (self.path, self.row, self.wave);
        let bytes = self.bytes(&stripes);
        let found = self.found_elsewhere(shard);
        let read = ShardRead {
            disk: slot.current,
            epoch: self.epoch,
            chunk: row.chunk,
            incarnation: row.incarnation,
            shard,
            first_cell: stripes.start,
            cells: u32::try_from(stripes.end - stripes.start).unwrap_or(u32::MAX),
            with_table: self.with_table,
            hint,
        };
        self.asked.insert(shard, stripes);
        let patience = if buggify("hedge-at-once") {
            Duration::ZERO
        } else {
            path.nodes.hedge_after(slot.current, bytes)
        };
        self.due.insert(shard, path.clock.monotonic() + patience);
        self.reads.push(Box::pin(async move {
            Read {
                shard,
                first: read.first_cell,
                outcome: read_shard(path, slot, found, read, bytes).await,
                wave,
            }
        }));
    }
}

/// Returns the shards that the row lists as missing and that are on none of the disks of their slots.
fn known_missing(row: &ChunkRow, slots: &[Slot]) -> ShardSet {
    let is_absent = |missing: &&MissingShard| {
        let slot = slots.get(usize::from(missing.shard));
        let is_read = |disk| slot.is_some_and(|slot| slot.read_disks().any(|read| read == disk));
        !missing.found.is_some_and(is_read)
    };
    let missing = row.missing.iter().filter(is_absent);
    missing.map(|missing| missing.shard).collect()
}

/// Reads about `bytes` bytes of a shard from the disk where it was `found`, the current disk of its slot or the next one,
/// until one has it.
async fn read_shard(
    path: &DataPath,
    slot: Slot,
    found: Option<DiskId>,
    read: ShardRead,
    bytes: u64,
) -> Result<ShardCells, ShardFailure> {
    let mut error = ShardError::Missing;
    let mut silent = Vec::new();
    // The shard may have been repaired since the row was read, so a disk that is down must not delay those of the slot.
    let first = found.filter(|disk| path.nodes.is_up(*disk));
    let last = found.filter(|_| first.is_none());
    for disk in first.into_iter().chain(slot.read_disks()).chain(last) {
        let Some(service) = path.nodes.service(disk) else {
            error = ShardError::Unavailable("no node serves the disk".to_owned());
            silent.push(disk);
            continue;
        };
        let reading = path.nodes.reading(disk, bytes);
        let call = service.read(ShardRead { disk, ..read });
        match path.within(tuning::SHARD_READ_PATIENCE, call).await {
            Ok(cells) => {
                reading.answered();
                path.nodes.served_read(disk);
                return Ok(cells);
            }
            Err(mut failed) => {
                if matches!(failed, ShardError::Unavailable(_)) && reading.has_expired_in_queue() {
                    failed = ShardError::queue_full();
                }
                match &failed {
                    // A disk with a long queue has not failed.
                    busy if busy.is_queue_full() => drop(reading),
                    ShardError::Failed(_) | ShardError::Unavailable(_) => {
                        reading.failed(Failure::of(&failed));
                    }
                    _ => reading.answered(),
                }
                if !matches!(failed, ShardError::Missing | ShardError::Corrupt(_)) {
                    silent.push(disk);
                }
                if failed != ShardError::Missing {
                    error = failed;
                }
            }
        }
    }
    Err(ShardFailure { error, silent })
}
