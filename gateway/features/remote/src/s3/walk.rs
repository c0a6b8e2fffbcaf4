//! Lists the keys of another store in the order of S3, whatever its own order is.
//!
//! For S3, the slash is a character like any other: `a-b` comes before `a/x`. SeaweedFS sorts by folders and lists `a/x`
//! first, so a page of its listing says nothing about the keys that S3 sorts before the end of that page.
//!
//! ```text
//!   due ──> ranges of keys ──> the store ──> pages ──> add ──┬──> known keys ──> finish
//!    ^                                                       └──> what the store has left out ──┐
//!    └──────────────────────────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! A [`Walk`] remembers which ranges were not read yet, and the smallest key that each of them can have. The page is complete
//! when no range begins before its last key. This is true for both orders, so nothing depends on knowing the one of the store.

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::limits::LIST_KEYS_MAX;
use cairn_s3::client::{Page, StoredVersion};
use cairn_s3::{Code, S3Error};

use super::Listing;

/// The ranges that are read at the same time.
const AT_ONCE: usize = 16;
/// The least number of keys to ask for. A short page would need more requests.
const KEYS_MIN: u32 = 100;
/// The last character. It stands behind all keys with the same beginning.
pub(super) const LAST: char = char::MAX;

/// Keys that were not read yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Range {
    /// None of the keys is smaller.
    from: String,
    pub(super) read: Read,
}

/// How to read a range.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Read {
    /// Lists the keys that begin with `prefix`, from behind `after` on.
    Keys { prefix: String, after: String },
    /// Looks for the object with this key.
    Object(String),
}

impl Range {
    fn new(from: &str, prefix: &str, after: &str) -> Self {
        let (prefix, after) = (prefix.to_owned(), after.to_owned());
        Self {
            from: from.to_owned(),
            read: Read::Keys { prefix, after },
        }
    }

    /// All keys in a folder. `name` does not end with a slash.
    fn folder(name: &str) -> Self {
        let prefix = format!("{name}/");
        Self::new(&prefix, &prefix, "")
    }

    fn is_folder(&self) -> bool {
        matches!(&self.read, Read::Keys { prefix, after } if after.is_empty() && !prefix.is_empty())
    }
}

/// The last entry of a page.
#[derive(Clone, Copy, Debug)]
struct Last<'k> {
    text: &'k str,
    /// Whether it is a common prefix. It stands for all keys that begin with it.
    is_prefix: bool,
}

impl Last<'_> {
    /// Returns the key behind which a listing goes on.
    fn position(self) -> String {
        if self.is_prefix {
            format!("{}{LAST}", self.text)
        } else {
            self.text.to_owned()
        }
    }

    /// Returns the ranges with the rest of the folder that the entry is in.
    fn rest_of_folder(self) -> Vec<Range> {
        let folder = folder_of(self.text);
        let mut rest = Vec::new();
        if !(self.is_prefix && folder.starts_with(self.text)) {
            let position = self.position();
            rest.push(Range::new(&position, folder, &position));
        }
        // SeaweedFS leaves out the folder `a` in a listing that begins behind the object `a`.
        if !self.is_prefix && !self.text.ends_with('/') {
            rest.push(Range::folder(self.text));
        }
        rest
    }
}

/// Returns the folder that a key or a prefix is in, with a slash at its end. Older versions of SeaweedFS leave out keys if a
/// listing goes on for a prefix that ends within a name.
pub(super) fn folder_of(key: &str) -> &str {
    let end = key.rfind('/').map_or(0, |at| at + 1);
    key.get(..end).unwrap_or_default()
}

/// Returns the folders below `prefix` that a key is in, each after the prefix of a listing that contains it.
fn folders<'k>(prefix: &'k str, key: &'k str) -> impl Iterator<Item = (&'k str, &'k str)> {
    let mut outer = prefix;
    let slashes = key.match_indices('/').map(|(at, _)| at);
    let slashes = slashes.filter(move |at| *at >= prefix.len());
    slashes.filter_map(move |at| {
        let found = (outer, key.get(..at)?);
        outer = key.get(..=at)?;
        Some(found)
    })
}

/// Returns the beginnings of a key, without their last character, that end with one up to `last`. They are longer than
/// `prefix` or equal to it.
pub(super) fn beginnings<'k>(
    prefix: &str,
    key: &'k str,
    last: char,
) -> impl Iterator<Item = &'k str> {
    let least = prefix.len().max(1);
    let ends = key.match_indices(move |character: char| character <= last);
    let ends = ends.filter(move |(at, _)| *at >= least);
    ends.filter_map(|(at, _)| key.get(..at))
}

/// Returns the characters by which SeaweedFS sorts: all keys in a folder follow each other.
fn by_folder(key: &str) -> impl Iterator<Item = u8> {
    key.bytes().map(|byte| if byte == b'/' { 0 } else { byte })
}

/// A page of a listing that is being put together.
#[derive(Debug)]
pub(super) struct Walk<'a> {
    list: Listing<'a>,
    /// Whether the other bucket has versions.
    has_versions: bool,
    /// Earlier pages have all keys up to this one.
    after: String,
    unread: Vec<Range>,
    /// What was or will be read.
    planned: BTreeSet<Read>,
    /// The number of keys to ask for at once.
    pub(super) keys_at_once: u32,
    /// The smallest keys that were read, and the common prefixes, which have no value.
    known: BTreeMap<String, Option<StoredVersion>>,
    /// Whether more than one page of keys was read.
    has_more: bool,
    has_begun: bool,
}

impl<'a> Walk<'a> {
    pub(super) fn new(list: Listing<'a>, has_versions: bool) -> Self {
        let group = group_of(&list, list.after);
        let last = Last {
            text: group.unwrap_or(list.after),
            is_prefix: group.is_some(),
        };
        let mut walk = Self {
            list,
            has_versions,
            after: last.position(),
            unread: Vec::new(),
            planned: BTreeSet::new(),
            keys_at_once: if has_versions {
                // SeaweedFS leaves out more keys of buckets with versions, the shorter its pages are.
                LIST_KEYS_MAX
            } else {
                list.limit.max(KEYS_MIN)
            },
            known: BTreeMap::new(),
            has_more: false,
            has_begun: false,
        };
        walk.plan(behind(list.prefix, last));
        walk
    }

    /// Notes ranges that have to be read, unless they were noted before.
    fn plan(&mut self, ranges: impl IntoIterator<Item = Range>) {
        for range in ranges {
            if self.planned.insert(range.read.clone()) {
                self.unread.push(range);
            }
        }
    }

    /// Returns the key behind which the page begins.
    pub(super) fn after(&self) -> &str {
        &self.after
    }

    /// Returns a folder of the store, with a slash at its end, if one is known.
    pub(super) fn folder(&self) -> Option<&str> {
        let mut keys = self.known.keys();
        keys.find_map(|key| {
            key.split_inclusive('/')
                .next()
                .filter(|name| name.ends_with('/'))
        })
    }

    /// Returns the ranges to read next. There are none when the page is complete.
    pub(super) fn due(&mut self) -> Vec<Range> {
        self.unread.sort_by(|one, other| one.from.cmp(&other.from));
        if !std::mem::replace(&mut self.has_begun, true) {
            return self.first();
        }
        let is_full = self.known.len() >= self.limit();
        let last = self.known.last_key_value();
        let last = last.map(|(key, _)| key).filter(|_| is_full);
        let count = match last {
            // Only these can have smaller keys.
            Some(last) => self.unread.partition_point(|range| range.from < *last),
            None => self.unread.len(),
        };
        self.unread.drain(..count.min(AT_ONCE)).collect()
    }

    /// Returns the ranges to read at the beginning. The first one is often enough, except that each object before the page
    /// can have a folder with its name. There is hardly ever one, so these ranges are read at the same time.
    fn first(&mut self) -> Vec<Range> {
        let mut first: Vec<Range> = Vec::new();
        for range in std::mem::take(&mut self.unread) {
            if first.is_empty() || (range.is_folder() && first.len() < AT_ONCE) {
                first.push(range)
            } else {
                self.unread.push(range)
            }
        }
        first
    }

    /// Adds a page that the store has returned for a range.
    ///
    /// # Errors
    /// `InvalidRequest` if the store does not tell where its listing goes on.
    pub(super) fn add(&mut self, range: &Range, page: Page) -> Result<(), S3Error> {
        if let Read::Keys { prefix, .. } = &range.read {
            let entries = page.versions.len() + page.common_prefixes.len();
            if let Some(group) = group_of(&self.list, prefix).map(str::to_owned) {
                // All keys of the range belong to the same common prefix.
                if entries > 0 {
                    self.put(group, None);
                }
                return Ok(());
            }
            // SeaweedFS can call a full page the last one although a folder follows.
            let is_full = entries >= usize::try_from(self.keys_at_once).unwrap_or(usize::MAX);
            if page.is_truncated || is_full {
                self.leave_rest(prefix, &page)?;
            }
        }
        for version in page.versions {
            match group_of(&self.list, &version.key).map(str::to_owned) {
                Some(group) => self.put(group, None),
                None => self.put(version.key.clone(), Some(version)),
            }
        }
        for common in page.common_prefixes {
            self.put(common, None);
        }
        Ok(())
    }

    /// Returns the page.
    pub(super) fn finish(self) -> Page {
        let mut page = Page {
            is_truncated: self.has_more || !self.unread.is_empty(),
            ..Page::default()
        };
        for (key, version) in self.known {
            match version {
                Some(version) => page.versions.push(version),
                None => page.common_prefixes.push(key),
            }
        }
        page
    }

    fn limit(&self) -> usize {
        usize::try_from(self.list.limit).unwrap_or(usize::MAX)
    }

    fn put(&mut self, key: String, version: Option<StoredVersion>) {
        if key <= self.after || !key.starts_with(self.list.prefix) {
            return;
        }
        self.known.entry(key).or_insert(version);
        if self.known.len() > self.limit() {
            self.known.pop_last();
            self.has_more = true;
        }
    }

    /// Notes what follows a page of keys that begin with `prefix`.
    fn leave_rest(&mut self, prefix: &str, page: &Page) -> Result<(), S3Error> {
        let entry = |text, is_prefix| Last { text, is_prefix };
        let keys = page.versions.iter();
        let keys = keys.map(|one| match group_of(&self.list, &one.key) {
            Some(group) => entry(group, true),
            None => entry(&one.key, false),
        });
        let prefixes = page.common_prefixes.iter().map(|one| entry(one, true));
        let entries = keys.chain(prefixes);
        let last = entries.max_by(|one, other| by_folder(one.text).cmp(by_folder(other.text)));
        let last = last.ok_or_else(|| {
            let message = "The other store does not tell where its listing goes on.";
            S3Error::because(Code::InvalidRequest, message)
        })?;
        if !last.text.starts_with(self.list.prefix) {
            // All keys with the prefix follow each other.
            return Ok(());
        }
        let mut rest = last.rest_of_folder();
        // `a-b` can follow after the folder `a`, although it is smaller than `a/`.
        let beside = folders(folder_of(prefix), last.text);
        let beside =
            beside.map(|(outer, folder)| Range::new(folder, outer, &format!("{folder}/{LAST}")));
        rest.extend(beside);
        if self.has_versions {
            // SeaweedFS has the versions of `a` in the folder `a.versions`, so `a` can follow after `a-b` and `a/b`.
            let after = self.after.as_str();
            let prefix = prefix.max(self.list.prefix);
            let late = beginnings(prefix, last.text, '/').filter(|key| *key > after);
            rest.extend(late.map(|key| Range {
                from: key.to_owned(),
                read: Read::Object(key.to_owned()),
            }));
        }
        self.plan(rest);
        Ok(())
    }
}

/// Returns the common prefix that a key belongs to, if there is one.
fn group_of<'k>(list: &Listing<'_>, key: &'k str) -> Option<&'k str> {
    let delimiter = list.delimiter?;
    let end = key.strip_prefix(list.prefix)?.find(delimiter)?;
    key.get(..list.prefix.len() + end + delimiter.len())
}

/// Returns the ranges with the keys that begin with `prefix` and that S3 sorts behind the last entry of a page.
fn behind(prefix: &str, last: Last<'_>) -> Vec<Range> {
    let key = last.text;
    if key.is_empty() || key < prefix {
        return vec![Range::new(prefix, prefix, "")];
    }
    if !key.starts_with(prefix) {
        return Vec::new();
    }
    let mut ranges = last.rest_of_folder();
    // The store may have listed the folder `a` before `a-b`.
    let earlier = beginnings(prefix, key, '.').filter(|name| !name.ends_with('/'));
    ranges.extend(earlier.map(Range::folder));
    // Behind a folder `a`, names such as `a0` follow. Those such as `a-b` are smaller.
    ranges.extend(folders(folder_of(prefix), key).map(|(outer, folder)| {
        let (from, after) = (format!("{folder}0"), format!("{folder}.{LAST}"));
        Range::new(&from, outer, &after)
    }));
    ranges
}

#[cfg(test)]
mod tests;
