//! Ends the join tokens of the cluster and of the site before they expire.

use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_wire::join_tokens::{SITE_TOKENS, site_token_document, token_id};
use cairn_wire::metadata::{Reply, RevokeJoinTokens, SharedMember};

use super::{Context, Stop, Transaction, audit_events, nodes};
use crate::keyspace::KeyKind as _;
use crate::keyspace::change::ReaderKey;
use crate::keyspace::node::JoinTokenKey;

/// Revokes tokens of the cluster. Unknown tokens are skipped, so that the command can be repeated.
pub(super) fn revoke(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &RevokeJoinTokens,
) -> Result<Reply, Stop> {
    for digest in &command.digests {
        let key = nodes::digest(digest)?;
        if txn.get(&key)?.is_some() {
            txn.delete(&key);
            let target = ("join-token", token_id(digest));
            audit_events::record(txn, context, "RevokeJoinToken", &[target])?;
        }
    }
    Ok(Reply::default())
}

/// Revokes all tokens of the cluster and of the site. Returns their number as a target of the audit event.
pub(crate) fn revoke_all(
    txn: &mut Transaction<'_>,
    context: &Context,
) -> Result<(&'static str, String), Stop> {
    let mut count = 0_usize;
    if context.has_level(LEVEL_OF_SAFE_DEFAULTS) {
        for (key, _) in txn.scan::<JoinTokenKey>(&[JoinTokenKey::PREFIX], usize::MAX)? {
            txn.delete(&key);
            count += 1;
        }
        let site_tokens = ReaderKey(SITE_TOKENS.to_owned()).encode();
        for (key, _) in txn.scan::<ReaderKey>(&site_tokens, usize::MAX)? {
            txn.delete(&key);
            count += 1;
        }
    }
    Ok(("revoked-tokens", count.to_string()))
}

/// Revokes the tokens that a node has created. Tokens of earlier feature levels name no creator.
pub(super) fn revoke_of_node(txn: &mut Transaction<'_>, node: u64) -> Result<(), Stop> {
    for (key, row) in txn.scan::<JoinTokenKey>(&[JoinTokenKey::PREFIX], usize::MAX)? {
        if row.creator == node {
            txn.delete(&key);
        }
    }
    Ok(())
}

/// Deletes the token with which this site has admitted a new member, and records its use.
pub(crate) fn use_site_token(
    txn: &mut Transaction<'_>,
    context: &Context,
    member: &SharedMember,
) -> Result<(), Stop> {
    if !context.has_level(LEVEL_OF_SAFE_DEFAULTS) {
        return Ok(());
    }
    txn.delete(&ReaderKey(site_token_document(&member.token)));
    let targets = [
        ("site-token", token_id(&member.token)),
        ("site", member.name.clone()),
    ];
    audit_events::record(txn, context, "UseSiteToken", &targets)
}
