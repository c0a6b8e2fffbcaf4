//! Answers the calls of other members.

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::planted::{Bug, planted};

use super::errors::ReadError;
use super::host::RaftHost;
use super::messages::{self, Answer, Call, CallMessage, Empty, Leader, Malformed};
use super::standing::{Mark, progress_of_vote};
use super::types::vote_out;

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
    /// member, all calls if it has lost its journal, and all calls while either of the two members may have gone back in time.
    #[boxed]
    pub async fn handle(&self, caller: u64, call: Bytes) -> Bytes {
        let host = self.latest();
        let (answer, standing) = match host.read_call(caller, call) {
            Ok(message) => {
                let answer = host.answer(message).await;
                // Another member may have shown a rollback meanwhile.
                let standing = host.standing();
                let usable = standing.check_usable().map_err(failed);
                (usable.and(answer), Some(standing.tell(caller, None)))
            }
            Err(malformed) => (Err(malformed.into()), None),
        };
        let answer = answer.unwrap_or_else(|refusal| match refusal {
            Refusal::Malformed(malformed) => {
                tracing::warn!(%malformed, "a call was refused");
                Answer::Refused(malformed.to_string())
            }
            Refusal::Failed(reason) => Answer::Refused(reason),
        });
        messages::write_answer(answer, standing)
    }

    fn read_call(&self, caller: u64, call: Bytes) -> Result<CallMessage, Malformed> {
        let (message, settings) = (messages::read_call(call)?, &self.inner.settings);
        if message.from != caller {
            return Err(Malformed("a call in another's name"));
        }
        if message.cluster_id != settings.cluster_id.as_slice() {
            return Err(Malformed("a call of another cluster"));
        }
        if message.to != settings.node_id || message.from == settings.node_id {
            return Err(Malformed("a call for another member"));
        }
        Ok(message)
    }

    /// Checks that neither member went back in time, and that the call is for this incarnation.
    fn check_standing(&self, message: &CallMessage) -> Result<(), Refusal> {
        let from = message.from;
        // After a restore, the former members know this one only from the abandoned history.
        let is_stranger = || self.membership().membership().get_node(&from).is_none();
        let told = message.standing.unwrap_or_default();
        if self.is_alone() && is_stranger() && !self.is_rejoining() {
            let proves_rollback = |seen| self.standing().hear_stranger(from, Mark::from(seen));
            if !told.seen.is_some_and(proves_rollback) {
                return Ok(());
            }
        }
        let to = told.to.map(Into::into);
        let mut standing = self.standing();
        let heard = standing.hear(from, &told, self.inner.clock.monotonic());
        heard.map_err(failed)?;
        let checked = match &message.call {
            Some(Call::Append(append)) => {
                let vote = vote_out(&messages::read_leader(append.vote, from)?);
                standing.check_called(to, Some(progress_of_vote(vote)))
            }
            Some(Call::Vote(_) | Call::PreVote(_) | Call::Piece(_) | Call::Transfer(_)) => {
                standing.check_called(to, None)
            }
            Some(
                Call::Abort(_)
                | Call::ReadIndex(_)
                | Call::Clock(_)
                | Call::SteadyClock(_)
                | Call::MasterKey(_)
                | Call::Hashes(_),
            )
            | None => standing.check_usable(),
        };
        checked.map_err(failed)
    }

    async fn answer(&self, message: CallMessage) -> Result<Answer, Refusal> {
        if self.is_stopped() {
            return Err(failed("the node has stopped"));
        }
        self.check_standing(&message)?;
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
            Call::SteadyClock(Empty {}) => {
                let time = self.steady_time().map(Answer::Clock);
                time.ok_or_else(|| failed("this member has not compared the clocks yet"))
            }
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
        is_lost && !self.is_rejoining() && !planted(Bug::LostJournalVotes)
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
