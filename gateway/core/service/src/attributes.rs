//! Converts between the types of `cairn_objects` and the rows of the metadata.

mod lock;

use bytes::Bytes;
use cairn_objects::conditions::{DeleteConditions, EtagMatch, WriteConditions};
use cairn_objects::digest::{Algorithm, Checksum, ChecksumType, ObjectChecksum};
use cairn_objects::object_headers::ObjectHeaders;
use cairn_objects::settings::Tag;
use cairn_objects::{Code, ObjectKey, ObjectTags, S3Error, Timestamp};
use cairn_wire::metadata as wire;

pub(crate) use lock::{
    default_retention, default_retention_row, lock, lock_row, protection, retention_row,
};

/// The stored name of the redirection of an object.
const REDIRECT: &str = "x-amz-website-redirect-location";

/// Returns the headers that are stored with an object except the user metadata, with their names.
fn named(headers: &mut ObjectHeaders) -> [(&'static str, &mut Option<String>); 7] {
    [
        ("content-type", &mut headers.content_type),
        ("cache-control", &mut headers.cache_control),
        ("content-disposition", &mut headers.content_disposition),
        ("content-encoding", &mut headers.content_encoding),
        ("content-language", &mut headers.content_language),
        ("expires", &mut headers.expires),
        (REDIRECT, &mut headers.redirect),
    ]
}

fn pair((name, value): (String, String)) -> wire::Header {
    wire::Header { name, value }
}

/// Returns the lock that the command for a new version asks for.
pub(crate) fn requested_lock(headers: &ObjectHeaders) -> Option<wire::ObjectLock> {
    let mut row = lock_row(headers.lock);
    if headers
        .imported
        .is_some_and(|one| one.skips_default_retention)
    {
        // A retention without a mode takes the place of the default.
        row.get_or_insert_default()
            .retention
            .get_or_insert_default();
    }
    row
}

/// Creates the attributes of a row from the headers, whose storage class has the form of rows. The other attributes
/// are empty.
pub(crate) fn from_headers(mut headers: ObjectHeaders) -> wire::Attributes {
    let stored = named(&mut headers)
        .into_iter()
        .filter_map(|(name, value)| Some(pair((name.to_owned(), value.take()?))))
        .collect();
    let imported = headers.imported;
    wire::Attributes {
        headers: stored,
        lock: requested_lock(&headers),
        user_metadata: headers.metadata.into_iter().map(pair).collect(),
        tags: tag_rows(&headers.tags),
        storage_class: headers.storage_class.unwrap_or_default(),
        original_ms: imported.map_or(0, |one| original_ms(one.written)),
        recovered: imported.is_some_and(|one| one.is_recovered),
        awaits_newer: imported.is_some_and(|one| one.awaits_newer),
        ..Default::default()
    }
}

/// Converts the time of a version in another store. Zero would mean that a client has written the version.
pub(crate) fn original_ms(written: Timestamp) -> u64 {
    written.millis().max(1)
}

/// Returns when a version was written, as clients see it. Another store may have written an imported version long before
/// its commit, and a renamed object keeps its time.
#[must_use]
pub fn modified(object: &wire::Object) -> Timestamp {
    let attributes = object.attributes.as_ref();
    let earlier_ms = attributes.map_or(0, |row| row.original_ms.max(row.kept_ms));
    Timestamp::from_millis(match earlier_ms {
        0 => object.modified_ms,
        earlier_ms => earlier_ms,
    })
}

/// Returns whether the version was imported from another store.
pub(crate) fn is_imported(object: &wire::Object) -> bool {
    let attributes = object.attributes.as_ref();
    attributes.is_some_and(|row| row.original_ms != 0 && !row.recovered)
}

/// Returns whether the version was imported, and newer ones of the same object were not yet.
pub(crate) fn awaits_newer(object: &wire::Object) -> bool {
    let attributes = object.attributes.as_ref();
    attributes.is_some_and(|row| row.awaits_newer)
}

/// Converts tags for a row or a command.
#[must_use]
pub fn tag_rows(tags: &[Tag]) -> Vec<wire::Tag> {
    let row = |tag: &Tag| wire::Tag {
        key: tag.key.clone(),
        value: tag.value.clone(),
    };
    tags.iter().map(row).collect()
}

/// Returns the tags in a row.
#[must_use]
pub fn tags(row: &wire::Attributes) -> ObjectTags {
    let tag = |row: &wire::Tag| Tag {
        key: row.key.clone(),
        value: row.value.clone(),
    };
    ObjectTags::stored(row.tags.iter().map(tag).collect())
}

/// Returns the headers in the attributes of a row, without those that this version does not know.
#[must_use]
pub fn to_headers(row: &wire::Attributes) -> ObjectHeaders {
    let mut headers = ObjectHeaders {
        metadata: (row.user_metadata.iter())
            .map(|header| (header.name.clone(), header.value.clone()))
            .collect(),
        tags: tags(row),
        lock: lock(row),
        storage_class: Some(row.storage_class.clone()).filter(|class| !class.is_empty()),
        ..Default::default()
    };
    for (name, value) in named(&mut headers) {
        let stored = row.headers.iter().find(|header| header.name == name);
        *value = stored.map(|header| header.value.clone());
    }
    headers
}

/// Returns the redirection in the attributes of a row.
pub(crate) fn redirect(row: &wire::Attributes) -> Option<&str> {
    let found = row.headers.iter().find(|header| header.name == REDIRECT);
    found.map(|header| header.value.as_str())
}

/// Replaces the redirection among the headers of a row.
pub(crate) fn set_redirect(row: &mut Vec<wire::Header>, redirect: Option<&str>) {
    row.retain(|header| header.name != REDIRECT);
    row.extend(redirect.map(|to| pair((REDIRECT.to_owned(), to.to_owned()))));
}

/// Converts a checksum to its form in a row.
pub(crate) fn to_row(checksum: &ObjectChecksum) -> wire::Checksum {
    wire::Checksum {
        algorithm: checksum.checksum.algorithm().name().to_lowercase(),
        value: Bytes::copy_from_slice(checksum.checksum.bytes()),
        composite: checksum.kind == ChecksumType::Composite,
    }
}

/// Returns the checksums of a body that was sent in one piece. The first has the algorithm that the
/// client chose, and responses contain it. The CRC-64/NVME follows if it is not the first, because
/// reads of inline objects verify it.
pub(crate) fn of_one_piece(stored: &Checksum, crc64nvme: u64) -> Vec<wire::Checksum> {
    let mut rows = vec![to_row(&ObjectChecksum::full(stored.clone()))];
    if stored.algorithm() != Algorithm::Crc64Nvme
        && let Some(crc) = Checksum::new(Algorithm::Crc64Nvme, &crc64nvme.to_be_bytes())
    {
        rows.push(to_row(&ObjectChecksum::full(crc)));
    }
    rows
}

/// Converts a checksum from a row. Returns `None` for an unknown algorithm.
pub(crate) fn checksum(row: &wire::Checksum) -> Option<Checksum> {
    Checksum::new(Algorithm::from_name(&row.algorithm)?, &row.value)
}

/// Returns the checksum of an object that responses contain.
#[must_use]
pub fn shown(row: &wire::Attributes) -> Option<ObjectChecksum> {
    let first = row.checksums.first()?;
    Some(ObjectChecksum {
        checksum: checksum(first)?,
        kind: kind(first.composite),
        parts: row.parts,
    })
}

/// Returns the type of a checksum.
pub(crate) fn kind(composite: bool) -> ChecksumType {
    if composite {
        ChecksumType::Composite
    } else {
        ChecksumType::FullObject
    }
}

/// Returns the checksum with this algorithm.
pub(crate) fn of_algorithm(rows: &[wire::Checksum], algorithm: Algorithm) -> Option<Checksum> {
    rows.iter()
        .filter_map(checksum)
        .find(|sum| sum.algorithm() == algorithm)
}

/// Returns the checksum of a part that responses contain. It has the algorithm of the checksum of the
/// whole object.
pub(crate) fn of_part(
    whole: Option<&ObjectChecksum>,
    part: &wire::PartRead,
) -> Option<ObjectChecksum> {
    let whole = whole?;
    Some(ObjectChecksum {
        checksum: of_algorithm(&part.checksums, whole.checksum.algorithm())?,
        kind: whole.kind,
        parts: 0,
    })
}

/// Returns the checksum with this algorithm that was computed over all bytes of the object.
pub(crate) fn of_whole(rows: &[wire::Checksum], algorithm: Algorithm) -> Option<Checksum> {
    rows.iter()
        .filter(|row| !row.composite)
        .filter_map(checksum)
        .find(|sum| sum.algorithm() == algorithm)
}

/// Replaces the checksum that responses contain by another one of the same bytes. The CRC-64/NVME
/// remains, because reads of inline objects verify it.
pub(crate) fn with_shown(rows: &[wire::Checksum], shown: &Checksum) -> Vec<wire::Checksum> {
    let mut kept = vec![to_row(&ObjectChecksum::full(shown.clone()))];
    if shown.algorithm() != Algorithm::Crc64Nvme {
        let crc = of_whole(rows, Algorithm::Crc64Nvme);
        kept.extend(crc.map(|crc| to_row(&ObjectChecksum::full(crc))));
    }
    kept
}

/// Converts the conditions of a write for its command. Returns `None` if there are none.
pub(crate) fn conditions(asked: &WriteConditions) -> Option<wire::Conditions> {
    (!asked.is_empty()).then(|| wire::Conditions {
        if_match: etags(asked.if_match.as_ref()),
        if_none_match: etags(asked.if_none_match.as_ref()),
        ..Default::default()
    })
}

/// Converts the conditions of a deletion for its command. Returns `None` if there are none.
pub(crate) fn delete_conditions(asked: &DeleteConditions) -> Option<wire::Conditions> {
    (!asked.is_empty()).then(|| wire::Conditions {
        if_match_size_plus_one: asked.size.map_or(0, |size| size.saturating_add(1)),
        // Zero means no condition. The state machine compares only the seconds.
        if_match_modified_ms: asked.modified.map_or(0, |time| time.millis().max(1)),
        ..conditions(&asked.etags).unwrap_or_default()
    })
}

/// Adds the failed condition or the missing key to the error of a write, as S3 does.
pub(crate) fn refused_write(key: &ObjectKey, asked: &WriteConditions, error: S3Error) -> S3Error {
    match (error.code(), &asked.if_match, &asked.if_none_match) {
        (Code::PreconditionFailed, Some(_), None) => error.with("Condition", "If-Match"),
        (Code::PreconditionFailed, None, Some(_)) => error.with("Condition", "If-None-Match"),
        (Code::NoSuchKey, ..) => error.with("Key", key.as_str()),
        _ => error,
    }
}

/// Converts the ETags of a condition for a command. `*` matches every object.
fn etags(asked: Option<&EtagMatch>) -> Vec<String> {
    match asked {
        None => Vec::new(),
        Some(EtagMatch::Any) => vec!["*".to_owned()],
        Some(EtagMatch::OneOf(tags)) => tags.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn headers_come_back_as_they_were_stored(
            texts in proptest::array::uniform7(proptest::option::of("[ -~]{1,20}")),
            metadata in proptest::collection::vec(("[a-z-]{1,9}", "[ -~]{0,20}"), 0..5),
            tags in proptest::collection::btree_map("[a-z]{1,9}", "[a-z]{0,9}", 0..5),
        ) {
            let tags = tags.into_iter().map(|(key, value)| Tag { key, value });
            let tags = ObjectTags::new(tags.collect()).unwrap();
            let mut headers = ObjectHeaders { metadata, tags, ..Default::default() };
            for ((_, value), text) in named(&mut headers).into_iter().zip(texts) {
                *value = text;
            }
            prop_assert_eq!(to_headers(&from_headers(headers.clone())), headers);
        }
    }

    #[test]
    fn another_checksum_is_shown_and_the_crc64_stays() {
        let sha1 = Checksum::new(Algorithm::Sha1, &[7; 20]).unwrap();
        let crc = Checksum::new(Algorithm::Crc64Nvme, &5_u64.to_be_bytes()).unwrap();
        let rows = of_one_piece(&crc, 5);
        let shown = with_shown(&rows, &sha1);
        assert_eq!(cairn_data::layout::crc64nvme(&shown), Some(5));
        assert_eq!(checksum(&shown[0]), Some(sha1));
        assert_eq!(with_shown(&shown, &crc), rows);
        let composite = wire::Checksum {
            composite: true,
            ..rows[0].clone()
        };
        assert_eq!(of_whole(&[composite], Algorithm::Crc64Nvme), None);
    }

    #[test]
    fn the_clients_checksum_is_shown_and_a_crc64_is_always_kept() {
        let chosen = Checksum::new(Algorithm::Sha1, &[7; 20]).unwrap();
        let rows = of_one_piece(&chosen, 5);
        assert_eq!(cairn_data::layout::crc64nvme(&rows), Some(5));
        let row = wire::Attributes {
            checksums: rows,
            ..Default::default()
        };
        assert_eq!(shown(&row), Some(ObjectChecksum::full(chosen)));
        let same = Checksum::new(Algorithm::Crc64Nvme, &5_u64.to_be_bytes()).unwrap();
        assert_eq!(of_one_piece(&same, 5).len(), 1);
    }
}
