//! The nodes and disks of a store, its load and its clock.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::backups::BackupStatus;
use crate::repair::Repair;
use crate::states::{
    BuildState, ClusterFaultKind, DiskLeaving, DiskRollback, DiskTrouble, FailingPart, FaultCause,
    NodeRole, ProcessState,
};

/// The cluster, with the state of its backups and sites.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ClusterOverview {
    /// The cluster.
    #[serde(flatten)]
    pub cluster: Cluster,
    /// The complete backups. Null if their status cannot be read.
    pub backups: Option<BackupStatus>,
    /// Why the state or the options of the store keep it from replicating with its sites.
    pub site_warning: Option<String>,
}

/// The nodes, the disks and the fault tolerance of a store.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Cluster {
    /// The ID.
    pub cluster: String,
    /// The data and parity shards of a chunk, such as `4+2`.
    pub coding: Option<String>,
    /// `disk`, `node` or `zone`.
    pub failure_domain: Option<String>,
    /// The feature level that all members support.
    #[serde(default)]
    pub feature_level: u32,
    /// The number of partitions.
    pub partitions: usize,
    /// The slots that move to another disk.
    pub moving: usize,
    /// The generation since which deletion is frozen.
    pub frozen_since: Option<u32>,
    /// Whether the store was restored from a complete backup, and waits for its release.
    #[serde(default)]
    pub restore_unreleased: bool,
    /// Whether the store encrypts all new objects, as `--encrypt` has set.
    #[serde(default)]
    pub encrypts: bool,
    /// What waits because of the clock, and the remedy.
    pub clock_notice: Option<String>,
    /// The faulty parts that the running processes report, for as long as the cause lasts.
    #[serde(default)]
    pub faults: Vec<ClusterFault>,
    /// The last metadata audit.
    pub mark: Option<MetadataAudit>,
    /// The program of a single server, which has no nodes. Null in a cluster.
    pub server_build: Option<Build>,
    /// The resources that a single server uses. Null in a cluster.
    pub server_process: Option<Process>,
    /// The nodes.
    pub nodes: Vec<Node>,
    /// The disks.
    pub disks: Vec<Disk>,
    /// The removed disks that a running voter still has among its directories. Other removed disks are not being erased.
    #[serde(default)]
    pub removed_disks: Vec<RemovedDisk>,
    /// What the store survives. Null before the store is founded.
    pub survival: Option<Survival>,
    /// The failures that the store tolerates now, counting shards, voters and metadata copies. Null before the store is founded.
    pub tolerance: Option<Tolerance>,
    /// The redundancy of the data and the work that is left.
    pub repair: Option<Repair>,
    /// Null before the store is founded.
    pub capacity: Option<Capacity>,
}

/// A faulty part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClusterFault {
    /// The ID of the process.
    pub node: String,
    /// Its address. It is empty for a gateway and for a single server.
    pub address: String,
    /// Such as `shard-disk`, `metadata-disk`, `link`, `clock` or `resource`. Later releases may add kinds.
    #[schema(value_type = String)]
    pub kind: ClusterFaultKind,
    /// Narrows the kind down, such as `missing-copy` or `low-space` for a `metadata-disk`. Later releases may add causes.
    #[schema(value_type = Option<String>)]
    pub cause: Option<FaultCause>,
    /// The directory, the peer or the resource.
    pub part: String,
    /// What was observed.
    pub problem: String,
    /// What the operator can do.
    pub remedy: String,
    /// All of this in one line that names the machine.
    pub warning: String,
}

/// The result of a metadata audit, which the leader runs once a day.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MetadataAudit {
    /// When the audit ended, in milliseconds since 1970.
    pub finished_ms: u64,
    /// How long it took.
    pub took_ms: u64,
    /// The rows that it read.
    pub rows: u64,
    /// The references and counters that do not agree.
    pub discrepancies: u64,
}

/// A process of a cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Node {
    /// The ID, in 16 hexadecimal digits.
    pub id: String,
    /// Where the other nodes reach this node.
    pub address: String,
    /// The zone.
    pub zone: String,
    /// `gateway`, `storage` and `metadata`. A lost node has none.
    #[schema(value_type = Vec<String>)]
    pub roles: Vec<NodeRole>,
    /// Whether the node is a voter.
    pub votes: bool,
    /// Whether the node is the leader.
    pub leads: bool,
    /// The time since its last report.
    pub silent_ms: Option<u64>,
    /// Its program.
    pub build: Option<Build>,
    /// The resources that it uses.
    pub process: Option<Process>,
}

/// The resources that a process uses.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Process {
    /// `reported`, or `unknown` if the other fields are null: the process is offline, or has not reported its usage.
    #[schema(value_type = String)]
    pub state: ProcessState,
    /// When the process started, in milliseconds since 1970.
    pub started_ms: Option<u64>,
    /// User and system CPU time since the start.
    pub cpu_ms: Option<u64>,
    /// Resident memory.
    pub resident_bytes: Option<u64>,
    /// Open file descriptors.
    pub open_files: Option<u64>,
    /// The limit of open file descriptors.
    pub open_files_max: Option<u64>,
}

/// The program that a process runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Build {
    /// `reported` if there is a version. Otherwise `away` if the process has been unresponsive for 10 seconds, or `unknown`.
    #[schema(value_type = String)]
    pub state: BuildState,
    /// The version.
    pub version: Option<String>,
    /// The commit, if the program knows it.
    pub commit: Option<String>,
}

/// A disk with shards.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Disk {
    /// The ID, in 32 hexadecimal digits.
    pub id: String,
    /// The ID of its node.
    pub node: String,
    /// The zone.
    pub zone: String,
    /// `ssd`, `hdd` or `unknown`.
    pub kind: Option<String>,
    /// The partitions that have a slot on the disk, or that move one there.
    pub partitions: usize,
    /// `leaving` while the disk drains, then `emptied`; or `lost`.
    #[schema(value_type = Option<String>)]
    pub leaving: Option<DiskLeaving>,
    /// Whether the disk is in use. Null if its node is unresponsive.
    pub ready: Option<bool>,
    /// `unresponsive` if the disk hangs or is slow, `filled` if other files have taken its space, and `left-out` if its
    /// directory could not be opened.
    #[schema(value_type = Option<String>)]
    pub condition: Option<DiskTrouble>,
    /// `stale` while a disk is rechecked after a rollback, and `ahead` if the metadata is older than the disk.
    #[schema(value_type = Option<String>)]
    pub rollback: Option<DiskRollback>,
    /// The free bytes of its file system.
    pub free: Option<u64>,
    /// The size of its file system.
    pub total: Option<u64>,
    /// The bytes that shards can use.
    pub usable: Option<u64>,
    /// What shards use of these bytes.
    pub used: Option<u64>,
    /// The directory on its node.
    pub directory: Option<String>,
    /// Identifies its device, if its node has another directory on that device. Both report the same free bytes and size.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared_device: Option<String>,
    /// Why the disk is not ready.
    pub detail: Option<String>,
}

/// The erasure of a disk that was removed from the store.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RemovedDisk {
    /// The ID, in 32 hexadecimal digits.
    pub id: String,
    /// The ID of its node.
    pub node: String,
    /// Whether its segments and their index are deleted.
    pub shards_erased: bool,
    /// Whether its metadata and keys are deleted.
    pub secrets_erased: bool,
    /// Why the erasure has stopped. The node tries again every minute.
    pub obstacle: Option<String>,
}

/// The fault tolerance of a store.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Survival {
    /// A sentence such as: 2+2: survives the loss of any 2 of 4 directories.
    pub data: String,
    /// The same for the voters of a cluster. Null for a single server.
    pub metadata: Option<String>,
    /// The directories, disks, nodes or zones whose loss is survived while none is missing.
    pub losses: usize,
    /// The same now. Null if data cannot be read.
    pub losses_now: Option<usize>,
    /// The names of the missing directories, disks and nodes.
    pub missing: Vec<String>,
    /// Whether several directories are on one device.
    pub shares_device: bool,
    /// A better erasure-coding scheme that the disks allow, with its command.
    pub advice: Option<String>,
    /// Sentences that say what is missing and what to do.
    pub warnings: Vec<String>,
}

/// The failures that a store tolerates now. Each number holds whichever parts fail.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Tolerance {
    /// What fails: `disk`, `machine` or `zone`. It is `directory` if all directories share a device, and `node` if all nodes
    /// share a machine.
    #[schema(value_type = String)]
    pub part: FailingPart,
    /// The failures after which every object can be read. Null if some data cannot be read now.
    pub reads: Option<usize>,
    /// The failures after which all storage classes also take uploads. Null if uploads may fail now.
    pub uploads: Option<usize>,
    /// The failures that lose no acknowledged data, although the store may stop. Null if some data cannot be read now.
    pub data: Option<usize>,
    /// Whether a disk, a voter or a shard is missing.
    pub degraded: bool,
    /// The IDs of the nodes that have just stopped responding. They count as failed here, seconds before they are offline.
    #[serde(default)]
    pub unreachable_nodes: Vec<String>,
    /// A sentence such as: All objects stay readable after 2 machine failures.
    pub summary: String,
    /// Sentences that say whether the data survives more failures, or uploads survive fewer.
    pub details: Vec<String>,
}

/// How much a store can hold.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Capacity {
    /// The size of all disks.
    pub disk_bytes: u64,
    /// The length of the objects that fit, including the stored ones.
    pub object_bytes: u64,
    /// The length of the objects that can be added until the first disk is full.
    pub free_bytes: u64,
    /// Whether a disk has not reported its usable space.
    pub estimated: bool,
    /// The space that shards cannot use.
    pub unusable: Vec<UnusableSpace>,
}

/// Space of the disks that shards cannot use.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct UnusableSpace {
    /// `reserved`, `leaving`, `away`, `too_few_domains`, `large_domain`, `balancing` or `uneven`.
    pub reason: String,
    /// The amount.
    pub bytes: u64,
    /// The reason in words.
    pub explanation: String,
}

/// Drains a disk, or declares it lost.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DiskDeparture {
    /// Whether the disk is lost. This cannot be undone.
    pub lost: bool,
    /// Whether the disk is declared lost although its node reports it as ready.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// Sets the type of a disk.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DiskKindSetting {
    /// `ssd` or `hdd`.
    pub kind: String,
}

/// Declares a node lost.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NodeLoss {
    /// Whether that is done although some data cannot be read now.
    #[serde(default)]
    pub force: bool,
}

/// Whether the cluster can do without a node.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct StopCheck {
    /// The ID of the node.
    pub node: String,
    /// The result.
    pub verdict: StopVerdict,
    /// Why the node may not be stopped.
    pub reasons: Vec<String>,
    /// Always empty, because the disks of all other nodes are tested.
    pub untested_nodes: Option<Vec<String>>,
}

/// Whether a node may be stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum StopVerdict {
    /// The quorum, writes and all readable data survive without the node.
    Yes,
    /// Waiting can change the verdict.
    NotYet,
    /// Only an operator can change the verdict.
    No,
}

/// The requests of the last hour to one gateway.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Load {
    /// The name of the gateway.
    pub gateway: String,
    /// One sample every 15 seconds, the oldest first.
    pub samples: Vec<LoadSample>,
    /// When no shards will be missing any more, at the present rate.
    #[schema(format = DateTime)]
    pub repair_ends: Option<String>,
}

/// The requests since the previous sample.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LoadSample {
    /// When the sample was taken.
    #[schema(format = DateTime)]
    pub time: String,
    /// The number of requests.
    pub requests: u64,
    /// The requests that failed because of the server.
    pub errors: u64,
    /// The object bytes in uploads.
    pub received: u64,
    /// The object bytes in responses.
    pub sent: u64,
    /// The microseconds within which half of the responses began.
    pub median_us: Option<u64>,
    /// The same for 99 % of the responses.
    pub p99_us: Option<u64>,
    /// The chunks with missing or suspect shards, counted up to 10,000.
    pub chunks_owed: Option<u64>,
}

/// The time of a store.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Clock {
    /// The time of the state machine.
    #[schema(format = DateTime)]
    pub time: String,
    /// Whether deletions that depend on time are suspended.
    pub suspended: bool,
    /// Whether writes are refused, because they could get a wrong date.
    #[serde(default)]
    pub refuses_writes: bool,
    /// What waits because of the clock, and the remedy.
    pub notice: Option<String>,
}

/// The origins whose web pages may use the buckets that have no CORS rules.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DefaultCors {
    /// Origins such as `https://app.example`, each with at most one `*`.
    pub origins: Vec<String>,
}
