//! Answers the entries and heartbeats of the leader.
//!
//! openraft answers both only after everything written before them is synced. But a positive answer to a heartbeat
//! means less: this member still follows the leader, and has the entry that the heartbeat names. Linearizable reads
//! of the leader wait for this answer. So this module checks the two conditions itself and does not wait for the disk.

use openraft::raft::AppendEntriesRequest;
use std::pin::pin;
use std::sync::Arc;
use tokio::sync::{Semaphore, oneshot};

use super::host::RaftHost;
use super::messages::{self, Answer};
use super::receiving::{Refusal, failed};
use super::settings::{APPENDS_WAITING, HEARTBEATS_WAITING};
use super::types::{Raft, RaftLogId, RaftVote, TypeConfig, position, vote_in};
use crate::journal::Journal;

/// Limits the requests that wait for the disk. A permit is held until openraft has answered.
pub(super) struct WaitingRequests {
    appends: Arc<Semaphore>,
    heartbeats: Arc<Semaphore>,
}

impl Default for WaitingRequests {
    fn default() -> Self {
        Self {
            appends: Arc::new(Semaphore::new(APPENDS_WAITING)),
            heartbeats: Arc::new(Semaphore::new(HEARTBEATS_WAITING)),
        }
    }
}

/// What a positive answer to a heartbeat means.
struct Claim {
    /// The member follows the leader with this vote.
    vote: RaftVote,
    /// The member has this entry and all before it.
    previous: Option<RaftLogId>,
}

impl Claim {
    /// The claim of a heartbeat; `None` for a request with entries.
    fn of(request: &AppendEntriesRequest<TypeConfig>) -> Option<Self> {
        request.entries.is_empty().then_some(Self {
            vote: request.vote,
            previous: request.prev_log_id,
        })
    }

    /// Whether the claim is true. openraft answers after it has handled every call before this one.
    async fn holds(self, raft: &Raft, journal: &Journal) -> bool {
        // `with_raft_state` logs an error if this future is dropped before openraft answers, which is usual.
        let (answer, vote) = oneshot::channel();
        let asked = raft.external_request(move |state| {
            let _ = answer.send(*state.vote_ref());
        });
        if asked.await.is_err() {
            return false;
        }
        let vote = vote.await;
        // A new vote is in the journal before any candidate hears of it, so the journal must not have a higher one
        // either.
        vote.is_ok_and(|vote| vote == self.vote)
            && journal.state().vote.map(vote_in) == Some(self.vote)
            && self.previous.is_none_or(|id| holds_entry(journal, &id))
    }
}

/// Whether the entry is durable here. Purged entries were committed, so every leader has the same ones.
fn holds_entry(journal: &Journal, id: &RaftLogId) -> bool {
    let purged = journal.state().purged;
    purged.is_some_and(|purged| id.index <= purged.index)
        || (journal.position(id.index) == Some(position(id)) && journal.is_durable(id.index))
}

impl RaftHost {
    /// Passes the leader's request to openraft. The answer also has the free disk space of this member, and the
    /// feature level that it and its gateways know.
    pub(super) async fn append(
        &self,
        request: AppendEntriesRequest<TypeConfig>,
    ) -> Result<Answer, Refusal> {
        self.inner.vitals.note_leader(self.inner.clock.monotonic());
        let has_entries = !request.entries.is_empty();
        let claim = Claim::of(&request);
        let places = match claim {
            Some(_) => &self.inner.waiting.heartbeats,
            None => &self.inner.waiting.appends,
        };
        let place = Arc::clone(places).try_acquire_owned();
        let place =
            place.map_err(|_| failed("too many earlier requests still wait for the disk"))?;
        let (raft, journal) = (self.inner.raft.clone(), self.inner.journal.clone());
        let (answer, answered) = oneshot::channel();
        // The request is handled in a task of its own, because the caller may give up before openraft has handled it.
        tokio::spawn(async move {
            let _place = place;
            let previous = request.prev_log_id;
            let mut appended = pin!(raft.append_entries(request));
            let claimed = async {
                match claim {
                    Some(claim) => claim.holds(&raft, &journal).await,
                    None => false,
                }
            };
            // The heartbeat is polled first, so openraft handles it before the questions of the claim.
            tokio::select! {
                biased;
                response = &mut appended => {
                    let _ = answer.send(response);
                }
                true = claimed => {
                    let _ = answer.send(Ok(Ok(previous)));
                    // openraft still holds the request in memory, so it counts as waiting.
                    let _ = appended.await;
                }
            }
        });
        let response = answered.await.map_err(failed)?;
        let mut appended = messages::write_appended(&response.map_err(failed)?);
        // An idle member responds to a heartbeat with the measurement that it makes every second.
        if has_entries || !self.inner.clock.is_idle() {
            self.measure_room().await;
        }
        appended.lack = self.own_room().lack();
        appended.level = self.own_level().0;
        Ok(Answer::Appended(appended))
    }
}
