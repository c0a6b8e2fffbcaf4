//! A client of one node. It has one connection, which is re-established when it is lost.
//!
//! ```text
//!   call ─ connected? ──yes──────────────────────────────> stream
//!             │ no: one attempt at a time, in a task that outlives the call
//!             ├ failed less than `backoff` ago ──> NotReached at once
//!             └ try all addresses in turn ── HELLO ──────────> stream
//! ```

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, RwLock};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use cairn_boxed::boxed;
use cairn_model::{NodeId, limits};
use cairn_wire::control::{Control, Heartbeat, control::Body};
use cairn_wire::frame::FrameType;
use cairn_wire::metadata::{DiskStatus, Health, VoterTime};
use cairn_world::voter_clocks::{ClockSample, TimeBasis};
use cairn_world::{read_lock, write_lock};
use prost::Message as _;
use tokio::sync::{Mutex, OwnedSemaphorePermit};

use super::deadline::Deadline;
use super::endpoint::{Dialer, Link, NotConnected};
use super::error::{CallError, StreamError};
use super::frames::{Frame, FrameReader, FrameWriter};
use super::tcp::{self, TcpConnection};
use super::{socket, tuning};
use crate::liveness::PING_TIMEOUT;

/// A client of one node.
#[derive(Debug)]
pub struct RemotePeer {
    dialer: Dialer,
    node: NodeId,
    addresses: Arc<RwLock<Vec<String>>>,
    slot: Arc<Mutex<Slot>>,
    connections: Arc<AtomicU64>,
    is_on_this_machine: Arc<AtomicBool>,
    uploads: Arc<()>,
}

/// Counts one of the shards that are being uploaded to a node, until it is dropped.
#[derive(Debug)]
pub(crate) struct ActiveUpload {
    _one: Arc<()>,
    /// How many uploads there were when this one began, including itself.
    pub(crate) among: usize,
}

/// The connection, or the result of the last attempts to establish one.
#[derive(Debug, Default)]
struct Slot {
    link: Option<Link>,
    failures: u32,
    not_before: Duration,
    why: String,
}

impl RemotePeer {
    pub(crate) fn new(dialer: Dialer, node: NodeId, addresses: Vec<String>) -> Self {
        Self {
            dialer,
            node,
            addresses: Arc::new(RwLock::new(addresses)),
            slot: Arc::default(),
            connections: Arc::default(),
            is_on_this_machine: Arc::default(),
            uploads: Arc::default(),
        }
    }

    /// The node's id.
    #[must_use]
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// Changes the node's addresses. An open connection is kept.
    pub fn moved(&self, addresses: Vec<String>) {
        *write_lock(&self.addresses) = addresses;
    }

    /// The number of connections that were established so far.
    pub(crate) fn connections(&self) -> u64 {
        self.connections.load(Ordering::Acquire)
    }

    /// Whether the last connection went to an address of this machine.
    pub(crate) fn is_on_this_machine(&self) -> bool {
        self.is_on_this_machine.load(Ordering::Relaxed)
    }

    /// Counts one more upload to the node.
    pub(crate) fn count_upload(&self) -> ActiveUpload {
        let one = Arc::clone(&self.uploads);
        let among = Arc::strong_count(&one) - 1;
        ActiveUpload { _one: one, among }
    }

    /// Returns the negotiated feature level. Connects to the node if necessary.
    ///
    /// # Errors
    /// [`CallError::NotReached`].
    pub async fn feature_level(&self, timeout: Duration) -> Result<u32, CallError> {
        let deadline = self.deadline(timeout);
        Ok(self.link(&deadline).await?.agreed.feature_level)
    }

    /// Sends a request and returns the answer, which has at most `limits::RPC_ANSWER_LEN_MAX`
    /// bytes.
    ///
    /// # Errors
    /// See [`CallError`]. The whole call ends within `timeout`.
    #[boxed]
    pub async fn call(
        &self,
        kind: FrameType,
        request: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, CallError> {
        let mut call = self.begin(kind, timeout).await?;
        call.send(request).await?;
        call.finish();
        call.whole_answer().await
    }

    /// Checks whether the node responds, and returns the round-trip time.
    ///
    /// # Errors
    /// See [`RemotePeer::call`].
    #[boxed]
    pub async fn heartbeat(&self, number: u64, timeout: Duration) -> Result<Duration, CallError> {
        self.report(number, Vec::new(), timeout).await
    }

    /// Sends a heartbeat with the state of this node's disks to a metadata node, and returns the
    /// round-trip time.
    ///
    /// # Errors
    /// See [`RemotePeer::call`].
    #[boxed]
    pub async fn report(
        &self,
        number: u64,
        disks: Vec<DiskStatus>,
        timeout: Duration,
    ) -> Result<Duration, CallError> {
        let node = self.dialer.local.identity.me().node.0;
        let body = Some(Body::Heartbeat(Heartbeat {
            node,
            number,
            disks,
            build: self.dialer.local.build.clone(),
            health: self.own_health(),
            clock: None,
        }));
        let begun = self.dialer.local.clock.monotonic();
        let question = Control { body }.encode_to_vec();
        let answer = self
            .call(FrameType::Control, question.into(), timeout)
            .await?;
        let body = Control::decode(answer).ok().and_then(|answer| answer.body);
        match body {
            Some(Body::Heartbeat(beat)) if beat.number == number && beat.node == self.node.0 => {
                let took = self.dialer.local.clock.monotonic().saturating_sub(begun);
                self.note_time(beat.clock, begun, took);
                Ok(took)
            }
            _ => Err(CallError::Unknown(
                "the answer was not a heartbeat".to_owned(),
            )),
        }
    }

    /// A command that borrows the identity of a node has no build, and must not speak for that node.
    fn own_health(&self) -> Option<Health> {
        let local = &self.dialer.local;
        let describe = || crate::health::describe(&local.health, local.clock.as_ref());
        local.build.is_some().then(describe)
    }

    /// Notes the time in the answer to a heartbeat. A slow answer does not tell when the voter read its clock.
    fn note_time(&self, time: Option<VoterTime>, begun: Duration, took: Duration) {
        let Some(time) = time.filter(|_| took <= PING_TIMEOUT) else {
            return;
        };
        let sample = ClockSample {
            wall: time.wall_ms,
            at: begun + took / 2,
            basis: if time.is_agreed {
                TimeBasis::Agreed
            } else {
                TimeBasis::OwnClock
            },
        };
        self.dialer.local.health.clocks.note(self.node, sample);
    }

    /// Begins a call over an idle TCP connection, if there is one.
    pub(crate) async fn begin_over_tcp(
        &self,
        kind: FrameType,
        deadline: &Deadline,
    ) -> Option<ClientCall> {
        let tcp = self.link(deadline).await.ok()?.tcp?;
        let TcpConnection {
            reader,
            writer,
            place,
        } = tcp.take()?;
        Some(ClientCall {
            kind,
            writer,
            reader,
            deadline: deadline.clone(),
            sent: false,
            tcp: Some((tcp, place)),
        })
    }

    /// Opens a stream for a call that must end within `timeout`.
    pub(crate) async fn begin(
        &self,
        kind: FrameType,
        timeout: Duration,
    ) -> Result<ClientCall, CallError> {
        self.begin_until(kind, self.deadline(timeout)).await
    }

    /// Opens a stream for a call with a deadline.
    pub(crate) async fn begin_until(
        &self,
        kind: FrameType,
        deadline: Deadline,
    ) -> Result<ClientCall, CallError> {
        let link = self.link(&deadline).await?;
        let opened = deadline.bound(link.connection.open_bi()).await;
        let (send, recv) = match opened {
            Some(Ok(stream)) => stream,
            Some(Err(error)) => return Err(CallError::NotReached(error.to_string())),
            None => {
                let why = "too many calls are in progress on the connection";
                return Err(CallError::NotReached(why.to_owned()));
            }
        };
        Ok(ClientCall {
            kind,
            writer: FrameWriter::new(send, link.agreed.version),
            reader: FrameReader::new(recv, link.agreed.version),
            deadline,
            sent: false,
            tcp: None,
        })
    }

    pub(crate) fn deadline(&self, timeout: Duration) -> Deadline {
        Deadline::after(&self.dialer.local.clock, timeout)
    }

    pub(crate) async fn link(&self, deadline: &Deadline) -> Result<Link, CallError> {
        let linked = deadline.bound(self.connected()).await;
        linked
            .unwrap_or_else(|| Err(NotConnected("the connection timed out".to_owned())))
            .map_err(|NotConnected(why)| CallError::NotReached(why))
    }

    async fn connected(&self) -> Result<Link, NotConnected> {
        let mut slot = Arc::clone(&self.slot).lock_owned().await;
        if let Some(link) = slot.living() {
            return Ok(link);
        }
        let local = Arc::clone(&self.dialer.local);
        if slot.failures > 0 && local.clock.monotonic() < slot.not_before {
            return Err(NotConnected(slot.why.clone()));
        }
        let addresses = read_lock(&self.addresses).clone();
        let (dialer, node) = (self.dialer.clone(), self.node);
        let connections = Arc::clone(&self.connections);
        let is_on_this_machine = Arc::clone(&self.is_on_this_machine);
        // The attempt has its own task, so that the next call can use its result if this one is
        // cancelled.
        let attempt = tokio::spawn(async move {
            let made = dial_any(&dialer, node, &addresses).await;
            connections.fetch_add(u64::from(made.is_ok()), Ordering::AcqRel);
            if let Ok(link) = &made {
                let is_own = socket::is_own_address(link.connection.remote_address());
                is_on_this_machine.store(is_own, Ordering::Relaxed);
            }
            let jitter = local.entropy.next_u64();
            slot.note(&made, local.clock.monotonic(), jitter);
            made
        });
        attempt
            .await
            .unwrap_or_else(|error| Err(NotConnected(error.to_string())))
    }
}

/// Connects to the first address that responds. Host names are resolved for every attempt, because
/// a restarted container may have another address.
async fn dial_any(
    dialer: &Dialer,
    node: NodeId,
    addresses: &[String],
) -> Result<Link, NotConnected> {
    let mut why = "no address is known".to_owned();
    for name in addresses {
        match dialer.dial_name(node, name).await {
            Ok(link) => return Ok(link),
            Err(error) => why = error,
        }
    }
    Err(NotConnected(why))
}

impl Slot {
    fn living(&mut self) -> Option<Link> {
        let living = |link: &Link| link.connection.close_reason().is_none();
        self.link = self.link.take().filter(living);
        self.link.clone()
    }

    fn note(&mut self, made: &Result<Link, NotConnected>, now: Duration, jitter: u64) {
        match made {
            Ok(link) => {
                *self = Self {
                    link: Some(link.clone()),
                    ..Self::default()
                };
            }
            Err(NotConnected(why)) => {
                self.not_before = now.saturating_add(backoff(self.failures, jitter));
                self.failures = self.failures.saturating_add(1);
                self.why.clone_from(why);
            }
        }
    }
}

/// The time until the next attempt. It doubles with each failure. Half of it is random, so that
/// callers do not all retry at the same time.
fn backoff(failures: u32, jitter: u64) -> Duration {
    let full = tuning::BACKOFF_FIRST
        .saturating_mul(1 << failures.min(16))
        .min(tuning::BACKOFF_MAX);
    let half = full / 2;
    let spread = u64::try_from(half.as_nanos()).unwrap_or(u64::MAX).max(1);
    half + Duration::from_nanos(jitter % spread)
}

/// The client side of one call.
#[derive(Debug)]
pub(crate) struct ClientCall {
    kind: FrameType,
    writer: FrameWriter,
    reader: FrameReader,
    deadline: Deadline,
    sent: bool,
    /// Where the TCP connection of the call belongs, and its place there.
    tcp: Option<(Arc<tcp::Connections>, OwnedSemaphorePermit)>,
}

impl ClientCall {
    pub(crate) fn is_over_tcp(&self) -> bool {
        self.tcp.is_some()
    }

    /// Notes that the whole answer was received. The next call can use the TCP connection.
    pub(crate) fn complete(self) {
        if let Some((tcp, place)) = self.tcp {
            tcp.put(TcpConnection {
                reader: self.reader,
                writer: self.writer,
                place,
            });
        }
    }

    /// Replaces the deadline.
    pub(crate) fn until(&mut self, deadline: Deadline) {
        self.deadline = deadline;
    }

    pub(crate) async fn send(&mut self, payload: Bytes) -> Result<(), CallError> {
        self.send_pieces(vec![payload]).await
    }

    pub(crate) async fn send_pieces(&mut self, pieces: Vec<Bytes>) -> Result<(), CallError> {
        // Set before sending, because the peer may execute the call before this process has sent
        // all of it.
        self.sent = true;
        let sending = self.writer.send_pieces(self.kind, pieces);
        sent(self.deadline.bound(sending).await)
    }

    /// Sends one frame of cells. The peer verifies their own checksums.
    pub(crate) async fn send_cells(&mut self, pieces: Vec<Bytes>) -> Result<(), CallError> {
        self.sent = true;
        let sending = self.writer.send_cells(pieces);
        sent(self.deadline.bound(sending).await)
    }

    /// Ends the request.
    pub(crate) fn finish(&mut self) {
        self.writer.finish();
    }

    /// Returns the next frame of the answer, or `None` at its end.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, CallError> {
        Ok(self.next_frame().await?.map(|frame| frame.payload()))
    }

    async fn next_frame(&mut self) -> Result<Option<Frame>, CallError> {
        let kind = self.kind;
        let next = self
            .deadline
            .bound(self.reader.next())
            .await
            .ok_or_else(|| late(self.sent))?;
        let checked = next.and_then(|frame| match frame {
            Some(frame) if frame.kind == kind => Ok(Some(frame)),
            None => Ok(None),
            Some(_) => Err(StreamError::Malformed(
                "the answer has another frame type".into(),
            )),
        });
        checked.map_err(|error| error.into_call_error(self.sent))
    }

    /// Returns the next frame, which must exist.
    pub(crate) async fn expect(&mut self) -> Result<Bytes, CallError> {
        self.next().await?.ok_or_else(ended_early)
    }

    /// Returns the next frame, which must exist, in the pieces in which it arrived.
    pub(crate) async fn expect_pieces(&mut self) -> Result<Vec<Bytes>, CallError> {
        let frame = self.next_frame().await?;
        Ok(frame.ok_or_else(ended_early)?.pieces)
    }

    /// Joins all frames of the answer into one message.
    async fn whole_answer(&mut self) -> Result<Bytes, CallError> {
        let first = self.expect().await?;
        let Some(second) = self.next().await? else {
            return Ok(first);
        };
        let mut whole = BytesMut::from(first);
        let mut next = Some(second);
        while let Some(piece) = next {
            if whole.len() + piece.len() > limits::RPC_ANSWER_LEN_MAX {
                return Err(CallError::Unknown("the answer is too long".to_owned()));
            }
            whole.extend_from_slice(&piece);
            next = self.next().await?;
        }
        Ok(whole.freeze())
    }
}

/// Converts the result of sending with a deadline.
fn sent(done: Option<Result<(), StreamError>>) -> Result<(), CallError> {
    match done {
        Some(done) => done.map_err(|error| error.into_call_error(true)),
        None => Err(late(true)),
    }
}

fn ended_early() -> CallError {
    CallError::Unknown("the answer ended early".to_owned())
}

fn late(sent: bool) -> CallError {
    StreamError::Lost("the deadline has passed".to_owned()).into_call_error(sent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_to_its_bound_and_is_spread() {
        for jitter in [0, 7, u64::MAX] {
            for failures in 0..40 {
                let wait = backoff(failures, jitter);
                let full =
                    (tuning::BACKOFF_FIRST * (1 << failures.min(10))).min(tuning::BACKOFF_MAX);
                assert!(full / 2 <= wait && wait <= full, "{failures}: {wait:?}");
            }
        }
        assert_ne!(backoff(3, 1), backoff(3, 1_000_000));
    }
}
