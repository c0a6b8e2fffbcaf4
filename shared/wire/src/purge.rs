//! The shared document through which a purge asks the leader to search for orphans.

use serde::{Deserialize, Serialize};

/// The content of the document, which is stored as JSON.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OrphanSearchDocument {
    /// The leader begins a new search when all sessions up to this one have ended.
    Requested(u64),
    /// The search has read every disk, and no disk has missed a deletion since the request.
    Complete,
    /// Deleted shards may remain on a disk.
    #[default]
    Incomplete,
}

impl OrphanSearchDocument {
    /// The name of the document.
    pub const NAME: &str = "purge-orphans";
}
