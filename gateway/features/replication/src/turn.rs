//! The work of this gateway on a destination, from taking it to releasing it.
//!
//! ```text
//!   every tick   feed the window ──> one entry: results, position, how far requests may go ──> start tasks
//! ```
//!
//! The entry comes before the tasks. A successor therefore knows which versions may have been sent without a row.

mod deletions;
mod feed;
mod walk;
mod window;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use cairn_data::metadata::CommitError;
use cairn_data::session::Entered;
use cairn_model::limits;
use cairn_objects::{Code, S3Error};
use cairn_service::changes::{ChangePage, ChangeReader};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;
use cairn_world::lock;
use prost::Message as _;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;

use self::deletions::{FailureSearch, MarkerRelease};
use self::feed::FailureRetry;
use self::walk::PassCursor;
use self::window::{ChangeWindow, KeyWork};
use crate::fault::CopyFault;
use crate::key::{self, KeyOrder};
use crate::link::{DestinationLink, TaskReport};
use crate::progress::{CopyRate, ExistingVersions, StoredProgress};
use crate::replicator::GatewayRunner;
use crate::rows::{self, DestinationSnapshot};
use crate::sites::SitePrecedence;
use crate::tuning;

pub(crate) use self::window::{LogMark, is_sent};

/// The rules whose rates are stored.
const RATES_MAX: usize = 16;

/// Why a turn has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TurnEnd {
    /// There is nothing to do, or the gateway stops.
    Idle,
    /// Nothing has arrived in the destination for a long time.
    Stuck,
    /// Another gateway has the destination, or no rule names it any more.
    Lost,
}

pub(crate) struct DestinationTurn<'a> {
    runner: &'a GatewayRunner,
    link: Arc<DestinationLink>,
    /// What was last read of the destination, and when.
    snapshot: DestinationSnapshot,
    snapshot_read_at: Duration,
    /// The position at which the turn began.
    begin: Bytes,
    revision: Bytes,
    /// What was last stored, and when.
    stored: wire::Reading,
    stored_at: Duration,
    /// Keeps the session of the last entry open. If it ends, another gateway takes over at once.
    session: Option<Entered>,
    progress: StoredProgress,
    window: ChangeWindow,
    walk: Option<PassCursor>,
    retry: Option<FailureRetry>,
    search: FailureSearch,
    release: Option<MarkerRelease>,
    pages: mpsc::Receiver<ChangePage>,
    /// The rest of the last page, which waits for other sites.
    held_back: VecDeque<Arc<wire::ChangeRecord>>,
    precedence: SitePrecedence,
    /// A key keeps its place in the window until its reports are taken, so the window limits this queue.
    reports: mpsc::UnboundedReceiver<TaskReport>,
    /// The reports that are not stored yet.
    unsaved: VecDeque<TaskReport>,
    /// The reader of the log and the tasks of keys. They are aborted with the turn.
    tasks: JoinSet<()>,
    /// The places for keys.
    lanes: Arc<Semaphore>,
    /// The places that passes and repetitions need in addition.
    walk_lanes: Arc<Semaphore>,
    /// When there last was work.
    busy_at: Duration,
    /// When work last got on, and how often the destination had taken data by then.
    moved_at: Duration,
    moved: u64,
}

impl<'a> DestinationTurn<'a> {
    /// Prepares a turn that reads the log after `begin`. Returns `None` if the bucket has no rules any more.
    pub(crate) async fn new(
        runner: &'a GatewayRunner,
        snapshot: DestinationSnapshot,
        begin: LogMark,
    ) -> Result<Option<Self>, S3Error> {
        let service = &runner.replicator.service;
        let Some((bucket, rules)) = rows::rules(service, &snapshot.row).await? else {
            return Ok(None);
        };
        let line = runner.line(&bucket, &snapshot.row.target).await?;
        let (sender, reports) = mpsc::unbounded_channel();
        let link = DestinationLink::new(
            service,
            &snapshot.row,
            &snapshot.reading.attempted,
            rules,
            line,
            sender,
        )?;
        let (sender, pages) = mpsc::channel(2);
        let reader = ChangeReader::of_bucket(bucket.id, begin.position.clone());
        let mut tasks = JoinSet::new();
        tasks.spawn(feed::read_log(Arc::clone(service), reader, sender));
        let now = service.clock.monotonic();
        let mut progress = StoredProgress::of(&snapshot);
        let search = FailureSearch::new(&snapshot, &mut progress);
        Ok(Some(Self {
            runner,
            link: Arc::new(link),
            begin: begin.position.clone(),
            revision: snapshot.row.revision.clone(),
            stored: snapshot.reading.clone(),
            stored_at: now,
            session: None,
            walk: progress
                .open_pass()
                .map(|pass| PassCursor::new(bucket.id, pass)),
            progress,
            window: ChangeWindow::at(begin),
            retry: None,
            search,
            release: None,
            snapshot,
            snapshot_read_at: now,
            pages,
            held_back: VecDeque::new(),
            precedence: SitePrecedence::default(),
            reports,
            unsaved: VecDeque::new(),
            tasks,
            lanes: Arc::new(Semaphore::new(tuning::LANES)),
            walk_lanes: Arc::new(Semaphore::new(tuning::WALK_LANES)),
            busy_at: now,
            moved_at: now,
            moved: 0,
        }))
    }

    fn now(&self) -> Duration {
        self.link.service.clock.monotonic()
    }

    fn since(&self, time: Duration) -> Duration {
        self.now().saturating_sub(time)
    }

    /// Returns the session of the last entry, or 0.
    pub(crate) fn session(&self) -> u64 {
        self.session.as_ref().map_or(0, Entered::id)
    }

    /// Takes the destination, works, and releases it.
    pub(crate) async fn run(&mut self) -> Result<TurnEnd, S3Error> {
        let reading = &self.snapshot.reading;
        let is_interrupted = reading.attempted > reading.position
            || self.walk.is_some()
            || self.snapshot.row.session != 0;
        self.plan();
        if !self.store(true).await? {
            return Ok(TurnEnd::Lost);
        }
        let _held = self.runner.hold(&self.link.row.id);
        if is_interrupted {
            self.runner.rest(tuning::SETTLE).await;
        }
        let end = self.work().await?;
        self.tasks.shutdown().await;
        self.progress.rates.clear();
        self.collect();
        if end == TurnEnd::Lost {
            return Ok(end);
        }
        while !self.unsaved.is_empty() {
            if !self.store(true).await? {
                break;
            }
        }
        self.store(false).await?;
        Ok(end)
    }

    async fn work(&mut self) -> Result<TurnEnd, S3Error> {
        while !self.runner.is_stopping() {
            if self.since(self.snapshot_read_at) >= tuning::RENEW {
                self.refresh().await?;
            }
            self.precedence
                .update(&self.link.service, &self.link.row)
                .await?;
            if self.feed_changes().await? {
                return self.begin_comparison().await;
            }
            // The tasks of a turn rely on whether other sites send too.
            if self.snapshot.row.shared_since != self.link.row.shared_since {
                return Ok(TurnEnd::Idle);
            }
            self.feed_pass().await?;
            self.feed_failures().await?;
            self.feed_deletions().await?;
            self.report_delays();
            self.collect();
            if !self.store(true).await? {
                return Ok(TurnEnd::Lost);
            }
            self.start_tasks();
            if let Some(end) = self.end() {
                return Ok(end);
            }
            if self.unsaved.is_empty() {
                self.wait_for_tick().await;
            }
        }
        Ok(TurnEnd::Idle)
    }

    /// A report ends the wait while delete markers depend on it. A key that is written and deleted in turn would take a
    /// tick for each marker otherwise.
    async fn wait_for_tick(&mut self) {
        tokio::select! {
            biased;
            Some(report) = self.reports.recv(), if self.window.has_blocked_markers() => self.unsaved.push_back(report),
            () = self.runner.rest(tuning::TICK) => {}
        }
    }

    /// Returns why the turn ends now, if it does.
    fn end(&mut self) -> Option<TurnEnd> {
        let moved = self.link.permit.moved.load(Ordering::Relaxed);
        // A successor would not know that the destination has asked for a pause.
        let is_paused = !self.link.permit.remaining_pause().is_zero();
        if moved != self.moved || !self.window.has_trouble() || is_paused {
            self.moved = moved;
            self.moved_at = self.now();
        }
        let end = &self.snapshot.end;
        let has_read_all = end.changes <= self.window.read().changes;
        let is_feeding = self.walk.is_some() || self.retry.is_some() || self.may_release();
        if !self.window.is_empty() || is_feeding || !has_read_all {
            self.busy_at = self.now();
        }
        if self.since(self.busy_at) < tuning::LINGER || self.snapshot_read_at < self.busy_at {
            return (self.since(self.moved_at) >= tuning::STUCK).then_some(TurnEnd::Stuck);
        }
        if end.changes == self.window.read().changes && end.position > self.window.read().position {
            self.window = ChangeWindow::at(LogMark::of(end));
        }
        self.progress.problem = None;
        Some(TurnEnd::Idle)
    }

    /// Reads the destination, its rules and its target again.
    async fn refresh(&mut self) -> Result<(), S3Error> {
        let service = &self.link.service;
        let row = &self.link.row;
        if let Some(reason) = self.runner.replicator.reason_to_rest(row).await? {
            return Err(S3Error::because(Code::InvalidRequest, reason));
        }
        self.runner.require_clock_for(row).await?;
        if let Some((bucket, rules)) = rows::rules(service, row).await? {
            self.link
                .update(rules, self.runner.line(&bucket, &row.target).await?);
        }
        // If the destination is gone, the next entry is refused.
        let snapshot = rows::one(service, row.bucket, &row.id).await?;
        let Some(snapshot) = snapshot.filter(|snapshot| !snapshot.row.removed) else {
            return Ok(());
        };
        let passed = self.since(self.snapshot_read_at);
        let passed_ms = u64::try_from(passed.as_millis()).unwrap_or(u64::MAX);
        if passed >= tuning::RENEW {
            self.progress.rates = rates(&self.snapshot.row.rules, &snapshot.row.rules, passed_ms);
        }
        if let Some(pass) = self
            .progress
            .pass
            .as_mut()
            .filter(|pass| pass.ended_ms == 0)
        {
            pass.worked_ms += passed_ms;
        }
        self.snapshot = snapshot;
        self.snapshot_read_at = self.now();
        self.plan();
        Ok(())
    }

    /// Begins a pass, a repetition of the failures or a release of delete markers, if one is due.
    fn plan(&mut self) {
        self.progress.forget_removed_rules(&self.link.rules());
        let snapshot = &self.snapshot;
        let now_ms = self.link.service.clock.wall();
        if self
            .progress
            .plan_pass(snapshot, &self.link.rules(), &self.window.done().position)
        {
            self.walk = self
                .progress
                .open_pass()
                .map(|pass| PassCursor::new(snapshot.row.bucket, pass));
            // Tasks of an earlier pass have other orders, so they do not count for this one.
            self.window.forget_walk();
        }
        if self.retry.is_none() && self.progress.wants_retry(snapshot, now_ms) {
            self.retry = Some(FailureRetry {
                serves: snapshot.row.retries,
                next: Some(Default::default()),
            });
        } else if snapshot.failures() == 0 {
            self.progress.retried_ms = now_ms;
        }
        self.plan_release();
    }

    /// Continues at the end of the log, and begins a pass for what was missed. The next turn does the work.
    async fn begin_comparison(&mut self) -> Result<TurnEnd, S3Error> {
        self.tasks.shutdown().await;
        self.refresh().await?;
        let snapshot = &self.snapshot;
        let bucket = snapshot.row.bucket_name.as_str();
        let destination = snapshot.row.arn.as_str();
        tracing::warn!(
            bucket,
            destination,
            "the change log no longer reaches back, so the whole bucket is compared"
        );
        self.progress.begin_pass(
            snapshot,
            &self.window.done().position,
            ExistingVersions::No,
            true,
        );
        self.window = ChangeWindow::at(LogMark::of(&snapshot.end));
        self.walk = None;
        Ok(TurnEnd::Idle)
    }

    /// Takes the reports of the tasks.
    fn collect(&mut self) {
        while let Ok(report) = self.reports.try_recv() {
            self.unsaved.push_back(report);
        }
        while let Some(ended) = self.tasks.try_join_next() {
            if let Err(error) = ended {
                tracing::error!(%error, "a task of replication has failed");
            }
        }
    }

    /// Moves as many reports into a command as an entry has room for.
    fn pack(&mut self) -> wire::StepReplication {
        let mut step = wire::StepReplication::default();
        let mut length = 0;
        while length < tuning::ENTRY_LEN
            && step.replicas.len() + step.events.len() < limits::REPLICAS_PER_ENTRY
            && let Some(report) = self.unsaved.pop_front()
        {
            match report {
                TaskReport::Replica(change) => {
                    length += change.encoded_len() + 4;
                    self.search.note(&change, &mut self.progress);
                    step.replicas.push(*change);
                }
                TaskReport::Event(event) => {
                    length += event.encoded_len() + 4;
                    step.events.push(*event);
                }
                TaskReport::Skipped(rule) => self.progress.count_skipped(rule),
                TaskReport::Trouble { key, fault } => self.note_trouble(key, &fault),
                TaskReport::Done(key) => self.finish(&key),
            }
        }
        step
    }

    fn note_trouble(&mut self, key: Bytes, fault: &CopyFault) {
        let why = fault.to_string();
        self.progress.has_expired_keys = fault.code == Code::ExpiredToken.as_str();
        if self.progress.problem.is_none() {
            let bucket = self.link.row.bucket_name.as_str();
            let destination = self.link.row.arn.as_str();
            tracing::warn!(
                bucket,
                destination,
                why,
                "replication waits and tries again"
            );
        }
        self.progress.problem = Some(why);
        self.window.trouble(key);
    }

    fn finish(&mut self, key: &Bytes) {
        let work = self.window.finish(key);
        if work.is_walked
            && let Some(walk) = &mut self.walk
            && let Some(pass) = &mut self.progress.pass
        {
            walk.finish(key, pass);
        }
        if !self.window.has_trouble() {
            self.progress.problem = None;
        }
    }

    /// Stores the next reports and the position, unless nothing has changed. Returns whether the turn may go on.
    async fn store(&mut self, held: bool) -> Result<bool, S3Error> {
        let step = self.pack();
        let done = self.window.done();
        // The versions that such a pass may send count as pending, so lifecycle rules keep them.
        let pass = self.progress.open_pass();
        let comparison = pass.filter(|pass| pass.is_comparison || pass.is_catch_up);
        let reading = wire::Reading {
            position: done.position.clone(),
            changes: done.changes,
            written: done.written,
            attempted: (&self.window.read().position)
                .max(&self.stored.attempted)
                .clone(),
            compared_after: comparison
                .map(|pass| pass.since.bytes.clone())
                .unwrap_or_default(),
            progress: self.progress.to_bytes(),
        };
        let is_same = reading == self.stored && step == wire::StepReplication::default();
        if is_same && held && self.session.is_some() && self.since(self.stored_at) < tuning::RENEW {
            return Ok(true);
        }
        let command = Command::StepReplication(wire::StepReplication {
            bucket: self.link.row.bucket,
            destination: self.link.row.id.clone(),
            revision: self.revision.clone(),
            reading: Some(reading.clone()),
            held,
            ..step
        });
        let begun = self.now();
        let session = self.link.service.enter().await?;
        self.revision = match session.persist(command).await {
            Ok(reply) => reply.version,
            Err(CommitError::Refused {
                refusal: Refusal::RowChanged | Refusal::NoSuchKey,
                ..
            }) => return Ok(false),
            Err(refused) => return Err(refused.into()),
        };
        self.stored = reading;
        self.stored_at = begun;
        self.session = Some(session);
        *lock(&self.link.permit.until) = begun + tuning::HOLDS;
        Ok(true)
    }

    fn start_tasks(&mut self) {
        let gate = self.deletion_gate();
        for (key, work) in self.window.start(gate) {
            let lanes = Arc::clone(&self.lanes);
            let walk_lanes = work
                .changes
                .is_empty()
                .then(|| Arc::clone(&self.walk_lanes));
            let link = Arc::clone(&self.link);
            let order = self.order(key, work);
            self.tasks.spawn(async move {
                let _walks = match &walk_lanes {
                    Some(places) => places.acquire().await.ok(),
                    None => None,
                };
                let _lane = lanes.acquire().await;
                // Boxed, so that a task that waits takes little memory.
                Box::pin(key::update(link, order)).await;
            });
        }
    }

    fn order(&self, key: Bytes, work: KeyWork) -> KeyOrder {
        // An earlier turn may have sent versions that follow those which these changes name.
        let is_doubtful = work
            .changes
            .first()
            .is_some_and(|first| *first <= self.link.doubt);
        // Older versions go first, so a change does the work of the pass for its key.
        let pass = self
            .progress
            .open_pass()
            .filter(|pass| key > pass.after.as_bytes());
        let repair = pass.filter(|pass| pass.is_repair && work.is_walked);
        let pass = pass.filter(|pass| pass.copies());
        let after = [
            is_doubtful.then_some(&self.begin),
            pass.map(|pass| &pass.since.bytes),
        ];
        KeyOrder {
            key,
            named: work.named,
            created: work.created,
            received: work.received,
            cleared: work.cleared,
            withheld: work.withheld,
            read: self.window.read().position.clone(),
            is_catching_up: pass.is_some(),
            is_comparison: pass.is_some_and(|pass| pass.is_comparison),
            given_at: self.now(),
            after: after.into_iter().flatten().min().cloned(),
            existing: pass.map_or(ExistingVersions::No, |pass| pass.existing),
            is_thorough: work.is_walked && pass.is_some_and(|pass| !pass.only_catches_up()),
            repair_until: repair.map(|pass| pass.since.bytes.clone()),
            limit: self.stored.attempted.clone(),
        }
    }
}

/// Returns what the rules have copied in a second between two looks.
fn rates(
    before: &[wire::RuleCounts],
    now: &[wire::RuleCounts],
    passed_ms: u64,
) -> BTreeMap<String, CopyRate> {
    let rate = |counts: &wire::RuleCounts| {
        let earlier = before.iter().find(|earlier| earlier.rule == counts.rule);
        let earlier = earlier.cloned().unwrap_or_default();
        let per_second = |more: u64| more.saturating_mul(1_000).div_ceil(passed_ms.max(1));
        let rate = CopyRate {
            versions: per_second(counts.versions.saturating_sub(earlier.versions)),
            bytes: per_second(counts.bytes.saturating_sub(earlier.bytes)),
        };
        (rate != CopyRate::default()).then(|| (counts.rule.clone(), rate))
    };
    now.iter().filter_map(rate).take(RATES_MAX).collect()
}
