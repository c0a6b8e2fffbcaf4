//! Injects random faults and ends them again, so that the cluster can recover.
//!
//! ```text
//!   draw ─> selects kinds of faults and their frequency       (few kinds at a time find errors that all kinds would hide)
//!   storm: pause ─ act ─ pause ─ act ...   each fault ends after a while of its own, or in `heal`
//! ```
//!
//! In one storm, shards can be destroyed on one machine only. In the worst case, an acknowledged chunk has
//! just one redundant shard. All other faults can occur on any machine at any time.

mod acts;
mod disks;
mod slots;
mod voters;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cairn_model::DiskId;
use cairn_wire::metadata::AcceptClock;
use cairn_wire::metadata::entry::Command;
use cairn_world::sim::SeededRng;

use crate::cluster::{Cluster, VOTERS};
use crate::focus::Focus;
use crate::gateway::GatewayProcess;
use crate::machine::End;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// A node loses power or is killed, and starts again later.
    NodeEnds,
    /// All nodes lose power at the same time.
    Outage,
    /// A node is stopped in an orderly way and started again.
    NodeRestarts,
    /// A gateway is killed or stopped.
    GatewayEnds,
    /// The network is split into two parts.
    Split,
    /// One process cannot send to another one.
    OneWay,
    /// The leader is disconnected from all other nodes.
    LeaderCutOff,
    /// Messages are lost, delayed and repeated.
    Weather,
    /// The disks of a node are slow.
    SlowDisks,
    /// A process stands still for longer than all timeouts. The monotonic clock of a gateway may stop too.
    Pause,
    /// The wall clock of a machine jumps or stands still.
    ClockJump,
    /// A read or sync of a data disk fails.
    ShardDiskFails,
    /// A sync of a voter's journal fails.
    JournalFails,
    /// A data disk is full.
    DiskFull,
    /// Bits of stored shards are flipped.
    Rot,
    /// A block of a data disk is written to a wrong place.
    Misdirected,
    /// A machine is destroyed with all its disks, and another one joins.
    MachineLost,
    /// A bit of a voter's journal is flipped, and the voter restarts.
    JournalRot,
    /// A voter restarts with an empty disk and its old id.
    JournalEmptied,
    /// A voter restarts with a store that silently lost a batch of writes.
    BatchLost,
    /// A new machine joins, and partitions move to it.
    Growth,
    /// A disk is marked as leaving, and its data moves to others.
    DiskLeaves,
    /// A voter receives all messages late.
    Lag,
    /// Voters lose power repeatedly during elections.
    Elections,
    /// A voter loses power directly after its vote and can then reach only the old leader.
    DiesAfterVoting,
    /// A gateway reaches the disks but no voter, for longer than its session lives.
    GatewayCutOff,
    /// A node is killed and loses the index of its disk.
    IndexLost,
    /// A disk is marked as leaving, and the mark is taken back.
    DiskReturns,
    /// A node is down for so long that its disk may be emptied.
    NodeAbsent,
    /// Releases are held back, and earlier ones arrive again.
    LateReleases,
}

impl Kind {
    const ALL: [Self; 30] = [
        Self::NodeEnds,
        Self::Outage,
        Self::NodeRestarts,
        Self::GatewayEnds,
        Self::Split,
        Self::OneWay,
        Self::LeaderCutOff,
        Self::Weather,
        Self::SlowDisks,
        Self::Pause,
        Self::ClockJump,
        Self::ShardDiskFails,
        Self::JournalFails,
        Self::DiskFull,
        Self::Rot,
        Self::Misdirected,
        Self::MachineLost,
        Self::JournalRot,
        Self::JournalEmptied,
        Self::BatchLost,
        Self::Growth,
        Self::DiskLeaves,
        Self::Lag,
        Self::Elections,
        Self::DiesAfterVoting,
        Self::GatewayCutOff,
        Self::IndexLost,
        Self::DiskReturns,
        Self::NodeAbsent,
        Self::LateReleases,
    ];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::NodeEnds => "node ends",
            Self::Outage => "outage",
            Self::NodeRestarts => "node restarts",
            Self::GatewayEnds => "gateway ends",
            Self::Split => "split",
            Self::OneWay => "one way",
            Self::LeaderCutOff => "leader cut off",
            Self::Weather => "weather",
            Self::SlowDisks => "slow disks",
            Self::Pause => "pause",
            Self::ClockJump => "clock jump",
            Self::ShardDiskFails => "shard disk fails",
            Self::JournalFails => "journal fails",
            Self::DiskFull => "disk full",
            Self::Rot => "rot",
            Self::Misdirected => "misdirected",
            Self::MachineLost => "machine lost",
            Self::JournalRot => "journal rot",
            Self::JournalEmptied => "journal emptied",
            Self::BatchLost => "batch lost",
            Self::Growth => "growth",
            Self::DiskLeaves => "disk leaves",
            Self::Lag => "lag",
            Self::Elections => "elections",
            Self::DiesAfterVoting => "dies after voting",
            Self::GatewayCutOff => "gateway cut off",
            Self::IndexLost => "index lost",
            Self::DiskReturns => "disk returns",
            Self::NodeAbsent => "node absent",
            Self::LateReleases => "late releases",
        }
    }

    /// Whether the fault may destroy shards permanently.
    const fn destroys(self) -> bool {
        matches!(
            self,
            Self::Rot
                | Self::Misdirected
                | Self::MachineLost
                | Self::JournalRot
                | Self::JournalEmptied
        )
    }
}

/// An action that ends a fault.
#[derive(Clone, Debug)]
enum Undo {
    Start(u64),
    StartGateway(usize),
    Lines,
    Weather,
    Fast(u64),
    Prompt(u64),
    Resume(u64),
    ResumeGateway(usize),
    Room(u64),
    Restart(u64),
    Stay(DiskId),
    Releases,
}

/// The faults of a run.
pub(crate) struct Faults {
    random: SeededRng,
    weights: BTreeMap<Kind, u64>,
    /// Whether jumps of the clock always hit the leader, because a planted bug needs them.
    leader_jumps: bool,
    /// Mean pause between two faults.
    rest: Duration,
    undo: BTreeMap<(Duration, u64), Undo>,
    undos: u64,
    /// The only machine whose shards may be destroyed in this storm.
    victim: Option<u64>,
    /// A voter that has lost its journal. It must be replaced.
    journal_lost: Option<u64>,
    /// Destroyed machines whose disks are still members.
    leaving: Vec<(u64, DiskId)>,
    /// Machines that will be removed after their disks are empty.
    emptying: Vec<(u64, DiskId)>,
    /// Disks that were marked as leaving, and must stay.
    returning: BTreeSet<DiskId>,
    down: BTreeSet<u64>,
    /// Machines with damaged disks. Their inventory is unreliable.
    rotten: BTreeSet<u64>,
    pub(crate) counts: BTreeMap<&'static str, u64>,
    /// Errors that no fault explains.
    pub(crate) violations: Vec<String>,
}

impl Faults {
    /// Selects the kinds of faults and their frequency. The kinds of `focus` are always included.
    pub(crate) fn draw(seed: u64, focus: &Focus) -> Self {
        let mut random = SeededRng::new(seed);
        let mut weights = BTreeMap::new();
        for kind in Kind::ALL {
            // Select half of the kinds with random weights, or fewer if `focus` has some.
            let (numerator, denominator) = if focus.kinds.is_empty() {
                (1, 2)
            } else {
                (1, 5)
            };
            if random.chance(numerator, denominator) {
                weights.insert(kind, 1 + random.below(10));
            }
        }
        for kind in focus.kinds {
            *weights.entry(*kind).or_default() += 10;
        }
        if weights.is_empty() {
            weights.insert(Kind::NodeEnds, 1);
        }
        let rest = Duration::from_millis(500 + random.below(10_000));
        Self {
            random,
            weights,
            leader_jumps: focus.kinds.contains(&Kind::ClockJump),
            rest,
            undo: BTreeMap::new(),
            undos: 0,
            victim: None,
            journal_lost: None,
            leaving: Vec::new(),
            emptying: Vec::new(),
            returning: BTreeSet::new(),
            down: BTreeSet::new(),
            rotten: BTreeSet::new(),
            counts: BTreeMap::new(),
            violations: Vec::new(),
        }
    }

    /// Leaves out a kind of fault.
    pub(crate) fn without(mut self, kind: Kind) -> Self {
        self.weights.remove(&kind);
        self.weights.entry(Kind::GatewayEnds).or_insert(1);
        self
    }

    /// The selected kinds, for the log.
    pub(crate) fn kinds(&self) -> Vec<String> {
        let kinds = self.weights.iter();
        kinds
            .map(|(kind, weight)| format!("{} x{weight}", kind.name()))
            .collect()
    }

    /// Injects faults for this duration.
    pub(crate) async fn storm(&mut self, cluster: &mut Cluster, lasting: Duration) {
        self.victim = None;
        let end = cluster.time.elapsed() + lasting;
        let mut next = cluster.time.elapsed() + self.some(self.rest);
        loop {
            let undo = self.undo.keys().next().map_or(end, |(due, _)| *due);
            let due = next.min(undo).min(end);
            let now = cluster.time.elapsed();
            tokio::time::sleep(due.saturating_sub(now)).await;
            if due >= end {
                return;
            }
            if undo <= next {
                self.undo_next(cluster).await;
            } else {
                self.act(cluster).await;
                next = cluster.time.elapsed() + self.some(self.rest);
            }
        }
    }

    /// Returns a random duration of up to twice the mean.
    fn some(&mut self, mean: Duration) -> Duration {
        let most = u64::try_from(mean.as_millis() * 2).unwrap();
        Duration::from_millis(1 + self.random.below(most))
    }

    fn later(&mut self, cluster: &Cluster, mean: Duration, undo: Undo) {
        let due = cluster.time.elapsed() + self.some(mean);
        self.undos += 1;
        self.undo.insert((due, self.undos), undo);
    }

    fn draw_kind(&mut self) -> Kind {
        let all: u64 = self.weights.values().sum();
        let mut left = self.random.below(all);
        for (kind, weight) in &self.weights {
            if left < *weight {
                return *kind;
            }
            left -= weight;
        }
        Kind::NodeEnds
    }

    fn pick(&mut self, ids: &[u64]) -> Option<u64> {
        self.random.pick(ids).copied()
    }

    fn running(cluster: &Cluster) -> Vec<u64> {
        cluster.nodes.keys().copied().collect()
    }

    /// The machine whose shards may be destroyed in this storm.
    fn victim(&mut self, cluster: &Cluster) -> Option<u64> {
        if self.victim.is_none() {
            let running = Self::running(cluster);
            self.victim = self.pick(&running);
        }
        self.victim
    }

    async fn undo_next(&mut self, cluster: &mut Cluster) {
        let Some((_, undo)) = self.undo.pop_first() else {
            return;
        };
        match undo {
            Undo::Start(id) => self.start(cluster, id).await,
            Undo::StartGateway(index) => {
                if cluster
                    .gateways
                    .lock()
                    .unwrap()
                    .get(index)
                    .is_some_and(Option::is_none)
                {
                    cluster.start_gateway(index);
                }
            }
            Undo::Lines => cluster.network.mend_lines(),
            Undo::Weather => cluster.network.set_weather(crate::network::Weather::fair()),
            Undo::Fast(id) => cluster.network.slow_disks(id, Duration::ZERO),
            Undo::Prompt(id) => cluster.network.lag(id, Duration::ZERO),
            Undo::Resume(id) => {
                if let Some(node) = cluster.nodes.get(&id) {
                    node.process.resume();
                }
            }
            Undo::ResumeGateway(index) => {
                if let Some(Some(gateway)) = cluster.gateways.lock().unwrap().get(index) {
                    gateway.resume();
                }
            }
            Undo::Room(id) => disks::give_room(cluster, id),
            Undo::Stay(disk) => cluster.request_keeping(disk).await,
            Undo::Releases => {
                cluster.network.hold_releases(false);
                Self::repeat_releases(cluster);
            }
            Undo::Restart(id) => {
                let how = self.how();
                cluster.crash(id, how);
                self.down.insert(id);
                self.start(cluster, id).await;
            }
        }
    }

    /// Starts the node of a machine that is down. If the node does not start, its disk faults are ended and it
    /// is started again later.
    async fn start(&mut self, cluster: &mut Cluster, id: u64) {
        if cluster.nodes.contains_key(&id) || !cluster.machines.contains_key(&id) {
            self.down.remove(&id);
            return;
        }
        match cluster.start(id).await {
            Ok(()) => drop(self.down.remove(&id)),
            Err(error) => {
                tracing::warn!(id, error, "a machine does not start");
                if let Some(machine) = cluster.machines.get(&id) {
                    machine.clear_faults();
                }
                self.later(cluster, Duration::from_secs(5), Undo::Start(id));
            }
        }
    }

    /// Ends all faults, so that the cluster can repair the rest itself. Returns whether an operator accepted
    /// a jump of the cluster's clock.
    pub(crate) async fn heal(&mut self, cluster: &mut Cluster) -> Result<bool, String> {
        self.undo.clear();
        cluster.network.mend();
        if let Some(id) = self.journal_lost.take() {
            self.lose(cluster, id).await;
        }
        for time in cluster.gateway_times.iter() {
            time.set_right();
        }
        for machine in cluster.machines.values() {
            machine.time.set_right();
            machine.clear_faults();
        }
        let ids: Vec<u64> = cluster.machines.keys().copied().collect();
        for id in &ids {
            disks::give_room(cluster, *id);
            if let Some(node) = cluster.nodes.get(id) {
                node.process.resume();
            }
            if disks::has_failed(cluster, *id) {
                cluster.crash(*id, End::Kill);
            }
            if !cluster.nodes.contains_key(id) {
                let started = cluster.start(*id).await;
                started.map_err(|error| format!("node {id} does not start: {error}"))?;
            }
        }
        self.down.clear();
        for index in 0..cluster.gateway_times.len() {
            let there = {
                let gateways = cluster.gateways.lock().unwrap();
                let there = gateways.get(index).cloned().flatten();
                there.inspect(GatewayProcess::resume)
            };
            if there.is_none() {
                cluster.start_gateway(index);
            }
        }
        // A new leader takes a jump of a few hours for idle time, and follows it without a suspension.
        let row = cluster.cluster().await?;
        let ahead_ms = row.time_ms.saturating_sub(cluster.time.unix_millis());
        let leapt = row.clock_suspended || ahead_ms > cairn_model::limits::CLOCK_JUMP_MAX_MS;
        if leapt {
            let accept = Command::AcceptClock(AcceptClock::default());
            cluster.command(accept).await?;
        }
        self.keep_returning_disks(cluster).await?;
        self.replace(cluster).await?;
        Self::check_rejoins(cluster)?;
        Ok(leapt)
    }

    /// Adds a new machine for each destroyed one and removes the destroyed ones from the members.
    async fn replace(&mut self, cluster: &mut Cluster) -> Result<(), String> {
        for (id, disk) in std::mem::take(&mut self.leaving) {
            let voters = cluster.machines.values();
            let voters = voters.filter(|machine| machine.voter.is_some()).count();
            let is_voter = voters < usize::try_from(VOTERS).unwrap();
            cluster.join(is_voter).await?;
            cluster.forget(id, disk).await?;
        }
        for (id, disk) in std::mem::take(&mut self.emptying) {
            cluster.remove_machine(id, disk).await?;
        }
        Ok(())
    }
}
