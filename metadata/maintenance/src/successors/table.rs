//! Derives the rule and the table of a pool from where its shards are, so that they need not be copied. This module does
//! no I/O.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use cairn_model::incarnation::partition_number;
use cairn_model::{Coding, DiskId, DomainLevel};
use cairn_placement::{Candidate, PartitionRow, PartitionTable, ShardSpread, Slot};
use cairn_wire::metadata::{ClusterAnswer, DiskKind, PlaceTable, PoolRule};
use cairn_wire::pools::PoolCoding;

use super::candidates::FoundCandidate;
use crate::placement;

/// The disks of the slots of one partition, as far as they are chosen.
type ChosenSlots = BTreeMap<u8, DiskId>;

/// For each partition of a pool, the lengths of the chunks that have a certain shard on a certain disk.
#[derive(Debug, Default)]
pub(super) struct ShardVotes(BTreeMap<u32, BTreeMap<(u8, DiskId), u64>>);

/// The failure domain of each disk, named by its first disk.
struct DomainMap(BTreeMap<DiskId, DiskId>);

impl DomainMap {
    fn new(view: &[Candidate], level: DomainLevel) -> Self {
        let first_beside = |one: &Candidate| {
            let first = view.iter().find(|other| match level {
                DomainLevel::Disk => other.disk == one.disk,
                DomainLevel::Node => other.node == one.node,
                DomainLevel::Zone => other.zone == one.zone,
            });
            Some((one.disk, first?.disk))
        };
        Self(view.iter().filter_map(first_beside).collect())
    }

    fn count(&self) -> usize {
        self.0.values().collect::<BTreeSet<_>>().len()
    }

    /// The number of slots in each domain.
    fn shares(&self, row: &ChosenSlots) -> BTreeMap<DiskId, usize> {
        let mut shares = BTreeMap::new();
        for domain in row.values().filter_map(|disk| self.0.get(disk)) {
            *shares.entry(*domain).or_default() += 1;
        }
        shares
    }
}

impl ShardVotes {
    pub(super) fn note(&mut self, cluster: &ClusterAnswer, candidate: &FoundCandidate) {
        let votes = self
            .0
            .entry(candidate.incarnation.partition(cluster.partition_bits))
            .or_default();
        for place in &candidate.places {
            *votes.entry(*place).or_default() += u64::from(candidate.row.length);
        }
    }

    /// Gives each free slot the disk that has most of its bytes. A slot that was moving has them on two disks.
    fn choose(&self, partition: u32, mut row: ChosenSlots, barred: &[DiskId]) -> ChosenSlots {
        let mut votes: Vec<_> = self.0.get(&partition).into_iter().flatten().collect();
        votes.sort_by_key(|(_, bytes)| Reverse(**bytes));
        for ((slot, disk), _) in votes {
            if !barred.contains(disk) && row.values().all(|taken| taken != disk) {
                row.entry(*slot).or_insert(*disk);
            }
        }
        row
    }

    /// The strictest rule that the shards keep and the disks allow. `before` is the rule of their class in the backup.
    pub(super) fn rule(
        &self,
        cluster: &ClusterAnswer,
        coding: Coding,
        before: &PoolRule,
    ) -> PoolRule {
        let rows: Vec<ChosenSlots> = self
            .0
            .keys()
            .map(|partition| self.choose(*partition, ChosenSlots::new(), &[]))
            .collect();
        let disks: BTreeSet<&DiskId> = rows.iter().flat_map(BTreeMap::values).collect();
        let keeps_kind = disks.iter().all(|disk| cluster.admits(before, &disk.0));
        let mut rule = PoolRule {
            domain: DomainLevel::Disk.name().to_owned(),
            shards_per_domain: 1,
            kind: if keeps_kind {
                before.kind
            } else {
                DiskKind::Any.into()
            },
        };
        let view = placement::candidates_for(cluster, &rule);
        let mut smaller_domains = view.len();
        for level in [DomainLevel::Node, DomainLevel::Zone] {
            let domains = DomainMap::new(&view, level);
            // If each node has one disk, or each zone one node, the shards cannot tell the levels apart.
            let is_telling = domains.count() < smaller_domains;
            smaller_domains = domains.count();
            let most = rows
                .iter()
                .flat_map(|row| domains.shares(row).into_values())
                .max();
            let is_possible = |per_domain: &usize| {
                ShardSpread {
                    level,
                    per_domain: *per_domain,
                }
                .check(&view, coding.shards())
                .is_ok()
            };
            let per_domain = (most.unwrap_or(1)..=coding.parity()).find(is_possible);
            if let Some(per_domain) =
                per_domain.filter(|_| is_telling || before.domain == level.name())
            {
                level.name().clone_into(&mut rule.domain);
                rule.shards_per_domain = u32::try_from(per_domain).unwrap_or(1);
            }
        }
        rule
    }

    /// The table. The slots that the pool has already stay. `None` if there are too few disks.
    pub(super) fn table(
        &self,
        cluster: &ClusterAnswer,
        stored: PoolCoding,
        rule: &PoolRule,
    ) -> Option<PlaceTable> {
        let width = u8::try_from(stored.coding.shards()).ok()?;
        let view = placement::candidates_for(cluster, rule);
        let domains = DomainMap::new(&view, rule.level()?);
        let known = |index| {
            cluster
                .partition(partition_number(stored.pool, index))
                .into_iter()
        };
        let incoming = |index| -> Vec<DiskId> {
            known(index)
                .flat_map(|row| &row.next)
                .filter_map(placement::disk_id)
                .collect()
        };
        let chosen = |index| {
            let current = known(index)
                .flat_map(|row| &row.current)
                .filter_map(placement::disk_id);
            self.choose(index, (0..).zip(current).collect(), &incoming(index))
        };
        let mut rows: Vec<ChosenSlots> = (0..1 << cluster.partition_bits).map(chosen).collect();
        let mut held: BTreeMap<DiskId, u64> = BTreeMap::new();
        for row in &mut rows {
            row.retain(|slot, _| *slot < width);
            for disk in row.values() {
                *held.entry(*disk).or_default() += 1;
            }
        }
        // The slots without shards even out the shares of the disks.
        for (index, row) in (0..).zip(&mut rows) {
            let barred = incoming(index);
            while let Some(slot) = (0..width).find(|slot| !row.contains_key(slot)) {
                let shares = domains.shares(row);
                let rank = |one: &&Candidate| {
                    let beside = domains
                        .0
                        .get(&one.disk)
                        .and_then(|domain| shares.get(domain));
                    let slots = held.get(&one.disk).copied().unwrap_or(0) + 1;
                    (
                        one.weight == 0,
                        beside,
                        (slots << u32::BITS) / u64::from(one.weight.max(1)),
                    )
                };
                let is_free =
                    |one: &&Candidate| row.values().chain(&barred).all(|taken| *taken != one.disk);
                let disk = view.iter().filter(is_free).min_by_key(rank)?.disk;
                *held.entry(disk).or_default() += 1;
                row.insert(slot, disk);
            }
        }
        let rows = rows.into_iter().map(|row| PartitionRow {
            epoch: 1,
            slots: row.into_values().map(Slot::at).collect(),
        });
        placement::encode(
            cluster,
            &PartitionTable::new(1, cluster.partition_bits, rows.collect()).ok()?,
        )
    }
}
