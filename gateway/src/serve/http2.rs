//! HTTP/2: hyper's builder with all limits set, and a minimum rate for each response.
//!
//! The timeouts of a connection do not help if one of its streams stalls. A client can keep the
//! flow-control window of a response closed and keep the connection busy with other requests. Each
//! stream therefore runs in a task that abandons the response if the client receives it below the
//! minimum rate.
//!
//! hyper finishes its part of a stream when it has handed over the last piece, not when this piece
//! has been sent. After that, the response could no longer be abandoned. A response therefore ends
//! only when all of its pieces have been sent.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use cairn_data::memory;
use cairn_model::limits;
use cairn_world::{Clock, lock};
use hyper::rt::Executor;
use hyper::server::conn::http2;
use hyper_util::rt::TokioTimer;

use crate::tuning;

/// The maximum size of a header list: names, values and 32 bytes per header (RFC 9113, 6.5.2),
/// including the pseudo-headers.
const HEADER_LIST_MAX: usize =
    limits::HEADERS_LEN_MAX + limits::URI_LEN_MAX + 32 * (limits::HEADERS_COUNT_MAX + 4);

/// Returns hyper's builder with all limits set.
pub(super) fn builder(streams: Streams, stream_window: u32) -> http2::Builder<Streams> {
    let mut builder = http2::Builder::new(streams);
    builder
        .timer(TokioTimer::new())
        .adaptive_window(false)
        .max_concurrent_streams(limits::STREAMS_PER_CONNECTION_MAX)
        .max_header_list_size(u32::try_from(HEADER_LIST_MAX).unwrap_or(u32::MAX))
        .initial_stream_window_size(stream_window)
        .initial_connection_window_size(tuning::CONNECTION_WINDOW)
        .max_send_buf_size(tuning::STREAM_SEND_LEN)
        .max_pending_accept_reset_streams(tuning::RESET_STREAMS_PENDING)
        .max_local_error_reset_streams(tuning::RESET_STREAMS_LOCAL)
        .keep_alive_interval(tuning::PING_EVERY)
        .keep_alive_timeout(tuning::PING_PATIENCE);
    builder
}

/// Measures how fast the client receives a response.
#[derive(Clone, Debug, Default)]
pub(super) struct Pace(Arc<Mutex<Taken>>);

#[derive(Debug, Default)]
struct Taken {
    /// The time since which the server has been waiting for the client. `None` while the client
    /// waits for the server.
    since: Option<Duration>,
    /// The sizes of the last two pieces passed to hyper. The first of them may not have been sent
    /// yet either.
    given: [usize; 2],
    /// The number of pieces that have not been sent yet.
    unsent: usize,
    /// The task that waits until all pieces have been sent.
    waiting: Option<Waker>,
}

impl Pace {
    fn taken(&self) -> MutexGuard<'_, Taken> {
        lock(&self.0)
    }

    /// Records that hyper asks for the next piece.
    pub(super) fn asked(&self) {
        self.taken().since = None;
    }

    /// Records that hyper got a piece. It asks for the next one when the client has received the
    /// previous one.
    pub(super) fn gave(&self, length: usize, now: Duration) {
        let mut taken = self.taken();
        let [_, last] = taken.given;
        taken.given = [last, length];
        taken.since = Some(now);
        taken.unsent += 1;
    }

    /// Records that a piece has been sent or abandoned.
    pub(super) fn sent(&self) {
        let mut taken = self.taken();
        taken.unsent = taken.unsent.saturating_sub(1);
        if let Some(waiting) = taken.waiting.take() {
            taken.since = None;
            drop(taken);
            waiting.wake();
        }
    }

    pub(super) fn is_sent(&self) -> bool {
        self.taken().unsent == 0
    }

    /// Completes when all pieces have been sent. The time limit for the client starts again with
    /// each piece.
    pub(super) fn poll_sent(&self, now: Duration, context: &Context<'_>) -> Poll<()> {
        let mut taken = self.taken();
        if taken.unsent == 0 {
            return Poll::Ready(());
        }
        taken.since.get_or_insert(now);
        taken.waiting = Some(context.waker().clone());
        Poll::Pending
    }

    /// Returns the time at which the client counts as too slow.
    fn deadline(&self) -> Option<Duration> {
        let taken = self.taken();
        let bytes: usize = taken.given.iter().sum();
        let patience = limits::BODY_RATE_WINDOW_SECS + bytes as u64 / limits::BODY_RATE_MIN;
        Some(taken.since? + Duration::from_secs(patience))
    }
}

/// The executor for hyper's streams.
#[derive(Clone, Debug)]
pub(super) struct Streams {
    clock: Arc<dyn Clock>,
    /// The pace of the stream whose service was just called. hyper passes the future of this stream
    /// to the executor next.
    called: Arc<Mutex<Option<Pace>>>,
}

impl Streams {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            called: Arc::default(),
        }
    }

    /// Registers a new stream. Its future follows in the same poll of the connection.
    pub(super) fn call(&self) -> Pace {
        let pace = Pace::default();
        let mut called = lock(&self.called);
        *called = Some(pace.clone());
        pace
    }
}

impl<F> Executor<F> for Streams
where
    F: Future<Output = ()> + Send + 'static,
{
    fn execute(&self, stream: F) {
        let mut called = lock(&self.called);
        let guarded = Guarded {
            stream: Box::pin(stream),
            pace: called.take().unwrap_or_default(),
            clock: Arc::clone(&self.clock),
            waiting: None,
        };
        tokio::spawn(memory::without_waiting(guarded));
    }
}

type Sleep = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The future of a stream. It ends early if the client is too slow, which drops and thereby resets
/// the stream.
struct Guarded<F> {
    stream: Pin<Box<F>>,
    pace: Pace,
    clock: Arc<dyn Clock>,
    waiting: Option<(Duration, Sleep)>,
}

impl<F: Future<Output = ()>> Future for Guarded<F> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if self.stream.as_mut().poll(context).is_ready() {
            return Poll::Ready(());
        }
        let Some(deadline) = self.pace.deadline() else {
            self.waiting = None;
            return Poll::Pending;
        };
        if self.waiting.as_ref().is_none_or(|(of, _)| *of != deadline) {
            let left = deadline.saturating_sub(self.clock.monotonic());
            self.waiting = Some((deadline, self.clock.sleep(left)));
        }
        match &mut self.waiting {
            Some((_, sleep)) => sleep.as_mut().poll(context),
            None => Poll::Pending,
        }
    }
}

#[cfg(test)]
mod tests;
