//! Turns a seed into steps. A step names roles, such as the leader, which become machines when the step begins.

use std::fmt;

use cairn_tests::random::Random;
use serde::{Deserialize, Serialize};

/// What happens in a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Kind {
    Quiet,
    FullDisk,
    SlowDisk,
    ShortStall,
    HungDisk,
    HungAtStart,
    HungReads,
    HungReadsAtStart,
    ReadOnlyDisk,
    ReadOnlyAtStart,
    DeadDisk,
    BrokenLink,
    OneWayLink,
    CutOff,
    WrongClock,
    NoDescriptors,
    Kill,
    Backlog,
    DiskRollback,
    MachineRollback,
    StalledQuorum,
    SlowLink,
    EmptiedMachine,
    EmptiedInMaintenance,
    Starvation,
    MassDeletion,
    RollingRestart,
    ReplaceMachine,
    JoinWrongAddress,
    JoinWrongKey,
    JoinWrongClock,
    ExchangedDisks,
    NewAddresses,
    Overload,
    Founding,
}

const KINDS: [(Kind, &str); 35] = [
    (Kind::Quiet, "quiet"),
    (Kind::FullDisk, "full-disk"),
    (Kind::SlowDisk, "slow-disk"),
    (Kind::ShortStall, "short-stall"),
    (Kind::HungDisk, "hung-disk"),
    (Kind::HungAtStart, "hung-at-start"),
    (Kind::HungReads, "hung-reads"),
    (Kind::HungReadsAtStart, "hung-reads-at-start"),
    (Kind::ReadOnlyDisk, "read-only-disk"),
    (Kind::ReadOnlyAtStart, "read-only-at-start"),
    (Kind::DeadDisk, "dead-disk"),
    (Kind::BrokenLink, "broken-link"),
    (Kind::OneWayLink, "one-way-link"),
    (Kind::CutOff, "cut-off"),
    (Kind::WrongClock, "wrong-clock"),
    (Kind::NoDescriptors, "no-descriptors"),
    (Kind::Kill, "kill"),
    (Kind::Backlog, "backlog"),
    (Kind::DiskRollback, "disk-rollback"),
    (Kind::MachineRollback, "machine-rollback"),
    (Kind::StalledQuorum, "stalled-quorum"),
    (Kind::SlowLink, "slow-link"),
    (Kind::EmptiedMachine, "emptied-machine"),
    (Kind::EmptiedInMaintenance, "emptied-in-maintenance"),
    (Kind::Starvation, "starvation"),
    (Kind::MassDeletion, "mass-deletion"),
    (Kind::RollingRestart, "rolling-restart"),
    (Kind::ReplaceMachine, "replace-machine"),
    (Kind::JoinWrongAddress, "join-wrong-address"),
    (Kind::JoinWrongKey, "join-wrong-key"),
    (Kind::JoinWrongClock, "join-wrong-clock"),
    (Kind::ExchangedDisks, "exchanged-disks"),
    (Kind::NewAddresses, "new-addresses"),
    (Kind::Overload, "overload"),
    (Kind::Founding, "founding"),
];

impl Kind {
    pub(crate) fn named(name: &str) -> Result<Self, String> {
        let found = KINDS.iter().find(|(_, known)| *known == name);
        let unknown = || format!("there is no kind {name}; the kinds are {}", Self::list());
        found.map(|(kind, _)| *kind).ok_or_else(unknown)
    }

    pub(crate) fn list() -> String {
        KINDS.map(|(_, name)| name).join(" ")
    }

    fn name(self) -> &'static str {
        let found = KINDS.iter().find(|(kind, _)| *kind == self);
        found.map_or("", |(_, name)| name)
    }

    /// How the disks of the cluster must be mounted.
    pub(crate) fn mount(self) -> Mount {
        if matches!(self, Self::HungReads | Self::HungReadsAtStart) {
            Mount::Forwarded
        } else {
            Mount::Direct
        }
    }

    pub(crate) fn joining(self) -> Joining {
        match self {
            Self::EmptiedMachine | Self::EmptiedInMaintenance => Joining::Peers,
            _ => Joining::Token,
        }
    }

    /// Steps can share a cluster only if they agree in this.
    pub(crate) fn cluster(self) -> (Mount, Joining) {
        (self.mount(), self.joining())
    }

    /// Whether the step makes servers slow, so that requests have no time limit.
    pub(crate) fn is_strain(self) -> bool {
        matches!(
            self,
            Self::SlowLink | Self::Starvation | Self::MassDeletion | Self::Overload
        )
    }

    /// Whether the step rebuilds a whole machine, and has its setback in the middle.
    pub(crate) fn rebuilds(self) -> bool {
        self == Self::ReplaceMachine || self.joining() == Joining::Peers
    }

    fn setbacks(self) -> &'static [Setback] {
        use Setback::{Emptying, Failure, Nothing, Restart};
        match self {
            Self::EmptiedMachine | Self::EmptiedInMaintenance => &[Restart, Failure, Emptying],
            Self::ReplaceMachine | Self::ExchangedDisks => &[Restart, Failure],
            _ if (Self::FullDisk..=Self::SlowLink).contains(&self) => &[Restart, Failure],
            _ => &[Nothing],
        }
    }

    /// Whether the step concerns one disk.
    fn has_disk(self) -> bool {
        (Self::FullDisk..=Self::DeadDisk).contains(&self)
            || matches!(self, Self::DiskRollback | Self::ExchangedDisks)
    }

    /// Whether the fault lasts until the run ends it, so that a second fault can come on top.
    fn lasts(self) -> bool {
        (Self::FullDisk..=Self::Kill).contains(&self) && self != Self::ShortStall
    }

    /// Whether the step begins with one machine.
    fn has_machine(self) -> bool {
        (Self::FullDisk..=Self::ReplaceMachine).contains(&self) || self == Self::ExchangedDisks
    }
}

/// How a server reaches the file system of a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Mount {
    Direct,
    /// Through FUSE, which can make reads hang, but hides `fallocate` and `O_DIRECT`.
    Forwarded,
}

/// How the machines become members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Joining {
    Token,
    Peers,
}

/// What happens to a machine while it recovers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Setback {
    Nothing,
    /// It is killed, and starts at once.
    Restart,
    /// It is killed, and stays away until everything has been read.
    Failure,
    /// It is killed, and returns with empty disks.
    Emptying,
}

/// A machine, by its place in the metadata group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Role {
    Leader,
    Follower,
}

/// A disk of a machine, by what it holds besides shards.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DiskRole {
    /// The copy of the metadata that the server works with.
    Metadata,
    /// Another copy of the metadata.
    MetadataCopy,
    ShardsOnly,
}

/// What happens to another machine while the first fault lasts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Second {
    Nothing,
    /// It stops, if `ok-to-stop` allows that.
    Stop,
    /// It stops in any case. Without permission, requests may fail, but the health checks must say so.
    StopAnyway,
    /// One of its disks dies, if the status says that the data survives that.
    LoseDisk(DiskRole),
}

/// How a server is stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Stop {
    Orderly,
    Kill,
}

/// One step of a seed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Step {
    pub(crate) kind: Kind,
    pub(crate) role: Role,
    pub(crate) disk: DiskRole,
    pub(crate) second: Second,
    pub(crate) setback: Setback,
    /// How long the recovery runs before the setback.
    pub(crate) setback_seconds: u64,
    /// Whether another machine stops after the fault, at the first moment at which `ok-to-stop` allows it.
    pub(crate) is_hasty: bool,
    pub(crate) stop: Stop,
    /// The seed of the smaller choices, such as the follower or the direction of a clock.
    pub(crate) details: u64,
}

impl Step {
    fn draw(kind: Kind, random: &mut Random) -> Self {
        let disks = [
            DiskRole::Metadata,
            DiskRole::MetadataCopy,
            DiskRole::ShardsOnly,
        ];
        let seconds = [
            Second::Nothing,
            Second::Nothing,
            Second::Stop,
            Second::StopAnyway,
            Second::LoseDisk(*random.pick(&disks)),
        ];
        let second = *random.pick(if kind.lasts() {
            &seconds
        } else {
            &[Second::Nothing][..]
        });
        let is_drawn = random.below(3) == 0;
        let is_hasty = match kind {
            Kind::Backlog | Kind::DiskRollback | Kind::MachineRollback => true,
            _ => is_drawn && (kind.lasts() || kind == Kind::ShortStall),
        };
        // A hasty stop is a second event too, and a setback would give the status time to catch up before it.
        let setback = if is_hasty && random.below(2) == 0 {
            Setback::Nothing
        } else {
            *random.pick(kind.setbacks())
        };
        // The longest delay reaches the second round of moves.
        let delays = if kind.rebuilds() {
            [5, 30, 135]
        } else {
            [0, 2, 6]
        };
        Self {
            kind,
            role: *random.pick(&[Role::Leader, Role::Follower]),
            disk: *random.pick(&disks),
            second,
            setback,
            setback_seconds: *random.pick(&delays),
            is_hasty,
            stop: *random.pick(&[Stop::Orderly, Stop::Kill]),
            details: random.next_u64(),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}", self.kind.name())?;
        match self.role {
            _ if !self.kind.has_machine() => {}
            Role::Leader => write!(out, ", leader")?,
            Role::Follower => write!(out, ", follower")?,
        }
        match self.disk {
            _ if !self.kind.has_disk() => {}
            DiskRole::Metadata => write!(out, ", disk with the metadata")?,
            DiskRole::MetadataCopy => write!(out, ", disk with a metadata copy")?,
            DiskRole::ShardsOnly => write!(out, ", disk without metadata")?,
        }
        match self.second {
            Second::Nothing => {}
            Second::Stop => write!(out, "; another machine stops if it may")?,
            Second::StopAnyway => write!(out, "; another machine stops")?,
            Second::LoseDisk(_) => write!(out, "; another disk dies if it may")?,
        }
        let seconds = self.setback_seconds;
        match self.setback {
            Setback::Nothing => {}
            Setback::Restart => write!(out, "; it restarts {seconds} s into its recovery")?,
            Setback::Failure => write!(out, "; it fails {seconds} s into its recovery")?,
            Setback::Emptying => write!(out, "; it is emptied {seconds} s into its recovery")?,
        }
        if self.is_hasty {
            write!(out, "; then the next machine stops as soon as it may")?;
        }
        Ok(())
    }
}

/// Returns the steps of a seed. They have the kinds of `only` in turn, or else different kinds that the seed picks.
pub(crate) fn steps(seed: u64, only: &[Kind], count: usize) -> Vec<Step> {
    let mut random = Random::new(seed);
    let mut kinds = only.to_vec();
    if kinds.is_empty() {
        kinds.extend(KINDS.map(|(kind, _)| kind));
        kinds.sort_by_cached_key(|_| random.next_u64());
    }
    let mut kinds: Vec<Kind> = kinds.into_iter().cycle().take(count).collect();
    // A founding needs a new cluster, and the first step has one anyway. So does a change of the mounts or the joining.
    kinds.sort_by_key(|kind| (*kind != Kind::Founding, kind.cluster()));
    let draw = |kind| Step::draw(kind, &mut random);
    kinds.into_iter().map(draw).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_seed_decides_the_steps_and_more_steps_only_add_kinds() {
        assert_eq!(steps(1, &[], 4), steps(1, &[], 4));
        assert_ne!(steps(1, &[], 4), steps(2, &[], 4));
        let kinds: BTreeSet<Kind> = steps(1, &[], KINDS.len())
            .iter()
            .map(|step| step.kind)
            .collect();
        assert_eq!(kinds.len(), KINDS.len());
    }

    #[test]
    fn seeds_reach_every_disk_of_every_role_with_every_second_fault_and_setback() {
        let all = (0..20_000).flat_map(|seed| steps(seed, &[Kind::HungDisk], 1));
        let texts: BTreeSet<String> = all.map(|step| step.to_string()).collect();
        assert_eq!(texts.len(), 2 * 3 * 4 * (6 + 7));
    }

    #[test]
    fn a_founding_comes_first_and_only_lasting_faults_get_a_second() {
        for seed in 0..100 {
            let steps = steps(seed, &[], KINDS.len());
            assert_eq!(steps[0].kind, Kind::Founding);
            assert!(steps.is_sorted_by_key(|step| step.kind.cluster()));
            let mut passing = steps.iter().filter(|step| !step.kind.lasts());
            assert!(passing.all(|step| step.second == Second::Nothing));
        }
    }

    #[test]
    fn every_kind_is_in_the_manual() {
        let page = include_str!("../../../../docs/internals/chaos.md");
        for (kind, name) in KINDS {
            assert_eq!(Kind::named(name), Ok(kind));
            assert!(page.contains(&format!("`{name}`")), "{name}");
        }
    }
}
