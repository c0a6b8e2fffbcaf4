//! Reads objects, users, changes and the cluster from one view of the rows. Like the state machine, it is pure.
//!
//! `cairn_state::query` passes each query to its module. Those that depend on sites are there,
//! because they share code with the commands. Every function fails if the store does, or if a row cannot be read.

pub mod annotations;
pub mod bucket_snapshots;
pub mod catalog;
pub mod changes;
pub mod chunk_pages;
pub mod cluster;
pub mod commit_tokens;
mod cursor;
mod errors;
pub mod garbage;
pub mod jobs;
pub mod listing;
mod moment;
pub mod objects;
pub mod past;
pub mod recodings;
pub mod replication;
pub mod retention;
mod rows;
pub mod store_names;
pub mod uploads;
pub mod usage;
pub mod users;
pub mod version_list;
mod version_rows;
pub mod versions;

use cairn_keyspace as keyspace;

pub use errors::{ApplyError, QueryError};
use rows::is_empty;
pub use rows::{Rows, bucket, page_size, second};
