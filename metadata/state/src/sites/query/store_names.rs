//! Lists what two stores compare before they are united: their buckets, accounts, records and keys.

use std::ops::Bound;

use crate::keyspace::KeyKind;
use crate::keyspace::bucket::{BucketKey, BucketSettingKey};
use crate::keyspace::encryption_key::EncryptionKeyKey;
use crate::keyspace::site::{ProgressKey, RegisterKey, SharedBucketKey};
use crate::keyspace::user::{AccountKey, AccountRow, RecordKey, RecordRow, UserKey};
use cairn_model::limits;
use cairn_sites::settings::{ACL, LOCAL_REPLICATION, OWNERSHIP, POLICY, replication_rules};
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{
    AccountRecord, Bucket, EncryptionKey, ListStoreNames, SharedAccessKey, SharedAccount,
    SharedBucket, SharedRecord, SharedRow, StoreBucket, StoreNames, User,
};
use prost::Message as _;

use crate::apply::ApplyError;
use crate::query::Rows;

/// The next page, in the order of the keys of the rows.
pub(crate) fn page(rows: &Rows<'_>, query: &ListStoreNames) -> Result<StoreNames, ApplyError> {
    let mut prefixes: Vec<&[u8]> = vec![
        &[UserKey::PREFIX],
        &[AccountKey::PREFIX],
        &[RecordKey::PREFIX],
        &[EncryptionKeyKey::PREFIX],
        &[BucketKey::PREFIX],
        &RegisterKey::LOCAL_BUCKETS,
    ];
    if query.with_deleted {
        prefixes.push(&[SharedBucketKey::PREFIX]);
    }
    prefixes.sort_unstable();
    let after = query.after.as_ref();
    let mut page = StoreNames::default();
    let mut length = 0;
    for prefix in prefixes {
        if after > prefix && !after.starts_with(prefix) {
            continue;
        }
        let end = cairn_store::prefix_end(prefix);
        for stored in rows.0.scan(
            Bound::Excluded(after.max(prefix)),
            end.as_ref().map(Vec::as_slice),
        ) {
            let (key, value) = stored?;
            if prefix == [BucketKey::PREFIX] {
                let bucket = bucket(rows, BucketKey::decode_row(&value)?)?;
                length += bucket.encoded_len();
                page.buckets.push(bucket);
            } else if let Some(row) = other_row(rows, &key, &value)? {
                page.rows.push(SharedRow { row: Some(row) });
            }
            length += key.len() + value.len();
            if length > limits::SITE_BATCH_LEN {
                page.next = key;
                return Ok(page);
            }
        }
    }
    Ok(page)
}

fn bucket(rows: &Rows<'_>, row: Bucket) -> Result<StoreBucket, ApplyError> {
    let document = |kind: u32| {
        let key = BucketSettingKey {
            bucket: row.id,
            kind: kind.try_into().unwrap_or_default(),
        };
        rows.get(&key)
            .map(|setting| setting.unwrap_or_default().document)
    };
    let replication = document(LOCAL_REPLICATION)?;
    // The readers of a destination in this cluster get the objects too.
    let mut rules = replication_rules(&replication);
    rules.retain(|rule| rule.target.is_empty());
    Ok(StoreBucket {
        policy: document(POLICY)?,
        acl: document(ACL)?,
        ownership: document(OWNERSHIP)?,
        replication,
        has_acls: false,
        versioning: row.versioning,
        object_lock: row.object_lock,
        name: row.name,
        owner: row.owner,
        is_local: row.is_local && !row.awaits_sharing,
        grantees: rules.into_iter().map(|rule| rule.arn).collect(),
    })
}

fn other_row(rows: &Rows<'_>, key: &[u8], value: &bytes::Bytes) -> Result<Option<Row>, ApplyError> {
    Ok(match key.first().copied() {
        Some(UserKey::PREFIX) => {
            access_key(rows, UserKey::decode(key)?, UserKey::decode_row(value)?)?
        }
        Some(AccountKey::PREFIX) => {
            account(AccountKey::decode(key)?, AccountKey::decode_row(value)?)
        }
        Some(RecordKey::PREFIX) => Some(record(
            RecordKey::decode(key)?,
            RecordKey::decode_row(value)?,
        )),
        Some(EncryptionKeyKey::PREFIX) => {
            let EncryptionKey { id, state, .. } = EncryptionKeyKey::decode_row(value)?;
            Some(Row::EncryptionKey(EncryptionKey {
                id,
                state,
                ..EncryptionKey::default()
            }))
        }
        Some(SharedBucketKey::PREFIX) => {
            let SharedBucketKey { name, owner } = SharedBucketKey::decode(key)?;
            let stored = SharedBucketKey::decode_row(value)?.bucket;
            stored.filter(|bucket| bucket.deleted).map(|_| {
                Row::Bucket(SharedBucket {
                    name,
                    owner,
                    deleted: true,
                    ..SharedBucket::default()
                })
            })
        }
        _ => {
            let peers = rows.get(&ProgressKey)?.unwrap_or_default().peers;
            let is_peer = |member| peers.iter().any(|peer| peer.member == member);
            let row = RegisterKey::decode_row(value)?.row.and_then(|row| row.row);
            row.filter(|row| matches!(row, Row::LocalBucket(name) if !name.released && is_peer(name.member)))
        }
    })
}

/// The root user of a cluster keeps its access key to itself.
fn access_key(rows: &Rows<'_>, key: UserKey, row: User) -> Result<Option<Row>, ApplyError> {
    if row.user.is_empty()
        && rows
            .get(&AccountKey(row.id.clone()))?
            .is_some_and(|account| account.root)
    {
        return Ok(None);
    }
    Ok(Some(Row::AccessKey(SharedAccessKey {
        access_key: key.0,
        account: row.id,
        user: row.user,
        stamp: row.stamp,
        ..SharedAccessKey::default()
    })))
}

fn account(key: AccountKey, row: AccountRow) -> Option<Row> {
    let account = SharedAccount {
        id: key.0,
        access_key: row.access_key,
        extra: row.extra,
        stamp: row.stamp,
        number: if row.number == 0 {
            row.domain
        } else {
            row.number
        },
        ..SharedAccount::default()
    };
    (!row.root).then_some(Row::Account(account))
}

fn record(key: RecordKey, row: RecordRow) -> Row {
    Row::Record(SharedRecord {
        account: key.account,
        stamp: row.stamp,
        record: Some(AccountRecord {
            kind: key.kind.into(),
            name: key.name,
            document: row.document,
        }),
        ..SharedRecord::default()
    })
}
