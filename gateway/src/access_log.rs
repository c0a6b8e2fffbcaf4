//! The access logs of buckets: a line for each request, in objects of another bucket.
//!
//! ```text
//!   request ──> lines ──> response with counted bytes ──> text of the bucket ──> object, once a minute
//! ```
//!
//! A request never waits for its log. What a gateway has not written yet is lost if it crashes. The objects are written
//! without a request, so they cause no lines.
//!
//! A job can make lines faster than they are written, so it does wait, but only while writing works. A job that deletes
//! objects must go on when the store is too full for its log.

pub(crate) mod accesses;
pub(crate) mod line;
pub(crate) mod secrets;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use cairn_model::limits;
use cairn_s3::{S3Error, Timestamp};
use cairn_service::Service;
use cairn_service::access_logs::LoggedBucket;
use cairn_telemetry::{Counter, Registry, catalog};
use cairn_world::{Clock, StepOutcome, lock};
use tokio::sync::Notify;

use crate::tuning;

pub(crate) const DAY_MS: u64 = 24 * 3_600_000;
/// The length of the waiting lines above which jobs wait.
const JOBS_WAIT_ABOVE: usize = limits::ACCESS_LOGS_WAITING_MAX / 4;
/// The length up to which jobs add lines that cannot be written now. The rest is reserved for requests.
const JOBS_DROP_ABOVE: usize = limits::ACCESS_LOGS_WAITING_MAX / 2;

/// Where lines come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Request,
    Job,
}

/// The lines that this gateway has not written yet.
pub(crate) struct AccessLogs {
    clock: Arc<dyn Clock>,
    waiting: Mutex<Waiting>,
    /// Notified when a text is long enough for an object.
    grown: Notify,
    /// Notified when an attempt to write an object has ended.
    written: Notify,
    /// Held while objects are written.
    writing: tokio::sync::Mutex<()>,
    /// The metric of lines that were lost.
    pub(crate) dropped: Counter,
}

#[derive(Default)]
struct Waiting {
    /// The texts by the ID of their bucket and the day of their requests, in days since 1970.
    texts: BTreeMap<(u64, u64), Text>,
    /// The length of all texts, also of those that are being written.
    length: usize,
    /// Whether a job has waited in vain since the last write ended.
    is_stalled: bool,
    /// Whether lines were dropped since the last successful write.
    is_dropping: bool,
}

impl Waiting {
    /// Returns the length of the lines that can probably be written now.
    fn writable_length(&self) -> usize {
        let failed = self.texts.values().filter(|text| text.has_failed);
        let failed: usize = failed.map(|text| text.lines.len()).sum();
        self.length.saturating_sub(failed)
    }

    /// Returns the length up to which lines are added to a text.
    fn limit(&self, key: (u64, u64), source: Source) -> usize {
        let has_failed = || self.texts.get(&key).is_some_and(|text| text.has_failed);
        if source == Source::Job && (self.is_stalled || has_failed()) {
            JOBS_DROP_ABOVE
        } else {
            limits::ACCESS_LOGS_WAITING_MAX
        }
    }
}

/// Lines about the requests for a bucket.
struct Text {
    logged: LoggedBucket,
    lines: String,
    /// When the lines are written, by the monotonic clock.
    due: Duration,
    /// Whether lines could not be written. The text then waits for the next attempt, however long it is.
    has_failed: bool,
}

impl std::fmt::Debug for AccessLogs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AccessLogs").finish_non_exhaustive()
    }
}

impl AccessLogs {
    pub(crate) fn new(clock: Arc<dyn Clock>, registry: &Registry) -> Self {
        Self {
            clock,
            waiting: Mutex::default(),
            grown: Notify::new(),
            written: Notify::new(),
            writing: tokio::sync::Mutex::default(),
            dropped: catalog::ACCESS_LOG_LINES_DROPPED_TOTAL.series(registry, []),
        }
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        lock(&self.waiting)
    }

    /// Adds whole lines about requests of a day, given in days since 1970.
    pub(crate) fn add(&self, logged: &LoggedBucket, day: u64, lines: &str, source: Source) {
        let now = self.clock.monotonic();
        let mut waiting = self.waiting();
        let key = (logged.bucket().id, day);
        if waiting.length + lines.len() > waiting.limit(key, source) {
            let was_dropping = std::mem::replace(&mut waiting.is_dropping, true);
            drop(waiting);
            if !was_dropping {
                tracing::warn!(
                    bucket = logged.bucket().name,
                    "lines of access logs are lost until the earlier lines can be written"
                );
            }
            self.dropped.add(count(lines));
            return;
        }
        waiting.length += lines.len();
        let text = waiting.texts.entry(key).or_insert_with(|| Text {
            logged: logged.clone(),
            lines: String::new(),
            due: now + tuning::ACCESS_LOGS_EVERY,
            has_failed: false,
        });
        if !text.logged.is_same(logged) {
            text.logged = logged.clone();
        }
        text.lines.push_str(lines);
        if text.lines.len() >= tuning::ACCESS_LOG_LEN && !text.has_failed {
            text.due = now;
            drop(waiting);
            self.grown.notify_one();
        }
    }

    /// Waits until a job may add more lines.
    pub(crate) async fn room(&self) {
        loop {
            let written = self.written.notified();
            {
                let now = self.clock.monotonic();
                let mut waiting = self.waiting();
                if waiting.is_stalled || waiting.writable_length() <= JOBS_WAIT_ABOVE {
                    return;
                }
                for text in waiting.texts.values_mut().filter(|text| !text.has_failed) {
                    text.due = now;
                }
            }
            self.grown.notify_one();
            tokio::select! {
                () = written => {}
                () = self.clock.sleep(tuning::ACCESS_LOGS_JOB_WAIT) => self.waiting().is_stalled = true,
            }
        }
    }

    /// Writes objects for as long as the future is polled.
    pub(crate) async fn keep(&self, service: &Service) {
        let status = service.tasks.task("access-logs");
        loop {
            tokio::select! {
                () = self.grown.notified() => {}
                () = self.clock.tick(tuning::ACCESS_LOGS_LOOK) => {}
            }
            let now = self.clock.monotonic();
            if let Some(outcome) = self.write(service, |text| text.due <= now).await {
                status.end(outcome);
            }
        }
    }

    /// Writes everything that is left, before the process ends.
    pub(crate) async fn finish(&self, service: &Service) {
        self.write(service, |_| true).await;
        let left = self.waiting().length;
        if left != 0 {
            tracing::warn!(
                bytes = left,
                "access logs are lost because they cannot be written now"
            );
        }
    }

    /// Writes the texts that are due. Returns `None` if there were none.
    async fn write(
        &self,
        service: &Service,
        is_due: impl Fn(&Text) -> bool,
    ) -> Option<StepOutcome> {
        let _writing = self.writing.lock().await;
        let mut outcome = None;
        for ((bucket, day), text) in self.take(is_due) {
            let event = Timestamp::from_millis(day * DAY_MS);
            let lines = text.lines.clone().into();
            let written = service.write_log(&text.logged, event, lines).await;
            outcome = match &written {
                Ok(()) => outcome.or(Some(StepOutcome::Idle)),
                Err(error) => Some(StepOutcome::Failed(format!(
                    "{}: {error}",
                    text.logged.bucket().name
                ))),
            };
            match written {
                // The metadata or the disks may be back in a minute.
                Err(error) if error.status() >= 500 => {
                    tracing::debug!(%error, "an access log cannot be written now");
                    self.put_back((bucket, day), text);
                }
                Err(error) => {
                    self.lose(&text, &error);
                    self.waiting().length -= text.lines.len();
                }
                Ok(()) => {
                    let mut waiting = self.waiting();
                    waiting.length -= text.lines.len();
                    waiting.is_dropping = false;
                }
            }
            self.waiting().is_stalled = false;
            self.written.notify_waiters();
        }
        outcome
    }

    /// Takes the texts that are due.
    fn take(&self, is_due: impl Fn(&Text) -> bool) -> BTreeMap<(u64, u64), Text> {
        let mut waiting = self.waiting();
        let all = std::mem::take(&mut waiting.texts);
        let (due, rest) = all.into_iter().partition(|(_, text)| is_due(text));
        waiting.texts = rest;
        due
    }

    /// Keeps a text that could not be written, together with the lines that were added since.
    fn put_back(&self, key: (u64, u64), mut text: Text) {
        text.due = self.clock.monotonic() + tuning::ACCESS_LOGS_EVERY;
        text.has_failed = true;
        let mut waiting = self.waiting();
        if let Some(newer) = waiting.texts.remove(&key) {
            text.lines.push_str(&newer.lines);
            text.logged = newer.logged;
        }
        waiting.texts.insert(key, text);
    }

    /// Drops lines that the target bucket does not let in.
    fn lose(&self, text: &Text, error: &S3Error) {
        let bucket = text.logged.bucket().name.as_str();
        tracing::warn!(
            bucket,
            %error,
            "the access log of a bucket is lost until its target lets it in"
        );
        self.dropped.add(count(&text.lines));
    }
}

fn count(lines: &str) -> u64 {
    u64::try_from(lines.matches('\n').count()).unwrap_or(u64::MAX)
}
