//! Scans a page of rows for the catalog, and describes the objects of a page of results.

mod filter;
mod page;

use std::ops::{Bound, ControlFlow};

use crate::keyspace::KeyKind as _;
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::object::ObjectKey;
use crate::keyspace::object_details::RowDetails;
use bytes::Bytes;
use cairn_model::bucket_snapshot::GONE_MS;
use cairn_model::limits;
use cairn_wire::metadata::{
    CatalogAnswer, CatalogPlace, DescribeObjects, DescribedObject, DescribedObjects, FindObjects,
    ListObjects, ListVersions,
};

use self::filter::RowFilter;
use self::page::ScannedPage;
use crate::apply::ApplyError;
use crate::query::listing::not_before;
use crate::query::past::{Keys, PastState};
use crate::query::version_list::Versions;
use crate::query::versions::KnownPast;
use crate::query::{QueryError, Rows, bucket_snapshots, history_gaps, objects, versions};

/// The sums and the best matches of the next rows.
pub(crate) fn find(rows: &Rows<'_>, query: &FindObjects) -> Result<CatalogAnswer, QueryError> {
    let (Some(filter), Some(from)) = (query.filter.as_deref(), query.from.as_deref()) else {
        return Err(QueryError::Malformed("a search has a filter and a place"));
    };
    let mut page = ScannedPage::new(query, &from.bucket, RowFilter::new(filter)?);
    if let Some(id) = &query.snapshot {
        let Some(state) = PastState::of_snapshot(rows, query.bucket, id)? else {
            return Ok(CatalogAnswer {
                earliest_ms: GONE_MS,
                ..CatalogAnswer::default()
            });
        };
        scan_past(rows, from, state, &mut page)?;
    } else if let Some(time_ms) = query.as_of_ms {
        let Some(bucket) = rows.get(&BucketKey(query.bucket))? else {
            return Ok(CatalogAnswer::default());
        };
        let earliest_ms = versions::earliest(rows, &bucket, time_ms)?;
        if earliest_ms != 0 {
            return Ok(CatalogAnswer {
                earliest_ms,
                ..CatalogAnswer::default()
            });
        }
        scan_past(rows, from, PastState::at(rows, time_ms)?, &mut page)?;
    } else if query.versions {
        scan_versions(rows, from, &mut page)?;
    } else {
        scan_current(rows, from, &mut page)?;
    }
    let mut answer = page.finish()?;
    if let Some(time_ms) = query.as_of_ms {
        answer.incomplete =
            history_gaps::of_prefix(rows, query.bucket, query.prefix.as_bytes(), time_ms)?;
    }
    move_times_into_history(rows, query, &mut answer)?;
    Ok(answer)
}

/// Reads of the past refuse a time before versioning was enabled or within a live import. A version from such a period
/// gets the end of the period as its time, if the version was still the newest then. Otherwise no time selects it.
fn move_times_into_history(
    rows: &Rows<'_>,
    query: &FindObjects,
    answer: &mut CatalogAnswer,
) -> Result<(), ApplyError> {
    let past = KnownPast::if_versioned(rows, query.bucket)?;
    let undecided = answer.undecided.iter_mut();
    let undecided = undecided.filter_map(|undecided| undecided.entry.as_mut());
    for entry in answer.entries.iter_mut().chain(undecided) {
        let Some(past) = &past else {
            // Without versioning, the time of a commit matters only in a list of versions.
            if !query.versions && query.as_of_ms.is_none() {
                entry.as_of_ms = 0;
            }
            continue;
        };
        let time_ms = past.selecting_ms(entry.as_of_ms);
        if time_ms != entry.as_of_ms
            && versions::as_of(rows, query.bucket, entry.rank().key.as_bytes(), time_ms)?
                .is_some_and(|row| row.version == entry.version)
        {
            entry.as_of_ms = time_ms;
        }
    }
    Ok(())
}

fn scan_current(
    rows: &Rows<'_>,
    from: &CatalogPlace,
    page: &mut ScannedPage<'_>,
) -> Result<(), ApplyError> {
    let bucket = page.query.bucket;
    let within = ObjectKey::keys_with(bucket, page.query.prefix.as_bytes());
    let after = Bound::Excluded(ObjectKey::versions_of(bucket, from.key.as_bytes()));
    let from = not_before(after, within.clone());
    let mut key = Vec::new();
    let mut outcome = Ok(());
    let mut see = |encoded: &[u8], value: &[u8]| {
        let read = ObjectKey::read_key(encoded, &mut key).map_err(ApplyError::from);
        outcome = read.and_then(|()| page.see(&key, value, true));
        if outcome.is_err() || page.is_full() {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    };
    rows.visit_from(from.as_ref().map(Vec::as_slice), &within, &mut see)?;
    outcome
}

fn scan_versions(
    rows: &Rows<'_>,
    from: &CatalogPlace,
    page: &mut ScannedPage<'_>,
) -> Result<(), QueryError> {
    let listing = ListVersions {
        bucket: page.query.bucket,
        prefix: page.query.prefix.clone().into(),
        after_key: from.key.clone().into(),
        after_version: (!from.version.is_empty()).then(|| from.version.clone()),
        ..ListVersions::default()
    };
    let mut versions = Versions::open(rows, &listing)?;
    while !page.is_full()
        && let Some(next) = versions.next()?
    {
        page.see(&versions.key, &next.value, next.latest)?;
    }
    Ok(())
}

fn scan_past(
    rows: &Rows<'_>,
    from: &CatalogPlace,
    state: PastState,
    page: &mut ScannedPage<'_>,
) -> Result<(), ApplyError> {
    let listing = ListObjects {
        bucket: page.query.bucket,
        prefix: page.query.prefix.clone().into(),
        after: from.key.clone().into(),
        ..ListObjects::default()
    };
    let mut keys = Keys::open(rows, &listing, state);
    while !page.is_full()
        && let Some(key) = keys.next_key()?
    {
        if let Some(value) = keys.take(&key)? {
            // Under its alias, the objects of a snapshot are the current ones.
            page.see(&key, &value, page.query.snapshot.is_some())?;
        }
        // Keys that did not exist then, and other versions, take time too.
        if keys.read() > 2 * limits::CATALOG_ROWS_MAX {
            page.end_after(&key)?;
        }
    }
    Ok(())
}

/// The attributes of some versions.
pub(crate) fn describe(
    rows: &Rows<'_>,
    query: &DescribeObjects,
) -> Result<DescribedObjects, QueryError> {
    if query.names.len() > limits::CATALOG_DESCRIBED_MAX {
        return Err(QueryError::Malformed("too many objects in one query"));
    }
    let mut answer = DescribedObjects::default();
    let border = query
        .snapshot
        .as_ref()
        .map(|id| bucket_snapshots::border(rows, query.bucket, id))
        .transpose()?
        .flatten();
    for name in &query.names {
        let key = name.key.as_bytes();
        let row = match (&name.version, query.as_of_ms) {
            _ if query.snapshot.is_some() => match &border {
                Some(border) => border.object(rows, query.bucket, key)?,
                None => None,
            },
            (Some(id), _) if id.is_empty() => versions::null(rows, query.bucket, key)?,
            (Some(id), _) => versions::by_id(rows, query.bucket, key, id)?,
            (None, Some(time_ms)) => versions::as_of(rows, query.bucket, key, time_ms)?,
            (None, None) => versions::newest(rows, query.bucket, key)?,
        };
        let mut described = DescribedObject::default();
        if let Some(mut row) = row.filter(|row| !row.delete_marker) {
            let encoded = ObjectKey::encode_row(&row);
            described.sha256 =
                Bytes::copy_from_slice(RowDetails::of(&encoded).sha256().unwrap_or_default());
            row.content = None;
            described.object = Some(objects::read(rows, key.to_vec(), row, true)?);
        }
        answer.objects.push(described);
    }
    Ok(answer)
}
