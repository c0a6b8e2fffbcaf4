//! Decides whether a row matches, without decoding it.

use crate::keyspace::object::ListedRow;
use crate::keyspace::object_details::{NamedValue, RowDetails};
use cairn_model::name_pattern::NamePattern;
use cairn_wire::metadata::CatalogFilter;
use cairn_wire::pools::STANDARD;

use crate::query::QueryError;

/// A filter with its parsed patterns.
pub(super) struct RowFilter<'q> {
    asked: &'q CatalogFilter,
    name: Option<NamePattern>,
    content_type: Option<NamePattern>,
}

fn pattern(text: &str, ignores_case: bool) -> Result<Option<NamePattern>, QueryError> {
    let parsed = (!text.is_empty()).then(|| NamePattern::parse(text, ignores_case));
    parsed
        .transpose()
        .map_err(|_| QueryError::Malformed("a pattern is invalid"))
}

/// Whether `wanted` is `NAME` or `NAME=VALUE`. It is not split, because the name of a tag can contain `=`.
fn is_pair(wanted: &str, pair: NamedValue<'_>) -> bool {
    match wanted.as_bytes().strip_prefix(pair.name) {
        Some([]) => true,
        Some([b'=', value @ ..]) => value == pair.value,
        _ => false,
    }
}

impl<'q> RowFilter<'q> {
    pub(super) fn new(asked: &'q CatalogFilter) -> Result<Self, QueryError> {
        Ok(Self {
            asked,
            name: pattern(&asked.name, asked.ignore_case)?,
            content_type: pattern(&asked.content_type, true)?,
        })
    }

    /// Whether the filter asks for more than a listing shows.
    pub(super) fn needs_details(&self) -> bool {
        self.asked.needs_headers() || !self.asked.tags.is_empty()
    }

    pub(super) fn takes_name(&self, key: &str) -> bool {
        self.name.as_ref().is_none_or(|name| name.matches(key))
    }

    pub(super) fn takes_row(&self, row: &ListedRow<'_>, time_ms: u64, value: &[u8]) -> bool {
        let CatalogFilter {
            min_size,
            max_size,
            after_ms,
            before_ms,
            storage_class,
            etag,
            unencrypted,
            ..
        } = self.asked;
        if after_ms.is_some_and(|first| time_ms < first)
            || before_ms.is_some_and(|end| time_ms >= end)
        {
            return false;
        }
        if row.delete_marker {
            // It has nothing but a name and a time.
            return min_size.or(*max_size).is_none()
                && storage_class.is_empty()
                && etag.is_empty()
                && !unencrypted
                && !self.needs_details();
        }
        let class = match row.storage_class {
            [] => STANDARD.as_bytes(),
            named => named,
        };
        min_size.is_none_or(|least| row.length >= least)
            && max_size.is_none_or(|most| row.length <= most)
            && (storage_class.is_empty() || storage_class.as_bytes() == class)
            && (etag.is_empty() || etag.as_bytes() == row.etag)
            && !(*unencrypted && RowDetails::of(value).is_encrypted())
            && (!self.needs_details() || self.takes_details(RowDetails::of(value)))
    }

    fn takes_details(&self, row: RowDetails<'_>) -> bool {
        let CatalogFilter {
            tags,
            metadata,
            sha256,
            ..
        } = self.asked;
        // Nobody can read the headers of such an object without its key.
        if self.asked.needs_headers() && row.has_customer_key() {
            return false;
        }
        tags.iter()
            .all(|wanted| row.tags().any(|tag| is_pair(wanted, tag)))
            && metadata
                .iter()
                .all(|wanted| row.metadata().any(|entry| is_pair(wanted, entry)))
            && (sha256.is_empty() || row.sha256() == Some(sha256.as_ref()))
            && self.takes_type(row)
    }

    fn takes_type(&self, row: RowDetails<'_>) -> bool {
        let Some(pattern) = &self.content_type else {
            return true;
        };
        let Some(stored) = row.content_type() else {
            return self.asked.untyped;
        };
        let stored = str::from_utf8(stored).unwrap_or_default();
        pattern.matches(stored)
            || stored
                .split_once(';')
                .is_some_and(|(bare, _)| pattern.matches(bare.trim()))
    }
}
