//! Copies of objects, and of ranges of objects into parts: one file for each operation.
//!
//! ```text
//!   find the source ──> check the conditions on it ──> transfer bytes, if necessary ──> commit
//!      ^                                                      │                          │
//!      └──────────────── the source has changed ──────────────┴──────────────────────────┘
//! ```
//!
//! The command names the version or the chunks of the source, so the conditions hold for the copied
//! bytes. After [`COPY_TRIES`](crate::tuning::COPY_TRIES) attempts, the copy fails.

mod annotations;
mod body;
mod object;
mod part;
mod range_digests;
mod recovered;
mod source;

pub use object::CopyObject;
pub use part::CopyPart;
pub use recovered::{ArchivedVersion, find_archived};
pub use source::{CopyFrom, OnTransfer};

#[cfg(test)]
pub(crate) mod tests;
