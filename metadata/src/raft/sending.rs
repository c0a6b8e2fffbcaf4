//! Sends a snapshot to another member, piece by piece. [`super::transfer`] receives it.
//!
//! The receiver verifies the complete file. If it refuses the file, or if the file cannot be read here, then the file
//! may be damaged on this disk. So this member verifies it too, and the housekeeper replaces a damaged one.

use bytes::Bytes;
use cairn_world::buggify;
use std::io;

use super::applier::blocking;
use super::messages::{self, Answer, Call, SnapshotAnswer, SnapshotPiece};
use super::network::Peer;
use super::settings::{PIECE_BYTES, PIECE_BYTES_TINY, PIECES_IGNORED_MAX, POLL_INSTALL};
use super::transport::{TransportError, transport_error, unexpected_answer};
use super::types::RaftVote;
use crate::snapshot::SnapshotHandle;

/// Why a snapshot could not be sent.
enum SendError {
    /// The call failed, or the receiver refused it.
    Call(TransportError),
    /// The file may be damaged.
    File(String),
}

impl From<TransportError> for SendError {
    fn from(error: TransportError) -> Self {
        Self::Call(error)
    }
}

impl Peer {
    /// Sends a snapshot until it is installed, or until the receiver has a higher vote. Returns the receiver's vote.
    pub(super) async fn send_snapshot(
        &self,
        vote: RaftVote,
        snapshot: &SnapshotHandle,
    ) -> Result<RaftVote, TransportError> {
        if snapshot.is_damaged() {
            let name = snapshot.name();
            let why = format!("{name} is damaged, and there is no new snapshot yet");
            return Err(TransportError(why));
        }
        match self.send(vote, snapshot).await {
            Ok(theirs) => Ok(theirs),
            Err(SendError::Call(error)) => Err(error),
            Err(SendError::File(reason)) => {
                self.check(snapshot).await;
                Err(TransportError(reason))
            }
        }
    }

    async fn check(&self, snapshot: &SnapshotHandle) {
        let checked = snapshot.clone();
        let check = move || Ok(checked.check()?);
        if let Err(error) = blocking(self.peers.inline, check).await {
            tracing::error!(%error, "a damaged snapshot cannot be sent, a new one will be built");
        }
    }

    /// Sends the file, beginning with the first byte that the receiver lacks.
    async fn send(&self, vote: RaftVote, snapshot: &SnapshotHandle) -> Result<RaftVote, SendError> {
        let (position, len) = (snapshot.meta().position, snapshot.len());
        // The first piece is empty and asks how much the receiver has from an earlier attempt.
        let (mut at, mut data, mut ignored) = (0, Bytes::new(), 0);
        loop {
            let sent = data.len();
            let piece = SnapshotPiece {
                vote,
                position,
                len,
                at,
                data,
            };
            self.peers.note_offer(self.target.id);
            let answer = self.send_piece(piece).await?;
            let index = position.map_or(0, |position| position.index);
            self.peers
                .receivers
                .note(self.target.id, index, self.peers.clock.monotonic());
            let theirs = messages::read_vote(answer.vote).map_err(transport_error)?;
            if answer.installed || theirs > vote {
                return Ok(theirs);
            }
            ignored = if answer.at > at { 0 } else { ignored + 1 };
            if answer.at > len || (ignored > PIECES_IGNORED_MAX && sent > 0) {
                return Err(TransportError(
                    "the receiver accepts no piece of the snapshot".to_owned(),
                )
                .into());
            }
            at = answer.at;
            if at == len {
                self.peers.clock.sleep(POLL_INSTALL).await;
            }
            data = self.read(snapshot, at).await?;
        }
    }

    async fn send_piece(&self, piece: SnapshotPiece) -> Result<SnapshotAnswer, SendError> {
        let is_whole = piece.at == piece.len;
        let call = Call::Piece(messages::write_piece(piece));
        match self.call(call).await? {
            Answer::Snapshot(message) => Ok(message),
            Answer::Refused(reason) if is_whole => Err(SendError::File(reason)),
            Answer::Refused(reason) => Err(TransportError(reason).into()),
            _ => Ok(unexpected_answer()?),
        }
    }

    /// Reads the next piece. It is empty at the end of the file.
    async fn read(&self, snapshot: &SnapshotHandle, at: u64) -> Result<Bytes, SendError> {
        let snapshot = snapshot.clone();
        let read = move || {
            let mut piece = snapshot.read(at)?;
            if piece.is_empty() && at < snapshot.len() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            let tiny = buggify("snapshot-piece-tiny");
            piece.truncate(if tiny { PIECE_BYTES_TINY } else { PIECE_BYTES });
            Ok(piece)
        };
        let read = blocking(self.peers.inline, read).await;
        read.map_err(|error| SendError::File(error.to_string()))
    }
}
