//! The metadata audit: once a day each voter reads all its rows, counts the references between them
//! ([`cairn_state::audit`]) and reports every discrepancy in its log and its status. The audit changes
//! nothing, because an operator has to judge what went wrong.
//!
//! The counts are those of one view of the store, which no other voter has. So an audit cannot be handed over, and goes on
//! whoever leads.
//!
//! ```text
//!  start ──1 h──> one view ──step── 20 ms ──step── ... ──> status, errors ──24 h──> one view ...
//! ```

use std::io;
use std::sync::Arc;
use std::time::Duration;

use cairn_state::audit::Audit;
use cairn_store::View;
use cairn_wire::metadata::MarkStatus;

use super::leader_task::{LeaderTask, StepError};
use crate::replica::{Replica, blocking};

/// Time from the start to the first audit. Silent sessions and missing shards come first, and a cluster
/// that is restarted node by node should not read all rows meanwhile.
pub const FIRST: Duration = Duration::from_secs(3_600);
/// Time between two audits. Reading all rows costs cache and disk, and a wrong count does no harm before
/// sessions end and garbage is deleted.
pub const EVERY: Duration = Duration::from_secs(24 * 3_600);
/// Rows in one step. They keep a blocking thread busy for some milliseconds, and a stop waits for them.
pub const STEP_ROWS: usize = 4_096;
/// Pause between two steps, for foreground work. It limits an audit to some 200,000 rows a second, and a
/// hundred million rows take eight minutes of pauses.
pub const PAUSE: Duration = Duration::from_millis(20);
/// Discrepancies that are logged one by one: enough to see of what kind they are.
const LOGGED: usize = 64;

/// An audit in progress.
pub(super) struct RunningAudit {
    /// The rows at one point in time. The store keeps rows that are deleted later until the view is dropped.
    view: Box<dyn View>,
    audit: Audit,
    began: Duration,
    shown: ShownProgress,
}

/// Takes the progress of an audit out of the status, however it ends.
struct ShownProgress(Arc<dyn Replica>);

impl Drop for ShownProgress {
    fn drop(&mut self) {
        self.0.note_audited_rows(None);
    }
}

/// The task that audits the metadata once a day.
pub struct MetadataAudit {
    metadata: Arc<dyn Replica>,
    running: Option<RunningAudit>,
    has_waited: bool,
}

impl LeaderTask for MetadataAudit {
    const ID: &'static str = "audit-loop";
    const NAME: &'static str = "the metadata audit";
    const POLL: Duration = Duration::from_secs(1);
    const RETRY: Duration = FIRST;
    const ON_EVERY_REPLICA: bool = true;

    fn start_over(&mut self) {}

    async fn step(&mut self) -> Result<Duration, StepError> {
        if !std::mem::replace(&mut self.has_waited, true) {
            return Ok(FIRST);
        }
        let running = match self.running.take() {
            Some(running) => running,
            None => RunningAudit::begin(&self.metadata).await?,
        };
        let (running, done) = running.advance().await?;
        if done {
            running.report();
            return Ok(EVERY);
        }
        self.running = Some(running);
        Ok(PAUSE)
    }
}

impl MetadataAudit {
    /// Creates the task.
    pub fn new(metadata: Arc<dyn Replica>) -> Self {
        Self {
            metadata,
            running: None,
            has_waited: false,
        }
    }
}

impl RunningAudit {
    /// Begins an audit of the rows that this replica has applied.
    pub(super) async fn begin(metadata: &Arc<dyn Replica>) -> io::Result<Self> {
        let began = metadata.clock().monotonic();
        let shown = ShownProgress(Arc::clone(metadata));
        let own = Arc::clone(metadata);
        let work = move || {
            let view = own.saved_view().map_err(io::Error::other)?;
            let audit = Audit::begin(view.as_ref()).map_err(io::Error::other)?;
            Ok(Self {
                view,
                audit,
                began,
                shown,
            })
        };
        blocking(metadata.as_ref(), work).await
    }

    /// Reads the next rows. Returns whether these were the last ones.
    pub(super) async fn advance(mut self) -> io::Result<(Self, bool)> {
        let metadata = Arc::clone(&self.shown.0);
        let work = move || {
            let step = self.audit.step(self.view.as_ref(), STEP_ROWS);
            self.shown.0.note_audited_rows(Some(self.audit.rows_seen()));
            step.map(|done| (self, done)).map_err(io::Error::other)
        };
        blocking(metadata.as_ref(), work).await
    }

    /// Reports the result of a finished audit in the log and the status. Returns the number of
    /// discrepancies.
    pub(super) fn report(self) -> u64 {
        let metadata = &self.shown.0;
        let took = metadata.clock().monotonic().saturating_sub(self.began);
        let report = self.audit.into_report();
        let (rows, discrepancies) = (report.rows_seen(), report.total + report.unnamed);
        for discrepancy in report.discrepancies.iter().take(LOGGED) {
            tracing::error!(%discrepancy, "the metadata audit found a discrepancy");
        }
        if discrepancies == 0 {
            tracing::info!(rows, ?took, "the metadata audit found no discrepancy");
        } else {
            let unnamed = report.unnamed;
            tracing::error!(
                rows,
                ?took,
                discrepancies,
                unnamed,
                "the metadata audit found discrepancies and changed nothing"
            );
        }
        metadata.note_audit(MarkStatus {
            finished_ms: metadata.clock().wall(),
            took_ms: u64::try_from(took.as_millis()).unwrap_or(u64::MAX),
            rows,
            discrepancies,
        });
        discrepancies
    }
}
