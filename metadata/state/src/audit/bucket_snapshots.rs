//! Checks the snapshots of a bucket against its row.

use std::ops::Bound;

use bytes::Bytes;
use cairn_keyspace::KeyKind as _;
use cairn_keyspace::bucket::BucketKey;
use cairn_keyspace::bucket_snapshot::{BucketSnapshotKey, BucketSnapshotTombstoneKey};
use cairn_store::{View, prefix_end};
use cairn_wire::metadata::Versioning;

use super::{Audit, Discrepancy, Fault, decode, get, has};

impl Audit {
    pub(super) fn check_bucket_snapshots(
        &mut self,
        view: &dyn View,
        kind: u8,
        key: &Bytes,
        value: &Bytes,
    ) -> Result<(), Fault> {
        match kind {
            BucketKey::PREFIX => {
                let (BucketKey(bucket), row) = decode(key, value)?;
                let prefix = BucketSnapshotKey::keys_of(bucket);
                let end = prefix_end(&prefix);
                let mut rows = view.scan(Bound::Included(&prefix), end.as_ref().map(Vec::as_slice));
                if rows.try_fold(0, |count, row| row.map(|_| count + 1))? != row.snapshots {
                    self.wrong(Discrepancy::BucketSnapshots { bucket });
                }
            }
            BucketSnapshotKey::PREFIX => {
                let (place, row) = decode::<BucketSnapshotKey>(key, value)?;
                let bucket = place.bucket;
                let has_bucket = get(view, &BucketKey(bucket))?.is_some_and(|own| {
                    own.name == row.bucket && own.versioning() == Versioning::Enabled
                });
                if !has_bucket
                    || place != BucketSnapshotKey::of(bucket, &row)
                    || row.deleted.is_empty() && has(view, &BucketSnapshotTombstoneKey(row.stamp))?
                {
                    self.wrong_once(Discrepancy::BucketSnapshots { bucket });
                }
            }
            BucketSnapshotTombstoneKey::PREFIX => {
                drop(decode::<BucketSnapshotTombstoneKey>(key, value)?)
            }
            _ => {}
        }
        Ok(())
    }
}
