//! One round of the job that writes all logs. The lease of the job makes it the only writer.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use cairn_objects::{BucketName, Code, S3Error, Timestamp};
use cairn_telemetry::{Counter, Gauge, Registry};
use cairn_tlog::Policy;
use cairn_tlog::tile::Tile;
use futures_util::{StreamExt as _, stream};
use tokio::sync::Mutex;

use crate::append::News;
use crate::documents::Stored;
use crate::folder::Folder;
use crate::pass::Pass;
use crate::publish::Sizes;
use crate::row::{Phase, Row};
use crate::witnesses::Silent;
use crate::{ReceiptError, Receipts, removal, tuning};

/// What the writer keeps between rounds.
#[derive(Debug)]
pub(crate) struct Writer {
    /// The progress by the ID of the log.
    progress: Mutex<BTreeMap<String, Progress>>,
    pub(crate) silent: Silent,
    entries: Counter,
    failing: Gauge,
}

/// What saves work in the next round. Another gateway can go on without it.
#[derive(Debug, Default)]
struct Progress {
    /// The interval of the log in which it has last been up to date, or has failed.
    interval: Option<u64>,
    /// The position in the row, and one up to which the bucket had no further change.
    quiet: Option<(String, Bytes)>,
    /// When the position was last stored without a change.
    stored: Duration,
    /// The size that is published with all signatures, and the revision of the policy.
    published: Option<(u64, Bytes)>,
    witnessed: Sizes,
    /// The tiles whose partial files are to be deleted.
    completed: Vec<Tile>,
    /// When expired entries were last looked for.
    tidied: Option<Duration>,
}

/// A log during a round.
struct Turn {
    stored: Stored<Row>,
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

/// Returns a text that fits into a row, even in JSON.
pub(crate) fn problem_text(why: &str) -> String {
    let mut text = why.replace(
        |letter: char| letter.is_control() || matches!(letter, '"' | '\\'),
        "'",
    );
    text.truncate(text.floor_char_boundary(tuning::PROBLEM_LEN));
    text
}

impl Writer {
    pub(crate) fn new(registry: &Registry) -> Self {
        let entries = "Entries that this gateway has added to logs of receipts.";
        let failing = "Logs of receipts that do not grow, wait after a restore, or lack the signature of a witness. Only the gateway that writes them counts them.";
        Self {
            progress: Mutex::default(),
            silent: Silent::default(),
            entries: registry.counter("cairn_receipt_entries_total", entries, &[]),
            failing: registry.gauge("cairn_receipt_logs_failing", failing, &[]),
        }
    }
}

impl Turn {
    fn new(stored: Stored<Row>, mut progress: Progress, now: Duration) -> Self {
        let row = &stored.document;
        let interval = now.as_secs() / row.every_seconds.max(1);
        let is_urgent = row.problem.is_none()
            && (row.phase == Phase::Closing || !row.erasures.is_empty() || row.erased != 0);
        let is_due =
            progress.interval.replace(interval) != Some(interval) || (is_urgent && row.grows());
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
        let stored = &self.stored.document.position;
        match &self.progress.quiet {
            Some((from, quiet)) if from == stored => quiet.clone(),
            _ => hex::decode(stored).unwrap_or_default().into(),
        }
    }
}

impl Receipts {
    /// Works on all logs once, and then pauses unless work is left. Returns the number of new entries, or `None` if no
    /// bucket has a log. The caller must hold the lease of the job.
    ///
    /// # Errors
    /// `ServiceUnavailable`. What concerns one log is noted in its row.
    pub async fn write(&self) -> Result<Option<u64>, S3Error> {
        self.round()
            .await
            .map_err(|error| S3Error::because(Code::ServiceUnavailable, error.to_string()))
    }

    async fn round(&self) -> Result<Option<u64>, ReceiptError> {
        let service = self.service.as_ref();
        // The metadata accepts the commands of this round only while it has this generation.
        let generation = service.enter().await?.generation();
        let (rows, (policy, revision)) = (Row::all(service).await?, self.policy().await?);
        let mut memory = self.writer.progress.lock().await;
        let mut turns = Vec::new();
        for mut stored in rows {
            self.follow_restore(&mut stored, generation, &policy)
                .await?;
            let progress = memory.remove(&stored.document.log.id).unwrap_or_default();
            turns.push(Turn::new(stored, progress, service.clock.monotonic()));
        }
        let read = self.append_all(&mut turns).await;
        let mut finishing = Vec::new();
        for turn in &mut turns {
            finishing.push(self.finish(turn, &policy, &revision));
        }
        stream::iter(finishing)
            .buffer_unordered(tuning::LOGS_AT_ONCE)
            .count()
            .await;
        let rows = turns.iter().map(|turn| &turn.stored.document);
        let failing = rows.filter(|row| {
            matches!(row.phase, Phase::Restored { .. }) || (row.grows() && row.problem.is_some())
        });
        self.writer
            .failing
            .set(failing.count().try_into().unwrap_or(i64::MAX));
        let entries = turns.iter().map(|turn| turn.entries).sum();
        self.writer.entries.add(entries);
        let has_more = turns.iter().any(|turn| turn.has_more);
        *memory = turns
            .into_iter()
            .map(|turn| (turn.stored.document.log.id, turn.progress))
            .collect();
        read?;
        if !has_more {
            service.clock.sleep(tuning::ROUND_EVERY).await;
        }
        Ok((!memory.is_empty()).then_some(entries))
    }

    /// Gives each log that is due the next changes. Logs at similar positions share a pass.
    async fn append_all(&self, turns: &mut [Turn]) -> Result<(), ReceiptError> {
        let mut waiting: Vec<&mut Turn> = turns.iter_mut().collect();
        waiting.retain(|turn| turn.is_due && turn.stored.document.grows());
        while let Some(from) = waiting.iter().map(|turn| turn.position()).min() {
            let buckets: Vec<u64> = waiting
                .iter()
                .map(|turn| turn.stored.document.bucket)
                .collect();
            let pass = Pass::read(&self.service, &from, &buckets).await?;
            let mut appending = Vec::new();
            for turn in std::mem::take(&mut waiting) {
                if turn.position() == from || (!pass.is_gap && turn.position() <= pass.end) {
                    appending.push(self.append(turn, &pass))
                } else {
                    waiting.push(turn)
                }
            }
            stream::iter(appending)
                .buffer_unordered(tuning::LOGS_AT_ONCE)
                .count()
                .await;
        }
        Ok(())
    }

    async fn append(&self, turn: &mut Turn, pass: &Pass) {
        turn.failure = self.try_append(turn, pass).await.err();
        turn.is_current = turn.failure.is_none() && pass.is_complete;
        if turn.failure.is_none() && !pass.is_complete {
            (turn.has_more, turn.progress.interval) = (true, None);
        }
    }

    async fn try_append(&self, turn: &mut Turn, pass: &Pass) -> Result<(), ReceiptError> {
        let (service, after) = (self.service.as_ref(), turn.position());
        let (stored, progress, now) = (
            &mut turn.stored,
            &mut turn.progress,
            service.clock.monotonic(),
        );
        if let Some(news) = News::of(&stored.document, pass, &after) {
            let before = stored.document.log.size;
            progress
                .completed
                .extend(news.append(service, stored).await?);
            turn.entries = stored.document.log.size - before;
        } else if now.saturating_sub(progress.stored) >= tuning::STORE_POSITION_EVERY {
            stored
                .change(service, |row| row.position = hex::encode(&pass.end))
                .await?;
            progress.stored = now;
        }
        progress.quiet = Some((stored.document.position.clone(), pass.end.clone()));
        Ok(())
    }

    /// Publishes a log, notes its problem, and removes entries.
    async fn finish(&self, turn: &mut Turn, policy: &Policy, revision: &Bytes) {
        // An erasure covers the changes up to its request, but does not wait for a log that cannot grow.
        let may_erase =
            turn.is_current || turn.failure.as_ref().is_some_and(ReceiptError::is_final);
        let finishing = async {
            if turn.is_due {
                self.conclude(turn, policy, revision).await?;
            }
            let row = &turn.stored.document;
            if !row.erasures.is_empty() && (may_erase || row.sweep.is_some()) {
                removal::erase(&self.service, &mut turn.stored).await?;
                turn.has_more = true;
            }
            self.tidy(turn).await
        };
        if let Err(error) = finishing.await {
            tracing::debug!(bucket = turn.stored.document.name, %error, "the work on a log of receipts is repeated later");
        }
    }

    async fn conclude(
        &self,
        turn: &mut Turn,
        policy: &Policy,
        revision: &Bytes,
    ) -> Result<(), ReceiptError> {
        let row = &turn.stored.document;
        if !row.grows() && row.phase != Phase::Sealed {
            return Ok(());
        }
        let published = self
            .publish_once(row, &mut turn.progress, policy, revision)
            .await;
        let (failure, is_published) = (
            turn.failure.take().or(published.clone().err()),
            published.is_ok(),
        );
        if let Some(error) = failure
            .clone()
            .filter(|error| *error == ReceiptError::contended())
        {
            turn.progress.interval = None;
            return Err(error);
        }
        // A log whose files are lost can still be closed.
        let is_lost = failure.as_ref().is_some_and(ReceiptError::is_final);
        let ends = (row.phase == Phase::Sealed && is_published)
            || (row.phase != Phase::Writing && is_lost);
        let unsigned = published
            .ok()
            .filter(|all| !all.is_empty())
            .map(|all| all.join("; "));
        let problem = failure
            .map(|error| error.to_string())
            .or(unsigned)
            .map(|why| problem_text(&why));
        if let Some(why) = problem.as_ref().filter(|_| problem != row.problem) {
            tracing::warn!(bucket = row.name, why, "a log of receipts has a problem");
        }
        let note = |row: &mut Row| {
            (row.phase, row.problem) = (if ends { Phase::Closed } else { row.phase }, problem)
        };
        turn.stored.change(&self.service, note).await
    }

    /// Publishes the checkpoint of a row, unless that is done. Returns why witnesses have not signed.
    async fn publish_once(
        &self,
        row: &Row,
        progress: &mut Progress,
        policy: &Policy,
        revision: &Bytes,
    ) -> Result<Vec<String>, ReceiptError> {
        let wanted = Some((row.log.size, revision.clone()));
        if row.log.size == 0 || progress.published == wanted {
            return Ok(Vec::new());
        }
        let folder = Folder::open(&self.service, row, &row.log).await?;
        let problems = self
            .publish(row, &folder, policy, &mut progress.witnessed)
            .await?;
        progress.published = wanted.filter(|_| problems.is_empty());
        for tile in std::mem::take(&mut progress.completed) {
            folder.delete_partial(tile).await?;
        }
        Ok(problems)
    }

    /// Removes expired entries, and forgets the logs of a bucket that was deleted.
    async fn tidy(&self, turn: &mut Turn) -> Result<(), ReceiptError> {
        let (service, now) = (self.service.as_ref(), self.service.clock.monotonic());
        let day = Duration::from_millis(service.path.views.get().await?.day.millis());
        let is_recent = |tidied: Duration| now.saturating_sub(tidied) < day / tuning::TIDY_PER_DAY;
        if turn.progress.tidied.is_some_and(is_recent) {
            return Ok(());
        }
        turn.progress.tidied = Some(now);
        let row = &turn.stored.document;
        if row.bucket != 0
            && service
                .bucket(&BucketName::parse(&row.name)?)
                .await?
                .is_none_or(|found| found.id != row.bucket)
        {
            return match row.phase {
                Phase::Closed if row.erasures.is_empty() => turn.stored.delete(service).await,
                Phase::Writing => {
                    turn.stored
                        .change(service, |row| row.phase = Phase::Closing)
                        .await
                }
                _ => Ok(()),
            };
        }
        if row.keep_days == 0 {
            return Ok(());
        }
        // The clock of a gateway can be wrong. That of the metadata stops at a jump until an operator accepts it.
        let cluster = service.read_cluster().await?;
        let before = cluster
            .time_ms
            .saturating_sub(row.keep_days.saturating_mul(day.as_millis() as u64));
        if !cluster.clock_suspended
            && removal::expire(service, &mut turn.stored, Timestamp::from_millis(before)).await?
        {
            (turn.has_more, turn.progress.tidied) = (true, None);
        }
        Ok(())
    }
}
