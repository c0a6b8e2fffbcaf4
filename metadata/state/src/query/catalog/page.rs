//! Adds up the matches of a page, and selects the best of them.

use std::cmp::Reverse;
use std::ops::Range;

use crate::keyspace::RowError;
use crate::keyspace::object::ListedRow;
use crate::keyspace::object_details::{NamedValue, RowDetails};
use bytes::Bytes;
use cairn_model::limits;
use cairn_wire::catalog::CatalogRank;
use cairn_wire::metadata::{
    Attributes, CatalogAnswer, CatalogEntry, CatalogFolder, CatalogOrder, CatalogSum, FindObjects,
    Object, Tag, UndecidedEntry,
};

use super::filter::RowFilter;
use crate::apply::ApplyError;
use crate::query::version_list::{message, text};

/// A match that may be among the best. Its bytes are in the buffers of the page: if the keys rise with the time, every
/// row is the newest so far, and allocations for each would take longer than the scan.
struct Candidate {
    value: u64,
    key: Range<usize>,
    version: Range<usize>,
    row: Range<usize>,
    latest: bool,
}

/// A page that is being scanned.
pub(super) struct ScannedPage<'q> {
    pub(super) query: &'q FindObjects,
    bucket: &'q str,
    filter: RowFilter<'q>,
    answer: CatalogAnswer,
    candidates: Vec<Candidate>,
    keys: String,
    bytes: Vec<u8>,
}

fn key_text(key: &[u8]) -> Result<&str, ApplyError> {
    str::from_utf8(key).map_err(|_| ApplyError::Inconsistent("a key is not UTF-8"))
}

/// The time that a listing shows. Only versions have a fraction of a second, which tells them apart.
fn listed_ms(query: &FindObjects, row: &ListedRow<'_>) -> u64 {
    if query.versions || query.as_of_ms.is_some() {
        row.shown_ms()
    } else {
        row.shown_ms() / 1_000 * 1_000
    }
}

impl<'q> ScannedPage<'q> {
    pub(super) fn new(query: &'q FindObjects, bucket: &'q str, filter: RowFilter<'q>) -> Self {
        Self {
            query,
            bucket,
            filter,
            answer: CatalogAnswer::default(),
            candidates: Vec::new(),
            keys: String::new(),
            bytes: Vec::new(),
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.answer.next.is_some()
    }

    /// Ends the page after all versions of a key.
    pub(super) fn end_after(&mut self, key: &[u8]) -> Result<(), ApplyError> {
        let rank = CatalogRank {
            bucket: self.bucket,
            key: key_text(key)?,
            ..CatalogRank::default()
        };
        self.answer.next = Some(Box::new(rank.to_place()));
        Ok(())
    }

    /// Looks at the encoded row of the next version.
    pub(super) fn see(&mut self, key: &[u8], value: &[u8], latest: bool) -> Result<(), ApplyError> {
        let key = key_text(key)?;
        self.answer.scanned += 1;
        if self.answer.scanned >= u64::from(self.query.rows.min(limits::CATALOG_ROWS_MAX)) {
            self.answer.next = Some(Box::new(self.rank(key, &ListedRow::of(value)?).to_place()));
        }
        if !self.filter.takes_name(key) {
            return Ok(());
        }
        let row = ListedRow::of(value)?;
        if !self
            .filter
            .takes_row(&row, listed_ms(self.query, &row), value)
        {
            return Ok(());
        }
        let rank = self.rank(key, &row);
        let is_readable =
            !row.owner.is_empty() && row.owner == self.query.readable_owner.as_bytes();
        if self.filter.needs_details() && !is_readable {
            self.answer.undecided.push(UndecidedEntry {
                entry: Some(entry(self.query, rank, &row, latest)?),
                object: Some(for_access(&row, RowDetails::of(value))?),
            });
            return Ok(());
        }
        self.count(key, CatalogSum::of_one(row.length));
        if self.query.wants(rank) {
            let candidate = Candidate {
                value: rank.value,
                key: self.keys.len()..self.keys.len() + key.len(),
                version: self.store(rank.version.0),
                row: self.store(value),
                latest,
            };
            self.keys.push_str(key);
            self.candidates.push(candidate);
        }
        Ok(())
    }

    fn store(&mut self, bytes: &[u8]) -> Range<usize> {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(bytes);
        start..self.bytes.len()
    }

    fn stored(&self, range: &Range<usize>) -> &[u8] {
        self.bytes.get(range.clone()).unwrap_or_default()
    }

    fn rank<'r>(&self, key: &'r str, row: &ListedRow<'r>) -> CatalogRank<'r>
    where
        'q: 'r,
    {
        CatalogRank {
            value: match self.query.order() {
                CatalogOrder::Key => 0,
                CatalogOrder::Time => listed_ms(self.query, row),
                CatalogOrder::Size => row.length,
            },
            bucket: self.bucket,
            key,
            version: Reverse(if self.query.versions {
                row.version
            } else {
                &[]
            }),
        }
    }

    fn rank_of(&self, candidate: &Candidate) -> CatalogRank<'_> {
        CatalogRank {
            value: candidate.value,
            bucket: self.bucket,
            key: self.keys.get(candidate.key.clone()).unwrap_or_default(),
            version: Reverse(self.stored(&candidate.version)),
        }
    }

    fn count(&mut self, key: &str, sum: CatalogSum) {
        self.answer.total.get_or_insert_default().include(sum);
        let folders = &mut self.answer.folders;
        if let Some(last) = folders
            .last_mut()
            .filter(|last| key.starts_with(&last.prefix))
        {
            last.sum.get_or_insert_default().include(sum);
        } else if let Some(prefix) = self.query.folder_of(key) {
            folders.push(CatalogFolder {
                prefix: prefix.to_owned(),
                sum: Some(sum),
            });
        }
    }

    pub(super) fn finish(mut self) -> Result<CatalogAnswer, ApplyError> {
        let mut candidates = std::mem::take(&mut self.candidates);
        let keep = self.query.keep as usize;
        if candidates.len() > keep {
            candidates.select_nth_unstable_by(keep, |one, other| {
                self.query.compare(self.rank_of(one), self.rank_of(other))
            });
            candidates.truncate(keep);
        }
        for candidate in &candidates {
            let row = ListedRow::of(self.stored(&candidate.row))?;
            let entry = entry(self.query, self.rank_of(candidate), &row, candidate.latest)?;
            self.answer.entries.push(entry);
        }
        Ok(self.answer)
    }
}

fn entry(
    query: &FindObjects,
    rank: CatalogRank<'_>,
    row: &ListedRow<'_>,
    latest: bool,
) -> Result<CatalogEntry, RowError> {
    Ok(CatalogEntry {
        place: Some(rank.to_place()),
        version: Bytes::copy_from_slice(row.version),
        versioned: row.versioned,
        delete_marker: row.delete_marker,
        latest,
        length: row.length,
        modified_ms: listed_ms(query, row),
        as_of_ms: row.modified_ms,
        etag: text(row.etag)?,
        storage_class: text(row.storage_class)?,
    })
}

/// What policies and access control lists see of an object.
fn for_access(row: &ListedRow<'_>, details: RowDetails<'_>) -> Result<Object, RowError> {
    let tag = |tag: NamedValue<'_>| {
        Ok(Tag {
            key: text(tag.name)?,
            value: text(tag.value)?,
        })
    };
    let attributes = Attributes {
        acl: details.acl().map(message).transpose()?,
        tags: details.tags().map(tag).collect::<Result<_, RowError>>()?,
        ..Attributes::default()
    };
    Ok(Object {
        owner: text(row.owner)?,
        attributes: Some(attributes),
        ..Object::default()
    })
}
