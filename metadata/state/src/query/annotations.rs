//! Answers with annotations of versions.

use std::ops::Bound;

use cairn_model::limits;
use cairn_wire::metadata::{Annotation, AnnotationsAnswer, GetAnnotations, PartRead};

use super::listing::not_before;
use super::versions::by_id;
use super::{QueryError, Rows, objects, page_size};
use crate::apply::ApplyError;
use crate::keyspace::annotation::{AnnotationKey, AnnotationRow};
use crate::keyspace::manifest::PagePart;

/// The annotation of a version with a name, or a page of them in the order of their names.
pub(crate) fn get(
    rows: &Rows<'_>,
    query: &GetAnnotations,
) -> Result<AnnotationsAnswer, QueryError> {
    let mut answer = AnnotationsAnswer::default();
    let Some(version) = by_id(rows, query.bucket, &query.key, &query.version)? else {
        answer.missing = true;
        return Ok(answer);
    };
    let Some(all) = version.annotations else {
        return Ok(answer);
    };
    let Ok(manifest) = <[u8; 16]>::try_from(all.manifest.as_ref()) else {
        return Err(ApplyError::Inconsistent("a stored stamp is not 16 bytes").into());
    };
    if query.name.is_empty() {
        return list(rows, manifest, query);
    }
    let key = AnnotationKey {
        manifest,
        name: query.name.clone(),
    };
    if let Some(mut row) = rows.get(&key)? {
        let content = objects::part(PagePart {
            length: row.length,
            content: row.content.take(),
            checksums: std::mem::take(&mut row.checksums),
            ..PagePart::default()
        })?;
        answer.annotations.push(annotation(key, row, content));
    }
    Ok(answer)
}

fn list(
    rows: &Rows<'_>,
    manifest: [u8; 16],
    query: &GetAnnotations,
) -> Result<AnnotationsAnswer, QueryError> {
    let limit = page_size(query.limit, limits::LIST_KEYS_MAX);
    let within = AnnotationKey::names_with(manifest, &query.prefix);
    let from = if query.after.is_empty() {
        Bound::Included(within.clone())
    } else {
        let after = AnnotationKey::names_with(manifest, &query.after);
        not_before(Bound::Excluded(after), within.clone())
    };
    let mut page = AnnotationsAnswer::default();
    for row in rows.scan_from::<AnnotationKey>(from.as_ref().map(Vec::as_slice), &within) {
        let (key, mut row) = row?;
        if page.annotations.len() == limit {
            page.truncated = true;
            break;
        }
        let content = PartRead {
            length: row.length,
            checksums: std::mem::take(&mut row.checksums),
            ..PartRead::default()
        };
        page.annotations.push(annotation(key, row, content));
    }
    Ok(page)
}

fn annotation(key: AnnotationKey, row: AnnotationRow, content: PartRead) -> Annotation {
    Annotation {
        name: key.name,
        modified_ms: row.modified_ms,
        etag: row.etag,
        content: Some(content),
    }
}
