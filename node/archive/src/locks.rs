//! What the locks of a bucket with Object Lock protect, and what follows from that for other commands.

use std::collections::BTreeSet;

use crate::context::Context;
use crate::files::{Listed, ObjectLock};
use crate::manifest::backup_ids;
use crate::names::{self, BACKUPS, FileKind};
use crate::{ArchiveError, BackupId, ErrorKind};

/// How often a lock advances within its period.
pub(crate) const STEPS: u64 = 4;
/// An index with at most the bytes of so many full files may be rewritten at any time.
const SMALL_INDEX_FILES: u64 = 8;

pub(crate) fn require(context: &Context) -> Result<&dyn ObjectLock, ArchiveError> {
    let why = "it cannot lock backups. --lock needs a bucket with Object Lock, and a key with the permissions s3:GetBucketObjectLockConfiguration, s3:ListBucketVersions and s3:GetObjectVersion. See docs/deployment/backup.md";
    let bucket = context.files.object_lock();
    bucket.ok_or_else(|| context.error(ErrorKind::Invalid, why))
}

/// When the lock of a backup ends, or 0.
pub(crate) async fn locked_until_ms(context: &Context, id: BackupId) -> Result<u64, ArchiveError> {
    let [first, _] = names::copies(&id.manifest());
    match context.files.object_lock() {
        Some(bucket) => bucket.locked_until_ms(&first).await,
        None => Ok(0),
    }
}

/// Returns the names of the files that a lock protects now.
pub(crate) async fn locked_files(
    context: &Context,
    files: &[Listed],
) -> Result<BTreeSet<String>, ArchiveError> {
    let mut locked = BTreeSet::new();
    if let Some(bucket) = context.files.object_lock() {
        for file in files {
            if bucket.locked_until_ms(&file.name).await? > context.clock.wall() {
                locked.insert(file.name.clone());
            }
        }
    }
    Ok(locked)
}

/// The backups whose manifests are covered. An intruder may have done that, or a prune that has also deleted their data.
pub(crate) async fn covered_backups(context: &Context) -> Result<BTreeSet<BackupId>, ArchiveError> {
    let (mut covered, mut current) = (BTreeSet::new(), BTreeSet::new());
    if context.files.object_lock().is_some() {
        for file in context.list(BACKUPS).all().await? {
            let ids = if file.is_covered {
                &mut covered
            } else {
                &mut current
            };
            ids.extend(BackupId::of_manifest(&file.name));
        }
    }
    Ok(&covered - &current)
}

/// A replaced index stays until its lock ends, and slows every lookup. So a large one is rewritten only about once per step.
/// `running` is a backup that is not locked yet.
pub(crate) async fn may_rewrite_index(
    context: &Context,
    running: Option<BackupId>,
) -> Result<bool, ArchiveError> {
    if context.files.object_lock().is_none() {
        return Ok(true);
    }
    let mut ids = backup_ids(context).await?;
    ids.retain(|id| Some(*id) != running);
    let Some(&[previous, newest]) = ids.last_chunk::<2>() else {
        return Ok(true);
    };
    let index = context.list(FileKind::Index.folder()).all().await?;
    let index_len: u64 = index.iter().map(|file| file.len).sum();
    let until_ms = locked_until_ms(context, newest).await?;
    let remaining_ms = until_ms.saturating_sub(context.clock.wall());
    // A default retention has no steps. Rounding to a power of two gives every run the same ones.
    let Some(step_bits) = (remaining_ms / (STEPS + 1)).checked_ilog2() else {
        return Ok(true);
    };
    Ok(
        index_len <= SMALL_INDEX_FILES * context.tuning.index_file_len as u64
            || locked_until_ms(context, previous).await? >> step_bits != until_ms >> step_bits,
    )
}
