//! Restores the unreadable chunks of an object from its original.
//!
//! The store lists such chunks without their hashes. If the file is the original, its bytes at their places are those very
//! chunks. Sending them heals every version and object that shares them, wherever another client has cut them, and needs
//! no new version. If that does not help, as for an encrypted object, the upload goes on and replaces the object.

use std::sync::atomic::Ordering;

use super::ObjectUpload;
use super::sending::piece_of;
use crate::files::{self, OpenFile, about};
use crate::head::ObjectHead;
use crate::{Result, workers};

impl ObjectUpload<'_> {
    pub(super) fn is_old_unreadable(&self) -> bool {
        self.old.as_ref().is_some_and(ObjectHead::is_unreadable)
    }

    /// Sends the unreadable chunks of the old object, and looks at the object again.
    pub(super) fn heal(&mut self, file: &OpenFile<'_>) -> Result<()> {
        let pieces = self.chunks.pieces.iter();
        let unreadable = pieces.filter(|piece| piece.is_hidden() && piece.chunk_offset.is_none());
        let has_size = self.old.as_ref().is_some_and(|old| old.size == self.size);
        if self.run.is_dry || !has_size || unreadable.clone().next().is_none() {
            return Ok(());
        }
        self.has_leases.store(true, Ordering::Relaxed);
        let sent = workers::map(unreadable, |piece| {
            let bytes = files::read(&file.file, piece.offset, piece.length);
            let bytes = bytes.map_err(about(file.path))?;
            self.put_chunk(&piece_of(&bytes), &bytes)
        });
        self.end_leases();
        match sent {
            // The store may refuse chunks and still accept the object.
            Err(error) if error.is_final => return Ok(()),
            sent => drop(sent?),
        }
        *self = Self::new(self.run, self.object, self.file, self.size);
        self.look_at_old()?;
        if !self.is_old_unreadable() {
            self.run.report("heal", self.object);
        }
        Ok(())
    }
}
