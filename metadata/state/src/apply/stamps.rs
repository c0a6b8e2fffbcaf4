//! Stamps: the row versions of the last changes of attributes, settings, records and access keys.
//!
//! Two sites that have changed the same attribute keep the change with the newer stamp. A deletion is a change too, so it
//! leaves a stamp. Clusters below feature level 8 store none.

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_model::{RowVersion, limits};
use cairn_store::prefix_end;
use cairn_wire::metadata::{DeletedAnnotation, Stamps};

use super::{Context, Stop, Transaction};
use crate::keyspace::KeyKind as _;
use crate::keyspace::deletion::{DeletionKey, DeletionRow};
use crate::keyspace::object::ObjectRow;
use crate::keyspace::user::AccountRow;

/// An attribute of a version that can change after its creation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    Tags,
    Acl,
    Retention,
    LegalHold,
    Encryption,
    StorageClass,
}

/// A stamp as rows store it. Below the level of stamps there is none.
pub(crate) fn stored(stamp: Option<RowVersion>) -> Bytes {
    stamp.map_or_else(Bytes::new, |stamp| {
        Bytes::copy_from_slice(&stamp.to_bytes())
    })
}

/// Notes the change of attributes of a version.
pub(super) fn note(row: &mut ObjectRow, parts: &[Part], stamp: Option<RowVersion>) {
    if stamp.is_none() {
        return;
    }
    let stamps = row.stamps.get_or_insert_default();
    for part in parts {
        let place = match part {
            Part::Tags => &mut stamps.tags,
            Part::Acl => &mut stamps.acl,
            Part::Retention => &mut stamps.retention,
            Part::LegalHold => &mut stamps.legal_hold,
            Part::Encryption => &mut stamps.encryption,
            Part::StorageClass => &mut stamps.storage_class,
        };
        *place = stored(stamp);
    }
}

/// Notes that a version has lost an annotation. Only the last deletions are listed by name.
///
/// Nothing reads this list, so only the entries of earlier levels still write it.
pub(super) fn note_deleted_annotation(
    context: &Context,
    row: &mut ObjectRow,
    name: &str,
    stamp: Option<RowVersion>,
) {
    if stamp.is_none() || context.has_level(LEVEL_OF_SAFE_DEFAULTS) {
        return;
    }
    let stamps: &mut Stamps = row.stamps.get_or_insert_default();
    stamps.annotations.retain(|known| known.name != name);
    if stamps.annotations.len() >= limits::DELETED_ANNOTATIONS_MAX {
        stamps.annotations_before = stamps.annotations.remove(0).stamp;
    }
    stamps.annotations.push(DeletedAnnotation {
        name: name.to_owned(),
        stamp: stored(stamp),
    });
}

/// Notes the deletion of a record, an access key or a bucket of an account, and forgets the oldest one if there are too
/// many. The caller writes the row of the account.
///
/// Nothing reads these rows, because sites have their own tombstones. Only the entries of earlier levels still write them.
pub(super) fn note_deletion(
    txn: &mut Transaction<'_>,
    context: &Context,
    (id, account): (&str, &mut AccountRow),
    (kind, name): (u32, String),
    stamp: Option<RowVersion>,
) -> Result<(), Stop> {
    let Some(stamp) = stamp.filter(|_| !context.has_level(LEVEL_OF_SAFE_DEFAULTS)) else {
        return Ok(());
    };
    let forgotten = account.forgotten.get_or_insert_default();
    let key = DeletionKey {
        account: id.to_owned(),
        stamp,
    };
    let row = DeletionRow {
        kind,
        name,
        number: forgotten.deletions,
    };
    txn.put(&key, &row);
    forgotten.deletions += 1;
    if forgotten.deletions - forgotten.count <= limits::ACCOUNT_DELETIONS_MAX {
        return Ok(());
    }
    let all = DeletionKey::keys_of(id);
    // The store keeps deleted rows for a while, so the search begins after them.
    let from = match RowVersion::from_bytes(&forgotten.last) {
        Some(last) => Bound::Excluded(
            DeletionKey {
                account: id.to_owned(),
                stamp: last,
            }
            .encode(),
        ),
        None => Bound::Included(all.clone()),
    };
    if let Some((oldest, _)) = txn
        .scan_range::<DeletionKey>((from, prefix_end(&all)), 1)?
        .pop()
    {
        txn.delete(&oldest);
        forgotten.last = stored(Some(oldest.stamp));
        forgotten.count += 1;
    }
    Ok(())
}
