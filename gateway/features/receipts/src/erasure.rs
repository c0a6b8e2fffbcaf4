//! Erases the entries about some keys from all logs of a bucket, a few bundles in each round.
//!
//! The row counts entries before they are removed. Otherwise an interruption would leave some for which the log never accounts.

use cairn_digest::Sha256;
use cairn_service::Service;
use cairn_tlog::tile::WIDTH;

use crate::folder::LogFolder;
use crate::removal::{self, LOCKED, PresentEntry};
use crate::row::{ErasureSweep, LogRecord, LogRow, StoredRow, problem_text};
use crate::{ReceiptError, tuning};

/// Returns what a row has in place of a key that is being erased.
pub(crate) fn fingerprint(key: &str) -> String {
    let hash: [u8; 32] = Sha256::of(key);
    hex::encode(hash.split_at(16).0)
}

/// Returns the number of bundles to look at. The one after the last can have files of work that was interrupted.
fn bundles_of(log: &LogRecord) -> u64 {
    log.size / WIDTH + 1
}

impl ErasureSweep {
    fn enter(&mut self, log: &LogRecord) {
        self.log.clone_from(&log.id);
        self.bundle = log.expired;
        self.counted = 0;
    }
}

/// Erases entries from the next bundles. The current log must have all changes up to the request.
pub(crate) async fn advance(service: &Service, stored: &mut StoredRow) -> Result<(), ReceiptError> {
    let row = stored.row().clone();
    let mut problem = row.removal_problem.clone();
    let mut sweep = row.sweep.clone().unwrap_or_default();
    if row.sweep.is_none() {
        sweep.keys = row.erasures.len();
        problem = None;
    }
    // A new sweep begins with the oldest log, and so does one whose log has been forgotten since.
    let done = row.logs().rev().position(|log| log.id == sweep.log);
    let left: Vec<&LogRecord> = row.logs().rev().skip(done.unwrap_or(0)).collect();
    let log = left.first().copied().unwrap_or(&row.log);
    if done.is_none() {
        sweep.enter(log);
    }
    match erase_in(service, stored, log, &mut sweep).await {
        Ok(true) => {}
        Ok(false) => problem = problem.or(Some(LOCKED.to_owned())),
        Err(error) if error.is_final() => {
            sweep.bundle = bundles_of(log);
            problem = Some(problem_text(&format!("an erasure has failed: {error}")));
        }
        Err(error) => return Err(error),
    }
    let note = |row: &mut LogRow| {
        row.removal_problem = problem;
        if sweep.bundle < bundles_of(log) {
            row.sweep = Some(sweep);
        } else if let Some(next) = left.get(1) {
            sweep.enter(next);
            row.sweep = Some(sweep);
        } else {
            row.erasures.drain(..sweep.keys);
            row.erased += sweep.erased;
            row.sweep = None;
        }
    };
    stored.change(service, note).await
}

/// Counts and removes the entries in the next bundles of a log. Returns `false` if Object Lock keeps a copy.
async fn erase_in(
    service: &Service,
    stored: &mut StoredRow,
    log: &LogRecord,
    sweep: &mut ErasureSweep,
) -> Result<bool, ReceiptError> {
    let folder = LogFolder::open(service, stored.row(), log).await?;
    let mut keys = stored.row().erasures.clone();
    keys.truncate(sweep.keys);
    let is_due = |one: &PresentEntry| {
        !one.entry.key.is_empty() && keys.contains(&fingerprint(&one.entry.key))
    };
    let end = bundles_of(log).min(sweep.bundle + tuning::REMOVAL_BUNDLES as u64);
    for bundle in sweep.counted.max(sweep.bundle)..end {
        let entries = removal::present_entries(&folder, log, bundle).await?;
        sweep.erased += entries.into_iter().filter(is_due).count() as u64;
    }
    sweep.counted = end;
    let count = |row: &mut LogRow| {
        if row.sweep.is_none() {
            row.removal_problem = None;
        }
        row.sweep = Some(sweep.clone());
    };
    stored.change(service, count).await?;
    let mut is_complete = true;
    for bundle in sweep.bundle..end {
        is_complete &= removal::remove(&folder, log, bundle, &is_due).await?;
    }
    sweep.bundle = end;
    Ok(is_complete)
}
