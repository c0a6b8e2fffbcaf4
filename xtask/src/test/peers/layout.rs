//! The processes and directories of the stores that are compared.

use std::fmt;

use super::deployment::network;
use super::hard_disks;

/// How each store is deployed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    OneDirectory,
    /// One process with six directories.
    SixDirectories,
    /// The same on six modelled hard disks.
    HardDisks,
    /// Three processes with two directories each.
    SmallCluster,
    /// Three processes with four directories each.
    ThreeMachines,
    /// Six processes with one directory each. Cairn's are storage nodes behind one gateway.
    SixNodes,
}

impl Layout {
    pub(super) fn named(name: &str) -> Option<Self> {
        let all = [
            Self::OneDirectory,
            Self::SixDirectories,
            Self::HardDisks,
            Self::SmallCluster,
            Self::ThreeMachines,
            Self::SixNodes,
        ];
        all.into_iter().find(|layout| layout.name() == name)
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::OneDirectory => "one-directory",
            Self::SixDirectories => "six-directories",
            Self::HardDisks => "hard-disks",
            Self::SmallCluster => "small-cluster",
            Self::ThreeMachines => "three-machines",
            Self::SixNodes => "six-nodes",
        }
    }

    /// Returns why this machine cannot deploy the layout.
    pub(super) fn obstacle(self) -> Option<String> {
        match self {
            Self::HardDisks => hard_disks::obstacle(),
            Self::SmallCluster | Self::ThreeMachines | Self::SixNodes => network::obstacle(),
            Self::OneDirectory | Self::SixDirectories => None,
        }
    }

    pub(super) fn machines(self) -> u8 {
        match self {
            Self::OneDirectory | Self::SixDirectories | Self::HardDisks => 1,
            Self::SmallCluster | Self::ThreeMachines => 3,
            Self::SixNodes => 6,
        }
    }

    pub(super) fn directories_per_machine(self) -> u8 {
        match self {
            Self::OneDirectory | Self::SixNodes => 1,
            Self::SixDirectories | Self::HardDisks => 6,
            Self::SmallCluster => 2,
            Self::ThreeMachines => 4,
        }
    }

    /// The default coding. It has a shard in every directory, because MinIO knows no other kind.
    pub(super) fn coding(self) -> Option<ErasureCoding> {
        match self {
            Self::OneDirectory => None,
            Self::SixDirectories | Self::HardDisks | Self::SixNodes => {
                Some(ErasureCoding { data: 4, parity: 2 })
            }
            Self::SmallCluster => Some(ErasureCoding { data: 3, parity: 3 }),
            Self::ThreeMachines => Some(ErasureCoding { data: 8, parity: 4 }),
        }
    }
}

/// The numbers of shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ErasureCoding {
    pub(super) data: u8,
    pub(super) parity: u8,
}

impl ErasureCoding {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (data, parity) = text.split_once('+')?;
        Some(Self {
            data: data.parse().ok()?,
            parity: parity.parse().ok()?,
        })
    }
}

impl fmt::Display for ErasureCoding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}+{}", self.data, self.parity)
    }
}
