//! Removes expired and erased entries from the bundles. Their hashes stay, so all receipts remain valid.

use cairn_digest::Sha256;
use cairn_objects::{Timestamp, VersionId};
use cairn_service::Service;
use cairn_service::objects::Version;
use cairn_tlog::tile::{self, Tile, WIDTH};
use cairn_tlog::{Entry, Files as _};

use crate::folder::LogFolder;
use crate::row::{ErasureSweep, LogRecord, LogRow, StoredRow, problem_text};
use crate::{ReceiptError, tuning};

const LOCKED: &str = "Object Lock protects files with entries that were to be removed";

/// Returns what a row has in place of a key that is being erased.
pub(crate) fn fingerprint(key: &str) -> String {
    let hash: [u8; 32] = Sha256::of(key);
    hex::encode(hash.split_at(16).0)
}

/// A bundle after the removal of entries.
struct Blanked {
    bytes: Vec<u8>,
    removed: u64,
    left: u64,
}

/// Empties the entries that `is_due`. Returns `None` for a file that is no bundle.
fn blank(bundle: &[u8], is_due: &(impl Fn(&Entry) -> bool + Sync)) -> Option<Blanked> {
    let mut blanked = Blanked {
        bytes: Vec::new(),
        removed: 0,
        left: 0,
    };
    for entry in tile::entries(bundle)? {
        let removes = !entry.is_empty() && Entry::parse(entry).is_ok_and(|entry| is_due(&entry));
        tile::push_entry(&mut blanked.bytes, if removes { b"" } else { entry }).ok()?;
        blanked.removed += u64::from(removes);
        blanked.left += u64::from(!removes && !entry.is_empty());
    }
    Some(blanked)
}

/// Removes entries from every file and version of a bundle. Returns their number, and whether no copy is left.
async fn remove(
    folder: &LogFolder<'_>,
    log: &LogRecord,
    bundle: Tile,
    is_due: &(impl Fn(&Entry) -> bool + Sync),
) -> Result<(u64, bool), ReceiptError> {
    let (mut removed, mut outdated, current) = (0, Vec::new(), bundle.path(log.size));
    for file in folder.versions(bundle).await? {
        let bytes = folder
            .read_version(&file.path, Version::Id(file.version))
            .await?;
        let blanked = bytes.and_then(|bytes| blank(&bytes, is_due));
        let Some(blanked) = blanked.filter(|blanked| blanked.removed != 0) else {
            continue;
        };
        if file.is_latest && file.path == current {
            folder.write(&current, blanked.bytes).await?;
            removed = blanked.removed;
            // A new null version replaces the old one.
            if file.version == VersionId::Null && !folder.has_versioning() {
                continue;
            }
        }
        outdated.push(file);
    }
    Ok((
        removed,
        outdated.is_empty() || folder.delete(&outdated).await?,
    ))
}

/// Erases entries from the next bundles. The current log must have all changes up to the request.
pub(crate) async fn erase(service: &Service, stored: &mut StoredRow) -> Result<(), ReceiptError> {
    let row = stored.row();
    let mut problem = row.sweep.as_ref().and(row.removal_problem.clone());
    let first = ErasureSweep {
        keys: row.erasures.len(),
        log: String::new(),
        bundle: 0,
        erased: 0,
    };
    let mut sweep = row.sweep.clone().unwrap_or(first);
    // The log of a sweep can have been forgotten since.
    let done = row.logs().rev().position(|log| log.id == sweep.log);
    let logs: Vec<&LogRecord> = row.logs().rev().skip(done.unwrap_or(0)).collect();
    let (log, next) = (logs.first().copied().unwrap_or(&row.log), logs.get(1));
    (sweep.log, sweep.bundle) = (
        log.id.clone(),
        done.map_or(0, |_| sweep.bundle).max(log.expired),
    );
    let keys: Vec<&String> = row.erasures.iter().take(sweep.keys).collect();
    let is_due = |entry: &Entry| !entry.key.is_empty() && keys.contains(&&fingerprint(&entry.key));
    // The bundle after the last one can have files of work that was interrupted.
    let end = log.size / WIDTH + 1;
    let erasing = async {
        let folder = LogFolder::open(service, row, log).await?;
        for bundle in (sweep.bundle..end).take(tuning::REMOVAL_BUNDLES) {
            let (removed, is_complete) =
                remove(&folder, log, Tile::of_entries(bundle), &is_due).await?;
            (sweep.bundle, sweep.erased) = (bundle + 1, sweep.erased + removed);
            problem = problem.take().or((!is_complete).then(|| LOCKED.to_owned()));
        }
        Ok::<_, ReceiptError>(())
    };
    match erasing.await {
        Err(error) if error.is_final() => {
            (sweep.bundle, problem) = (
                end,
                Some(problem_text(&format!("an erasure has failed: {error}"))),
            )
        }
        outcome => outcome?,
    }
    let is_over = sweep.bundle >= end && next.is_none();
    if let Some(next) = next.filter(|_| sweep.bundle >= end) {
        (sweep.log, sweep.bundle) = (next.id.clone(), 0);
    }
    let note = |row: &mut LogRow| {
        if is_over {
            row.erasures.drain(..sweep.keys);
            row.erased += sweep.erased;
        }
        (row.sweep, row.removal_problem) = (Some(sweep).filter(|_| !is_over), problem);
    };
    stored.change(service, note).await
}

/// Removes the entries before a time from the next bundles of each log. Returns whether there are more of them.
pub(crate) async fn expire(
    service: &Service,
    stored: &mut StoredRow,
    before: Timestamp,
) -> Result<bool, ReceiptError> {
    let (mut row, mut has_more) = (stored.row().clone(), false);
    let (known, before) = (stored.row(), before.to_iso8601());
    for log in [&mut row.log].into_iter().chain(&mut row.earlier) {
        let begun = log.expired;
        let expiring =
            async { expire_in(&LogFolder::open(service, known, log).await?, log, &before).await };
        match expiring.await {
            Ok(true) => {}
            Ok(false) => row.removal_problem = Some(LOCKED.to_owned()),
            Err(error) if error.is_final() => {
                row.removal_problem = Some(problem_text(&format!("the expiry has failed: {error}")))
            }
            Err(error) => return Err(error),
        }
        has_more |= log.expired - begun == tuning::REMOVAL_BUNDLES as u64;
    }
    stored.change(service, |stored| *stored = row).await?;
    Ok(has_more)
}

/// Deletes the full bundles that have expired, and empties expired entries of the next one. Returns whether no copy is left.
async fn expire_in(
    folder: &LogFolder<'_>,
    log: &mut LogRecord,
    before: &str,
) -> Result<bool, ReceiptError> {
    let is_due = |entry: &Entry| entry.time.as_str() < before;
    for index in (log.expired..log.size.div_ceil(WIDTH)).take(tuning::REMOVAL_BUNDLES) {
        let bundle = Tile::of_entries(index);
        let bytes = folder
            .read(&bundle.path(log.size))
            .await?
            .unwrap_or_default();
        let has_expired = blank(&bytes, &is_due).is_some_and(|blanked| blanked.left == 0);
        if !has_expired || bundle.width(log.size) < WIDTH {
            return Ok(remove(folder, log, bundle, &is_due).await?.1);
        }
        if !folder.delete(&folder.versions(bundle).await?).await? {
            return Ok(false);
        }
        log.expired = index + 1;
    }
    Ok(true)
}
