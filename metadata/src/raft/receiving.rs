//! Answers the calls of other members.

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::planted::{Bug, planted};

use super::errors::ReadError;
use super::host::RaftHost;
use super::messages::{self, Answer, Call, CallMessage, Empty, Leader, Malformed};

/// Why a call was refused.
pub(super) enum Refusal {
    Malformed(Malformed),
    Failed(String),
}

impl From<Malformed> for Refusal {
    fn from(malformed: Malformed) -> Self {
        Self::Malformed(malformed)
    }
}

pub(super) fn failed(error: impl std::fmt::Display) -> Refusal {
    Refusal::Failed(error.to_string())
}

impl RaftHost {
    /// Answers a call that member `caller` sent through its [`super::RaftTransport`]. The caller must be known by its
    /// certificate.
    ///
    /// The member refuses malformed calls, calls in the name of another member, of another cluster or for another
    /// member, and all calls if it has lost its journal.
    #[boxed]
    pub async fn handle(&self, caller: u64, call: Bytes) -> Bytes {
        let answer = match messages::read_call(call) {
            Ok(call) if call.from != caller => Err(Malformed("a call in another's name").into()),
            Ok(call) => self.answer(call).await,
            Err(malformed) => Err(malformed.into()),
        };
        messages::write_answer(answer.unwrap_or_else(|refusal| match refusal {
            Refusal::Malformed(malformed) => {
                tracing::warn!(%malformed, "a call was refused");
                Answer::Refused(malformed.to_string())
            }
            Refusal::Failed(reason) => Answer::Refused(reason),
        }))
    }

    async fn answer(&self, message: CallMessage) -> Result<Answer, Refusal> {
        let settings = &self.inner.settings;
        if message.cluster_id != settings.cluster_id.as_slice() {
            return Err(Malformed("a call of another cluster").into());
        }
        if message.to != settings.node_id || message.from == settings.node_id {
            return Err(Malformed("a call for another member").into());
        }
        if self.is_stopped() {
            return Err(failed("the node has stopped"));
        }
        if self.has_lost_journal() {
            return Err(failed(
                "the directory is empty, and this member is not new: its journal is lost",
            ));
        }
        let from = message.from;
        match message.call.ok_or(Malformed("a call of no known kind"))? {
            Call::Append(message) => {
                self.inner.transfers.led_by(from);
                self.append(messages::read_append(message, from)?).await
            }
            Call::Vote(message) => {
                let response = self
                    .inner
                    .raft
                    .vote(messages::read_ballot(&message, from, self.vote())?)
                    .await;
                Ok(Answer::Ballot(messages::write_ballot_answer(
                    &response.map_err(failed)?,
                )))
            }
            Call::PreVote(message) => {
                let response = self
                    .inner
                    .raft
                    .pre_vote(messages::read_ballot(&message, from, self.vote())?)
                    .await;
                Ok(Answer::Ballot(messages::write_ballot_answer(
                    &response.map_err(failed)?,
                )))
            }
            Call::Piece(message) => {
                let piece = messages::read_piece(message, from)?;
                let taken = self.inner.transfers.take(&self.inner, from, piece).await;
                taken.map(Answer::Snapshot).map_err(failed)
            }
            Call::Abort(Empty {}) => {
                self.inner.transfers.abort(from).await;
                Ok(Answer::Transfer(true))
            }
            Call::Transfer(message) => {
                let request = messages::read_transfer(&message, from)?;
                let taken = self.inner.raft.handle_transfer_leader(request).await;
                Ok(Answer::Transfer(taken.map_err(failed)?.is_ok()))
            }
            Call::ReadIndex(Empty {}) => self.read_index().await,
            Call::Clock(Empty {}) => Ok(Answer::Clock(self.inner.clock.wall())),
            Call::MasterKey(message) => self.take_key(message, from).await,
            Call::Hashes(Empty {}) => {
                let hashes = self.state_hashes().map_err(failed)?;
                Ok(Answer::Hashes(messages::write_hashes(&hashes)))
            }
        }
    }

    /// Whether the journal is lost. The member may have voted and acknowledged entries under its id, so it must not
    /// answer any more.
    fn has_lost_journal(&self) -> bool {
        let is_lost = !self.inner.settings.joining && !self.is_initialized();
        is_lost && !planted(Bug::LostJournalVotes)
    }

    async fn read_index(&self) -> Result<Answer, Refusal> {
        match self.inner.reads.index().await {
            Ok(index) => Ok(Answer::ReadIndex(index)),
            Err(ReadError::NotLeader { leader }) => {
                let leader = leader.map(|leader| Leader {
                    id: leader.id,
                    address: leader.address,
                });
                Ok(Answer::NotLeader(leader.unwrap_or_default()))
            }
            Err(error) => Err(failed(error)),
        }
    }
}
