//! Replaces the segment files. A segment that is used again keeps old entries until they are overwritten, so purging the
//! log does not remove its contents from the disk.

use cairn_world::lock;

use super::driver::files;
use super::{Journal, JournalError};

impl Journal {
    /// Continues in a new file, and removes the files that exist now once their entries are purged. Returns the index
    /// of the last entry that may be in them. May block.
    ///
    /// # Errors
    /// The error that has stopped the journal, or there is no space for a new file.
    pub fn renew(&self) -> Result<Option<u64>, JournalError> {
        let mut back = lock(&self.shared.back);
        drop(self.usable()?);
        back.writer.renew()?;
        let mut front = lock(&self.shared.front);
        front.files = files(&back.writer);
        Ok(front.index.last().map(|last| last.index))
    }

    /// Whether all files from before the last call of [`Journal::renew`] are removed.
    #[must_use]
    pub fn is_renewed(&self) -> bool {
        !lock(&self.shared.back).writer.segments.has_retired()
    }
}

#[cfg(test)]
mod tests;
