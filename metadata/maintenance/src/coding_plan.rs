//! Answers `PlanCoding`: whether a storage class can get another coding, with which table, and what that costs. This
//! module does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::format_version::LEVEL_OF_ISOLATION;
use cairn_model::{Coding, DiskId};
use cairn_placement::capacity::{DiskSpace, DiskUse, StoreCapacity, TableShape};
use cairn_placement::{Candidate, DomainLevel, ShardSpread, amounts, first_table};
use cairn_state::keyspace::chunk_index::ChunkTotal;
use cairn_wire::metadata::{ClusterAnswer, CodingPlan, DiskKind, PlanCoding, PoolRule, SetCoding};
use cairn_wire::pools::{PoolCoding, STANDARD};

use super::placement::{self, disk_id};
use super::recoding_state::{RESERVE_PARTS, shard_bytes, stored_as};
use crate::disk_health::HealthMap;

/// What a plan depends on.
#[derive(Debug)]
pub struct PlanFacts {
    /// The cluster row and the partition table.
    pub cluster: ClusterAnswer,
    /// The totals of the partitions.
    pub totals: Vec<ChunkTotal>,
    /// The state of the disks.
    pub health: HealthMap,
    /// The kinds that the nodes have reported.
    pub reported: BTreeMap<DiskId, DiskKind>,
}

/// The pool that a plan is made for.
struct NewPool<'a> {
    class: &'a str,
    coding: Coding,
    rule: PoolRule,
    spread: ShardSpread,
    /// The disks that get shards.
    view: Vec<Candidate>,
}

impl PlanFacts {
    /// Answers `PlanCoding`.
    pub fn answer(&self, asked: &PlanCoding) -> CodingPlan {
        self.plan(asked).unwrap_or_else(|refusal| CodingPlan {
            refusal,
            ..CodingPlan::default()
        })
    }

    fn plan(&self, asked: &PlanCoding) -> Result<CodingPlan, String> {
        let cluster = &self.cluster;
        self.check_cluster(&asked.storage_class)?;
        let pool = self.choose(asked)?;
        let is_away = |one: &&Candidate| {
            self.health
                .get(&one.disk)
                .is_some_and(|health| health.away_for().is_some())
        };
        if let Some(Candidate { disk, .. }) = pool.view.iter().find(is_away) {
            return Err(format!(
                "disk {disk} is away. Bring it back, or give it up with `cairn admin disk lost {disk}`"
            ));
        }
        let seed = placement::seed(&cluster.cluster);
        let table = first_table(
            &pool.view,
            pool.spread,
            cluster.partition_bits,
            pool.coding.shards(),
            seed,
        );
        let table = table.map_err(|error| error.to_string())?;
        let table = placement::encode(cluster, &table).ok_or("the disks have changed")?;
        let plan = self.measure(&pool)?;
        let command = SetCoding {
            storage_class: asked.storage_class.clone(),
            coding: asked.coding,
            rule: Some(pool.rule),
            slots: table.slots,
            disks: table.disks,
            origin: None,
        };
        Ok(CodingPlan {
            command: Some(command),
            ..plan
        })
    }

    fn check_cluster(&self, class: &str) -> Result<(), String> {
        let cluster = &self.cluster;
        let is_old = |disk: &DiskId| self.reported.get(disk) == Some(&DiskKind::Any);
        if let Some(disk) = placement::staying(cluster).into_iter().find(is_old) {
            return Err(format!(
                "the node of disk {disk} runs an older release. Upgrade it first"
            ));
        }
        let may_found = class == STANDARD && cluster.feature_level >= LEVEL_OF_ISOLATION;
        let refusal = if cluster.partitions.is_empty() && !may_found {
            "the cluster still waits for the disks of its first coding"
        } else if cluster.frozen_since != 0 {
            "the check after the restore has not ended"
        } else if !cluster.is_indexed {
            "the chunks are still being counted after the upgrade. `cairn admin repair` tells when that has ended"
        } else {
            return Ok(());
        };
        Err(refusal.to_owned())
    }

    /// Completes what the operator has asked for with what the class has now.
    fn choose<'a>(&self, asked: &'a PlanCoding) -> Result<NewPool<'a>, String> {
        let pools = self.cluster.pool_set();
        let coding = asked
            .coding
            .and_then(|coding| coding.read())
            .ok_or("the coding is not valid")?;
        let now = pools
            .of_class(&asked.storage_class)
            .ok_or("the cluster is not initialised")?;
        let mut rule = pools.rule(now.pool).cloned().unwrap_or_default();
        if !asked.domain.is_empty() {
            rule.domain.clone_from(&asked.domain);
        }
        rule.kind = asked.kind.unwrap_or(rule.kind);
        let level = DomainLevel::from_name(&rule.domain)
            .ok_or("the failure domain is disk, node or zone")?;
        let mut view = placement::candidates_for(&self.cluster, &rule);
        view.retain(|one| one.weight > 0);
        let shards = coding.shards();
        if view.len() < shards {
            let kind = Some(rule.kind()).filter(|kind| *kind != DiskKind::Any);
            let kind = kind
                .map(|kind| format!(" of the kind {}", kind.name()))
                .unwrap_or_default();
            return Err(format!(
                "{coding} needs {shards} disks{kind} that take data, and the store has {}",
                view.len()
            ));
        }
        let most = ShardSpread::most_per_domain(level, coding);
        let chosen = usize::try_from(asked.shards_per_domain).unwrap_or(usize::MAX);
        if chosen > most {
            return Err(format!(
                "with {coding} one {level} can have at most {most} of the shards of a chunk"
            ));
        }
        let (limit, spread) = match chosen {
            0 => (most, ShardSpread::tightest(&view, level, coding)),
            per_domain => {
                let spread = ShardSpread { level, per_domain };
                (chosen, spread.check(&view, shards).ok().map(|()| spread))
            }
        };
        let Some(spread) = spread else {
            return Err(format!(
                "one {level} can have at most {limit} of the {shards} shards of {coding}, each on another disk. That takes {} {level}s with enough disks. \
                 Add some, or choose more parity or another --failure-domain",
                shards.div_ceil(limit)
            ));
        };
        rule.shards_per_domain = u32::try_from(spread.per_domain).unwrap_or(1);
        Ok(NewPool {
            class: &asked.storage_class,
            coding,
            rule,
            spread,
            view,
        })
    }

    /// Computes the room and the work, and checks that the data fits.
    fn measure(&self, pool: &NewPool<'_>) -> Result<CodingPlan, String> {
        let pools = self.cluster.pool_set();
        let mut plan = CodingPlan::default();
        // The new shards of the class, and the shards of other classes on each disk.
        let mut own_bytes = 0;
        let mut others: BTreeMap<DiskId, u64> = BTreeMap::new();
        for total in &self.totals {
            let Some(stored) = stored_as(total) else {
                continue;
            };
            let follows = |class: &&str| {
                *class == pool.class || (pool.class == STANDARD && pools.ruling(class) == STANDARD)
            };
            if !pools.classes_of(stored, &[]).iter().any(follows) {
                let row = self.cluster.partition(total.key.partition).into_iter();
                let disks = row
                    .flat_map(|row| &row.current)
                    .take(stored.coding.shards());
                for disk in disks.filter_map(disk_id) {
                    *others.entry(disk).or_default() += total.row.shard_bytes;
                }
                continue;
            }
            let bytes = shard_bytes(total, pool.coding);
            own_bytes += bytes;
            let wanted = PoolCoding {
                coding: pool.coding,
                ..stored
            };
            let is_kept = pools.rule(stored.pool) == Some(&pool.rule)
                && stored.satisfies(wanted)
                && pools.get(stored.pool).is_some_and(|old| {
                    old.uses
                        .iter()
                        .any(|one| old.coding_of(one) == Some(wanted))
                });
            if !is_kept {
                plan.recoded_bytes += total.row.bytes;
                plan.written_bytes += bytes;
            }
        }
        let disks = self.spaces(pool, &others)?;
        let domains: BTreeSet<&str> = disks.iter().map(|disk| disk.domain.as_str()).collect();
        plan.domains = u32::try_from(domains.len()).unwrap_or(u32::MAX);
        let shape = TableShape {
            coding: pool.coding,
            per_domain: pool.spread.per_domain as u64,
            partitions: 1 << self.cluster.partition_bits,
            is_moving: false,
        };
        let room = StoreCapacity::new(&disks, shape);
        let needed = own_bytes / pool.coding.shards() as u64 * pool.coding.data() as u64;
        let reserve = room.objects / RESERVE_PARTS;
        if plan.recoded_bytes > 0 && needed + reserve > room.free {
            return Err(format!(
                "with {} the disks have room for {} of objects, and the data needs {}. Add disks, or delete objects",
                pool.coding,
                amounts::size(room.free.saturating_sub(reserve)),
                amounts::size(needed)
            ));
        }
        plan.capacity = room.objects;
        plan.free = room.free.saturating_sub(needed);
        Ok(plan)
    }

    /// The room of the disks of a pool, if they had only the shards of `others`.
    fn spaces(
        &self,
        pool: &NewPool<'_>,
        others: &BTreeMap<DiskId, u64>,
    ) -> Result<Vec<DiskSpace>, String> {
        let space = |one: &Candidate| {
            let room = self
                .cluster
                .rooms
                .iter()
                .find(|room| room.disk == one.disk.0.as_slice());
            let unweighed = || {
                format!(
                    "disk {} has not reported its size yet. Try again in a moment",
                    one.disk
                )
            };
            let usable = room.ok_or_else(unweighed)?.usable;
            Ok(DiskSpace {
                domain: match pool.spread.level {
                    DomainLevel::Disk => one.disk.to_string(),
                    DomainLevel::Node => one.node.0.to_string(),
                    DomainLevel::Zone => one.zone.clone(),
                },
                state: DiskUse::Serving,
                total: usable,
                usable,
                free: usable.saturating_sub(others.get(&one.disk).copied().unwrap_or(0)),
                slots: 0,
            })
        };
        pool.view.iter().map(space).collect()
    }
}
