//! Proposes entries and waits for their replies.
//!
//! A round of openraft, a sync of the journal and a batch of the store cost about the same for one entry as for many.
//! openraft would run as soon as the first proposal wakes it, before the other requests that are ready. One task therefore
//! collects the proposals until its thread has no other work, and passes them on together. No timer is involved, so a
//! single proposal is not delayed.

use bytes::Bytes;
use cairn_model::limits;
use openraft::alias::WriteResponderOf;
use openraft::errors::{ClientWriteError, ForwardReason};
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use std::time::Duration;
use tokio::sync::mpsc;

use super::errors::{Member, ProposeError};
use super::host::RaftHost;
use super::settings::PROPOSALS_WAITING;
use super::types::{EntryBytes, Raft, TypeConfig};

/// A proposal that openraft does not have yet.
struct Proposal {
    payload: EntryBytes,
    responder: WriteResponderOf<TypeConfig>,
}

/// The handle of the task that passes proposals to openraft.
pub(super) struct Proposals(mpsc::Sender<Proposal>);

impl Proposals {
    /// Starts the task, which ends when the handle is dropped.
    pub(super) fn start(raft: Raft) -> Self {
        let (sender, queue) = mpsc::channel(PROPOSALS_WAITING);
        tokio::spawn(submit(raft, queue));
        Self(sender)
    }

    /// Returns the result of a proposal, or `None` if openraft has stopped.
    async fn write(&self, payload: Bytes) -> Option<ClientWriteResult<TypeConfig>> {
        let (responder, result) = ProgressResponder::complete_only();
        let payload = EntryBytes(payload);
        self.0.send(Proposal { payload, responder }).await.ok()?;
        result.await.ok()
    }
}

async fn submit(raft: Raft, mut queue: mpsc::Receiver<Proposal>) {
    let mut waiting = Vec::new();
    while let Some(first) = queue.recv().await {
        waiting.push(first);
        tokio::task::yield_now().await;
        if !queue.is_empty() {
            queue.recv_many(&mut waiting, PROPOSALS_WAITING).await;
        }
        for Proposal { payload, responder } in waiting.drain(..) {
            // An error drops the responder, which tells the caller.
            let _ = raft.client_write_ff(payload, Some(responder)).await;
        }
    }
}

impl RaftHost {
    /// Proposes an entry, waits until it is committed and applied, and returns the reply of the state machine.
    ///
    /// A leader accepts no proposals while no majority of the voters answers it. Often the voters answer again soon, or
    /// another leader is elected. So this function tries again for as long as an election takes.
    ///
    /// # Errors
    /// See [`ProposeError`].
    pub async fn propose(&self, payload: Bytes) -> Result<Bytes, ProposeError> {
        if payload.len() as u64 > limits::ENTRY_LEN_MAX {
            return Err(ProposeError::TooLarge { len: payload.len() });
        }
        let (clock, settings) = (&self.inner.clock, &self.inner.settings);
        let deadline = clock.monotonic() + self.election_time();
        loop {
            let proposed = self.propose_once(payload.clone()).await;
            if proposed != Err(ProposeError::Unavailable) || clock.monotonic() >= deadline {
                return proposed;
            }
            clock.sleep(settings.heartbeat).await;
        }
    }

    /// Longest time until another voter leads. The followers wait for this leader for one election timeout, then for
    /// their own timeout, and then they vote.
    fn election_time(&self) -> Duration {
        3 * self.inner.settings.election.1
    }

    async fn propose_once(&self, payload: Bytes) -> Result<Bytes, ProposeError> {
        if self.is_stopped() {
            return Err(ProposeError::Stopped);
        }
        if let Some(leader) = self.successor() {
            return Err(ProposeError::NotLeader { leader });
        }
        let written = tokio::select! {
            biased;
            written = self.inner.proposals.write(payload) => written,
            () = self.inner.clock.sleep(self.inner.settings.propose_timeout) => {
                return Err(ProposeError::Unknown);
            }
            // The caller learns the outcome from the next leader.
            () = self.until_hanging() => return Err(ProposeError::Unknown),
        };
        match written {
            Some(Ok(response)) => Ok(response.data.0),
            Some(Err(ClientWriteError::ForwardToLeader(to))) => match to.reason {
                ForwardReason::LeaseExpired => Err(ProposeError::Unavailable),
                _ => Err(ProposeError::NotLeader {
                    leader: Member::of(to.leader_id, to.leader_node),
                }),
            },
            // The entry may have reached other members, or may be on the disk of this one.
            Some(Err(_)) | None => Err(ProposeError::Unknown),
        }
    }
}
