//! The rules of the catalog on which the metadata and the gateways must agree.

use std::cmp::{Ordering, Reverse};

use crate::metadata::{CatalogEntry, CatalogFilter, CatalogPlace, CatalogSum, FindObjects};

/// A borrowed [`CatalogPlace`]. The order of the fields is the ascending order of entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct CatalogRank<'a> {
    /// The time or the length by which entries are sorted, or 0.
    pub value: u64,
    /// The name of the bucket.
    pub bucket: &'a str,
    /// The key.
    pub key: &'a str,
    /// The newest version of a key is the first, as in a listing.
    pub version: Reverse<&'a [u8]>,
}

impl CatalogRank<'_> {
    /// Copies the rank.
    #[must_use]
    pub fn to_place(self) -> CatalogPlace {
        CatalogPlace {
            value: self.value,
            bucket: self.bucket.to_owned(),
            key: self.key.to_owned(),
            version: self.version.0.to_vec().into(),
        }
    }
}

impl CatalogPlace {
    /// Returns the place in the form that can be compared.
    #[must_use]
    pub fn rank(&self) -> CatalogRank<'_> {
        CatalogRank {
            value: self.value,
            bucket: &self.bucket,
            key: &self.key,
            version: Reverse(&self.version),
        }
    }
}

impl CatalogEntry {
    /// Returns the place of the entry.
    #[must_use]
    pub fn rank(&self) -> CatalogRank<'_> {
        self.place
            .as_ref()
            .map(CatalogPlace::rank)
            .unwrap_or_default()
    }
}

impl FindObjects {
    /// Compares two entries in the order of the query.
    #[must_use]
    pub fn compare(&self, one: CatalogRank<'_>, other: CatalogRank<'_>) -> Ordering {
        if self.descending {
            other.cmp(&one)
        } else {
            one.cmp(&other)
        }
    }

    /// Returns whether a match can be among the entries of the answer.
    #[must_use]
    pub fn wants(&self, rank: CatalogRank<'_>) -> bool {
        self.keep > 0
            && self
                .before
                .as_ref()
                .is_none_or(|end| self.compare(rank, end.rank()).is_lt())
            && self
                .after
                .as_ref()
                .is_none_or(|start| self.compare(rank, start.rank()).is_gt())
    }

    /// Returns the folder directly below the prefix that has a key, if the query asks for folders.
    #[must_use]
    pub fn folder_of<'k>(&self, key: &'k str) -> Option<&'k str> {
        if self.delimiter.is_empty() {
            return None;
        }
        let at = key.strip_prefix(&self.prefix)?.find(&self.delimiter)?;
        key.get(..self.prefix.len() + at + self.delimiter.len())
    }
}

impl CatalogFilter {
    /// Returns whether the filter asks for something that only a reader of the object sees.
    #[must_use]
    pub fn needs_headers(&self) -> bool {
        !(self.content_type.is_empty() && self.metadata.is_empty() && self.sha256.is_empty())
    }
}

impl CatalogSum {
    /// Returns the sum of one object.
    #[must_use]
    pub fn of_one(length: u64) -> Self {
        Self { count: 1, length }
    }

    /// Adds another sum.
    pub fn include(&mut self, other: Self) {
        self.count = self.count.saturating_add(other.count);
        self.length = self.length.saturating_add(other.length);
    }
}
