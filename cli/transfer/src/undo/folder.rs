//! Reverts the deletion of a folder, for `cairn undo --recursive`.
//!
//! S3 deletes a folder object by object, so only their times show which delete markers belong together. A first scan finds
//! the beginning of the last run of deletions, and a second scan restores what was deleted since. Deletions that were
//! already undone still count as a run, so a repeated command continues its work and never reaches further back.

use std::collections::BTreeMap;

use cairn_api::route::Route;
use cairn_api::routes;
use cairn_objects::Timestamp;

use super::{NEEDS_CAIRN, NO_VERSION_LEFT, Undone, UndoneChange};
use crate::catalog::with_fraction;
use crate::{ObjectName, Result, TransferError, TransferRun, workers};

/// Deletions are counted in slots of this length.
const SLOT_MS: u64 = 100;
/// The number of the newest slots that are kept. They cover at least a day.
const SLOTS_MAX: usize = 864_000;
/// A longer pause ends a run of deletions.
const PAUSE_MS: u64 = 1_000;
/// Clients list and delete large folders in batches, so each deleted object allows for a slightly longer pause.
const PAUSE_PER_OBJECT_MS: u64 = 10;
const PAUSE_MAX_MS: u64 = 60_000;

/// The last deletion of a key.
struct KeyDeletion {
    key: String,
    /// The time of the first delete marker. A repeated deletion adds another marker, but deletes nothing.
    time: Timestamp,
    /// The current delete marker, or `None` if the key has an object again.
    marker_id: Option<String>,
    /// The deleted version, if it still exists.
    version_id: Option<String>,
}

/// Returns the beginning of the last run, given the number of deletions in each slot.
fn start_of_last_run(slots: &BTreeMap<u64, u64>) -> Timestamp {
    let (mut start_ms, mut previous_ms, mut deleted) = (0, 0, 0);
    for (&time_ms, count) in slots {
        if time_ms - previous_ms > PAUSE_MAX_MS.min(PAUSE_MS + deleted * PAUSE_PER_OBJECT_MS) {
            (start_ms, deleted) = (time_ms, 0);
        }
        previous_ms = time_ms;
        deleted += count;
    }
    Timestamp::from_millis(start_ms)
}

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
                match (deletion.time >= since, deletion.marker_id.is_some()) {
                    (true, true) => wanted.push(deletion),
                    (true, false) => existing += 1,
                    (false, true) if deletion.version_id.is_some() => {
                        earlier += 1;
                        oldest = oldest.min(deletion.time);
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
            deleted: Some(deletion.time),
        })
    }

    /// Returns when the last run of deletions in a folder began.
    fn last_run(&self, folder: &ObjectName) -> Result<Timestamp> {
        let mut slots = BTreeMap::new();
        self.each_deletion(folder, |deletions| {
            // The deletion of a mistyped name leaves a marker too, which must not hide the real deletion before it.
            for deletion in deletions.iter().filter(|one| one.version_id.is_some()) {
                let slot_ms = deletion.time.millis() / SLOT_MS * SLOT_MS;
                *slots.entry(slot_ms).or_default() += 1;
                if slots.len() > SLOTS_MAX {
                    slots.pop_first();
                }
            }
            Ok(())
        })?;
        Ok(start_of_last_run(&slots))
    }

    /// Passes the last deletion of each key to `step`, a page at a time.
    fn each_deletion(
        &self,
        folder: &ObjectName,
        mut step: impl FnMut(Vec<KeyDeletion>) -> Result<()>,
    ) -> Result<()> {
        let query = routes::Search::new()
            .bucket(&folder.bucket)
            .prefix(&folder.key)
            .versions(true);
        // The versions of a key come newest first, and can continue on the next page.
        let mut open: Option<KeyDeletion> = None;
        let mut token: Option<String> = None;
        loop {
            let page = match self
                .store
                .search(query.clone().with(token.as_deref(), routes::Search::token))
            {
                Err(error) if token.is_none() && !error.is_denied() => {
                    return Err(TransferError::new(NEEDS_CAIRN, error));
                }
                page => page?,
            };
            if !page.importing.is_empty() {
                let why = "the bucket is being imported, so its versions are incomplete";
                return Err(TransferError::new(folder, why));
            }
            let mut deletions = Vec::new();
            for entry in page.entries {
                deletions.extend(open.take_if(|deletion| deletion.key != entry.key));
                let written = entry.last_modified.as_ref().unwrap_or(&entry.modified);
                let written = Timestamp::from_rfc3339(written)
                    .ok_or_else(|| TransferError::new("the answer", "a time is invalid"))?;
                let time = with_fraction(written, entry.version_id.as_deref());
                match (&mut open, entry.delete_marker == Some(true)) {
                    (None, true) => {
                        open = Some(KeyDeletion {
                            key: entry.key,
                            time,
                            marker_id: entry.version_id.filter(|_| entry.latest == Some(true)),
                            version_id: None,
                        });
                    }
                    (Some(deletion), true) if deletion.version_id.is_none() => deletion.time = time,
                    (Some(deletion), false) if deletion.version_id.is_none() => {
                        deletion.version_id = entry.version_id;
                    }
                    (None, false) | (Some(_), _) => {}
                }
            }
            token = page.token;
            if token.is_none() {
                deletions.extend(open);
                return step(deletions);
            }
            step(deletions)?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_ends_a_run_unless_it_follows_a_large_batch() {
        for (slots, start_ms) in [
            (vec![], 0),
            (vec![(5_000, 1), (6_000, 1), (7_000, 1)], 5_000),
            (vec![(5_000, 3), (6_100, 1_000), (16_000, 1_000)], 6_100),
            (vec![(5_000, 1_000_000), (66_000, 1)], 66_000),
        ] {
            let start = start_of_last_run(&slots.into_iter().collect());
            assert_eq!(start.millis(), start_ms);
        }
    }
}
