//! A client's socket with the timeouts that hyper and TCP do not have.
//!
//! ```text
//!   HTTP/1   Idle ──first byte──> Head ──request parsed──> Busy ──response sent──> Idle
//!            60 s                 10 s                     minimum rate of the body
//!   HTTP/2   Idle ──first request──> Busy ──last response sent──> Idle
//!   upgrade  Busy until the end
//! ```
//!
//! The connection is closed if the client sends nothing, sends a head too slowly, or does not read
//! what the server writes. For HTTP/1 the module also follows the [`Framing`] and passes one
//! request at a time to hyper.
//!
//! hyper considers a response sent once all of it is in hyper's buffer. While this buffer waits for
//! the client, only the timeout for writing applies. The idle time begins when the buffer has been
//! written.
//!
//! If a response is sent before the whole request has been received, the socket is closed with a
//! *lingering close*: the server first reads and discards the rest. Closing a socket with unread
//! data resets the connection, and the client may lose the response (RFC 9112, 9.6).

use std::future::Future;
use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use bytes::{Buf as _, BytesMut};
use cairn_model::limits;
use cairn_world::{Clock, lock};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio::sync::Notify;

use super::framing::{Framing, FramingError};
use crate::tuning;
use crate::websocket::Takeover;

/// The bytes that a client may have to read before the socket accepts more.
const UNREAD_LEN: u64 = 128 << 10;
/// The maximum time for which a socket may accept nothing.
const WRITE_PATIENCE: Duration =
    Duration::from_secs(limits::BODY_RATE_WINDOW_SECS + UNREAD_LEN / limits::BODY_RATE_MIN);
/// The size of the buffer for discarded data.
const WASTE_LEN: usize = 16 << 10;
/// The first bytes that an HTTP/2 client sends.
const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The first byte of a TLS handshake.
pub(super) const TLS_HANDSHAKE: u8 = 0x16;

type Sleep = Pin<Box<dyn Future<Output = ()> + Send>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Idle,
    Head,
    Busy,
}

/// The protocol of a client, as its first bytes show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Spoken {
    Nothing,
    Http1,
    Http2,
    Tls,
}

impl Spoken {
    /// Determines the protocol. Returns `None` if more bytes are needed.
    fn of(first: &[u8]) -> Option<Self> {
        if first.first() == Some(&TLS_HANDSHAKE) {
            return Some(Self::Tls);
        }
        match (first.starts_with(PREFACE), PREFACE.starts_with(first)) {
            (true, _) => Some(Self::Http2),
            (false, true) => None,
            (false, false) => Some(Self::Http1),
        }
    }
}

/// The protocol of the connection, with the state needed to follow it.
#[derive(Debug)]
enum Protocol {
    Unknown,
    Http1(Framing),
    /// HTTP/2 frames its requests unambiguously.
    Http2,
    /// Another protocol follows HTTP/1, and has timeouts of its own.
    Other(Takeover),
}

/// The state that the socket and the requests of a connection share.
#[derive(Debug)]
struct State {
    phase: Phase,
    protocol: Protocol,
    /// The start of the current idle time or head.
    since: Duration,
    /// The number of requests whose responses have not been sent yet.
    open: usize,
    /// The task that waits to read. hyper asks for the next head before it has sent the current
    /// response.
    reader: Option<Waker>,
    /// Until this time the reader need not be woken for an idle connection: the socket wakes it when data arrives, and its
    /// timer wakes it no later than the idle timeout.
    wakes_itself_until: Duration,
    /// The idle time after which the connection can be closed for a new one.
    closable_after: Duration,
    /// Whether the head of a request has ever been complete.
    is_used: bool,
    /// Whether closing the socket could lose the end of a response.
    is_delivering: bool,
}

impl State {
    /// Returns how many of the next bytes hyper may receive now.
    fn pass(&mut self, bytes: &[u8], clock: &dyn Clock) -> usize {
        let passed = match &mut self.protocol {
            Protocol::Http1(framing) => framing.pass(bytes),
            Protocol::Unknown => bytes.len(),
            Protocol::Http2 | Protocol::Other(_) => return bytes.len(),
        };
        if self.phase == Phase::Idle && passed > 0 {
            (self.phase, self.since) = (Phase::Head, clock.monotonic());
        }
        passed
    }
}

/// The part of the state that determines the timeout for reading.
struct Reading {
    phase: Phase,
    is_h2: bool,
    since: Duration,
}

/// The handle with which requests access the state of their connection.
#[derive(Clone, Debug)]
pub(super) struct Exchange {
    state: Arc<Mutex<State>>,
    clock: Arc<dyn Clock>,
    asked_to_close: Arc<Notify>,
    /// Ends the idle time of an HTTP/2 connection early.
    go_away: Arc<Notify>,
}

impl Exchange {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        let state = State {
            phase: Phase::Idle,
            protocol: Protocol::Unknown,
            since: clock.monotonic(),
            open: 0,
            reader: None,
            wakes_itself_until: Duration::ZERO,
            closable_after: tuning::UNUSED_CLOSABLE_AFTER,
            is_used: false,
            is_delivering: false,
        };
        Self {
            state: Arc::new(Mutex::new(state)),
            clock,
            asked_to_close: Arc::default(),
            go_away: Arc::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    fn pass(&self, bytes: &[u8]) -> usize {
        self.state().pass(bytes, self.clock.as_ref())
    }

    /// Selects HTTP/1, with one request at a time. The time spent on the first bytes counts towards
    /// the timeout.
    pub(super) fn http1(&self) {
        self.state().protocol = Protocol::Http1(Framing::default());
    }

    /// Selects HTTP/2, with concurrent requests.
    pub(super) fn http2(&self) {
        let mut state = self.state();
        state.phase = Phase::Idle;
        state.protocol = Protocol::Http2;
    }

    /// Selects the protocol that follows after the current response.
    pub(super) fn hand_over(&self, takeover: Takeover) {
        self.state().protocol = Protocol::Other(takeover);
    }

    /// Returns the protocol that follows HTTP, if there is one.
    pub(super) fn takeover(&self) -> Option<Takeover> {
        match &self.state().protocol {
            Protocol::Other(takeover) => Some(takeover.clone()),
            _ => None,
        }
    }

    /// Records that the head of a request is complete. Returns the error in its framing, if there
    /// is one.
    pub(super) fn begin(&self) -> Option<FramingError> {
        let mut state = self.state();
        state.phase = Phase::Busy;
        state.open += 1;
        state.closable_after = tuning::CLOSABLE_AFTER;
        state.is_used = true;
        match &mut state.protocol {
            Protocol::Http1(framing) => framing.begin(),
            _ => None,
        }
    }

    /// Returns whether the whole request has been received.
    pub(super) fn is_sent(&self) -> bool {
        match &self.state().protocol {
            Protocol::Http1(framing) => !framing.is_unfinished(),
            _ => true,
        }
    }

    /// Returns the error in the chunked framing of the body, if there is one.
    pub(super) fn broken(&self) -> Option<FramingError> {
        match &self.state().protocol {
            Protocol::Http1(framing) => framing.broken(),
            _ => None,
        }
    }

    /// Records that a response has been sent or abandoned.
    pub(super) fn end(&self) {
        let mut state = self.state();
        state.open = state.open.saturating_sub(1);
        if state.open > 0 {
            return;
        }
        if !matches!(state.protocol, Protocol::Other(_)) {
            state.phase = Phase::Idle;
        }
        state.since = self.clock.monotonic();
        if let Protocol::Http1(framing) = &mut state.protocol {
            framing.end();
            if framing.in_head() {
                state.phase = Phase::Head;
            }
        }
        // The reader of HTTP/1 is the current task. Waking it would poll it again, and rouse another thread for that.
        if state.phase == Phase::Idle && state.since < state.wakes_itself_until {
            return;
        }
        if let Some(reader) = state.reader.take() {
            reader.wake();
        }
    }

    /// Records that the client has received all data that was waiting for it. If this was the end
    /// of a response, the idle time begins.
    fn taken(&self) {
        let mut state = self.state();
        state.is_delivering = false;
        if state.phase == Phase::Idle {
            state.since = self.clock.monotonic();
            if let Some(reader) = state.reader.take() {
                reader.wake();
            }
        }
    }

    /// Returns the start of the idle time, if the connection can be closed for a new one.
    pub(super) fn closable_since(&self, now: Duration) -> Option<Duration> {
        let state = self.state();
        let is_idle = (state.phase == Phase::Idle || !state.is_used) && !state.is_delivering;
        (is_idle && now >= state.since + state.closable_after).then_some(state.since)
    }

    /// Counts the wait for a place towards the time that the client has for its first request.
    pub(super) fn note_wait(&self, waited: Duration) {
        let left = tuning::UNUSED_CLOSABLE_AFTER.saturating_sub(waited);
        self.state().closable_after = left.max(tuning::QUEUED_CLOSABLE_AFTER);
    }

    pub(super) fn ask_to_close(&self) {
        self.asked_to_close.notify_one();
    }

    /// Completes when the connection has been asked to close and is still idle. The caller polls the connection first, so a
    /// request that has just arrived is served.
    ///
    /// HTTP/2 first gets a GOAWAY frame, which tells the client which requests it can repeat. The connection ends when the
    /// client responds, or else when it is asked again.
    pub(super) async fn displaced(&self) {
        let mut is_warned = false;
        loop {
            self.asked_to_close.notified().await;
            let now = self.clock.monotonic();
            let Some(since) = self.closable_since(now) else {
                continue;
            };
            let mut state = self.state();
            if is_warned || !matches!(state.protocol, Protocol::Http2) {
                return;
            }
            is_warned = true;
            state.closable_after = now.saturating_sub(since) + tuning::GOAWAY_ROUND_TRIP;
            self.go_away.notify_one();
        }
    }

    /// Completes when the connection has had no request for the idle timeout, or slightly later, or has to make room.
    pub(super) async fn idle(&self) {
        let patience = Duration::from_secs(limits::IDLE_TIMEOUT_SECS);
        loop {
            let left = {
                let state = self.state();
                let idle = self.clock.monotonic().saturating_sub(state.since);
                match state.open {
                    0 => patience.saturating_sub(idle),
                    _ => patience,
                }
            };
            if left.is_zero() {
                return;
            }
            tokio::select! {
                () = self.clock.sleep(left) => {}
                () = self.go_away.notified() => return,
            }
        }
    }
}

/// The state of a lingering close.
struct LingeringClose {
    /// The time until the next check whether the client still sends.
    sleep: Sleep,
    checks: u32,
    /// Whether the client has sent anything since the last check.
    sends: bool,
}

/// The timer for reading.
struct ReadTimer {
    phase: Phase,
    /// The timer does not fire before this time.
    due: Duration,
    sleep: Sleep,
}

/// A socket with timeouts.
pub(super) struct Connection<S> {
    inner: S,
    exchange: Exchange,
    /// Data that has been read but not passed to hyper yet.
    kept: BytesMut,
    reading: Option<ReadTimer>,
    writing: Option<Sleep>,
    lingering: Option<LingeringClose>,
}

impl<S> Connection<S> {
    pub(super) fn new(inner: S, exchange: Exchange) -> Self {
        Self {
            inner,
            exchange,
            kept: BytesMut::new(),
            reading: None,
            writing: None,
            lingering: None,
        }
    }

    /// Returns whether the client may still send data that is not read.
    fn may_receive_more(&self) -> bool {
        match &self.exchange.state().protocol {
            Protocol::Http1(framing) => framing.is_unfinished() || !self.kept.is_empty(),
            _ => false,
        }
    }

    /// Checks the timeout of the current phase. It applies to the phase as a whole, not to each
    /// byte.
    ///
    /// A timer is kept over several requests and only adjusted when it fires. This takes one timer
    /// per minute instead of one per request.
    fn read_deadline(&mut self, now: &Reading, context: &mut Context<'_>) -> Poll<io::Error> {
        let patience = match now.phase {
            Phase::Busy => return Poll::Pending,
            Phase::Idle if self.writing.is_some() => return Poll::Pending,
            Phase::Head => limits::HEADER_TIMEOUT_SECS,
            // An idle HTTP/2 client first gets a GOAWAY frame and time to react to it.
            Phase::Idle if now.is_h2 => {
                limits::IDLE_TIMEOUT_SECS + tuning::GOAWAY_PATIENCE.as_secs()
            }
            Phase::Idle => limits::IDLE_TIMEOUT_SECS,
        };
        let clock = &self.exchange.clock;
        let due = now.since + Duration::from_secs(patience);
        let start = || ReadTimer {
            phase: now.phase,
            due,
            sleep: clock.sleep(due.saturating_sub(clock.monotonic())),
        };
        let kept = self.reading.take().filter(|timer| timer.phase == now.phase);
        let mut timer = kept.unwrap_or_else(start);
        while timer.sleep.as_mut().poll(context).is_ready() {
            if clock.monotonic() >= due {
                return Poll::Ready(io::ErrorKind::TimedOut.into());
            }
            timer = start();
        }
        self.reading = Some(timer);
        Poll::Pending
    }

    fn written<T>(
        &mut self,
        context: &mut Context<'_>,
        outcome: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if outcome.is_ready() {
            if self.writing.take().is_some() {
                self.exchange.taken();
            }
            return outcome;
        }
        self.exchange.state().is_delivering = true;
        let clock = &self.exchange.clock;
        let sleep = self
            .writing
            .get_or_insert_with(|| clock.sleep(WRITE_PATIENCE));
        sleep
            .as_mut()
            .poll(context)
            .map(|()| Err(io::ErrorKind::TimedOut.into()))
    }
}

impl<S: AsyncRead + Unpin> Connection<S> {
    /// Determines the protocol of the client. The bytes read for this are kept for hyper.
    pub(super) async fn sniff(&mut self) -> io::Result<Spoken> {
        let mut first = BytesMut::new();
        let spoken = loop {
            if let Some(spoken) = Spoken::of(&first) {
                break spoken;
            }
            let mut limited = (&mut *self).take((PREFACE.len() - first.len()) as u64);
            if limited.read_buf(&mut first).await? == 0 {
                break Spoken::Nothing;
            }
        };
        self.kept = first;
        Ok(spoken)
    }

    /// Reads data and passes on what hyper may receive. Returns `None` if hyper must first send the
    /// response to the last request.
    fn poll_passing(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Option<io::Result<()>>> {
        if self.kept.is_empty() {
            let before = buffer.filled().len();
            let polled = Pin::new(&mut self.inner).poll_read(context, buffer);
            let read = buffer.filled().get(before..).unwrap_or_default();
            if read.is_empty() {
                return polled.map(Some);
            }
            let passed = self.exchange.pass(read);
            self.kept
                .extend_from_slice(read.get(passed..).unwrap_or_default());
            buffer.set_filled(before + passed);
            return Poll::Ready((passed > 0).then_some(Ok(())));
        }
        let shown = self.kept.len().min(buffer.remaining());
        let shown = self.kept.get(..shown).unwrap_or_default();
        let passed = self.exchange.pass(shown);
        buffer.put_slice(shown.get(..passed).unwrap_or_default());
        self.kept.advance(passed);
        if self.kept.is_empty() {
            self.kept = BytesMut::new();
        }
        Poll::Ready((passed > 0).then_some(Ok(())))
    }

    /// Performs a lingering close: discards data until the client closes the connection, stops
    /// sending, or exceeds the time limit.
    fn poll_linger(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.exchange.state().is_delivering = true;
        let clock = &self.exchange.clock;
        let lingering = self.lingering.get_or_insert_with(|| LingeringClose {
            sleep: clock.sleep(tuning::LINGER_TIMEOUT),
            checks: 0,
            sends: false,
        });
        let mut waste = [MaybeUninit::uninit(); WASTE_LEN];
        loop {
            let mut buffer = ReadBuf::uninit(&mut waste);
            match Pin::new(&mut self.inner).poll_read(context, &mut buffer) {
                Poll::Ready(Ok(())) if !buffer.filled().is_empty() => lingering.sends = true,
                Poll::Ready(_) => return Poll::Ready(()),
                Poll::Pending => break,
            }
        }
        while lingering.sleep.as_mut().poll(context).is_ready() {
            lingering.checks += 1;
            if !lingering.sends || lingering.checks >= tuning::LINGER_CHECKS_MAX {
                return Poll::Ready(());
            }
            lingering.sends = false;
            lingering.sleep = clock.sleep(tuning::LINGER_TIMEOUT);
        }
        Poll::Pending
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Connection<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        let awaits_socket = match this.poll_passing(context, buffer) {
            Poll::Ready(Some(outcome)) => return Poll::Ready(outcome),
            Poll::Ready(None) => false,
            Poll::Pending => true,
        };
        let now = {
            let mut state = this.exchange.state();
            match &mut state.reader {
                Some(reader) => reader.clone_from(context.waker()),
                None => state.reader = Some(context.waker().clone()),
            }
            // The timer of another phase is about to be replaced, except during a request.
            let stays = |timer: &&ReadTimer| [timer.phase, Phase::Busy].contains(&state.phase);
            let timer = this
                .reading
                .as_ref()
                .filter(|timer| awaits_socket && stays(timer));
            state.wakes_itself_until = timer.map_or(Duration::ZERO, |timer| timer.due);
            Reading {
                phase: state.phase,
                is_h2: matches!(state.protocol, Protocol::Http2),
                since: state.since,
            }
        };
        this.read_deadline(&now, context).map(Err)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Connection<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.inner).poll_write(context, bytes);
        self.written(context, outcome)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.inner).poll_write_vectored(context, slices);
        self.written(context, outcome)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let outcome = Pin::new(&mut self.inner).poll_flush(context);
        self.written(context, outcome)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.lingering.is_none() {
            let outcome = Pin::new(&mut self.inner).poll_shutdown(context);
            let outcome = ready!(self.written(context, outcome));
            if outcome.is_err() || !self.may_receive_more() {
                return Poll::Ready(outcome);
            }
        }
        self.poll_linger(context).map(Ok)
    }
}

#[cfg(test)]
mod tests;
