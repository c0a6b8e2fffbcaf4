//! Reads the volume of a single-drive MinIO. Nothing in this crate writes a file.
//!
//! ```text
//!   source    listings and responses for imports ─┐             ┌─ walk      the keys in the order of S3
//!   survey    can everything be read?             ├─> volume ───┼─ xl_meta   the versions of a key
//!   iam, settings    users, and bucket settings   │             └─ content   the bytes of a version
//!   configuration    server settings             ─┘
//! ```
//!
//! The format was learned from files that MinIO wrote, and `docs/internals/minio-volume.md` describes it.

mod configuration;
mod content;
mod iam;
mod response;
mod settings;
mod source;
mod survey;
mod tuning;
mod volume;
mod walk;
mod xl_meta;

use std::fmt::Display;
use std::path::{Path, PathBuf};

pub use configuration::StoredSettings;
pub use iam::IamRecords;
pub use settings::translate_setting;
pub use source::VolumeSource;
pub use survey::{KeyCounts, Survey};
pub use volume::{SYSTEM_FOLDER, Volume};

/// A file or folder that cannot be read. The path is quoted, because clients have chosen a part of it.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{path:?}: {reason}")]
pub struct Unreadable {
    path: PathBuf,
    reason: String,
}

impl Unreadable {
    fn new(path: &Path, reason: impl Display) -> Self {
        Self {
            path: path.to_owned(),
            reason: reason.to_string(),
        }
    }
}
