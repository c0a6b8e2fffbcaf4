//! Gives a join token to every machine that has proven the cluster secret.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_rpc::MetadataService;
use cairn_rpc::quic::join::{JoinToken, LocalPeer, PeerResponder};
use cairn_rpc::quic::{Role, Roles};
use cairn_wire::control::peer_answer::State;

use super::Peers;
use super::discovery::PeerList;
use crate::tokens::{self, TokenIssuer};

/// The lifetime of a token, which is far longer than one attempt to join.
const TOKEN_MS: u64 = 10 * 60_000;
/// How long the metadata may take. The caller waits longer, so that it learns the reason.
const TOKEN_WITHIN: Duration = Duration::from_secs(5);

/// The member's side of [`discovery`](super::discovery).
#[derive(Debug)]
pub struct Inviter {
    /// The machines that may ask for a token.
    pub list: PeerList,
    /// Creates the tokens.
    pub issuer: TokenIssuer,
    /// The metadata and the other members. They are set once the process is on the network.
    pub metadata: Arc<OnceLock<Arc<dyn MetadataService>>>,
    /// The other members, once this process is connected.
    pub peers: Arc<OnceLock<Peers>>,
}

#[boxed]
impl PeerResponder for Inviter {
    fn local(&self) -> &LocalPeer {
        &self.list.local
    }

    async fn state_for(&self, caller: &str) -> State {
        // If this machine were emptied later, it would ask nobody and found a second cluster.
        if self.list.is_alone() {
            let why = "its --peers names no other machine: restart it with the complete list";
            return State::Unavailable(why.to_owned());
        }
        let (Some(metadata), Some(peers)) = (self.metadata.get(), self.peers.get()) else {
            return State::Unavailable("the member is starting".to_owned());
        };
        let (secret, roles) = (
            self.list.local.secret.token_for(caller),
            Roles::of(&Role::ALL),
        );
        tokio::select! {
            stored = tokens::put_token(metadata.as_ref(), self.issuer.node, &secret, roles, TOKEN_MS) => {
                if let Err(error) = stored {
                    return State::Unavailable(error.to_string());
                }
            }
            () = peers.clock.sleep(TOKEN_WITHIN) => {
                return State::Unavailable("the metadata does not answer".to_owned());
            }
        }
        // This member comes first, because the caller is known to reach it.
        let mut addresses = peers.members().admission_addresses();
        addresses.retain(|address| address != caller && *address != self.list.local.address);
        addresses.insert(0, self.list.local.address.clone());
        addresses.truncate(JoinToken::ADDRESSES_MAX);
        State::Token(self.issuer.token(secret, addresses).text().to_string())
    }
}
