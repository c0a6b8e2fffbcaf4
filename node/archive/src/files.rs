//! The operations that a directory and a bucket have in common. Names are relative, with `/` between their parts.

mod bucket;
mod directory;
#[cfg(test)]
pub(crate) mod memory;
#[cfg(test)]
pub(crate) mod provider;

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use cairn_boxed::boxed;

use crate::ArchiveError;
use crate::error::Read;
use crate::names::{FileId, FileKind};

pub(crate) use self::bucket::Bucket;
pub(crate) use self::directory::Directory;

/// A file in a listing.
#[derive(Clone, Debug)]
pub(crate) struct Listed {
    pub(crate) name: String,
    pub(crate) len: u64,
    /// By the target's clock, so it is only compared with the times of other files.
    pub(crate) modified_ms: u64,
    /// Whether the file lies behind a delete marker or a newer version, where a lifecycle rule may expire it.
    pub(crate) is_covered: bool,
}

/// The packs or index files in a listing.
pub(crate) fn ids_among(files: &[Listed], kind: FileKind) -> Vec<FileId> {
    let ids = files.iter().map(|file| FileId::of_name(&file.name, kind));
    ids.flatten().collect()
}

/// A part of a listing.
#[derive(Debug, Default)]
pub(crate) struct Page {
    pub(crate) files: Vec<Listed>,
    /// Where the next page begins, if there is one.
    pub(crate) next: Option<String>,
}

#[boxed]
pub(crate) trait Files: std::fmt::Debug + Send + Sync {
    /// Up to 1,000 names of files and folders at the top.
    async fn top(&self) -> Result<Vec<String>, ArchiveError>;

    /// Lists the files in a folder and in its numbered folders, in any order. A missing folder is empty.
    async fn list(&self, folder: &str, from: Option<String>) -> Result<Page, ArchiveError>;

    /// The length of a file, if it exists.
    async fn length(&self, name: &str) -> Result<Option<u64>, ArchiveError>;

    /// Reads a range that is not empty. Returns fewer bytes only at the end of the file.
    async fn read(&self, name: &str, offset: u64, len: usize) -> Read<BytesMut>;

    /// Creates or replaces a file, atomically and durably.
    async fn write(&self, name: &str, bytes: Bytes) -> Result<(), ArchiveError>;

    /// Removes a file durably, if it exists. Fails at once with `Refused` if the target protects the file.
    async fn remove(&self, name: &str) -> Result<(), ArchiveError>;

    /// Whether removed files are known to keep their space, as in a bucket with versioning.
    async fn keeps_removed_files(&self) -> Result<bool, ArchiveError> {
        Ok(false)
    }

    /// Creates the place of a new target.
    async fn prepare(&self) -> Result<(), ArchiveError> {
        Ok(())
    }

    /// Sets for how long a request is repeated during an outage. A mounted file system has its own setting.
    fn set_patience(&self, _: Duration) {}

    /// The versions and locks, if [`Files::top`] has found a bucket with Object Lock.
    fn object_lock(&self) -> Option<&dyn ObjectLock> {
        None
    }

    /// Whether a listing has shown a file in a storage class that cannot be read directly.
    fn has_archived_files(&self) -> bool {
        false
    }
}

/// A bucket with Object Lock. A file is listed while any of its versions exists, and its removal deletes all versions.
/// [`Files::read`] and [`Files::length`] see only the current version.
#[boxed]
pub(crate) trait ObjectLock: Send + Sync {
    /// The IDs of a file's versions, the oldest first.
    async fn versions(&self, name: &str) -> Result<Vec<String>, ArchiveError>;

    /// As [`Files::read`].
    async fn read_version(
        &self,
        name: &str,
        version: &str,
        offset: u64,
        len: usize,
    ) -> Read<BytesMut>;

    /// When the lock of a file's oldest version ends, or 0.
    async fn locked_until_ms(&self, name: &str) -> Result<u64, ArchiveError>;

    /// Locks a file at least until this time.
    async fn extend(&self, file: &Listed, until_ms: u64) -> Result<(), ArchiveError>;
}

/// The pages of a folder.
pub(crate) struct Listing {
    files: Arc<dyn Files>,
    folder: &'static str,
    from: Option<String>,
    has_ended: bool,
}

impl Listing {
    pub(crate) fn new(files: &Arc<dyn Files>, folder: &'static str) -> Self {
        Self {
            files: Arc::clone(files),
            folder,
            from: None,
            has_ended: false,
        }
    }

    pub(crate) async fn next(&mut self) -> Result<Option<Vec<Listed>>, ArchiveError> {
        if self.has_ended {
            return Ok(None);
        }
        let page = self.files.list(self.folder, self.from.take()).await?;
        (self.has_ended, self.from) = (page.next.is_none(), page.next);
        Ok(Some(page.files))
    }

    pub(crate) async fn all(mut self) -> Result<Vec<Listed>, ArchiveError> {
        let mut all = Vec::new();
        while let Some(page) = self.next().await? {
            all.extend(page);
        }
        Ok(all)
    }
}
