//! Answers with objects, pages of their manifests, and their chunks.

use bytes::Bytes;
use cairn_model::{ChunkId, DomainId, Sha256, limits};
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::object::Place as ObjectPlace;
use cairn_wire::metadata::part_read::Place as PartPlace;
use cairn_wire::metadata::{
    Chunk, ChunkKey as ChunkRef, ChunksAnswer, Content, ExtentList, ExtentRead, ExtentWrite,
    FindObject, FoundAnswer, GetChunks, GetObject, GetPages, Object, ObjectAnswer, Page,
    PagesAnswer, PartRead,
};

use super::{QueryError, Rows};
use crate::apply::ApplyError;
use crate::keyspace::chunk::{ChunkKey, ChunkRow, ChunkState};
use crate::keyspace::lease::TargetLeaseKey;
use crate::keyspace::manifest::{PageKey, PagePart};
use crate::keyspace::object::{InlineRow, ObjectKey, ObjectRow};
use crate::query::retention::{retentions, stored_retention};

/// The most pages in one answer.
const PAGES_MAX: u32 = 64;

/// The current version of a key, if there is one.
pub(crate) fn get(rows: &Rows<'_>, query: &GetObject) -> Result<ObjectAnswer, QueryError> {
    let object = current(rows, query.bucket, &query.key, false)?;
    Ok(ObjectAnswer { object })
}

/// The current version of a key. If `bare` is set, bytes that are stored in the metadata are left
/// out.
fn current(
    rows: &Rows<'_>,
    bucket: u64,
    key: &[u8],
    bare: bool,
) -> Result<Option<Box<Object>>, ApplyError> {
    let key = ObjectKey {
        bucket,
        key: key.to_vec(),
    };
    match rows.get(&key)? {
        Some(row) => Ok(Some(Box::new(read(rows, key.key, row, bare)?))),
        None => Ok(None),
    }
}

/// The answer for the row of a version. If `bare` is set, bytes that are stored in the metadata are
/// left out.
pub(super) fn read(
    rows: &Rows<'_>,
    key: Vec<u8>,
    row: ObjectRow,
    bare: bool,
) -> Result<Object, ApplyError> {
    let bytes = match row.inline()? {
        None => Some(Bytes::new()),
        Some(_) if bare => None,
        Some(inline) => match rows.get(&inline)? {
            Some(InlineRow { bytes }) => Some(bytes),
            None => return Err(ApplyError::Inconsistent("an object without its bytes")),
        },
    };
    Ok(object(key, row, bytes))
}

/// A bucket by name, the current version of a key in it, and the chunks of that version if there
/// are only a few.
pub(crate) fn find(rows: &Rows<'_>, query: FindObject) -> Result<FoundAnswer, QueryError> {
    let mut found = FoundAnswer {
        bucket: super::bucket(rows, query.bucket)?,
        ..FoundAnswer::default()
    };
    let Some(bucket) = &found.bucket else {
        return Ok(found);
    };
    found.object = current(rows, bucket.id, &query.key, query.bare)?;
    found.chunks = chunks_of(rows, bucket.domain, found.object.as_deref(), query.chunks)?;
    Ok(found)
}

/// The chunks of an object if there are at most `most`, or nothing.
pub(super) fn chunks_of(
    rows: &Rows<'_>,
    domain: u64,
    object: Option<&Object>,
    most: u32,
) -> Result<Vec<Chunk>, QueryError> {
    let place = object.and_then(|object| object.place.as_ref());
    let Some(ObjectPlace::Extents(list)) = place else {
        return Ok(Vec::new());
    };
    if list.extents.len() > usize::try_from(most).unwrap_or(0) {
        return Ok(Vec::new());
    }
    let key = |extent: &ExtentRead| ChunkRef {
        domain,
        sha256: extent.sha256.clone(),
    };
    let asked = GetChunks {
        chunks: list.extents.iter().map(key).collect(),
        ..GetChunks::default()
    };
    Ok(chunks(rows, &asked)?.chunks)
}

fn object(key: Vec<u8>, mut row: ObjectRow, bytes: Option<Bytes>) -> Object {
    let both = retentions(&row);
    // A longer retention in governance mode hides it, and a caller can bypass that one.
    let hidden_compliance = both.compliance.filter(|one| both.shown() != Some(*one));
    show_compliance(&mut row);
    let Content { place, body, .. } = row.content.unwrap_or_default();
    let place = match place {
        None => bytes.map(ObjectPlace::Inline),
        Some(Place::Inline(bytes)) => Some(ObjectPlace::Inline(bytes)),
        Some(Place::Extents(list)) => Some(ObjectPlace::Extents(extents(list.extents))),
        Some(Place::Pages(pages)) => Some(ObjectPlace::Pages(pages)),
        Some(Place::PartPages(pages)) => Some(ObjectPlace::PartPages(pages)),
    };
    Object {
        key: key.into(),
        version: row.version,
        length: row.length,
        modified_ms: row.modified_ms,
        attributes: row.attributes,
        owner: row.owner,
        place,
        versioned: row.versioned,
        delete_marker: row.delete_marker,
        annotations: row.annotations,
        compliance_until_ms: hidden_compliance.map_or(0, |one| one.until_ms),
        body,
    }
}

/// Shows the retention in compliance mode that another site has set, if it lasts longer than the newest retention.
pub(crate) fn show_compliance(row: &mut ObjectRow) {
    let both = retentions(row);
    if both.compliance.is_some() {
        let attributes = row.attributes.get_or_insert_default();
        attributes.lock.get_or_insert_default().retention = both.shown().map(stored_retention);
    }
}

fn extents(list: Vec<ExtentWrite>) -> ExtentList {
    ExtentList {
        extents: list.into_iter().map(extent).collect(),
    }
}

fn extent(extent: ExtentWrite) -> ExtentRead {
    ExtentRead {
        sha256: extent.sha256,
        incarnation: extent.incarnation,
        chunk_length: extent.chunk_length,
        offset: extent.offset,
        length: extent.length,
        coding: extent.coding,
    }
}

/// Consecutive pages of a manifest, up to its end.
pub(crate) fn pages(rows: &Rows<'_>, query: &GetPages) -> Result<PagesAnswer, QueryError> {
    let Ok(manifest) = <[u8; 16]>::try_from(query.manifest.as_ref()) else {
        return Err(QueryError::Malformed("a stamp is 16 bytes"));
    };
    let mut answer = PagesAnswer::default();
    for page in (0..query.count.min(PAGES_MAX)).map_while(|step| query.from.checked_add(step)) {
        let Some(row) = rows.get(&PageKey { manifest, page })? else {
            break;
        };
        answer.pages.push(Page {
            extents: row.extents.into_iter().map(extent).collect(),
            parts: row.parts.into_iter().map(part).collect::<Result<_, _>>()?,
        });
    }
    Ok(answer)
}

/// The answer for a part of an upload.
pub(super) fn part(part: PagePart) -> Result<PartRead, ApplyError> {
    let Content { place, body, .. } = part.content.unwrap_or_default();
    let place = match place {
        Some(Place::Inline(bytes)) => PartPlace::Inline(bytes),
        Some(Place::Extents(list)) => PartPlace::Extents(extents(list.extents)),
        Some(Place::Pages(pages)) => PartPlace::Pages(pages),
        Some(Place::PartPages(_)) | None => {
            return Err(ApplyError::Inconsistent("a part without content"));
        }
    };
    Ok(PartRead {
        number: part.number,
        length: part.length,
        place: Some(place),
        checksums: part.checksums,
        etag: part.etag,
        body,
    })
}

/// The chunks that exist, in the order of the query.
pub(crate) fn chunks(rows: &Rows<'_>, query: &GetChunks) -> Result<ChunksAnswer, QueryError> {
    if query.chunks.len() > limits::PAGE_EXTENTS_MAX {
        return Err(QueryError::Malformed("too many chunks in one query"));
    }
    let mut answer = ChunksAnswer::default();
    for asked in &query.chunks {
        let Ok(digest) = <[u8; 32]>::try_from(asked.sha256.as_ref()) else {
            return Err(QueryError::Malformed("a SHA-256 is 32 bytes"));
        };
        let id = ChunkId {
            domain: DomainId(asked.domain),
            sha256: Sha256(digest),
        };
        if let Ok(holder) = query.holder.as_ref().try_into()
            && rows.get(&TargetLeaseKey { holder, chunk: id })?.is_none()
        {
            continue;
        }
        let Some(row) = rows.get(&ChunkKey(id))? else {
            continue;
        };
        answer.chunks.push(chunk(id, row));
    }
    Ok(answer)
}

/// The answer for a chunk row.
pub(crate) fn chunk(id: ChunkId, row: ChunkRow) -> Chunk {
    Chunk {
        live: row.state() == ChunkState::Live,
        sha256: id.sha256.0.to_vec().into(),
        incarnation: row.incarnation,
        coding: row.coding,
        length: row.length,
        crc64nvme: row.crc64nvme,
        table_digest: row.table_digest,
        refs: row.refs,
        suspect: row.suspect,
        missing: row.missing,
        domain: id.domain.0,
        suspicions: row.suspicions,
        encrypted: row.encrypted,
        classes: row.classes,
        is_leased: row.leases > 0,
        is_due: !row.due_class.is_empty(),
        frame_ends: row.frame_ends,
    }
}
