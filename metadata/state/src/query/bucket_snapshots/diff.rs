//! Compares a snapshot with another one or with the present.

use crate::keyspace::KeyKind as _;
use crate::keyspace::object::ObjectKey;
use bytes::Bytes;
use cairn_model::limits;
use cairn_wire::metadata::{
    BucketSnapshotDiff, BucketSnapshotId, DiffBucketSnapshot, DifferingKey, ListObjects,
};

use crate::apply::ApplyError;
use crate::query::past::{Keys, PastState, READ_MAX};
use crate::query::version_list::{Next, listed};
use crate::query::{Rows, page_size};

/// The next differences. A page ends after a number of rows, whether any of them differs or not.
pub(crate) fn diff(
    rows: &Rows<'_>,
    query: &DiffBucketSnapshot,
) -> Result<BucketSnapshotDiff, ApplyError> {
    let state = |id: Option<&BucketSnapshotId>| match id {
        Some(id) => PastState::of_snapshot(rows, query.bucket, id),
        None => PastState::at(rows, u64::MAX).map(Some),
    };
    let mut answer = BucketSnapshotDiff::default();
    let (Some(from), Some(to)) = (state(query.from.as_deref())?, state(query.to.as_deref())?)
    else {
        answer.missing = true;
        return Ok(answer);
    };
    let listing = ListObjects {
        bucket: query.bucket,
        prefix: query.prefix.clone(),
        after: query.after.clone(),
        ..ListObjects::default()
    };
    let mut from = Keys::open(rows, &listing, from);
    let mut to = Keys::open(rows, &listing, to);
    let most = page_size(u32::MAX, limits::LIST_KEYS_MAX);
    while let Some(key) = from.next_key()? {
        let before = from.take(&key)?;
        let after = to.take(&key)?;
        if before != after {
            answer.keys.push(describe(&key, before, after)?);
        }
        if answer.keys.len() == most || from.read().saturating_add(to.read()) > READ_MAX {
            answer.next = key.into();
            break;
        }
    }
    Ok(answer)
}

fn describe(
    key: &[u8],
    from: Option<Bytes>,
    to: Option<Bytes>,
) -> Result<DifferingKey, ApplyError> {
    let is_equal = match (&from, &to) {
        (Some(from), Some(to)) => is_equal(from, to)?,
        _ => false,
    };
    let version = |value| {
        listed(
            Bytes::new(),
            &Next {
                value,
                latest: false,
            },
        )
    };
    Ok(DifferingKey {
        key: Bytes::copy_from_slice(key),
        from: from.map(version).transpose()?,
        to: to.map(version).transpose()?,
        is_equal,
    })
}

fn is_equal(from: &Bytes, to: &Bytes) -> Result<bool, ApplyError> {
    let from = ObjectKey::decode_row(from)?;
    let to = ObjectKey::decode_row(to)?;
    let old = from.attributes.unwrap_or_default();
    let new = to.attributes.unwrap_or_default();
    Ok(from.length == to.length
        && old.etag == new.etag
        && old.headers == new.headers
        && old.user_metadata == new.user_metadata)
}
