//! The simulated network. It delays, reorders, loses and repeats calls between processes, and can block one
//! or both directions of a connection.
//!
//! ```text
//!   caller ── courier ──(delay, blocked?)──> server process: a task of its own ──(delay, blocked?)──> caller
//!      └─ waits until its time limit; the courier then ends or continues at random
//! ```

pub(crate) mod metadata;
pub(crate) mod raft;
pub(crate) mod releases;
pub(crate) mod shards;

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use cairn_metadata::Metadata;
use cairn_rpc::{MetadataService, ShardRebuild};
use cairn_storage_node::StorageNode;
use cairn_world::sim::SeededRng;
use tokio::sync::oneshot;
use tokio::task::AbortHandle;

use crate::process::Process;
use crate::trace::Trace;
use crate::truth::DiskTruth;
use releases::ReleaseCall;

/// Frequency of network faults. All frequencies are per thousand calls.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Weather {
    /// Lost requests and lost responses.
    pub(crate) lost: u64,
    /// Repeated requests, if the protocol allows repetition.
    pub(crate) repeated: u64,
    /// Calls that take a hundred times as long.
    pub(crate) late: u64,
    /// Maximum normal delay in one direction.
    pub(crate) delay: Duration,
    /// Whether all commands to the metadata are lost. Queries are not.
    pub(crate) loses_commands: bool,
}

impl Weather {
    pub(crate) fn fair() -> Self {
        Self {
            delay: Duration::from_millis(2),
            ..Self::default()
        }
    }
}

/// The services of a process. A gateway has none in this network.
#[derive(Clone)]
pub(crate) struct Services {
    pub(crate) process: Process,
    pub(crate) metadata: Option<Arc<Metadata>>,
    /// The client of the whole metadata group, for calls that the node forwards.
    pub(crate) group: Option<Arc<dyn MetadataService>>,
    pub(crate) storage: Option<Arc<StorageNode>>,
    pub(crate) rebuild: Option<Arc<dyn ShardRebuild>>,
}

/// Why a call has no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    /// The call was not executed.
    NotSent,
    /// The call may have been executed.
    NoAnswer,
}

/// The network. All clones share its state.
#[derive(Clone)]
pub(crate) struct Network(Arc<Mutex<Lines>>);

struct Lines {
    there: BTreeMap<u64, Services>,
    /// Blocked directions, as (from, to).
    cut: BTreeSet<(u64, u64)>,
    /// Nodes with slow disks, and the maximum delay.
    slow: BTreeMap<u64, Duration>,
    /// Nodes that receive all messages late, and the delay.
    lag: BTreeMap<u64, Duration>,
    /// Processes that receive all responses late, and the delay.
    late_answers: BTreeMap<u64, Duration>,
    /// How often each process has asked a replica on another machine for an object.
    remote_lookups: BTreeMap<u64, u64>,
    weather: Weather,
    /// Copies of releases that were sent.
    releases: Vec<ReleaseCall>,
    holds_releases: bool,
    truth: DiskTruth,
    random: SeededRng,
    trace: Trace,
    counts: Counts,
}

/// Counters of the network.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) calls: u64,
    pub(crate) lost: u64,
    pub(crate) repeated: u64,
    pub(crate) repeated_releases: u64,
    pub(crate) cut: u64,
}

/// The randomly selected course of a call.
#[derive(Clone, Copy, Debug)]
struct Fate {
    lost: bool,
    answer_lost: bool,
    /// Whether the call waits for a blocked connection instead of being lost.
    waits: bool,
    /// Whether the call ends when its caller stops waiting. Otherwise it is still executed.
    turns_back: bool,
    there: Duration,
    back: Duration,
}

/// Interval at which a waiting call checks whether the connection is free again.
const MENDED: Duration = Duration::from_millis(200);

impl std::fmt::Debug for Network {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Network")
    }
}

impl Network {
    pub(crate) fn new(seed: u64, trace: Trace, truth: DiskTruth) -> Self {
        Self(Arc::new(Mutex::new(Lines {
            there: BTreeMap::new(),
            cut: BTreeSet::new(),
            slow: BTreeMap::new(),
            lag: BTreeMap::new(),
            late_answers: BTreeMap::new(),
            remote_lookups: BTreeMap::new(),
            weather: Weather::fair(),
            releases: Vec::new(),
            holds_releases: false,
            truth,
            random: SeededRng::new(seed),
            trace,
            counts: Counts::default(),
        })))
    }

    fn lines(&self) -> MutexGuard<'_, Lines> {
        self.0.lock().unwrap()
    }

    /// Connects a process to the network.
    pub(crate) fn connect(&self, services: Services) {
        let id = services.process.id;
        self.lines().there.insert(id, services);
    }

    pub(crate) fn disconnect(&self, id: u64) {
        self.lines().there.remove(&id);
    }

    /// The services of all processes that run or stand still.
    pub(crate) fn running(&self) -> Vec<Services> {
        self.lines().there.values().cloned().collect()
    }

    /// What the disks of the processes really hold.
    pub(crate) fn truth(&self) -> DiskTruth {
        self.lines().truth.clone()
    }

    pub(crate) fn set_weather(&self, weather: Weather) {
        self.lines().weather = weather;
    }

    /// Blocks all messages from `from` to `to`.
    pub(crate) fn cut_way(&self, from: u64, to: u64) {
        self.lines().cut.insert((from, to));
    }

    /// Ends all faults of the network and all delays of disks.
    pub(crate) fn mend(&self) {
        let mut lines = self.lines();
        lines.cut.clear();
        lines.slow.clear();
        lines.lag.clear();
        lines.late_answers.clear();
        lines.holds_releases = false;
        lines.weather = Weather::fair();
    }

    /// Unblocks all connections.
    pub(crate) fn mend_lines(&self) {
        self.lines().cut.clear();
    }

    /// Delays the disks of a node by up to this time.
    pub(crate) fn slow_disks(&self, node: u64, up_to: Duration) {
        self.lines().slow.insert(node, up_to);
    }

    /// Delays all messages to a node by this time.
    pub(crate) fn lag(&self, node: u64, by: Duration) {
        self.lines().lag.insert(node, by);
    }

    /// Delays the responses to all calls of a process by this time.
    pub(crate) fn delay_answers(&self, caller: u64, by: Duration) {
        self.lines().late_answers.insert(caller, by);
    }

    /// How often a process has asked a replica on another machine for an object since the last call of this function.
    pub(crate) fn take_remote_lookups(&self, caller: u64) -> u64 {
        self.lines().remote_lookups.remove(&caller).unwrap_or(0)
    }

    pub(crate) fn counts(&self) -> Counts {
        self.lines().counts
    }

    /// Returns a random delay for the disks of a node.
    fn disk_time(&self, node: u64) -> Duration {
        let mut lines = self.lines();
        let most = lines.slow.get(&node).copied().unwrap_or_default();
        let most = u64::try_from(most.as_micros()).unwrap();
        Duration::from_micros(lines.random.below(most + 1))
    }

    fn is_cut(&self, from: u64, to: u64) -> bool {
        self.lines().cut.contains(&(from, to))
    }

    fn loses_command(&self) -> bool {
        let mut lines = self.lines();
        let is_lost = lines.weather.loses_commands;
        lines.counts.lost += u64::from(is_lost);
        is_lost
    }

    fn is_repeated(&self) -> bool {
        let mut lines = self.lines();
        let times = lines.weather.repeated;
        let repeated = lines.random.chance(times, 1_000);
        lines.counts.repeated += u64::from(repeated);
        repeated
    }

    /// Calls the process `to`, which runs `serve` in one of its own tasks.
    pub(crate) async fn call<T, F>(
        &self,
        caller: &Process,
        to: u64,
        patience: Duration,
        serve: impl FnOnce(Services) -> F + Send + 'static,
    ) -> Result<T, Loss>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        if caller.is_dead() {
            tokio::time::sleep(Duration::from_millis(50)).await;
            return Err(Loss::NoAnswer);
        }
        let fate = self.lines().fate(caller.id, to);
        let (told, answer) = oneshot::channel();
        let courier = Courier {
            network: self.clone(),
            caller: caller.clone(),
            to,
            fate,
            patience,
        };
        let task = tokio::spawn(courier.run(serve, told));
        let _turning = TurnBack {
            task: fate.turns_back.then(|| task.abort_handle()),
        };
        let outcome = tokio::select! {
            biased;
            outcome = answer => outcome.unwrap_or(Err(Loss::NoAnswer)),
            () = tokio::time::sleep(patience) => Err(Loss::NoAnswer),
        };
        caller.running().await;
        outcome
    }
}

impl Lines {
    fn delay(&mut self) -> Duration {
        let longest = u64::try_from(self.weather.delay.as_micros()).unwrap();
        // Most calls are fast.
        let micros = 50 + self.random.below(longest + 1) * self.random.below(5) / 4;
        let late = self.random.chance(self.weather.late, 1_000);
        Duration::from_micros(if late { micros * 100 } else { micros })
    }

    fn fate(&mut self, from: u64, to: u64) -> Fate {
        let late = self.late_answers.get(&from).copied().unwrap_or_default();
        let lag = self.lag.get(&to).copied().unwrap_or_default();
        let lost = self.weather.lost;
        self.counts.calls += 1;
        Fate {
            lost: self.random.chance(lost, 1_000),
            answer_lost: self.random.chance(lost, 1_000),
            waits: self.random.chance(1, 2),
            turns_back: self.random.chance(1, 2),
            there: self.delay() + lag,
            back: self.delay() + late,
        }
    }
}

/// Ends the courier together with its caller.
struct TurnBack {
    task: Option<AbortHandle>,
}

impl Drop for TurnBack {
    fn drop(&mut self) {
        if let Some(task) = &self.task {
            task.abort();
        }
    }
}

/// A call on its way to the server and back.
struct Courier {
    network: Network,
    caller: Process,
    to: u64,
    fate: Fate,
    patience: Duration,
}

impl Courier {
    async fn run<T, F>(
        self,
        serve: impl FnOnce(Services) -> F + Send + 'static,
        told: oneshot::Sender<Result<T, Loss>>,
    ) where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let outcome = self.deliver(serve).await;
        // The caller may have stopped waiting.
        told.send(outcome).ok();
    }

    async fn deliver<T, F>(
        &self,
        serve: impl FnOnce(Services) -> F + Send + 'static,
    ) -> Result<T, Loss>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        tokio::time::sleep(self.fate.there).await;
        if self.fate.lost {
            self.network.lines().counts.lost += 1;
            tokio::time::sleep(self.patience).await;
            return Err(Loss::NotSent);
        }
        self.wait_for_line(self.caller.id, self.to).await?;
        let services = {
            let lines = self.network.lines();
            let services = lines.there.get(&self.to).cloned();
            let (from, to) = (self.caller.id, self.to);
            lines
                .trace
                .note(&[1, from, to, u64::from(services.is_some())]);
            services.ok_or(Loss::NotSent)?
        };
        let process = services.process.clone();
        let served = process.spawn(serve(services));
        // A process that dies during the call sends no response.
        let answer = served.await.map_err(|_| Loss::NoAnswer)?;
        tokio::time::sleep(self.fate.back).await;
        if self.fate.answer_lost || process.is_dead() {
            self.network.lines().counts.lost += 1;
            tokio::time::sleep(self.patience).await;
            return Err(Loss::NoAnswer);
        }
        let back = self.wait_for_line(self.to, self.caller.id).await;
        back.map_err(|_| Loss::NoAnswer)?;
        Ok(answer)
    }

    /// Waits until the connection is unblocked, or loses the call.
    async fn wait_for_line(&self, from: u64, to: u64) -> Result<(), Loss> {
        let mut waited = Duration::ZERO;
        while self.network.is_cut(from, to) {
            if waited.is_zero() {
                self.network.lines().counts.cut += 1;
            }
            if !self.fate.waits || waited >= self.patience {
                tokio::time::sleep(self.patience).await;
                return Err(Loss::NotSent);
            }
            tokio::time::sleep(MENDED).await;
            waited += MENDED;
        }
        Ok(())
    }
}
