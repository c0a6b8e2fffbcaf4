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
//! Each feature implements the kinds of its own jobs, and the gateway passes all of them to [`Jobs::new`].
//!
//! Log lines have targets below `cairn_jobs`, the name that operators use in `CAIRN_LOG`.

mod dry_run;
mod finished;
mod held;
mod info;
mod kind;
mod manage;
mod metrics;
mod pace;
mod pages;
mod places;
mod progress;
mod rates;
mod report;
mod rivals;
mod rows;
mod runner;
mod submitter;
mod system;
mod tuning;

pub use dry_run::{DryRun, DryRunStep};
pub use finished::Repetition;
pub use kind::{
    AfterRest, CancelledJob, Effect, Failure, HealedVersion, Interim, Kind, Next, ObjectChange,
    Prepared, SharedWork, Step, Submission, Tally, Work,
};
pub use manage::{JobError, Steer};
pub use progress::Destination;
pub use report::ENCODED;
pub use rivals::Remains;
pub use rows::{
    JobOutline, UnfinishedJob, describe_unchecked, done_of_kind_since, names_of_kind, open_jobs,
    open_of_kind, outlines_of_kind, snapshots_read_by, unfinished, unsettled_of_kind,
};
pub use runner::Jobs;
