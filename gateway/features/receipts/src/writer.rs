//! One round of the job that writes all logs. The lease of the job makes it the only writer.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_objects::{BucketName, Code, S3Error, Timestamp};
use cairn_telemetry::{Counter, Gauge, Registry, catalog};
use cairn_tlog::tile::Tile;
use futures_util::{StreamExt as _, stream};
use tokio::sync::Mutex;

use crate::append::NewEntries;
use crate::batch::ChangeBatch;
use crate::folder::LogFolder;
use crate::publish::WitnessedSizes;
use crate::row::{LogPhase, LogRow, LogSubject, StoredRow, problem_text};
use crate::witnesses::{SilentWitnesses, StoredPolicy};
use crate::{ReceiptError, Receipts, erasure, expiry, tuning};

/// What the writer keeps between rounds.
#[derive(Debug)]
pub(crate) struct WriterState {
    /// The progress by the ID of the log.
    progress: Mutex<BTreeMap<String, Progress>>,
    pub(crate) silent: SilentWitnesses,
    entries: Counter,
    failing: Gauge,
}

/// What saves work in the next round. Another gateway can go on without it.
#[derive(Debug, Default)]
struct Progress {
    /// The interval of the log in which it has last been up to date, or has failed.
    interval: Option<u64>,
    quiet: Option<QuietStretch>,
    /// When the position was last stored without a change.
    position_stored_at: Duration,
    published: Option<Publication>,
    witnessed: WitnessedSizes,
    /// The tiles whose partial files are to be deleted.
    completed: Vec<Tile>,
    /// When expired entries were last looked for.
    tidied_at: Option<Duration>,
    /// Whether the files may still have expired changes.
    removes_expired: bool,
}

/// A stretch of the change log in which the bucket had no change, and which need not be read again.
#[derive(Debug)]
struct QuietStretch {
    /// The position in the row.
    from: Bytes,
    to: Bytes,
}

/// A checkpoint that is published with the signatures of all witnesses.
#[derive(Debug, PartialEq, Eq)]
struct Publication {
    size: u64,
    policy_revision: Bytes,
}

/// A log during a round.
struct LogWork {
    stored: StoredRow,
    progress: Progress,
    /// Whether its interval has passed.
    is_due: bool,
    /// Whether it has all changes that were committed when the round began.
    is_current: bool,
    /// Whether work is left that need not wait.
    has_more: bool,
    entries: u64,
    failure: Option<ReceiptError>,
}

impl WriterState {
    pub(crate) fn new(registry: &Registry) -> Self {
        Self {
            progress: Mutex::default(),
            silent: SilentWitnesses::default(),
            entries: catalog::RECEIPT_ENTRIES_TOTAL.series(registry, []),
            failing: catalog::RECEIPT_LOGS_FAILING.series(registry, []),
        }
    }

    /// Returns whether nothing is left of the work that the rows do not show: publishing, and removing expired entries.
    pub(crate) async fn has_finished(&self, rows: &[LogRow], policy_revision: &Bytes) -> bool {
        let memory = self.progress.lock().await;
        rows.iter().all(|row| {
            let wanted = Publication {
                size: row.log.size,
                policy_revision: policy_revision.clone(),
            };
            memory.get(&row.log.id).is_some_and(|progress| {
                let is_published = !row.grows() || progress.published == Some(wanted);
                is_published && !progress.removes_expired
            })
        })
    }
}

impl LogWork {
    fn new(stored: StoredRow, mut progress: Progress, now: Duration) -> Self {
        let row = stored.row();
        let interval = now.as_secs() / row.every_seconds.max(1);
        let has_request = row.phase == LogPhase::Closing
            || !row.erasures.is_empty()
            || row.has_unsigned_removal();
        let is_urgent = has_request && row.grows() && row.problem.is_none();
        let is_due = is_urgent || progress.interval != Some(interval);
        progress.interval = Some(interval);
        let is_current = !row.grows();
        Self {
            stored,
            progress,
            is_due,
            is_current,
            has_more: false,
            entries: 0,
            failure: None,
        }
    }

    /// Returns the position up to which the log has all changes.
    fn position(&self) -> Bytes {
        let stored = self.stored.row().position();
        match &self.progress.quiet {
            Some(quiet) if quiet.from == stored => quiet.to.clone(),
            _ => stored,
        }
    }

    /// Makes the log due in a next round that begins without a pause.
    fn repeat_at_once(&mut self) {
        self.has_more = true;
        self.progress.interval = None;
    }

    /// Returns whether the log cannot grow, however often that is tried.
    fn has_failed_for_good(&self) -> bool {
        self.failure.as_ref().is_some_and(ReceiptError::is_final)
    }
}

/// Does the work of several logs, a few at a time.
async fn run_together(all: Vec<impl Future<Output = ()>>) {
    let mut running = stream::iter(all).buffer_unordered(tuning::LOGS_AT_ONCE);
    while running.next().await.is_some() {}
}

impl Receipts {
    /// Works on all logs once, and then pauses unless work is left. Returns the number of new entries, or `None` if no
    /// bucket has a log. The caller must hold the lease of the job.
    ///
    /// # Errors
    /// `ServiceUnavailable`. What concerns one log is noted in its row.
    #[boxed]
    pub async fn write(&self) -> Result<Option<u64>, S3Error> {
        self.round()
            .await
            .map_err(|error| S3Error::because(Code::ServiceUnavailable, error.to_string()))
    }

    async fn round(&self) -> Result<Option<u64>, ReceiptError> {
        let service = self.service.as_ref();
        // The metadata accepts the commands of this round only while it has this generation.
        let generation = service.enter().await?.generation();
        let rows = StoredRow::all(service).await?;
        let witnesses = self.policy().await?;
        let mut memory = self.writer.progress.lock().await;
        let mut logs = Vec::new();
        for mut stored in rows {
            self.follow_restore(&mut stored, generation, &witnesses.policy)
                .await?;
            let progress = memory.remove(&stored.row().log.id).unwrap_or_default();
            logs.push(LogWork::new(stored, progress, service.clock.monotonic()));
        }
        // What was appended before an error is still published.
        let read = self.append_all(&mut logs).await;
        let mut finishing = Vec::new();
        for work in &mut logs {
            finishing.push(self.finish(work, &witnesses));
        }
        run_together(finishing).await;
        let failing = logs.iter().filter(|work| work.stored.row().is_failing());
        let failing = i64::try_from(failing.count()).unwrap_or(i64::MAX);
        self.writer.failing.set(failing);
        let entries = logs.iter().map(|work| work.entries).sum();
        self.writer.entries.add(entries);
        let has_more = logs.iter().any(|work| work.has_more);
        *memory = logs
            .into_iter()
            .map(|work| (work.stored.row().log.id.clone(), work.progress))
            .collect();
        read?;
        if !has_more {
            service.clock.sleep(tuning::ROUND_EVERY).await;
        }
        Ok((!memory.is_empty()).then_some(entries))
    }

    /// Gives each log that is due the next changes. Logs at similar positions share a batch.
    async fn append_all(&self, logs: &mut [LogWork]) -> Result<(), ReceiptError> {
        let mut waiting: Vec<&mut LogWork> = logs.iter_mut().collect();
        waiting.retain(|work| work.is_due && work.stored.row().grows());
        while let Some(from) = waiting.iter().map(|work| work.position()).min() {
            let subjects: Vec<LogSubject> = waiting
                .iter()
                .map(|work| work.stored.row().subject)
                .collect();
            let batch = ChangeBatch::read(&self.service, &from, &subjects).await?;
            let mut appending = Vec::new();
            for work in std::mem::take(&mut waiting) {
                // A log that is further on may not have missed anything, so it gets no batch with a gap.
                if work.position() == from || (!batch.is_gap && work.position() <= batch.end) {
                    appending.push(self.append(work, &batch));
                } else {
                    waiting.push(work);
                }
            }
            run_together(appending).await;
        }
        Ok(())
    }

    async fn append(&self, work: &mut LogWork, batch: &ChangeBatch) {
        match self.try_append(work, batch).await {
            Ok(()) if batch.is_complete => work.is_current = true,
            Ok(()) => work.repeat_at_once(),
            Err(error) => work.failure = Some(error),
        }
    }

    async fn try_append(
        &self,
        work: &mut LogWork,
        batch: &ChangeBatch,
    ) -> Result<(), ReceiptError> {
        let service = self.service.as_ref();
        let after = work.position();
        let now = service.clock.monotonic();
        let position_age = now.saturating_sub(work.progress.position_stored_at);
        if let Some(entries) = NewEntries::of(work.stored.row(), batch, &after) {
            let size_before = work.stored.row().log.size;
            let completed = entries.append(service, &mut work.stored).await?;
            work.progress.completed.extend(completed);
            work.entries = work.stored.row().log.size - size_before;
        } else if position_age >= tuning::STORE_POSITION_EVERY {
            let advance = |row: &mut LogRow| row.position = hex::encode(&batch.end);
            work.stored.change(service, advance).await?;
            work.progress.position_stored_at = now;
        }
        work.progress.quiet = Some(QuietStretch {
            from: work.stored.row().position(),
            to: batch.end.clone(),
        });
        Ok(())
    }

    async fn finish(&self, work: &mut LogWork, witnesses: &StoredPolicy) {
        if let Err(error) = self.try_finish(work, witnesses).await {
            let bucket = work.stored.row().name.as_str();
            tracing::debug!(bucket, %error, "the work on a log of receipts is repeated later");
        }
    }

    /// Publishes a log, and removes entries.
    async fn try_finish(
        &self,
        work: &mut LogWork,
        witnesses: &StoredPolicy,
    ) -> Result<(), ReceiptError> {
        // An erasure covers the changes up to its request, but does not wait for a log that cannot grow.
        let may_erase = work.is_current || work.has_failed_for_good();
        let row = work.stored.row();
        if work.is_due && (row.grows() || row.phase == LogPhase::Sealed) {
            self.conclude(work, witnesses).await?;
        }
        let row = work.stored.row();
        if !row.erasures.is_empty() && (may_erase || row.sweep.is_some()) {
            erasure::advance(&self.service, &mut work.stored).await?;
            work.has_more = true;
        }
        if work.progress.removes_expired {
            let has_more = expiry::remove_expired(&self.service, &mut work.stored).await?;
            work.progress.removes_expired = has_more;
            work.has_more |= has_more;
        }
        self.tidy(work).await
    }

    /// Publishes a log, and notes in its row whether it has ended or has a problem.
    async fn conclude(
        &self,
        work: &mut LogWork,
        witnesses: &StoredPolicy,
    ) -> Result<(), ReceiptError> {
        let published = self.publish_once(work, witnesses).await;
        if work.failure.is_none() {
            work.failure = published.clone().err();
        }
        if work.failure == Some(ReceiptError::contended()) {
            // A request has changed the row, which is no problem of the log.
            work.progress.interval = None;
            return Err(ReceiptError::contended());
        }
        let row = work.stored.row();
        let is_finished = row.phase == LogPhase::Sealed && published.is_ok();
        // A log whose files are lost can still be closed.
        let is_given_up = row.phase != LogPhase::Writing && work.has_failed_for_good();
        let reasons = match &work.failure {
            Some(error) => vec![error.to_string()],
            None => published.unwrap_or_default(),
        };
        let problem = (!reasons.is_empty()).then(|| problem_text(&reasons.join("; ")));
        if problem != row.problem
            && let Some(why) = &problem
        {
            tracing::warn!(bucket = row.name, why, "a log of receipts has a problem");
        }
        let note = |row: &mut LogRow| {
            row.problem = problem;
            if is_finished || is_given_up {
                row.phase = LogPhase::Closed;
            }
        };
        work.stored.change(&self.service, note).await
    }

    /// Publishes the checkpoint of a row, unless that is done. Returns why witnesses have not signed.
    async fn publish_once(
        &self,
        work: &mut LogWork,
        witnesses: &StoredPolicy,
    ) -> Result<Vec<String>, ReceiptError> {
        let row = work.stored.row();
        let progress = &mut work.progress;
        let wanted = Publication {
            size: row.log.size,
            policy_revision: witnesses.revision.clone(),
        };
        if row.log.size == 0 || progress.published.as_ref() == Some(&wanted) {
            return Ok(Vec::new());
        }
        let folder = LogFolder::open(&self.service, row, &row.log).await?;
        let problems = self
            .publish(row, &folder, &witnesses.policy, &mut progress.witnessed)
            .await?;
        progress.published = problems.is_empty().then_some(wanted);
        for tile in std::mem::take(&mut progress.completed) {
            folder.delete_partial(tile).await?;
        }
        Ok(problems)
    }

    /// From time to time, looks for expired entries and whether the bucket was deleted.
    async fn tidy(&self, work: &mut LogWork) -> Result<(), ReceiptError> {
        let service = self.service.as_ref();
        let now = service.clock.monotonic();
        let day_ms = service.path.views.get().await?.day.millis();
        let pause = Duration::from_millis(day_ms) / tuning::TIDY_PER_DAY;
        if work
            .progress
            .tidied_at
            .is_some_and(|last| now < last + pause)
        {
            return Ok(());
        }
        work.progress.tidied_at = Some(now);
        let row = work.stored.row();
        if self.is_of_deleted_bucket(row).await? {
            return self.forget(&mut work.stored).await;
        }
        if row.keep_days == 0 {
            return Ok(());
        }
        // The clock of a gateway can be wrong. That of the metadata stops at a jump until an operator accepts it.
        let cluster = service.cluster().read_cluster().await?;
        if cluster.clock_suspended {
            return Ok(());
        }
        let keep_ms = row.keep_days.saturating_mul(day_ms);
        let before = Timestamp::from_millis(cluster.time_ms.saturating_sub(keep_ms));
        let has_more = expiry::move_borders(service, &mut work.stored, before).await?;
        // The next round signs the new borders first, so that no copy lacks entries without a reason.
        work.progress.removes_expired = true;
        if has_more {
            work.has_more = true;
            work.progress.tidied_at = None;
        }
        Ok(())
    }

    async fn is_of_deleted_bucket(&self, row: &LogRow) -> Result<bool, ReceiptError> {
        let LogSubject::Bucket(id) = row.subject else {
            return Ok(false);
        };
        let found = self.service.bucket(&BucketName::parse(&row.name)?).await?;
        Ok(found.is_none_or(|found| found.id != id))
    }

    /// Closes the log of a deleted bucket, and deletes its row once nothing is left to do.
    async fn forget(&self, stored: &mut StoredRow) -> Result<(), ReceiptError> {
        let row = stored.row();
        match row.phase {
            LogPhase::Closed if row.erasures.is_empty() => stored.delete(&self.service).await,
            LogPhase::Writing => {
                let close = |row: &mut LogRow| row.phase = LogPhase::Closing;
                stored.change(&self.service, close).await
            }
            _ => Ok(()),
        }
    }
}
