//! Passes the master key between members. Only the leader does so, over the authenticated connections of Raft.

use bytes::Bytes;
use cairn_keys::MasterKey;
use cairn_state::query;
use std::io;
use std::sync::Arc;

use super::errors::Member;
use super::host::RaftHost;
use super::messages::{self, Answer, Call, Malformed, MasterKeyMessage};
use super::receiving::{Refusal, failed};
use super::stores::Stores;
use super::transport::{TransportError, unexpected_answer};
use super::types::RaftVote;
use crate::journal::Journal;
use crate::keys::{HeldKey, Keys, Known};

/// The vote of a leader at the time when it began to decide about the master key. Members refuse its key once they know
/// a newer leader, which may have decided otherwise.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaderVote(RaftVote);

impl LeaderVote {
    /// The term of the leader.
    pub(crate) fn term(self) -> u64 {
        self.0.leader_id.term
    }
}

/// What this member knows about leaders and the master key.
fn known(journal: &Journal, stores: &Stores) -> io::Result<Known> {
    let row = query::master_key_row(stores.view().as_ref()).map_err(io::Error::other)?;
    Ok(Known {
        term: journal.state().vote.map_or(0, |vote| vote.term),
        check: row.map(|row| row.check),
    })
}

fn write(key: Option<&HeldKey>) -> MasterKeyMessage {
    let bytes = key.map(|held| Bytes::copy_from_slice(held.key.as_bytes()));
    MasterKeyMessage {
        vote: None,
        key: bytes.unwrap_or_default(),
        is_given: key.is_some_and(|held| held.is_given),
        ring: key
            .map(|held| held.key.ring_bytes().into())
            .unwrap_or_default(),
        confirms: false,
    }
}

fn read(message: &MasterKeyMessage) -> Result<Option<HeldKey>, Malformed> {
    if message.key.is_empty() {
        return Ok(None);
    }
    let key = MasterKey::from_message(&message.key, &message.ring);
    Ok(Some(HeldKey {
        key: key.ok_or(Malformed("a master key of a wrong length"))?,
        is_given: message.is_given,
    }))
}

impl RaftHost {
    /// Sets the place for the master key. Without it this member neither takes nor gives a key.
    pub(crate) fn keep_keys_in(&self, keys: Arc<Keys>) {
        // A service is created once for a host.
        let _ = self.inner.keys.set(keys);
    }

    /// The vote of this member, for the calls below. A leader takes it before it reads the rows on which it decides.
    pub(crate) fn leader_vote(&self) -> LeaderVote {
        LeaderVote(self.vote())
    }

    /// Makes `offered` the master key of this member. Fails if there is a newer leader than that of `vote`, or if the
    /// recorded check value is that of another key.
    pub(crate) async fn keep_key(&self, offered: HeldKey, vote: LeaderVote) -> io::Result<()> {
        let keys = self.inner.keys.get().cloned();
        let keys = keys.ok_or_else(|| io::Error::other("this member keeps no master key"))?;
        let (journal, stores) = (self.inner.journal.clone(), self.inner.stores.clone());
        let take = move || {
            let taken = keys.take(offered, vote.term(), || known(&journal, &stores));
            taken.map_err(io::Error::other)
        };
        self.blocking(take).await
    }

    /// Gives the master key to `member`, or asks for its key if `key` is `None`. Returns the key that the member has
    /// now. Only the leader gets an answer.
    pub(crate) async fn exchange_key(
        &self,
        member: &Member,
        key: Option<&HeldKey>,
        vote: LeaderVote,
    ) -> Result<Option<HeldKey>, TransportError> {
        self.ask_for_key(member, write(key), vote).await
    }

    /// Returns the keys that the next start of `member` finds. Only the leader gets an answer.
    pub(crate) async fn confirm_key_of(
        &self,
        member: &Member,
        vote: LeaderVote,
    ) -> Result<Option<HeldKey>, TransportError> {
        let message = MasterKeyMessage {
            confirms: true,
            ..write(None)
        };
        self.ask_for_key(member, message, vote).await
    }

    /// Returns the keys that the next start of this member finds.
    pub(crate) async fn confirm_key(&self) -> io::Result<HeldKey> {
        let keys = self.inner.keys.get().cloned();
        let keys = keys.ok_or_else(|| io::Error::other("this member keeps no master key"))?;
        let check = known(&self.inner.journal, &self.inner.stores)?.check;
        let check = check.ok_or_else(|| io::Error::other("it has not caught up yet"))?;
        self.blocking(move || keys.confirm(&check).map_err(io::Error::other))
            .await
    }

    async fn ask_for_key(
        &self,
        member: &Member,
        mut message: MasterKeyMessage,
        vote: LeaderVote,
    ) -> Result<Option<HeldKey>, TransportError> {
        message.vote = Some(messages::write_vote(&vote.0));
        match self
            .inner
            .peers
            .ask(member, Call::MasterKey(message))
            .await?
        {
            Answer::MasterKey(answer) => {
                read(&answer).map_err(|error| TransportError(error.to_string()))
            }
            _ => unexpected_answer(),
        }
    }

    /// Answers [`RaftHost::exchange_key`] of the leader `from`.
    pub(super) async fn take_key(
        &self,
        message: MasterKeyMessage,
        from: u64,
    ) -> Result<Answer, Refusal> {
        let offered = read(&message)?;
        let vote = LeaderVote(messages::read_leader(message.vote, from)?);
        let known = self.inner.journal.state().vote;
        if known.is_some_and(|known| known.term > vote.term()) {
            return Err(failed("there is a newer leader"));
        }
        if message.confirms {
            let confirmed = self.confirm_key().await.map_err(failed)?;
            return Ok(Answer::MasterKey(write(Some(&confirmed))));
        }
        if let Some(offered) = offered {
            self.keep_key(offered, vote).await.map_err(failed)?;
        }
        let keys = self.inner.keys.get();
        let keys = keys.ok_or_else(|| failed("this member keeps no master key"))?;
        Ok(Answer::MasterKey(write(keys.held().as_ref())))
    }
}
