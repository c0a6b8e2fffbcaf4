//! Uploads or downloads one file or stream.

use std::io::{Read, Write};
use std::path::Path;

use crate::files::{self, about};
use crate::{ObjectName, Result, TransferError, TransferRun, download, upload};

impl TransferRun<'_> {
    /// Uploads a file. A prefix gets the name of the file.
    ///
    /// # Errors
    /// The object does not have the content of the file.
    pub fn upload_file(&self, from: &Path, to: &ObjectName) -> Result<()> {
        self.upload_one(from, to)?;
        self.quota_forecast.check()
    }

    pub(crate) fn upload_one(&self, from: &Path, to: &ObjectName) -> Result<()> {
        let found = from.metadata().map_err(about(from))?;
        if !found.is_file() {
            let why = "it is not a file. A folder needs --recursive, and - reads standard input";
            return Err(TransferError::new(from.display(), why));
        }
        let name = if to.is_folder() {
            files::name(from)?
        } else {
            ""
        };
        let object = to.joined(name);
        self.progress.expect(found.len());
        let base = self.base_of(&object);
        self.count(&object, upload::file(self, from, &object, base, false))
    }

    /// Uploads a content of unknown length.
    ///
    /// # Errors
    /// The object does not have the content.
    pub fn upload_stream(&self, from: impl Read + Send, to: &ObjectName) -> Result<()> {
        if to.is_folder() {
            return Err(TransferError::new(to, "standard input needs a whole key"));
        }
        self.count(to, upload::stream(self, from, to))?;
        self.quota_forecast.check()
    }

    /// Downloads an object. A folder gets the name of the object.
    ///
    /// # Errors
    /// The file does not have the content of the object.
    pub fn download_file(&self, from: &ObjectName, to: &Path) -> Result<()> {
        from.check_is_object()?;
        let path = if files::is_folder(to) {
            files::inside(to, from.key.rsplit('/').next().unwrap_or_default())?
        } else {
            to.to_owned()
        };
        self.count(from, download::file(self, from, &path, None))
    }

    /// Writes the content of an object.
    ///
    /// # Errors
    /// What was written is not the whole content.
    pub fn download_stream(&self, from: &ObjectName, to: impl Write) -> Result<()> {
        from.check_is_object()?;
        self.count(from, download::stream(self, from, to))
    }
}
