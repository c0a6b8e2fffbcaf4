//! A client of one node. It has one connection, which its [`Connector`] re-establishes when it is lost.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use cairn_boxed::boxed;
use cairn_model::{NodeId, limits};
use cairn_wire::control::{Control, Heartbeat, control::Body};
use cairn_wire::frame::FrameType;
use cairn_wire::metadata::{DiskStatus, Health, VoterTime};
use cairn_world::voter_clocks::{ClockSample, TimeBasis};
use prost::Message as _;

use super::connector::{Connector, Detours};
use super::deadline::Deadline;
use super::endpoint::{Dialer, Link, NotConnected};
use super::error::{CallError, StreamError};
use super::frames::{Frame, FrameReader, FrameWriter};
use super::resources::{Direction, Transport};
use super::tcp::{self, IfNoneIdle, TcpConnection};
use crate::liveness::PING_TIMEOUT;

/// A client of one node.
#[derive(Debug)]
pub struct RemotePeer {
    dialer: Dialer,
    node: NodeId,
    pub(super) connector: Arc<Connector>,
    uploads: Arc<()>,
}

/// Counts one of the shards that are being uploaded to a node, until it is dropped.
#[derive(Debug)]
pub(crate) struct ActiveUpload {
    _one: Arc<()>,
    /// How many uploads there were when this one began, including itself.
    pub(crate) among: usize,
}

impl RemotePeer {
    pub(super) fn new(
        dialer: Dialer,
        node: NodeId,
        addresses: Vec<String>,
        detours: Option<Detours>,
    ) -> Self {
        Self {
            connector: Arc::new(Connector::new(dialer.clone(), node, addresses, detours)),
            dialer,
            node,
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
        self.connector.moved(addresses);
    }

    /// The number of connections that were established so far.
    pub(crate) fn connections(&self) -> u64 {
        self.connector.connections()
    }

    /// Whether the last connection went to an address of this machine.
    pub(crate) fn is_on_this_machine(&self) -> bool {
        self.connector.is_on_this_machine()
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

    /// Counts bytes of cells that a call has moved.
    pub(crate) fn count_cells(&self, call: &ClientCall, direction: Direction, bytes: u64) {
        let resources = &self.dialer.local.resources;
        resources.count_cells(call.transport(), direction, bytes);
    }

    /// Begins a call over a TCP connection, if one is free.
    pub(crate) async fn begin_over_tcp(
        &self,
        kind: FrameType,
        deadline: &Deadline,
        if_none: IfNoneIdle,
    ) -> Option<ClientCall> {
        let tcp = self.link(deadline).await.ok()?.tcp?;
        let TcpConnection {
            reader,
            writer,
            place,
        } = tcp.take(if_none).await?;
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
        let linked = deadline.bound(self.connector.connected()).await;
        linked
            .unwrap_or_else(|| Err(NotConnected("the connection timed out".to_owned())))
            .map_err(|NotConnected(why)| CallError::NotReached(why))
    }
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
    tcp: Option<(Arc<tcp::Connections>, tcp::Place)>,
}

impl ClientCall {
    pub(crate) fn transport(&self) -> Transport {
        match self.tcp {
            Some(_) => Transport::Tcp,
            None => Transport::Quic,
        }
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
