//! Decides what happens to disks that have failed or are silent. This module does no I/O.
//!
//! ```text
//!   failed, replaced, or silent for an hour ── no guard objects ──> absent: its slots move away like those of a lost disk
//!   absent and back ──> its moves are abandoned ──> it takes data again
//! ```
//!
//! An absent disk stays a member and a source of rebuilds, so a shard that only it has is never given up.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use cairn_model::{DiskId, limits};
use cairn_placement::PartitionTable;
use cairn_wire::metadata::{AnnounceMaintenance, AwayDisk, ClusterAnswer, Disk, Node, Remedy};

use super::moves::{self, StoreFill};
use super::orders::Seats;
use super::placement::{self, FailureDomain, disk_id};
use crate::disk_health::{DiskHealth, HealthMap};
use crate::pace::millis;

/// What the remedies for disks that are away depend on.
#[derive(Debug)]
pub(crate) struct AbsenceFacts<'a> {
    pub(crate) cluster: &'a ClusterAnswer,
    pub(crate) seats: &'a Seats,
    pub(crate) health: &'a HealthMap,
    /// The bytes that the other disks [lack](lacking_room) to take the shards of the disks that are away.
    pub(crate) lacking: u64,
    pub(crate) now_ms: u64,
}

impl<'a> AbsenceFacts<'a> {
    /// The disks that are lost, absent or away, each with what happens to its data.
    pub(crate) fn away_disks(&self) -> Vec<AwayDisk> {
        let in_table = self.seats.named_disks();
        let replaced = self.replaced_disks();
        let mut all = Vec::new();
        for member in &self.cluster.disks {
            let Some(disk) = disk_id(&member.disk) else {
                continue;
            };
            let away_ms = self.away_for(disk).map(millis);
            let has_slots = in_table.contains(&disk);
            let mut away = AwayDisk {
                disk: member.disk.clone(),
                lost: self.seats.lost.contains(&disk),
                away_ms: away_ms.unwrap_or(0),
                ..AwayDisk::default()
            };
            if self.seats.is_gone(disk) {
                away.set_remedy(self.remedy_of_gone(disk, has_slots));
            } else if away_ms.is_some_and(|time| has_slots || time >= limits::NODE_SILENT_MS) {
                self.decide(member, disk, &in_table, &replaced, &mut away);
            } else {
                continue;
            }
            all.push(away);
        }
        all
    }

    /// The disks of nodes at whose address another node works now. Their machine is back without them, so waiting is useless.
    fn replaced_disks(&self) -> BTreeSet<DiskId> {
        let disks = self.cluster.disks.iter();
        let disks = disks.filter_map(|member| Some((member.node, disk_id(&member.disk)?)));
        let is_ready =
            |disk: &DiskId| matches!(self.health.get(disk), Some(DiskHealth::Ready { .. }));
        let working: BTreeSet<u64> = disks
            .clone()
            .filter_map(|(node, disk)| is_ready(&disk).then_some(node))
            .collect();
        let nodes = self
            .cluster
            .nodes
            .iter()
            .filter(|row| !row.address.is_empty());
        let (online, offline): (Vec<&Node>, Vec<&Node>) =
            nodes.partition(|row| working.contains(&row.node));
        let taken: BTreeSet<&String> = online.iter().map(|row| &row.address).collect();
        let replaced = offline.iter().filter(|row| taken.contains(&row.address));
        let replaced: BTreeSet<u64> = replaced.map(|row| row.node).collect();
        disks
            .filter_map(|(node, disk)| replaced.contains(&node).then_some(disk))
            .collect()
    }

    /// Ends the maintenance of the nodes that were replaced, which would delay their rebuild.
    pub(super) fn end_maintenance_of_replaced(&self) -> Vec<AnnounceMaintenance> {
        let (replaced, members) = (self.replaced_disks(), placement::members(self.cluster));
        let nodes: BTreeSet<u64> = replaced
            .iter()
            .filter_map(|disk| Some(members.get(disk)?.node))
            .collect();
        self.cluster
            .maintenance
            .iter()
            .filter(|one| one.until_ms > self.now_ms && nodes.contains(&one.node))
            .map(|one| AnnounceMaintenance {
                node: one.node,
                duration_ms: 0,
                origin: None,
            })
            .collect()
    }

    fn away_for(&self, disk: DiskId) -> Option<Duration> {
        self.health.get(&disk)?.away_for()
    }

    fn remedy_of_gone(&self, disk: DiskId, has_slots: bool) -> Remedy {
        let is_online = |other| self.away_for(other).is_none();
        // A rebuild goes on beside offline disks, unless they are its only destinations.
        let is_moving = moves::under_way(self.cluster, self.seats)
            .iter()
            .any(|moving| is_online(moving.next));
        if !has_slots {
            Remedy::Emptied
        } else if self.has_enough_domains(disk, |other| is_moving || is_online(other)) {
            Remedy::Emptying
        } else {
            Remedy::TooFewDomains
        }
    }

    fn decide(
        &self,
        member: &Disk,
        disk: DiskId,
        in_table: &BTreeSet<DiskId>,
        replaced: &BTreeSet<DiskId>,
        away: &mut AwayDisk,
    ) {
        let wait_ms = match self.cluster.repair.unwrap_or_default().begin_after_ms {
            0 => limits::REPAIR_BEGIN_AFTER_MS_DEFAULT,
            chosen => chosen,
        };
        let mut announced = self.cluster.maintenance.iter();
        let is_announced =
            announced.any(|one| one.node == member.node && one.until_ms > self.now_ms);
        let is_missed = |other: DiskId| {
            self.away_for(other).is_some()
                && in_table.contains(&other)
                && !self.seats.is_gone(other)
                && !replaced.contains(&other)
        };
        let remedy = if wait_ms == u64::MAX {
            Remedy::SwitchedOff
        } else if is_announced {
            Remedy::Maintenance
        } else if self.cluster.frozen_since != 0 {
            Remedy::Restore
        } else if self.domains(is_missed) > 1 {
            Remedy::SeveralDomains
        } else if !self.has_enough_domains(disk, |other| self.away_for(other).is_none()) {
            Remedy::TooFewDomains
        } else if self.lacking > 0 {
            away.lacking = self.lacking;
            Remedy::NoRoom
        } else {
            let has_failed = matches!(
                self.health.get(&disk),
                Some(DiskHealth::Failed(_) | DiskHealth::ReadOnly(_))
            );
            if !has_failed && !replaced.contains(&disk) {
                away.begins_in_ms = wait_ms.saturating_sub(away.away_ms);
            }
            Remedy::Waiting
        };
        away.set_remedy(remedy);
    }

    /// Whether the disks that take data and pass `counts` have a place for each slot of a partition, in any pool that has
    /// slots on `away`. A pool that is too wide for them must not keep the others from their repair.
    fn has_enough_domains(&self, away: DiskId, counts: impl Fn(DiskId) -> bool) -> bool {
        let fits = |(pool, table): (u8, &PartitionTable)| {
            let rule = self.seats.pools.rule(pool)?;
            let mut view = placement::candidates_for(self.cluster, rule);
            view.retain(|one| counts(one.disk));
            Some(placement::spread(rule)?.check(&view, table.slots()).is_ok())
        };
        let has_slots = |table: &PartitionTable| {
            table
                .rows()
                .iter()
                .flat_map(|row| row.disks())
                .any(|disk| disk == away)
        };
        let concerned = self
            .seats
            .table
            .pools()
            .filter(|(_, table)| has_slots(table));
        concerned.filter_map(fits).max().unwrap_or(true)
    }

    /// The number of failure domains that have one of the chosen disks.
    fn domains(&self, is_chosen: impl Fn(DiskId) -> bool) -> usize {
        let level = self
            .cluster
            .classes
            .first()
            .map_or("", |class| &class.domain);
        let domain = |member: &'a Disk| FailureDomain::of(member, level);
        let members = self.cluster.disks.iter();
        let chosen = members.filter(|member| disk_id(&member.disk).is_some_and(&is_chosen));
        chosen.map(domain).collect::<BTreeSet<_>>().len()
    }
}

/// The bytes by which the other disks would overflow if all disks that are away were emptied now.
pub(super) fn lacking_room(
    cluster: &ClusterAnswer,
    seats: &Seats,
    health: &HealthMap,
    fill: &StoreFill,
) -> u64 {
    let away = health.iter().filter(|(_, one)| one.away_for().is_some());
    let away = away.map(|(disk, _)| *disk);
    let away: BTreeSet<DiskId> = away.filter(|disk| !seats.is_gone(*disk)).collect();
    let Some(sizes) = fill.sizes.as_ref().filter(|_| !away.is_empty()) else {
        return 0;
    };
    let mut without = cluster.clone();
    let marks = away.iter().map(|disk| Bytes::copy_from_slice(&disk.0));
    without.absent.extend(marks);
    let mut needed: BTreeMap<DiskId, u64> = BTreeMap::new();
    for step in moves::remaining(&without, seats) {
        if away.contains(&step.from) {
            *needed.entry(step.to).or_default() += sizes.of(step.partition, step.slot);
        }
    }
    let lacks = |(disk, bytes): (DiskId, u64)| Some(bytes.saturating_sub(*fill.free.get(&disk)?));
    needed.into_iter().filter_map(lacks).sum()
}

/// Disks for which a condition has held for a while. The nodes report one after the other when a network heals, and a
/// single report must not start or stop a repair.
#[derive(Debug, Default)]
pub(super) struct SteadyDisks(BTreeMap<DiskId, Duration>);

impl SteadyDisks {
    const STEADY: Duration = Duration::from_secs(5);

    /// Notes for which disks the condition holds now. Returns those for which it has held long enough.
    pub(super) fn update(&mut self, disks: &BTreeSet<DiskId>, now: Duration) -> BTreeSet<DiskId> {
        self.0.retain(|disk, _| disks.contains(disk));
        let mut is_steady =
            |disk: &DiskId| now.saturating_sub(*self.0.entry(*disk).or_insert(now)) >= Self::STEADY;
        disks.iter().copied().filter(&mut is_steady).collect()
    }
}

#[cfg(test)]
mod tests;
