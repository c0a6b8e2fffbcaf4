//! Converts between the row of a version and the form in which `cairn_sites` merges it.

use crate::query::retention::{retention, stored_retention};
use cairn_model::RowVersion;
use cairn_sites::{Attribute, Defeat, Lock, Stamp, Stamped, Version};
use cairn_wire::metadata::{self as wire, Attributes, ObjectLock, Stamps};

use super::encoding::{optional_stamp, stamp_bytes, vector, vector_bytes};
use crate::apply::{Stop, malformed, stamps};
use crate::keyspace::object::ObjectRow;

/// The row that has what a version was created with.
#[derive(Clone, Copy)]
pub(crate) struct Created<'r>(&'r ObjectRow);

impl cairn_sites::Content for Created<'_> {
    fn etag(&self) -> &[u8] {
        self.0
            .attributes
            .as_ref()
            .map_or(&[], |one| one.etag.as_bytes())
    }
}

/// A version in which the value of an attribute is the row that has it.
pub(crate) type Shared<'r> = Version<Created<'r>, &'r ObjectRow>;

/// Reads the row of a version, a delete marker or a tombstone.
pub(crate) fn read(row: &ObjectRow) -> Result<Shared<'_>, Stop> {
    let Some(id) = RowVersion::from_bytes(&row.version) else {
        return malformed("a version is 12 bytes");
    };
    let mut version = Version::new(id, Created(row));
    let Some(stamps) = &row.stamps else {
        return Ok(version);
    };
    for (attribute, stamp) in [
        (Attribute::Tags, &stamps.tags),
        (Attribute::Acl, &stamps.acl),
        (Attribute::Encryption, &stamps.encryption),
        (Attribute::StorageClass, &stamps.storage_class),
    ] {
        if let Some(stamp) = optional_stamp(stamp)? {
            version.set(stamp, &attribute, row);
        }
    }
    let lock = row
        .attributes
        .as_ref()
        .and_then(|one| one.lock)
        .unwrap_or_default();
    version.lock = Lock {
        retention: stamped(&stamps.retention, lock.retention.and_then(retention))?,
        compliance_until_ms: stamped(&stamps.compliance, stamps.compliance_until_ms)?,
        legal_hold: stamped(&stamps.legal_hold, lock.legal_hold)?,
        protections: vector(&stamps.protections)?,
    };
    version.deletions = vector(&stamps.deletions)?;
    version.lifted = vector(&stamps.lifted)?;
    version.annotated = vector(&stamps.annotated)?;
    version.replaced = vector(&stamps.replaced)?;
    version.shared = vector(&stamps.shared)?;
    version.defeat = defeat(row);
    if cairn_sites::Row::is_tombstone(&version) {
        version.content = None;
    }
    Ok(version)
}

/// The conflict that a version has lost.
pub(crate) fn defeat(row: &ObjectRow) -> Defeat {
    let stored = row.stamps.as_ref().and_then(|one| one.defeat.as_deref());
    stored.map_or_else(Defeat::default, |stored| Defeat {
        winner: RowVersion::from_bytes(&stored.winner),
        is_superseded: stored.is_superseded,
        keeps_id: stored.keeps_id,
    })
}

fn stamped<T: Clone>(stamp: &[u8], value: T) -> Result<Option<Stamped<T>>, Stop> {
    Ok(optional_stamp(stamp)?.map(|stamp| Stamped::new(stamp, value)))
}

/// Returns the row of a version. That of a tombstone has only what was changed after the creation.
pub(super) fn write(version: &Shared<'_>) -> ObjectRow {
    let mut row = version
        .content
        .map(|created| created.0.clone())
        .unwrap_or_default();
    row.version = stamps::stored(Some(version.id));
    let mut attributes = row.attributes.take().unwrap_or_default();
    let mut stamps = row.stamps.take().unwrap_or_default();
    for (attribute, change) in &version.attributes {
        let from = change.value.attributes.clone().unwrap_or_default();
        let stamp = stamp_bytes(change.stamp);
        let histories = change.value.stamps.as_ref();
        match attribute {
            Attribute::Tags => {
                (attributes.tags, stamps.tags) = (from.tags, stamp);
                stamps.tags_history = histories.and_then(|one| one.tags_history.clone());
            }
            Attribute::Acl => {
                (attributes.acl, stamps.acl) = (from.acl, stamp);
                stamps.acl_history = histories.and_then(|one| one.acl_history.clone());
            }
            Attribute::Encryption => {
                (attributes.encryption, stamps.encryption) = (from.encryption, stamp)
            }
            Attribute::StorageClass => {
                (attributes.storage_class, stamps.storage_class) = (from.storage_class, stamp)
            }
        }
    }
    write_lock(&version.lock, &mut attributes, &mut stamps);
    stamps.deletions = vector_bytes(&version.deletions);
    stamps.lifted = vector_bytes(&version.lifted);
    stamps.annotated = vector_bytes(&version.annotated);
    stamps.replaced = vector_bytes(&version.replaced);
    stamps.shared = vector_bytes(&version.shared);
    stamps.defeat = (version.defeat != Defeat::default()).then(|| {
        Box::new(wire::Defeat {
            winner: stamps::stored(version.defeat.winner),
            is_superseded: version.defeat.is_superseded,
            keeps_id: version.defeat.keeps_id,
        })
    });
    row.attributes = Some(attributes).filter(|one| *one != Attributes::default());
    row.stamps = Some(stamps).filter(|one| *one != Stamps::default());
    row
}

fn write_lock(lock: &Lock, attributes: &mut Attributes, stamps: &mut Stamps) {
    let bytes = |stamp: Option<Stamp>| stamp.map(stamp_bytes).unwrap_or_default();
    let initial = attributes.lock.unwrap_or_default();
    let changed = lock
        .retention
        .map(|change| change.value.map(stored_retention));
    let stored = ObjectLock {
        retention: changed.unwrap_or(initial.retention),
        legal_hold: lock.has_legal_hold(initial.legal_hold),
    };
    attributes.lock = Some(stored).filter(|one| *one != ObjectLock::default());
    stamps.retention = bytes(lock.retention.map(|one| one.stamp));
    stamps.legal_hold = bytes(lock.legal_hold.map(|one| one.stamp));
    stamps.compliance = bytes(lock.compliance_until_ms.map(|one| one.stamp));
    stamps.compliance_until_ms = lock.compliance_until_ms.map_or(0, |one| one.value);
    stamps.protections = vector_bytes(&lock.protections);
}
