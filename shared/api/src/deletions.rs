//! Finds the deleted objects of a folder in a search of its versions, for `cairn undo --recursive` and the console.
//!
//! S3 deletes a folder object by object, so only their times show which delete markers belong together. Deletions that were
//! already undone still count as a run, so a repeated undo continues its work and never reaches further back.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::catalog::CatalogPage;
use crate::route::Route as _;
use crate::routes;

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
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KeyDeletion {
    /// The key.
    pub key: String,
    /// The time of the first delete marker. A repeated deletion adds another marker, but deletes nothing.
    pub time_ms: u64,
    /// The current delete marker, or `None` if the key has an object again.
    pub marker_id: Option<String>,
    /// The deleted version, if it still exists.
    pub version_id: Option<String>,
}

/// Why a page of versions cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeletionScanError {
    /// An import has not finished.
    #[error("the bucket is being imported, so its versions are incomplete")]
    Importing,
    /// An entry has no valid time.
    #[error("the search has returned an invalid time")]
    InvalidTime,
}

/// The position of a scan between two pages.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DeletionScan {
    /// The token of the next page. There is none before the first page and after the last page.
    pub token: Option<String>,
    /// The versions of a key come newest first, and can continue on the next page.
    open: Option<KeyDeletion>,
}

impl DeletionScan {
    /// Returns the request for the next page.
    #[must_use]
    pub fn search(&self, bucket: &str, prefix: &str) -> routes::Search {
        let search = routes::Search::new().bucket(bucket).prefix(prefix);
        let search = search.versions(true);
        search.with(self.token.as_deref(), routes::Search::token)
    }

    /// Reads the next page, and returns the last deletion of each key that has ended. `time_ms_of` converts the
    /// `Last-Modified` and the ID of a version.
    ///
    /// # Errors
    /// See [`DeletionScanError`].
    pub fn advance(
        &mut self,
        page: CatalogPage,
        time_ms_of: fn(&str, Option<&str>) -> Option<u64>,
    ) -> Result<Vec<KeyDeletion>, DeletionScanError> {
        if !page.importing.is_empty() {
            return Err(DeletionScanError::Importing);
        }
        let mut deletions = Vec::new();
        for entry in page.entries {
            deletions.extend(self.open.take_if(|deletion| deletion.key != entry.key));
            let written = entry.last_modified.as_ref().unwrap_or(&entry.modified);
            let time_ms = time_ms_of(written, entry.version_id.as_deref())
                .ok_or(DeletionScanError::InvalidTime)?;
            match (&mut self.open, entry.delete_marker == Some(true)) {
                (None, true) => {
                    self.open = Some(KeyDeletion {
                        key: entry.key,
                        time_ms,
                        marker_id: entry.version_id.filter(|_| entry.latest == Some(true)),
                        version_id: None,
                    });
                }
                (Some(deletion), true) if deletion.version_id.is_none() => {
                    deletion.time_ms = time_ms;
                }
                (Some(deletion), false) if deletion.version_id.is_none() => {
                    deletion.version_id = entry.version_id;
                }
                (None, false) | (Some(_), _) => {}
            }
        }
        self.token = page.token;
        if self.token.is_none() {
            deletions.extend(self.open.take());
        }
        Ok(deletions)
    }
}

/// Groups the deletions of a folder by their times.
#[derive(Debug, Default)]
pub struct DeletionRuns {
    /// The number of deletions in each slot.
    slots: BTreeMap<u64, u64>,
}

impl DeletionRuns {
    /// Counts deletions.
    pub fn add(&mut self, deletions: &[KeyDeletion]) {
        // The deletion of a mistyped name leaves a marker too, which must not hide the real deletion before it.
        for deletion in deletions.iter().filter(|one| one.version_id.is_some()) {
            let slot_ms = deletion.time_ms / SLOT_MS * SLOT_MS;
            *self.slots.entry(slot_ms).or_default() += 1;
            if self.slots.len() > SLOTS_MAX {
                self.slots.pop_first();
            }
        }
    }

    /// Returns when the last run began.
    #[must_use]
    pub fn last_start_ms(&self) -> u64 {
        let (mut start_ms, mut previous_ms, mut deleted) = (0, 0, 0);
        for (&time_ms, count) in &self.slots {
            if time_ms - previous_ms > PAUSE_MAX_MS.min(PAUSE_MS + deleted * PAUSE_PER_OBJECT_MS) {
                (start_ms, deleted) = (time_ms, 0);
            }
            previous_ms = time_ms;
            deleted += count;
        }
        start_ms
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
            let slots = slots.into_iter().collect();
            assert_eq!(DeletionRuns { slots }.last_start_ms(), start_ms);
        }
    }
}
