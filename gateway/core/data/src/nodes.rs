//! The storage nodes by disk, with a short memory of failures and latencies. The memory decides which disks to avoid,
//! and how long to wait for one.

mod backlog;
mod hedge_budget;
mod latency;
mod progress;
mod reads;
mod slow_machines;
mod sparse_map;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_model::DiskId;
use cairn_rpc::{Distance, OwnPort, ShardError, ShardRoutes, ShardService};
use cairn_world::{Clock, Errno, ErrorMessage, buggify, errno_of, lock};

pub(crate) use self::backlog::{Backlog, slow_shards};
use self::hedge_budget::HedgeBudget;
pub(crate) use self::progress::Completed;
use self::progress::Progress;
use self::reads::DiskReads;
pub(crate) use self::slow_machines::ShardWait;
use self::slow_machines::SlowMachines;
use self::sparse_map::SparseMap;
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
    /// Whether the gateway's own port or a stuck connection explains all failed calls.
    is_excused: bool,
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
    down: SparseMap<Down>,
    /// By disk, how many times in a row it was late, and when that was last recorded.
    late: SparseMap<(u32, Duration)>,
    /// The disks that hang or are slow according to their nodes.
    unresponsive: SparseMap<()>,
    progress: Mutex<BTreeMap<DiskId, Progress>>,
    reads: Mutex<BTreeMap<DiskId, DiskReads>>,
    pub(crate) slow_machines: Mutex<SlowMachines>,
    pub(crate) hedges: HedgeBudget,
}

impl Nodes {
    pub(crate) fn new(routes: Arc<dyn ShardRoutes>, clock: Arc<dyn Clock>) -> Self {
        Self {
            routes,
            clock,
            down: SparseMap::new(),
            late: SparseMap::new(),
            unresponsive: SparseMap::new(),
            progress: Mutex::default(),
            reads: Mutex::default(),
            slow_machines: Mutex::default(),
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
        let fails = |disk: &DiskId| {
            let down = self.down.get(*disk);
            down.is_some_and(|down| down.failure > Failure::Filled && self.counts(*disk, &down))
        };
        let is_missing = |disk: &DiskId| !self.routes.is_reachable(*disk) || fails(disk);
        self.routes.disks().into_iter().filter(is_missing).collect()
    }

    /// Returns whether the disk had no room for a recent write.
    pub fn was_full(&self, disk: DiskId) -> bool {
        let is_full = |down: Down| down.failure.is_full() && self.counts(disk, &down);
        self.down.get(disk).is_some_and(is_full)
    }

    /// Returns whether any disk had no room for a recent write.
    pub(crate) fn has_full_disk(&self) -> bool {
        self.down
            .any(|disk, down| down.failure.is_full() && self.counts(disk, &down))
    }

    /// Returns whether the node of the disk answers.
    pub fn is_reachable(&self, disk: DiskId) -> bool {
        self.routes.is_reachable(disk)
    }

    /// Returns whether a fault keeps the disk from taking writes, so that it counts like a disk whose node does not answer.
    /// A disk that is late or full of shards has no such fault.
    ///
    /// Neither has a disk that the gateway's own port may hide. Otherwise a machine with a bad port would leave out a healthy
    /// peer, and acknowledge chunks that depend on the faulty machine.
    pub fn is_silent(&self, disk: DiskId) -> bool {
        let is_silent = |down: Down| match down.failure {
            Failure::Late | Failure::Full => false,
            Failure::Filled | Failure::Broken => down.is_write,
            Failure::Unwritable | Failure::Unreachable => {
                // The first failures come before the evidence against the port.
                !down.is_excused
                    && !self.is_over(disk, &down)
                    && self.routes.own_port(disk) != OwnPort::Failing
            }
        };
        (!self.routes.is_reachable(disk) && !self.suspects_own_port(disk))
            || self.down.get(disk).is_some_and(is_silent)
    }

    /// Returns whether the gateway's own port may be the reason why calls to the disk time out.
    pub(crate) fn suspects_own_port(&self, disk: DiskId) -> bool {
        self.routes.own_port(disk) != OwnPort::Cleared
    }

    /// Returns whether uploads or pings show that the machine of the disk is lastingly slow.
    pub(crate) fn is_slow(&self, disk: DiskId) -> bool {
        self.routes.is_slow(disk) || lock(&self.slow_machines).has(disk, self.clock.monotonic())
    }

    /// Returns whether an upload may do without the disk as if it were offline.
    #[must_use]
    pub fn counts_as_offline(&self, disk: DiskId) -> bool {
        // A failing port serves the peers unevenly, so a comparison of the peers proves nothing.
        self.is_silent(disk)
            || (self.is_slow(disk) && self.routes.own_port(disk) != OwnPort::Failing)
    }

    /// Returns how far the disk is from this gateway.
    pub(crate) fn distance(&self, disk: DiskId) -> Distance {
        self.routes.distance(disk)
    }

    /// Returns whether the disk can be read: its node answers, and no recent failure affects reads.
    pub(crate) fn is_up(&self, disk: DiskId) -> bool {
        let fails = |down: Down| down.failure > Failure::Unwritable && self.counts(disk, &down);
        self.routes.is_reachable(disk) && !self.down.get(disk).is_some_and(fails)
    }

    /// Returns the disks that can be written to. Disks that are always late or unresponsive are included only if
    /// `include_late` is set.
    pub fn writable(&self, include_late: bool) -> BTreeSet<DiskId> {
        let disks = self.routes.disks().into_iter();
        disks
            .filter(|disk| self.is_writable(*disk, include_late))
            .collect()
    }

    /// Returns whether a disk is among the [writable](Nodes::writable) ones.
    pub(crate) fn is_writable(&self, disk: DiskId, include_late: bool) -> bool {
        let fails = |down: Down| {
            (!include_late || down.failure != Failure::Late) && self.counts(disk, &down)
        };
        self.routes.is_reachable(disk)
            && !self.down.get(disk).is_some_and(fails)
            && (include_late || self.unresponsive.get(disk).is_none() && !self.is_slow(disk))
            && !buggify("disk-passed-over")
    }

    /// Returns whether the status may change the list of unresponsive disks.
    pub(crate) fn suspects_a_disk(&self) -> bool {
        let now = self.clock.monotonic();
        let is_recent = |_, down: Down| {
            down.is_write && !down.failure.is_full() && now < down.until + tuning::DISK_DOWN_MAX
        };
        self.down.any(is_recent) || !self.unresponsive.is_empty()
    }

    /// Replaces the disks that hang or are slow according to their nodes. Those that have recovered are used at once.
    pub(crate) fn set_unresponsive(&self, disks: BTreeSet<DiskId>) {
        let listed = disks.iter().map(|disk| (*disk, ())).collect();
        let before = self.unresponsive.edit(|all| std::mem::replace(all, listed));
        for recovered in before.keys().filter(|disk| !disks.contains(*disk)) {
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
        // Only the text crosses the network.
        let names_limit = |why: &str| {
            matches!(
                errno_of(&ErrorMessage::parse(why.to_owned())),
                Some(Errno::NFILE | Errno::MFILE)
            )
        };
        self.down.edit(|all| {
            if let Some(down) = all.get_mut(&disk) {
                down.lacks_descriptors =
                    matches!(error, ShardError::Unavailable(why) if names_limit(why));
            }
        });
    }

    /// Returns whether a disk is left out of writes because its process had no file descriptor left.
    pub fn lacks_descriptors(&self) -> bool {
        self.down
            .any(|disk, down| down.lacks_descriptors && self.counts(disk, &down))
    }

    /// Adds a failed call to the evidence about the gateway's own port. Returns whether that port or the connection of the
    /// call explains the failure.
    fn weigh_unreachable(&self, disk: DiskId, begun: Duration) -> bool {
        // A quick failure is a response of the node or of its kernel.
        let Some(overdue) = self.clock.monotonic().checked_sub(begun + tuning::LATE_BY) else {
            return self.routes.own_port(disk) == OwnPort::Failing;
        };
        self.routes.note_timeout(disk);
        // If the disk has sealed other shards meanwhile, only the connection of this call was stuck.
        self.suspects_own_port(disk) || self.has_completed(disk, Completed::Seal, overdue)
    }

    fn note_failure(&self, disk: DiskId, failure: Failure, is_write: bool, begun: Duration) {
        let is_excused = failure == Failure::Unreachable && self.weigh_unreachable(disk, begun);
        self.down.edit(|all| {
            if let Some(down) = all.get_mut(&disk) {
                down.is_write |= is_write;
                down.is_excused &= is_excused;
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
                is_excused,
                is_write: is_write || before.is_some_and(|down| down.is_write),
                begun,
            };
            all.insert(disk, down);
        });
    }

    /// Records that the disk has sealed a shard in time.
    pub(crate) fn sealed_in_time(&self, disk: DiskId) {
        self.late.remove_if(disk, |_| true);
        self.down.remove_if(disk, |_| true);
    }

    /// Records that the disk was late with a call that began at `begun`, and returns whether it is always late. Writes
    /// then leave the disk out for a time that grows until the disk is in time once.
    pub(crate) fn was_late(&self, disk: DiskId, begun: Duration) -> bool {
        let is_always = self.late.edit(|all| {
            let (times, noted) = all.entry(disk).or_default();
            // Calls that were waiting at the same time waited for the same flush and count once.
            if begun >= *noted {
                *times = times.saturating_add(1);
                *noted = self.clock.monotonic();
            }
            *times >= tuning::LATE_WRITES
        });
        if is_always {
            self.failed(disk, Failure::Late, begun);
        }
        is_always
    }

    /// Records that the disk has reserved room. That clears only the failure of a full disk, because a disk that hangs
    /// can still reserve room.
    pub(crate) fn reserved_room(&self, disk: DiskId) {
        self.down.remove_if(disk, |down| down.failure.is_full());
    }

    /// Records that the disk has served a read. That does not clear failures of writes.
    pub(crate) fn served_read(&self, disk: DiskId) {
        let affects_reads = |down: Down| down.failure > Failure::Unwritable;
        if !self.down.get(disk).is_some_and(affects_reads) {
            return;
        }
        self.down.edit(|all| match all.get_mut(&disk) {
            Some(down) if down.failure <= Failure::Unwritable => {}
            Some(down) if down.is_write => down.failure = Failure::Unwritable,
            _ => drop(all.remove(&disk)),
        });
    }
}

#[cfg(test)]
mod tests;
