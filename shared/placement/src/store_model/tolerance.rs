//! Counts the failures that a store tolerates. Each number holds for the worst choice of parts.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use cairn_model::{Coding, DiskId, DomainLevel};

use super::{ClassLayout, DiskAbility, Location, Place, StoreModel};
use crate::ShardState;

/// The search for one coding judges at most so many partitions. What it has not proven by then is not promised.
const JUDGEMENTS_MAX: usize = 50_000;

/// The hardware whose failures are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureUnit {
    /// All directories are on one device.
    Directory,
    /// A device, with all directories on it.
    Disk,
    /// All nodes are on one machine.
    Node,
    /// A machine, with all nodes on it.
    Machine,
    Zone,
}

/// The failure domains that some stored data can lose.
#[derive(Clone, Debug)]
pub struct DataMargin {
    pub domains: usize,
    /// The missing disks that this number does not include yet.
    pub uncounted: Vec<DiskId>,
}

/// The further failures that a store tolerates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ToleratedFailures {
    pub unit: FailureUnit,
    /// The failures that leave k shards of every chunk.
    pub shards: usize,
    /// The failures after which every object can be read.
    pub reads: usize,
    /// The failures after which uploads work too. `None` if a storage class takes none now.
    pub uploads: Option<usize>,
    /// The failures that lose no acknowledged data.
    pub data: usize,
}

impl<'a> StoreModel<'a> {
    /// Evaluates a store whose `margins` count failure domains of `level`.
    pub fn tolerated_failures(
        &self,
        level: DomainLevel,
        margins: &[DataMargin],
        classes: &[ClassLayout<'_>],
    ) -> ToleratedFailures {
        let unit = self.failure_unit(level);
        let spare = |margin: &DataMargin| {
            let domain = |disk: &DiskId| Some(self.disks.get(disk)?.0.domain(level, *disk));
            let failed: BTreeSet<_> = margin.uncounted.iter().map(domain).collect();
            margin.domains.saturating_sub(failed.len())
        };
        let shards = self.units_within(margins.iter().map(spare).min().unwrap_or(0), level, unit);
        let with_voters = |spare| match self.voters {
            0 => shards,
            _ => shards.min(self.voter_failures(spare, unit)),
        };
        let reads = with_voters(self.current_voters.len().saturating_sub(self.majority()));
        ToleratedFailures {
            unit,
            shards,
            reads,
            uploads: self.upload_failures(classes, unit, reads),
            data: with_voters(self.majority() - 1),
        }
    }

    fn online_disks(&self) -> impl Iterator<Item = (DiskId, Location<'a>)> {
        let disks = self.disks.iter();
        let online = disks.filter(|(_, (_, ability))| *ability != DiskAbility::Offline);
        online.map(|(disk, (location, _))| (*disk, *location))
    }

    /// A store on a single device or machine survives no failure of hardware, so its directories or nodes are counted.
    fn failure_unit(&self, level: DomainLevel) -> FailureUnit {
        let online = self.online_disks();
        let devices: BTreeSet<_> = online
            .map(|(disk, at)| at.place(FailureUnit::Disk, disk))
            .collect();
        let is_one_device =
            devices.len() == 1 && matches!(devices.first(), Some(Place::Device(..)));
        let voters = self.current_voters.iter().map(|voter| &voter.location);
        let locations = self.disks.values().map(|(at, _)| at).chain(voters);
        let (hosts, addresses): (BTreeSet<_>, BTreeSet<_>) =
            locations.map(|at| (at.host(), at.address)).unzip();
        match level {
            DomainLevel::Disk if is_one_device => FailureUnit::Directory,
            DomainLevel::Disk => FailureUnit::Disk,
            DomainLevel::Node if hosts.len() == 1 && addresses.len() > 1 => FailureUnit::Node,
            DomainLevel::Node => FailureUnit::Machine,
            DomainLevel::Zone => FailureUnit::Zone,
        }
    }

    /// How many units can fail without taking more than `spare` failure domains with them.
    fn units_within(&self, spare: usize, level: DomainLevel, unit: FailureUnit) -> usize {
        let online = self.online_disks();
        let units: BTreeMap<Place<'_>, Place<'_>> = online
            .map(|(disk, at)| (at.domain(level, disk), at.place(unit, disk)))
            .collect();
        failures_within(spare, units.into_values())
    }

    /// How many units can fail without taking more than `spare` voters with them.
    fn voter_failures(&self, spare: usize, unit: FailureUnit) -> usize {
        let voters = self.current_voters.iter();
        if !matches!(unit, FailureUnit::Directory | FailureUnit::Disk) {
            let places = voters.filter_map(|voter| voter.location.place_of_node(unit));
            return failures_within(spare, places);
        }
        // A voter stops with its last copy.
        let mut copies: Vec<usize> = voters.map(|voter| voter.copies).collect();
        copies.sort_unstable();
        let fatal: usize = copies.iter().take(spare + 1).sum();
        self.units_within(fatal.saturating_sub(1), DomainLevel::Disk, unit)
    }

    /// The failures, up to `most`, after which all classes take uploads.
    fn upload_failures(
        &self,
        classes: &[ClassLayout<'_>],
        unit: FailureUnit,
        most: usize,
    ) -> Option<usize> {
        let mut failures = most;
        for class in classes {
            for coding in class.codings() {
                let search = OutageSearch {
                    store: self,
                    class,
                    coding,
                    unit,
                    judgements: Cell::new(0),
                };
                let survived = (0..=failures).take_while(|more| search.survives(&[], &[], *more));
                failures = survived.last()?;
            }
        }
        Some(failures)
    }
}

impl<'a> Location<'a> {
    /// Returns `None` if the unit is smaller than a node.
    fn place_of_node(&self, unit: FailureUnit) -> Option<Place<'a>> {
        match unit {
            FailureUnit::Directory | FailureUnit::Disk => None,
            FailureUnit::Node => Some(Place::Node(self.node)),
            FailureUnit::Machine => Some(Place::Machine(self.host())),
            FailureUnit::Zone => Some(Place::Zone(self.zone)),
        }
    }

    fn place(&self, unit: FailureUnit, disk: DiskId) -> Place<'a> {
        if unit == FailureUnit::Disk && !self.device.is_empty() {
            return Place::Device(self.host(), self.device);
        }
        self.place_of_node(unit).unwrap_or(Place::Directory(disk))
    }
}

/// Searches for failures that leave no partition for a coding.
struct OutageSearch<'a> {
    store: &'a StoreModel<'a>,
    class: &'a ClassLayout<'a>,
    coding: Coding,
    unit: FailureUnit,
    judgements: Cell<usize>,
}

impl<'a> OutageSearch<'a> {
    /// Whether a partition takes uploads without the `failed` places and any `more` places that have not been `tried`.
    fn survives(&self, failed: &[Place<'a>], tried: &[Place<'a>], more: usize) -> bool {
        let place_of = |disk: DiskId| Some(self.store.disks.get(&disk)?.0.place(self.unit, disk));
        let state = |disk| match place_of(disk) {
            Some(place) if !failed.contains(&place) => self.store.shard_state(self.class, disk),
            _ => ShardState::Offline,
        };
        let accepting = self.class.partitions(self.coding).find(|slots| {
            self.judgements.set(self.judgements.get() + 1);
            self.judgements.get() <= JUDGEMENTS_MAX
                && self.store.accepts(self.class, self.coding, slots, &state)
        });
        let (Some(slots), Some(fewer)) = (accepting, more.checked_sub(1)) else {
            return accepting.is_some();
        };
        // An outage must also hit this partition, so only its places are tried.
        let mut tried = tried.to_vec();
        let disks = slots.iter().map(|slot| slot.write_disk());
        let storing = disks.filter(|disk| state(*disk) == ShardState::Stored);
        for place in storing.filter_map(place_of) {
            if !tried.contains(&place) {
                if !self.survives(&[failed, &[place]].concat(), &tried, fewer) {
                    return false;
                }
                tried.push(place);
            }
        }
        true
    }
}

/// How many places can fail without taking more than `spare` members with them. `places` has the place of each member.
fn failures_within<'a>(spare: usize, places: impl Iterator<Item = Place<'a>>) -> usize {
    let mut members: BTreeMap<Place<'_>, usize> = BTreeMap::new();
    for place in places {
        *members.entry(place).or_default() += 1;
    }
    let mut sizes: Vec<usize> = members.into_values().collect();
    sizes.sort_unstable();
    let mut lost = 0;
    let fits = |size: &usize| {
        lost += size;
        lost <= spare
    };
    sizes.into_iter().rev().take_while(fits).count()
}
