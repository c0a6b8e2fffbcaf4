//! Finds the commit that has used a token, and the tokens that have expired.

use std::ops::Bound;

use crate::keyspace::KeyKind as _;
use crate::keyspace::cluster::CountersKey;
use crate::keyspace::commit_token::CommitTokenKey;
use bytes::Bytes;
use cairn_model::limits;
use cairn_wire::metadata::{CommitAnswer, GetCommit};

use crate::apply::ApplyError;
use crate::query::Rows;

/// The commit that has used a token.
pub(crate) fn find(rows: &Rows<'_>, query: &GetCommit) -> Result<CommitAnswer, ApplyError> {
    let Ok(token) = query.token.as_ref().try_into() else {
        return Ok(CommitAnswer::default());
    };
    let now_ms = rows.get(&CountersKey)?.unwrap_or_default().time_ms;
    let [newer, older] = CommitTokenKey::valid_at(now_ms, token);
    let record = rows.get(&newer)?.or(rows.get(&older)?);
    Ok(CommitAnswer { record })
}

/// The encoded keys of the next expired tokens. The store keeps deleted rows for a while, so the caller names the last one
/// that it has deleted.
pub(crate) fn expired(rows: &Rows<'_>, after: Option<&[u8]>) -> Result<Vec<Bytes>, ApplyError> {
    let now_ms = rows.get(&CountersKey)?.unwrap_or_default().time_ms;
    let all = [CommitTokenKey::PREFIX];
    let after = after.filter(|key| key.starts_with(&all));
    let from = after.map_or(Bound::Included(all.as_slice()), Bound::Excluded);
    let mut keys = Vec::new();
    for row in rows.scan_from::<CommitTokenKey>(from, &all) {
        let (key, _) = row?;
        if keys.len() == limits::COMMIT_TOKENS_PER_ENTRY || !key.has_expired(now_ms) {
            break;
        }
        keys.push(key.encode().into());
    }
    Ok(keys)
}
