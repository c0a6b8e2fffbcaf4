//! Joining a cluster. This is the only request that a process without a certificate can make.
//!
//! ```text
//!   joining process                           member that admits it
//!   token: cluster, CA key, secret
//!     │── TLS, ALPN cairn-join/1 ──────────────> certificate of a metadata node, signed by the CA
//!     │── Join: secret, node (id, key, address, roles), proof ──> Admission: a log entry consumes the token
//!     │<── Joined: certificate, CA, members ── or NotAdmitted
//! ```
//!
//! The joining process verifies the member by the CA key in its token. The member verifies the
//! joining process by the secret, of which it only stores a digest. If the same node repeats the
//! request with the same id and key, it gets the same answer. The answer to a voter contains
//! secrets, so the joining process must also prove that it has the private key. It signs keying
//! material that only the two ends of this connection know (RFC 5705).

mod history;
mod token;

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use cairn_boxed::boxed;
use cairn_model::{NodeId, format_version};
use cairn_wire::control::{Control, History, Join, Joined, NotAdmitted, control::Body};
use cairn_wire::frame::FrameType;
use cairn_world::Clock;
use prost::Message as _;
use quinn::Connection;

use super::deadline::Deadline;
use super::error::{Close, StreamError};
use super::frames::{FrameReader, FrameWriter};
use super::identity::{NodeKey, PublicKey, Role, role_name};
use super::transport::Port;
use super::{tls, tuning};
use crate::sockets;

pub use history::ask_history;
pub use token::{JoinToken, TokenError};

const SILENT: &str = "the peer did not answer in time";

/// Decides whether a process may join the cluster.
#[async_trait]
pub trait Admission: Send + Sync + fmt::Debug {
    /// Admits the node.
    ///
    /// # Errors
    /// The reason for a refusal. `later` may only be set if nothing was decided.
    async fn admit(&self, join: Join) -> Result<Joined, NotAdmitted>;

    /// The generation of this voter, and whether a node keeps metadata in it.
    fn history(&self, _node: NodeId) -> History {
        History::default()
    }
}

/// Why a process did not join the cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JoinError {
    /// Try again later, or ask another member.
    #[error("{0}")]
    Later(String),
    /// The cluster refused the node.
    #[error("the cluster does not admit this node: {0}")]
    Refused(String),
}

/// Asks the member at `address` (host:port) to admit this node.
///
/// `key` must be the private key of the node in `join`.
///
/// # Errors
/// See [`JoinError`].
#[boxed]
pub async fn join(
    address: &str,
    token: &JoinToken,
    join: Join,
    key: &NodeKey,
    clock: &Arc<dyn Clock>,
) -> Result<Joined, JoinError> {
    let later = |why: &dyn fmt::Display| JoinError::Later(format!("{address}: {why}"));
    let found = sockets::callable(sockets::ANY_ADDRESS, address).await;
    let mut untried = found.map_err(|error| later(&error))?;
    let mut failures = Vec::new();
    // A name can stand for several members, of which only some can admit a node now.
    while !untried.is_empty() {
        let deadline = Deadline::after(clock, tuning::JOIN_TIMEOUT);
        let connecting =
            sockets::connect_any(untried.clone(), clock.as_ref(), |to| connect(to, token));
        let connected = deadline.bound(connecting).await;
        let member = match connected.unwrap_or_else(|| Err(SILENT.to_owned())) {
            Ok(member) => member,
            Err(why) => {
                failures.push(why);
                break;
            }
        };
        untried.retain(|other| *other != member.address);
        failures.push(match deadline.bound(ask(member, join.clone(), key)).await {
            Some(Ok(Body::Joined(joined))) => return Ok(joined),
            Some(Ok(Body::NotAdmitted(NotAdmitted {
                reason,
                later: true,
            }))) => reason,
            Some(Ok(Body::NotAdmitted(NotAdmitted { reason, .. }))) => {
                return Err(JoinError::Refused(reason));
            }
            Some(Ok(_)) => "the peer sent another answer than requested".to_owned(),
            Some(Err(error)) => error.to_string(),
            None => SILENT.to_owned(),
        });
    }
    failures.dedup();
    Err(later(&failures.join("; ")))
}

/// A connection to a member, from a port of its own.
struct Reached {
    address: SocketAddr,
    port: Port,
    connection: Connection,
}

async fn connect(address: SocketAddr, token: &JoinToken) -> Result<Reached, String> {
    let lost = |error: &dyn fmt::Display| error.to_string();
    let crypto = tls::joining(token.cluster, token.authority).map_err(|error| lost(&error))?;
    let port = Port::open(sockets::ANY_ADDRESS, None, None).map_err(|error| lost(&error))?;
    let name = role_name(Role::MetadataVoter, token.cluster);
    let connection = port
        .connect(crypto, address, &name)
        .map_err(|error| lost(&error))?
        .await
        .map_err(|error| lost(&error))?;
    Ok(Reached {
        address,
        port,
        connection,
    })
}

async fn ask(member: Reached, join: Join, key: &NodeKey) -> Result<Body, StreamError> {
    let lost = |error: &dyn fmt::Display| StreamError::Lost(error.to_string());
    let Reached {
        port, connection, ..
    } = member;
    let (send, recv) = connection.open_bi().await.map_err(|error| lost(&error))?;
    let mut writer = FrameWriter::new(send, format_version::WIRE_OLDEST);
    let proof = key.sign(&shared(&connection)?);
    let body = Some(Body::Join(Join {
        proof: proof.map_err(|error| lost(&error))?.into(),
        ..join
    }));
    writer
        .send(FrameType::Control, Control { body }.encode_to_vec().into())
        .await?;
    writer.finish();
    let answer = hear(FrameReader::new(recv, format_version::WIRE_OLDEST)).await;
    Close::Ending.close(&connection);
    port.quic.wait_idle().await;
    answer
}

/// Keying material that only the two ends of a connection know.
fn shared(connection: &Connection) -> Result<[u8; 32], StreamError> {
    let mut shared = [0; 32];
    let exported = connection.export_keying_material(&mut shared, b"cairn-join/1 node key", &[]);
    exported.map_err(|_| StreamError::Lost("no keying material".to_owned()))?;
    Ok(shared)
}

/// Whether the joining process has the private key for the public key it has sent.
fn is_proven(connection: &Connection, join: &Join) -> Result<bool, StreamError> {
    let key = join.node.as_ref().map(|node| node.public_key.as_ref());
    let Some(Ok(key)) = key.map(<[u8; 32]>::try_from) else {
        return Ok(false);
    };
    Ok(PublicKey(key).verifies(&shared(connection)?, &join.proof))
}

async fn hear(mut reader: FrameReader) -> Result<Body, StreamError> {
    let frame = reader.next().await?;
    let control = frame
        .filter(|frame| frame.kind == FrameType::Control)
        .and_then(|frame| Control::decode(frame.payload()).ok());
    control
        .and_then(|control| control.body)
        .ok_or_else(|| StreamError::Malformed("the peer sent no control message".to_owned()))
}

/// Whether the connection is from a process without a certificate.
pub(crate) fn is_join(connection: &Connection) -> bool {
    connection
        .handshake_data()
        .and_then(|data| data.downcast::<quinn::crypto::rustls::HandshakeData>().ok())
        .is_some_and(|data| data.protocol.as_deref() == Some(tls::ALPN_JOIN))
}

/// Receives and answers the request of a joining process. Its connection carries no other calls.
pub(crate) async fn serve(connection: Connection, admission: &dyn Admission) {
    if let Err(error) = answer(&connection, admission).await {
        tracing::info!(from = %connection.remote_address(), %error, "a request to join failed");
        Close::Hello.close(&connection);
    }
}

async fn answer(connection: &Connection, admission: &dyn Admission) -> Result<(), StreamError> {
    let stream = connection.accept_bi().await;
    let (send, recv) = stream.map_err(|error| StreamError::Lost(error.to_string()))?;
    let request = hear(FrameReader::new(recv, format_version::WIRE_OLDEST)).await?;
    if let Body::AskHistory(asked) = &request {
        return history::tell(connection, send, admission.history(NodeId(asked.node))).await;
    }
    let Body::Join(join) = request else {
        return Err(StreamError::Malformed(
            "the first message was not Join".to_owned(),
        ));
    };
    let from = sockets::canonical(connection.remote_address());
    let node = join.node.as_ref().map(|node| node.node);
    let admitted = if is_proven(connection, &join)? {
        admission.admit(join).await
    } else {
        Err(NotAdmitted {
            reason: "the node did not prove possession of its private key".to_owned(),
            later: false,
        })
    };
    let body = match admitted {
        Ok(joined) => {
            tracing::info!(%from, ?node, "a node was admitted");
            Body::Joined(joined)
        }
        Err(refused) => {
            tracing::warn!(%from, ?node, reason = refused.reason, "a node was not admitted");
            Body::NotAdmitted(refused)
        }
    };
    let mut writer = FrameWriter::new(send, format_version::WIRE_OLDEST);
    let answer = Control { body: Some(body) };
    writer
        .send(FrameType::Control, answer.encode_to_vec().into())
        .await?;
    writer.finish();
    // The joining process closes the connection after it has received the answer.
    connection.closed().await;
    Ok(())
}
