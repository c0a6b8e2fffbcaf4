//! `0x01` the cluster row, `0x02` the counters, `0x03` the settings. There is one row of each.

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_GROWTH;
use cairn_model::planted::{Bug, planted};
use cairn_wire::metadata::{
    ChangeLogLimits, Disk, DiskRollback, DiskRoom, Header, KindOfDisk, LeavingDisk,
    NodeMaintenance, Pool, RepairSettings, Safeguards, StorageClass,
};
use cairn_wire::pools::{PoolCoding, PoolSet};

use super::encoding::key_kind;

/// The key of [`ClusterRow`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterKey;

/// The identity of the cluster, its disks and storage classes.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ClusterRow {
    /// The cluster id (16 bytes).
    #[prost(bytes = "bytes", tag = "1")]
    pub cluster: Bytes,
    /// The generation, which rises with every restore from a backup.
    #[prost(uint32, tag = "2")]
    pub generation: u32,
    /// The shard group these rows belong to.
    #[prost(uint32, tag = "3")]
    pub group: u32,
    /// The disks that are members.
    #[prost(message, repeated, tag = "4")]
    pub disks: Vec<Disk>,
    /// The storage classes. The first one is STANDARD.
    #[prost(message, repeated, tag = "5")]
    pub classes: Vec<StorageClass>,
    /// The binary logarithm of the number of partitions.
    #[prost(uint32, tag = "6")]
    pub partition_bits: u32,
    /// The disks that are marked leaving or lost.
    #[prost(message, repeated, tag = "7")]
    pub leaving: Vec<LeavingDisk>,
    /// The generation since which deletion is frozen, or 0 if it is not.
    #[prost(uint32, tag = "8")]
    pub frozen_since: u32,
    /// The layout of the rows in this store, see [`LAYOUT`].
    #[prost(uint32, tag = "9")]
    pub layout: u32,
    /// The feature level that the builds of all members know, see
    /// [`FEATURE_LEVEL`](cairn_model::format_version::FEATURE_LEVEL).
    #[prost(uint32, tag = "10")]
    pub level: u32,
    /// Removed disks in a cluster of one process. Otherwise the rows of the nodes list them.
    #[prost(bytes = "bytes", repeated, tag = "11")]
    pub left_disks: Vec<Bytes>,
    /// The number of the site in row versions, or 0 below
    /// [`LEVEL_OF_STAMPS`](cairn_model::format_version::LEVEL_OF_STAMPS). A restore from a backup draws another one.
    #[prost(uint32, tag = "12")]
    pub site: u32,
    /// Whether the cluster is one of several sites, and has a [`ProgressKey`](super::site::ProgressKey) row.
    #[prost(bool, tag = "13")]
    pub is_site: bool,
    /// Whether buckets must not be changed, because the site is joining or catches up after a restore.
    #[prost(bool, tag = "14")]
    pub awaits_sites: bool,
    /// At a site, the key of the hashes in the sums of buckets (16 bytes).
    #[prost(bytes = "bytes", tag = "15")]
    pub sum_key: Bytes,
    /// At a site, the key that encrypts the secrets in deltas, encrypted with the master key.
    #[prost(bytes = "bytes", tag = "16")]
    pub sealed_site_key: Bytes,
    /// Whether the sums still lack versions from before the cluster became a site.
    #[prost(bool, tag = "17")]
    pub is_summing: bool,
    /// Whether chunks from before [`LEVEL_OF_GROWTH`] are still being [indexed](super::chunk_index).
    #[prost(bool, tag = "18")]
    pub is_indexing: bool,
    /// The sizes of the disks that have been weighed.
    #[prost(message, repeated, tag = "19")]
    pub rooms: Vec<DiskRoom>,
    /// The disks that are emptied because they have failed or are silent.
    #[prost(bytes = "bytes", repeated, tag = "20")]
    pub absent: Vec<Bytes>,
    /// What an operator has chosen for repair and balancing.
    #[prost(message, optional, tag = "21")]
    pub repair: Option<RepairSettings>,
    /// The nodes that an operator has announced to be away.
    #[prost(message, repeated, tag = "22")]
    pub maintenance: Vec<NodeMaintenance>,
    /// The pools. Empty until a coding has changed, see [`PoolSet::new`].
    #[prost(message, repeated, tag = "23")]
    pub pools: Vec<Pool>,
    /// The kinds of the disks, as far as they are known.
    #[prost(message, repeated, tag = "24")]
    pub kinds: Vec<KindOfDisk>,
    /// How often a coding was set.
    #[prost(uint64, tag = "25")]
    pub coding_changes: u64,
    /// Whether local buckets and accounts can be changed despite `awaits_sites`, because the site joins with data.
    #[prost(bool, tag = "26")]
    pub serves_own: bool,
    /// A vector that covers the changes of all sites that the cluster has left. Its rows still have their stamps.
    #[prost(bytes = "bytes", tag = "27")]
    pub former_numbers: Bytes,
    /// The key from which on the rows of a former site are still to be deleted, or nothing.
    #[prost(bytes = "bytes", tag = "28")]
    pub site_rows_from: Bytes,
    /// The disks that have gone back in time in this generation, or that are newer than the metadata.
    #[prost(message, repeated, tag = "29")]
    pub rollbacks: Vec<DiskRollback>,
    /// Whether the store was restored from a complete backup, and no operator has released it yet.
    #[prost(bool, tag = "39")]
    pub is_unreleased: bool,
    /// Whether the versions have yet to be searched for chunks that are [due](super::due_chunk).
    #[prost(bool, tag = "53")]
    pub searches_classes: bool,
    /// The key from which on the uploads from before feature level 23 are still to be counted, or nothing.
    #[prost(bytes = "bytes", tag = "260")]
    pub uncounted_uploads_from: Bytes,
    /// The key from which on versions from before feature level 28 can still name their deleted annotations, or nothing.
    #[prost(bytes = "bytes", tag = "280")]
    pub annotation_names_from: Bytes,
}

/// The layout of rows that this build reads and writes.
///
/// Since layout 1 the newest version of an object has a key without a version. Since layout 2 the
/// bytes of small objects have rows of their own.
pub const LAYOUT: u32 = 2;

impl ClusterRow {
    /// Whether deletion is frozen.
    #[must_use]
    pub fn is_frozen(&self) -> bool {
        self.frozen_since != 0
    }

    /// Whether shards may be deleted. After a restore they may not, until the disks were compared
    /// with the rows.
    #[must_use]
    pub fn allows_deletion(&self) -> bool {
        !self.is_frozen() || planted(Bug::FreezeIgnored)
    }

    /// Whether nothing may be deleted because of its age: after a jump of the clock, and before a restored store is released.
    #[must_use]
    pub fn suspends_expiry(&self, counters: &CountersRow) -> bool {
        counters.clock_suspended || self.is_unreleased
    }

    /// Whether the cluster is or was a site, so that its rows can be the result of merges.
    #[must_use]
    pub fn has_merged(&self) -> bool {
        self.is_site || !self.former_numbers.is_empty()
    }

    /// Whether the cluster has reached a feature level.
    #[must_use]
    pub fn has_level(&self, level: u32) -> bool {
        self.level >= level
    }

    /// Whether all chunks are in the index by incarnation and in the totals of their partitions.
    #[must_use]
    pub fn is_indexed(&self) -> bool {
        self.has_level(LEVEL_OF_GROWTH) && !self.is_indexing
    }

    /// The pools, once a coding has changed. Until then the rules from before there were pools hold.
    #[must_use]
    pub fn pool_set(&self) -> Option<PoolSet<'_>> {
        (!self.pools.is_empty()).then(|| PoolSet::new(&self.classes, &self.pools))
    }

    /// The fewest shards with which such a chunk is acknowledged.
    #[must_use]
    pub fn least_shards(&self, stored: PoolCoding) -> usize {
        let pools = self.pool_set();
        pools.map_or(stored.coding.ack_shards(), |pools| {
            pools.least_shards(stored)
        })
    }

    /// Whether a disk belongs to the cluster.
    #[must_use]
    pub fn has_disk(&self, disk: &Bytes) -> bool {
        self.disks.iter().any(|member| member.disk == disk)
    }

    /// Whether a disk is marked lost.
    #[must_use]
    pub fn is_lost(&self, disk: &Bytes) -> bool {
        let mut leaving = self.leaving.iter();
        leaving.any(|leaving| leaving.lost && leaving.disk == disk)
    }
}

key_kind!(0x01: ClusterKey => ClusterRow);

/// The key of [`CountersRow`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CountersKey;

/// The counters of the state machine, none of which ever falls.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct CountersRow {
    /// The sequence number of the last row version.
    #[prost(uint64, tag = "1")]
    pub sequence: u64,
    /// The id of the newest session.
    #[prost(uint64, tag = "2")]
    pub session: u64,
    /// The last bucket id.
    #[prost(uint64, tag = "3")]
    pub bucket: u64,
    /// The last deduplication domain.
    #[prost(uint64, tag = "4")]
    pub domain: u64,
    /// State-machine time: the highest time stamp of all applied entries.
    #[prost(uint64, tag = "5")]
    pub time_ms: u64,
    /// The time has jumped forward and no operator has accepted the new time yet. Until then
    /// nothing is deleted because of its age.
    #[prost(bool, tag = "6")]
    pub clock_suspended: bool,
    /// The highest epoch of any partition row.
    #[prost(uint64, tag = "7")]
    pub table_epoch: u64,
    /// The number of all changes that were ever logged.
    #[prost(uint64, tag = "8")]
    pub changes: u64,
    /// The number of entries that have assigned row versions in the millisecond `time_ms`. Only row versions that are
    /// stamps need it.
    #[prost(uint32, tag = "9")]
    pub entries: u32,
    /// The changes that clients of this site have made.
    #[prost(uint64, tag = "10")]
    pub own_changes: u64,
    /// The bytes that these changes have written.
    #[prost(uint64, tag = "11")]
    pub own_written: u64,
    /// The tombstones that are not purged yet.
    #[prost(uint64, tag = "12")]
    pub tombstones: u64,
    /// The conflicts that this site has ever found.
    #[prost(uint64, tag = "13")]
    pub conflicts: u64,
    /// The versions and deletions of other sites that are owed.
    #[prost(uint64, tag = "14")]
    pub owed: u64,
    /// Those of them that their site could not read.
    #[prost(uint64, tag = "15")]
    pub unreadable: u64,
    /// The buckets that have holds for the rounds of other sites.
    #[prost(uint64, tag = "16")]
    pub held_buckets: u64,
}

key_kind!(0x02: CountersKey => CountersRow);

/// The key of [`SettingsRow`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SettingsKey;

/// Settings of the cluster that an operator can change.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SettingsRow {
    /// Location constraints that are accepted besides the region.
    #[prost(string, repeated, tag = "1")]
    pub location_constraints: Vec<String>,
    /// Further settings by name.
    #[prost(message, repeated, tag = "2")]
    pub extra: Vec<Header>,
    /// How much the change log keeps, if an operator has chosen it.
    #[prost(message, optional, tag = "3")]
    pub change_log: Option<ChangeLogLimits>,
    /// What protects the data of the whole store.
    #[prost(message, optional, tag = "4")]
    pub safeguards: Option<Safeguards>,
}

key_kind!(0x03: SettingsKey => SettingsRow);
