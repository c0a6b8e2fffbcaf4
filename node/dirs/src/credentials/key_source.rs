//! What has set the root credentials of a store.
//!
//! They follow the variables of MinIO if the store was created with these variables, until the credentials are changed in another way. Otherwise a
//! leftover `MINIO_ROOT_PASSWORD` would replace them. The answer is recorded twice. The root account has it for backups. A
//! file in each directory has it for a directory that is newer than its restored metadata.

use std::path::Path;

use cairn_host::files;
use cairn_identity::users::ROOT_KEY_SOURCE;
use cairn_wire::metadata::Header;

use super::{Credentials, FILE, Origin};
use crate::layout::SEALED_ROOT_KEYS;

/// This file exists if the credentials follow the variables of MinIO.
const FOLLOWS_MINIO: &str = "cairn-follows-minio";
/// The name of that file up to release 0.5.0.
const FORMER_FOLLOWS_MINIO: &str = "root-credentials-from-minio";
/// The value of [`ROOT_KEY_SOURCE`] that says the same.
const MINIO: &str = "minio";
const GENERATED: &str = "generated";
const SUPPLIED: &str = "supplied";

/// What sets the root credentials of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeySource {
    /// The variables of MinIO.
    Minio,
    /// Cairn has generated them.
    Generated,
    /// The variables of Cairn.
    Supplied,
    /// Anything else, or an earlier release.
    Other,
    /// Nothing is recorded, as in a backup of release 0.4.0.
    Unknown,
}

impl KeySource {
    /// Reads the record in the settings of the root account.
    pub fn of_settings(settings: &[Header]) -> Self {
        match settings.iter().find(|one| one.name == ROOT_KEY_SOURCE) {
            Some(setting) if setting.value == MINIO => Self::Minio,
            Some(setting) if setting.value == GENERATED => Self::Generated,
            Some(setting) if setting.value == SUPPLIED => Self::Supplied,
            Some(_) => Self::Other,
            None => Self::Unknown,
        }
    }

    /// Returns the settings of the root account that record this source.
    pub fn settings(self) -> Vec<Header> {
        let value = match self {
            Self::Minio => MINIO,
            Self::Generated => GENERATED,
            Self::Supplied => SUPPLIED,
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
        let has = |name: &str| dir.join(name).exists();
        if has(FOLLOWS_MINIO) || has(FORMER_FOLLOWS_MINIO) {
            Self::Minio
        } else if has(FILE) || has(SEALED_ROOT_KEYS) {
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
            Self::Generated | Self::Supplied | Self::Other => self,
            Self::Minio if !has_other_keys() => Self::Minio,
            // The keys may have been replaced after the backup that the metadata comes from.
            Self::Minio | Self::Unknown => Self::of_directory(dir),
        }
    }

    /// Returns the source for later starts, after this start has found its credentials.
    pub fn after_start(self, origin: Origin, is_unchanged: bool) -> Self {
        match origin {
            Origin::MinioVariables => Self::Minio,
            _ if is_unchanged && self == Self::Minio => Self::Minio,
            Origin::Environment => Self::Supplied,
            Origin::Generated => Self::Generated,
            Origin::Kept if is_unchanged && self != Self::Unknown => self,
            Origin::Kept | Origin::Edited => Self::Other,
        }
    }

    /// Records the source in a directory.
    pub fn keep(self, dir: &Path) {
        let path = dir.join(FOLLOWS_MINIO);
        let former = dir.join(FORMER_FOLLOWS_MINIO);
        let recorded = match (self, path.exists()) {
            (Self::Minio, false) => {
                let text = b"MINIO_ROOT_USER and MINIO_ROOT_PASSWORD set the keys of root.\n";
                files::replace(&path, text, files::OPEN)
            }
            (Self::Minio, true) | (_, false) => Ok(()),
            (_, true) => files::remove(&path),
        };
        let recorded = recorded.and_then(|()| {
            if former.exists() {
                files::remove(&former)
            } else {
                Ok(())
            }
        });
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
