//! Counts the failures after which the store still serves every object. This module does no I/O.
//!
//! | after the failures | needs |
//! |---|---|
//! | reads | k shards of every stored chunk, and a majority of the voters, each with a copy of the metadata |
//! | uploads | also a partition of each storage class that meets the ack rule |
//! | data | k shards of every stored chunk, and one voter of every majority |
//!
//! Each number holds for the worst choice of parts.

mod uploads;

use std::collections::{BTreeMap, BTreeSet};

use cairn_api::states::FailingPart;
use cairn_model::planted::{Bug, planted};
use cairn_model::{DiskId, DomainLevel};
use cairn_placement::Survival;
use cairn_placement::survival::{Part, Voters};
use cairn_wire::metadata as wire;
use cairn_wire::pools::PoolCoding;

use super::info::{ClusterInfo, DiskInfo, Leaving, NodeInfo};
use super::survival::DiskPlaces;

/// The failures that a store tolerates now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToleranceInfo {
    pub part: FailingPart,
    /// The failures after which every object can be read. `None` if some data cannot be read now.
    pub reads: Option<usize>,
    /// The failures after which uploads work too. `None` if they may fail now.
    pub uploads: Option<usize>,
    /// The failures that lose no acknowledged data. `None` if some data cannot be read now.
    pub data: Option<usize>,
    /// Whether a disk, a voter or a shard is missing.
    pub is_degraded: bool,
    /// The nodes that have stopped responding to this gateway, and that the metadata does not miss yet.
    pub unreachable_nodes: BTreeSet<u64>,
    /// The sentence about `reads`.
    pub summary: String,
    /// Sentences about the numbers that differ from `reads`, and about the machines that have just stopped responding.
    pub details: Vec<String>,
}

/// All that the tolerance follows from.
pub(super) struct ToleranceFacts<'a> {
    pub(super) info: &'a ClusterInfo,
    pub(super) survival: &'a Survival,
    pub(super) cluster: &'a wire::ClusterAnswer,
    pub(super) status: &'a wire::StatusAnswer,
    pub(super) repair: Option<&'a wire::RepairAnswer>,
    /// Whether the node of a disk responds to this gateway, which notices a failure seconds before the metadata does.
    pub(super) is_reachable: &'a dyn Fn(DiskId) -> bool,
}

impl ToleranceFacts<'_> {
    pub(super) fn tolerance(&self) -> ToleranceInfo {
        let (part, survival) = (self.failing_part(), self.survival);
        let shards = self.shard_failures();
        let (quorum, metadata) = self.voter_failures(&part).unwrap_or((shards, shards));
        let (reads, data) = (shards.min(quorum), shards.min(metadata));
        let is_readable = survival.losses_now().is_some();
        let mut tolerance = ToleranceInfo {
            reads: is_readable.then_some(reads),
            uploads: self.upload_failures(&part, reads),
            part,
            data: is_readable.then_some(data),
            is_degraded: self.is_degraded(),
            unreachable_nodes: self.unreachable_nodes(),
            summary: "Some data cannot be read.".to_owned(),
            details: Vec::new(),
        };
        if is_readable {
            tolerance.describe(reads, shards, survival.voters.as_ref());
        }
        let places = DiskPlaces::new(&self.info.nodes);
        let unreachable = tolerance.unreachable_nodes.iter();
        let names: Vec<String> = unreachable.map(|node| places.node(*node)).collect();
        let names = cairn_placement::survival::names(&names);
        let sentence = names.map(|names| {
            // A node that the metadata does not miss yet can be counted both as failed and as the next failure.
            format!("Not responding: {names}. For a few seconds, the tolerance can be higher than shown.")
        });
        tolerance.details.extend(sentence);
        tolerance
    }

    /// Nodes count as parts only if all of them run on one machine, as directories do if they share a device.
    fn failing_part(&self) -> FailingPart {
        let nodes = self.info.nodes.iter();
        let addresses = nodes.map(|node| node.address.as_str());
        let addresses: BTreeSet<&str> = addresses.filter(|address| !address.is_empty()).collect();
        let hosts: BTreeSet<&str> = addresses.iter().copied().map(host).collect();
        match self.survival.part {
            Part::Zone => FailingPart::Zone,
            Part::Node if hosts.len() == 1 && addresses.len() > 1 => FailingPart::Node,
            Part::Node => FailingPart::Machine,
            Part::Directory | Part::Disk if self.survival.shared.is_empty() => FailingPart::Disk,
            Part::Directory | Part::Disk => FailingPart::Directory,
        }
    }

    /// Identifies the zone, the machine, the node or the disk that has `disk`.
    fn place(&self, part: &FailingPart, disk: &DiskInfo) -> String {
        let node = || self.info.nodes.iter().find(|node| node.id == disk.node);
        match part {
            FailingPart::Zone => disk.zone.clone(),
            FailingPart::Machine => node().map_or("", |node| host(&node.address)).to_owned(),
            FailingPart::Node => disk.node.to_string(),
            _ => hex::encode(&disk.id),
        }
    }

    fn away(&self, disk: &DiskInfo) -> Option<&wire::AwayDisk> {
        self.repair?.away.iter().find(|away| away.disk == disk.id)
    }

    fn is_reported_missing(&self, disk: &DiskInfo) -> bool {
        disk.leaving == Some(Leaving::Lost)
            || (disk.report.is_some() && disk.is_ready != Some(true))
            || self.away(disk).is_some()
    }

    /// Whether only this gateway knows that the disk is missing.
    fn is_unreachable(&self, disk: &DiskInfo) -> bool {
        let id = disk.id.as_slice().try_into().ok().map(DiskId);
        !self.is_reported_missing(disk) && !id.is_some_and(self.is_reachable)
    }

    fn is_missing(&self, disk: &DiskInfo) -> bool {
        self.is_reported_missing(disk) || self.is_unreachable(disk)
    }

    fn unreachable_nodes(&self) -> BTreeSet<u64> {
        let disks = self.info.disks.iter();
        let unreachable = disks.filter(|disk| disk.partitions > 0 && self.is_unreachable(disk));
        unreachable.map(|disk| disk.node).collect()
    }

    fn is_degraded(&self) -> bool {
        let (survival, mut disks) = (self.survival, self.info.disks.iter());
        let lacks_voter = |voters: &Voters| !voters.missing.is_empty();
        disks.any(|disk| disk.partitions > 0 && self.is_missing(disk))
            || survival.losses_now() != Some(survival.losses())
            || survival.voters.as_ref().is_some_and(lacks_voter)
            || self.info.nodes.iter().any(|node| self.has_no_copy(node))
            || !self.status.rejoining.is_empty()
            || self.repair.and_then(|repair| repair.least_spare).is_some()
    }

    /// The failures that the shards of all storage classes survive.
    fn shard_failures(&self) -> usize {
        let level = self
            .info
            .failure_domain
            .as_deref()
            .and_then(DomainLevel::from_name);
        let domains = |is_chosen: &dyn Fn(&DiskInfo) -> bool| {
            let disks = self.info.disks.iter();
            let chosen = disks.filter(|disk| disk.partitions > 0 && is_chosen(disk));
            let places: BTreeSet<String> = chosen
                .map(|disk| self.place(&part_at(level), disk))
                .collect();
            places.len()
        };
        let counted = self.repair.filter(|repair| !repair.counting);
        let stored = counted.and_then(|all| all.protection.iter().map(|data| data.spare).min());
        let (weakest, uncounted) = if let Some(spare) = stored {
            let uncounted = domains(&|disk| self.is_missing(disk) && self.away(disk).is_none());
            (usize::try_from(spare).unwrap_or(0), uncounted)
        } else {
            // Without counted data, the schemes tell what the next object will survive.
            let pools = self.cluster.pool_set();
            let schemes = active_schemes(pools.all()).map(|stored| pools.losses(stored).of(level));
            let is_emptied = |away: &wire::AwayDisk| away.remedy() == wire::Remedy::Emptied;
            let missing =
                domains(&|disk| self.is_missing(disk) && !self.away(disk).is_some_and(is_emptied));
            (schemes.min().unwrap_or(0), missing)
        };
        let standard = self.survival.losses_now().unwrap_or(0);
        let standard = standard.saturating_sub(domains(&|disk| self.is_unreachable(disk)));
        let spare = standard.min(weakest.saturating_sub(uncounted));
        if self.failing_part() != FailingPart::Machine {
            return spare;
        }
        let working = self.info.disks.iter().filter(|disk| !self.is_missing(disk));
        let machines: BTreeMap<u64, String> = working
            .map(|disk| (disk.node, self.place(&FailingPart::Machine, disk)))
            .collect();
        failures_within(spare, machines.into_values())
    }

    /// The failures that leave a majority of the voters, and those that leave one voter of every majority. Returns `None` if
    /// the survival of the shards includes that of the metadata.
    fn voter_failures(&self, part: &FailingPart) -> Option<(usize, usize)> {
        let counts_disks = matches!(self.survival.part, Part::Directory | Part::Disk);
        let is_included = counts_disks && self.survival.repair.metadata_copies.is_some();
        let voters = self.survival.voters.as_ref();
        let voters = voters.filter(|_| !is_included && !planted(Bug::StatusIgnoresVoters))?;
        let unreachable = self.unreachable_nodes();
        let nodes = self.info.nodes.iter();
        let (unnoticed, working): (Vec<&NodeInfo>, Vec<&NodeInfo>) = nodes
            .filter(|node| node.votes && !node.is_silent())
            .filter(|node| !self.status.stalled.contains(&node.id))
            .partition(|node| unreachable.contains(&node.id) || self.has_no_copy(node));
        let failures = |spare: usize| {
            if counts_disks {
                let copies = working.iter().map(|node| self.metadata_copies(node));
                let mut copies: Vec<usize> = copies.collect();
                copies.sort_unstable();
                return copies
                    .iter()
                    .take(spare + 1)
                    .sum::<usize>()
                    .saturating_sub(1);
            }
            let place = |node: &&NodeInfo| match part {
                FailingPart::Zone => node.zone.clone(),
                FailingPart::Machine => host(&node.address).to_owned(),
                _ => node.id.to_string(),
            };
            failures_within(spare, working.iter().map(place))
        };
        let missing = voters.missing.len() + unnoticed.len();
        let spare = voters.all.saturating_sub(majority(voters) + missing);
        Some((failures(spare), failures(majority(voters) - 1)))
    }

    fn reported_copies(&self, node: &NodeInfo) -> Option<u32> {
        let report = self.status.health.iter().find(|one| one.node == node.id)?;
        report.health.as_ref()?.metadata_copies
    }

    /// Whether a voter runs, but has had to close its metadata.
    fn has_no_copy(&self, node: &NodeInfo) -> bool {
        node.votes && self.reported_copies(node) == Some(0)
    }

    /// The copies of a voter that works. A copy on a failed disk may not have met the error yet.
    fn metadata_copies(&self, node: &NodeInfo) -> usize {
        let copies = self.reported_copies(node);
        let has_failed = |disk: &&DiskInfo| disk.node == node.id && disk.is_ready == Some(false);
        let failed = self.info.disks.iter().filter(has_failed).count();
        (copies.unwrap_or(1) as usize).saturating_sub(failed).max(1)
    }
}

impl ToleranceInfo {
    fn describe(&mut self, reads: usize, shards: usize, voters: Option<&Voters>) {
        let (part, data) = (&self.part, self.data.unwrap_or(0));
        let (next, more) = if self.is_degraded {
            ("Another", " more")
        } else {
            ("One", "")
        };
        let failures = |number: usize| {
            let plural = if number == 1 { "" } else { "s" };
            format!("{number}{more} {part} failure{plural}")
        };
        self.summary = match (reads, data) {
            (0, 0) => format!("{next} {part} failure could lose data."),
            (0, _) => format!("{next} {part} failure could make objects unavailable."),
            _ => format!("All objects stay readable after {}.", failures(reads)),
        };
        if let Some(voters) = voters.filter(|_| shards > reads) {
            let survives = if data > reads {
                format!("The data survives {}", failures(data))
            } else {
                format!("The shards survive {}", failures(shards))
            };
            let needed = match voters.all {
                0 | 1 => "its only voter".to_owned(),
                all => format!("{} of its {all} voters", majority(voters)),
            };
            self.details
                .push(format!("{survives}, but the metadata needs {needed}."));
        }
        let uploads = self.uploads.filter(|uploads| *uploads < reads);
        self.details.extend(uploads.map(|uploads| match uploads {
            0 => format!("{next} {part} failure could stop uploads."),
            _ => format!("Uploads are guaranteed only up to {}.", failures(uploads)),
        }));
        if *part == FailingPart::Node {
            self.details
                .push("All nodes run on one machine. If they share a file system, the capacity counts its space several times.".to_owned());
        }
    }
}

fn part_at(level: Option<DomainLevel>) -> FailingPart {
    match level {
        Some(DomainLevel::Zone) => FailingPart::Zone,
        Some(DomainLevel::Node) => FailingPart::Node,
        Some(DomainLevel::Disk) | None => FailingPart::Disk,
    }
}

fn host(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

fn majority(voters: &Voters) -> usize {
    voters.all / 2 + 1
}

/// The schemes in which storage classes write new chunks.
fn active_schemes(pools: &[wire::Pool]) -> impl Iterator<Item = PoolCoding> {
    pools.iter().flat_map(|pool| {
        let active = pool.uses.iter().filter(|one| !one.is_given_up);
        active.filter_map(move |one| pool.coding_of(one))
    })
}

/// The parts with the number of members in each, the largest first. `places` has the part of each member.
fn largest_first<T: Ord>(places: impl Iterator<Item = T>) -> Vec<(T, usize)> {
    let mut sizes: BTreeMap<T, usize> = BTreeMap::new();
    for place in places {
        *sizes.entry(place).or_default() += 1;
    }
    let mut sizes: Vec<(T, usize)> = sizes.into_iter().collect();
    sizes.sort_by_key(|(_, size)| std::cmp::Reverse(*size));
    sizes
}

/// How many parts can fail without taking more than `spare` members with them.
fn failures_within(spare: usize, places: impl Iterator<Item = String>) -> usize {
    let mut lost = 0;
    let fits = |(_, size): &(String, usize)| {
        lost += size;
        lost <= spare
    };
    largest_first(places).into_iter().take_while(fits).count()
}

#[cfg(test)]
mod tests;
