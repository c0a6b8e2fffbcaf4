//! Implements openraft's network with a [`RaftTransport`].

use bytes::Bytes;
use cairn_boxed::boxed;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt as _};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::v2::RaftNetworkV2;
use openraft::network::{RPCOption, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftNetworkFactory};
use std::fmt::Display;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::errors::Member;
use super::heartbeats::HeartbeatPacing;
use super::messages::{self, Answer, Call, Empty};
use super::pipeline;
use super::transport::{
    Peers, RaftTransport, TransportError, transport_error, unexpected_answer, unless_refused,
};
use super::types::{Incarnation, RaftNode, RaftVote, TypeConfig};
use crate::snapshot::SnapshotHandle;

/// A snapshot in openraft's calls: its position and a handle on its file.
pub type RaftSnapshot = openraft::alias::SnapshotOf<TypeConfig, SnapshotHandle>;

/// A follower's response to entries or a heartbeat.
pub(super) type AppendResponse = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// The transport of a cluster with one voter, which has no other member to call.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoPeers;

#[boxed]
impl RaftTransport for NoPeers {
    async fn call(&self, target: &Member, _call: Bytes) -> Result<Bytes, TransportError> {
        let id = target.id;
        Err(TransportError(format!(
            "node {id} cannot be reached: this cluster has one voter"
        )))
    }
}

/// Creates a [`Peer`] for every other member.
pub(super) struct Network(pub(super) Arc<Peers>);

/// The connection to another member.
pub(super) struct Peer {
    pub(super) peers: Arc<Peers>,
    pub(super) target: Member,
    pub(super) incarnation: Option<Incarnation>,
    /// Set if the connection carries only heartbeats.
    heartbeats: Option<HeartbeatPacing>,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, node: &RaftNode) -> Peer {
        Peer {
            peers: self.0.clone(),
            target: Member {
                id: target,
                address: node.addr.clone(),
            },
            incarnation: node.incarnation,
            heartbeats: None,
        }
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &RaftNode) -> Peer {
        Peer {
            heartbeats: Some(HeartbeatPacing::default()),
            ..self.new_client(target, node).await
        }
    }
}

fn unreachable(error: impl Display) -> Unreachable<TypeConfig> {
    Unreachable::from_string(error)
}

impl Peer {
    pub(super) async fn call(&self, call: Call) -> Result<Answer, TransportError> {
        self.peers.call(&self.target, self.incarnation, call).await
    }

    async fn ask(&self, call: Call) -> Result<Answer, TransportError> {
        unless_refused(self.call(call).await?)
    }

    /// Sends entries or a heartbeat.
    pub(super) async fn append(
        &self,
        request: &AppendEntriesRequest<TypeConfig>,
    ) -> AppendResponse {
        let (message, cut) = messages::write_append(request);
        let has_entries = !request.entries.is_empty();
        if has_entries {
            self.peers.note_offer(self.target.id);
        }
        let answer = self.call(Call::Append(message)).await;
        match answer.map_err(unreachable)? {
            Answer::Refused(reason) => {
                // An idle cluster offers no entries, and must not count on a member whose disk has failed.
                self.peers.note_offer(self.target.id);
                Err(unreachable(TransportError(reason)).into())
            }
            Answer::Appended(message) => {
                let (peers, now) = (&self.peers, self.peers.clock.monotonic());
                peers.room.note(self.target.id, message.lack, now);
                peers.levels.note(self.target.id, message.level, now);
                if has_entries {
                    peers.offered.note(self.target.id, None, now);
                }
                let last = cut.or(request.last_log_id());
                let result = messages::read_appended(&message, request.prev_log_id, last);
                Ok(result.map_err(unreachable)?)
            }
            _ => Err(unreachable("an unexpected response").into()),
        }
    }

    async fn ballot(&self, call: Call) -> Result<VoteResponse<TypeConfig>, TransportError> {
        match self.ask(call).await? {
            Answer::Ballot(message) => {
                messages::read_ballot_answer(&message).map_err(transport_error)
            }
            _ => unexpected_answer(),
        }
    }
}

impl RaftNetworkV2<TypeConfig> for Peer {
    type SnapshotData = SnapshotHandle;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> AppendResponse {
        let Some(pacing) = &self.heartbeats else {
            return self.append(&request).await;
        };
        let (peers, clock) = (&self.peers, &self.peers.clock);
        let confirmed = peers.confirmations.load(Ordering::Relaxed);
        let delay = pacing.delay(clock.monotonic());
        if !delay.is_zero() {
            clock.sleep(delay).await;
        }
        let sent = clock.monotonic();
        let response = self.append(&request).await;
        if response.is_ok() {
            let now = clock.monotonic();
            (peers.round_trips).note(self.target.id, now.saturating_sub(sent), now);
        }
        if let Some(pacing) = &mut self.heartbeats {
            let meanwhile = peers.confirmations.load(Ordering::Relaxed) - confirmed;
            pacing.note(sent, meanwhile);
        }
        response
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, AppendResponse>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        if self.heartbeats.is_some() {
            return stream_append_sequential(self, requests, option);
        }
        let responses = pipeline::responses(self, requests).boxed();
        Box::pin(std::future::ready(Ok(responses)))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let answer = self
            .ballot(Call::Vote(messages::write_ballot(&request)))
            .await;
        Ok(answer.map_err(unreachable)?)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        // openraft's default implementation grants every pre-vote, also for members that cannot be reached.
        let answer = self
            .ballot(Call::PreVote(messages::write_ballot(&request)))
            .await;
        Ok(answer.map_err(unreachable)?)
    }

    async fn full_snapshot(
        &mut self,
        vote: RaftVote,
        snapshot: RaftSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let sent = tokio::select! {
            biased;
            closed = cancel => {
                let _ = self.ask(Call::Abort(Empty {})).await;
                return Err(closed.into());
            }
            sent = self.send_snapshot(vote, &snapshot.snapshot) => sent,
        };
        Ok(SnapshotResponse::new(sent.map_err(unreachable)?))
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let answer = self
            .ask(Call::Transfer(messages::write_transfer(&request)))
            .await;
        match answer.map_err(unreachable)? {
            Answer::Transfer(true) => Ok(Ok(())),
            _ => Err(unreachable("the member refused the leadership").into()),
        }
    }
}
