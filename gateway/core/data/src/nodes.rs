//! The storage nodes by disk, with a short memory of failures and latencies. The memory decides which disks to avoid,
//! and how long to wait for one.

mod backlog;
mod hedge_budget;
mod latency;
mod reads;

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use cairn_model::{DiskId, limits};
use cairn_rpc::{Distance, ShardError, ShardRoutes, ShardService};
use cairn_world::{Clock, buggify, lock};
use futures_util::future::poll_immediate;

pub(crate) use self::backlog::{Backlog, slow_shards};
use self::hedge_budget::HedgeBudget;
use self::reads::DiskReads;
use crate::{traced_shards, tuning};

/// What is wrong with a disk, from the least to the most severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Failure {
    /// The disk is always late. Only writes that have enough other disks avoid it.
    Late,
    /// The disk is full. Only writes avoid it.
    Full,
    /// Other files have filled the disk.
    Filled,
    /// The disk accepts no writes but can still be read. Only writes avoid it.
    Unwritable,
    /// The disk could not be reached or did not answer. The failure is forgotten when its node is back.
    Unreachable,
    /// The disk itself fails.
    Broken,
}

impl Failure {
    /// Classifies the error of a call.
    pub(crate) fn of(error: &ShardError) -> Self {
        match error {
            ShardError::Full => Self::Full,
            ShardError::Filled => Self::Filled,
            ShardError::Unavailable(_) => Self::Unreachable,
            _ => Self::Broken,
        }
    }

    /// Whether the disk lacks space, and works otherwise.
    pub(crate) fn is_full(self) -> bool {
        matches!(self, Self::Full | Self::Filled)
    }
}

/// A recent failure of a disk.
#[derive(Clone, Copy, Debug)]
struct Down {
    until: Duration,
    pause: Duration,
    failure: Failure,
    /// Whether a write has failed. A successful read does not clear that.
    is_write: bool,
    /// Whether the last write failed because the process of the disk had no file descriptor left.
    lacks_descriptors: bool,
    /// When the failed call began.
    begun: Duration,
}

/// The storage nodes by disk, with a short memory of failures and latencies.
///
/// The memory only chooses between disks: new writes avoid a disk that has failed while other disks suffice, and reads
/// ask it last.
#[derive(Debug)]
pub struct Nodes {
    routes: Arc<dyn ShardRoutes>,
    clock: Arc<dyn Clock>,
    down: Mutex<BTreeMap<DiskId, Down>>,
    /// By disk, how many times in a row it was late, and when that was last recorded.
    late: Mutex<BTreeMap<DiskId, (u32, Duration)>>,
    /// The disks that hang or are slow according to their nodes.
    unresponsive: Mutex<BTreeSet<DiskId>>,
    /// When each disk last accepted cells or sealed a shard.
    accepted: Mutex<BTreeMap<DiskId, Duration>>,
    reads: Mutex<BTreeMap<DiskId, DiskReads>>,
    pub(crate) hedges: HedgeBudget,
}

impl Nodes {
    pub(crate) fn new(routes: Arc<dyn ShardRoutes>, clock: Arc<dyn Clock>) -> Self {
        Self {
            routes,
            clock,
            down: Mutex::default(),
            late: Mutex::default(),
            unresponsive: Mutex::default(),
            accepted: Mutex::default(),
            reads: Mutex::default(),
            hedges: HedgeBudget::default(),
        }
    }

    /// Returns the node that serves a disk.
    pub(crate) fn service(&self, disk: DiskId) -> Option<Arc<dyn ShardService>> {
        let shards = self.routes.shards(disk)?;
        Some(traced_shards::record(shards))
    }

    /// Returns all disks with their nodes.
    pub fn all(&self) -> impl Iterator<Item = (DiskId, Arc<dyn ShardService>)> {
        let route = |disk| Some((disk, self.routes.shards(disk)?));
        self.routes.disks().into_iter().filter_map(route)
    }

    fn down(&self) -> MutexGuard<'_, BTreeMap<DiskId, Down>> {
        lock(&self.down)
    }

    /// Returns whether a failure is still taken into account.
    fn counts(&self, disk: DiskId, down: &Down) -> bool {
        self.clock.monotonic() < down.until && !self.is_over(disk, down)
    }

    /// Returns whether the failure ended because the node of the disk has come back since. That does not end the
    /// failure of a full or broken disk.
    fn is_over(&self, disk: DiskId, down: &Down) -> bool {
        matches!(down.failure, Failure::Unwritable | Failure::Unreachable)
            && self.routes.is_back_since(disk, down.begun)
    }

    /// Returns the disks that do not answer or fail. Full and late disks are not among them.
    pub fn missing(&self) -> Vec<DiskId> {
        let down = self.down();
        let fails = |disk: &DiskId| {
            let down = down.get(disk);
            down.is_some_and(|down| down.failure > Failure::Filled && self.counts(*disk, down))
        };
        let is_missing = |disk: &DiskId| !self.routes.is_reachable(*disk) || fails(disk);
        self.routes.disks().into_iter().filter(is_missing).collect()
    }

    /// Returns whether the disk had no room for a recent write.
    pub fn was_full(&self, disk: DiskId) -> bool {
        let is_full = |down: &Down| down.failure.is_full() && self.counts(disk, down);
        self.down().get(&disk).is_some_and(is_full)
    }

    /// Returns whether any disk had no room for a recent write.
    pub(crate) fn has_full_disk(&self) -> bool {
        let down = self.down();
        let mut disks = down.iter();
        disks.any(|(disk, down)| down.failure.is_full() && self.counts(*disk, down))
    }

    /// Returns whether the node of the disk answers.
    pub fn is_reachable(&self, disk: DiskId) -> bool {
        self.routes.is_reachable(disk)
    }

    /// Returns whether a fault keeps the disk from taking writes, so that it counts like a disk whose node does not answer.
    /// A disk that is late or full of shards has no such fault.
    pub fn is_silent(&self, disk: DiskId) -> bool {
        let is_silent = |down: &Down| match down.failure {
            Failure::Late | Failure::Full => false,
            Failure::Filled | Failure::Broken => down.is_write,
            Failure::Unwritable | Failure::Unreachable => !self.is_over(disk, down),
        };
        !self.routes.is_reachable(disk) || self.down().get(&disk).is_some_and(is_silent)
    }

    /// Returns how far the disk is from this gateway.
    pub(crate) fn distance(&self, disk: DiskId) -> Distance {
        self.routes.distance(disk)
    }

    /// Returns whether the disk can be read: its node answers, and no recent failure affects reads.
    pub(crate) fn is_up(&self, disk: DiskId) -> bool {
        let fails = |down: &Down| down.failure > Failure::Unwritable && self.counts(disk, down);
        self.routes.is_reachable(disk) && !self.down().get(&disk).is_some_and(fails)
    }

    /// Returns the disks that can be written to. Disks that are always late or unresponsive are included only if
    /// `include_late` is set.
    pub fn writable(&self, include_late: bool) -> BTreeSet<DiskId> {
        let down = self.down();
        let fails = |disk: &DiskId| {
            let down = down.get(disk);
            let down = down.filter(|down| !include_late || down.failure != Failure::Late);
            down.is_some_and(|down| self.counts(*disk, down))
        };
        let is_up = |disk: &DiskId| {
            self.routes.is_reachable(*disk) && !fails(disk) && !buggify("disk-passed-over")
        };
        let mut disks: BTreeSet<DiskId> = self.routes.disks().into_iter().filter(is_up).collect();
        if !include_late {
            let unresponsive = lock(&self.unresponsive);
            disks.retain(|disk| !unresponsive.contains(disk));
        }
        disks
    }

    /// Returns whether the status may change the list of unresponsive disks.
    pub(crate) fn suspects_a_disk(&self) -> bool {
        let now = self.clock.monotonic();
        let is_recent = |down: &Down| {
            down.is_write && !down.failure.is_full() && now < down.until + tuning::DISK_DOWN_MAX
        };
        let has_failure = self.down().values().any(is_recent);
        has_failure || !lock(&self.unresponsive).is_empty()
    }

    /// Replaces the disks that hang or are slow according to their nodes. Those that have recovered are used at once.
    pub(crate) fn set_unresponsive(&self, disks: BTreeSet<DiskId>) {
        let before = std::mem::replace(&mut *lock(&self.unresponsive), disks.clone());
        for recovered in before.difference(&disks) {
            self.sealed_in_time(*recovered);
        }
    }

    /// Records that a write to the disk failed. `begun` is when it began, on the monotonic clock.
    pub(crate) fn failed(&self, disk: DiskId, failure: Failure, begun: Duration) {
        self.note_failure(disk, failure, true, begun);
    }

    /// Records that a write to the disk failed with `error`.
    pub(crate) fn failed_with(&self, disk: DiskId, error: &ShardError, begun: Duration) {
        self.failed(disk, Failure::of(error), begun);
        // Only the text crosses the network. These are ENFILE and EMFILE, whose wording depends on the C library.
        let names_limit =
            |why: &str| why.contains("(os error 23)") || why.contains("(os error 24)");
        if let Some(down) = self.down().get_mut(&disk) {
            down.lacks_descriptors =
                matches!(error, ShardError::Unavailable(why) if names_limit(why));
        }
    }

    /// Returns whether a disk is left out of writes because its process had no file descriptor left.
    pub fn lacks_descriptors(&self) -> bool {
        let down = self.down();
        let mut disks = down.iter();
        disks.any(|(disk, down)| down.lacks_descriptors && self.counts(*disk, down))
    }

    fn note_failure(&self, disk: DiskId, failure: Failure, is_write: bool, begun: Duration) {
        let mut all = self.down();
        if let Some(down) = all.get_mut(&disk) {
            down.is_write |= is_write;
        }
        let before = all.get(&disk).filter(|down| !self.is_over(disk, down));
        if before.is_some_and(|down| self.counts(disk, down) && down.failure >= failure) {
            return;
        }
        let pause = match before {
            None => tuning::DISK_DOWN,
            // Another call met the same failure, so the pause does not grow.
            Some(down) if self.counts(disk, down) => down.pause,
            Some(down) => (down.pause * 2).min(tuning::DISK_DOWN_MAX),
        };
        let down = Down {
            until: self.clock.monotonic().saturating_add(pause),
            pause,
            failure,
            lacks_descriptors: false,
            is_write: is_write || before.is_some_and(|down| down.is_write),
            begun,
        };
        all.insert(disk, down);
    }

    /// Records that the disk has sealed a shard in time.
    pub(crate) fn sealed_in_time(&self, disk: DiskId) {
        self.late().remove(&disk);
        self.down().remove(&disk);
    }

    fn late(&self) -> MutexGuard<'_, BTreeMap<DiskId, (u32, Duration)>> {
        lock(&self.late)
    }

    /// Records that the disk was late with a call that began at `begun`, and returns whether it is always late. Writes
    /// then leave the disk out for a time that grows until the disk is in time once.
    pub(crate) fn was_late(&self, disk: DiskId, begun: Duration) -> bool {
        let is_always = {
            let mut all = self.late();
            let (times, noted) = all.entry(disk).or_default();
            // Calls that were waiting at the same time waited for the same flush and count once.
            if begun >= *noted {
                *times = times.saturating_add(1);
                *noted = self.clock.monotonic();
            }
            *times >= tuning::LATE_WRITES
        };
        if is_always {
            self.failed(disk, Failure::Late, begun);
        }
        is_always
    }

    /// Records that the disk has reserved room. That clears only the failure of a full disk, because a disk that hangs
    /// can still reserve room.
    pub(crate) fn reserved_room(&self, disk: DiskId) {
        let mut all = self.down();
        if all.get(&disk).is_some_and(|down| down.failure.is_full()) {
            all.remove(&disk);
        }
    }

    fn accepted(&self) -> MutexGuard<'_, BTreeMap<DiskId, Duration>> {
        lock(&self.accepted)
    }

    /// Waits for a call that sends cells to the disk. The wait continues while the disk accepts cells of any upload, up
    /// to [`tuning::SHARD_WRITE_PATIENCE_MAX`]: a disk with many writers is busy and has not failed.
    ///
    /// # Errors
    /// The error of the call, or `Unavailable` if the disk accepted nothing for [`tuning::SHARD_WRITE_PATIENCE`].
    pub(crate) async fn await_write(
        &self,
        disk: DiskId,
        call: impl Future<Output = Result<(), ShardError>>,
    ) -> Result<(), ShardError> {
        let mut call = pin!(call);
        if let Some(outcome) = poll_immediate(call.as_mut()).await {
            return outcome; // The cells were only buffered, which says nothing about the disk.
        }
        let begun = self.clock.monotonic();
        loop {
            let last = self.accepted().get(&disk).copied().unwrap_or_default();
            let end = last.max(begun) + tuning::SHARD_WRITE_PATIENCE;
            let end = end.min(begun + tuning::SHARD_WRITE_PATIENCE_MAX);
            let left = end.saturating_sub(self.clock.monotonic());
            if left.is_zero() {
                return Err(ShardError::Unavailable(
                    "the disk accepted no cells in time".to_owned(),
                ));
            }
            tokio::select! {
                biased;
                outcome = &mut call => {
                    if outcome.is_ok() {
                        self.note_accepted(disk);
                    }
                    return outcome;
                }
                () = self.clock.sleep(left) => {}
            }
        }
    }

    /// Returns whether the disk has taken nothing of any upload for [`tuning::SHARD_FINISH_STALL`].
    pub(crate) fn has_stalled(&self, disk: DiskId) -> bool {
        let last = self.accepted().get(&disk).copied();
        last.is_none_or(|last| self.clock.monotonic() >= last + tuning::SHARD_FINISH_STALL)
    }

    /// Records that the disk has accepted cells or sealed a shard.
    pub(crate) fn note_accepted(&self, disk: DiskId) {
        let mut all = self.accepted();
        if all.len() >= limits::DISKS_MAX && !all.contains_key(&disk) {
            // Only the entries of the last seconds matter.
            all.clear();
        }
        all.insert(disk, self.clock.monotonic());
    }

    /// Records that the disk has served a read. That does not clear failures of writes.
    pub(crate) fn served_read(&self, disk: DiskId) {
        let mut all = self.down();
        match all.get_mut(&disk) {
            Some(down) if down.failure <= Failure::Unwritable => {}
            Some(down) if down.is_write => down.failure = Failure::Unwritable,
            _ => drop(all.remove(&disk)),
        }
    }
}

#[cfg(test)]
mod tests;
