//! Answers `GetRepair` from the rows, the heartbeats and what the repair task has noted. This module does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cairn_model::DiskId;
use cairn_placement::{LossRule, Move, PlacementError};
use cairn_state::keyspace::chunk_index::{ChunkTotal, TotalKey, TotalRow};
use cairn_wire::metadata::{AwayDisk, ClusterAnswer, Pool, Protection, Remedy, RepairAnswer};

use super::absence::AbsenceFacts;
use super::moves::{self, Progress};
use super::orders::Seats;
use super::passes::SlotCopied;
use super::placement::{self, disk_id};
use super::protection::{DataState, ProtectionFacts, RolledBack};
use super::recoding_room::RecodingInputs;
use super::recoding_state::RecodingFacts;
use super::repair_obstacle::RepairObstacle;
use super::repair_rate::{self, RateMeter};
use super::slot_sizes::SlotSizes;
use super::verified::{RefinedTotals, VerifiedTotals};
use crate::disk_health::{DiskHealth, HealthMap};

/// How long a rebuild that failed is reported.
const FAILURE_SHOWN: Duration = Duration::from_secs(30);
/// The disks that are named for each kind of obstacle.
const DISKS_NAMED: usize = 8;

/// The last rebuild that failed on a disk.
#[derive(Clone, Debug)]
pub(super) struct RebuildFailure {
    pub(super) at: Duration,
    pub(super) error: String,
}

/// What the repair task knows besides the rows. It is in the memory of the leader only.
#[derive(Clone, Debug, Default)]
pub struct RepairNotes {
    pub(super) progress: Progress,
    pub(super) meter: RateMeter,
    /// Measures the recoding, which a gateway does.
    pub(super) recoded: RateMeter,
    /// The moves that have not begun.
    pub(super) remaining: Vec<Move>,
    pub(super) plan_error: Option<PlacementError>,
    /// The disks that have no room for a slot that they should get.
    pub(super) full: BTreeSet<DiskId>,
    /// As in [`AbsenceFacts`].
    pub(super) lacking: u64,
    pub(super) failures: BTreeMap<DiskId, RebuildFailure>,
    pub(super) verified: VerifiedTotals,
}

impl RepairNotes {
    /// Describes a rebuild that has failed lately.
    pub(super) fn recent_failure(&self, now: Duration) -> Option<String> {
        let mut failures = self.failures.iter();
        let (disk, failure) = failures.find(|(_, failure)| failure.at + FAILURE_SHOWN > now)?;
        Some(format!(
            "a shard could not be rebuilt on disk {disk}: {}",
            failure.error
        ))
    }
}

/// The disks whose nodes have found that segments are missing or unreadable.
#[derive(Debug, Default)]
pub struct DisksWithLosses {
    /// It is not known yet which chunks lack a shard on these.
    pub unchecked: BTreeSet<DiskId>,
    /// The chunks that lack a shard on these are suspect.
    pub checked: BTreeSet<DiskId>,
}

/// All that the state of the repair follows from.
#[derive(Debug)]
pub struct RepairFacts<'a> {
    /// The cluster row and the partition table.
    pub cluster: &'a ClusterAnswer,
    /// Complete only if the cluster is indexed.
    pub totals: &'a [ChunkTotal],
    /// How many more shards the most endangered of the chunks with missing or suspect shards can lose.
    pub least_spare_listed: Option<u8>,
    /// The state of the disks.
    pub health: &'a HealthMap,
    /// The disks that work, but have lost shards.
    pub losses: &'a DisksWithLosses,
    /// The chunks that are due, and the present capacity of the disks.
    pub recoding: &'a RecodingInputs,
    /// The monotonic clock.
    pub now: Duration,
    /// The wall clock.
    pub now_ms: u64,
}

impl RepairFacts<'_> {
    /// Answers `GetRepair`.
    pub fn answer(&self, mut notes: RepairNotes) -> RepairAnswer {
        let cluster = self.cluster;
        let announced = cluster.maintenance.iter().copied();
        let mut answer = RepairAnswer {
            counting: !cluster.is_indexed,
            settings: Some(cluster.repair.unwrap_or_default()),
            maintenance: announced.filter(|one| one.until_ms > self.now_ms).collect(),
            moving_slots: count(cluster.moves.len()),
            time_ms: self.now_ms,
            paused: cluster.movement_paused,
            ..RepairAnswer::default()
        };
        let Some(seats) = Seats::read(cluster, BTreeSet::new()) else {
            return answer;
        };
        notes.progress.load(cluster, &seats);
        // The notes may be a step behind the table.
        notes.remaining.retain(|step| {
            let slot = seats.slot(step.partition, step.slot);
            slot.is_some_and(|slot| slot.write_disk() == step.from)
        });
        let absence = AbsenceFacts {
            cluster,
            seats: &seats,
            health: self.health,
            lacking: notes.lacking,
            now_ms: self.now_ms,
        };
        answer.away = absence.away_disks();
        self.note_leftovers(&seats, &mut answer.away);
        let away = disks_of(&answer.away, |_| true);
        let releases = cluster.releases.iter().filter_map(|one| disk_id(&one.disk));
        answer.releasing_slots = count(releases.filter(|disk| !away.contains(disk)).count());
        answer.planned_slots = count(notes.remaining.len());
        let obstacles = self.obstacles(&seats, &away, &notes);
        answer.obstacle_reports = obstacles.into_iter().map(Into::into).collect();
        self.add_data(&seats, &away, &notes, &mut answer);
        self.add_times(&notes, &mut answer);
        answer
    }

    /// Calls the lost disks emptied that only have slots of old codings without data. The tables of those codings stay for a
    /// few minutes, until all uploads have ended that may know them.
    fn note_leftovers(&self, seats: &Seats, away: &mut [AwayDisk]) {
        if seats.lost.is_empty() || !self.cluster.is_indexed {
            return;
        }
        let is_in_use = |pool: u8| {
            !seats.pools.get(pool).is_some_and(Pool::is_given_up)
                || self.totals.iter().any(|total| total.key.pool == pool)
        };
        let tables = seats.table.pools().filter(|(pool, _)| is_in_use(*pool));
        let rows = tables.flat_map(|(_, table)| table.rows());
        let needed: BTreeSet<DiskId> = rows.flat_map(|row| row.disks()).collect();
        for one in away.iter_mut().filter(|one| one.lost) {
            if disk_id(&one.disk).is_some_and(|disk| !needed.contains(&disk)) {
                one.set_remedy(Remedy::Emptied);
            }
        }
    }

    /// Takes back the claim that data cannot be read, if that claim rests only on disks that have not had the time to
    /// report. `answer` counts these disks as away, and these facts do not.
    pub fn withdraw_outage(&self, notes: RepairNotes, answer: &mut RepairAnswer) {
        let is_outage = |data: &Protection| data.spare < 0 && !data.is_lost;
        let is_awaited = |disk: &&DiskHealth| matches!(disk, DiskHealth::Unheard(_));
        let awaited = self.health.values().filter(is_awaited).count();
        if awaited == 0 || !answer.protection.iter().any(is_outage) {
            return;
        }
        let hopeful = self.answer(notes);
        if hopeful.protection.iter().any(is_outage) {
            return;
        }
        for data in answer.protection.iter_mut().filter(|data| is_outage(data)) {
            (data.spare, data.more_disks) = (0, 0);
        }
        answer.least_spare = Some(hopeful.least_spare.unwrap_or(0).min(0));
        answer.least_spare_disks = Some(hopeful.least_spare_disks.unwrap_or(0).min(0));
        let unheard = RepairObstacle::UnheardDisks(awaited);
        answer.obstacle_reports.push(unheard.into());
    }

    fn add_data(
        &self,
        seats: &Seats,
        away: &BTreeSet<DiskId>,
        notes: &RepairNotes,
        answer: &mut RepairAnswer,
    ) {
        let moving = moves::under_way(self.cluster, seats).into_iter();
        let copied = moving.map(|one| ((one.partition, one.slot), notes.progress.copied(&one)));
        let sizes = SlotSizes::new(self.totals);
        // Such a disk is like one that has gone back in time: it lacks shards that no row lists as missing.
        let mut rollbacks = RolledBack::of(self.cluster);
        rollbacks.stale.extend(&self.losses.unchecked);
        rollbacks.rechecked.extend(&self.losses.checked);
        let read_only = away
            .difference(&seats.lost)
            .copied()
            .filter(|disk| matches!(self.health.get(disk), Some(DiskHealth::ReadOnly(_))));
        let facts = ProtectionFacts {
            seats,
            away,
            emptying: &disks_of(&answer.away, |one| one.remedy() == Remedy::Emptying),
            read_only: &read_only.collect(),
            copied: &copied.collect(),
            sizes: &sizes,
            rollbacks: &rollbacks,
        };
        if answer.counting {
            let by_table = facts.assess(&self.one_chunk_each()).least_spare;
            let listed = self.least_spare_listed.map(i32::from);
            answer.least_spare = by_table.into_iter().chain(listed).min();
            return;
        }
        answer.chunk_bytes = self.totals.iter().map(|total| total.row.bytes).sum();
        answer.saved_bytes = self.totals.iter().map(|total| total.row.saved_bytes).sum();
        answer.record_bytes = Some(self.totals.iter().map(record_bytes).sum());
        let rule = loss_rule(self.cluster, seats);
        let is_lost = |key: &TotalKey, gone| facts.is_lost(&rule, key, gone);
        let RefinedTotals {
            lost,
            others: mut totals,
        } = notes.verified.refine(self.totals, is_lost);
        let suspect = totals.iter().filter(|total| total.key.suspect);
        let unverified: u64 = suspect.map(|total| total.row.chunks).sum();
        if unverified > 0 {
            let obstacle = RepairObstacle::UnverifiedChunks(unverified);
            answer.obstacle_reports.push(obstacle.into());
        }
        answer.unverified_chunks = Some(unverified);
        let mut state: DataState = facts.assess(&totals);
        state.add_lost(facts.assess(&lost));
        let planned = (notes.remaining.iter()).filter(|step| !away.contains(&step.from));
        let planned: u64 = planned
            .map(|step| sizes.of(step.partition, step.slot))
            .sum();
        answer.protection = state.protection;
        answer.least_spare = state.least_spare;
        answer.degraded_chunks = state.degraded_chunks;
        answer.repair_bytes = state.repair_bytes;
        answer.waiting_bytes = state.waiting_bytes;
        answer.balance_bytes = state.balance_bytes + planned;
        answer.least_spare_disks = state.least_spare_disks;
        if !self.cluster.pools.is_empty() {
            let recoding = RecodingFacts {
                cluster: self.cluster,
                protection: &facts,
                health: self.health,
                inputs: self.recoding,
            };
            // An old coding stays in use for as long as lost chunks have it.
            totals.extend(lost);
            answer.recoding = Some(recoding.state(&totals, &mut answer.obstacle_reports));
        }
    }

    /// Totals that stand for unknown data: a chunk of the cluster's coding in every partition.
    fn one_chunk_each(&self) -> Vec<ChunkTotal> {
        let Some((coding, _)) = placement::class(self.cluster) else {
            return Vec::new();
        };
        let (data, parity, ..) = coding.parts();
        let total = |partition| ChunkTotal {
            key: TotalKey {
                pool: 0,
                partition,
                data,
                parity,
                missing: 0,
                elsewhere: 0,
                suspect: false,
            },
            row: TotalRow {
                chunks: 1,
                bytes: 0,
                shard_bytes: 0,
                saved_bytes: 0,
            },
        };
        (0..count(self.cluster.partitions.len()))
            .map(total)
            .collect()
    }

    fn add_times(&self, notes: &RepairNotes, answer: &mut RepairAnswer) {
        let settings = self.cluster.repair.unwrap_or_default();
        let pausable =
            answer.balance_bytes + answer.recoding.as_ref().map_or(0, |state| state.bytes);
        let balance = if answer.paused { 0 } else { pausable };
        let bytes = answer.repair_bytes + balance;
        answer.limit = if answer.counting {
            settings.rate
        } else {
            repair_rate::limit(&settings, bytes, answer.least_spare, self.now_ms)
        };
        if bytes > 0 || answer.counting {
            answer.rate = notes.meter.rate(self.now) + notes.recoded.rate(self.now);
        }
        if let Some(recoding) = answer.recoding.as_mut().filter(|_| answer.limit != 0) {
            // The moves come first, and the recoding gets what they leave of the limit.
            let is_moving = answer.repair_bytes + answer.balance_bytes > 0;
            let taken = if is_moving {
                notes.meter.rate(self.now)
            } else {
                0
            };
            recoding.limit = answer.limit.saturating_sub(taken);
            if recoding.limit < answer.limit / 4 {
                recoding.room = 0;
            }
        }
        if settings.rate != 0 {
            // A step writes the bytes of a second at once, so a young measurement is too high.
            answer.rate = answer.rate.min(settings.rate);
        }
        let rate = answer.rate;
        let time_for = |bytes: u64| {
            bytes
                .saturating_mul(1_000)
                .checked_div(rate)
                .filter(|_| bytes > 0)
        };
        answer.repair_ends_in_ms = time_for(answer.repair_bytes);
        // A recoding cannot end while it has data that cannot be read.
        let mut outdated = answer.recoding.iter().flat_map(|state| &state.outdated);
        let is_blocked = outdated.any(|old| old.spare < 0);
        if (!answer.paused || pausable == 0) && !is_blocked {
            answer.all_ends_in_ms = time_for(bytes);
        }
        // Under the limit of a deadline the measured rate says nothing about what the disks can do.
        let is_paced = answer.limit != 0 && rate >= answer.limit / 2;
        let expected_ms = time_for(bytes).filter(|_| !is_paced).unwrap_or(0);
        answer.misses_deadline = settings.deadline_ms != 0
            && bytes + answer.waiting_bytes > 0
            && self.now_ms.saturating_add(expected_ms) > settings.deadline_ms;
    }

    fn obstacles(
        &self,
        seats: &Seats,
        away: &BTreeSet<DiskId>,
        notes: &RepairNotes,
    ) -> Vec<RepairObstacle> {
        let mut all = Vec::from_iter(notes.plan_error.map(RepairObstacle::NoPlacement));
        let full = notes.full.iter().copied().take(DISKS_NAMED);
        all.extend(full.map(RepairObstacle::TargetFull));
        let moving = moves::under_way(self.cluster, seats);
        let waiting = notes.remaining.iter().map(|step| step.to);
        let targets: BTreeSet<DiskId> = moving.iter().map(|one| one.next).chain(waiting).collect();
        let targets = targets
            .intersection(away)
            .filter(|disk| !seats.lost.contains(disk));
        let targets = targets.copied().take(DISKS_NAMED);
        all.extend(targets.map(RepairObstacle::TargetOffline));
        let has_work = !moving.is_empty() || self.least_spare_listed.is_some();
        let is_recent =
            |failure: &RebuildFailure| has_work && failure.at + FAILURE_SHOWN > self.now;
        let failures = notes
            .failures
            .iter()
            .filter(|(_, failure)| is_recent(failure));
        for (disk, RebuildFailure { error, .. }) in failures.take(DISKS_NAMED) {
            all.push(RepairObstacle::RebuildFailed(*disk, error.clone()));
        }
        let is_copied = |one| notes.progress.copied(one) == SlotCopied::All;
        if !moving.is_empty() && moving.iter().all(is_copied) {
            all.push(RepairObstacle::AwaitsUploads);
        }
        if !notes.remaining.is_empty() && !placement::is_weighed(self.cluster) {
            all.push(RepairObstacle::DiskSizesUnknown);
        }
        let stale = RolledBack::of(self.cluster).stale.into_iter();
        all.extend(stale.take(DISKS_NAMED).map(RepairObstacle::DiskStale));
        let unchecked = self.losses.unchecked.difference(away).take(DISKS_NAMED);
        all.extend(unchecked.copied().map(RepairObstacle::DiskLacksSegments));
        if self.cluster.frozen_since != 0 {
            all.push(RepairObstacle::AwaitsRestoreCheck);
        }
        all
    }
}

pub(super) fn loss_rule(cluster: &ClusterAnswer, seats: &Seats) -> LossRule {
    let released = seats.released.iter().flat_map(|(partition, places)| {
        places.iter().map(|(slot, disk)| (*partition, *slot, *disk))
    });
    LossRule {
        disks: seats.staying.clone(),
        released: released.collect(),
        is_searching: cluster.frozen_since != 0,
    }
}

fn disks_of(away: &[AwayDisk], is_chosen: impl Fn(&&AwayDisk) -> bool) -> BTreeSet<DiskId> {
    let chosen = away.iter().filter(is_chosen);
    chosen.filter_map(|one| disk_id(&one.disk)).collect()
}

fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

/// Estimates what the shards of some chunks take on the disks. A record has a header, and is padded to whole blocks.
fn record_bytes(total: &ChunkTotal) -> u64 {
    const OVERHEAD: u64 = 4_096;
    let shards = u64::from(total.key.data) + u64::from(total.key.parity);
    shards * (total.row.shard_bytes + total.row.chunks * OVERHEAD)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::moves::tests::{cluster, lose};

    #[test]
    fn a_lost_disk_stops_counting_when_no_data_has_its_coding() {
        let mut cluster = cluster(1, 3);
        cluster.is_indexed = true;
        lose(&mut cluster, 3, true);
        let remedy = |cluster: &ClusterAnswer, has_data: bool| {
            let mut facts = RepairFacts {
                cluster,
                totals: &[],
                least_spare_listed: None,
                health: &HealthMap::new(),
                losses: &DisksWithLosses::default(),
                recoding: &RecodingInputs::default(),
                now: Duration::ZERO,
                now_ms: 0,
            };
            let totals = facts.one_chunk_each();
            if has_data {
                facts.totals = &totals;
            }
            facts.answer(RepairNotes::default()).away[0].remedy()
        };
        assert_eq!(remedy(&cluster, false), Remedy::TooFewDomains);
        cluster.pools = cluster.pool_set().all().to_vec();
        cluster.pools[0].uses[0].is_given_up = true;
        assert_ne!(remedy(&cluster, true), Remedy::Emptied);
        assert_eq!(remedy(&cluster, false), Remedy::Emptied);
    }
}
