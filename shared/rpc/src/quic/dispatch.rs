//! The server side of calls. Each stream has a task, and each frame type has a handler.
//!
//! ```text
//!   stream ─ limit reached? ─ still a member? ─ first frame ─ role allowed? ─ handler ─ answer, FIN
//!              │ Busy            │ close           │ Malformed   │ Role         │ Unserved
//! ```
//!
//! A handler is cancelled as soon as its caller no longer waits for the answer.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_wire::frame::FrameType;
use cairn_wire::metadata::Trace;
use cairn_world::Clock;
use tokio::sync::Semaphore;

use super::deadline::Deadline;
use super::error::{Refusal, StreamError};
use super::frames::{Budget, Frame, FrameReader, FrameWriter};
use super::hello::Agreed;
use super::identity::Peer;
use super::join::Admission;
use super::tcp::{Callers, TcpPort};
use super::{roles, tuning};
use crate::trace::{Context, Recorder};

/// Why a handler ended without an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Abort {
    /// Nothing was done, and the caller is told the reason.
    Refuse(Refusal),
    /// The caller has disconnected or cancelled the call.
    Gone,
}

impl From<StreamError> for Abort {
    fn from(error: StreamError) -> Self {
        match error {
            StreamError::Malformed(_) => Self::Refuse(Refusal::Malformed),
            StreamError::Refused(_) | StreamError::Lost(_) => Self::Gone,
        }
    }
}

/// Serves one frame type.
#[boxed]
pub trait Handler: Send + Sync + fmt::Debug {
    /// Answers one call. The peer's role allows it to send this frame type. The handler must check
    /// whether it allows this particular call.
    ///
    /// # Errors
    /// [`Abort::Refuse`] may only be returned if nothing was done.
    async fn handle(&self, peer: &Peer, call: &mut ServerCall) -> Result<(), Abort>;
}

/// The server side of one call.
#[derive(Debug)]
pub struct ServerCall {
    kind: FrameType,
    feature_level: u32,
    recorder: Option<Arc<Recorder>>,
    first: Option<Frame>,
    reader: FrameReader,
    writer: FrameWriter,
    /// Whether the caller may still send frames of this call after the answer.
    is_cut_short: bool,
}

impl ServerCall {
    /// Notes that the call ends before the caller has sent all of it. Its TCP connection cannot be used again then.
    pub(crate) fn cut_short(&mut self) {
        self.is_cut_short = true;
    }

    /// Waits for `work`, after the whole request has arrived. Drops it if the caller closes its TCP connection.
    pub(crate) async fn unless_gone<F: Future>(&mut self, work: F) -> Result<F::Output, Abort> {
        tokio::select! {
            biased;
            done = work => Ok(done),
            () = self.reader.closed() => Err(Abort::Gone),
        }
    }

    /// Both directions of the call after its first frame, for a handler that uses them at the same time.
    pub(super) fn directions(&mut self) -> (&mut FrameReader, &mut FrameWriter) {
        (&mut self.reader, &mut self.writer)
    }

    /// Reads what the caller still sends. If the connection were closed before, the caller would lose the answer.
    async fn discard_rest(&mut self, clock: &Arc<dyn Clock>) {
        let rest = async { while let Ok(Some(_)) = self.reader.next().await {} };
        let deadline = Deadline::after(clock, tuning::FIRST_FRAME_TIMEOUT);
        deadline.bound(rest).await;
    }

    /// Returns the feature level of the connection, which is the lower one of both sides.
    #[must_use]
    pub fn feature_level(&self) -> u32 {
        self.feature_level
    }

    /// Returns the request of a client that the message names, for logs and traces.
    pub(crate) fn context(&self, trace: Option<&Trace>) -> Option<Context> {
        Context::of_call(trace, self.recorder.as_ref())
    }

    /// Returns the next frame from the caller, beginning with the request, or `None` after the last
    /// one.
    pub(crate) async fn next_frame(&mut self) -> Result<Option<Frame>, Abort> {
        let next = match self.first.take() {
            Some(first) => Some(first),
            None => self.reader.next().await?,
        };
        match next {
            Some(frame) if frame.kind != self.kind => Err(Abort::Refuse(Refusal::Malformed)),
            next => Ok(next),
        }
    }

    /// Returns the payload of the next frame, or `None` after the last one.
    ///
    /// # Errors
    /// If the next frame does not belong to this call, or the caller has disconnected.
    #[boxed]
    pub async fn next(&mut self) -> Result<Option<Bytes>, Abort> {
        Ok(self.next_frame().await?.map(|frame| frame.payload()))
    }

    /// Sends one frame of the answer, at most `limits::WIRE_PAYLOAD_MAX` bytes.
    ///
    /// # Errors
    /// [`Abort::Gone`].
    #[boxed]
    pub async fn send(&mut self, payload: Bytes) -> Result<(), Abort> {
        self.send_pieces(vec![payload]).await
    }

    /// Sends an answer of any length, in as many frames as necessary.
    ///
    /// # Errors
    /// [`Abort::Gone`].
    pub async fn send_long(&mut self, message: Bytes) -> Result<(), Abort> {
        let sent = self.writer.send_long(self.kind, message).await;
        sent.map_err(|_| Abort::Gone)
    }

    /// Sends one frame with a payload in several pieces.
    pub(crate) async fn send_pieces(&mut self, pieces: Vec<Bytes>) -> Result<(), Abort> {
        // An error here must not become a refusal, because the call may have been executed already.
        let sent = self.writer.send_pieces(self.kind, pieces).await;
        sent.map_err(|_| Abort::Gone)
    }

    /// Sends one frame together with the next one, which must follow at once.
    pub(crate) fn send_with_next(&mut self, payload: Bytes) -> Result<(), Abort> {
        let queued = self.writer.send_with_next(self.kind, payload);
        queued.map_err(|_| Abort::Gone)
    }

    /// Sends one frame of cells, whose own checksums the caller verifies.
    pub(crate) async fn send_cells(&mut self, pieces: Vec<Bytes>) -> Result<(), Abort> {
        let sent = self.writer.send_cells(pieces).await;
        sent.map_err(|_| Abort::Gone)
    }
}

/// The handlers of a process.
#[derive(Debug, Default)]
pub struct Dispatcher {
    handlers: BTreeMap<FrameType, Arc<dyn Handler>>,
    admission: Option<Arc<dyn Admission>>,
    recorder: Option<Arc<Recorder>>,
    tcp_port: TcpPort,
}

impl Dispatcher {
    /// Chooses the TCP port for the cells of shards.
    #[must_use]
    pub fn with_tcp(mut self, port: TcpPort) -> Self {
        self.tcp_port = port;
        self
    }

    /// Registers the handler for frames of `kind`.
    #[must_use]
    pub fn with(mut self, kind: FrameType, handler: Arc<dyn Handler>) -> Self {
        self.handlers.insert(kind, handler);
        self
    }

    /// Records the calls that belong to sampled traces.
    #[must_use]
    pub fn tracing(mut self, recorder: Option<Arc<Recorder>>) -> Self {
        self.recorder = recorder;
        self
    }

    /// Registers the service that admits processes without a certificate. Without it, such
    /// processes cannot connect.
    #[must_use]
    pub fn admitting(mut self, admission: Arc<dyn Admission>) -> Self {
        self.admission = Some(admission);
        self
    }
}

/// A running dispatcher with the limits of its process.
#[derive(Debug)]
pub(crate) struct Server {
    handlers: BTreeMap<FrameType, Arc<dyn Handler>>,
    pub(crate) admission: Option<Arc<dyn Admission>>,
    pub(crate) tcp_port: TcpPort,
    pub(crate) callers: Callers,
    recorder: Option<Arc<Recorder>>,
    clock: Arc<dyn Clock>,
    places: Arc<Semaphore>,
    budget: Budget,
}

/// Limits on what a process accepts from all its peers together.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    /// The number of calls. Further calls are refused.
    pub(crate) calls: usize,
    /// The total length of requests in bytes. Further requests wait.
    pub(crate) bytes: u64,
}

impl Server {
    pub(crate) fn new(dispatcher: Dispatcher, clock: Arc<dyn Clock>, bounds: Bounds) -> Self {
        Self {
            handlers: dispatcher.handlers,
            admission: dispatcher.admission,
            tcp_port: dispatcher.tcp_port,
            callers: Callers::default(),
            recorder: dispatcher.recorder,
            clock,
            places: Arc::new(Semaphore::new(bounds.calls)),
            budget: Budget::new(bounds.bytes),
        }
    }

    /// Adds a handler that belongs to the endpoint.
    pub(super) fn with(mut self, kind: FrameType, handler: Arc<dyn Handler>) -> Self {
        self.handlers.insert(kind, handler);
        self
    }

    /// Serves one stream until it ends.
    pub(crate) async fn serve(
        &self,
        peer: Peer,
        agreed: Agreed,
        (send, recv): (quinn::SendStream, quinn::RecvStream),
    ) {
        let mut writer = FrameWriter::new(send, agreed.version);
        let mut reader = FrameReader::new(recv, agreed.version).limited_by(self.budget.clone());
        let Ok(_place) = Arc::clone(&self.places).try_acquire_owned() else {
            reader.refuse(Refusal::Busy);
            writer.refuse(Refusal::Busy);
            return;
        };
        let cancelled = writer.cancelled();
        let work = self.answer(&peer, agreed.feature_level, reader, writer);
        tokio::select! {
            () = cancelled => tracing::debug!(node = peer.node.0, "a caller cancelled a call"),
            () = work => {}
        }
    }

    async fn answer(
        &self,
        peer: &Peer,
        feature_level: u32,
        mut reader: FrameReader,
        mut writer: FrameWriter,
    ) {
        let first = Deadline::after(&self.clock, tuning::FIRST_FRAME_TIMEOUT)
            .bound(reader.next())
            .await;
        let frame = match first {
            Some(Ok(Some(frame))) => frame,
            Some(Err(StreamError::Lost(_) | StreamError::Refused(_))) => return,
            Some(Ok(None) | Err(StreamError::Malformed(_))) => {
                reader.refuse(Refusal::Malformed);
                writer.refuse(Refusal::Malformed);
                return;
            }
            // The caller has stalled, or the process has no capacity for its request.
            None => {
                reader.refuse(Refusal::Busy);
                writer.refuse(Refusal::Busy);
                return;
            }
        };
        let (outcome, mut call) = self
            .execute(peer, feature_level, frame, reader, writer)
            .await;
        match outcome {
            Ok(()) => call.writer.finish(),
            Err(Abort::Gone) => {}
            Err(Abort::Refuse(refusal)) => {
                tracing::warn!(node = peer.node.0, kind = ?call.kind, %refusal, "a call was refused");
                call.reader.refuse(refusal);
                call.writer.refuse(refusal);
            }
        }
    }

    /// Runs the handler for the first frame of a call.
    async fn execute(
        &self,
        peer: &Peer,
        feature_level: u32,
        first: Frame,
        reader: FrameReader,
        writer: FrameWriter,
    ) -> (Result<(), Abort>, ServerCall) {
        let kind = first.kind;
        let mut call = ServerCall {
            kind,
            feature_level,
            recorder: self.recorder.clone(),
            first: Some(first),
            reader,
            writer,
            is_cut_short: false,
        };
        let outcome = match self.handlers.get(&kind) {
            _ if !roles::may_send(peer.roles, kind) => Err(Abort::Refuse(Refusal::Role)),
            None => Err(Abort::Refuse(Refusal::Unserved)),
            Some(handler) => handler.handle(peer, &mut call).await,
        };
        (outcome, call)
    }

    /// Serves the next call on a TCP connection, on which one follows the other. Returns the connection if it can be
    /// used again. A refused call ends it: the caller repeats the call over QUIC and learns the reason there.
    pub(crate) async fn serve_next(
        &self,
        peer: &Peer,
        is_member: &(dyn Fn() -> bool + Sync),
        feature_level: u32,
        mut reader: FrameReader,
        writer: FrameWriter,
    ) -> Option<(FrameReader, FrameWriter)> {
        let next = Deadline::after(&self.clock, tuning::TCP_IDLE_SERVER);
        let frame = next.bound(reader.next()).await?.ok()??;
        let place = Arc::clone(&self.places).try_acquire_owned().ok()?;
        if !is_member() {
            return None;
        }
        let served = self.execute(peer, feature_level, frame, reader, writer);
        let (outcome, mut call) = served.await;
        drop(place);
        match outcome {
            Ok(()) if call.is_cut_short => {
                call.discard_rest(&self.clock).await;
                None
            }
            Ok(()) => (call.reader.is_reusable() && call.writer.is_reusable())
                .then_some((call.reader, call.writer)),
            Err(Abort::Gone) => None,
            Err(Abort::Refuse(refusal)) => {
                tracing::warn!(node = peer.node.0, %refusal, "a call over TCP was refused");
                None
            }
        }
    }

    /// Limits the requests of a TCP connection as those of QUIC streams.
    pub(crate) fn limited(&self, reader: FrameReader) -> FrameReader {
        reader.limited_by(self.budget.clone())
    }
}
