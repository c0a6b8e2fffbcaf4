//! Reverts the deletion of a folder, for `cairn undo --recursive`.
//!
//! A first scan finds the beginning of the last run of deletions, and a second scan restores what was deleted since.

use cairn_api::deletions::{DeletionRuns, DeletionScan, KeyDeletion};
use cairn_objects::{Timestamp, VersionId};

use super::{NEEDS_CAIRN, NO_VERSION_LEFT, Undone, UndoneChange};
use crate::{ObjectName, Result, TransferError, TransferRun, workers};

impl TransferRun<'_> {
    /// Restores the objects of a folder that were deleted at or after `since`, by default in the last run of deletions.
    /// Existing objects are never changed. Refusals are reported and [counted](Self::failures).
    ///
    /// # Errors
    /// There is nothing to undo, the search has failed, or the store is unavailable.
    pub fn undo_folder(
        &self,
        folder: &ObjectName,
        since: Option<Timestamp>,
        report: &(dyn Fn(&Undone) + Sync),
    ) -> Result<()> {
        let folder = folder.as_folder();
        self.store.check_is_versioned(&folder.bucket)?;
        let since = since.map_or_else(|| self.last_run(&folder), Ok)?;
        let (mut existing, mut earlier, mut oldest) = (0_u64, 0_u64, since);
        self.each_deletion(&folder, |deletions| {
            let mut wanted = Vec::new();
            for deletion in deletions {
                let time = Timestamp::from_millis(deletion.time_ms);
                match (time >= since, deletion.marker_id.is_some()) {
                    (true, true) => wanted.push(deletion),
                    (true, false) => existing += 1,
                    (false, true) if deletion.version_id.is_some() => {
                        earlier += 1;
                        oldest = oldest.min(time);
                    }
                    (false, _) => {}
                }
            }
            workers::map(wanted.into_iter(), |deletion| {
                self.check_store(&folder)?;
                match self.undo_deletion(&folder.bucket, deletion) {
                    Ok(undone) => report(&undone),
                    Err(error) => self.progress.fail(&error),
                }
                Ok(())
            })
            .map(drop)
        })?;
        let note = |text: String| self.store.output.note(&format!("{folder}: {text}"));
        if existing > 0 {
            note(format!(
                "left {existing} of the deleted objects unchanged, because they have been restored or written since"
            ));
        }
        if earlier > 0 {
            note(format!(
                "left {earlier} of the objects deleted, because they were deleted before {}. To restore them too, use --since {}",
                since.to_iso8601(),
                oldest.to_iso8601()
            ));
        }
        if self.totals().files + self.failures() == 0 {
            let why = format!(
                "{folder} has no deleted object to restore. A single object needs no --recursive, and \
                 `cairn admin bucket restore` reverts overwrites in a folder"
            );
            return Err(TransferError::new("nothing to undo", why));
        }
        Ok(())
    }

    fn undo_deletion(&self, bucket: &str, deletion: KeyDeletion) -> Result<Undone> {
        let object = ObjectName {
            bucket: bucket.to_owned(),
            key: deletion.key,
        };
        let version_id = deletion.version_id;
        let version_id = version_id.ok_or_else(|| TransferError::new(&object, NO_VERSION_LEFT))?;
        self.restore_version(&object, &version_id, deletion.marker_id)
            .map_err(|error| TransferError::new(&object, error))?;
        Ok(Undone {
            object,
            change: UndoneChange::Deletion,
            version_id,
            deleted: Some(Timestamp::from_millis(deletion.time_ms)),
        })
    }

    /// Returns when the last run of deletions in a folder began.
    fn last_run(&self, folder: &ObjectName) -> Result<Timestamp> {
        let mut runs = DeletionRuns::default();
        self.each_deletion(folder, |deletions| {
            runs.add(&deletions);
            Ok(())
        })?;
        Ok(Timestamp::from_millis(runs.last_start_ms()))
    }

    /// Passes the last deletion of each key to `step`, a page at a time.
    fn each_deletion(
        &self,
        folder: &ObjectName,
        mut step: impl FnMut(Vec<KeyDeletion>) -> Result<()>,
    ) -> Result<()> {
        let mut scan = DeletionScan::default();
        loop {
            let page = match self.store.search(scan.search(&folder.bucket, &folder.key)) {
                Err(error) if scan.token.is_none() && !error.is_denied() => {
                    return Err(TransferError::new(NEEDS_CAIRN, error));
                }
                page => page?,
            };
            let deletions = scan.advance(page, VersionId::written_ms);
            step(deletions.map_err(|error| TransferError::new(folder, error))?)?;
            if scan.token.is_none() {
                return Ok(());
            }
        }
    }
}
