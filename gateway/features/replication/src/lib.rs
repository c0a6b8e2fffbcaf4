//! Copies the versions of buckets to other buckets, in this cluster or in any S3 store.
//!
//! ```text
//!   replicator   finds the destinations of all buckets
//!     └─ follower   one for each destination: waits for work, and takes the destination if no other gateway has it
//!          └─ turn   change log ──> window ──> key ──> remote ──> line ──> the other store
//!               ▲                               │
//!               └── replicas and position, in one entry
//! ```
//!
//! There is no queue. A destination has a position in the change log, and a row for each version that it has got.
//! `docs/internals/replication.md` explains the rules and what was rejected.

mod configure;
mod fault;
mod follower;
mod key;
mod line;
mod link;
mod metrics;
mod presence;
mod progress;
mod remote;
mod replicator;
mod report;
mod rows;
mod sites;
mod spare_replicas;
mod targets;
#[cfg(test)]
mod tests;
mod tuning;
mod turn;
mod verify;
mod versioning;

pub use cairn_api::replication::{DifferenceKind, RuleReport, VerifiedPage};
pub use line::Loopback;
pub use replicator::Replicator;
pub use report::Ask;
pub use targets::TargetError;
