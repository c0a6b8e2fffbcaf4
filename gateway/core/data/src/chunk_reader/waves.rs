//! Sends the shard reads of one attempt in up to three waves.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use cairn_erasure::{RangePlan, ShardSet};
use cairn_model::DiskId;
use cairn_placement::{PartitionRow, Slot};
use cairn_rpc::{ShardCells, ShardError, ShardRead};
use cairn_world::buggify;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;

use super::choice::{Candidate, Choice, Condition};
use super::gather::Gather;
use super::{ChunkRow, MissingShard};
use crate::DataPath;
use crate::nodes::Failure;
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
    with_table: bool,
    /// Shards that are not on the disks that a reader asks, according to the chunk row.
    known_missing: ShardSet,
    /// The latest wave.
    wave: Wave,
    /// The stripes that each shard has been asked for.
    asked: BTreeMap<u8, Range<u64>>,
    /// The shards of the latest wave that have not answered, each with the time at which the next wave is sent if the
    /// shard has not answered by then.
    due: BTreeMap<u8, Duration>,
    /// The time from which the attempt hedges even if many others do.
    overdue: Duration,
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
            overdue: path.clock.monotonic() + tuning::HEDGE_MAX,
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

    fn candidate(&self, shard: u8, slot: &Slot) -> Candidate {
        let nodes = &self.path.nodes;
        let condition = if self.known_missing.contains(shard) {
            Condition::Missing
        } else if !slot.read_disks().any(|disk| nodes.is_up(disk)) {
            Condition::Down
        } else if nodes.is_slow(slot.current) || !nodes.is_up(slot.current) {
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
    pub(super) fn send_first(&mut self, plan: &RangePlan) {
        self.path.nodes.hedges.earn();
        let candidates = (0..).zip(&self.slots);
        let candidates = candidates.map(|(shard, slot)| self.candidate(shard, slot));
        match Choice::new(plan, self.row.coding.data(), candidates.collect()) {
            Choice::Holders => {
                for shard in self.shards() {
                    let stripes = plan.stripes_of(shard);
                    if !stripes.is_empty() {
                        self.ask(shard, stripes);
                    }
                }
            }
            Choice::Stripes(shards) => {
                for shard in shards.iter() {
                    self.ask(shard, plan.stripes());
                }
            }
            Choice::All => self.send_next(plan),
        }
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

    /// Returns how long to wait before the next wave is sent, or `None` if there is no next wave.
    pub(super) fn due(&self) -> Option<Duration> {
        let due = self.due.values().min().filter(|_| self.has_next())?;
        Some(due.saturating_sub(self.path.clock.monotonic()))
    }

    /// Records that a shard has answered.
    pub(super) fn answered(&mut self, read: &Read) {
        if read.wave == self.wave {
            self.due.remove(&read.shard);
        }
    }

    /// Sends the next wave because a shard is late, or waits longer if too many reads have done that lately.
    pub(super) fn hedge(&mut self, plan: &RangePlan) {
        if self.path.nodes.hedges.spend() || self.path.clock.monotonic() >= self.overdue {
            self.send_next(plan);
        } else {
            for due in self.due.values_mut() {
                *due = self.overdue;
            }
        }
    }

    /// Sends the next wave: asks its shards for the stripes that they have not been asked for.
    fn send_next(&mut self, plan: &RangePlan) {
        let is_last = self.wave != Wave::Wanted;
        self.wave = if is_last { Wave::All } else { Wave::Expected };
        self.due.clear();
        for shard in self.shards() {
            let is_asked = self.asked.get(&shard) == Some(&plan.stripes());
            if self.known_missing.contains(shard) == is_last && !is_asked {
                self.ask(shard, plan.stripes());
            }
        }
    }

    /// Returns the disk outside of its slot on which the chunk row has a shard.
    fn found_elsewhere(&self, shard: u8) -> Option<DiskId> {
        let listed = self.row.missing.iter().find(|one| one.shard == shard)?;
        listed.found.filter(|_| self.known_missing.contains(shard))
    }

    fn ask(&mut self, shard: u8, stripes: Range<u64>) {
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
            hint: cairn_rpc::ReadHint::default(),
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
            Err(failed) => {
                if matches!(failed, ShardError::Failed(_) | ShardError::Unavailable(_)) {
                    reading.failed(Failure::of(&failed));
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
