//! The data that processes exchange: the frame header and the messages.
//!
//! This crate only encodes and decodes; it does no I/O. The messages are generated from
//! the files in `proto`, which also document them.
//!
//! ```text
//!   header 8 B | payload: one protobuf message, or raw bytes where the protocol allows it
//! ```

pub mod audit_events;
pub mod backup;
pub mod catalog;
mod chunk_frames;
mod chunk_key;
mod codec;
mod coding;
pub mod commands;
pub mod commits;
pub mod doubt;
pub mod frame;
pub mod jobs;
pub mod join_tokens;
pub mod listing;
pub mod pools;
pub mod purge;
pub mod rollbacks;
pub mod rules;
pub mod successors;

#[allow(
    unreachable_pub,
    clippy::all,
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "generated code; its documentation is the .proto files"
)]
mod generated {
    include!(concat!(env!("OUT_DIR"), "/messages.rs"));
}

pub use codec::Codec;
/// The messages of `proto/control.proto`.
pub use generated::cairn::control::v1 as control;
/// The messages of the files in `proto/metadata`.
pub use generated::cairn::metadata::v1 as metadata;
/// The messages of `proto/raft.proto`.
pub use generated::cairn::raft::v1 as raft;
/// The messages of `proto/sites.proto`.
pub use generated::cairn::sites::v1 as sites;
/// The messages of `proto/storage.proto`.
pub use generated::cairn::storage::v1 as storage;
/// The messages of `proto/traces.proto`.
pub use generated::cairn::traces::v1 as traces;
