//! Decides what happens to a new connection at the limit of connections.
//!
//! The connections that have been idle for the longest time make room. If all are busy, the new connection waits briefly
//! and then gets a spare place, on which only a health check succeeds. A longer wait would keep health checks in the
//! kernel's queue behind the other clients.

use std::sync::{Arc, Weak};
use std::time::Duration;

use cairn_world::Clock;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::connection::Exchange;
use crate::tuning;

/// What a connection may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Regular,
    /// The connection exceeds the limit. It lasts for [`tuning::SPARE_CONNECTION_TIME`] at most.
    HealthChecksOnly,
}

/// The places for the connections of a port.
#[derive(Debug)]
pub(super) struct Places<'a> {
    clock: &'a dyn Clock,
    regular: &'a Arc<Semaphore>,
    spare: Arc<Semaphore>,
    /// The regular connections, including some that have ended.
    open: Vec<Weak<Exchange>>,
    /// No connection is closed before this time, because the last search found none.
    next_search: Duration,
    /// Since when connections have been waiting in the queue of the port.
    waiting_since: Duration,
    last: Admission,
}

impl<'a> Places<'a> {
    pub(super) fn new(clock: &'a dyn Clock, regular: &'a Arc<Semaphore>, spare: usize) -> Self {
        Self {
            clock,
            regular,
            spare: Arc::new(Semaphore::new(spare)),
            open: Vec::new(),
            next_search: Duration::ZERO,
            waiting_since: clock.monotonic(),
            last: Admission::Regular,
        }
    }

    /// Notes that the queue of the port was empty until now. While connections are refused, the wait does not begin again.
    pub(super) fn note_empty_queue(&mut self) {
        if self.last == Admission::Regular {
            self.waiting_since = self.clock.monotonic();
        }
    }

    /// Waits for the place of a connection that has been accepted.
    pub(super) async fn admit(&mut self) -> (OwnedSemaphorePermit, Admission) {
        let (place, admission) = loop {
            if let Ok(place) = Arc::clone(self.regular).try_acquire_owned() {
                break (place, Admission::Regular);
            }
            let now = self.clock.monotonic();
            let is_overdue =
                !self.close_idle(now) && now >= self.waiting_since + tuning::PLACE_PATIENCE;
            tokio::select! {
                biased;
                Ok(place) = Arc::clone(self.regular).acquire_owned() => break (place, Admission::Regular),
                Ok(place) = Arc::clone(&self.spare).acquire_owned(), if is_overdue => {
                    break (place, Admission::HealthChecksOnly);
                }
                () = self.clock.sleep(tuning::IDLE_SEARCH_EVERY) => {}
            }
        };
        self.last = admission;
        (place, admission)
    }

    /// Registers a regular connection, which can be closed while it is idle.
    pub(super) fn watch(&mut self, exchange: &Arc<Exchange>) {
        // Otherwise, each batch of silent connections in the queue would delay the clients behind it by the full time.
        exchange.note_wait(self.clock.monotonic().saturating_sub(self.waiting_since));
        if self.open.len() == self.open.capacity() {
            self.open.retain(|open| open.strong_count() > 0);
            self.open.reserve(self.open.len());
        }
        self.open.push(Arc::downgrade(exchange));
    }

    /// Tells the connections that have been idle for the longest time to close. Returns whether there were any.
    fn close_idle(&mut self, now: Duration) -> bool {
        if now < self.next_search {
            return false;
        }
        let open = self.open.iter().filter_map(Weak::upgrade);
        let mut idle: Vec<_> = open
            .filter_map(|exchange| Some((exchange.closable_since(now)?, exchange)))
            .collect();
        idle.sort_by_key(|(since, _)| *since);
        // A search visits every connection, so a large server closes several at once.
        for (_, exchange) in idle.iter().take(1 + self.open.len() / 256) {
            exchange.ask_to_close();
        }
        if idle.is_empty() {
            self.next_search = now + tuning::IDLE_SEARCH_EVERY;
        }
        !idle.is_empty()
    }
}
