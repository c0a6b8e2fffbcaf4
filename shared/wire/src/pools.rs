//! Which pool and coding a storage class has, and which a chunk should have. The metadata, its planner and the gateways
//! must agree on this.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeSet;

use cairn_model::incarnation::{index_of, partition_number, pool_of};
use cairn_model::{Coding, DomainLevel, Incarnation};

use crate::metadata::{
    self as wire, Chunk, ClusterAnswer, DiskKind, PartitionRow, Pool, PoolRule, PoolUse,
    StorageClass,
};

/// The storage class whose coding all classes without one of their own share.
pub const STANDARD: &str = "STANDARD";

/// A coding in a pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PoolCoding {
    /// The pool.
    pub pool: u8,
    /// The coding.
    pub coding: Coding,
}

impl PoolCoding {
    /// That of a chunk, from the fields of its row. `None` if they are malformed.
    #[must_use]
    pub fn of(incarnation: &[u8], coding: Option<wire::Coding>) -> Option<Self> {
        Some(Self {
            pool: Incarnation::from_bytes(incarnation)?.pool(),
            coding: coding?.read()?,
        })
    }

    /// Whether a chunk is stored as a class with `wanted` stores it. A small chunk consists of copies.
    #[must_use]
    pub fn satisfies(self, wanted: Self) -> bool {
        self.pool == wanted.pool
            && self.coding.parity() == wanted.coding.parity()
            && [1, wanted.coding.data()].contains(&self.coding.data())
    }
}

/// What a chunk can lose. The greater value is the better protection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SurvivedLosses {
    /// The number of zones.
    pub zones: usize,
    /// The number of nodes.
    pub nodes: usize,
    /// The number of disks.
    pub disks: usize,
}

impl SurvivedLosses {
    /// The number for a level. An unknown level guarantees only separate disks.
    pub fn of(self, level: Option<DomainLevel>) -> usize {
        match level {
            Some(DomainLevel::Zone) => self.zones,
            Some(DomainLevel::Node) => self.nodes,
            Some(DomainLevel::Disk) | None => self.disks,
        }
    }
}

impl StorageClass {
    /// The level of the failure domains, if this release knows it.
    pub fn level(&self) -> Option<DomainLevel> {
        match self.domain.as_str() {
            "" => Some(DomainLevel::Disk),
            name => DomainLevel::from_name(name),
        }
    }
}

impl PoolRule {
    /// The level of the failure domains, if this release knows it.
    pub fn level(&self) -> Option<DomainLevel> {
        DomainLevel::from_name(&self.domain)
    }

    /// The most shards of a chunk in one failure domain.
    #[must_use]
    pub fn most_shards(&self) -> usize {
        usize::try_from(self.shards_per_domain).map_or(1, |most| most.max(1))
    }

    /// What a chunk survives that can lose `spare` more shards.
    #[must_use]
    pub fn losses(&self, spare: usize) -> SurvivedLosses {
        let domains = spare / self.most_shards();
        let (zones, nodes) = match self.level() {
            Some(DomainLevel::Zone) => (domains, domains),
            Some(DomainLevel::Node) => (0, domains),
            Some(DomainLevel::Disk) | None => (0, 0),
        };
        SurvivedLosses {
            zones,
            nodes,
            disks: spare,
        }
    }

    /// The fewest durable shards with which a write is acknowledged.
    #[must_use]
    pub fn least_shards(&self, coding: Coding) -> usize {
        if self.most_shards() > 1 {
            coding.shards().min(coding.data() + 1)
        } else {
            coding.ack_shards()
        }
    }
}

impl DiskKind {
    /// The name that operators see.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Any => "any",
            Self::Ssd => "ssd",
            Self::Hdd => "hdd",
            Self::Unknown => "unknown",
        }
    }
}

impl Pool {
    /// The number, as incarnations have it.
    #[must_use]
    pub fn id(&self) -> u8 {
        u8::try_from(self.number).unwrap_or(u8::MAX)
    }

    /// Whether no storage class writes into the pool any more.
    #[must_use]
    pub fn is_given_up(&self) -> bool {
        self.uses.iter().all(|one| one.is_given_up)
    }

    /// The coding of one of its uses.
    #[must_use]
    pub fn coding_of(&self, one: &PoolUse) -> Option<PoolCoding> {
        Some(PoolCoding {
            pool: self.id(),
            coding: one.coding?.read()?,
        })
    }
}

/// The pools of a cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct PoolSet<'a>(Cow<'a, [Pool]>);

impl<'a> PoolSet<'a> {
    /// Takes the stored pools. A cluster whose codings have never changed stores none, and has pool 0 for all classes.
    #[must_use]
    pub fn new(classes: &[StorageClass], pools: &'a [Pool]) -> Self {
        let Some(standard) = classes.first().filter(|_| pools.is_empty()) else {
            return Self(Cow::Borrowed(pools));
        };
        let names = std::iter::once(STANDARD).chain(classes.iter().skip(1).map(|one| &*one.name));
        let uses = names.zip(classes).map(|(name, class)| PoolUse {
            storage_class: name.to_owned(),
            coding: class.coding,
            is_given_up: false,
        });
        let domain = Some(standard.domain.as_str()).filter(|name| !name.is_empty());
        let rule = PoolRule {
            domain: domain.unwrap_or(DomainLevel::Disk.name()).to_owned(),
            shards_per_domain: 1,
            kind: DiskKind::Any.into(),
        };
        Self(Cow::Owned(vec![Pool {
            rule: Some(rule),
            uses: uses.collect(),
            ..Pool::default()
        }]))
    }

    /// A copy that borrows nothing.
    #[must_use]
    pub fn into_owned(self) -> PoolSet<'static> {
        PoolSet(Cow::Owned(self.0.into_owned()))
    }

    /// All pools.
    #[must_use]
    pub fn all(&self) -> &[Pool] {
        &self.0
    }

    /// The pool with this number.
    #[must_use]
    pub fn get(&self, pool: u8) -> Option<&Pool> {
        self.0.iter().find(|known| known.id() == pool)
    }

    /// The rule of a pool.
    #[must_use]
    pub fn rule(&self, pool: u8) -> Option<&PoolRule> {
        self.get(pool)?.rule.as_ref()
    }

    /// Whether a class has given up a coding whose pool still exists.
    #[must_use]
    pub fn has_old_codings(&self) -> bool {
        let mut uses = self.0.iter().flat_map(|pool| &pool.uses);
        uses.any(|one| one.is_given_up)
    }

    fn own(&self, class: &str) -> Option<PoolCoding> {
        let is_current = |one: &&PoolUse| one.storage_class == class && !one.is_given_up;
        let mut pools = self.0.iter();
        pools.find_map(|pool| pool.coding_of(pool.uses.iter().find(is_current)?))
    }

    /// The class whose coding the objects of `class` get: itself, or [`STANDARD`].
    #[must_use]
    pub fn ruling<'c>(&self, class: &'c str) -> &'c str {
        self.own(class).map_or(STANDARD, |_| class)
    }

    /// Where new chunks of a class are written. `None` before the cluster is created.
    #[must_use]
    pub fn of_class(&self, class: &str) -> Option<PoolCoding> {
        self.own(class).or_else(|| self.own(STANDARD))
    }

    /// What a whole chunk survives.
    #[must_use]
    pub fn losses(&self, stored: PoolCoding) -> SurvivedLosses {
        let rule = self.rule(stored.pool);
        rule.map(|rule| rule.losses(stored.coding.parity()))
            .unwrap_or_default()
    }

    /// The fewest shards with which such a chunk is acknowledged.
    #[must_use]
    pub fn least_shards(&self, stored: PoolCoding) -> usize {
        let rule = self.rule(stored.pool);
        rule.map_or(stored.coding.ack_shards(), |rule| {
            rule.least_shards(stored.coding)
        })
    }

    /// The classes that may use a chunk: those that its row lists, or else those that have written its coding into its
    /// pool. If none has, it is older than the codings of the classes, and may belong to any of them.
    #[must_use]
    pub fn classes_of<'s>(&'s self, stored: PoolCoding, listed: &'s [String]) -> BTreeSet<&'s str> {
        let Some(pool) = self.get(stored.pool).filter(|_| listed.is_empty()) else {
            return listed.iter().map(String::as_str).collect();
        };
        let fits = |one: &PoolUse| pool.coding_of(one).is_some_and(|own| stored.satisfies(own));
        let is_known = pool.uses.iter().any(fits);
        let uses = pool.uses.iter().filter(|one| !is_known || fits(one));
        uses.map(|one| one.storage_class.as_str()).collect()
    }

    /// The class with the best protection. Among equal ones it is [`STANDARD`], whose objects are read most.
    #[must_use]
    pub fn strongest<'c>(&self, classes: &BTreeSet<&'c str>) -> &'c str {
        let rank = |class: &&'c str| {
            let losses = self.of_class(class).map(|own| self.losses(own));
            (losses, *class == STANDARD, Reverse(*class))
        };
        let ruling = classes.iter().map(|class| self.ruling(class));
        ruling.max_by_key(rank).unwrap_or(STANDARD)
    }

    /// Whether a chunk is stored as the strongest of these classes asks for.
    #[must_use]
    pub fn suits(&self, stored: PoolCoding, classes: &BTreeSet<&str>) -> bool {
        let wanted = self.of_class(self.strongest(classes));
        wanted.is_some_and(|wanted| stored.satisfies(wanted))
    }

    /// Whether a chunk is known to be used by a class, or by another class with the same ruling class.
    #[must_use]
    pub fn is_used_by(&self, chunk: &Chunk, class: &str) -> bool {
        let stored = PoolCoding::of(&chunk.incarnation, chunk.coding);
        let known = stored.map(|stored| self.classes_of(stored, &chunk.classes));
        let mut known = known.into_iter().flatten();
        known.any(|one| self.ruling(one) == self.ruling(class))
    }

    /// The class whose coding a chunk has, or has to get.
    #[must_use]
    pub fn leading_class<'s>(&'s self, chunk: &'s Chunk) -> &'s str {
        let stored = PoolCoding::of(&chunk.incarnation, chunk.coding);
        stored.map_or(STANDARD, |stored| {
            self.strongest(&self.classes_of(stored, &chunk.classes))
        })
    }

    /// The class whose coding a chunk has to get. `None` if it has that coding.
    #[must_use]
    pub fn due_class<'s>(&'s self, chunk: &'s Chunk) -> Option<&'s str> {
        let stored = PoolCoding::of(&chunk.incarnation, chunk.coding)?;
        let classes = self.classes_of(stored, &chunk.classes);
        (!self.suits(stored, &classes)).then(|| self.strongest(&classes))
    }
}

impl ClusterAnswer {
    /// The pools.
    #[must_use]
    pub fn pool_set(&self) -> PoolSet<'_> {
        PoolSet::new(&self.classes, &self.pools)
    }

    /// The partition table of a pool. It is empty if there is none.
    #[must_use]
    pub fn table(&self, pool: u8) -> &[PartitionRow] {
        let from = self
            .partitions
            .partition_point(|row| row.pool < pool.into());
        let to = self
            .partitions
            .partition_point(|row| row.pool <= pool.into());
        self.partitions.get(from..to).unwrap_or_default()
    }

    /// The row of the partition with this [number](partition_number).
    #[must_use]
    pub fn partition(&self, number: u32) -> Option<&PartitionRow> {
        let index = usize::try_from(index_of(number)).ok()?;
        self.table(pool_of(number)).get(index)
    }

    /// The rows of all pools, each with its [number](partition_number).
    pub fn numbered_partitions(&self) -> impl Iterator<Item = (u32, &PartitionRow)> {
        let tables = self.partitions.chunk_by(|a, b| a.pool == b.pool);
        let rows = tables.flat_map(|table| (0..).zip(table));
        rows.filter_map(|(index, row)| {
            let pool = u8::try_from(row.pool).ok()?;
            Some((partition_number(pool, index), row))
        })
    }

    /// The kind of a disk.
    #[must_use]
    pub fn kind_of(&self, disk: &[u8]) -> DiskKind {
        let known = self.kinds.iter().find(|known| known.disk == disk);
        known.map_or(DiskKind::Unknown, wire::KindOfDisk::kind)
    }

    /// Whether a disk has the kind that a rule asks for.
    #[must_use]
    pub fn admits(&self, rule: &PoolRule, disk: &[u8]) -> bool {
        rule.kind() == DiskKind::Any || rule.kind() == self.kind_of(disk)
    }
}
