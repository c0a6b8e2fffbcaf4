//! The evidence about a disk: its unfinished operations, and the seconds in which it has stalled.
//!
//! The age of an operation counts calls of [`Activity::tick`] instead of time. A process or a machine that was paused
//! therefore does not blame its disks.

mod watched_disk;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_world::{Clock, lock};

pub(crate) use cairn_world::slowness::Stalls;
pub(crate) use watched_disk::WatchedDisk;

/// The interval between two calls of [`Activity::tick`].
pub(crate) const TICK: Duration = Duration::from_secs(1);
/// A tick that comes this long after the last one shows that the whole process was held up.
const TICK_LATE: Duration = Duration::from_millis(1_500);
/// A transfer that takes less time may have come from a cache, and does not show that the device works.
const TRANSFER_MIN: Duration = Duration::from_millis(2);
/// A disk that completes this many transfers between two ticks is busy. A hard disk completes at least 30.
const TRANSFERS_OF_BUSY: u64 = 8;

/// The kinds of operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Read,
    Write,
    Sync,
    /// Opens, lists, extends or removes files, or asks for the free space.
    File,
    /// Uses the index, which does its own I/O.
    Index,
}

impl Operation {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Sync => "sync",
            Self::File => "file operation",
            Self::Index => "lookup or update of the index",
        }
    }
}

/// What is known about a disk at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Evidence {
    /// The oldest unfinished operation and its age.
    pub(crate) oldest: Option<(Operation, Duration)>,
    /// The number of operations that have ever begun.
    pub(crate) begun: u64,
    pub(crate) stalls: Stalls,
}

impl Evidence {
    /// The age of the oldest unfinished operation.
    pub(crate) fn waited(&self) -> Duration {
        self.oldest.map(|(_, age)| age).unwrap_or_default()
    }
}

/// The transfers that the device has completed in less than a tick, since the last tick.
#[derive(Clone, Copy, Debug, Default)]
struct Transfers {
    reads: u64,
    writes: u64,
}

impl Transfers {
    /// Whether an operation that waits shows a stall, and not merely a long queue.
    fn leave_stalled(self, waiting: Operation) -> bool {
        match waiting {
            Operation::Read => self.reads + self.writes < TRANSFERS_OF_BUSY,
            // A frozen file system still serves reads.
            Operation::Write | Operation::Sync | Operation::File => self.writes < TRANSFERS_OF_BUSY,
            // The index may be on another disk, and its operations have no bounded size.
            Operation::Index => false,
        }
    }
}

#[derive(Debug, Default)]
struct State {
    ticks: u32,
    ticked_at: Duration,
    /// The tick in which the last stalled operation has ended. Those that still wait are in another stall then.
    stall_ended: u32,
    begun: u64,
    /// The unfinished operations in the order of their beginnings, each with its tick.
    running: BTreeMap<u64, (Operation, u32)>,
    transfers: Transfers,
    stalls: Stalls,
}

/// The operations of one disk.
#[derive(Debug)]
pub(crate) struct Activity {
    clock: Arc<dyn Clock>,
    state: Mutex<State>,
}

/// An operation that is unfinished until this is dropped.
#[derive(Debug)]
pub(crate) struct Running<'a> {
    activity: &'a Activity,
    number: u64,
    began: Duration,
}

impl Activity {
    pub(crate) fn new(clock: &Arc<dyn Clock>) -> Arc<Self> {
        Arc::new(Self {
            clock: Arc::clone(clock),
            state: Mutex::default(),
        })
    }

    pub(crate) fn begin(&self, operation: Operation) -> Running<'_> {
        let began = self.clock.monotonic();
        let mut state = lock(&self.state);
        state.begun += 1;
        let (number, tick) = (state.begun, state.ticks);
        state.running.insert(number, (operation, tick));
        Running {
            activity: self,
            number,
            began,
        }
    }

    /// Runs `work` as one operation.
    pub(crate) fn during<T>(&self, operation: Operation, work: impl FnOnce() -> T) -> T {
        let _running = self.begin(operation);
        work()
    }

    /// Makes all unfinished operations older by [`TICK`], and records whether the disk has stalled since the last call.
    pub(crate) fn tick(&self) {
        let now = self.clock.monotonic();
        let mut state = lock(&self.state);
        state.ticks = state.ticks.wrapping_add(1);
        let is_punctual = now.saturating_sub(state.ticked_at) < TICK_LATE;
        state.ticked_at = now;
        let transfers = std::mem::take(&mut state.transfers);
        let mut running = state.running.values();
        let age = running
            .find(|(operation, _)| is_punctual && transfers.leave_stalled(*operation))
            .map_or(0, |(_, tick)| state.ticks.wrapping_sub(*tick));
        let stall = state.ticks.wrapping_sub(state.stall_ended);
        state.stalls.add_second(age.min(stall.saturating_add(1)));
    }

    pub(crate) fn evidence(&self) -> Evidence {
        let state = lock(&self.state);
        let aged = |(operation, tick): &(Operation, u32)| {
            (*operation, TICK * state.ticks.wrapping_sub(*tick))
        };
        Evidence {
            oldest: state.running.values().next().map(aged),
            begun: state.begun,
            stalls: state.stalls.clone(),
        }
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        let took = self.activity.clock.monotonic().saturating_sub(self.began);
        let mut state = lock(&self.activity.state);
        let ended = state.running.remove(&self.number);
        if ended.is_some_and(|(_, tick)| state.ticks.wrapping_sub(tick) > 1) {
            state.stall_ended = state.ticks;
        }
        if !(TRANSFER_MIN..TICK).contains(&took) {
            return;
        }
        match ended {
            Some((Operation::Read, _)) => state.transfers.reads += 1,
            Some((Operation::Write, _)) => state.transfers.writes += 1,
            Some((Operation::Sync | Operation::File | Operation::Index, _)) | None => {}
        }
    }
}
