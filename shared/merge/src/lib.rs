//! The rules by which several sites merge their rows and exchange them (`docs/internals/sites.md`).
//!
//! ```text
//!   receiver                                        sender
//!   Progress::request ─────── Request ────────────> Progress::plan: the change log, or a comparison
//!   Progress::admit <──────── Head and rows ─────── the current rows that the vector does not cover
//!   Row::merge for each row
//!   Progress::applied         in the same entry as the rows
//! ```
//!
//! This crate has no I/O, no clock and no store. The caller reads and writes rows, assigns stamps, and keeps the
//! [`Progress`] of its site.

mod accounts;
mod bucket;
mod comparison;
mod conflict;
pub mod denials;
mod edits;
mod grants;
mod lock;
mod parted_row;
pub mod parts;
mod policy;
mod progress;
mod removals;
mod restricting;
mod returning;
mod row;
pub mod settings;
mod sum;
mod uniting;
mod vector;
mod version;

pub use accounts::account_number;
pub use bucket::Bucket;
pub use comparison::{Comparison, Cutter, Range, Span};
pub use conflict::{Defeat, Written};
pub use edits::{Edit, EditedTags, common_grants};
pub use grants::{RecordChange, RecordTiming};
pub use lock::{Lock, MergedRetentions};
pub use parted_row::{MergedRow, PartHistory, PartStamps, PartedRow, SiteVectors};
pub use progress::{Extent, Head, Member, Peer, Plan, Progress, Refusal, Request};
pub use removals::KnownRemovals;
pub use restricting::{break_tie, interim_stamp};
pub use returning::SiteReturn;
pub use row::{Record, Row, Stamped};
pub use sum::{Sum, SumKey};
pub use uniting::{BucketSide, MergedBucket};
pub use vector::{Stamp, Vector};
pub use version::{Attribute, Content, Version};
