//! Limits the chunks that a gateway writes to a pool of disks at the same time.
//!
//! Once the disks are busy, further concurrent chunks only shorten their writes and lengthen their queues, so the
//! throughput would fall as the load rises. Such chunks wait here for a turn instead. The limit grows while chunks wait
//! although the disks keep up, and shrinks while the disks are behind.
//!
//! Accounts get turns in alternation. A new upload is refused if its wait would be long, before its body is read.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_model::DomainId;
use cairn_world::{Clock, lock};
use tokio::sync::oneshot;

use crate::{WriteError, memory, tuning};

/// The queues by pool.
#[derive(Debug, Default)]
pub(crate) struct WriteQueues(Mutex<BTreeMap<u8, WriteQueue>>);

impl WriteQueues {
    pub(crate) fn of(&self, pool: u8) -> WriteQueue {
        lock(&self.0).entry(pool).or_default().clone()
    }
}

/// The chunks of one pool that are being written, and those that wait.
#[derive(Clone, Debug, Default)]
pub(crate) struct WriteQueue(Arc<Mutex<State>>);

/// Whether a chunk may be refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Entry {
    /// It is the first chunk of its upload, so no work is lost.
    First,
    Later,
}

/// The order of the waiting chunks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    /// The bytes that the account would have written by the end of the chunk, if it had always had chunks waiting.
    round: u64,
    ticket: u64,
}

#[derive(Debug)]
struct Waiter {
    account: DomainId,
    length: u64,
    since: Duration,
    /// [`State::granted`] at that time.
    granted_before: u64,
    /// The chunk has its turn when this is dropped.
    _wake: oneshot::Sender<()>,
}

#[derive(Debug, Default)]
struct State {
    /// The bytes by which the limit exceeds [`tuning::WRITING_MIN`].
    raised_by: u64,
    /// The bytes of the chunks that have a turn.
    writing: u64,
    /// The bytes of all chunks that have got a turn after a wait.
    granted: u64,
    /// The round of the last of them.
    round: u64,
    tickets: u64,
    waiting: BTreeMap<Place, Waiter>,
}

impl State {
    fn limit(&self) -> u64 {
        tuning::WRITING_MIN + self.raised_by
    }

    /// Returns the place of a new chunk: behind those of its own account.
    fn next_place(&self, account: DomainId, length: u64) -> Place {
        let mut waiting = self.waiting.iter().rev();
        let last = waiting.find(|(_, waiter)| waiter.account == account);
        Place {
            round: last.map_or(self.round, |(place, _)| place.round) + length,
            ticket: self.tickets,
        }
    }

    /// Estimates the wait at a place from the progress since the oldest waiting chunk arrived. The chunks that are being
    /// written count as complete, so a short stall of the disks refuses nobody.
    fn expected_wait(&self, place: Place, now: Duration) -> Duration {
        let Some(oldest) = self.waiting.values().min_by_key(|waiter| waiter.since) else {
            return Duration::ZERO;
        };
        let ahead = self.waiting.range(..place).map(|(_, waiter)| waiter.length);
        let ahead = u128::from(ahead.sum::<u64>());
        let written = u128::from(self.granted - oldest.granted_before + self.limit());
        let millis = now.saturating_sub(oldest.since).as_millis() * ahead / written;
        Duration::from_millis(u64::try_from(millis).unwrap_or(u64::MAX))
    }

    /// Gives turns to the first chunks, as far as the limit allows.
    fn grant(&mut self) {
        let limit = self.limit();
        while let Some(first) = self.waiting.first_entry()
            && self.writing + first.get().length <= limit
        {
            let (place, waiter) = first.remove_entry();
            self.round = place.round;
            self.writing += waiter.length;
            self.granted += waiter.length;
        }
    }
}

impl WriteQueue {
    /// Checks whether a new upload of this account is accepted.
    ///
    /// # Errors
    /// `Overloaded` if its wait would be longer than [`tuning::WRITE_QUEUE_MAX`].
    pub(crate) fn admit(&self, account: DomainId, now: Duration) -> Result<(), WriteError> {
        let state = lock(&self.0);
        if state.expected_wait(state.next_place(account, 0), now) > tuning::WRITE_QUEUE_MAX {
            return Err(WriteError::Overloaded);
        }
        Ok(())
    }

    /// Waits for the turn of a chunk. An upload that [must not wait](memory::without_waiting) gets it at once.
    ///
    /// # Errors
    /// `Overloaded` if the first chunk of an upload turns out to wait much longer than [`WriteQueue::admit`] allows, as
    /// after a burst of uploads.
    pub(crate) async fn enter(
        &self,
        clock: &dyn Clock,
        account: DomainId,
        length: u64,
        entry: Entry,
    ) -> Result<Turn, WriteError> {
        let mut turn = Turn {
            queue: self.clone(),
            length,
            place: None,
        };
        let Some((place, mut woken)) = self.take_place(account, length, clock.monotonic()) else {
            return Ok(turn);
        };
        turn.place = Some(place);
        loop {
            tokio::select! {
                biased;
                _ = &mut woken => return Ok(turn),
                () = clock.sleep(tuning::WRITE_QUEUE_LOOK) => {}
            }
            let wait = || lock(&self.0).expected_wait(place, clock.monotonic());
            if entry == Entry::First && wait() > 2 * tuning::WRITE_QUEUE_MAX {
                return Err(WriteError::Overloaded);
            }
        }
    }

    /// Returns `None` if the chunk has its turn at once.
    fn take_place(
        &self,
        account: DomainId,
        length: u64,
        now: Duration,
    ) -> Option<(Place, oneshot::Receiver<()>)> {
        let mut state = lock(&self.0);
        let has_room = state.waiting.is_empty() && state.writing + length <= state.limit();
        if has_room || memory::is_impatient() {
            state.writing += length;
            return None;
        }
        let place = state.next_place(account, length);
        let (wake, woken) = oneshot::channel();
        let waiter = Waiter {
            account,
            length,
            since: now,
            granted_before: state.granted,
            _wake: wake,
        };
        state.tickets += 1;
        state.waiting.insert(place, waiter);
        state.grant();
        Some((place, woken))
    }

    /// Adapts the limit when a chunk is durable. `disk_wait` is how long the chunk has waited for the disks.
    pub(crate) fn note_written(&self, length: u64, disk_wait: Duration) {
        let mut state = lock(&self.0);
        if disk_wait >= 2 * tuning::DISKS_KEEP_UP {
            state.raised_by = state.raised_by.saturating_sub(length);
        } else if disk_wait < tuning::DISKS_KEEP_UP && !state.waiting.is_empty() {
            state.raised_by += length;
            state.grant();
        }
    }
}

/// The right to write a chunk, or the place in the queue for it. It ends when the value is dropped.
#[derive(Debug)]
pub(crate) struct Turn {
    queue: WriteQueue,
    length: u64,
    /// Where the chunk waits or has waited.
    place: Option<Place>,
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut state = lock(&self.queue.0);
        let waiter = self.place.and_then(|place| state.waiting.remove(&place));
        if waiter.is_none() {
            state.writing -= self.length;
        }
        state.grant();
    }
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;

    use cairn_fakes::HandClock;
    use cairn_model::limits::CHUNK_LEN_DEFAULT as CHUNK;
    use futures_util::FutureExt as _;

    use super::*;

    const TURNS: u64 = tuning::WRITING_MIN / CHUNK;

    type Waiting<'a> = Pin<Box<dyn Future<Output = Result<Turn, WriteError>> + 'a>>;

    #[derive(Default)]
    struct Scene {
        queue: WriteQueue,
    }

    impl Scene {
        fn fill(&self, clock: &HandClock) -> Vec<Turn> {
            let enter = |_| self.queue.enter(clock, DomainId(1), CHUNK, Entry::First);
            let turns = (0..TURNS).map(enter);
            turns
                .map(|turn| turn.now_or_never().unwrap().unwrap())
                .collect()
        }

        fn wait<'a>(&'a self, clock: &'a HandClock, account: u64, entry: Entry) -> Waiting<'a> {
            let mut waiting = Box::pin(self.queue.enter(clock, DomainId(account), CHUNK, entry));
            assert!(waiting.as_mut().now_or_never().is_none());
            waiting
        }
    }

    #[test]
    fn accounts_alternate_and_an_upload_whose_client_has_gone_leaves_the_queue() {
        let (scene, clock) = (Scene::default(), HandClock::new());
        let mut turns = scene.fill(&clock);
        let [gone, first, mut second, other] =
            [1, 1, 1, 2].map(|account| scene.wait(&clock, account, Entry::First));
        drop(gone);
        for next in [other, first] {
            turns.remove(0);
            turns.push(next.now_or_never().unwrap().unwrap());
        }
        assert!(second.as_mut().now_or_never().is_none());
        drop((turns, second));
        assert_eq!(lock(&scene.queue.0).writing, 0);
    }

    #[test]
    fn the_limit_grows_only_while_chunks_wait_and_the_disks_keep_up() {
        let (scene, clock) = (Scene::default(), HandClock::new());
        scene.queue.note_written(CHUNK, Duration::ZERO);
        let _turns = scene.fill(&clock);
        let mut waiting = scene.wait(&clock, 1, Entry::First);
        scene.queue.note_written(CHUNK, tuning::DISKS_KEEP_UP);
        assert!(waiting.as_mut().now_or_never().is_none());
        scene.queue.note_written(CHUNK, Duration::ZERO);
        drop(waiting.now_or_never().unwrap().unwrap());
        scene.queue.note_written(CHUNK, 2 * tuning::DISKS_KEEP_UP);
        drop(scene.wait(&clock, 1, Entry::First));
    }

    #[test]
    fn overload_refuses_new_uploads_early_and_never_those_that_have_begun() {
        let (scene, clock) = (Scene::default(), HandClock::new());
        let _turns = scene.fill(&clock);
        let burst = (0..30 * TURNS).map(|_| scene.wait(&clock, 1, Entry::First));
        let mut burst: Vec<Waiting<'_>> = burst.collect();
        let mut begun = scene.wait(&clock, 1, Entry::Later);
        let admit = |account| scene.queue.admit(DomainId(account), clock.monotonic());
        assert!(admit(1).is_ok(), "nothing is known about the disks yet");
        clock.advance(tuning::WRITE_QUEUE_LOOK);
        assert!(matches!(admit(1), Err(WriteError::Overloaded)));
        assert!(admit(2).is_ok(), "another account has no long wait");
        assert!(begun.as_mut().now_or_never().is_none());
        burst.retain_mut(|waiting| waiting.as_mut().now_or_never().is_none());
        assert_eq!(burst.len() as u64, 20 * TURNS + 1);
    }
}
