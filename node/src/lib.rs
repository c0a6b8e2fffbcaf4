//! Starts, runs and stops the roles of one Cairn process.
//!
//! ```text
//!   settings ─┬─> server         a whole store in one process, or one machine of a cluster
//!             ├─> storage_node   the disks of one machine, and on a voter a replica of the metadata
//!             └─> gateway        S3 in front of a cluster
//!                    │
//!                    ├─> process               starts, runs and stops the roles of all three
//!                    ├─> cairn_dirs            the contents of the data directories
//!                    ├─> cairn_membership      the other processes of the cluster, and the calls to them
//!                    ├─> cairn_declarations    the users and buckets that every start ensures
//!                    └─> notice                messages for the operator
//! ```
//!
//! The library prints nothing. It returns errors and hands each [`Notice`] to its caller.

mod arrival;
mod audit_file;
pub mod borrowed_identity;
pub mod certificate;
mod console_port;
pub mod from_minio;
pub mod gateway;
mod metrics_token;
pub mod minio_settings;
mod notice;
mod notifications;
mod outdated_options;
mod process;
mod root_copies;
mod s3_port;
pub mod server;
pub mod settings;
pub mod signals;
pub mod storage_node;
pub mod takeover;
mod traces;
mod vault;
pub mod witness;

pub use notice::{ConsoleState, Notice, Notify};
