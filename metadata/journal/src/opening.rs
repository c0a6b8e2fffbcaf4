//! Opens an existing journal, or creates a new one.

use cairn_world::{Disk, DiskLock, Entropy};
use std::sync::Arc;

use super::format::BLOCK;
use super::identity::{self, Identity};
use super::index::Index;
use super::segments::Segments;
use super::writer::Writer;
use super::{JournalError, JournalSettings, recovery};

/// Creates the directory of the journal if necessary, and locks it against other processes.
///
/// # Errors
/// [`JournalError::Locked`], or the disk failed.
pub fn lock(
    disk: &dyn Disk,
    settings: &JournalSettings,
) -> Result<Box<dyn DiskLock>, JournalError> {
    let failed = |error: std::io::Error| JournalError::failed("open the journal", &error);
    disk.create_dir(&settings.dir).map_err(failed)?;
    disk.sync_dir("").map_err(failed)?;
    // Segments must be overwritten in place, because a copy-on-write file system needs new space for every write.
    if let Err(error) = disk.overwrite_in_place(&settings.dir) {
        tracing::warn!(%error, "the journal's files cannot be overwritten in place, so the journal may fail on a full disk");
    }
    disk.lock(&format!("{}/lock", settings.dir))
        .map_err(|error| match error.kind() {
            std::io::ErrorKind::WouldBlock => JournalError::Locked,
            _ => failed(error),
        })
}

pub(super) fn open_or_create(
    disk: Arc<dyn Disk>,
    settings: &JournalSettings,
    entropy: &dyn Entropy,
) -> Result<(Writer, Index), JournalError> {
    let mut segments = Segments::open(disk.clone(), settings)?;
    let wipe = |error: std::io::Error| JournalError::failed("remove an unfinished journal", &error);
    match identity::load(disk.as_ref(), settings)? {
        Identity::Ready(keeper) => return recovery::recover(keeper, segments, settings),
        Identity::Unfinished(slots, seed) => {
            if recovery::was_used(&seed, &mut segments)? {
                return Err(no_identity(
                    settings,
                    "the journal was used, but its identity says that it is unfinished",
                ));
            }
            segments.clear().map_err(wipe)?;
            drop(slots);
        }
        Identity::Missing | Identity::Unreadable => {
            if !segments.is_empty() {
                return Err(no_identity(
                    settings,
                    "there are segments, but no readable identity",
                ));
            }
        }
    }
    let (slots, seed) = identity::begin(disk.as_ref(), settings, entropy)?;
    let mut writer = Writer::create(seed.clone(), segments, settings.group_len)?;
    writer.keeper = Some(identity::finish(slots, seed, writer.lap)?);
    Ok((writer, Index::new(settings.cache_len)))
}

pub(super) fn no_identity(settings: &JournalSettings, reason: &str) -> JournalError {
    JournalError::Damaged {
        file: identity::name(settings),
        from: 0,
        to: 2 * BLOCK as u64,
        reason: reason.to_owned(),
    }
}
