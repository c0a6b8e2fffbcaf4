//! Finds the target leases of an account.
//!
//! The rows are sorted by their holder, which is a hash and does not tell the account. So the search visits every holder,
//! but skips the leases of other accounts.

use std::ops::Bound;

use cairn_model::limits::{LEASE_HOLDERS_PER_QUERY, LEASES_PER_ENTRY};
use cairn_wire::metadata::{ChunkKey, EndLeases, FindTargetLeases, FoundTargetLeases};

use super::Rows;
use crate::apply::ApplyError;
use crate::keyspace::KeyKind as _;
use crate::keyspace::lease::TargetLeaseKey;
use crate::keyspace::user::AccountKey;

/// The leases of the next holder that belongs to an account, as many as one entry can end.
pub(crate) fn find(
    rows: &Rows<'_>,
    query: FindTargetLeases,
) -> Result<FoundTargetLeases, ApplyError> {
    let Some(account) = rows.get(&AccountKey(query.account))? else {
        return Ok(FoundTargetLeases::default());
    };
    let all: &[u8] = &[TargetLeaseKey::PREFIX];
    let mut next = query.from.to_vec();
    let mut leases = None;
    for _ in 0..LEASE_HOLDERS_PER_QUERY {
        let from = [all, next.as_slice()].concat();
        let first = rows
            .scan_from::<TargetLeaseKey>(Bound::Included(from.as_slice()), all)
            .next();
        let Some((TargetLeaseKey { holder, .. }, _)) = first.transpose()? else {
            return Ok(FoundTargetLeases::default());
        };
        let domain = account.domain.to_be_bytes();
        let prefix = [all, holder.as_slice(), domain.as_slice()].concat();
        let chunks = rows
            .scan::<TargetLeaseKey>(&prefix)
            .take(LEASES_PER_ENTRY)
            .map(|row| row.map(|(lease, _)| ChunkKey::from(lease.chunk)))
            .collect::<Result<Vec<_>, _>>()?;
        next = holder.to_vec();
        if chunks.len() < LEASES_PER_ENTRY {
            // This position is behind all leases of the holder, because domains are counted from 1.
            next.push(u8::MAX);
        }
        if !chunks.is_empty() {
            let holder = holder.to_vec().into();
            leases = Some(EndLeases { holder, chunks });
            break;
        }
    }
    Ok(FoundTargetLeases {
        leases,
        next: next.into(),
    })
}
