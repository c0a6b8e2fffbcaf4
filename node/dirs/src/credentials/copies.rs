//! The copy of the root credentials in a data directory, which `--dir` uses.
//!
//! The copy is sealed with the master key. Only credentials that Cairn has generated are kept in clear text for the operator,
//! and only if the master key is in the directories too.

use std::path::Path;

use cairn_host::{Fatal, files, text};
use cairn_keys::MasterKey;

use super::{Credentials, FILE, KeySource};
use crate::erasure;
use crate::identity::sealed;
use crate::layout::SEALED_ROOT_KEYS;

impl Credentials {
    pub(super) fn read_sealed(dir: &Path) -> Result<Option<Self>, Fatal> {
        let path = dir.join(SEALED_ROOT_KEYS);
        let Some(text) = text::find(&path)? else {
            return Ok(None);
        };
        Self::parse(&path, &sealed::open(dir, &path, &text)?).map(Some)
    }

    /// Stores new credentials before the metadata has them, so that an interrupted first start can still show them.
    pub(super) fn write_generated(&self, dir: &Path) -> Result<(), Fatal> {
        match sealed::supplied() {
            Some(key) => self.seal(dir, key),
            None => self.write(dir),
        }
    }

    /// Brings the copy in a data directory up to date. Call it only after the metadata has accepted the credentials, so
    /// that refused credentials do not replace valid ones. `master` is `None` while an old store has no master key yet.
    pub fn keep(&self, dir: &Path, source: KeySource, master: Option<&MasterKey>) {
        if erasure::is_removed(dir) {
            return;
        }
        let is_damaged = self.is_damaged_in(dir);
        let is_current = matches!(Self::read_clear(dir), Ok(Some(kept)) if kept == *self);
        let may_be_clear = sealed::supplied().is_none()
            && match source {
                KeySource::Generated => true,
                KeySource::Supplied | KeySource::Minio => false,
                // The operator has edited the file, or an earlier release has written it and may have generated the keys.
                KeySource::Other | KeySource::Unknown => is_current || is_damaged,
            };
        let kept = if may_be_clear {
            if is_damaged {
                files::keep_damaged(&dir.join(FILE));
            }
            let written = if is_current { Ok(()) } else { self.write(dir) };
            written.and_then(|()| remove_sealed(dir))
        } else {
            master.map_or(Ok(()), |key| self.seal(dir, key))
        };
        if let Err(error) = kept {
            tracing::warn!(%error, "the copy of the root credentials could not be updated, so `--dir` may not work, and an older copy may remain");
        }
    }

    fn seal(&self, dir: &Path, key: &MasterKey) -> Result<(), Fatal> {
        // Earlier releases have recorded the source under a name that is removed below.
        KeySource::of_directory(dir).keep(dir);
        sealed::keep(&dir.join(SEALED_ROOT_KEYS), key, &self.text())?;
        remove_clear(dir)
    }
}

/// Gives the directory `to` the credentials of the directory `from`, in the same form.
pub(crate) fn copy(from: &Path, to: &Path) -> Result<(), Fatal> {
    if let Ok(Some(root)) = Credentials::read_clear(from) {
        if Credentials::read_clear(to).ok().flatten().as_ref() != Some(&root) {
            root.write(to)?;
        }
    } else if let Ok(Some(text)) = text::find(&from.join(SEALED_ROOT_KEYS)) {
        let path = to.join(SEALED_ROOT_KEYS);
        files::replace(&path, text.as_bytes(), files::SECRET)
            .map_err(|error| Fatal::new(path.display(), error))?;
        remove_clear(to)?;
    }
    KeySource::of_directory(from).keep(to);
    Ok(())
}

/// Removes the credentials in clear text, including damaged, replaced and half-written copies.
pub(crate) fn remove_clear(dir: &Path) -> Result<(), Fatal> {
    erasure::remove_matching(dir, |name| name.starts_with(FILE))
}

pub(crate) fn remove_sealed(dir: &Path) -> Result<(), Fatal> {
    erasure::remove_matching(dir, |name| name.starts_with(SEALED_ROOT_KEYS))
}
