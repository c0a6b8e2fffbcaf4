//! Checks the rows of older versions and of changes.

use std::ops::Bound;

use bytes::Bytes;
use cairn_keyspace::KeyKind as _;
use cairn_keyspace::change::{ChangeKey, ReaderKey, TrimmedKey};
use cairn_keyspace::cluster::CountersKey;
use cairn_keyspace::job::{JobKey, JobPageKey};
use cairn_keyspace::object::{ObjectKey, ObjectRow};
use cairn_keyspace::recoding::RecodingKey;
use cairn_keyspace::replication::{DestinationKey, FailedKey, ReplicaKey, TargetKey};
use cairn_keyspace::round::{HoldsKey, InboxKey, OwedKey, QueueKey, QueuedNameKey, WithheldKey};
use cairn_keyspace::site::{
    ConflictKey, FormerBucketKey, HistoryKey, MemberKey, ProgressKey, PurgeKey, RegisterKey,
    RestrictionsKey, ShadowedKey, SharedBucketKey, TombstoneKey,
};
use cairn_keyspace::version::{NullVersionKey, VersionKey};
use cairn_model::RowVersion;
use cairn_store::{StoreError, View, prefix_end};

use super::{Audit, Discrepancy, Fault, decode, get};

impl Audit {
    /// Checks the order of the versions of a key, and the row that names its null version.
    #[expect(clippy::too_many_lines, reason = "one line for each kind of row")]
    pub(super) fn check_version(
        &mut self,
        view: &dyn View,
        kind: u8,
        key: &Bytes,
        value: &Bytes,
    ) -> Result<(), Fault> {
        match kind {
            VersionKey::PREFIX => {
                let (at, row) = decode::<VersionKey>(key, value)?;
                let newest = newest(view, at.bucket, &at.key)?;
                if !is_in_order(view, &at, &row, newest.as_ref())? {
                    self.wrong(Discrepancy::VersionOrder {
                        bucket: at.bucket,
                        key: at.key.clone().into(),
                    });
                }
                let (bucket, key) = (at.bucket, at.key);
                if !row.versioned {
                    let named = get(
                        view,
                        &NullVersionKey {
                            bucket,
                            key: key.clone(),
                        },
                    )?;
                    if named.is_none_or(|named| named.version != row.version) {
                        let key = key.into();
                        self.wrong(Discrepancy::NullVersion { bucket, key });
                    }
                }
            }
            NullVersionKey::PREFIX => {
                let (NullVersionKey { bucket, key }, named) = decode::<NullVersionKey>(key, value)?;
                let is_alone = newest(view, bucket, &key)?.is_none_or(|row| row.versioned);
                let version = RowVersion::from_bytes(&named.version).ok_or(Fault::Unreadable)?;
                let row = get(
                    view,
                    &VersionKey {
                        bucket,
                        key: key.clone(),
                        version,
                    },
                )?;
                if !is_alone || row.is_none_or(|row| row.versioned) {
                    let key = key.into();
                    self.wrong(Discrepancy::NullVersion { bucket, key });
                }
            }
            ChangeKey::PREFIX => drop(decode::<ChangeKey>(key, value)?),
            TrimmedKey::PREFIX => drop(decode::<TrimmedKey>(key, value)?),
            ReaderKey::PREFIX => drop(decode::<ReaderKey>(key, value)?),
            JobKey::PREFIX => drop(decode::<JobKey>(key, value)?),
            JobPageKey::PREFIX => drop(decode::<JobPageKey>(key, value)?),
            ProgressKey::PREFIX => drop(decode::<ProgressKey>(key, value)?),
            MemberKey::PREFIX => drop(decode::<MemberKey>(key, value)?),
            SharedBucketKey::PREFIX => drop(decode::<SharedBucketKey>(key, value)?),
            TombstoneKey::PREFIX => drop(decode::<TombstoneKey>(key, value)?),
            PurgeKey::PREFIX => drop(decode::<PurgeKey>(key, value)?),
            RegisterKey::PREFIX => drop(decode::<RegisterKey>(key, value)?),
            ConflictKey::PREFIX => drop(decode::<ConflictKey>(key, value)?),
            ShadowedKey::PREFIX => drop(decode::<ShadowedKey>(key, value)?),
            HistoryKey::PREFIX => drop(decode::<HistoryKey>(key, value)?),
            RestrictionsKey::PREFIX => drop(decode::<RestrictionsKey>(key, value)?),
            FormerBucketKey::PREFIX => drop(decode::<FormerBucketKey>(key, value)?),
            InboxKey::PREFIX => drop(decode::<InboxKey>(key, value)?),
            QueueKey::PREFIX => drop(decode::<QueueKey>(key, value)?),
            QueuedNameKey::PREFIX => drop(decode::<QueuedNameKey>(key, value)?),
            OwedKey::PREFIX => drop(decode::<OwedKey>(key, value)?),
            HoldsKey::PREFIX => drop(decode::<HoldsKey>(key, value)?),
            WithheldKey::PREFIX => drop(decode::<WithheldKey>(key, value)?),
            RecodingKey::PREFIX => drop(decode::<RecodingKey>(key, value)?),
            DestinationKey::PREFIX => drop(decode::<DestinationKey>(key, value)?),
            ReplicaKey::PREFIX => drop(decode::<ReplicaKey>(key, value)?),
            FailedKey::PREFIX => drop(decode::<FailedKey>(key, value)?),
            TargetKey::PREFIX => drop(decode::<TargetKey>(key, value)?),
            _ => {}
        }
        Ok(())
    }

    /// Compares the number of changes with the counters of those that were logged and trimmed.
    pub(super) fn check_log(&mut self, view: &dyn View) -> Result<(), StoreError> {
        let (logged, trimmed) = match (get(view, &CountersKey), get(view, &TrimmedKey)) {
            (Ok(counters), Ok(trimmed)) => (
                counters.unwrap_or_default().changes,
                trimmed.unwrap_or_default().count,
            ),
            (Err(Fault::Store(error)), _) | (_, Err(Fault::Store(error))) => return Err(error),
            // The row is reported already.
            (Err(Fault::Unreadable), _) | (_, Err(Fault::Unreadable)) => return Ok(()),
        };
        let rows = self.report.rows.get(&ChangeKey::PREFIX);
        let counted = rows.copied().unwrap_or_default();
        let recorded = logged.saturating_sub(trimmed);
        if counted != recorded {
            self.wrong(Discrepancy::Changes { counted, recorded });
        }
        Ok(())
    }
}

fn newest(view: &dyn View, bucket: u64, key: &[u8]) -> Result<Option<ObjectRow>, Fault> {
    let key = key.to_vec();
    get(view, &ObjectKey { bucket, key })
}

/// Whether an older version is where it belongs: behind the newest version, or behind a delete marker
/// if there is none.
fn is_in_order(
    view: &dyn View,
    at: &VersionKey,
    row: &ObjectRow,
    newest: Option<&ObjectRow>,
) -> Result<bool, Fault> {
    if row.version != at.version.to_bytes().as_slice() {
        return Ok(false);
    }
    if let Some(newest) = newest {
        return Ok(newest.version > row.version);
    }
    let prefix = VersionKey::versions_of(at.bucket, &at.key);
    let end = prefix_end(&prefix);
    let first = view
        .scan(Bound::Included(&prefix), end.as_ref().map(Vec::as_slice))
        .next();
    Ok(match first {
        Some(first) => VersionKey::decode_row(&first?.1)?.delete_marker,
        None => false,
    })
}
