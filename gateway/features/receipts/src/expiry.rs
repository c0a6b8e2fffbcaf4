//! Removes the changes that are older than their log keeps them.
//!
//! ```text
//!   move the border in the row ──> the log signs it (EntriesExpired) ──> remove the changes before it
//! ```
//!
//! Statements about the log never expire, because an audit needs them.

use cairn_objects::Timestamp;
use cairn_service::Service;
use cairn_tlog::LogCopy;
use cairn_tlog::tile::{Tile, WIDTH};

use crate::folder::LogFolder;
use crate::removal::{self, LOCKED, PresentEntry};
use crate::row::{LogRecord, LogRow, StoredRow, problem_text};
use crate::{ReceiptError, tuning};

/// Keeps a lasting failure as a problem, so that one log does not hold up the others.
fn note_failure(
    outcome: Result<bool, ReceiptError>,
    problem: &mut Option<String>,
) -> Result<bool, ReceiptError> {
    match outcome {
        Err(error) if error.is_final() => {
            *problem = Some(problem_text(&format!("the expiry has failed: {error}")));
            Ok(false)
        }
        outcome => outcome,
    }
}

/// Moves the border of each log over its next changes before a time. Returns whether there may be more of them.
pub(crate) async fn move_borders(
    service: &Service,
    stored: &mut StoredRow,
    before: Timestamp,
) -> Result<bool, ReceiptError> {
    let before = before.to_iso8601();
    let mut row = stored.row().clone();
    let mut problem = row.removal_problem.take();
    let mut has_more = false;
    for log in row.logs_mut() {
        let outcome = move_border(service, stored.row(), log, &before).await;
        has_more |= note_failure(outcome, &mut problem)?;
    }
    row.removal_problem = problem;
    row.has_expiry |= row.logs().ne(stored.row().logs());
    stored.change(service, |stored| *stored = row).await?;
    Ok(has_more)
}

async fn move_border(
    service: &Service,
    row: &LogRow,
    log: &mut LogRecord,
    before: &str,
) -> Result<bool, ReceiptError> {
    let folder = LogFolder::open(service, row, log).await?;
    let mut last = None;
    let mut bundles = 0;
    for bundle in log.expired.max(log.border / WIDTH)..log.size.div_ceil(WIDTH) {
        let mut changes = removal::present_entries(&folder, log, bundle).await?;
        changes.retain(|one| one.entry.is_change() && one.index >= log.border);
        let first_kept = changes
            .iter()
            .position(|one| one.entry.time.as_str() >= before);
        changes.truncate(first_kept.unwrap_or(changes.len()));
        if let Some(expired) = changes.pop() {
            last = Some(expired);
            bundles += 1;
        }
        if first_kept.is_some() || bundles == tuning::REMOVAL_BUNDLES {
            break;
        }
    }
    let Some(last) = last else {
        return Ok(false);
    };
    // Whoever can write to the target could otherwise have young entries signed as expired, with a forged time.
    let mut copy = LogCopy::new(&folder, log.size);
    if !copy
        .has_entry(last.index, &last.bytes, &log.root()?)
        .await?
    {
        let why = format!("entry {} has been changed", last.index);
        return Err(ReceiptError::Damaged(why));
    }
    log.border = last.index + 1;
    Ok(bundles == tuning::REMOVAL_BUNDLES)
}

/// Removes the changes before the border from the next bundles of each log. Returns whether there may be more of them.
pub(crate) async fn remove_expired(
    service: &Service,
    stored: &mut StoredRow,
) -> Result<bool, ReceiptError> {
    let mut row = stored.row().clone();
    let mut problem = row.removal_problem.take();
    let mut has_more = false;
    for log in row.logs_mut() {
        let outcome = remove_in(service, stored.row(), log).await;
        has_more |= note_failure(outcome, &mut problem)?;
    }
    row.removal_problem = problem;
    stored.change(service, |stored| *stored = row).await?;
    Ok(has_more)
}

async fn remove_in(
    service: &Service,
    row: &LogRow,
    log: &mut LogRecord,
) -> Result<bool, ReceiptError> {
    let folder = LogFolder::open(service, row, log).await?;
    let border = log.border;
    let is_due = |one: &PresentEntry| one.entry.is_change() && one.index < border;
    let bundles = log.expired..border.div_ceil(WIDTH);
    let has_more = bundles.end > bundles.start + tuning::REMOVAL_BUNDLES as u64;
    for bundle in bundles.take(tuning::REMOVAL_BUNDLES) {
        let is_before_border = bundle < border / WIDTH;
        let entries = removal::present_entries(&folder, log, bundle).await?;
        let is_complete = if is_before_border && entries.iter().all(is_due) {
            let files = folder.versions(Tile::of_entries(bundle)).await?;
            files.is_empty() || folder.delete(&files).await?
        } else {
            removal::remove(&folder, log, bundle, &is_due).await?
        };
        if !is_complete {
            return Err(ReceiptError::State(LOCKED.to_owned()));
        }
        if is_before_border {
            log.expired = bundle + 1;
        }
    }
    Ok(has_more)
}
