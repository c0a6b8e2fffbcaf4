//! Decides from typed facts what a store can do now, and after how many more failures it still can.
//!
//! | to keep | a store needs |
//! |---|---|
//! | reads | k shards of every stored chunk, and a majority of the voters, each with a copy of the metadata |
//! | uploads | also a partition of each storage class that [`writable()`] accepts |
//! | data | k shards of every stored chunk, and one voter of every majority |
//!
//! The status, the health checks and `ok-to-stop` differ only in their evidence: the last reports, the gateway's own calls,
//! or probes that are newer than the question. An index SSD holds only mirrors, so nothing depends on it. A metadata SSD
//! counts as one of the copies of its voter.

mod tolerance;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use cairn_model::{Coding, DiskId, DomainLevel, limits};

pub use self::tolerance::{DataMargin, FailureUnit, ToleratedFailures};
use crate::{PartitionRow, ShardSpread, ShardState, Slot, Writable, writable};

/// Where a disk or a voter is. An unknown part is empty.
#[derive(Clone, Copy, Debug, Default)]
pub struct Location<'a> {
    pub node: u64,
    pub zone: &'a str,
    /// The address of the node. Nodes with the same host fail together.
    pub address: &'a str,
    /// The device of a directory that shares it with other directories.
    pub device: &'a str,
}

/// What a disk can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskAbility {
    Offline,
    ReadOnly,
    /// Other files have filled the disk. An upload does without it, as if it were offline.
    Filled,
    /// The disk serves reads, and takes shards while it has room.
    Working {
        free: u64,
    },
}

impl DiskAbility {
    /// A disk that takes any shard.
    pub const HEALTHY: Self = Self::Working { free: u64::MAX };
}

/// A storage class that takes uploads.
#[derive(Clone, Debug)]
pub struct ClassLayout<'a> {
    pub coding: Coding,
    pub spread: ShardSpread,
    pub rows: Cow<'a, [PartitionRow]>,
}

/// A voter that stores new entries.
#[derive(Clone, Copy, Debug)]
pub struct CurrentVoter<'a> {
    pub location: Location<'a>,
    /// The data disks and SSDs that have a current copy of its metadata.
    pub copies: usize,
}

/// The disks and voters of a store, as they are now.
#[derive(Clone, Debug, Default)]
pub struct StoreModel<'a> {
    /// A disk that is not listed is offline.
    pub disks: BTreeMap<DiskId, (Location<'a>, DiskAbility)>,
    /// The number of voters, including the missing ones. With 0, the metadata limits nothing.
    pub voters: usize,
    pub current_voters: Vec<CurrentVoter<'a>>,
}

/// Whether a storage class takes uploads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UploadState {
    Accepted,
    /// All disks work, but too many are full.
    DisksFull,
    /// Free space would bring uploads back, but some disks are unavailable too.
    DisksFullAndOffline,
    TooFewDisks,
}

/// The partitions of a storage class that have enough disks for reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadablePartitions {
    None,
    Some,
    All,
}

/// Something that fails as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Place<'a> {
    Directory(DiskId),
    /// A host, and a device on it.
    Device(&'a str, &'a str),
    Node(u64),
    Machine(&'a str),
    Zone(&'a str),
}

impl<'a> Location<'a> {
    fn host(&self) -> &'a str {
        let address = self.address;
        address.rsplit_once(':').map_or(address, |(host, _)| host)
    }

    fn domain(&self, level: DomainLevel, disk: DiskId) -> Place<'a> {
        match level {
            DomainLevel::Disk => Place::Directory(disk),
            DomainLevel::Node => Place::Node(self.node),
            DomainLevel::Zone => Place::Zone(self.zone),
        }
    }
}

impl ClassLayout<'_> {
    /// Small chunks are stored as copies.
    fn codings(&self) -> [Coding; 2] {
        [self.coding, self.coding.copies()]
    }

    /// The slots that `coding` uses in each partition.
    fn partitions(&self, coding: Coding) -> impl Iterator<Item = &[Slot]> {
        let rows = self.rows.iter();
        rows.filter_map(move |row| row.slots.get(..coding.shards()))
    }
}

impl StoreModel<'_> {
    /// The same store while a node is stopped.
    #[must_use]
    pub fn without(mut self, node: u64) -> Self {
        for (location, ability) in self.disks.values_mut() {
            if location.node == node {
                *ability = DiskAbility::Offline;
            }
        }
        self.current_voters
            .retain(|voter| voter.location.node != node);
        self
    }

    /// The number of voters that a commit needs.
    pub fn majority(&self) -> usize {
        self.voters / 2 + 1
    }

    /// Whether enough voters store new entries for a commit.
    pub fn has_quorum(&self) -> bool {
        self.current_voters.len() >= self.majority()
    }

    /// Whether a class takes chunks of every length. One partition is enough, because an upload searches all of them.
    pub fn uploads(&self, class: &ClassLayout<'_>) -> UploadState {
        let accepts_with = |state: &dyn Fn(DiskId) -> ShardState| {
            class.codings().into_iter().all(|coding| {
                let mut partitions = class.partitions(coding);
                partitions.any(|slots| self.accepts(class, coding, slots, state))
            })
        };
        let with_space = |disk| match self.ability(disk) {
            DiskAbility::Offline | DiskAbility::ReadOnly => ShardState::Offline,
            DiskAbility::Filled | DiskAbility::Working { .. } => ShardState::Stored,
        };
        let mut slots = class.partitions(class.coding).flatten();
        if accepts_with(&|disk| self.shard_state(class, disk)) {
            UploadState::Accepted
        } else if !accepts_with(&with_space) {
            UploadState::TooFewDisks
        } else if slots.all(|slot| with_space(slot.write_disk()) == ShardState::Stored) {
            UploadState::DisksFull
        } else {
            UploadState::DisksFullAndOffline
        }
    }

    /// Judges by the places of the shards. Only the leader knows which shards exist.
    pub fn readable_partitions(&self, class: &ClassLayout<'_>) -> ReadablePartitions {
        let has_enough = |slots: &[Slot], answers: &dyn Fn(&Slot) -> bool| {
            slots.iter().filter(|slot| answers(slot)).count() >= class.coding.data()
        };
        let has_any =
            |slots| has_enough(slots, &|slot| slot.read_disks().any(|at| self.answers(at)));
        // If every disk that is gone has a replacement, there is nothing to wait for. The leader reports lost data.
        let has_all = |slots: &[Slot]| {
            has_enough(slots, &|slot| self.answers(slot.current))
                || slots.iter().all(|slot| self.answers(slot.write_disk()))
        };
        if !class.partitions(class.coding).any(has_any) {
            ReadablePartitions::None
        } else if class.partitions(class.coding).all(has_all) {
            ReadablePartitions::All
        } else {
            ReadablePartitions::Some
        }
    }

    /// Whether a partition that writes to `node` has too few disks left to read the chunks of running uploads.
    pub fn loses_new_chunks(&self, class: &ClassLayout<'_>, node: u64) -> bool {
        let is_on_node = |disk| self.disks.get(&disk).is_some_and(|(at, _)| at.node == node);
        class.partitions(class.coding).any(|slots| {
            let disks = || slots.iter().map(|slot| slot.write_disk());
            disks().any(is_on_node)
                && disks().filter(|disk| self.answers(*disk)).count() < class.coding.data()
        })
    }

    /// The offline disks with slots of a class. A disk that has been emptied may stay away.
    pub fn missing_disks(&self, class: &ClassLayout<'_>) -> BTreeSet<DiskId> {
        let with_slots = class.rows.iter().flat_map(PartitionRow::disks);
        with_slots.filter(|disk| !self.answers(*disk)).collect()
    }

    fn ability(&self, disk: DiskId) -> DiskAbility {
        let known = self.disks.get(&disk);
        known.map_or(DiskAbility::Offline, |(_, ability)| *ability)
    }

    fn answers(&self, disk: DiskId) -> bool {
        self.ability(disk) != DiskAbility::Offline
    }

    /// What a disk does with a shard. The gateway does not count a disk that is full of shards as offline.
    fn shard_state(&self, class: &ClassLayout<'_>, disk: DiskId) -> ShardState {
        let shard_len = class.coding.shard_len(limits::CHUNK_LEN_DEFAULT);
        match self.ability(disk) {
            DiskAbility::Working { free } if free >= shard_len => ShardState::Stored,
            DiskAbility::Working { .. } => ShardState::Missing,
            DiskAbility::Offline | DiskAbility::ReadOnly | DiskAbility::Filled => {
                ShardState::Offline
            }
        }
    }

    /// Applies the gateway's acknowledgement rule to an upload that has tried all disks of a partition.
    fn accepts(
        &self,
        class: &ClassLayout<'_>,
        coding: Coding,
        slots: &[Slot],
        state: &dyn Fn(DiskId) -> ShardState,
    ) -> bool {
        let shards = slots.iter().map(|slot| {
            let disk = slot.write_disk();
            let known = self.disks.get(&disk);
            let domain = known.map(|(location, _)| location.domain(class.spread.level, disk));
            (domain, state(disk))
        });
        writable(coding, class.spread.per_domain, shards) != Writable::No
    }
}

#[cfg(test)]
mod tests;
