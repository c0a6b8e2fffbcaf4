//! Jobs: long-running work that survives the loss of any process.
//!
//! ```text
//!   submit ──> row: kind, specification, cursor, counts
//!                ▲                │
//!                │ a step         │ no gateway works on it: its session has ended, or there is none
//!                └── Kind::step <─┴── Runner, one on each gateway
//! ```
//!
//! The session of a gateway is its lease of a job. The metadata accepts a step only from the session that holds the
//! job, and every command of a step is sent in that session. Another gateway can take the job over as soon as the
//! session has ended, and from then on the metadata refuses whatever the first one still sends. So two gateways never
//! work on a job at the same time, without a clock that they share.
//!
//! A step that was interrupted is repeated from the same cursor. [`Kind`] describes what a kind of job has to do.
//!
//! The crate uses the object service as requests do. [`Notifications`] are no job, but another gateway continues them too.

mod batch;
mod coding_change;
mod compression;
mod held;
mod import;
mod info;
mod inventory;
mod kind;
mod lifecycle;
mod manage;
mod metrics;
mod notifications;
mod pace;
mod pages;
mod progress;
mod recoding;
mod report;
mod rows;
mod runner;
mod submitter;
mod system;
mod tuning;

use std::sync::Arc;

pub use compression::{BucketCompression, CompressedBytes, SpaceSavings};
pub use import::{Compare, Import, ImportSettings, OtherStore, PassedOn};
pub use info::{JobInfo, JobStatus};
pub use kind::{AfterRest, Failure, Kind, Next, Prepared, Step, Submission, Tally, Work};
pub use manage::{JobError, NewJob, Steer};
pub use notifications::Notifications;
pub use progress::Destination;
pub use rows::{UnfinishedJob, names_of_kind, unfinished};
pub use runner::Jobs;

/// Returns the kinds that need nothing but the object service.
fn kinds() -> Vec<Arc<dyn Kind>> {
    let mut kinds = batch::kinds();
    kinds.push(Arc::new(inventory::Inventories));
    kinds.push(Arc::new(lifecycle::Lifecycle));
    kinds.push(Arc::new(recoding::Recoding));
    kinds.push(Arc::new(coding_change::CodingChange));
    kinds.push(Arc::new(compression::Compression));
    kinds
}
