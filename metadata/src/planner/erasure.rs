//! Removes deleted data from the files of this replica, some days after the first deletion or when an operator asks.
//!
//! ```text
//!   a deletion ──> the host's row has its time ── five days, or more in a large store ──> renew all files, slowly
//!   `cairn admin purge` ──> a new revision of a shared document ────────────────────────> renew all files at once
//! ```
//!
//! Both causes are rows, so a replica that was stopped or offline catches up.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_maintenance::replica::Replica as _;
use cairn_model::RowVersion;
use cairn_model::limits::{GIB, MIB, PURGE_DOCUMENT};
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::change::ReaderKey;
use cairn_state::query;
use cairn_store::RewritePace;
use cairn_world::{CheckedFaults, Fault, FaultKind, PurgeReport, PurgeState, lock};

use super::clear_text::spare;
use crate::raft::{Renewal, Residue};
use crate::service::Metadata;

/// How often an active replica looks whether an erasure is due.
const EVERY: Duration = Duration::from_secs(1);
/// Time from a failed attempt to the next one.
const RETRY: Duration = Duration::from_secs(600);
const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
/// The time from the first deletion to the erasure. The rest of the seven or 30 days is for the erasure itself.
const WAIT_MIN_MS: u64 = 5 * DAY_MS;
const WAIT_MAX_MS: u64 = 25 * DAY_MS;
/// Between these limits, the wait is one day for this much metadata, which keeps the average rate constant.
const WAITED_PER_DAY: u64 = 50 * GIB;
/// The bytes per second of an erasure that nobody waits for. A store that would need more than a day gets a higher rate.
const RATE: u64 = 16 * MIB;

/// The time from the first deletion to the erasure. The replicas differ by some hours, so that they do not all work at once.
fn wait_ms(store_len: u64, node: u64) -> u64 {
    let wait = (store_len / WAITED_PER_DAY).saturating_mul(DAY_MS);
    wait.clamp(WAIT_MIN_MS, WAIT_MAX_MS) - node % 12 * HOUR_MS
}

/// The revision of the last request for a purge. It is empty if there was none.
fn last_request(metadata: &Metadata) -> Result<Bytes, Box<dyn Error + Send + Sync>> {
    let key = ReaderKey(PURGE_DOCUMENT.to_owned()).encode();
    let row = metadata.host().stale_view().get(&key)?;
    let row = row.map(|row| ReaderKey::decode_row(&row)).transpose()?;
    Ok(row.unwrap_or_default().revision)
}

/// Ends a rewrite on another thread when its task is dropped.
struct CancelOnDrop(Arc<RewritePace>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

struct Eraser<'a> {
    metadata: &'a Metadata,
    /// The request during the last failed attempt, and the time of the next attempt.
    failed: Option<(Bytes, Duration)>,
    /// The request of the last report.
    reported: Bytes,
    /// Shows a failure in the status until nothing is due any more.
    faults: Arc<CheckedFaults>,
}

/// Runs for as long as the future is polled.
pub(super) async fn run(metadata: &Metadata) {
    let mut eraser = Eraser {
        metadata,
        failed: None,
        reported: Bytes::new(),
        faults: Arc::default(),
    };
    if let Some(board) = metadata.health_board() {
        board.watch(&eraser.faults);
    }
    loop {
        metadata.clock().next_round(EVERY).await;
        let host = metadata.host();
        if host.is_stopped() || host.is_rejoining() || host.is_out_of_service() {
            continue;
        }
        if let Err(error) = eraser.round().await {
            // The store reports its own damage.
            tracing::debug!(%error, "the deadline for deleted data could not be read");
        }
    }
}

impl Eraser<'_> {
    async fn round(&mut self) -> Result<(), Box<dyn Error + Send + Sync>> {
        let (host, now) = (self.metadata.host(), self.metadata.clock().monotonic());
        let request = last_request(self.metadata)?;
        if (self.failed.as_ref()).is_some_and(|(failed, retry)| *failed == request && now < *retry)
        {
            return Ok(());
        }
        let now_ms = query::time_ms(host.stale_view().as_ref())?;
        let is_requested = !request.is_empty() && host.purged()? != request;
        if !is_requested && self.reported != request {
            self.report(&request, PurgeState::Done).await;
        }
        if !is_requested && !self.is_due(now_ms).await? {
            self.faults.set(Vec::new());
            return Ok(());
        }
        // Nobody waits for a replica that catches up with an old request.
        let requested = RowVersion::from_bytes(&request).and_then(RowVersion::timed);
        let is_recent = requested.is_some_and(|at| now_ms < at.time_ms + DAY_MS);
        let pace = if is_requested && is_recent {
            RewritePace::default()
        } else {
            RewritePace::limited(RATE.max(host.store_len().await? / (DAY_MS / 1_000)))
        };
        if is_requested {
            self.report(&request, PurgeState::Running).await;
        }
        if let Some(problem) = self.erase(&request, pace).await {
            self.faults.set(vec![Fault {
                kind: FaultKind::MetadataErasure,
                part: "deleted metadata".to_owned(),
                problem: format!("deleted names and small objects could not be erased from the files of this node: {problem}"),
                remedy: "Correct the cause. The erasure needs free space of twice the size of the metadata, and is tried again every ten minutes".to_owned(),
            }]);
            self.report(&request, PurgeState::Failed(problem)).await;
            self.failed = Some((request, self.metadata.clock().monotonic() + RETRY));
        } else {
            // The next round reads the result from the rows.
            self.reported = Bytes::new();
        }
        Ok(())
    }

    async fn is_due(&self, now_ms: u64) -> Result<bool, Box<dyn Error + Send + Sync>> {
        let host = self.metadata.host();
        match host.residue()? {
            Residue::None => Ok(false),
            // The deletions may be days old, but a replica that has just been rebuilt or upgraded has more urgent work.
            Residue::Unknown => {
                let since_ms = now_ms.saturating_sub(WAIT_MIN_MS - DAY_MS);
                host.assume_residue(since_ms).await?;
                Ok(false)
            }
            Residue::Since(since_ms) => {
                let (age, node) = (now_ms.saturating_sub(since_ms), host.metrics().node_id);
                Ok(age >= wait_ms(0, node) && age >= wait_ms(host.store_len().await?, node))
            }
        }
    }

    /// Renews the files, unless a new request needs a new start. Returns the problem after a failure.
    async fn erase(&self, request: &Bytes, pace: RewritePace) -> Option<String> {
        let metadata = self.metadata;
        let status = metadata.tasks().task("metadata-erasure");
        status.begin();
        let pace = CancelOnDrop(Arc::new(pace));
        let renewal = Renewal::Deletions(request.clone());
        let until_next_request = async {
            while !last_request(metadata).is_ok_and(|last| last != *request) {
                metadata.clock().next_round(EVERY).await;
            }
        };
        let renewed = tokio::select! {
            biased;
            renewed = metadata.host().renew_files(renewal, &pace.0, spare()) => renewed,
            () = until_next_request => return None,
        };
        status.end_with(&renewed);
        let error = renewed.err()?;
        tracing::warn!(%error, "deleted data could not be erased from the metadata, which will be tried again");
        Some(error.to_string())
    }

    async fn report(&mut self, request: &Bytes, state: PurgeState) {
        self.reported = request.clone();
        if let Some(board) = self.metadata.health_board() {
            let report = PurgeReport {
                request: request.to_vec(),
                state,
                has_set_aside: self.metadata.host().has_set_aside().await,
            };
            *lock(&board.purge) = Some(report);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_and_the_rewrite_end_before_the_deadline() {
        for (gib, days) in [(0, 7), (250, 7), (1_000, 30), (1 << 20, 30)] {
            let len = gib * GIB;
            // The tables of inline objects are written twice, and an idle store notices the time some hours late.
            let rewrite_ms = 3 * DAY_MS.min(len / RATE * 1_000) + 7 * HOUR_MS;
            assert!(wait_ms(len, 0) + rewrite_ms < days * DAY_MS, "{gib} GiB");
        }
    }
}
