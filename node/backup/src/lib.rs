//! Copies the rows and chunks of a running store into a complete backup. `docs/internals/backup.md` explains the design.
//!
//! ```text
//!   a voter's snapshot ──> rows ──> Writer ──> target
//!                                    │  ▲
//!                  the chunks that   │  │  stored bytes, or a gap
//!                  the target lacks  ▼  │
//!                                   chunks <── data path
//! ```
//!
//! `cairn-backup-jobs` decides when a backup runs, and `cairn-archive` has the format. This crate joins the two.
//! [`targets`] opens a target for a job, [`copy`] takes one backup of [`rows`] and [`chunks`], and [`conversions`] lies below both.

mod chunks;
mod conversions;
mod copy;
mod outage;
mod own_storage;
mod reader;
mod rows;
mod targets;

pub use reader::BackupReader;
pub use targets::StoreArchiver;
