//! What a process knows about its own health, and tells the voters with its heartbeats.
//!
//! ```text
//!   disks, metadata, links, clock ── FaultSource ──> HealthBoard ──> heartbeats ──> status, /health, cairn_fault
//! ```
//!
//! Faults are not stored. Each source derives them from its evidence when it is asked, so a fault ends with its cause.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use cairn_model::{DiskId, limits};

use crate::lock;
use crate::real::ProcessMeter;
use crate::voter_clocks::VoterClocks;

/// How long heartbeats reuse a list of faults. A process sends one heartbeat to each member at the same moment.
const FAULTS_REUSED: Duration = Duration::from_millis(250);

/// The kinds of faults. Those that affect the whole process come first, so that a long list keeps them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultKind {
    /// The system clock differs from the time of the cluster.
    Clock,
    /// Something that the process needs is exhausted, such as file descriptors.
    Resource,
    /// The process ignores a variable that should protect data.
    Variable,
    /// The LDAP directory cannot be used.
    Ldap,
    /// An OpenID provider cannot be used.
    OpenId,
    /// A directory with metadata is slow or has failed.
    MetadataDisk,
    /// A directory lacks its copy of the metadata, which is read from another directory.
    MetadataCopy,
    /// The directory from which the metadata is read is nearly full.
    MetadataSpace,
    /// A replica could not erase deleted data from its files.
    MetadataErasure,
    /// A directory with shards is full, slow or has failed.
    ShardDisk,
    /// Calls between this process and a running member fail.
    Link,
    /// Another member responds much more slowly than the rest.
    SlowPeer,
    /// A move from another store is blocked.
    Import,
    /// The settings of this process have keys that the cluster ignores, or that a data disk reveals.
    Credentials,
}

impl FaultKind {
    /// The name in messages between processes, in the JSON API and in metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Clock => "clock",
            Self::Resource => "resource",
            Self::Variable => "variable",
            Self::Ldap => "ldap",
            Self::OpenId => "openid",
            Self::MetadataDisk | Self::MetadataCopy | Self::MetadataSpace => "metadata-disk",
            Self::MetadataErasure => "metadata-erasure",
            Self::ShardDisk => "shard-disk",
            Self::Link => "link",
            Self::SlowPeer => "slow-peer",
            Self::Import => "import",
            Self::Credentials => "credentials",
        }
    }

    /// Whether the part is a directory with metadata.
    pub fn is_about_metadata(self) -> bool {
        self.name() == Self::MetadataDisk.name()
    }

    /// Distinguishes the kinds that share a name. It is empty for the general kind.
    pub fn cause(self) -> &'static str {
        match self {
            Self::MetadataCopy => "missing-copy",
            Self::MetadataSpace => "low-space",
            _ => "",
        }
    }
}

/// A part of this process that does not work as it should. The status adds the name of the machine.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fault {
    /// The kind of the part.
    pub kind: FaultKind,
    /// The data directory, the address of the peer, or the resource. It labels a metric, so it has no changing numbers.
    pub part: String,
    /// What was observed, and what it means for the data. It is in lower case and has no final stop.
    pub problem: String,
    /// What the operator can do, in sentences without the final stop.
    pub remedy: String,
}

impl Fault {
    /// The fault of a member that this process finds lastingly slow.
    #[must_use]
    pub fn slow_peer(address: String) -> Self {
        Self {
            kind: FaultKind::SlowPeer,
            part: address,
            problem: "this peer is slow compared with the other machines, so uploads treat it as offline where they can".to_owned(),
            remedy: "Check the link speed, the load and the swapping of that machine".to_owned(),
        }
    }
}

/// A component that can be faulty.
pub trait FaultSource: Send + Sync {
    /// Returns the current faults. Async code calls this several times a second, so it must never wait for a disk.
    fn faults(&self) -> Vec<Fault>;
}

/// The faults that the latest run of a periodic check has found.
#[derive(Debug, Default)]
pub struct CheckedFaults(Mutex<Vec<Fault>>);

impl CheckedFaults {
    /// Replaces the result of the previous run.
    pub fn set(&self, faults: Vec<Fault>) {
        *lock(&self.0) = faults;
    }
}

impl FaultSource for CheckedFaults {
    fn faults(&self) -> Vec<Fault> {
        lock(&self.0).clone()
    }
}

/// How well a process can serve clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fitness {
    /// It has no gateway, or has not checked yet.
    #[default]
    Unknown,
    /// It can serve no request.
    Unable,
    /// It cannot read all objects.
    ReadsSome,
    /// It can read all objects, but cannot write.
    ReadsAll,
    /// It can read and write.
    Full,
    /// The process is about to end.
    Stopped,
}

/// How far a replica of the metadata is with a purge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PurgeState {
    /// The replica is replacing its files.
    Running,
    /// No file has data that was deleted before the request.
    Done,
    /// The last attempt has met this problem.
    Failed(String),
}

/// What a replica of the metadata says about the last request for a purge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PurgeReport {
    /// The revision of the request.
    pub request: Vec<u8>,
    /// The progress.
    pub state: PurgeState,
    /// Whether the replica has set files aside, which a purge does not touch.
    pub has_set_aside: bool,
}

/// How far a disk is erased. The erasure begins when the disk is removed from the store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskErasure {
    /// Whether the segments and the index are deleted.
    pub are_shards_erased: bool,
    /// Whether the metadata and the keys are deleted.
    pub are_secrets_erased: bool,
    /// Why the erasure has stopped.
    pub obstacle: Option<String>,
}

/// The health of one process.
#[derive(Default)]
pub struct HealthBoard {
    sources: Mutex<Vec<Weak<dyn FaultSource>>>,
    recent: Mutex<Option<(Duration, Vec<Fault>)>>,
    fitness: Mutex<Fitness>,
    /// Whether several other members report this process as slow. Only voters know that.
    pub is_reported_slow: AtomicBool,
    /// The directories in which the metadata replica of this process has a complete copy that works.
    pub metadata_copies: Mutex<Option<u32>>,
    /// The last purge of the metadata replica of this process.
    pub purge: Mutex<Option<PurgeReport>>,
    /// The disks that this process erases after their removal.
    pub erasures: Mutex<BTreeMap<DiskId, DiskErasure>>,
    /// What the voters have said about the time.
    pub clocks: VoterClocks,
    /// Measures the resources of the process. A simulated process has no meter.
    pub meter: OnceLock<ProcessMeter>,
}

impl fmt::Debug for HealthBoard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HealthBoard").finish_non_exhaustive()
    }
}

impl HealthBoard {
    /// Shows the faults of `source` for as long as it exists. The board does not keep it alive.
    pub fn watch<T: FaultSource + 'static>(&self, source: &Arc<T>) {
        let source: Weak<T> = Arc::downgrade(source);
        let mut sources = lock(&self.sources);
        sources.retain(|source| source.strong_count() > 0);
        sources.push(source);
    }

    /// Asks all sources. Returns at most [`limits::FAULTS_PER_PROCESS_MAX`] faults, in the order of their kinds.
    #[must_use]
    pub fn faults(&self) -> Vec<Fault> {
        let sources = lock(&self.sources).clone();
        let sources = sources.iter().filter_map(Weak::upgrade);
        let mut faults: Vec<Fault> = sources.flat_map(|source| source.faults()).collect();
        faults.sort();
        faults.dedup();
        faults.truncate(limits::FAULTS_PER_PROCESS_MAX);
        faults
    }

    /// As [`Self::faults`], but reuses a list from just before `now` of the monotonic clock.
    #[must_use]
    pub fn recent_faults(&self, now: Duration) -> Vec<Fault> {
        let recent = lock(&self.recent).clone();
        if let Some((at, faults)) = recent
            && now.saturating_sub(at) < FAULTS_REUSED
        {
            return faults;
        }
        let faults = self.faults();
        *lock(&self.recent) = Some((now, faults.clone()));
        faults
    }

    /// How well the process could serve clients at its last check.
    #[must_use]
    pub fn fitness(&self) -> Fitness {
        *lock(&self.fitness)
    }

    /// Notes the result of a check. [`Fitness::Stopped`] is final, because a check may end after it.
    pub fn set_fitness(&self, fitness: Fitness) {
        let mut known = lock(&self.fitness);
        if *known != Fitness::Stopped {
            *known = fitness;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Component(Mutex<Vec<Fault>>);

    impl FaultSource for Component {
        fn faults(&self) -> Vec<Fault> {
            lock(&self.0).clone()
        }
    }

    fn component(kind: FaultKind, parts: usize) -> Arc<Component> {
        let fault = |part: usize| Fault {
            kind,
            part: format!("part {part}"),
            problem: "it hangs".to_owned(),
            remedy: "Check it".to_owned(),
        };
        Arc::new(Component(Mutex::new((0..parts).map(fault).collect())))
    }

    #[test]
    fn a_fault_ends_with_its_cause_or_with_its_component() {
        let board = HealthBoard::default();
        let disk = component(FaultKind::ShardDisk, 1);
        let link = component(FaultKind::Link, 1);
        board.watch(&disk);
        board.watch(&link);
        assert_eq!(board.recent_faults(Duration::ZERO).len(), 2);
        lock(&disk.0).clear();
        assert_eq!(board.faults(), link.faults());
        drop(link);
        assert!(board.recent_faults(FAULTS_REUSED).is_empty());
    }

    #[test]
    fn many_broken_links_do_not_hide_a_disk() {
        let board = HealthBoard::default();
        let links = component(FaultKind::Link, 100);
        let disk = component(FaultKind::ShardDisk, 1);
        board.watch(&links);
        board.watch(&disk);
        let faults = board.faults();
        assert_eq!(faults.len(), limits::FAULTS_PER_PROCESS_MAX);
        assert_eq!(faults[0].kind, FaultKind::ShardDisk);
    }

    #[test]
    fn a_late_check_does_not_revive_a_stopped_process() {
        let board = HealthBoard::default();
        board.set_fitness(Fitness::Stopped);
        board.set_fitness(Fitness::Full);
        assert_eq!(board.fitness(), Fitness::Stopped);
    }
}
