//! The evidence about a disk: its unfinished operations, and how long its recent ones took.
//!
//! Only operations that happen anyway are observed, so an idle disk is neither written nor woken. The age of an
//! operation counts calls of [`Activity::tick`] instead of time. A process or a machine that was paused therefore does
//! not blame its disks.

mod watched_disk;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_world::{Clock, lock};

pub(crate) use watched_disk::WatchedDisk;

/// The interval between two calls of [`Activity::tick`].
pub(crate) const TICK: Duration = Duration::from_secs(1);
/// An operation that takes this long is slow. A hard disk needs a fifth of it while all its threads are busy.
pub(crate) const SLOW: Duration = Duration::from_secs(1);
/// The number of recent operations of one kind whose median is the latency.
const SAMPLES: usize = 5;
/// How long a latency counts without another operation. Gateways try a late disk once a minute.
const SAMPLES_KEPT: Duration = Duration::from_secs(90);

/// The kinds of operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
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

    /// Whether all operations of this kind do a bounded amount of work, so that disks can be compared by them.
    fn is_comparable(self) -> bool {
        matches!(self, Self::Read | Self::Write | Self::Sync)
    }
}

/// How long the operations of one kind take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Latency {
    pub(crate) median: Duration,
    /// For how long completed operations have kept the median at [`SLOW`] or more.
    pub(crate) slow_for: Duration,
}

/// What is known about a disk at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Evidence {
    /// The oldest unfinished operation and its age.
    pub(crate) oldest: Option<(Operation, Duration)>,
    /// The kinds of operations that have completed lately.
    pub(crate) latencies: BTreeMap<Operation, Latency>,
}

impl Evidence {
    /// The age of the oldest unfinished operation.
    pub(crate) fn waited(&self) -> Duration {
        self.oldest.map(|(_, age)| age).unwrap_or_default()
    }
}

#[derive(Debug, Default)]
struct Samples {
    durations: VecDeque<Duration>,
    last_at: Duration,
    slow_since: Option<Duration>,
}

impl Samples {
    fn add(&mut self, began: Duration, now: Duration) {
        if began > self.last_at + SAMPLES_KEPT {
            *self = Self::default();
        }
        if self.durations.len() == SAMPLES {
            self.durations.pop_front();
        }
        self.durations.push_back(now.saturating_sub(began));
        self.last_at = now;
        let slow = self.durations.iter().filter(|took| **took >= SLOW).count();
        self.slow_since = (slow > SAMPLES / 2).then(|| self.slow_since.unwrap_or(now));
    }

    fn latency(&self) -> Latency {
        let mut sorted = Vec::from(self.durations.clone());
        sorted.sort_unstable();
        let slow_since = self.slow_since.unwrap_or(self.last_at);
        Latency {
            median: sorted.get(sorted.len() / 2).copied().unwrap_or_default(),
            slow_for: self.last_at.saturating_sub(slow_since),
        }
    }
}

#[derive(Debug, Default)]
struct State {
    ticks: u32,
    begun: u64,
    /// The unfinished operations in the order of their beginnings, each with its tick.
    running: BTreeMap<u64, (Operation, u32)>,
    samples: BTreeMap<Operation, Samples>,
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

    /// Makes all unfinished operations older by [`TICK`].
    pub(crate) fn tick(&self) {
        let mut state = lock(&self.state);
        state.ticks = state.ticks.wrapping_add(1);
    }

    pub(crate) fn evidence(&self) -> Evidence {
        let now = self.clock.monotonic();
        let state = lock(&self.state);
        let aged = |(operation, tick): &(Operation, u32)| {
            (*operation, TICK * state.ticks.wrapping_sub(*tick))
        };
        let samples = state.samples.iter();
        let recent = samples.filter(|(_, samples)| now < samples.last_at + SAMPLES_KEPT);
        Evidence {
            oldest: state.running.values().next().map(aged),
            latencies: recent
                .map(|(operation, samples)| (*operation, samples.latency()))
                .collect(),
        }
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        let now = self.activity.clock.monotonic();
        let mut state = lock(&self.activity.state);
        if let Some((operation, _)) = state.running.remove(&self.number)
            && operation.is_comparable()
        {
            let samples = state.samples.entry(operation).or_default();
            samples.add(self.began, now);
        }
    }
}
