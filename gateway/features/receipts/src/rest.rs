//! Decides when the job may rest. A gateway writes to the metadata for as long as it holds the job, so a job that never
//! rested would keep the disks of an idle store awake.
//!
//! Each gateway remembers the state in which it last found nothing to do. A gateway that has no such state takes the job.

use std::time::Duration;

use bytes::Bytes;
use cairn_objects::lifecycle::Day;

use crate::row::{LogPhase, LogRow, StoredRow};
use crate::{ReceiptError, Receipts, read_generation, tuning};

/// Everything that can give the writer new work, apart from the passing of time.
#[derive(Clone, Debug, PartialEq)]
struct WriterInputs {
    rows: Vec<LogRow>,
    end_of_changes: Bytes,
    policy_revision: Bytes,
    generation: u16,
}

/// Inputs for which the writer has nothing to do.
#[derive(Clone, Debug)]
pub(crate) struct QuietState {
    inputs: WriterInputs,
    /// When the writer first saw them, by the monotonic clock.
    since: Duration,
    /// When the writer last worked with them, by [`Receipts::tidying_time_ms`].
    checked_ms: u64,
}

impl WriterInputs {
    /// Returns whether a row shows no work. The stored position must be the end of the change log, because the change
    /// log stops keeping changes for a row that is not renewed.
    fn is_settled(&self, row: &LogRow) -> bool {
        let is_current = match row.phase {
            LogPhase::Closed => true,
            LogPhase::Writing => {
                row.position() == self.end_of_changes
                    && row.problem.is_none()
                    && !row.has_unsigned_removal()
            }
            LogPhase::Closing | LogPhase::Sealed | LogPhase::Restored { .. } => false,
        };
        is_current && row.erasures.is_empty()
    }

    /// Returns whether entries can expire, or the row of a deleted bucket may be left.
    fn needs_tidying(&self) -> bool {
        let needs = |row: &LogRow| row.keep_days != 0 || row.phase == LogPhase::Closed;
        self.rows.iter().any(needs)
    }
}

impl Receipts {
    /// Returns `None` if no bucket has a log.
    async fn read_inputs(&self) -> Result<Option<WriterInputs>, ReceiptError> {
        let rows = StoredRow::all(&self.service).await?;
        if rows.is_empty() {
            return Ok(None);
        }
        Ok(Some(WriterInputs {
            rows: rows.iter().map(|stored| stored.row().clone()).collect(),
            end_of_changes: self.service.end_of_changes().await?,
            policy_revision: self.policy().await?.revision,
            generation: read_generation(&self.service).await?,
        }))
    }

    /// Returns whether the writer has had nothing to do for [`tuning::LINGER`]. The holder of the job asks after a round.
    pub(crate) async fn may_rest(&self) -> Result<bool, ReceiptError> {
        let Some(inputs) = self.read_inputs().await? else {
            return Ok(true);
        };
        let mut quiet = self.quiet.lock().await;
        let earlier = quiet.take().filter(|quiet| quiet.inputs == inputs);
        let revision = &inputs.policy_revision;
        if !inputs.rows.iter().all(|row| inputs.is_settled(row))
            || !self.writer.has_finished(&inputs.rows, revision).await
        {
            return Ok(false);
        }
        let now = self.service.clock.monotonic();
        let since = earlier.map_or(now, |quiet| quiet.since);
        *quiet = Some(QuietState {
            inputs,
            since,
            checked_ms: self.tidying_time_ms().await?,
        });
        Ok(now >= since + tuning::LINGER)
    }

    /// Returns whether the job has to end its rest. This only reads.
    pub(crate) async fn has_work(&self) -> Result<bool, ReceiptError> {
        let Some(inputs) = self.read_inputs().await? else {
            return Ok(false);
        };
        let quiet = self.quiet.lock().await.clone();
        let Some(quiet) = quiet.filter(|quiet| quiet.inputs == inputs) else {
            return Ok(true);
        };
        let day_ms = self.service.path.views.get().await?.day.millis();
        let due_ms = quiet.checked_ms + day_ms / u64::from(tuning::TIDY_PER_DAY);
        Ok(inputs.needs_tidying() && self.tidying_time_ms().await? >= due_ms)
    }

    /// Returns the time of the store. It moves only when something else writes, so tidying wakes no disk. Shortened days
    /// cannot wait for that, and follow the clock.
    async fn tidying_time_ms(&self) -> Result<u64, ReceiptError> {
        if self.service.path.views.get().await?.day == Day::REAL {
            Ok(self.service.cluster().read_cluster().await?.time_ms)
        } else {
            Ok(self.service.clock.wall())
        }
    }
}
