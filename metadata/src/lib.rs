//! One replica of the cluster's metadata: the Raft member that runs the state machine of
//! [`cairn_state`], and the work of the leader.
//!
//! ```text
//!  service    MetadataService: gives entries their time stamps, commits them, answers queries
//!   |-- planner   runs the tasks of [`cairn_maintenance`], and those about voters and the master key
//!   `-- raft      runs openraft over the journal, the store and the snapshots
//!        `-- mirror   keeps the files of a server's metadata on several disks
//! ```
//!
//! This crate does not depend on HTTP or on the erasure code.

mod backup;
mod builds;
mod dating;
mod deletions;
mod health;
mod key_rotation;
pub mod keys;
mod older_gateways;
pub mod planner;
pub mod raft;
pub mod restore;
mod secrets;
pub mod service;
mod sessions;
mod status;
#[cfg(test)]
mod tests;

pub use cairn_journal as journal;
pub use cairn_mirror as mirror;
pub use cairn_snapshot as snapshot;
pub use planner::Planner;
pub use secrets::{KeyError, has_proven_key_copy, recorded_check};
pub use service::{Machine, Metadata};
