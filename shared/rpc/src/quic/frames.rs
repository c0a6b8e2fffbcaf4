//! Reads and writes frames on streams.

use std::sync::Arc;

use bytes::Bytes;
use cairn_model::limits;
use cairn_wire::frame::{FrameAssembler, FrameHeader, FrameType, Step};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::error::{GONE, Refusal, StreamError};
use super::streams::{Receiver, Sender};
use super::tunnel::PACKET_LEN;

/// A received frame. It holds its part of the process's limit on request bytes.
#[derive(Debug)]
pub(crate) struct Frame {
    pub(crate) kind: FrameType,
    /// The payload, in the pieces in which it arrived.
    pub(crate) pieces: Vec<Bytes>,
    _share: Option<OwnedSemaphorePermit>,
}

impl Frame {
    /// The length of the payload.
    pub(crate) fn len(&self) -> usize {
        self.pieces.iter().map(Bytes::len).sum()
    }

    /// Returns the payload in one piece. It is only copied if it arrived in several.
    pub(crate) fn payload(&self) -> Bytes {
        match self.pieces.as_slice() {
            [piece] => piece.clone(),
            pieces => pieces.concat().into(),
        }
    }
}

/// Limits the bytes of requests that a process holds in memory. A reader waits for a permit before
/// it reads a payload. To avoid a deadlock, a task that holds a frame must not wait for another
/// one.
#[derive(Clone, Debug)]
pub(crate) struct Budget(Arc<Semaphore>);

/// Bytes per permit.
const SHARE: usize = 4 << 10;

impl Budget {
    pub(crate) fn new(bytes: u64) -> Self {
        let shares = usize::try_from(bytes).unwrap_or(usize::MAX) / SHARE;
        Self(Arc::new(Semaphore::new(shares.min(Semaphore::MAX_PERMITS))))
    }

    async fn share(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let shares = u32::try_from(bytes.div_ceil(SHARE)).unwrap_or(u32::MAX);
        // The semaphore is never closed.
        Arc::clone(&self.0).acquire_many_owned(shares).await.ok()
    }
}

/// Reads frames from a stream.
#[derive(Debug)]
pub(crate) struct FrameReader {
    stream: Receiver,
    assembler: FrameAssembler,
    budget: Option<Budget>,
}

impl FrameReader {
    /// Creates a reader for the negotiated protocol version.
    pub(crate) fn new(stream: impl Into<Receiver>, version: u8) -> Self {
        Self {
            stream: stream.into(),
            assembler: FrameAssembler::new(version),
            budget: None,
        }
    }

    /// Reads frames of another version from now on. The last frame must be complete.
    pub(crate) fn of_version(mut self, version: u8) -> Self {
        self.assembler = FrameAssembler::new(version);
        self
    }

    /// Limits payloads by `budget`.
    pub(crate) fn limited_by(mut self, budget: Budget) -> Self {
        self.budget = Some(budget);
        self
    }

    /// Returns the next frame, or `None` at the end of the stream.
    pub(crate) async fn next(&mut self) -> Result<Option<Frame>, StreamError> {
        let mut share = None;
        loop {
            let wanted = self.assembler.wanted();
            let Some(piece) = self.stream.read(wanted).await? else {
                if self.assembler.is_between_frames() {
                    return Ok(None);
                }
                return Err(StreamError::Lost("the stream ended inside a frame".into()));
            };
            match self.assembler.take(piece)? {
                Step::More => {}
                Step::Header(len) => {
                    // The requests in a tunnel hold shares while they wait for its next packet, and an echo that waits
                    // would end its connection.
                    let is_packet = self.assembler.pending_kind() == Some(FrameType::Path)
                        && len <= usize::from(PACKET_LEN);
                    if !is_packet && let Some(budget) = &self.budget {
                        share = budget.share(len).await;
                    }
                }
                Step::Frame(kind, pieces) => {
                    return Ok(Some(Frame {
                        kind,
                        pieces,
                        _share: share,
                    }));
                }
            }
        }
    }

    /// Whether another call can follow on the stream.
    pub(crate) fn is_reusable(&self) -> bool {
        self.stream.is_reusable()
    }

    /// Completes when the sender has closed its TCP connection.
    pub(crate) async fn closed(&mut self) {
        self.stream.closed().await;
    }

    /// Tells the sender to stop.
    pub(crate) fn refuse(&mut self, refusal: Refusal) {
        self.stream.stop(refusal.code());
    }
}

/// Writes frames to a stream. If it is dropped before [`FrameWriter::finish`], the stream is reset,
/// so that the peer does not mistake a part for the complete message.
#[derive(Debug)]
pub(crate) struct FrameWriter {
    stream: Sender,
    version: u8,
    /// The headers and payloads of frames that are not sent yet.
    queued: Vec<Bytes>,
    ended: bool,
}

impl FrameWriter {
    pub(crate) fn new(stream: impl Into<Sender>, version: u8) -> Self {
        Self {
            stream: stream.into(),
            version,
            queued: Vec::new(),
            ended: false,
        }
    }

    /// Writes frames of another version from now on.
    pub(crate) fn of_version(mut self, version: u8) -> Self {
        self.version = version;
        self
    }

    /// Sends one frame. Returns once it is in the send buffer.
    pub(crate) async fn send(
        &mut self,
        kind: FrameType,
        payload: Bytes,
    ) -> Result<(), StreamError> {
        self.send_pieces(kind, vec![payload]).await
    }

    /// Sends one frame with a payload in several pieces, without joining them.
    pub(crate) async fn send_pieces(
        &mut self,
        kind: FrameType,
        pieces: Vec<Bytes>,
    ) -> Result<(), StreamError> {
        let header = FrameHeader::of(self.version, kind, pieces.iter().map(AsRef::as_ref))?;
        self.write(header, pieces).await
    }

    /// Sends one frame together with the next one, which must follow at once. The peer is then woken only once.
    pub(crate) fn send_with_next(
        &mut self,
        kind: FrameType,
        payload: Bytes,
    ) -> Result<(), StreamError> {
        let header = FrameHeader::of(self.version, kind, [payload.as_ref()])?;
        self.queue(header, vec![payload]);
        Ok(())
    }

    /// Sends one frame of cells. The peer verifies their own checksums.
    pub(crate) async fn send_cells(&mut self, pieces: Vec<Bytes>) -> Result<(), StreamError> {
        let bytes = pieces.iter().map(Bytes::len).sum();
        let header = FrameHeader::of_cells(self.version, bytes)?;
        self.write(header, pieces).await
    }

    fn queue(&mut self, header: FrameHeader, pieces: Vec<Bytes>) {
        self.queued.reserve(1 + pieces.len());
        self.queued.push(Bytes::copy_from_slice(&header.to_bytes()));
        (self.queued).extend(pieces.into_iter().filter(|piece| !piece.is_empty()));
    }

    async fn write(&mut self, header: FrameHeader, pieces: Vec<Bytes>) -> Result<(), StreamError> {
        self.queue(header, pieces);
        let mut pieces = std::mem::take(&mut self.queued);
        self.stream.write_all(&mut pieces).await
    }

    /// Sends a message in as many frames as necessary. Only the end of the stream marks the end of
    /// the message.
    pub(crate) async fn send_long(
        &mut self,
        kind: FrameType,
        mut message: Bytes,
    ) -> Result<(), StreamError> {
        let most = usize::try_from(limits::WIRE_PAYLOAD_MAX).unwrap_or(usize::MAX);
        loop {
            let piece = message.split_to(message.len().min(most));
            self.send(kind, piece).await?;
            if message.is_empty() {
                return Ok(());
            }
        }
    }

    /// Whether another call can follow on the stream.
    pub(crate) fn is_reusable(&self) -> bool {
        self.stream.is_reusable()
    }

    /// Sends these frames before those of the other calls on the connection.
    pub(crate) fn prioritize(&self) {
        self.stream.prioritize();
    }

    /// Ends the stream after the frames sent so far.
    pub(crate) fn finish(&mut self) {
        self.ended = true;
        self.stream.finish();
    }

    /// Resets the stream with a refusal: nothing was done.
    pub(crate) fn refuse(&mut self, refusal: Refusal) {
        self.ended = true;
        self.stream.reset(refusal.code());
    }

    /// Completes when the peer no longer reads the stream or has disconnected.
    pub(crate) fn cancelled(&self) -> impl Future<Output = ()> + Send + 'static {
        self.stream.stopped()
    }
}

impl Drop for FrameWriter {
    fn drop(&mut self) {
        if !self.ended {
            self.stream.reset(GONE);
        }
    }
}
