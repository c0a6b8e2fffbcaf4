//! Finds the names of the rows that sites share, in the change log or by going through all rows.

use std::ops::Bound;

use cairn_model::RowVersion;
use cairn_store::prefix_end;
use cairn_wire::metadata::{BucketSnapshot, ChangeEvent, ChangeRecord};

use crate::apply::{ApplyError, Stop, Transaction, malformed};
use crate::keyspace::KeyKind;
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::bucket_snapshot::{BucketSnapshotKey, BucketSnapshotTombstoneKey};
use crate::keyspace::encryption_key::EncryptionKeyKey;
use crate::keyspace::round::OwedKey;
use crate::keyspace::site::{MemberKey, RegisterKey, SharedBucketKey, TombstoneKey};
use crate::keyspace::user::{AccountKey, RecordKey, UserKey};
use crate::keyspace::version::VersionKey;
use crate::sites::bucket_snapshots::BucketSnapshotName;
use crate::sites::sums;

/// The kinds of rows in the order of a comparison. A row that is deleted or comes back while the comparison runs has a
/// change after its start, so the receiver finds it in the log.
const KINDS: [u8; 13] = [
    MemberKey::PREFIX,
    RegisterKey::PREFIX,
    AccountKey::PREFIX,
    RecordKey::PREFIX,
    UserKey::PREFIX,
    EncryptionKeyKey::PREFIX,
    BucketSnapshotTombstoneKey::PREFIX,
    TombstoneKey::PREFIX,
    SharedBucketKey::PREFIX,
    BucketKey::PREFIX,
    OwedKey::PREFIX,
    VersionKey::PREFIX,
    BucketSnapshotKey::PREFIX,
];

/// The name of a row that sites share.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Name {
    Member(u32),
    Account(String),
    Record(RecordKey),
    AccessKey(String),
    KmsKey(String),
    Bucket(SharedBucketKey),
    Version(TombstoneKey),
    BucketSnapshot(BucketSnapshotName),
    LocalBucket { name: String, member: u32 },
}

impl Name {
    /// The shared row that a change is about, if there is one.
    pub(super) fn in_change(change: ChangeRecord) -> Option<Self> {
        Some(match change.event() {
            ChangeEvent::SitesChanged => Self::Member(change.member),
            ChangeEvent::LocalBucketChanged => Self::LocalBucket {
                name: change.name,
                member: change.member,
            },
            ChangeEvent::AccountChanged | ChangeEvent::AccountClosed => {
                Self::Account(change.account)
            }
            ChangeEvent::AccessKeyPut | ChangeEvent::AccessKeyDeleted => {
                Self::AccessKey(change.name)
            }
            ChangeEvent::EncryptionKeyChanged => Self::KmsKey(change.name),
            ChangeEvent::RecordPut | ChangeEvent::RecordDeleted => Self::Record(RecordKey {
                kind: change.record.try_into().ok()?,
                account: change.account,
                name: change.name,
            }),
            _ if change.bucket_owner.is_empty() => return None,
            _ => {
                let bucket = SharedBucketKey {
                    name: change.bucket_name,
                    owner: change.bucket_owner,
                };
                match RowVersion::from_bytes(&change.version) {
                    Some(version) => Self::Version(TombstoneKey {
                        bucket,
                        key: change.key.to_vec(),
                        version,
                    }),
                    None if change.snapshot.is_empty() => Self::Bucket(bucket),
                    None => Self::BucketSnapshot(BucketSnapshotName {
                        bucket,
                        name: change.name,
                        stamp: change.snapshot,
                    }),
                }
            }
        })
    }
}

/// The keys of rows, each with its name if it is sent at this point of a comparison.
type Found = Vec<(Vec<u8>, Option<Name>)>;

/// Up to `most` rows of a comparison that follow a cursor, which is the key of the last row that was read.
pub(super) fn after(txn: &Transaction<'_>, cursor: &[u8], most: usize) -> Result<Found, Stop> {
    let Some(first) = cursor
        .first()
        .map_or(Some(0), |own| KINDS.iter().position(|kind| kind == own))
    else {
        return malformed("the cursor is not one of this site");
    };
    let mut found = Found::new();
    for kind in KINDS.iter().skip(first) {
        let from = if cursor.first() == Some(kind) {
            cursor
        } else {
            std::slice::from_ref(kind)
        };
        let scan = Scan {
            txn,
            from,
            most: most - found.len(),
        };
        found.extend(match *kind {
            _ if scan.most == 0 => break,
            MemberKey::PREFIX => scan.of(|MemberKey(member), _| Some(Name::Member(member)))?,
            RegisterKey::PREFIX => scan.of(|key, _| match key {
                RegisterKey::AccessKey(access_key) => Some(Name::AccessKey(access_key)),
                RegisterKey::Record(record) => Some(Name::Record(record)),
                RegisterKey::LocalBucket { name, member } => {
                    Some(Name::LocalBucket { name, member })
                }
                // Its version announces it.
                RegisterKey::Annotation(..) => None,
            })?,
            AccountKey::PREFIX => scan.of(|AccountKey(id), _| Some(Name::Account(id)))?,
            RecordKey::PREFIX => scan.of(|key, _| Some(Name::Record(key)))?,
            UserKey::PREFIX => {
                scan.of(|UserKey(access_key), _| Some(Name::AccessKey(access_key)))?
            }
            EncryptionKeyKey::PREFIX => {
                scan.of(|EncryptionKeyKey(id), _| Some(Name::KmsKey(id)))?
            }
            TombstoneKey::PREFIX => scan.of(|key, _| Some(Name::Version(key)))?,
            OwedKey::PREFIX => scan.of::<OwedKey>(|key, _| Some(Name::Version(key.name)))?,
            SharedBucketKey::PREFIX => scan.of::<SharedBucketKey>(|key, row| {
                row.bucket?.deleted.then_some(Name::Bucket(key))
            })?,
            BucketKey::PREFIX => {
                scan.of(|BucketKey(_), row| Some(Name::Bucket(SharedBucketKey::of(&row))))?
            }
            BucketSnapshotKey::PREFIX => scan.snapshots::<BucketSnapshotKey>()?,
            BucketSnapshotTombstoneKey::PREFIX => scan.snapshots::<BucketSnapshotTombstoneKey>()?,
            _ => scan.versions()?,
        });
    }
    Ok(found)
}

/// Reads the rows of one kind.
struct Scan<'a> {
    txn: &'a Transaction<'a>,
    from: &'a [u8],
    most: usize,
}

impl Scan<'_> {
    fn of<K: KeyKind>(&self, name: impl Fn(K, K::Row) -> Option<Name>) -> Result<Found, Stop> {
        let range = (
            Bound::Excluded(self.from.to_vec()),
            prefix_end(&[K::PREFIX]),
        );
        let rows = self.txn.scan_range::<K>(range, self.most)?.into_iter();
        Ok(rows
            .map(|(key, row)| (key.encode(), name(key, row)))
            .collect())
    }

    fn snapshots<K: KeyKind<Row = BucketSnapshot>>(&self) -> Result<Found, Stop> {
        self.of::<K>(|_, row| Some(Name::BucketSnapshot(BucketSnapshotName::of(row))))
    }

    /// Passes over local buckets. The receiver gets the cursor, so that must not be one of their keys either.
    fn versions(&self) -> Result<Found, Stop> {
        let mut found = Found::new();
        let mut from = Some(self.from.to_vec());
        while let Some(after) = from.take() {
            for (place, _) in sums::versions_after(self.txn, &after, None, self.most - found.len())?
            {
                let bucket = self.txn.get(&BucketKey(place.bucket))?;
                let bucket =
                    bucket.ok_or(ApplyError::Inconsistent("a version without its bucket"))?;
                if bucket.is_local {
                    let next = VersionKey {
                        bucket: bucket.id + 1,
                        key: Vec::new(),
                        ..place
                    };
                    from = Some(next.encode());
                    break;
                }
                let cursor = place.encode();
                let name = TombstoneKey {
                    bucket: SharedBucketKey::of(&bucket),
                    key: place.key,
                    version: place.version,
                };
                found.push((cursor, Some(Name::Version(name))));
            }
        }
        Ok(found)
    }
}
