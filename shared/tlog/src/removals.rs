//! Compares the entries that copies lack with what their logs have signed about erasure and expiry.

use std::ops::Range;

use crate::audit::RemovalStep;
use crate::chain::AuditedLog;

/// Entries of a log that nothing accounts for.
pub(crate) struct MissingEntries<'l> {
    pub(crate) log: &'l AuditedLog,
    pub(crate) indexes: Range<u64>,
}

/// Returns the index before which the changes of a log have expired.
fn expired_before(log: &AuditedLog, chain: &[&AuditedLog], now: &str) -> u64 {
    if log.summary.expires.as_deref().is_some_and(|end| end <= now) {
        return log.head.size;
    }
    let signed = chain
        .iter()
        .filter_map(|one| one.summary.expired.get(log.id()));
    signed.copied().max().unwrap_or(0)
}

/// Returns what is unaccounted for in logs that follow each other, the newest first. An erasure accounts for as many entries
/// before it as it names.
pub(crate) fn unaccounted<'l>(chain: &[&'l AuditedLog], now: &str) -> Vec<MissingEntries<'l>> {
    let mut missing = Vec::new();
    let mut erased: u64 = 0;
    for log in chain {
        let expired = expired_before(log, chain, now);
        for step in log.summary.removals.iter().rev() {
            match step {
                RemovalStep::Erased { entries } => erased = erased.saturating_add(*entries),
                RemovalStep::Missing(range) => {
                    let start = range.start.max(expired);
                    // No erasure removes the first entry, which names the log before.
                    let covered = erased.min(range.end.saturating_sub(start.max(1)));
                    erased -= covered;
                    let indexes = start..range.end - covered;
                    if !indexes.is_empty() {
                        missing.push(MissingEntries { log, indexes });
                    }
                }
            }
        }
    }
    missing
}
