//! What the disks really hold, for the checks that run during faults and cannot ask the cluster.
//!
//! ```text
//!   a node runs      the indexes of its disks
//!   it has ended     what these had at the end
//!   it is damaged    unknown, because the cluster may not have noticed a loss yet
//! ```

mod pools;
pub(crate) mod protection;
pub(crate) mod releases;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use cairn_metadata::Metadata;
use cairn_model::{DiskId, Incarnation};
use cairn_state::query;
use cairn_storage_node::StorageNode;
use cairn_wire::metadata::{ClusterAnswer, Disk, DiskStatus, PartitionRow};

use crate::clock::TrueTime;
use crate::network::Services;

/// Number of violations that are kept. One fault usually concerns many shards.
const VIOLATIONS_MAX: usize = 8;

/// The shards on a disk.
#[derive(Clone, Debug)]
enum Holding {
    Known(Arc<BTreeSet<(Incarnation, u8)>>),
    Unknown,
}

impl Holding {
    /// Those of each disk of a node.
    fn all(storage: &StorageNode) -> impl Iterator<Item = (Bytes, Self)> {
        let disks = storage.disks().into_iter().filter_map(|status| status.disk);
        disks.map(|disk| (Bytes::copy_from_slice(&disk.0), Self::of(storage, disk)))
    }

    fn of(storage: &StorageNode, disk: DiskId) -> Self {
        let found = storage.inventory(disk, None, usize::MAX).ok();
        found.map_or(Self::Unknown, |found| {
            let shards = found.iter().map(|one| (one.incarnation, one.shard));
            Self::Known(Arc::new(shards.collect()))
        })
    }

    fn has(&self, incarnation: Incarnation, shard: u8) -> bool {
        matches!(self, Self::Known(shards) if shards.contains(&(incarnation, shard)))
    }

    fn may_have(&self, incarnation: Incarnation, shard: u8) -> bool {
        matches!(self, Self::Unknown) || self.has(incarnation, shard)
    }
}

/// How far a replica of the metadata has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct ReplicaProgress {
    generation: u32,
    applied: u64,
}

impl ReplicaProgress {
    fn of(metadata: &Metadata) -> Self {
        let host = metadata.host();
        let row = query::cluster_row(host.stale_view().as_ref())
            .ok()
            .flatten();
        Self {
            generation: row.map_or(0, |row| row.generation),
            applied: host.metrics().applied.map_or(0, |position| position.index),
        }
    }
}

/// When a voter has last heard that each disk works.
#[derive(Debug, Default)]
struct Hearing {
    started: Duration,
    ready_at: BTreeMap<Bytes, Duration>,
}

#[derive(Debug, Default)]
struct State {
    ended: BTreeMap<Bytes, Holding>,
    /// The farthest that a replica had come when it ended.
    ended_replicas: ReplicaProgress,
    damaged: BTreeSet<u64>,
    hearings: BTreeMap<u64, Hearing>,
    /// The shards that are left on a disk although it has carried out their release.
    passed_over: BTreeSet<(DiskId, Incarnation, u8)>,
    violations: Vec<String>,
    counts: BTreeMap<&'static str, u64>,
}

/// The knowledge of one cluster's disks. All clones share its state.
#[derive(Clone, Debug)]
pub(crate) struct DiskTruth {
    time: TrueTime,
    state: Arc<Mutex<State>>,
}

impl DiskTruth {
    pub(crate) fn new(time: TrueTime) -> Self {
        Self {
            time,
            state: Arc::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Notes that a node starts, and has heard of no other one yet.
    pub(crate) fn note_start(&self, node: u64) {
        let hearing = Hearing {
            started: self.time.elapsed(),
            ..Hearing::default()
        };
        self.state().hearings.insert(node, hearing);
    }

    /// Notes what a node has when it ends.
    pub(crate) fn note_end(&self, storage: &StorageNode, metadata: Option<&Metadata>) {
        let progress = metadata.map(ReplicaProgress::of).unwrap_or_default();
        let mut state = self.state();
        state.ended.extend(Holding::all(storage));
        state.ended_replicas = state.ended_replicas.max(progress);
    }

    /// Notes that a fault may have destroyed shards of a node.
    pub(crate) fn note_damage(&self, node: u64) {
        self.state().damaged.insert(node);
    }

    /// Notes that the report of a node has reached a voter.
    pub(crate) fn note_report(&self, voter: u64, disks: &[DiskStatus]) {
        for disk in disks.iter().filter(|disk| disk.ready) {
            let mut state = self.state();
            let hearing = state.hearings.entry(voter).or_default();
            hearing
                .ready_at
                .insert(disk.disk.clone(), self.time.elapsed());
        }
    }

    /// How long a voter has not heard that the disk of another node works.
    fn silence(&self, voter: u64, member: &Disk) -> Duration {
        let state = self.state();
        let hearing = state.hearings.get(&voter).filter(|_| voter != member.node);
        hearing.map_or(Duration::ZERO, |hearing| {
            let heard = hearing
                .ready_at
                .get(&member.disk)
                .unwrap_or(&hearing.started);
            self.time.elapsed() - *heard
        })
    }

    /// The shards of every disk that has ever been open.
    fn holdings(&self, running: &[Services], cluster: &ClusterAnswer) -> BTreeMap<Bytes, Holding> {
        let state = self.state();
        let mut holdings = state.ended.clone();
        for services in running {
            if let Some(storage) = &services.storage {
                holdings.extend(Holding::all(storage));
            }
        }
        let damaged = cluster
            .disks
            .iter()
            .filter(|one| state.damaged.contains(&one.node));
        holdings.extend(damaged.map(|one| (one.disk.clone(), Holding::Unknown)));
        holdings
    }

    fn note_violation(&self, violation: String) {
        let mut state = self.state();
        if state.violations.len() < VIOLATIONS_MAX {
            let at = self.time.elapsed();
            state.violations.push(format!("{violation} (at {at:?})"));
        }
    }

    /// Adds to the number of checks of one kind.
    pub(crate) fn count(&self, what: &'static str, number: usize) {
        *self.state().counts.entry(what).or_default() += number as u64;
    }

    /// Returns the violations so far as an error.
    pub(crate) fn verdict(&self) -> Result<(), String> {
        let state = self.state();
        if state.violations.is_empty() {
            return Ok(());
        }
        Err(state.violations.join("; "))
    }

    /// How much was checked.
    pub(crate) fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.state().counts.clone()
    }
}

/// The row of the partition that an incarnation belongs to.
fn row_of(cluster: &ClusterAnswer, incarnation: Incarnation) -> Option<&PartitionRow> {
    cluster.partition(incarnation.partition_number(cluster.partition_bits))
}

/// The disk of a slot, followed by its next one if it moves.
fn slot_disks(row: &PartitionRow, slot: u8) -> Vec<&Bytes> {
    let slot = usize::from(slot);
    let disks = row.current.get(slot).into_iter().chain(row.next.get(slot));
    disks.filter(|disk| !disk.is_empty()).collect()
}

/// The node of a disk that is a member.
fn node_of(cluster: &ClusterAnswer, disk: &[u8]) -> Option<u64> {
    let member = cluster.disks.iter().find(|member| member.disk == disk);
    member.map(|member| member.node)
}

fn is_lost(cluster: &ClusterAnswer, disk: &[u8]) -> bool {
    (cluster.leaving.iter()).any(|one| one.lost && one.disk == disk)
}
