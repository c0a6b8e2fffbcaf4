//! Answers with the sums and hashes by which two sites compare a bucket.

use bytes::Bytes;
use cairn_model::limits;
use cairn_sites::{Record, Sum, SumKey};
use cairn_store::View;
use cairn_wire::metadata::{
    DigestAnswer, GetDigest, ScanVersions, ScannedVersion, ScannedVersions,
};

use super::names::Name;
use super::read;
use crate::apply::{Stop, Transaction};
use crate::keyspace::KeyKind as _;
use crate::keyspace::site::SharedBucketKey;
use crate::keyspace::usage::BucketUsageKey;
use crate::keyspace::user::AccountKey;
use crate::keyspace::version::VersionKey;
use crate::query::QueryError;
use crate::sites::{
    accounts, buckets, encoding, local_buckets, names, progress, sums, version_row,
};

/// The accounts, records and access keys up to which they have a sum, and how many of them are read at once.
const ACCOUNT_ROWS_MAX: usize = 100_000;
const ACCOUNT_ROWS_STEP: usize = 100;

/// The key of the hashes, and whether the sums lack versions.
fn sum_key(txn: &Transaction<'_>) -> Result<(SumKey, bool), Stop> {
    let cluster = txn.cluster()?.unwrap_or_default();
    Ok((sums::key_of(&cluster)?, cluster.is_summing))
}

pub(crate) fn get(view: &dyn View, query: GetDigest) -> Result<DigestAnswer, QueryError> {
    let name = SharedBucketKey {
        name: query.bucket,
        owner: query.owner,
    };
    read(view, |txn| {
        let (key, is_summing) = sum_key(txn)?;
        let vector = encoding::vector_bytes(&progress::load(txn)?.progress.vector);
        if name.name.is_empty() {
            let sum = sum_of_accounts(txn, &key)?;
            return Ok(DigestAnswer {
                exists: sum.is_some(),
                versions: sums::sum_bytes(Sum::default()),
                settings: sums::sum_bytes(sum.unwrap_or_default()),
                usage: None,
                vector,
            });
        }
        let (Some(bucket), Some(shared)) = (names::find(txn, &name)?, buckets::read(txn, &name)?)
        else {
            return Ok(DigestAnswer {
                vector,
                ..DigestAnswer::default()
            });
        };
        let usage = txn.get(&BucketUsageKey(bucket.id))?.unwrap_or_default();
        Ok(DigestAnswer {
            exists: true,
            versions: if is_summing || local_buckets::is_sharing(txn, bucket.id)? {
                Bytes::new()
            } else {
                sums::sum_bytes(sums::sum_of(&usage))
            },
            settings: sums::sum_bytes(Sum::of(&key, name.name.as_bytes(), &shared)),
            usage: Some(usage.usage.unwrap_or_default()),
            vector,
        })
    })
}

/// Adds up the stamps of all accounts, records and access keys, unless they are too many for one query.
fn sum_of_accounts(txn: &Transaction<'_>, key: &SumKey) -> Result<Option<Sum>, Stop> {
    let mut sum = Sum::default();
    let mut cursor = vec![AccountKey::PREFIX];
    for _ in 0..ACCOUNT_ROWS_MAX / ACCOUNT_ROWS_STEP {
        let found = super::names::after(txn, &cursor, ACCOUNT_ROWS_STEP)?;
        if found.is_empty() {
            return Ok(Some(sum));
        }
        for (encoded, name) in found {
            let stamp = match name {
                Some(Name::Account(id)) => accounts::account(txn, &id)?.map(|row| row.stamp),
                Some(Name::Record(key)) => txn.get(&key)?.map(|row| row.stamp),
                Some(Name::AccessKey(key)) => accounts::access_key(txn, &key)?
                    .filter(|row| !row.account.is_empty())
                    .map(|row| row.stamp),
                _ => return Ok(Some(sum)),
            };
            if let Some(stamp) = stamp {
                let row = Record::new(encoding::stamp(&stamp)?, Some(()));
                sum.replace(key, &encoded, None, &row);
            }
            cursor = encoded;
        }
    }
    Ok(None)
}

pub(crate) fn scan(view: &dyn View, query: ScanVersions) -> Result<ScannedVersions, QueryError> {
    let name = SharedBucketKey {
        name: query.bucket,
        owner: query.owner,
    };
    let most = if query.listed {
        limits::LIST_KEYS_MAX as usize
    } else {
        limits::SITE_SCAN_ROWS
    };
    read(view, |txn| {
        let (key, _) = sum_key(txn)?;
        let versions = match names::find(txn, &name)? {
            Some(bucket) => {
                let after = [
                    VersionKey::keys_with(bucket.id, b"").as_slice(),
                    &query.after,
                ]
                .concat();
                sums::versions_after(txn, &after, Some(bucket.id), most)?
            }
            None => Vec::new(),
        };
        let (mut answer, mut sum) = (
            ScannedVersions {
                last: query.last.clone(),
                ..ScannedVersions::default()
            },
            Sum::default(),
        );
        for (count, (place, row)) in (1..).zip(versions) {
            let cursor = Bytes::copy_from_slice(sums::shared_name(&place.encode()));
            if !query.last.is_empty() && cursor > query.last {
                break;
            }
            let hash = Sum::of(&key, &cursor, &version_row::read(&row)?);
            sum.0 = sum.0.wrapping_add(hash.0);
            if count == most {
                answer.last = cursor.clone();
            }
            if query.listed {
                let (key, hash) = (place.key.into(), sums::sum_bytes(hash));
                answer.versions.push(ScannedVersion {
                    cursor,
                    key,
                    version: row.version,
                    versioned: row.versioned,
                    hash,
                });
            }
        }
        answer.sum = sums::sum_bytes(sum);
        Ok(answer)
    })
}
