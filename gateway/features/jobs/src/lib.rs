//! The kinds of jobs that need no crate of their own: batch operations, inventories, lifecycle rules, and the
//! rewriting of chunks. `cairn_job_runner` runs them, and its types are re-exported here.
//!
//! The crate uses the object service as requests do. [`Notifications`] are no job, but another gateway continues them too.

mod batch;
mod coding_change;
mod compression;
mod inventory;
mod lifecycle;
mod notifications;
mod recoding;
mod rewriter;
#[cfg(test)]
mod steering_tests;
mod tuning;

use std::sync::Arc;

use cairn_service::spare_copies::CopyKeeper;

pub use cairn_job_runner::{
    AfterRest, Destination, DryRunStep, Effect, Failure, JobError, Jobs, Kind, Next, ObjectChange,
    Prepared, Repetition, SharedWork, Steer, Step, Submission, Tally, UnfinishedJob, Work,
    names_of_kind, unfinished,
};
pub use compression::{CompressedBytes, CompressionControl};
pub use notifications::{Listened, Notifications};

/// Returns the kinds that need nothing but the object service. `verify` heals lost data from the `keepers`, in their order.
#[must_use]
pub fn kinds(keepers: &[Arc<dyn CopyKeeper>]) -> Vec<Arc<dyn Kind>> {
    let mut kinds = batch::kinds(keepers);
    kinds.push(Arc::new(inventory::Inventories));
    kinds.push(Arc::new(lifecycle::Lifecycle));
    kinds.push(Arc::new(recoding::Recoding));
    kinds.push(Arc::new(coding_change::CodingChange));
    kinds.push(Arc::new(compression::Compression));
    kinds
}
