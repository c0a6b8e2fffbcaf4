//! Gives the reports of a cluster to the [`StoreModel`], and puts the result into words. This module does no I/O.

use std::collections::BTreeSet;

use cairn_api::cluster::Tolerance;
use cairn_api::states::FailingPart;
use cairn_model::planted::{Bug, planted};
use cairn_model::{DiskId, DomainLevel};
use cairn_placement::store_model::{
    ClassLayout, CurrentVoter, DataMargin, DiskAbility, FailureUnit, Location, StoreModel,
};
use cairn_placement::survival::{Part, Voters};
use cairn_placement::{ShardSpread, Survival};
use cairn_wire::metadata as wire;
use cairn_wire::pools::PoolCoding;

use super::info::{ClusterInfo, DiskInfo};

/// Counts the failures that a cluster tolerates now. Returns `None` before it is founded.
pub(super) fn of(info: &ClusterInfo, is_reachable: &dyn Fn(DiskId) -> bool) -> Option<Tolerance> {
    let facts = ToleranceFacts {
        info,
        survival: info.survival.as_ref()?,
        is_reachable,
    };
    Some(facts.tolerance())
}

/// All that the tolerance follows from.
struct ToleranceFacts<'a> {
    info: &'a ClusterInfo,
    survival: &'a Survival,
    /// Whether the node of a disk responds to this gateway, which notices a failure seconds before the metadata does.
    is_reachable: &'a dyn Fn(DiskId) -> bool,
}

impl ToleranceFacts<'_> {
    fn tolerance(&self) -> Tolerance {
        let (store, standard) = (self.model(), self.info.cluster.classes.first());
        let level = standard.and_then(|class| DomainLevel::from_name(&class.domain));
        let level = level.unwrap_or(DomainLevel::Disk);
        let failures = store.tolerated_failures(level, &self.margins(level), &self.classes());
        let is_readable = self.survival.losses_now().is_some();
        let unreachable = self.unreachable_nodes();
        let ids = unreachable.iter().map(|node| format!("{node:016x}"));
        let mut tolerance = Tolerance {
            part: match failures.unit {
                FailureUnit::Directory => FailingPart::Directory,
                FailureUnit::Disk => FailingPart::Disk,
                FailureUnit::Node => FailingPart::Node,
                FailureUnit::Machine => FailingPart::Machine,
                FailureUnit::Zone => FailingPart::Zone,
            },
            reads: is_readable.then_some(failures.reads),
            uploads: failures.uploads,
            data: is_readable.then_some(failures.data),
            degraded: self.is_degraded(),
            unreachable_nodes: ids.collect(),
            summary: "Some data cannot be read.".to_owned(),
            details: Vec::new(),
        };
        if is_readable {
            describe(&mut tolerance, failures.reads, failures.shards, &store);
        }
        let unreachable = unreachable.iter();
        let names: Vec<String> = unreachable.map(|node| self.info.node_name(*node)).collect();
        let names = cairn_placement::survival::names(&names);
        let sentence = names.map(|names| {
            // A node that the metadata does not miss yet can be counted both as failed and as the next failure.
            format!("Not responding: {names}. For a few seconds, the tolerance can be higher than shown.")
        });
        tolerance.details.extend(sentence);
        tolerance
    }

    fn model(&self) -> StoreModel<'_> {
        let disks = self.info.disks.iter().filter_map(|disk| {
            let location = Location {
                node: disk.node,
                zone: &disk.zone,
                address: self.info.address(disk.node).unwrap_or_default(),
                device: disk.shared_device().map_or("", |(_, device)| device),
            };
            let ability = match &disk.report {
                _ if self.is_missing(disk) => DiskAbility::Offline,
                Some(report) if report.condition() == wire::DiskCondition::Filled => {
                    DiskAbility::Filled
                }
                Some(report) => DiskAbility::Working { free: report.free },
                None => DiskAbility::HEALTHY,
            };
            Some((disk_id(disk)?, (location, ability)))
        });
        let voters = self.survival.voters.as_ref();
        let voters =
            voters.filter(|_| !self.is_one_machine() && !planted(Bug::StatusIgnoresVoters));
        let unreachable = self.unreachable_nodes();
        let current = voters.iter().flat_map(|voters| &voters.current);
        let current = current
            .filter_map(|id| self.info.node(*id))
            .filter(|node| self.info.votes(node) && !self.has_no_copy(node))
            .filter(|node| !unreachable.contains(&node.node))
            .map(|node| CurrentVoter {
                location: Location {
                    node: node.node,
                    zone: &node.zone,
                    address: &node.address,
                    device: "",
                },
                copies: self.metadata_copies(node),
            });
        StoreModel {
            disks: disks.collect(),
            voters: voters.map_or(0, |voters| voters.all),
            current_voters: current.collect(),
        }
    }

    fn classes(&self) -> Vec<ClassLayout<'_>> {
        let pools = self.info.cluster.pool_set();
        let layout = |PoolCoding { pool, coding }| {
            let (rule, rows) = (pools.rule(pool)?, self.info.cluster.table(pool).iter());
            let rows = rows.filter_map(|row| cairn_data::view::partition(row).ok());
            let spread = ShardSpread {
                level: rule.level().unwrap_or(DomainLevel::Disk),
                per_domain: rule.most_shards(),
            };
            Some(ClassLayout {
                coding,
                spread,
                rows: rows.collect(),
            })
        };
        active_schemes(pools.all()).filter_map(layout).collect()
    }

    /// Whether the disks of a single machine are counted. Its margin then includes the copies of the metadata.
    fn is_one_machine(&self) -> bool {
        matches!(self.survival.part, Part::Directory | Part::Disk)
            && self.survival.repair.metadata_copies.is_some()
    }

    /// Whether only this gateway knows that the disk is missing.
    fn is_unreachable(&self, disk: &DiskInfo) -> bool {
        !disk.is_missing() && disk.away.is_none() && !disk_id(disk).is_some_and(self.is_reachable)
    }

    /// Whether the reports, the leader or this gateway miss the disk.
    fn is_missing(&self, disk: &DiskInfo) -> bool {
        disk.is_missing() || disk.away.is_some() || self.is_unreachable(disk)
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
            || self
                .info
                .cluster
                .nodes
                .iter()
                .any(|node| self.has_no_copy(node))
            || !self.info.status.rejoining.is_empty()
            || self.info.repair.iter().any(|all| all.least_spare.is_some())
    }

    /// The margins of `STANDARD`, and of the weakest data of any storage class.
    fn margins(&self, level: DomainLevel) -> [DataMargin; 2] {
        let margin = |domains, is_uncounted: &dyn Fn(&DiskInfo) -> bool| {
            let disks = self.info.disks.iter();
            let missing = disks.filter(|disk| disk.partitions > 0 && self.is_missing(disk));
            let uncounted = missing.filter(|disk| is_uncounted(disk));
            let uncounted = uncounted.filter_map(disk_id).collect();
            DataMargin { domains, uncounted }
        };
        let counted = self.info.repair.as_ref().filter(|repair| !repair.counting);
        let stored = counted.and_then(|all| all.protection.iter().map(|data| data.spare).min());
        let weakest = if let Some(spare) = stored {
            let spare = usize::try_from(spare).unwrap_or(0);
            margin(spare, &|disk| disk.away.is_none())
        } else {
            // Without counted data, the schemes tell what the next object will survive.
            let pools = self.info.cluster.pool_set();
            let schemes = active_schemes(pools.all()).map(|own| pools.losses(own).of(Some(level)));
            margin(schemes.min().unwrap_or(0), &|disk| !disk.is_rebuilt())
        };
        let mut standard = self.survival.losses_now().unwrap_or(0);
        // Copies of the metadata on one SSD are lost together, which only the heartbeat of their process knows.
        let devices = self.reported_copies(self.info.status.leader);
        if let Some(copies) = devices.filter(|_| self.is_one_machine()) {
            standard = standard.min((copies as usize).saturating_sub(1));
        }
        [margin(standard, &|disk| self.is_unreachable(disk)), weakest]
    }

    fn reported_copies(&self, node: u64) -> Option<u32> {
        let report = self
            .info
            .status
            .health
            .iter()
            .find(|one| one.node == node)?;
        report.health.as_ref()?.metadata_copies
    }

    /// Whether a voter runs, but has had to close its metadata.
    fn has_no_copy(&self, node: &wire::Node) -> bool {
        self.info.votes(node) && self.reported_copies(node.node) == Some(0)
    }

    /// The copies of a voter that works. A copy on a failed disk may not have met the error yet.
    fn metadata_copies(&self, node: &wire::Node) -> usize {
        let copies = self.reported_copies(node.node);
        let has_failed = |disk: &&DiskInfo| disk.node == node.node && disk.is_ready == Some(false);
        let failed = self.info.disks.iter().filter(has_failed).count();
        (copies.unwrap_or(1) as usize).saturating_sub(failed).max(1)
    }
}

fn describe(tolerance: &mut Tolerance, reads: usize, shards: usize, store: &StoreModel<'_>) {
    let (part, data) = (&tolerance.part, tolerance.data.unwrap_or(0));
    let (next, more) = if tolerance.degraded {
        ("Another", " more")
    } else {
        ("One", "")
    };
    let failures = |number: usize| {
        let plural = if number == 1 { "" } else { "s" };
        format!("{number}{more} {part} failure{plural}")
    };
    tolerance.summary = match (reads, data) {
        (0, 0) => format!("{next} {part} failure could lose data."),
        (0, _) => format!("{next} {part} failure could make objects unavailable."),
        _ => format!("All objects stay readable after {}.", failures(reads)),
    };
    if shards > reads {
        let survives = if data > reads {
            format!("The data survives {}", failures(data))
        } else {
            format!("The shards survive {}", failures(shards))
        };
        let needed = match store.voters {
            0 | 1 => "its only voter".to_owned(),
            all => format!("{} of its {all} voters", store.majority()),
        };
        tolerance
            .details
            .push(format!("{survives}, but the metadata needs {needed}."));
    }
    let uploads = tolerance.uploads.filter(|uploads| *uploads < reads);
    tolerance
        .details
        .extend(uploads.map(|uploads| match uploads {
            0 => format!("{next} {part} failure could stop uploads."),
            _ => format!("Uploads are guaranteed only up to {}.", failures(uploads)),
        }));
    if *part == FailingPart::Node {
        tolerance.details
                .push("All nodes run on one machine. If they share a file system, the capacity counts its space several times.".to_owned());
    }
}

fn disk_id(disk: &DiskInfo) -> Option<DiskId> {
    disk.id.as_slice().try_into().ok().map(DiskId)
}

/// The schemes in which storage classes write new chunks.
fn active_schemes(pools: &[wire::Pool]) -> impl Iterator<Item = PoolCoding> {
    pools.iter().flat_map(|pool| {
        let active = pool.uses.iter().filter(|one| !one.is_given_up);
        active.filter_map(move |one| pool.coding_of(one))
    })
}

#[cfg(test)]
mod tests;
