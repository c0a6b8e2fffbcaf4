//! The names of jobs that the metadata knows.

/// Moves data between disks, to new disks and away from leaving ones. No gateway works on this job. The leader moves data
/// unless the job exists and is paused.
pub const DATA_MOVEMENT: &str = "data-movement";

/// Writes the chunks again whose coding was given up. The entry that changes a coding creates this job, or wakes it.
pub const CODING_CHANGE: &str = "coding-change";

/// The task that the leader lists while it cannot read some rows. `/health` looks for this name.
pub const METADATA_REPAIR: &str = "metadata-repair";
