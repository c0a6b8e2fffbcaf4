//! The calls with which members find each other at new addresses, without a quorum.
//!
//! An address proves nothing: every connection authenticates both members by their keys.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_model::{NodeId, limits};
use cairn_wire::control::{Announce, Announced, Control, control::Body};
use cairn_wire::frame::FrameType;
use prost::Message as _;
use quinn::ConnectionError;

use super::deadline::Deadline;
use super::dispatch::{Abort, ServerCall};
use super::endpoint::{Dialer, Endpoint, peer_of};
use super::error::{CallError, Close, Refusal};
use super::identity::{Peer, Role, role_name};
use super::peer::RemotePeer;
use super::{hello, tuning};
use crate::sockets;

/// Receives the addresses that members announce.
#[boxed]
pub trait AddressSink: Send + Sync + fmt::Debug {
    /// Called when `node` says that it listens at `address`. A gateway has an empty address.
    async fn announced(&self, node: NodeId, address: &str) -> Announced;
}

pub(super) async fn answer(
    sink: &dyn AddressSink,
    peer: &Peer,
    asked: &Announce,
    call: &mut ServerCall,
) -> Result<(), Abort> {
    let may_listen = asked.address.is_empty() || peer.roles.has(Role::StorageNode);
    if asked.address.len() > limits::ADDRESS_LEN_MAX || !may_listen {
        return Err(Abort::Refuse(Refusal::Malformed));
    }
    let announced = sink.announced(peer.node, &asked.address).await;
    let body = Some(Body::Announced(announced));
    call.send(Control { body }.encode_to_vec().into()).await
}

impl RemotePeer {
    /// Tells the node that this process listens at `address`.
    ///
    /// # Errors
    /// See [`RemotePeer::call`].
    #[boxed]
    pub async fn announce(&self, address: &str, timeout: Duration) -> Result<Announced, CallError> {
        let body = Some(Body::Announce(Announce {
            address: address.to_owned(),
        }));
        let request = Control { body }.encode_to_vec().into();
        let answer = self.call(FrameType::Control, request, timeout).await?;
        match Control::decode(answer).ok().and_then(|answer| answer.body) {
            Some(Body::Announced(announced)) => Ok(announced),
            _ => Err(CallError::Unknown(
                "the peer sent an unexpected response".to_owned(),
            )),
        }
    }
}

/// A member that listens at an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Identified {
    /// It accepts the calls of this process.
    Accepts(NodeId),
    /// It has proven its key, and says that this process is not a member.
    Refuses(NodeId),
}

impl Endpoint {
    /// Finds out which member listens at `name` (host:port).
    ///
    /// # Errors
    /// Why no member was reached there.
    #[boxed]
    pub async fn identify(&self, name: &str) -> Result<Identified, String> {
        let dialer = self.dialer();
        let own = self.local_addr().map_err(|error| error.to_string())?;
        let clock = &dialer.local.clock;
        let identified = async {
            let found = sockets::callable(own, name).await?;
            sockets::connect_any(found, clock.as_ref(), |to| member_at(&dialer, to)).await
        };
        let deadline = Deadline::after(clock, tuning::CONNECT_TIMEOUT);
        let identified = deadline.bound(identified).await;
        identified.unwrap_or_else(|| Err("the connection timed out".to_owned()))
    }
}

async fn member_at(dialer: &Dialer, address: SocketAddr) -> Result<Identified, String> {
    let local = &dialer.local;
    let me = local.identity.me();
    // Every member that listens is a storage node.
    let name = role_name(Role::StorageNode, me.cluster);
    let connecting = dialer
        .port
        .connect(local.identity.client(), address, &name)
        .map_err(|error| error.to_string())?;
    let connection = connecting.await.map_err(|error| error.to_string())?;
    let Some(peer) = peer_of(&connection).filter(|peer| local.members.admits(peer)) else {
        Close::NotMember.close(&connection);
        return Err("its key belongs to no member".to_owned());
    };
    let greeted = hello::connecting(&connection, hello::hello(&me, local.versions)).await;
    if let Some(ConnectionError::ApplicationClosed(close)) = connection.close_reason()
        && close.error_code == Close::NotMember.code()
    {
        return Ok(Identified::Refuses(peer.node));
    }
    Close::Ending.close(&connection);
    greeted.map_err(|error| error.to_string())?;
    Ok(Identified::Accepts(peer.node))
}
