//! Divides the time of a disk between clients and repair.
//!
//! Repair uses a disk in steps: a read for a rebuild, or a write of one. A disk with clients does one step at a time, so
//! a request finds at most one step ahead of it. A step begins as soon as no request of a client is in progress, or else
//! after a pause in proportion to the last step:
//!
//! ```text
//!   few requests    step step step request step step request request step step
//!   always busy     step+requests  requests............  step+requests  requests............
//! ```
//!
//! The pause follows the measured time, so that it suits both hard disks and SSDs.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_world::{Clock, lock};
use tokio::sync::{Mutex as AsyncMutex, MutexGuard, Notify};

use crate::tuning::{CLIENTS_EXPECTED_FOR, REPAIR_PAUSE_FACTOR, REPAIR_PAUSE_MAX};

/// The reads and writes of clients that need the disk. Reads from the page cache do not count.
#[derive(Debug, Default)]
struct Requests {
    in_progress: usize,
    last_ended_at: Option<Duration>,
}

/// Decides when a step of repair may use a disk.
#[derive(Debug)]
pub(super) struct DiskShare {
    clock: Arc<dyn Clock>,
    requests: Mutex<Requests>,
    /// Notified when the last request in progress ends.
    idle: Notify,
    /// The time from which the next step no longer waits for clients. It is locked during a step.
    step_due: AsyncMutex<Duration>,
}

/// A read or write of a client. It is in progress until this is dropped.
#[derive(Debug)]
pub(super) struct ClientRequest(Arc<DiskShare>);

/// The right to do one step of repair. The step ends when this is dropped.
#[derive(Debug)]
pub(super) struct RepairTurn<'a> {
    clock: &'a dyn Clock,
    began: Duration,
    step_due: MutexGuard<'a, Duration>,
}

impl DiskShare {
    pub(super) fn new(clock: &Arc<dyn Clock>) -> Self {
        Self {
            clock: Arc::clone(clock),
            requests: Mutex::default(),
            idle: Notify::new(),
            step_due: AsyncMutex::default(),
        }
    }

    /// Notes that a request of a client begins. It never waits.
    pub(super) fn begin_request(self: &Arc<Self>) -> ClientRequest {
        lock(&self.requests).in_progress += 1;
        ClientRequest(Arc::clone(self))
    }

    /// Whether clients use the disk, or have done so lately.
    pub(super) fn has_clients(&self) -> bool {
        let now = self.clock.monotonic();
        let requests = lock(&self.requests);
        let is_recent = |ended_at: Duration| now < ended_at + CLIENTS_EXPECTED_FOR;
        requests.in_progress > 0 || requests.last_ended_at.is_some_and(is_recent)
    }

    /// Waits until a step may begin. Steps get their turns in the order of their arrival.
    pub(super) async fn turn(&self) -> RepairTurn<'_> {
        let step_due = self.step_due.lock().await;
        // This is created before the requests are counted, so that it cannot miss the end of the last one.
        let idle = self.idle.notified();
        let is_busy = lock(&self.requests).in_progress > 0;
        let pause = step_due.saturating_sub(self.clock.monotonic());
        if is_busy && !pause.is_zero() {
            tokio::select! {
                biased;
                () = idle => {}
                () = self.clock.sleep(pause) => {}
            }
        }
        RepairTurn {
            clock: self.clock.as_ref(),
            began: self.clock.monotonic(),
            step_due,
        }
    }

    /// Like [`DiskShare::turn`], but a disk without clients needs no turn. Its writes then share their syncs, and reads
    /// do not wait for them.
    pub(super) async fn turn_to_write(&self) -> Option<RepairTurn<'_>> {
        if self.has_clients() {
            Some(self.turn().await)
        } else {
            None
        }
    }
}

impl Drop for ClientRequest {
    fn drop(&mut self) {
        let now = self.0.clock.monotonic();
        let mut requests = lock(&self.0.requests);
        requests.in_progress -= 1;
        requests.last_ended_at = Some(now);
        let is_idle = requests.in_progress == 0;
        drop(requests);
        if is_idle {
            self.0.idle.notify_waiters();
        }
    }
}

impl Drop for RepairTurn<'_> {
    fn drop(&mut self) {
        let now = self.clock.monotonic();
        let pause = now.saturating_sub(self.began) * REPAIR_PAUSE_FACTOR;
        *self.step_due = now + pause.min(REPAIR_PAUSE_MAX);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use cairn_world::sim::SimClock;
    use futures_util::FutureExt as _;

    use super::*;

    const STEP: Duration = Duration::from_millis(10);
    const MOMENT: Duration = Duration::from_micros(1);

    /// A disk whose last step has just ended, after it took this long.
    fn after_step(took: Duration) -> (Arc<DiskShare>, SimClock) {
        let clock = SimClock::new();
        let shared_clock: Arc<dyn Clock> = Arc::new(clock.clone());
        let share = Arc::new(DiskShare::new(&shared_clock));
        let turn = share.turn().now_or_never().unwrap();
        clock.advance(took);
        drop(turn);
        (share, clock)
    }

    #[test]
    fn steps_follow_one_at_a_time_and_without_a_pause_while_no_client_waits() {
        let (share, _) = after_step(STEP);
        drop(share.begin_request());
        let first = share.turn().now_or_never().unwrap();
        let mut second = pin!(share.turn());
        assert!(second.as_mut().now_or_never().is_none());
        drop(first);
        assert!(second.now_or_never().is_some());
    }

    #[test]
    fn a_step_begins_when_the_last_request_ends() {
        let (share, _) = after_step(STEP);
        let requests = [share.begin_request(), share.begin_request()];
        let mut turn = pin!(share.turn());
        for request in requests {
            assert!(turn.as_mut().now_or_never().is_none());
            drop(request);
        }
        assert!(turn.now_or_never().is_some());
    }

    #[test]
    fn a_disk_that_is_always_busy_does_a_step_after_a_bounded_pause() {
        let stall = Duration::from_secs(30);
        for (took, pause) in [
            (STEP, STEP * REPAIR_PAUSE_FACTOR),
            (stall, REPAIR_PAUSE_MAX),
        ] {
            let (share, clock) = after_step(took);
            let _request = share.begin_request();
            let mut turn = pin!(share.turn());
            assert!(turn.as_mut().now_or_never().is_none());
            clock.advance(pause - MOMENT);
            assert!(turn.as_mut().now_or_never().is_none());
            clock.advance(MOMENT);
            assert!(turn.now_or_never().is_some());
        }
    }

    #[test]
    fn writes_need_a_turn_only_while_clients_are_expected() {
        let (share, clock) = after_step(STEP);
        let _reading = share.turn().now_or_never().unwrap();
        let may_write = || share.turn_to_write().now_or_never().is_some();
        assert!(may_write());
        drop(share.begin_request());
        clock.advance(CLIENTS_EXPECTED_FOR - MOMENT);
        assert!(!may_write());
        clock.advance(MOMENT);
        assert!(may_write());
    }
}
