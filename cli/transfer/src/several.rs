//! Copies several files or objects into one folder.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::{ObjectName, Result, TransferError, TransferRun, files};

/// Refuses sources of which one would replace the other.
fn check_distinct<'a>(mut names: impl Iterator<Item = &'a str>) -> Result<()> {
    let mut seen = BTreeSet::new();
    match names.find(|name| !name.is_empty() && !seen.insert(*name)) {
        Some(name) => Err(TransferError::new(
            name,
            "several sources have this name, so nothing is copied",
        )),
        None => Ok(()),
    }
}

impl TransferRun<'_> {
    /// Uploads files under their names. Those that fail are reported and [counted](Self::failures).
    ///
    /// # Errors
    /// The destination is no folder, two files have one name, or the store is unavailable.
    pub fn upload_files(&self, from: &[PathBuf], to: &ObjectName) -> Result<()> {
        if !to.is_folder() {
            return Err(TransferError::new(
                to,
                "the destination of several files must end with a slash",
            ));
        }
        check_distinct(from.iter().filter_map(|path| files::name(path).ok()))?;
        for path in from {
            self.check_store(to)?;
            self.upload_one(path, to)
                .unwrap_or_else(|error| self.progress.fail(&error));
        }
        self.quota_forecast.check()
    }

    /// Downloads objects under the last parts of their keys. Those that fail are reported and [counted](Self::failures).
    ///
    /// # Errors
    /// The destination is no folder, two objects have one name, or the store is unavailable.
    pub fn download_files(&self, from: &[ObjectName], to: &Path) -> Result<()> {
        if !files::is_folder(to) {
            let why = "the destination of several objects must be a folder, or end with a slash";
            return Err(TransferError::new(to.display(), why));
        }
        self.each_object(from, |object| self.download_file(object, to))
    }

    /// Like [`Self::download_files`], into a folder of the store.
    ///
    /// # Errors
    /// As [`Self::download_files`].
    pub fn copy_objects(&self, from: &[ObjectName], to: &ObjectName) -> Result<()> {
        if !to.is_folder() {
            let why = "the destination of several objects must end with a slash";
            return Err(TransferError::new(to, why));
        }
        self.each_object(from, |object| self.copy_object(object, to))
    }

    fn each_object(
        &self,
        from: &[ObjectName],
        step: impl Fn(&ObjectName) -> Result<()>,
    ) -> Result<()> {
        check_distinct(
            from.iter()
                .filter_map(|object| object.key.rsplit('/').next()),
        )?;
        for object in from {
            self.check_store(object)?;
            step(object).unwrap_or_else(|error| self.progress.fail(&error));
        }
        Ok(())
    }
}
