//! Calls other members.

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_world::{Clock, lock};
use prost::Message;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::errors::Member;
use super::levels::{Levels, Reported};
use super::messages::{self, Answer, Call, CallMessage};
use super::room::Others;
use super::standing::Standing;
use super::types::Incarnation;

/// Why a call got no answer. The other member may have received it all the same.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no answer: {0}")]
pub struct TransportError(pub String);

/// Carries calls to other members, where [`super::RaftHost::handle`] answers them.
///
/// The transport may lose, delay, repeat and reorder calls, but must not change them. It must verify the identity of
/// the other member. A call and an answer have at most the size of one wire payload.
#[boxed]
pub trait RaftTransport: Send + Sync + 'static {
    /// Calls `target`.
    ///
    /// # Errors
    /// See [`TransportError`].
    async fn call(&self, target: &Member, call: Bytes) -> Result<Bytes, TransportError>;

    /// Whether the process of a member is known to have ended. Silence is no proof of that.
    fn has_stopped(&self, _member: u64) -> bool {
        false
    }

    /// Tests whether two members reach each other now, without a third one. The caller must limit the time.
    async fn are_linked(&self, _one: &Member, _other: &Member) -> bool {
        false
    }
}

/// The transport, this member's identity, and what the other members have reported.
pub(super) struct Peers {
    pub(super) cluster_id: [u8; 16],
    pub(super) node_id: u64,
    pub(super) transport: Arc<dyn RaftTransport>,
    pub(super) clock: Arc<dyn Clock>,
    /// Longest wait for an answer.
    pub(super) timeout: Duration,
    pub(super) inline: bool,
    /// The room on the disks of the other members.
    pub(super) room: Others,
    /// The feature levels of the other members.
    pub(super) levels: Levels,
    /// The members that receive a snapshot, with its last index.
    pub(super) receivers: Reported<u64>,
    /// Since when each member has been offered entries or a snapshot without taking them, or has refused heartbeats.
    pub(super) offered: Reported<Option<Duration>>,
    /// How long the last heartbeat to each follower took.
    pub(super) round_trips: Reported<Duration>,
    /// How often a majority has confirmed that this member leads.
    pub(super) confirmations: AtomicU64,
    pub(super) standing: Arc<Mutex<Standing>>,
    /// Whether the host is suspended. Its tasks may live on while the next host speaks for the member.
    pub(super) is_silenced: AtomicBool,
}

impl Peers {
    /// Notes an attempt to bring a member up to date.
    pub(super) fn note_offer(&self, member: u64) {
        let now = self.clock.monotonic();
        let since = self.offered.of(member, now).flatten().unwrap_or(now);
        self.offered.note(member, Some(since), now);
    }

    /// Asks `target` for something that any of its incarnations may answer. A refusal is an error.
    pub(super) async fn ask(&self, target: &Member, call: Call) -> Result<Answer, TransportError> {
        unless_refused(self.call(target, None, call).await?)
    }

    /// Calls an incarnation of `target`. A refusal is returned as an answer. No other answer is returned if either of the two
    /// members may have gone back in time.
    pub(super) async fn call(
        &self,
        target: &Member,
        incarnation: Option<Incarnation>,
        call: Call,
    ) -> Result<Answer, TransportError> {
        if self.is_silenced.load(Ordering::Acquire) {
            return Err(TransportError("this member is suspended".to_owned()));
        }
        let is_append = matches!(call, Call::Append(_));
        let standing = {
            let standing = lock(&self.standing);
            standing.check_usable().map_err(transport_error)?;
            standing.tell(target.id, incarnation)
        };
        let message = CallMessage {
            cluster_id: Bytes::copy_from_slice(&self.cluster_id),
            from: self.node_id,
            to: target.id,
            call: Some(call),
            standing: Some(standing),
        };
        let bytes = tokio::select! {
            biased;
            answer = self.transport.call(target, message.encode_to_vec().into()) => answer?,
            () = self.clock.sleep(self.timeout) => {
                return Err(TransportError("no answer in time".to_owned()));
            }
        };
        let (answer, told) = messages::read_answer(bytes).map_err(transport_error)?;
        let mut standing = lock(&self.standing);
        let heard = standing.hear(target.id, &told, self.clock.monotonic());
        if is_append {
            standing.note_ticket(target.id, incarnation, told.ticket);
        }
        if !matches!(answer, Answer::Refused(_)) {
            let believed = heard.and(standing.check_usable());
            believed.map_err(transport_error)?;
        }
        Ok(answer)
    }
}

/// Turns a refusal into an error.
pub(super) fn unless_refused(answer: Answer) -> Result<Answer, TransportError> {
    match answer {
        Answer::Refused(reason) => Err(TransportError(reason)),
        answer => Ok(answer),
    }
}

pub(super) fn transport_error(error: impl std::fmt::Display) -> TransportError {
    TransportError(error.to_string())
}

/// The error for an answer that does not belong to the call.
pub(super) fn unexpected_answer<T>() -> Result<T, TransportError> {
    Err(TransportError("an unexpected response".to_owned()))
}
