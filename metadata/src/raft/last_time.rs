//! The state-machine time of a stopped voter, as far as its files show it without its store.

use std::sync::Arc;

use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::cluster::CountersKey;
use cairn_wire::Codec as _;
use cairn_wire::metadata::Entry;
use cairn_world::{Disk, Entropy, WallMillis};
use openraft::EntryPayload;

use super::errors::ForceError;
use super::settings::RaftSettings;
use super::types::{EntryBytes, entry_in};
use crate::journal::{Journal, JournalError};
use crate::snapshot::{Shelf, SnapshotError, SnapshotHandle};

/// Entries at the end of the log that are read. Nearly every one has a time stamp.
const ENTRIES: u64 = 100;
/// Bytes of these entries that are read at once.
const BYTES: usize = 64 << 20;

/// Returns the highest time in the newest snapshot and at the end of the log. `None` if there is none.
///
/// # Errors
/// See [`ForceError`].
pub fn last_time(
    settings: &RaftSettings,
    disk: &Arc<dyn Disk>,
    entropy: &dyn Entropy,
) -> Result<Option<WallMillis>, ForceError> {
    let journal = Journal::open(Arc::clone(disk), settings.journal.clone(), entropy)?;
    let logged = time_in_log(&journal);
    journal.close()?;
    let shelf = Shelf::open(
        Arc::clone(disk),
        &settings.snapshot_dir,
        settings.cluster_id,
    );
    let newest = shelf.ok().and_then(|shelf| shelf.newest());
    Ok(logged?.max(newest.as_ref().and_then(time_in_snapshot)))
}

fn time_in_log(journal: &Journal) -> Result<Option<WallMillis>, JournalError> {
    let Some(last) = journal.state().last else {
        return Ok(None);
    };
    let range = last.index.saturating_sub(ENTRIES)..last.index + 1;
    let entries = journal.entries(range, BYTES)?;
    let stamps = entries.iter().filter_map(|entry| {
        let EntryPayload::Normal(EntryBytes(bytes)) = entry_in(entry).ok()?.payload else {
            return None;
        };
        Entry::from_bytes(bytes).ok().map(|entry| entry.stamp_ms)
    });
    Ok(stamps.max().filter(|stamp_ms| *stamp_ms != 0))
}

/// The counters are among the first rows, so the search ends soon. The snapshot itself is verified when it is used.
pub(super) fn time_in_snapshot(newest: &SnapshotHandle) -> Option<WallMillis> {
    if let Some(manifest) = newest.manifest() {
        return Some(manifest.origin.time_ms).filter(|time_ms| *time_ms != 0);
    }
    let (counters, mut found) = (CountersKey.encode(), None);
    let searched = newest.for_each(|key, value| {
        if key.as_ref() < counters.as_slice() {
            return Ok(());
        }
        if key == counters {
            found = CountersKey::decode_row(&value).ok().map(|row| row.time_ms);
        }
        Err(SnapshotError::Damaged {
            name: String::new(),
            at: 0,
            reason: "the search has ended",
        })
    });
    drop(searched);
    found.filter(|time_ms| *time_ms != 0)
}
