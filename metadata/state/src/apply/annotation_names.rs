//! Erases the names of deleted annotations, which versions have kept below feature level 28.
//!
//! After the upgrade, the leader searches all versions once. Its entries list the versions with such names, and the last
//! version that it has read. The cluster row has the position, so the next leader continues the search.

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_store::prefix_end;

use super::{Stop, Transaction};
use crate::keyspace::KeyKind;
use crate::keyspace::cluster::ClusterKey;
use crate::keyspace::object::{ObjectKey, ObjectRow};
use crate::keyspace::version::VersionKey;
use crate::query::expired_records::has_annotation_names;

/// Erases the names in a row, and returns whether the row has changed.
pub(super) fn erase(txn: &Transaction<'_>, row: &mut ObjectRow) -> Result<bool, Stop> {
    if !has_annotation_names(row) {
        return Ok(false);
    }
    let cluster = txn.get(&ClusterKey)?.unwrap_or_default();
    if !cluster.has_level(LEVEL_OF_SAFE_DEFAULTS) {
        return Ok(false);
    }
    row.stamps.get_or_insert_default().annotations.clear();
    Ok(true)
}

/// Erases the names in a version, if the version still exists, and moves the position of the search behind its key.
pub(super) fn erase_at(
    txn: &mut Transaction<'_>,
    key: &impl KeyKind<Row = ObjectRow>,
) -> Result<(), Stop> {
    if let Some(mut row) = txn.get(key)?
        && erase(txn, &mut row)?
    {
        txn.put(key, &row);
    }
    let mut cluster = txn.get(&ClusterKey)?.unwrap_or_default();
    if !cluster.annotation_names_from.is_empty() {
        cluster.annotation_names_from = version_after(txn, &key.encode())?;
        txn.put(&ClusterKey, &cluster);
    }
    Ok(())
}

/// The encoded key of the next version, or nothing. The newest versions of all objects come first.
pub(super) fn version_after(txn: &Transaction<'_>, after: &[u8]) -> Result<Bytes, Stop> {
    if let Some(newest) = key_after::<ObjectKey>(txn, after)? {
        return Ok(newest);
    }
    Ok(key_after::<VersionKey>(txn, after)?.unwrap_or_default())
}

fn key_after<K: KeyKind>(txn: &Transaction<'_>, after: &[u8]) -> Result<Option<Bytes>, Stop> {
    if after.first() > Some(&K::PREFIX) {
        return Ok(None);
    }
    let from = Bound::Excluded(after.max(&[K::PREFIX]).to_vec());
    let next = txn.scan_range::<K>((from, prefix_end(&[K::PREFIX])), 1)?;
    Ok(next.first().map(|(key, _)| key.encode().into()))
}
