//! Drops the rows of a returning site that the others have deleted, and whose tombstones they have purged.
//!
//! Each is merged with a tombstone that is made up, and that does not stay. So a wrong conclusion can never delete a version,
//! a user or a key at another site.

use crate::query::retention::retentions;
use cairn_model::format_version::LEVEL_OF_ROUNDS;
use cairn_model::object_lock::RetentionMode;
use cairn_sites::settings::{ACL, LIFECYCLE, POLICY, SHARED_REPLICATION, stricter};
use cairn_sites::{Head, PartedRow, Row as _, SiteVectors, Stamp, Vector};
use cairn_wire::metadata::{HeldRow, SharedVersion, Stamps};

use super::account_row::SharedAccountRow;
use super::bucket_snapshots::BucketSnapshotName;
use super::denials::DenialKeeper;
use super::encoding::{stamp_bytes, vector_bytes};
use super::{Source, access, annotations, bucket_snapshots, buckets, version_row, versions};
use crate::apply::{Context, Stop, Transaction, malformed, stamps};
use crate::keyspace::KeyKind as _;
use crate::keyspace::annotation::AnnotationRow;
use crate::keyspace::bucket_snapshot::BucketSnapshotTombstoneKey;
use crate::keyspace::site::{HistoryKey, RegisterKey, SharedBucketKey, TombstoneKey};

/// The name in a [`HeldRow`].
pub(crate) enum HeldName {
    Bucket(SharedBucketKey),
    Version(TombstoneKey),
    BucketSnapshot(BucketSnapshotName),
    Register(RegisterKey),
}

impl HeldName {
    pub(crate) fn of(row: &HeldRow) -> Result<Self, Stop> {
        let name = match row.name.first().copied() {
            Some(SharedBucketKey::PREFIX) => SharedBucketKey::decode(&row.name).map(Self::Bucket),
            Some(TombstoneKey::PREFIX) => TombstoneKey::decode(&row.name).map(Self::Version),
            _ => RegisterKey::decode(&row.name).map(Self::Register),
        };
        match name {
            Ok(Self::Version(key)) if row.is_snapshot => {
                Ok(Self::BucketSnapshot(BucketSnapshotName {
                    name: String::from_utf8_lossy(&key.key).into_owned(),
                    stamp: stamps::stored(Some(key.version)),
                    bucket: key.bucket,
                }))
            }
            Ok(name) => Ok(name),
            Err(_) => malformed("the name of a row"),
        }
    }
}

/// Drops a row. Returns whether that is done.
pub(super) fn drop_row(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    sponsor: &Head,
    row: &HeldRow,
) -> Result<bool, Stop> {
    let Some(deleted) = sponsor.horizon.newest() else {
        return malformed("the sender has forgotten no deletion");
    };
    let dropping = Dropping {
        context,
        source,
        deleted,
    };
    match HeldName::of(row)? {
        HeldName::Bucket(key) => dropping.bucket(txn, &key)?,
        HeldName::Version(key) => dropping.version(txn, &key, &sponsor.vector)?,
        HeldName::BucketSnapshot(name) => dropping.snapshot(txn, &name)?,
        HeldName::Register(key) => return dropping.register(txn, &key, &sponsor.vector),
    }
    Ok(true)
}

struct Dropping<'a> {
    context: &'a Context,
    source: Source,
    /// A stamp that is at least that of the real deletion.
    deleted: Stamp,
}

impl Dropping<'_> {
    /// This tombstone stays, because versions that were never sent bring the bucket back. Its last settings are lost, so it
    /// comes back private and with disabled rules.
    fn bucket(&self, txn: &mut Transaction<'_>, key: &SharedBucketKey) -> Result<(), Stop> {
        let Some(mut bucket) = buckets::read(txn, key)?.filter(|bucket| !bucket.is_tombstone())
        else {
            return Ok(());
        };
        bucket.delete(self.deleted);
        if access::is_guarded(self.context) {
            buckets::make_private(&mut bucket, || self.deleted);
        }
        for (kind, setting) in &mut bucket.settings {
            if [POLICY, ACL, LIFECYCLE, SHARED_REPLICATION].contains(kind) {
                setting.value = stricter(*kind, &[], &setting.value).into();
            }
        }
        buckets::write(txn, self.context, key, &bucket, self.source.sender.0, false)
    }

    /// A lock that the sponsor never got undoes the deletion, as usual.
    fn version(
        &self,
        txn: &mut Transaction<'_>,
        key: &TombstoneKey,
        known: &Vector,
    ) -> Result<(), Stop> {
        let Some((_, found)) = versions::find(txn, key)? else {
            return Ok(());
        };
        // No client can have deleted this version, so the sponsor has lost it.
        let both = retentions(&found.row);
        let mut all = both.newest.iter().chain(&both.compliance);
        if all
            .any(|one| one.mode == RetentionMode::Compliance && one.until_ms > self.context.now_ms)
        {
            return Ok(());
        }
        let lifted = version_row::read(&found.row)?.lock.protections.meet(known);
        let tombstone = SharedVersion {
            bucket: key.bucket.name.clone(),
            bucket_owner: key.bucket.owner.clone(),
            key: key.key.clone().into(),
            version: found.row.version,
            stamps: Some(Stamps {
                deletions: stamp_bytes(self.deleted),
                lifted: vector_bytes(&lifted),
                ..Stamps::default()
            }),
            ..SharedVersion::default()
        };
        let vectors = SiteVectors {
            own: known,
            sender: known,
        };
        versions::merge(txn, self.context, self.source, vectors, tombstone)?;
        txn.delete(key);
        Ok(())
    }

    fn snapshot(&self, txn: &mut Transaction<'_>, name: &BucketSnapshotName) -> Result<(), Stop> {
        if let Some(mut row) = bucket_snapshots::read(txn, name)? {
            row.deleted = stamp_bytes(self.deleted);
            // Dropping its versions has marked it, with a stamp that the sponsor cannot have.
            row.incomplete.clear();
            bucket_snapshots::merge(txn, self.context, self.source, row)?;
            txn.delete(&BucketSnapshotTombstoneKey(name.stamp.clone()));
        }
        Ok(())
    }

    fn register(
        &self,
        txn: &mut Transaction<'_>,
        key: &RegisterKey,
        known: &Vector,
    ) -> Result<bool, Stop> {
        if let RegisterKey::Annotation(version, name) = key {
            let row = AnnotationRow {
                stamp: stamp_bytes(self.deleted),
                ..AnnotationRow::default()
            };
            let tombstone = annotations::to_message(version, name.clone(), row);
            if !annotations::merge(txn, self.context, self.source, tombstone)? {
                return Ok(false);
            }
        }
        if let Some(history) = HistoryKey::of(key)
            && let Some(row) = SharedAccountRow::read(txn, &history)?
        {
            let tombstone = row
                .clone()
                .with_parts(&PartedRow::whole(self.deleted, None))?;
            tombstone.clone().write(txn, self.context, self.source)?;
            txn.delete(&history);
            if let (HistoryKey::Record(key), Some(tombstone)) = (&history, tombstone.record())
                && self.context.cluster()?.has_level(LEVEL_OF_ROUNDS)
            {
                let keeper = DenialKeeper {
                    context: self.context,
                    source: self.source,
                    sender: known,
                };
                keeper.after_deletion(txn, key, row.record(), tombstone)?;
            }
        }
        txn.delete(key);
        Ok(true)
    }
}
