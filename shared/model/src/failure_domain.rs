//! The levels of failure domains, and their names in messages and stored rows.

use std::fmt;

/// The level at which the shards of a chunk are separated. Each pool has its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DomainLevel {
    /// Each shard is on another disk. Two can be on one node.
    Disk,
    /// Each shard is on another node. Two can be in one zone.
    Node,
    /// Each shard is in another zone.
    Zone,
}

impl DomainLevel {
    /// Parses `disk`, `node` or `zone`.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Disk, Self::Node, Self::Zone]
            .into_iter()
            .find(|level| level.name() == name)
    }

    /// `disk`, `node` or `zone`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Disk => "disk",
            Self::Node => "node",
            Self::Zone => "zone",
        }
    }
}

impl fmt::Display for DomainLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
