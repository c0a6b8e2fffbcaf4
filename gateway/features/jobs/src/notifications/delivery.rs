//! Delivers the events of one target.
//!
//! ```text
//!   nothing in the log for the target ──> look again soon, or when this gateway has changed something
//!   something ──> another gateway reads ──> wait
//!             └─> read and send, page by page, until there is nothing more for a while, or the target fails
//! ```
//!
//! After a failure the position is released, so another gateway can try: it may still reach the target.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use cairn_objects::S3Error;
use cairn_remote::notifications::LANES;
use cairn_service::Service;
use cairn_service::document_lease::DocumentLease;
use cairn_world::{StepOutcome, TaskStatus, ignore_poison, lock};
use futures_util::future::join_all;
use tokio::sync::watch;

use super::Channel;
use super::notices::{KnownBuckets, Notice, NoticePage, notices_after};
use crate::tuning;

/// The delivery of the events of one target.
pub(super) struct Delivery<'a> {
    channel: &'a Channel,
    service: &'a Service,
    stop: watch::Receiver<bool>,
    /// Signals the changes that this gateway has made since the log was last read.
    own_changes: watch::Receiver<()>,
    /// When the log was last read.
    log_read_at: Duration,
    reader: DocumentLease,
    /// Everything up to this position was delivered, or is not for the target. `None` until it is known.
    position: Option<Bytes>,
    /// When the position was last read or stored.
    stored: Duration,
    /// The position that was then stored or read.
    stored_position: Bytes,
    /// The positions of events after `position` that the target has taken.
    taken: BTreeSet<Bytes>,
    /// How often the target has failed since the position last moved.
    failures: u32,
    buckets: KnownBuckets,
    status: TaskStatus,
    /// Why the target has failed in the current turn.
    refusal: Option<String>,
}

/// What became of a page.
enum Sent {
    /// The target has taken everything.
    All,
    /// The target has failed, for this reason.
    Failed(String),
    /// The gateway stops, or another one has taken over.
    Stopped,
}

impl<'a> Delivery<'a> {
    pub(super) fn new(
        channel: &'a Channel,
        service: &'a Service,
        stop: watch::Receiver<bool>,
    ) -> Self {
        Self {
            channel,
            service,
            stop,
            own_changes: service.sessions.logged_changes(),
            log_read_at: Duration::ZERO,
            reader: channel.reader(service),
            position: None,
            stored: Duration::ZERO,
            stored_position: Bytes::new(),
            taken: BTreeSet::new(),
            failures: 0,
            buckets: KnownBuckets::default(),
            status: service
                .tasks
                .task(&format!("notifications/{}", channel.target.name())),
            refusal: None,
        }
    }

    /// Delivers events until the gateway stops.
    pub(super) async fn run(mut self) {
        let arn = self.channel.target.arn(&self.channel.region);
        tracing::info!(arn, "buckets can send notifications to this target");
        while !self.is_stopping() {
            let turn = self.turn().await;
            match self.refusal.take() {
                Some(why) => self.status.end(StepOutcome::Failed(why)),
                None => self.status.end_with(&turn),
            }
            let pause = turn.unwrap_or_else(|error| {
                tracing::warn!(arn, %error, "notifications wait until the change log can be read");
                tuning::NOTIFY_TROUBLE
            });
            self.rest(pause).await;
        }
    }

    fn is_stopping(&self) -> bool {
        *self.stop.borrow()
    }

    fn now(&self) -> Duration {
        self.channel.clock.monotonic()
    }

    /// Waits, but not longer than until the gateway stops, or the target has taken a test message.
    async fn rest(&mut self, pause: Duration) {
        let clock = &self.channel.clock;
        // Only an entry can bring the next event. All other pauses are for deliveries that are not finished.
        let awaits_events = pause == tuning::NOTIFY_EVERY;
        let timer = if awaits_events {
            clock.next_round(pause)
        } else {
            clock.sleep(pause)
        };
        let own_change = async {
            // The sender lives as long as the service.
            self.own_changes.changed().await.ok();
            let left =
                (self.log_read_at + tuning::NOTIFY_SPACING).saturating_sub(clock.monotonic());
            if !left.is_zero() {
                clock.sleep(left).await;
            }
        };
        tokio::select! {
            () = timer => {}
            () = own_change, if awaits_events => {}
            () = stopped(&mut self.stop) => {}
            () = self.channel.works.notified() => self.failures = 0,
        }
    }

    async fn page(&mut self, position: &Bytes) -> Result<NoticePage, S3Error> {
        self.own_changes.mark_unchanged();
        self.log_read_at = self.now();
        let channel = self.channel;
        let is_target = |arn: &str| channel.is_named_by(arn);
        let buckets = &mut self.buckets;
        let page = notices_after(self.service, position, buckets, &is_target);
        page.await
    }

    /// Delivers what there is, if no other gateway does. Returns how long to wait before the next turn.
    async fn turn(&mut self) -> Result<Duration, S3Error> {
        let Some(position) = self.position.clone() else {
            return self.find_position().await;
        };
        let page = self.page(&position).await?;
        // In an idle store the position does not move, and storing it again would only wake the disks.
        let is_stored = page.end == self.stored_position
            || self.now().saturating_sub(self.stored) < tuning::NOTIFY_STORE_EVERY;
        if page.notices.is_empty() && !page.more && !page.gap && is_stored {
            self.position = Some(page.end);
            self.channel.metrics.lag.set(0);
            return Ok(tuning::NOTIFY_EVERY);
        }
        let Some(stored) = self.reader.position(self.service).await? else {
            self.channel.metrics.lag.set(0);
            return Ok(tuning::NOTIFY_STANDBY);
        };
        if stored > position {
            // Another gateway has delivered these events.
            self.position = Some(stored);
            return Ok(Duration::ZERO);
        }
        // After a restore from a backup, the stored position can be older than the own one, which no longer exists.
        let begin = if page.gap { stored } else { position };
        self.deliver(begin).await
    }

    /// Begins at the stored position.
    async fn find_position(&mut self) -> Result<Duration, S3Error> {
        self.position = self.reader.position(self.service).await?;
        self.stored = self.now();
        self.stored_position = self.position.clone().unwrap_or_default();
        Ok(match self.position {
            Some(_) => Duration::ZERO,
            None => tuning::NOTIFY_STANDBY,
        })
    }

    /// Stores the position, and that this gateway reads. Returns whether it may go on.
    async fn renew(&mut self, position: &Bytes) -> Result<bool, S3Error> {
        self.stored = self.now();
        self.stored_position = position.clone();
        self.reader.renew(self.service, position).await
    }

    /// Delivers page by page, and releases the position at the end.
    async fn deliver(&mut self, mut position: Bytes) -> Result<Duration, S3Error> {
        if !self.renew(&position).await? {
            return Ok(tuning::NOTIFY_STANDBY);
        }
        let mut busy = self.now();
        let pause = loop {
            let page = self.page(&position).await?;
            if page.gap {
                self.note_gap();
            }
            self.status.begin();
            let sent = self.send(&page, &mut position).await?;
            match sent {
                Sent::All if page.more || !page.notices.is_empty() => {
                    self.status.end(StepOutcome::MoreWork);
                    busy = self.now();
                }
                Sent::All if self.now().saturating_sub(busy) >= tuning::NOTIFY_LINGER => {
                    break tuning::NOTIFY_EVERY;
                }
                Sent::All => self.rest(tuning::NOTIFY_EVERY).await,
                Sent::Failed(why) => break self.note_failure(&why),
                Sent::Stopped => break Duration::ZERO,
            }
            if self.is_stopping() {
                break Duration::ZERO;
            }
            let is_due = self.now().saturating_sub(self.stored) >= tuning::NOTIFY_RENEW;
            if is_due && !self.renew(&position).await? {
                return Ok(tuning::NOTIFY_STANDBY);
            }
        };
        self.reader.release(self.service, &position).await?;
        self.stored_position = position;
        Ok(pause)
    }

    /// Sends the notices of a page, and moves the position behind what the target has taken.
    async fn send(&mut self, page: &NoticePage, position: &mut Bytes) -> Result<Sent, S3Error> {
        let begin = position.clone();
        let taken = Mutex::new(std::mem::take(&mut self.taken));
        let outcome = self.send_lanes(page, position, &taken).await;
        let mut taken = ignore_poison(taken.into_inner());
        let first = page
            .notices
            .iter()
            .find(|notice| !taken.contains(notice.position()));
        let lag = match first {
            Some(first) => {
                position.clone_from(&first.before);
                taken.retain(|one| *one > *position);
                self.taken = taken;
                Some(first)
            }
            None => {
                position.clone_from(&page.end);
                page.notices.last().filter(|_| page.more)
            }
        };
        self.show_lag(lag);
        if *position != begin {
            self.failures = 0;
        }
        self.position = Some(position.clone());
        outcome
    }

    /// Sends the notices on all lanes at once, and renews the position until the last lane is done.
    async fn send_lanes(
        &mut self,
        page: &NoticePage,
        position: &Bytes,
        taken: &Mutex<BTreeSet<Bytes>>,
    ) -> Result<Sent, S3Error> {
        if page.notices.is_empty() {
            return Ok(Sent::All);
        }
        let channel = self.channel;
        let lanes = (0..LANES).map(|lane| channel.send_lane(lane, &page.notices, taken));
        let mut lanes = pin!(join_all(lanes));
        let mut stop = self.stop.clone();
        let sent = loop {
            tokio::select! {
                biased;
                sent = &mut lanes => break sent,
                () = stopped(&mut stop) => {
                    // What is on its way may still arrive.
                    tokio::select! {
                        _ = &mut lanes => {}
                        () = channel.clock.sleep(tuning::NOTIFY_STOP) => {}
                    }
                    return Ok(Sent::Stopped);
                }
                () = channel.clock.sleep(tuning::NOTIFY_RENEW) => {
                    if !self.renew(position).await? {
                        return Ok(Sent::Stopped);
                    }
                }
            }
        };
        Ok(match sent.into_iter().find_map(Result::err) {
            Some(why) => Sent::Failed(why),
            None => Sent::All,
        })
    }

    /// Shows how old the oldest event is that is left.
    fn show_lag(&self, oldest: Option<&Notice>) {
        let now = self.channel.clock.wall();
        let age = oldest.map_or(0, |notice| now.saturating_sub(notice.time_ms()));
        let seconds = i64::try_from(age / 1_000).unwrap_or(i64::MAX);
        self.channel.metrics.lag.set(seconds);
    }

    fn note_gap(&self) {
        self.channel.metrics.gaps.increment();
        tracing::error!(
            target_name = self.channel.target.name(),
            "notifications were lost: the change log no longer has the changes after the stored position"
        );
    }

    /// Logs a failure. Returns how long to wait before the next attempt.
    fn note_failure(&mut self, why: &str) -> Duration {
        let pause = tuning::NOTIFY_PAUSE.saturating_mul(1 << self.failures.min(16));
        let pause = pause.min(tuning::NOTIFY_PAUSE_MAX);
        self.failures = self.failures.saturating_add(1);
        self.refusal = Some(why.to_owned());
        tracing::warn!(
            target_name = self.channel.target.name(),
            why,
            next_attempt_in = ?pause,
            "a target does not take notifications, which wait in the change log"
        );
        pause
    }
}

impl Channel {
    /// Sends the notices of a lane one after the other, until one fails.
    async fn send_lane(
        &self,
        lane: usize,
        notices: &[Notice],
        taken: &Mutex<BTreeSet<Bytes>>,
    ) -> Result<(), String> {
        let own = notices.iter().filter(|notice| notice.lane(LANES) == lane);
        for notice in own {
            if lock(taken).contains(notice.position()) {
                continue;
            }
            let message = notice.message(&self.region);
            let sent = self.send(lane, notice.path(), message).await;
            sent.inspect_err(|_| self.metrics.failed.increment())?;
            self.metrics.delivered.increment();
            lock(taken).insert(notice.position().clone());
        }
        Ok(())
    }
}

/// Waits until the gateway stops.
async fn stopped(stop: &mut watch::Receiver<bool>) {
    // The sender lives as long as the gateway.
    drop(stop.wait_for(|stops| *stops).await);
}
