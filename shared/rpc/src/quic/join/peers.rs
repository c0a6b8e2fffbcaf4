//! Asks a peer whether it belongs to a cluster. The two machines share nothing but the cluster secret.
//!
//! Neither end can verify a certificate. Each end instead sends an HMAC, under the secret, of its side and of keying
//! material of the connection. A machine in the middle has two connections with different material, so it cannot pass a
//! proof on.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_digest::{Sha256, hmac_sha256};
use cairn_model::{format_version, limits};
use cairn_wire::control::peer_answer::State;
use cairn_wire::control::{AskPeer, NotAdmitted, PeerAnswer, control::Body};
use cairn_world::Clock;
use quinn::Connection;
use subtle::ConstantTimeEq as _;
use zeroize::Zeroizing;

use super::{OTHER_ANSWER, SILENT, connect_with, hear, is_not_understood, say, shared};
use crate::quic::deadline::Deadline;
use crate::quic::error::{Close, StreamError};
use crate::quic::frames::FrameReader;
use crate::quic::{tls, tuning};
use crate::sockets;

const OF_CALLER: &[u8] = b"cairn peer question 1";
const OF_RESPONDER: &[u8] = b"cairn peer answer 1";
const OF_TOKEN: &[u8] = b"cairn peer token 1";

/// The secret that all machines of a cluster are given. Whoever has it can join as a voter.
#[derive(Clone)]
pub struct ClusterSecret(Zeroizing<[u8; 32]>);

/// The text is too short for a cluster secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a cluster secret needs at least {needed} bytes, and this text has {found}")]
pub struct ShortSecret {
    needed: usize,
    found: usize,
}

impl fmt::Debug for ClusterSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterSecret")
    }
}

impl ClusterSecret {
    /// Reads a secret. White space does not count, so copies with other line endings are equal.
    ///
    /// # Errors
    /// See [`ShortSecret`].
    pub fn parse(text: &str) -> Result<Self, ShortSecret> {
        let text = Zeroizing::new(text.split_whitespace().collect::<String>());
        let (needed, found) = (limits::CLUSTER_SECRET_LEN_MIN, text.len());
        if found < needed {
            return Err(ShortSecret { needed, found });
        }
        Ok(Self(Zeroizing::new(Sha256::of(text.as_bytes()))))
    }

    /// The secret of the join token for the machine at `address`. It is always the same, so a machine that asks again and
    /// again does not fill the cluster's table of tokens.
    #[must_use]
    pub fn token_for(&self, address: &str) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(self.mac(OF_TOKEN, address.as_bytes()))
    }

    fn mac(&self, purpose: &[u8], message: &[u8]) -> [u8; 32] {
        hmac_sha256(self.0.as_slice(), &[purpose, message].concat())
    }

    fn proof(&self, side: &[u8], material: &[u8]) -> Bytes {
        Bytes::copy_from_slice(&self.mac(side, material))
    }

    fn is_proven(&self, side: &[u8], material: &[u8], proof: &[u8]) -> bool {
        self.mac(side, material).as_slice().ct_eq(proof).into()
    }
}

/// A machine as its peers know it.
#[derive(Clone, Debug)]
pub struct LocalPeer {
    /// The address that the machine advertises.
    pub address: String,
    /// The cluster secret.
    pub secret: ClusterSecret,
}

/// Answers the questions of peers.
#[boxed]
pub trait PeerResponder: Send + Sync + fmt::Debug {
    /// This machine.
    fn local(&self) -> &LocalPeer;

    /// The answer for the machine that advertises `caller`, which has proven the secret.
    async fn state_for(&self, caller: &str) -> State;
}

/// Why the state of a peer is not known.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PeerError {
    /// One of the two proofs has failed.
    #[error("it has another cluster secret")]
    OtherSecret,
    /// The peer is offline, or cannot answer.
    #[error("{0}")]
    Unanswered(String),
}

fn unanswered(why: impl fmt::Display) -> PeerError {
    PeerError::Unanswered(why.to_string())
}

/// Asks the machine that advertises `address` for its state.
///
/// # Errors
/// See [`PeerError`].
#[boxed]
pub async fn ask_peer(
    address: &str,
    local: &LocalPeer,
    clock: &Arc<dyn Clock>,
) -> Result<State, PeerError> {
    let asked = async {
        let found = sockets::callable(sockets::ANY_ADDRESS, address).await;
        let crypto = tls::unverified().map_err(unanswered)?;
        let connect = |to| connect_with(to, Arc::clone(&crypto), "peer.cairn");
        let peer = sockets::connect_any(found.map_err(unanswered)?, clock.as_ref(), connect).await;
        let peer = peer.map_err(unanswered)?;
        let answer = exchange(&peer.connection, local, clock).await;
        Close::Ending.close(&peer.connection);
        peer.port.quic.wait_idle().await;
        answer
    };
    let deadline = Deadline::after(clock, tuning::JOIN_TIMEOUT);
    let answer = deadline.bound(asked).await;
    let answer = answer.ok_or_else(|| unanswered(SILENT))??;
    // An outdated DNS record can lead to another peer, which must not answer for a machine that is down.
    if answer.address != address {
        let why = format!("the server there advertises {:?}", answer.address);
        return Err(unanswered(why));
    }
    answer.state.ok_or_else(|| unanswered(OTHER_ANSWER))
}

async fn exchange(
    connection: &Connection,
    local: &LocalPeer,
    clock: &Arc<dyn Clock>,
) -> Result<PeerAnswer, PeerError> {
    let material = shared(connection).map_err(unanswered)?;
    let (send, recv) = connection.open_bi().await.map_err(unanswered)?;
    let question = Body::AskPeer(AskPeer {
        proof: local.secret.proof(OF_CALLER, &material),
        address: local.address.clone(),
    });
    say(send, question).await.map_err(unanswered)?;
    let heard = hear(FrameReader::new(recv, format_version::WIRE_OLDEST)).await;
    if heard.is_err() && is_not_understood(connection, clock).await {
        return Err(unanswered(format_version::BELOW_FLOOR));
    }
    match heard.map_err(unanswered)? {
        Body::PeerAnswer(answer) => {
            let is_proven = local
                .secret
                .is_proven(OF_RESPONDER, &material, &answer.proof);
            is_proven.then_some(answer).ok_or(PeerError::OtherSecret)
        }
        // Anybody could have written the reason, so it is not shown.
        Body::NotAdmitted(_) => Err(unanswered(
            "it is joining a cluster, or runs without --peers",
        )),
        _ => Err(unanswered(OTHER_ANSWER)),
    }
}

/// Answers a question. A caller without the secret gets nothing that is derived from the secret.
pub(super) async fn answer(
    connection: &Connection,
    responder: Option<&dyn PeerResponder>,
    question: AskPeer,
) -> Result<Body, StreamError> {
    let Some(responder) = responder else {
        return Ok(Body::NotAdmitted(NotAdmitted {
            reason: "this process does not answer peers".to_owned(),
            later: true,
        }));
    };
    let (LocalPeer { address, secret }, material) = (responder.local(), shared(connection)?);
    if !secret.is_proven(OF_CALLER, &material, &question.proof) {
        let from = sockets::canonical(connection.remote_address()).ip();
        tracing::warn!(%from, "a server with another cluster secret was refused");
        return Ok(Body::PeerAnswer(PeerAnswer::default()));
    }
    Ok(Body::PeerAnswer(PeerAnswer {
        proof: secret.proof(OF_RESPONDER, &material),
        address: address.clone(),
        state: Some(responder.state_for(&question.address).await),
    }))
}

/// Serves a connection to a process that is no member yet.
pub(super) async fn serve(
    connection: &Connection,
    responder: Option<&dyn PeerResponder>,
) -> Result<(), StreamError> {
    let stream = connection.accept_bi().await;
    let (send, recv) = stream.map_err(|error| StreamError::Lost(error.to_string()))?;
    let request = hear(FrameReader::new(recv, format_version::WIRE_OLDEST)).await?;
    if let Body::AskPeer(question) = request {
        say(send, answer(connection, responder, question).await?).await?;
        connection.closed().await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use cairn_world::real::{OsEntropy, RealClock};

    use super::*;
    use crate::quic::NodeKey;
    use crate::quic::join::CallbackPort;

    fn secret(letter: &str) -> ClusterSecret {
        ClusterSecret::parse(&letter.repeat(32)).unwrap()
    }

    #[test]
    fn white_space_is_no_part_of_a_secret() {
        assert_eq!(secret("a\r\n").0, secret("a").0);
        let refused = ClusterSecret::parse(&"a ".repeat(31)).unwrap_err();
        assert_eq!(refused.found, 31);
    }

    #[test]
    fn a_proof_holds_for_one_secret_one_side_and_one_connection() {
        let proof = secret("a").proof(OF_CALLER, &[1; 32]);
        assert!(secret("a").is_proven(OF_CALLER, &[1; 32], &proof));
        assert!(!secret("b").is_proven(OF_CALLER, &[1; 32], &proof));
        assert!(!secret("a").is_proven(OF_RESPONDER, &[1; 32], &proof));
        assert!(!secret("a").is_proven(OF_CALLER, &[2; 32], &proof));
        assert!(!secret("a").is_proven(OF_CALLER, &[1; 32], &[]));
    }

    #[derive(Debug)]
    struct Member(LocalPeer);

    #[boxed]
    impl PeerResponder for Member {
        fn local(&self) -> &LocalPeer {
            &self.0
        }

        async fn state_for(&self, caller: &str) -> State {
            assert_eq!(caller, "a:9100", "a caller without the secret was served");
            State::Token(String::new())
        }
    }

    #[tokio::test]
    async fn an_answer_counts_only_with_the_secret_and_from_the_right_machine() {
        let clock: Arc<dyn Clock> = Arc::new(RealClock::new());
        let peer = |letter: &str| LocalPeer {
            address: format!("{letter}:9100"),
            secret: secret(letter),
        };
        let key = NodeKey::draw(&OsEntropy).unwrap();
        let (listen, member) = ("127.0.0.1:0".parse().unwrap(), Arc::new(Member(peer("a"))));
        let port = CallbackPort::open(listen, &key, Some(member), &clock).unwrap();
        let address = port.address().to_string();
        let refused = ask_peer(&address, &peer("b"), &clock).await;
        assert_eq!(refused, Err(PeerError::OtherSecret));
        let misled = ask_peer(&address, &peer("a"), &clock).await;
        let expected = unanswered("the server there advertises \"a:9100\"");
        assert_eq!(misled, Err(expected));
    }
}
