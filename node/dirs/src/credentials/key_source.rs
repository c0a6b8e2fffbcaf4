//! Whether the root credentials of a store follow the variables of MinIO.
//!
//! They do if the store was created with these variables, until the credentials are changed in another way. Otherwise a
//! leftover `MINIO_ROOT_PASSWORD` would replace them. The answer is recorded twice. The root account has it for backups. A
//! file in each directory has it for a directory that is newer than its restored metadata, and for release 0.4.0, which knows
//! only that file.

use std::path::Path;

use cairn_host::files;
use cairn_identity::users::ROOT_KEY_SOURCE;
use cairn_wire::metadata::Header;

use super::{Credentials, FILE, Origin};

/// This file exists if the credentials follow the variables of MinIO.
const FOLLOWS_MINIO: &str = "root-credentials-from-minio";
/// The value of [`ROOT_KEY_SOURCE`] that says the same.
const MINIO: &str = "minio";

/// What sets the root credentials of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeySource {
    /// The variables of MinIO.
    Minio,
    /// Anything else.
    Other,
    /// Nothing is recorded, as in a backup of release 0.4.0.
    Unknown,
}

impl KeySource {
    /// Reads the record in the settings of the root account.
    pub fn of_settings(settings: &[Header]) -> Self {
        match settings.iter().find(|one| one.name == ROOT_KEY_SOURCE) {
            Some(setting) if setting.value == MINIO => Self::Minio,
            Some(_) => Self::Other,
            None => Self::Unknown,
        }
    }

    /// Returns the settings of the root account that record this source.
    pub fn settings(self) -> Vec<Header> {
        let value = match self {
            Self::Minio => MINIO,
            Self::Other => "other",
            Self::Unknown => return Vec::new(),
        };
        vec![Header {
            name: ROOT_KEY_SOURCE.to_owned(),
            value: value.to_owned(),
        }]
    }

    /// Reads the record in a directory. A directory that no server has started on has none.
    pub(crate) fn of_directory(dir: &Path) -> Self {
        if dir.join(FOLLOWS_MINIO).exists() {
            Self::Minio
        } else if dir.join(FILE).exists() {
            Self::Other
        } else {
            Self::Unknown
        }
    }

    /// Combines this record of the metadata with the record of a directory. `of_store` are the credentials in the metadata.
    pub fn with_directory(self, dir: &Path, of_store: Option<&Credentials>) -> Self {
        let has_other_keys =
            || matches!(Credentials::read(dir), Ok(Some(kept)) if Some(&kept) != of_store);
        match self {
            Self::Other => Self::Other,
            Self::Minio if !has_other_keys() => Self::Minio,
            // The keys may have been replaced after the backup that the metadata comes from.
            Self::Minio | Self::Unknown => Self::of_directory(dir),
        }
    }

    /// Returns the source for later starts, after this start has found its credentials.
    pub fn after_start(self, origin: Origin, is_unchanged: bool) -> Self {
        if origin == Origin::MinioVariables || (is_unchanged && self == Self::Minio) {
            Self::Minio
        } else {
            Self::Other
        }
    }

    /// Records the source in a directory.
    pub fn keep(self, dir: &Path) {
        let path = dir.join(FOLLOWS_MINIO);
        let recorded = match (self, path.exists()) {
            (Self::Minio, false) => {
                let text = b"MINIO_ROOT_USER and MINIO_ROOT_PASSWORD set the keys of root.\n";
                files::replace(&path, text, files::OPEN)
            }
            (Self::Other | Self::Unknown, true) => files::remove(&path),
            (Self::Minio, true) | (Self::Other | Self::Unknown, false) => return,
        };
        if let Err(error) = recorded {
            tracing::warn!(path = %path.display(), %error, "the source of the root credentials could not be recorded");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_variables_of_minio_set_the_keys_of_root_only_until_something_else_does() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(FILE), "").unwrap();
        for source in [KeySource::Minio, KeySource::Other] {
            source.keep(dir.path());
            assert_eq!(KeySource::of_directory(dir.path()), source);
        }
    }
}
