//! Joining a cluster. These are the only requests that a process without a certificate can make.
//!
//! ```text
//!   joining process                           member that admits it
//!   token: cluster, CA key, secret
//!     │── TLS, ALPN cairn-join/1 ──────────────> certificate of a metadata node, signed by the CA
//!     │── CheckJoin: the Join below, proof of the master key ──> Admission: nothing changes
//!     │<── a call to its address (`callback`), and then JoinChecked ── or NotAdmitted
//!     │── Join: secret, node (id, key, address, roles), proof ──> Admission: a log entry consumes the token
//!     │<── Joined: certificate, CA, members ── or NotAdmitted
//! ```
//!
//! The joining process verifies the member by the CA key in its token. The member verifies the
//! joining process by the secret, of which it only stores a digest. If the same node repeats the
//! request with the same id and key, it gets the same answer. The answer to a voter contains
//! secrets, so the joining process must also prove that it has the private key. It signs keying
//! material that only the two ends of this connection know (RFC 5705).
//!
//! A server with the cluster secret gets its token from a member, see `peers`.

mod callback;
mod history;
mod peers;
mod token;

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::format_version;
use cairn_wire::control::{
    AskHistory, CheckJoin, ClusterGrowth, Control, History, Join, JoinChecked, Joined, NotAdmitted,
    control::Body,
};
use cairn_wire::frame::FrameType;
use cairn_world::Clock;
use prost::Message as _;
use quinn::crypto::rustls::QuicClientConfig;
use quinn::{Connection, ConnectionError, SendStream};

use super::deadline::Deadline;
use super::error::{Close, StreamError};
use super::frames::{FrameReader, FrameWriter};
use super::identity::{NodeKey, PublicKey, Role, role_name};
use super::transport::Port;
use super::{tls, tuning};
use crate::sockets;

pub use callback::CallbackPort;
pub use history::ask_history;
pub use peers::{ClusterSecret, LocalPeer, PeerError, PeerResponder, ShortSecret, ask_peer};
pub use token::{JoinToken, TokenError};

const SILENT: &str = "the peer did not answer in time";
const OTHER_ANSWER: &str = "the peer sent an unexpected response";

/// Who has passed the check of a join.
#[derive(Clone, Debug, PartialEq)]
pub enum Applicant {
    /// The holder of a valid token. Its address is called, and it is told about the cluster if it adds a machine.
    New(Option<ClusterGrowth>),
    /// A member that repeats its request. Its token may be used up, so it causes no call.
    Member,
}

/// Decides whether a process may join the cluster.
#[boxed]
pub trait Admission: Send + Sync + fmt::Debug {
    /// Admits the node.
    ///
    /// # Errors
    /// The reason for a refusal. `later` may only be set if nothing was decided.
    async fn admit(&self, join: Join) -> Result<Joined, NotAdmitted>;

    /// The generation of this voter, and whether the asking node keeps metadata in it. The caller has no certificate.
    fn history(&self, _asked: AskHistory) -> History {
        History::default()
    }

    /// Answers machines that have the cluster secret, if this voter has one.
    fn responder(&self) -> Option<&dyn PeerResponder> {
        None
    }

    /// Checks that the node would be admitted, and changes nothing. `key_proof` is that of [`CheckJoin`].
    ///
    /// # Errors
    /// The reason for a refusal.
    async fn check(&self, join: &Join, key_proof: &[u8]) -> Result<Applicant, NotAdmitted>;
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
    let signed = |proof| {
        Body::Join(Join {
            proof,
            ..join.clone()
        })
    };
    match request(address, token, &signed, key, clock).await? {
        Body::Joined(joined) => Ok(joined),
        _ => Err(JoinError::Later(format!("{address}: {OTHER_ANSWER}"))),
    }
}

/// Asks the member at `address` whether [`join()`] would succeed. A node with an address must answer at a
/// [`CallbackPort`] meanwhile.
///
/// # Errors
/// See [`JoinError`].
#[boxed]
pub async fn check(
    address: &str,
    token: &JoinToken,
    check: CheckJoin,
    key: &NodeKey,
    clock: &Arc<dyn Clock>,
) -> Result<JoinChecked, JoinError> {
    let signed = |proof| {
        Body::CheckJoin(CheckJoin {
            join: check.join.clone().map(|join| Join { proof, ..join }),
            key_proof: check.key_proof.clone(),
        })
    };
    match request(address, token, &signed, key, clock).await? {
        Body::JoinChecked(checked) => Ok(checked),
        _ => Err(JoinError::Later(format!("{address}: {OTHER_ANSWER}"))),
    }
}

/// Puts the proof of the node's key into a request.
type SignedRequest<'a> = &'a (dyn Fn(Bytes) -> Body + Sync + 'a);

/// Sends a request to a member at `address`.
async fn request(
    address: &str,
    token: &JoinToken,
    signed: SignedRequest<'_>,
    key: &NodeKey,
    clock: &Arc<dyn Clock>,
) -> Result<Body, JoinError> {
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
        failures.push(
            match deadline.bound(ask(member, signed, key, clock)).await {
                Some(Ok(Body::NotAdmitted(NotAdmitted {
                    reason,
                    later: true,
                }))) => reason,
                Some(Ok(Body::NotAdmitted(NotAdmitted { reason, .. }))) => {
                    return Err(JoinError::Refused(reason));
                }
                Some(Ok(answer)) => return Ok(answer),
                Some(Err(error)) => error.to_string(),
                None => SILENT.to_owned(),
            },
        );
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
    let crypto = tls::joining(token.cluster, token.authority).map_err(|error| error.to_string())?;
    connect_with(
        address,
        crypto,
        &role_name(Role::MetadataVoter, token.cluster),
    )
    .await
}

async fn connect_with(
    address: SocketAddr,
    crypto: Arc<QuicClientConfig>,
    name: &str,
) -> Result<Reached, String> {
    let lost = |error: &dyn fmt::Display| error.to_string();
    let port = Port::open(sockets::ANY_ADDRESS, None, None).map_err(|error| lost(&error))?;
    let connection = port
        .connect(crypto, address, name)
        .map_err(|error| lost(&error))?
        .await
        .map_err(|error| lost(&error))?;
    Ok(Reached {
        address,
        port,
        connection,
    })
}

async fn ask(
    member: Reached,
    signed: SignedRequest<'_>,
    key: &NodeKey,
    clock: &Arc<dyn Clock>,
) -> Result<Body, StreamError> {
    let lost = |error: &dyn fmt::Display| StreamError::Lost(error.to_string());
    let Reached {
        port, connection, ..
    } = member;
    let (send, recv) = connection.open_bi().await.map_err(|error| lost(&error))?;
    let proof = key.sign(&shared(&connection)?);
    say(send, signed(proof.map_err(|error| lost(&error))?.into())).await?;
    let answer = hear(FrameReader::new(recv, format_version::WIRE_OLDEST)).await;
    if answer.is_err() && is_not_understood(&connection, clock).await {
        return Ok(Body::NotAdmitted(NotAdmitted {
            reason: format_version::BELOW_FLOOR.to_owned(),
            later: false,
        }));
    }
    Close::Ending.close(&connection);
    port.quic.wait_idle().await;
    answer
}

/// Whether the member closes the connection because its release is too old to read the request. The stream may end a
/// moment earlier.
async fn is_not_understood(connection: &Connection, clock: &Arc<dyn Clock>) -> bool {
    let deadline = Deadline::after(clock, tuning::CLOSE_TIMEOUT);
    matches!(
        deadline.bound(connection.closed()).await,
        Some(ConnectionError::ApplicationClosed(close)) if close.error_code == Close::Hello.code()
    )
}

/// Keying material that only the two ends of a connection know.
fn shared(connection: &Connection) -> Result<[u8; 32], StreamError> {
    let mut shared = [0; 32];
    let exported = connection.export_keying_material(&mut shared, b"cairn-join/1 node key", &[]);
    exported.map_err(|_| StreamError::Lost("no keying material".to_owned()))?;
    Ok(shared)
}

/// The public key that the joining process has sent, if the process has proven that it has the private key.
fn proven_key(connection: &Connection, join: &Join) -> Result<PublicKey, NotAdmitted> {
    let sent = join.node.as_ref().map(|node| node.public_key.as_ref());
    let key = sent.and_then(|key| <[u8; 32]>::try_from(key).ok());
    match (key.map(PublicKey), shared(connection)) {
        (Some(key), Ok(shared)) if key.verifies(&shared, &join.proof) => Ok(key),
        _ => Err(NotAdmitted {
            reason: "the node did not prove possession of its private key".to_owned(),
            later: false,
        }),
    }
}

async fn say(send: SendStream, body: Body) -> Result<(), StreamError> {
    let mut writer = FrameWriter::new(send, format_version::WIRE_OLDEST);
    let message = Control { body: Some(body) }.encode_to_vec();
    writer.send(FrameType::Control, message.into()).await?;
    writer.finish();
    Ok(())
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
pub(crate) async fn serve(
    connection: Connection,
    admission: &dyn Admission,
    port: &Port,
    clock: &Arc<dyn Clock>,
) {
    if let Err(error) = answer(&connection, admission, port, clock).await {
        tracing::info!(from = %connection.remote_address(), %error, "a request to join failed");
        Close::Hello.close(&connection);
    }
}

async fn answer_join(
    connection: &Connection,
    admission: &dyn Admission,
    join: Join,
) -> Result<Body, NotAdmitted> {
    proven_key(connection, &join)?;
    let from = sockets::canonical(connection.remote_address());
    let node = join.node.as_ref().map(|node| node.node);
    let joined = admission.admit(join).await?;
    tracing::info!(%from, ?node, "a node was admitted");
    Ok(Body::Joined(joined))
}

/// The address is called last, so that only the holder of a valid token can cause a call.
async fn answer_check(
    connection: &Connection,
    admission: &dyn Admission,
    check: CheckJoin,
    port: &Port,
    clock: &Arc<dyn Clock>,
) -> Result<Body, NotAdmitted> {
    let join = check.join.unwrap_or_default();
    let key = proven_key(connection, &join)?;
    let applicant = admission.check(&join, &check.key_proof).await?;
    let from = sockets::canonical(connection.remote_address());
    let address = join.node.map(|node| node.address).unwrap_or_default();
    let mut is_unreached = false;
    if applicant != Applicant::Member
        && !address.is_empty()
        && let Err(why) = callback::call(port, &address, key, clock).await
    {
        // The reason stays here, because it says what else listens at that address.
        tracing::warn!(%from, address, why, "a node that wants to join does not answer at its address");
        is_unreached = true;
    }
    Ok(Body::JoinChecked(JoinChecked {
        wall_ms: clock.wall(),
        is_unreached,
        seen_as: from.ip().to_string(),
        growth: match applicant {
            Applicant::New(growth) => growth,
            Applicant::Member => None,
        },
    }))
}

async fn answer(
    connection: &Connection,
    admission: &dyn Admission,
    port: &Port,
    clock: &Arc<dyn Clock>,
) -> Result<(), StreamError> {
    let stream = connection.accept_bi().await;
    let (send, recv) = stream.map_err(|error| StreamError::Lost(error.to_string()))?;
    let request = hear(FrameReader::new(recv, format_version::WIRE_OLDEST)).await?;
    let answered = match request {
        Body::Join(join) => answer_join(connection, admission, join).await,
        Body::CheckJoin(check) => answer_check(connection, admission, check, port, clock).await,
        Body::AskPeer(asked) => Ok(peers::answer(connection, admission.responder(), asked).await?),
        Body::AskHistory(asked) => Ok(Body::History(admission.history(asked))),
        _ => {
            let why = "the first message was not a request to join";
            return Err(StreamError::Malformed(why.to_owned()));
        }
    };
    let body = answered.unwrap_or_else(|refused| {
        let from = sockets::canonical(connection.remote_address());
        if refused.later {
            // Every follower answers this way. The joining process asks again, and reports a delay that lasts.
            tracing::debug!(%from, reason = refused.reason, "a node has to ask again");
        } else {
            tracing::warn!(%from, reason = refused.reason, "a node was not admitted");
        }
        Body::NotAdmitted(refused)
    });
    say(send, body).await?;
    // The joining process closes the connection after it has received the answer.
    connection.closed().await;
    Ok(())
}
