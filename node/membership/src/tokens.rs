//! Creates, registers and lists join tokens.

use std::path::Path;

use bytes::Bytes;
use cairn_digest::Sha256;
use cairn_dirs::identity::node_dir::NodeDir;
use cairn_host::{Fatal, files};
use cairn_model::NodeId;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_rpc::MetadataService;
use cairn_rpc::quic::join::JoinToken;
use cairn_rpc::quic::{ClusterId, PublicKey, Roles};
use cairn_wire::metadata::answer::Answer;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query;
use cairn_wire::metadata::{ListJoinTokens, PutJoinToken, StoredJoinToken};
use cairn_world::Entropy;
use zeroize::Zeroizing;

use crate::settings::TokenRequest;
use crate::startup_calls;

/// Lifetime of the join tokens that a founder writes.
pub const TOKEN_MS: u64 = 24 * 3_600_000;

/// The digest under which the cluster stores a join token.
pub fn digest(secret: &[u8]) -> Bytes {
    Bytes::copy_from_slice(&Sha256::of(secret))
}

/// Registers a join token, which ends if the voter `creator` is removed.
pub async fn put_token(
    metadata: &dyn MetadataService,
    creator: NodeId,
    secret: &[u8; 32],
    roles: Roles,
    lifetime_ms: u64,
) -> Result<(), Fatal> {
    let command = Command::PutJoinToken(PutJoinToken {
        digest: digest(secret),
        roles: roles.bits(),
        lifetime_ms,
        creator: creator.0,
    });
    startup_calls::command(metadata, command).await.map(drop)
}

/// Lists the unused join tokens, including expired ones.
pub async fn list(metadata: &dyn MetadataService) -> Result<Vec<StoredJoinToken>, Fatal> {
    if startup_calls::cluster(metadata).await?.feature_level < LEVEL_OF_SAFE_DEFAULTS {
        let why = "they can be listed and revoked only after all members have been upgraded to this release";
        return Err(Fatal::new("join tokens", why));
    }
    match startup_calls::ask(metadata, Query::ListJoinTokens(ListJoinTokens {})).await? {
        Answer::JoinTokens(found) => Ok(found.tokens),
        _ => Err(Fatal::new("metadata", "an unexpected response")),
    }
}

/// What a voter needs to create join tokens.
#[derive(Debug)]
pub struct TokenIssuer {
    cluster: ClusterId,
    pub(crate) node: NodeId,
    authority: PublicKey,
}

impl TokenIssuer {
    /// Reads it from the identity of a voter.
    pub fn of(node_dir: &NodeDir) -> Result<Self, Fatal> {
        Ok(Self {
            cluster: node_dir.profile.cluster,
            node: node_dir.profile.node,
            authority: node_dir.authority()?.key().public(),
        })
    }

    /// Creates and registers a join token. It contains the addresses at which the new member can ask.
    pub async fn make_token(
        &self,
        metadata: &dyn MetadataService,
        addresses: Vec<String>,
        roles: Roles,
        lifetime_ms: u64,
        entropy: &dyn Entropy,
    ) -> Result<Zeroizing<String>, Fatal> {
        let mut secret = Zeroizing::new([0; 32]);
        entropy.fill(secret.as_mut_slice());
        put_token(metadata, self.node, &secret, roles, lifetime_ms).await?;
        Ok(self.token(secret, addresses).text())
    }

    /// The token with a secret that is registered.
    pub(crate) fn token(&self, secret: Zeroizing<[u8; 32]>, addresses: Vec<String>) -> JoinToken {
        JoinToken {
            cluster: self.cluster,
            authority: self.authority,
            secret,
            addresses,
        }
    }

    /// Writes a join token to a file, where the new member waits for it. A token of this cluster stays; a token of an
    /// earlier cluster is useless and is replaced.
    pub async fn write_token(
        &self,
        metadata: &dyn MetadataService,
        address: &str,
        issue: &TokenRequest,
        entropy: &dyn Entropy,
    ) -> Result<(), Fatal> {
        if cluster_of_token(&issue.file) == Some(self.cluster) {
            return Ok(());
        }
        let addresses = vec![address.to_owned()];
        let text = self
            .make_token(metadata, addresses, issue.roles, TOKEN_MS, entropy)
            .await?;
        files::replace(&issue.file, text.as_bytes(), files::SECRET)
            .map_err(|error| Fatal::new(issue.file.display(), error))
    }
}

/// The cluster of the join token in a file.
pub fn cluster_of_token(file: &Path) -> Option<ClusterId> {
    let text = std::fs::read_to_string(file).ok()?;
    text.parse().ok().map(|token: JoinToken| token.cluster)
}
