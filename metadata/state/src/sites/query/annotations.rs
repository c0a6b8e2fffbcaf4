//! Reads the annotations of a version for another site.

use std::collections::BTreeMap;
use std::ops::Bound;

use cairn_model::limits;
use cairn_sites::Vector;
use cairn_store::prefix_end;
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{SharedAnnotation, SharedRow, SiteDelta};
use prost::Message as _;

use crate::apply::{Stop, Transaction};
use crate::keyspace::KeyKind as _;
use crate::keyspace::annotation::AnnotationKey;
use crate::keyspace::object::ObjectRow;
use crate::keyspace::site::{RegisterKey, TombstoneKey};
use crate::sites::encoding::{stamp, timed};
use crate::sites::{annotations, versions};

/// The annotations of each kind that a page reads. Merging one changes the counters of two chunks.
const PAGE: usize = limits::SITE_ROWS_PER_ENTRY / 2;

/// The annotations and tombstones after the name in `asked` that a vector does not cover, in at most `room` bytes.
pub(super) fn page(
    txn: &Transaction<'_>,
    asked: &SharedAnnotation,
    vector: &Vector,
    room: usize,
) -> Result<SiteDelta, Stop> {
    let (version, mut delta) = (annotations::version_of(asked)?, SiteDelta::default());
    let Some(row) = versions::read(txn, &version)? else {
        return Ok(delta);
    };
    // A copy has the stamps of its source, and a site that had deleted the version has lost its annotations.
    let was_deleted = row
        .stamps
        .as_ref()
        .is_some_and(|stamps| !stamps.deletions.is_empty());
    let needs_all = was_deleted || !vector.covers(timed(version.version));
    let mut length = 0;
    for (count, (name, annotation)) in (1..).zip(after(txn, &version, &row, &asked.name)?) {
        if needs_all || !vector.covers(stamp(&annotation.stamp)?) {
            length += annotation.encoded_len();
            delta.rows.push(SharedRow {
                row: Some(Row::Annotation(Box::new(annotation))),
            });
        }
        if count == PAGE || length + 4 * limits::INLINE_LEN_MAX as usize > room {
            delta.last_annotation = name;
            break;
        }
    }
    Ok(delta)
}

fn after(
    txn: &Transaction<'_>,
    version: &TombstoneKey,
    row: &ObjectRow,
    name: &str,
) -> Result<BTreeMap<String, SharedAnnotation>, Stop> {
    let mut all = BTreeMap::new();
    let register = |name: &str| RegisterKey::Annotation(version.clone(), name.to_owned()).encode();
    for (_, stored) in txn.scan_range::<RegisterKey>(
        (Bound::Excluded(register(name)), prefix_end(&register(""))),
        PAGE,
    )? {
        if let Some(Row::Annotation(tombstone)) = stored.row.and_then(|row| row.row) {
            all.insert(tombstone.name.clone(), *tombstone);
        }
    }
    if let Some(manifest) = row
        .annotations
        .as_ref()
        .and_then(|all| all.manifest.as_ref().try_into().ok())
    {
        let key = |name| AnnotationKey::names_with(manifest, name);
        for (key, row) in txn
            .scan_range::<AnnotationKey>((Bound::Excluded(key(name)), prefix_end(&key(""))), PAGE)?
        {
            all.insert(
                key.name.clone(),
                annotations::to_message(version, key.name, row),
            );
        }
    }
    Ok(all)
}
