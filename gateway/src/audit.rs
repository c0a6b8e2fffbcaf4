//! The audit log: a line of JSON for each administrative change, each sign-in and each refusal, and
//! optionally for each read.
//!
//! ```text
//!   request ──> trail     its caller, its operation, and why it failed
//!                 │ answered, or dropped because its client has disconnected
//!                 ▼
//!               event ──> repeats ──> waiting lines ──> keep ──> file
//!                         (refusals)  (at most 4,096)
//! ```
//!
//! A request never waits for the file. If it cannot take the lines fast enough, further lines are
//! dropped, and counted in a metric and in the log itself.

mod event;
mod path;
mod reads;
mod repeats;
mod store_events;

use std::io::Write;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use cairn_s3::Timestamp;
use cairn_service::accesses::Accesses;
use cairn_telemetry::{Counter, Registry, catalog};
use cairn_world::{Clock, StepOutcome, TaskBoard, lock};
use tokio::sync::Notify;

use self::event::Event;
pub(crate) use self::event::{Answered, Kind};
use self::repeats::Repeats;
use crate::tuning;

type File = Arc<Mutex<Box<dyn Write + Send>>>;

/// The audit log of a gateway.
pub(crate) struct Audit {
    clock: Arc<dyn Clock>,
    waiting: Mutex<Waiting>,
    /// Notified when a line is added.
    added: Notify,
    file: File,
    /// The metric of dropped lines.
    dropped: Counter,
}

/// What has not been written yet.
#[derive(Debug, Default)]
struct Waiting {
    events: Vec<Event>,
    repeats: Repeats,
    /// The lines about reads. They have a limit of their own, so that reads cannot displace changes and refusals.
    reads: String,
    /// The number of lines that were dropped since the last line was written.
    dropped: u64,
}

impl std::fmt::Debug for Audit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Audit").finish_non_exhaustive()
    }
}

impl Audit {
    /// Creates a log that writes to `file`. Each call of `write` gets whole lines.
    pub(crate) fn new(
        file: impl Write + Send + 'static,
        clock: Arc<dyn Clock>,
        registry: &Registry,
    ) -> Self {
        Self {
            clock,
            waiting: Mutex::default(),
            added: Notify::new(),
            file: Arc::new(Mutex::new(Box::new(file))),
            dropped: catalog::AUDIT_LINES_DROPPED_TOTAL.series(registry, []),
        }
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        lock(&self.waiting)
    }

    fn time(&self) -> String {
        Timestamp::from_millis(self.clock.wall()).to_iso8601()
    }

    /// Records a request if it belongs in the log.
    pub(crate) fn record(&self, request: Answered<'_>) {
        for event in Event::of_request(request) {
            self.add(event);
        }
    }

    /// Records the objects that a job was refused.
    pub(crate) fn record_job(&self, job: &str, accesses: &Accesses) {
        for event in Event::of_job(job, accesses) {
            self.add(event);
        }
    }

    fn add(&self, event: Event) {
        let event = Event {
            time: self.time(),
            ..event
        };
        let mut waiting = self.waiting();
        let now = self.clock.monotonic();
        if event.can_repeat() && !waiting.repeats.is_first(&event, now) {
            return;
        }
        if waiting.events.len() >= tuning::AUDIT_LINES {
            waiting.dropped += 1;
            self.dropped.increment();
            return;
        }
        waiting.events.push(event);
        drop(waiting);
        self.added.notify_one();
    }

    /// Writes lines for as long as the future is polled.
    pub(crate) async fn keep(&self, tasks: &TaskBoard) {
        let status = tasks.task("audit-log");
        loop {
            tokio::select! {
                () = self.added.notified() => {}
                () = self.clock.tick(tuning::AUDIT_EVERY) => {}
            }
            status.begin();
            status.end(self.write(self.clock.monotonic()).await);
        }
    }

    /// Writes everything that is left.
    pub(crate) async fn finish(&self) {
        self.write(Duration::MAX).await;
    }

    /// Writes the waiting lines, and those about refusals that were repeated until `now`.
    async fn write(&self, now: Duration) -> StepOutcome {
        let (events, reads, dropped) = {
            let mut waiting = self.waiting();
            let mut events = std::mem::take(&mut waiting.events);
            events.extend(waiting.repeats.end(now, &self.time()));
            let reads = std::mem::take(&mut waiting.reads);
            (events, reads, std::mem::take(&mut waiting.dropped))
        };
        let notice = (dropped > 0).then(|| Event {
            time: self.time(),
            count: Some(dropped),
            ..Event::new(Kind::Dropped)
        });
        if events.is_empty() && reads.is_empty() && notice.is_none() {
            return StepOutcome::Idle;
        }
        let count = (events.len() + reads.lines().count()) as u64;
        let mut lines: String = notice.iter().chain(&events).map(Event::to_line).collect();
        lines.push_str(&reads);
        let file = Arc::clone(&self.file);
        let writing = tokio::task::spawn_blocking(move || {
            let mut file = lock(&file);
            file.write_all(lines.as_bytes()).and_then(|()| file.flush())
        });
        let error = match writing.await {
            Ok(Ok(())) => return StepOutcome::Idle,
            Ok(Err(error)) => error.to_string(),
            Err(error) => error.to_string(),
        };
        if dropped == 0 {
            tracing::error!(
                error,
                "the audit log cannot be written, and its lines are lost until it can"
            );
        }
        self.dropped.add(count);
        self.waiting().dropped += dropped + count;
        StepOutcome::Failed(error)
    }
}

#[cfg(test)]
pub(crate) mod tests;
