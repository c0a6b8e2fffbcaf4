//! Starts, schedules and supervises complete backups. `docs/internals/backup.md` explains the design.
//!
//! ```text
//!   request ──┬─> document of the target ──> status, metrics
//!   schedule ─┘            │ ▲ claim, results
//!                          └─> job ──> hold ──> the leader's garbage collection waits
//!                               └────> Archiver ──> rows and chunks ──> target
//! ```
//!
//! This crate knows neither the rows of the metadata nor the format of a backup. The program supplies both as an
//! [`Archiver`].

mod archiver;
mod error;
mod hold;
mod run;
mod schedule;
mod target;
mod tuning;

pub use archiver::{
    Archiver, BackupName, History, MadeBackup, OpenTarget, Opening, PruneOrder, Pruned,
    TargetAccess,
};
pub use error::BackupError;
pub use hold::HOLDS;
pub use run::{ChunkProgress, Details, Phase, Run};
pub use schedule::parse_interval;
