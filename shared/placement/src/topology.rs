//! The view that a plan is made for, as disks in failure domains.

use std::collections::BTreeMap;

use cairn_model::planted::{Bug, planted};
use cairn_model::{DiskId, DomainLevel, NodeId};

use crate::plan::PlacementError;

/// How the shards of a chunk are kept apart. No two are ever on one disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardSpread {
    /// The level of the failure domains.
    pub level: DomainLevel,
    /// The most shards in one of them.
    pub per_domain: usize,
}

impl From<DomainLevel> for ShardSpread {
    fn from(level: DomainLevel) -> Self {
        Self {
            level,
            per_domain: 1,
        }
    }
}

impl ShardSpread {
    /// Checks that the disks which take data can hold rows of `slots` shards.
    ///
    /// # Errors
    /// `TooFewDomains`, `TooFewDisks` and `Repeated`.
    pub fn check(self, view: &[Candidate], slots: usize) -> Result<(), PlacementError> {
        Topology::new(view, self, slots).map(drop)
    }
}

/// A disk of the membership, as the planner needs it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The disk.
    pub disk: DiskId,
    /// The node of the disk.
    pub node: NodeId,
    /// The zone of that node.
    pub zone: String,
    /// The weight of the disk relative to the others, usually its size in GiB. A disk with weight 0
    /// is leaving. It gets no shards, and those that it has move away.
    pub weight: u32,
}

/// One failure domain.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Domain {
    Disk(DiskId),
    Node(NodeId),
    Zone(String),
}

/// The index of a disk in the topology.
pub(crate) type Place = usize;

#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(crate) disk: DiskId,
    pub(crate) domain: usize,
    pub(crate) weight: u32,
}

/// The view sorted by disk, with numbered domains.
#[derive(Clone, Debug)]
pub(crate) struct Topology {
    members: Vec<Member>,
    places: BTreeMap<DiskId, Place>,
    domains: usize,
    per_domain: usize,
}

impl Topology {
    /// Fails if the view is too small for rows of `slots` shards.
    pub(crate) fn new(
        view: &[Candidate],
        spread: ShardSpread,
        slots: usize,
    ) -> Result<Self, PlacementError> {
        let ShardSpread { level, per_domain } = spread;
        let domain = |candidate: &Candidate| match level {
            DomainLevel::Disk => Domain::Disk(candidate.disk),
            DomainLevel::Node => Domain::Node(candidate.node),
            DomainLevel::Zone => Domain::Zone(candidate.zone.clone()),
        };
        let mut sorted: Vec<&Candidate> = view.iter().collect();
        sorted.sort_unstable_by_key(|candidate| candidate.disk);
        if let Some([twice, _]) = (sorted.windows(2)).find_map(|pair| match pair {
            [a, b] if a.disk == b.disk => Some([a, b]),
            _ => None,
        }) {
            return Err(PlacementError::Repeated(twice.disk));
        }
        let mut numbers: BTreeMap<Domain, usize> = sorted.iter().map(|c| (domain(c), 0)).collect();
        for (number, place) in numbers.values_mut().enumerate() {
            *place = number;
        }
        let members: Vec<Member> = (sorted.iter())
            .map(|candidate| Member {
                disk: candidate.disk,
                domain: numbers.get(&domain(candidate)).copied().unwrap_or(0),
                weight: candidate.weight,
            })
            .collect();
        let places = members.iter().map(|member| member.disk).zip(0..).collect();
        let domains = numbers.len();
        let topology = Self {
            members,
            places,
            domains,
            per_domain: per_domain.max(1),
        };
        topology.check_room(level, slots)?;
        Ok(topology)
    }

    fn check_room(&self, level: DomainLevel, need: usize) -> Result<(), PlacementError> {
        let weights = self.domain_weights();
        let have = self.domain_slots().iter().sum();
        if have < need && self.per_domain > 1 {
            return Err(PlacementError::TooFewDisks {
                level,
                per_domain: self.per_domain,
                need,
                have,
            });
        }
        if have < need {
            let leaving = weights.len() - have;
            return Err(PlacementError::TooFewDomains {
                level,
                need,
                have,
                leaving,
            });
        }
        Ok(())
    }

    pub(crate) fn members(&self) -> &[Member] {
        &self.members
    }

    pub(crate) fn place(&self, disk: DiskId) -> Option<Place> {
        self.places.get(&disk).copied()
    }

    pub(crate) fn disk(&self, place: Place) -> Option<DiskId> {
        self.members.get(place).map(|member| member.disk)
    }

    pub(crate) fn domain(&self, place: Place) -> Option<usize> {
        self.members.get(place).map(|member| member.domain)
    }

    /// Whether a disk can get shards.
    pub(crate) fn takes(&self, place: Place) -> bool {
        self.members
            .get(place)
            .is_some_and(|member| member.weight > 0)
    }

    /// The most slots of a row in one domain.
    pub(crate) fn per_domain(&self) -> usize {
        self.per_domain + usize::from(self.per_domain > 1 && planted(Bug::TooManyShardsInDomain))
    }

    /// The slots of a row that each domain can hold.
    pub(crate) fn domain_slots(&self) -> Vec<usize> {
        let mut slots = vec![0; self.domains];
        for member in self.members.iter().filter(|member| member.weight > 0) {
            if let Some(held) = slots.get_mut(member.domain) {
                *held = self.per_domain().min(*held + 1);
            }
        }
        slots
    }

    /// The weight of each domain.
    pub(crate) fn domain_weights(&self) -> Vec<u64> {
        let mut weights = vec![0_u64; self.domains];
        for member in &self.members {
            if let Some(weight) = weights.get_mut(member.domain) {
                *weight += u64::from(member.weight);
            }
        }
        weights
    }
}
