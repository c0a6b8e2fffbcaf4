//! What holds the space of a store.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Divides the space of the disks.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SpaceReport {
    /// The holders, followed by the free space.
    pub holders: Vec<SpaceHolder>,
    /// A lower bound of the object bytes whose chunks are shared. Null while the chunks are being counted.
    pub shared_bytes: Option<u64>,
    /// Sentences about what the numbers leave out.
    pub notes: Vec<String>,
}

/// One use of the space.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct SpaceHolder {
    /// `current-objects`, `older-versions`, `snapshots`, `open-uploads`, `leased-chunks`, `awaiting-deletion`, `metadata`,
    /// `change-log`, `reserve`, `other-files` or `free`. Later releases may add kinds.
    pub kind: String,
    /// The kind in words.
    pub title: String,
    /// The length of the data, before parity, compression and deduplication. Null if the holder has no object data.
    pub object_bytes: Option<u64>,
    /// The space on the disks. The holders of object data divide the stored chunks in proportion to `object_bytes`.
    pub disk_bytes: u64,
    /// The part of `disk_bytes` that the advice can free at most.
    pub freeable_bytes: u64,
    /// How to free the space. Null if there is too little to free.
    pub advice: Option<String>,
    /// The command to which the advice refers. It deletes nothing without a further option or a confirmation.
    pub command: Option<String>,
}
