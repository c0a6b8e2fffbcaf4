//! Lists and revokes the join tokens of a cluster.

use std::path::Path;

use cairn_api::sites::{ListedToken, TokenList};
use cairn_boxed::boxed;
use cairn_dirs::world::World;
use cairn_host::Fatal;
use cairn_membership::{startup_calls, tokens};
use cairn_objects::Timestamp;
use cairn_rpc::MetadataService;
use cairn_rpc::quic::{Role, Roles};
use cairn_wire::join_tokens::token_id;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{RevokeJoinTokens, StoredJoinToken};

use super::connect_as_voter;

/// What to do with the unused join tokens of a cluster or a site.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TokenAction {
    /// Changes nothing.
    List,
    /// Revokes the token with this ID.
    Revoke(String),
    /// Revokes all tokens.
    RevokeAll,
}

/// Acts with the identity of the metadata node in `dir`, and returns the tokens that are valid afterwards.
///
/// # Errors
/// An unknown ID, a directory of another kind, and a cluster that does not answer or is not completely upgraded.
#[boxed]
pub async fn manage_join_tokens(dir: &Path, action: TokenAction) -> Result<TokenList, Fatal> {
    let world = World::real();
    let member = connect_as_voter(dir, &world).await?;
    let outcome = act(member.metadata.as_ref(), action, world.clock.wall()).await;
    member.leave().await;
    outcome
}

async fn act(
    metadata: &dyn MetadataService,
    action: TokenAction,
    now_ms: u64,
) -> Result<TokenList, Fatal> {
    let mut stored = tokens::list(metadata).await?;
    let digests = stored.iter().map(|token| token.digest.clone());
    let digests: Vec<_> = match &action {
        TokenAction::List => Vec::new(),
        TokenAction::Revoke(id) => digests.filter(|digest| token_id(digest) == *id).collect(),
        TokenAction::RevokeAll => digests.collect(),
    };
    if !digests.is_empty() {
        let command = Command::RevokeJoinTokens(RevokeJoinTokens { digests });
        startup_calls::command(metadata, command).await?;
        stored = tokens::list(metadata).await?;
    } else if matches!(action, TokenAction::Revoke(_)) {
        let why = "no valid token has this ID. If the token was used, `cairn admin cluster` shows the node that has joined";
        return Err(Fatal::new("--revoke", why));
    }
    let valid = stored.iter().filter(|token| token.end_ms > now_ms);
    Ok(TokenList {
        tokens: valid.map(describe).collect(),
    })
}

fn describe(token: &StoredJoinToken) -> ListedToken {
    let roles = Roles::of_bits(token.roles).unwrap_or_default();
    ListedToken {
        id: token_id(&token.digest),
        expires: Timestamp::from_millis(token.end_ms).to_iso8601(),
        creator: match token.creator {
            0 => "unknown".to_owned(),
            node => format!("node {node:016x}"),
        },
        admits: roles.each().map(Role::name).collect::<Vec<_>>().join("+"),
    }
}
