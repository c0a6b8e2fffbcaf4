//! The runtime of one Cairn process: its data directories, its membership of a cluster, and the services it runs.
//!
//! ```text
//!   settings ─┬─> server         a whole store in one process, or one machine of a cluster
//!             ├─> storage_node   the disks of one machine, and on a voter a replica of the metadata
//!             └─> gateway        S3 in front of a cluster
//!                    │
//!                    ├─> process               starts, runs and stops the roles of all three
//!                    ├─> data_dirs, identity   the contents of the data directories
//!                    ├─> member                the other processes of the cluster, and the calls to them
//!                    └─> notice                messages for the operator
//! ```
//!
//! The library prints nothing. It returns errors and hands each [`Notice`] to its caller.

mod arrival;
mod audit_file;
mod background_files;
mod bootstrap;
pub mod borrowed_identity;
pub mod buckets;
pub mod budget;
pub mod certificate;
mod console_port;
mod copy_rule;
pub mod credentials;
pub mod damaged_metadata;
pub mod data_dirs;
mod descriptors;
pub mod dir_probe;
mod disk_kind;
pub mod endpoint;
pub mod fast_dirs;
mod fatal;
pub mod file_permissions;
pub mod file_system;
pub mod files;
mod first_placement;
pub mod from_minio;
pub mod gateway;
mod hung_dirs;
pub mod identity;
pub mod import_iam;
mod index_pointer;
pub mod layout;
pub mod machine_memory;
pub mod master_key;
pub mod member;
mod metadata_files;
mod metadata_keeper;
mod metrics_token;
mod notice;
mod notifications;
mod outdated_options;
mod process;
pub mod recovery;
mod restore_mark;
mod rollback;
mod s3_port;
pub mod server;
pub mod settings;
pub mod signals;
pub mod start_check;
mod startup_calls;
pub mod storage_node;
pub mod text;
mod traces;
mod users;
mod vault;
pub mod witness;
mod world;

pub use credentials::ROOT;
pub use fast_dirs::sole_metadata_dirs;
pub use fatal::Fatal;
pub use notice::{ConsoleState, Notice, Notify};
