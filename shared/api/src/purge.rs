//! Erasing deleted data from the disks at once.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Begins or continues a purge.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PurgeStep {
    /// The `next` of the previous response. Without it, a new purge begins.
    #[serde(default)]
    pub from: Option<String>,
}

/// The state of a purge. It has succeeded when `next` is null and `unfinished` is empty.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct PurgeProgress {
    /// Continues the purge. Null when the purge has ended.
    pub next: Option<String>,
    /// What the purge is waiting for.
    pub waiting_for: Vec<String>,
    /// The members and disks that could not be purged, and garbage that was not collected. Complete in the last response.
    pub unfinished: Vec<String>,
    /// What can still hold deleted data, because a purge does not touch it. Only in the last response.
    pub holders: Vec<DeletedDataHolder>,
}

/// Something that can hold deleted data after a purge.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DeletedDataHolder {
    /// `change-log`, `versions`, `leases`, `holds`, `receipts`, `jobs`, `omissions`, `sites`, `restores`, `set-aside`, `accounts`,
    /// `removed-disks`, `backups` or `free-blocks`. Later releases may add kinds.
    pub kind: String,
    /// What it holds, and how to remove that.
    pub text: String,
}
