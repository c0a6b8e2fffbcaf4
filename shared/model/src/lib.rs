//! The basic types of Cairn: chunks, incarnations, codings, versions and all limits.
//!
//! They are plain values with fixed encodings. This crate does no I/O, reads no clock and depends
//! on no other crate of Cairn. In debug builds, [`planted`] holds the switches with which the
//! simulation turns off one safety rule.

mod account_number;
pub mod bucket_snapshot;
pub mod capacity;
pub mod chunk;
pub mod coding;
pub mod digest_kind;
mod failure_domain;
pub mod format_version;
pub mod frame_index;
pub mod incarnation;
pub mod kms_key;
pub mod limits;
pub mod name_pattern;
pub mod node;
pub mod object_lock;
mod operator_action;
pub mod planted;
pub mod quota;
pub mod segments;
pub mod typed;
pub mod version;

pub use account_number::account_number;
pub use chunk::{ChunkId, DomainId, Sha256};
pub use coding::{Coding, CodingError};
pub use failure_domain::DomainLevel;
pub use incarnation::{Incarnation, SessionId};
pub use node::{DiskId, NodeId};
pub use operator_action::OperatorAction;
pub use version::{RowVersion, TimedVersion};
