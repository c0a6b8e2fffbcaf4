//! The server side of the metadata service.

use std::fmt;
use std::sync::{Arc, OnceLock};

use cairn_boxed::boxed;
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_model::{NodeId, limits};
use cairn_wire::Codec as _;
use cairn_wire::commands::{self, NodeCommand, Sender};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Question;
use cairn_wire::metadata::request::Call as RequestCall;
use cairn_wire::metadata::response::Outcome;
use cairn_wire::metadata::{Entry, Kept, Request, Response};

use super::failure::to_wire;
use crate::quic::dispatch::{Abort, Handler, ServerCall};
use crate::quic::error::Refusal;
use crate::quic::identity::{Peer, Role};
use crate::quic::roles::Call;
use crate::{MetadataError, MetadataService, trace};

/// Decides about gateways whose build knows a lower feature level than this one.
#[boxed]
pub trait OlderGateways: Send + Sync + fmt::Debug {
    /// Notes that such a gateway is in service.
    fn note_gateway(&self, gateway: NodeId, level: u32);

    /// Checks that a gateway knows the feature level that the cluster has now. Another replica may have
    /// answered the call, so the level that this one has applied is not enough.
    ///
    /// # Errors
    /// `Unavailable` with both levels, because gateways of all builds write this text to their log.
    async fn check_gateway(&self, level: u32) -> Result<(), MetadataError>;
}

/// Serves a metadata replica to other processes.
#[derive(Debug)]
pub struct MetadataHandler {
    service: Arc<dyn MetadataService>,
    group: u32,
    /// A client of the whole group. It is set once the process has one.
    others: Arc<OnceLock<Arc<dyn MetadataService>>>,
    older: Option<Arc<dyn OlderGateways>>,
}

impl MetadataHandler {
    /// Serves `service`, a replica of shard group `group`. Calls to other groups are refused.
    #[must_use]
    pub fn new(service: Arc<dyn MetadataService>, group: u32) -> Self {
        let others = Arc::default();
        Self {
            service,
            group,
            others,
            older: None,
        }
    }

    /// Forwards calls through `others` for callers that cannot reach the leader themselves.
    /// `others` is a client of all replicas of the group.
    #[must_use]
    pub fn passing_on(mut self, others: Arc<OnceLock<Arc<dyn MetadataService>>>) -> Self {
        self.others = others;
        self
    }

    /// Lets `older` decide about gateways of older builds. Without it, they are served like others.
    #[must_use]
    pub fn judging(mut self, older: Arc<dyn OlderGateways>) -> Self {
        self.older = Some(older);
        self
    }

    async fn propose(
        &self,
        service: &dyn MetadataService,
        entry: Entry,
    ) -> Result<Outcome, MetadataError> {
        if entry.group != self.group {
            return Err(MetadataError::Refused(
                "the call is for another shard group",
            ));
        }
        let unknown = MetadataError::Refused("the command is not known to this version");
        let command = entry.command.ok_or(unknown)?;
        let proposed = service.propose(entry.session, entry.operation, command);
        proposed.await.map(Outcome::Reply)
    }

    async fn carry_out(
        &self,
        group: u32,
        pass_on: bool,
        requested: RequestCall,
    ) -> Result<Outcome, MetadataError> {
        if group != self.group {
            return Err(MetadataError::Refused(
                "the call is for another shard group",
            ));
        }
        let others = self.others.get().filter(|_| pass_on);
        let service = others.unwrap_or(&self.service).as_ref();
        match requested {
            RequestCall::Propose(entry) => self.propose(service, entry).await,
            RequestCall::Query(query) => service.query(query).await.map(Outcome::Answer),
            RequestCall::KeepAlive(alive) => {
                service.keep_alive(&alive.sessions, alive.level).await?;
                Ok(Outcome::Kept(Kept {}))
            }
        }
    }
}

fn call_of(requested: &RequestCall, caller: NodeId) -> Option<Call> {
    match requested {
        RequestCall::Propose(entry) => match &entry.command {
            Some(command) => match commands::properties(command).sender {
                Sender::Leader => None,
                Sender::Voter => Some(Call::Govern),
                // A node's commands about itself must have no session. If such a command named the
                // session of another process, that process could take the reply for that of its
                // next command.
                Sender::Node
                    if is_about(command, caller) && (entry.session, entry.operation) == (0, 0) =>
                {
                    Some(Call::ProposeOwn)
                }
                Sender::Node | Sender::Gateway => Some(Call::Propose),
            },
            None => Some(Call::Propose),
        },
        RequestCall::Query(query) => match &query.query {
            Some(
                Question::GetMembers(_) | Question::GetCluster(_) | Question::GetDiskCounters(_),
            ) => Some(Call::Look),
            _ => Some(Call::Query),
        },
        RequestCall::KeepAlive(alive) => {
            (alive.sessions.len() <= limits::RPC_SESSIONS_MAX).then_some(Call::KeepAlive)
        }
    }
}

/// The name of a call in traces.
fn name_of(requested: &RequestCall) -> &'static str {
    match requested {
        RequestCall::Propose(_) => "commit",
        RequestCall::Query(_) => "query",
        RequestCall::KeepAlive(_) => "keep sessions",
    }
}

/// Whether a gateway must know the feature level of the cluster to make this call. Without the list
/// of members it could not find the cluster after its upgrade. `apply` decides about commands.
fn needs_level(requested: &RequestCall) -> bool {
    match requested {
        RequestCall::Query(query) => !matches!(query.query, Some(Question::GetMembers(_))),
        RequestCall::Propose(_) | RequestCall::KeepAlive(_) => false,
    }
}

/// Whether the command only changes what belongs to `node`, or only requests a check of data that
/// the node found damaged.
fn is_about(command: &Command, node: NodeId) -> bool {
    commands::node_command(command).is_some_and(|command| match command {
        NodeCommand::MoveNode(moved) => moved.node == node.0,
        NodeCommand::AddDisks(added) => added.disks.iter().all(|disk| disk.node == node.0),
        NodeCommand::MarkSuspect(_) => true,
        NodeCommand::RecordCounters(recorded) => recorded.node == node.0,
    })
}

#[boxed]
impl Handler for MetadataHandler {
    async fn handle(&self, peer: &Peer, call: &mut ServerCall) -> Result<(), Abort> {
        let malformed = || Abort::Refuse(Refusal::Malformed);
        // The frame holds its part of the limit on request bytes until the call ends.
        let frame = call.next_frame().await?.ok_or_else(malformed)?;
        let request = Request::from_bytes(frame.payload()).map_err(|_| malformed())?;
        let requested = request.call.ok_or_else(malformed)?;
        if !call_of(&requested, peer.node)
            .ok_or_else(malformed)?
            .allows(peer.roles)
        {
            return Err(Abort::Refuse(Refusal::Role));
        }
        let is_gateway = peer.roles.has(Role::Gateway);
        let level = call.feature_level();
        let older = self.older.as_ref();
        let older = older.filter(|_| is_gateway && level < FEATURE_LEVEL);
        if let Some(older) = older {
            older.note_gateway(peer.node, level);
        }
        let needs_level = needs_level(&requested);
        let (context, name) = (call.context(request.trace.as_ref()), name_of(&requested));
        let done = self.carry_out(request.group, request.pass_on, requested);
        let mut done = trace::answer(context, name, done).await;
        // The level may have risen while the query was answered, so it is checked afterwards.
        if let Some(older) = older.filter(|_| needs_level) {
            done = older.check_gateway(level).await.and(done);
        }
        let outcome = done.unwrap_or_else(|error| Outcome::Failure(to_wire(error)));
        let outcome = Some(outcome);
        call.send_long(Response { outcome }.to_bytes()).await
    }
}
