//! Keeps back the grants of a bucket while it has objects whose deletion or replacement is owed. Whoever gave the grant had
//! removed those objects before.

use cairn_model::limits;
use cairn_sites::settings::{ACCESS, OWNERSHIP, WEBSITE};
use cairn_sites::{Member, SiteVectors};
use cairn_wire::metadata::SharedBucket;

use super::encoding::{vector, vector_bytes};
use super::rounds::needs::{self, Effect};
use super::{Source, buckets, names, urgent};
use crate::apply::manifests::References;
use crate::apply::{Context, Stop, Transaction};
use crate::keyspace::round::{OwedKey, WithheldKey, WithheldRow};
use crate::keyspace::site::{MemberKey, SharedBucketKey};

/// Whether a bucket has objects that an owed change would take away. In doubt it has.
fn keeps_objects(txn: &Transaction<'_>, bucket: &SharedBucketKey) -> Result<bool, Stop> {
    let most = limits::SITE_ROWS_PER_ENTRY;
    let owed = txn.scan::<OwedKey>(&OwedKey::keys_of(bucket), most)?;
    for version in owed.iter().filter_map(|(_, row)| row.version.as_ref()) {
        if needs::effect(txn, version)? != Effect::Keeps {
            return Ok(true);
        }
    }
    Ok(owed.len() == most)
}

/// Merges the bucket of another site, or only its restrictions if its grants must wait.
pub(super) fn merge_bucket(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    vectors: SiteVectors<'_>,
    message: SharedBucket,
) -> Result<SharedBucketKey, Stop> {
    if txn.counters().owed > 0 {
        let (bucket, received) = buckets::checked(context, source, &message)?;
        if keeps_objects(txn, &bucket)? {
            urgent::restrict_bucket(txn, context, source, vectors, &message)?;
            let own = buckets::read(txn, &bucket)?;
            let is_newer = |kind: &u32| {
                let own = own.as_ref().and_then(|own| own.settings.get(kind));
                let other = received.settings.get(kind);
                other.is_some_and(|other| own.is_none_or(|own| other.stamp > own.stamp))
            };
            if ACCESS.iter().chain(&[OWNERSHIP, WEBSITE]).any(is_newer) {
                let row = WithheldRow {
                    bucket: Some(message),
                    sender: vector_bytes(vectors.sender),
                    own: vector_bytes(vectors.own),
                };
                let member = source.sender.0;
                let key = WithheldKey { bucket, member };
                txn.put(&key, &row);
                return Ok(key.bucket);
            }
        }
    }
    buckets::merge(txn, context, source, vectors, &message)
}

/// Forgets the settings that a peer has sent before a row that now waits for its round. That row may revoke them.
pub(super) fn supersede(
    txn: &mut Transaction<'_>,
    source: Source,
    later: &SharedBucket,
) -> Result<(), Stop> {
    if txn.counters().owed > 0 {
        let bucket = buckets::checked_key(&later.name, &later.owner)?;
        let member = source.sender.0;
        txn.delete(&WithheldKey { bucket, member });
    }
    Ok(())
}

/// Merges the settings that a bucket has kept back, unless they must still wait.
pub(super) fn release(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &SharedBucketKey,
) -> Result<(), Stop> {
    let rows = txn.scan::<WithheldKey>(&WithheldKey::keys_of(bucket), usize::MAX)?;
    if rows.is_empty() || keeps_objects(txn, bucket)? {
        return Ok(());
    }
    for (key, row) in rows {
        txn.delete(&key);
        // Nobody expects a grant of a removed site any more, and the tombstone of the bucket may have been purged since.
        if let Some(message) = row.bucket
            && txn
                .get(&MemberKey(key.member))?
                .is_some_and(|member| !member.removed)
            && names::find(txn, bucket)?.is_some()
        {
            let (own, sender) = (&vector(&row.own)?, &vector(&row.sender)?);
            let source = Source {
                sender: Member(key.member),
                newest: sender.newest().unwrap_or_default(),
                references: References::New,
            };
            buckets::merge(txn, context, source, SiteVectors { own, sender }, &message)?;
        }
    }
    Ok(())
}
