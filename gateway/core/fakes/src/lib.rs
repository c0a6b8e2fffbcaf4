//! In-memory replacements for the metadata, the disks and the clock of a gateway, for tests.
//!
//! [`FakeMetadata`] and [`FakeDisks`] implement the service traits of `cairn_rpc` and fail on
//! request. [`HandClock`] advances only when a test advances it. [`Log`] keeps log events as text.
//!
//! This crate is only ever a dev-dependency.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a fake that is used wrongly fails its test"
)]

mod clock;
mod disks;
mod history;
mod key_states;
mod log;
mod metadata;
mod pattern;

pub use clock::HandClock;
pub use disks::{DiskFault, FakeDisks, Place, Sealed};
pub use history::History;
pub use key_states::{KeyStates, all_versions, current_objects, key_states};
pub use log::Log;
pub use metadata::{Call, FakeMetadata, Fault};
pub use pattern::pattern;

pub use cairn_state::keyspace;

/// The time limit of a wait in real time. It only catches hangs, so it is far longer than a busy machine needs.
pub const HANG_LIMIT: std::time::Duration = std::time::Duration::from_mins(5);
