//! Receives a snapshot from the leader, piece by piece.
//!
//! ```text
//!  (no transfer) --first piece--> Receiving --piece--> Writing --written--> Receiving
//!                                 Receiving --all bytes are here--> Installing --> installed
//!
//!  An error, an abort, another leader or another snapshot ends the transfer.
//! ```
//! There is one transfer at a time, because only the leader sends snapshots. A piece that was received before, or that
//! comes too early, changes nothing. The answer always says how many bytes are here, and the sender continues there.
//! That also skips the tables of a checkpoint that are here already. openraft gets the snapshot after it was verified.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;

use super::LogPosition;
use super::applier::{blocking, raft_snapshot};
use super::host::Inner;
use super::messages::{self, SnapshotAnswer, SnapshotPiece};
use super::stores::Stores;
use super::types::{Raft, RaftVote, vote_in};
use crate::snapshot::{Incoming, SnapshotError};

/// Why a piece was refused. The transfer has ended.
#[derive(Debug, thiserror::Error)]
pub(super) enum TransferError {
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error("snapshot: {0}")]
    Install(String),
}

enum Stage {
    Receiving(Box<Incoming>),
    /// The task writes on if the caller gives up, because the handle stays here.
    Writing(JoinHandle<Result<Box<Incoming>, TransferError>>),
    Installing(JoinHandle<Result<RaftVote, TransferError>>),
}

struct Transfer {
    from: u64,
    position: Option<LogPosition>,
    len: u64,
    stage: Stage,
}

impl Transfer {
    fn is(&self, from: u64, piece: &SnapshotPiece) -> bool {
        self.from == from && self.position == piece.position && self.len == piece.len
    }
}

/// The current transfer, if there is one.
#[derive(Default)]
pub(super) struct Transfers(Mutex<Option<Transfer>>);

impl Transfers {
    /// Drops the transfer of another leader, because `leader` sends entries now. Heartbeats call this function and must
    /// not wait, so it does nothing while a piece is handled. The next heartbeat tries again.
    pub(super) fn led_by(&self, leader: u64) {
        if let Ok(mut slot) = self.0.try_lock() {
            slot.take_if(|own| own.from != leader && !matches!(own.stage, Stage::Installing(_)));
        }
    }

    /// Drops the transfer because the sender has given up.
    pub(super) async fn abort(&self, from: u64) {
        let mut slot = self.0.lock().await;
        if slot.as_ref().is_some_and(|transfer| transfer.from == from) {
            *slot = None;
        }
    }

    /// Handles a piece. The answer says how many bytes are here.
    pub(super) async fn take(
        &self,
        host: &Inner,
        from: u64,
        piece: SnapshotPiece,
    ) -> Result<SnapshotAnswer, TransferError> {
        if let Some(ours) = host.journal.state().vote.map(vote_in)
            && ours > piece.vote
        {
            return Ok(answer(ours, 0, false));
        }
        let mut slot = self.0.lock().await;
        if has(host, piece.position) {
            slot.take_if(|own| own.is(from, &piece));
            return Ok(answer(piece.vote, piece.len, true));
        }
        if !slot.as_ref().is_some_and(|own| own.is(from, &piece)) {
            if piece.at != 0 {
                return Ok(answer(piece.vote, 0, false));
            }
            *slot = Some(Transfer {
                from,
                position: piece.position,
                len: piece.len,
                stage: Stage::Receiving(Box::new(host.stores.shelf.receive()?)),
            });
        }
        loop {
            written(&mut slot).await?;
            let Some(transfer) = slot.take() else {
                return Ok(answer(piece.vote, 0, false));
            };
            let (next, answer) = advance(transfer, host, &piece).await?;
            *slot = next;
            if let Some(answer) = answer {
                return Ok(answer);
            }
        }
    }
}

/// Whether this member has everything in a snapshot that ends at `position`. The leader may send a snapshot that is not
/// needed if the answers to its entries were lost.
///
/// A snapshot has only committed entries. So it brings nothing new if the store has applied the entry at `position`, or
/// if the log has it: the log has all entries between the store and its own end.
fn has(host: &Inner, position: Option<LogPosition>) -> bool {
    let logged = |at: LogPosition| {
        host.journal.position(at.index) == Some(at) && host.journal.is_durable(at.index)
    };
    host.stores.applied() >= position || position.is_some_and(logged)
}

fn answer(vote: RaftVote, at: u64, installed: bool) -> SnapshotAnswer {
    SnapshotAnswer {
        vote: Some(messages::write_vote(&vote)),
        at,
        installed,
    }
}

/// Waits until the current piece is written. If that fails, the transfer is dropped.
async fn written(slot: &mut Option<Transfer>) -> Result<(), TransferError> {
    let Some(transfer) = slot else { return Ok(()) };
    let Stage::Writing(task) = &mut transfer.stage else {
        return Ok(());
    };
    let written = task.await;
    let written = written.map_err(|error| TransferError::Install(error.to_string()));
    match written.and_then(|result| result) {
        Ok(incoming) => transfer.stage = Stage::Receiving(incoming),
        Err(error) => {
            *slot = None;
            return Err(error);
        }
    }
    Ok(())
}

/// Handles a piece. Returns the next state of the transfer and the answer, which is `None` while the piece is written.
async fn advance(
    transfer: Transfer,
    host: &Inner,
    piece: &SnapshotPiece,
) -> Result<(Option<Transfer>, Option<SnapshotAnswer>), TransferError> {
    let len = transfer.len;
    let (stage, at) = match transfer.stage {
        Stage::Receiving(incoming) if piece.at == incoming.len() && !piece.data.is_empty() => {
            let writing = tokio::spawn(write(incoming, piece.data.clone(), host.settings.inline));
            (Stage::Writing(writing), None)
        }
        Stage::Receiving(incoming) if incoming.len() < len => {
            let at = incoming.len();
            (Stage::Receiving(incoming), Some(at))
        }
        Stage::Receiving(incoming) => {
            let (raft, stores) = (host.raft.clone(), host.stores.clone());
            let task = tokio::spawn(install(raft, stores, incoming, piece.vote));
            (Stage::Installing(task), Some(len))
        }
        Stage::Installing(task) if task.is_finished() => {
            let installed = task.await;
            let vote = installed.map_err(|error| TransferError::Install(error.to_string()))??;
            return Ok((None, Some(answer(vote, len, true))));
        }
        installing => (installing, Some(len)),
    };
    let next = Transfer { stage, ..transfer };
    Ok((Some(next), at.map(|at| answer(piece.vote, at, false))))
}

async fn write(
    mut incoming: Box<Incoming>,
    data: Bytes,
    inline: bool,
) -> Result<Box<Incoming>, TransferError> {
    let write = move || {
        incoming.write(&data)?;
        Ok(incoming)
    };
    let written = blocking(inline, write).await;
    written.map_err(|error| TransferError::Install(error.to_string()))
}

/// Verifies the file and has openraft install it. Returns the vote after that.
async fn install(
    raft: Raft,
    stores: Arc<Stores>,
    incoming: Box<Incoming>,
    vote: RaftVote,
) -> Result<RaftVote, TransferError> {
    let failed = |error: &dyn std::fmt::Display| TransferError::Install(error.to_string());
    let finish = move || Ok(incoming.finish()?);
    let handle = blocking(stores.inline, finish).await;
    let snapshot = raft_snapshot(handle.map_err(|error| failed(&error))?);
    let snapshot = snapshot.map_err(|error| failed(&error))?;
    let response = raft.install_full_snapshot(vote, snapshot).await;
    Ok(response.map_err(|error| failed(&error))?.vote)
}
