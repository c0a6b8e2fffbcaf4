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

mod audit_file;
mod background_files;
mod bootstrap;
pub mod borrowed_identity;
pub mod buckets;
pub mod budget;
pub mod certificate;
mod console_port;
pub mod credentials;
pub mod damaged_metadata;
pub mod data_dirs;
mod descriptors;
pub mod dir_probe;
mod disk_kind;
pub mod endpoint;
mod fast_dirs;
pub mod file_permissions;
pub mod file_system;
pub mod files;
pub mod from_minio;
pub mod gateway;
mod identity;
pub mod import_iam;
pub mod machine_memory;
pub mod master_key;
pub mod member;
mod metadata_keeper;
mod metrics_token;
pub mod new_store;
mod notice;
mod notifications;
mod outdated_options;
mod process;
pub mod recovery;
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

pub use fast_dirs::sole_metadata_dirs;
pub use notice::{ConsoleState, Notice, Notify};
pub use users::ROOT;

/// An error that ends the process. Its text is a sentence for the operator.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub struct Fatal {
    text: String,
    /// The error code, if a server has refused a request.
    code: Option<String>,
    source: Option<Box<dyn std::error::Error + Send + Sync>>,
}

impl Fatal {
    fn from_text(text: String) -> Self {
        Self {
            text,
            code: None,
            source: None,
        }
    }

    /// Like [`Fatal::new`], for a caller that decides by the cause.
    pub fn caused_by(
        what: impl std::fmt::Display,
        cause: impl std::error::Error + Send + Sync + 'static,
    ) -> Self {
        let described = Self::new(what, &cause);
        Self {
            source: Some(Box::new(cause)),
            ..described
        }
    }

    /// The refusal of a server.
    pub fn refused(code: impl std::fmt::Display, message: impl std::fmt::Display) -> Self {
        Self {
            code: Some(code.to_string()),
            ..Self::new(code, message)
        }
    }

    /// Whether a server has refused a request with this error code.
    #[must_use]
    pub fn has_code(&self, code: &str) -> bool {
        self.code.as_deref() == Some(code)
    }

    /// An error that names what failed and why.
    pub fn new(what: impl std::fmt::Display, why: impl std::fmt::Display) -> Self {
        Self::from_text(file_permissions::with_sandbox_advice(format!(
            "{what}: {why}"
        )))
    }
}
