//! Answers `PlanCoding`: whether a storage class can get another coding, with which table, and what that costs. This
//! module does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::{Coding, DiskId, DomainLevel, limits};
use cairn_placement::capacity::{DiskSpace, DiskUse, StoreCapacity, TableShape};
use cairn_placement::{Candidate, ShardSpread, amounts, first_table};
use cairn_state::keyspace::chunk_index::{ChunkTotal, TotalKey, TotalRow};
use cairn_wire::metadata::{ClusterAnswer, CodingPlan, DiskKind, PlanCoding, PoolRule, SetCoding};
use cairn_wire::pools::{PoolCoding, STANDARD};

use super::placement;
use super::recoding_room::{self, DiskMargin, NewShards, RESERVE_PARTS, RecodingInputs};
use super::recoding_state::stored_as;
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
    /// The chunks that are due, and the present capacity of the disks.
    pub recoding: RecodingInputs,
}

/// The free space above its floor with which the job begins on a disk.
const FIRST_STEP: u64 = limits::MIB;

/// A part of the chunks of a total.
#[derive(Clone, Copy)]
struct Share {
    part: u64,
    whole: u64,
}

impl Share {
    const NONE: Self = Self { part: 0, whole: 1 };
    const ALL: Self = Self { part: 1, whole: 1 };

    fn of(self, amount: u64) -> u64 {
        let exact = u128::from(amount) * u128::from(self.part) / u128::from(self.whole.max(1));
        u64::try_from(exact).map_or(amount, |exact| exact.min(amount))
    }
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
                "disk {disk} is offline. Bring it back, or declare it lost with `cairn admin disk lost {disk}`"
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
        let plan = self.measure(&pool, asked)?;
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
        let refusal = if cluster.partitions.is_empty() && class != STANDARD {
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
        let level = rule
            .level()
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

    /// Tells for all chunks which share of them belongs to the class.
    fn shares(&self, asked: &PlanCoding) -> Vec<(ChunkTotal, Share)> {
        let pools = self.cluster.pool_set();
        let class = asked.storage_class.as_str();
        let follows = |user: &str| user == class || pools.ruling(user) == class;
        let totals = self.totals.iter().map(|total| (total.key, total.row));
        let mut rest: BTreeMap<TotalKey, TotalRow> = totals.collect();
        let mut shares = Vec::new();
        for (due, row) in &self.recoding.due.totals {
            let (key, row) = (due.total, *row);
            rest.entry(key).and_modify(|all| *all = all.minus(row));
            let share = if follows(&due.class) {
                Share::ALL
            } else {
                Share::NONE
            };
            shares.push((ChunkTotal { key, row }, share));
        }
        let mut of_standard = Vec::new();
        for (key, row) in rest {
            let total = ChunkTotal { key, row };
            let users = stored_as(&total).map(|stored| pools.classes_of(stored, &[]));
            let users = users.unwrap_or_default();
            if users.iter().any(|user| follows(user)) {
                shares.push((total, Share::ALL));
            } else if users.iter().any(|user| pools.ruling(user) == STANDARD) {
                of_standard.push(total);
            } else {
                shares.push((total, Share::NONE));
            }
        }
        // Only the versions tell which chunks of STANDARD belong to a class that gets its first coding. Their lengths count
        // a shared chunk several times, and the gateway may not have listed all of them.
        let stored: u64 = of_standard.iter().map(|total| total.row.bytes).sum();
        let share = Share {
            part: asked.class_bytes,
            whole: asked.listed_bytes.max(stored),
        };
        shares.extend(of_standard.into_iter().map(|total| (total, share)));
        shares
    }

    /// Whether chunks stay where they are, because the class takes their pool up again.
    fn is_kept(&self, pool: &NewPool<'_>, total: &ChunkTotal) -> bool {
        let pools = self.cluster.pool_set();
        let is_kept = |stored: PoolCoding| {
            let old = pools.get(stored.pool)?;
            let wanted = PoolCoding {
                coding: pool.coding,
                ..stored
            };
            let mut uses = old.uses.iter();
            let is_used = uses
                .any(|one| one.storage_class == pool.class && old.coding_of(one) == Some(wanted));
            Some(is_used && old.rule.as_ref() == Some(&pool.rule) && stored.satisfies(wanted))
        };
        stored_as(total).and_then(is_kept).unwrap_or(false)
    }

    /// Computes the room and the work, and checks that the data fits.
    fn measure(&self, pool: &NewPool<'_>, asked: &PlanCoding) -> Result<CodingPlan, String> {
        let mut plan = CodingPlan::default();
        // The new shards of the class, the longest of them, and the shards of other classes on each disk.
        let (mut own_bytes, mut longest) = (0, 0);
        let mut others: BTreeMap<DiskId, u64> = BTreeMap::new();
        for (total, share) in self.shares(asked) {
            let old = recoding_room::record_bytes(&total);
            for disk in recoding_room::disks_of(&self.cluster, &total) {
                *others.entry(disk).or_default() += old - share.of(old);
            }
            let new = NewShards::of(&total, pool.coding);
            own_bytes += share.of(new.on_disks);
            if share.part > 0 && !self.is_kept(pool, &total) {
                plan.recoded_bytes += share.of(total.row.bytes);
                plan.written_bytes += share.of(new.bytes);
                longest = new.each.max(longest);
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
        // The last chunk needs room for its new shards while it still has the old ones.
        let reserve = room.objects / RESERVE_PARTS + longest * pool.coding.data() as u64;
        if plan.recoded_bytes > 0 && needed + reserve > room.free {
            return Err(format!(
                "with {} the disks have free space for {} of objects, and the data needs {}. Add disks, or delete objects",
                pool.coding,
                amounts::size(room.free.saturating_sub(reserve)),
                amounts::size(needed)
            ));
        }
        if plan.recoded_bytes > 0 {
            self.check_beginning(pool, longest)?;
        }
        plan.capacity = room.objects;
        plan.free = room.free.saturating_sub(needed);
        Ok(plan)
    }

    /// Checks that the first new shards fit. A coding that needs less room frees it only afterwards.
    fn check_beginning(&self, pool: &NewPool<'_>, longest: u64) -> Result<(), String> {
        let margins = DiskMargin::of_all(&self.cluster, &self.recoding, &self.health, &self.totals);
        for Candidate { disk, .. } in &pool.view {
            let Some(margin) = margins.get(disk) else {
                continue;
            };
            let needed = margin.least_floor(longest) + FIRST_STEP;
            if margin.unused < needed {
                return Err(format!(
                    "disk {disk} has {} free, and the re-encoding needs {} to begin. Add disks, or delete objects",
                    amounts::size(margin.unused),
                    amounts::size(needed)
                ));
            }
        }
        Ok(())
    }

    /// The room of the disks of a pool, if they had only the shards of `others`.
    fn spaces(
        &self,
        pool: &NewPool<'_>,
        others: &BTreeMap<DiskId, u64>,
    ) -> Result<Vec<DiskSpace>, String> {
        let space = |one: &Candidate| {
            let unweighed = || {
                format!(
                    "disk {} has not reported its size yet. Try again in a moment",
                    one.disk
                )
            };
            let usable = self.recoding.usable_of(&self.cluster, one.disk);
            let usable = usable.ok_or_else(unweighed)?;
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
