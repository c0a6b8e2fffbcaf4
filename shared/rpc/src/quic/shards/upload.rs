//! The upload of a shard to another process.
//!
//! Only a limited number of bytes is sent before the node confirms that it has processed them
//! ([`SendWindow`]). A slow disk therefore slows down its writers and does not fill any buffer.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_wire::storage::reply::Outcome;
use prost::Message as _;

use super::bursts::Bursts;
use super::cells::raw_frames;
use super::client::outcome;
use super::convert;
use super::failure::{of_call, unexpected};
use crate::quic::error::CallError;
use crate::quic::peer::{ActiveUpload, ClientCall, RemotePeer};
use crate::quic::resources::{Direction, Transport};
use crate::quic::tuning;
use crate::{ShardError, ShardHeader, ShardReceipt, ShardTrailer, ShardUpload};

/// How many bytes of a shard are sent before the node confirms them. All unconfirmed bytes of a
/// connection are in one queue, and later data has to wait behind them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SendWindow {
    len: u64,
    /// The number of bytes after which the node reports its progress.
    pub(super) step: u64,
}

impl SendWindow {
    /// Returns the values for one of `uploads` shards that are being uploaded to a node.
    pub(super) fn among(uploads: usize) -> Self {
        let share = limits::RPC_UPLOADS_AHEAD / length(uploads.max(1));
        let len = share.clamp(limits::RPC_UPLOAD_WINDOW_MIN, limits::RPC_UPLOAD_WINDOW);
        // The node reports at the end of a burst. So the step must be rounded to bursts, or the
        // report would come one burst after half of the window.
        let step = bursts(limits::RPC_UPLOAD_STEP.min(len / 2));
        Self { len, step }
    }

    /// The maximum length of a frame. The unreported bytes and one more frame must fit into the
    /// window. Otherwise the sender could wait for a report that the node does not send yet.
    fn frame(self) -> u64 {
        bursts(limits::DATA_FRAME_LEN.min(self.len - self.step))
    }
}

/// Rounds a length down to complete bursts.
fn bursts(len: u64) -> u64 {
    len - len % length(tuning::BURST)
}

/// An upload after `Accepted`. If it is dropped, the stream is reset and the node frees the space.
#[derive(Debug)]
pub(super) struct Upload {
    peer: Arc<RemotePeer>,
    timeout: Duration,
    call: ClientCall,
    header: ShardHeader,
    window: SendWindow,
    _active: ActiveUpload,
    total: u64,
    waiting: Bursts,
    sent: u64,
    taken: u64,
}

impl Upload {
    pub(super) fn new(
        peer: Arc<RemotePeer>,
        timeout: Duration,
        call: ClientCall,
        header: ShardHeader,
        window: SendWindow,
        active: ActiveUpload,
    ) -> Self {
        Self {
            peer,
            timeout,
            call,
            header,
            window,
            _active: active,
            total: header.coding.shard_len(header.chunk_len),
            waiting: Bursts::default(),
            sent: 0,
            taken: 0,
        }
    }

    /// Waits for the next progress report.
    async fn hear(&mut self) -> Result<(), ShardError> {
        self.call.until(self.peer.deadline(self.timeout));
        match outcome(&mut self.call).await? {
            Outcome::Taken(taken) if (self.taken..=self.sent).contains(&taken) => {
                self.taken = taken;
                Ok(())
            }
            _ => Err(unexpected()),
        }
    }

    async fn send(&mut self, message: Bytes) -> Result<(), ShardError> {
        self.call.until(self.peer.deadline(self.timeout));
        let sent = self.call.send(message).await;
        self.explain_failure(sent).await
    }

    /// The node compares data cells with the cell table in the trailer, so their frames need no
    /// checksum. The table does not cover parity cells.
    async fn send_cells(&mut self, frame: Vec<Bytes>) -> Result<(), ShardError> {
        self.call.until(self.peer.deadline(self.timeout));
        let sent = if usize::from(self.header.shard) < self.header.coding.data() {
            self.call.send_cells(frame).await
        } else {
            self.call.send_pieces(frame).await
        };
        self.explain_failure(sent).await
    }

    async fn explain_failure(&mut self, sent: Result<(), CallError>) -> Result<(), ShardError> {
        match sent {
            Ok(()) => Ok(()),
            Err(error) => Err(self.why(error).await),
        }
    }

    /// Finds the reason of a failed upload. The node sends the reason and then stops reading, so
    /// the reason follows the pending progress reports.
    async fn why(&mut self, error: CallError) -> ShardError {
        loop {
            match outcome(&mut self.call).await {
                Ok(Outcome::Taken(_)) => {}
                Ok(_) | Err(ShardError::Unavailable(_)) => return of_call(error),
                Err(reason) => return reason,
            }
        }
    }
}

#[boxed]
impl ShardUpload for Upload {
    async fn write(&mut self, pieces: &[Bytes]) -> Result<(), ShardError> {
        let given = self.sent + length(self.waiting.len()) + length_of(pieces);
        if given > self.total {
            return Err(ShardError::Refused("more bytes than the shard has"));
        }
        // The kernel fills the packets of a TCP connection. Frames of whole cells need no copies at the node.
        let (leaving, most) = if self.call.transport() == Transport::Tcp {
            (pieces.to_vec(), self.window.len - self.window.step)
        } else {
            let leaving = self.waiting.pass(pieces, given == self.total);
            (leaving, self.window.frame())
        };
        for frame in raw_frames(&leaving, most) {
            let sent = self.sent + length_of(&frame);
            while sent > self.taken + self.window.len {
                self.hear().await?;
            }
            self.send_cells(frame).await?;
            (self.peer).count_cells(&self.call, Direction::Sent, sent - self.sent);
            self.sent = sent;
        }
        Ok(())
    }

    async fn finish(
        mut self: Box<Self>,
        trailer: ShardTrailer,
    ) -> Result<ShardReceipt, ShardError> {
        if self.sent < self.total {
            return Err(ShardError::Refused("fewer bytes than the shard has"));
        }
        let message: Bytes = convert::trailer_to(&trailer).encode_to_vec().into();
        self.send(message).await?;
        self.call.finish();
        while self.taken < self.total {
            self.hear().await?;
        }
        self.call.until(self.peer.deadline(self.timeout));
        receipt(self.call, &self.header).await
    }
}

/// The upload of a shard that the node has received with its `Prepare`.
#[derive(Debug)]
pub(super) struct SentShard {
    pub(super) peer: Arc<RemotePeer>,
    pub(super) timeout: Duration,
    pub(super) call: ClientCall,
    pub(super) header: ShardHeader,
}

#[boxed]
impl ShardUpload for SentShard {
    async fn write(&mut self, _pieces: &[Bytes]) -> Result<(), ShardError> {
        Ok(())
    }

    async fn finish(
        mut self: Box<Self>,
        _trailer: ShardTrailer,
    ) -> Result<ShardReceipt, ShardError> {
        self.call.finish();
        self.call.until(self.peer.deadline(self.timeout));
        receipt(self.call, &self.header).await
    }
}

/// Waits for the receipt that ends an upload.
async fn receipt(mut call: ClientCall, header: &ShardHeader) -> Result<ShardReceipt, ShardError> {
    let Outcome::Receipt(receipt) = outcome(&mut call).await? else {
        return Err(unexpected());
    };
    call.complete();
    let ours = ShardReceipt {
        disk: header.disk,
        incarnation: header.incarnation,
        shard: header.shard,
    };
    convert::receipt_of(&receipt)
        .filter(|receipt| *receipt == ours)
        .ok_or_else(unexpected)
}

fn length_of(pieces: &[Bytes]) -> u64 {
    length(pieces.iter().map(Bytes::len).sum())
}

fn length(bytes: usize) -> u64 {
    u64::try_from(bytes).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hundreds_of_uploads_leave_room_in_the_least_window() {
        let mut together = 0;
        for uploads in 1..=512 {
            let window = SendWindow::among(uploads);
            assert!(window.step + window.frame() <= window.len, "{window:?}");
            assert!(window.frame() >= length(tuning::BURST), "{window:?}");
            assert!(window.step >= length(tuning::BURST), "{window:?}");
            // An upload keeps the window that it got when it began. This is the window of the
            // latest one.
            together += window.len;
            // quinn may keep one eighth of the window for itself.
            let room = u64::from(tuning::CONNECTION_WINDOW) / 8 * 7;
            assert!(together <= room, "{uploads}: {together}");
        }
    }
}
