//! Interprets listings: each page tells for every key in its range whether it exists.

use std::collections::{BTreeMap, BTreeSet};

use super::event::{Event, Like, Register, Sight, Time, What};
use super::registers::Registers;

/// A row of a listing of objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// The key.
    pub key: String,
    /// The ETag without quotes.
    pub etag: String,
    /// Size in bytes.
    pub size: u64,
}

/// Parameters of a listing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Asked {
    /// The bucket.
    pub bucket: String,
    /// Lists only keys with this prefix.
    pub prefix: String,
    /// Groups keys that contain it after the prefix. Empty for no groups.
    pub delimiter: String,
    /// Lists only what follows this key. Empty for everything.
    pub after: String,
    /// Maximum number of keys and common prefixes.
    pub limit: usize,
}

/// A page of a listing of objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// Parameters of the request.
    pub asked: Asked,
    /// Objects in the order of the response.
    pub rows: Vec<Row>,
    /// Common prefixes in the order of the response.
    pub prefixes: Vec<String>,
    /// Whether there are more pages.
    pub truncated: bool,
}

impl Page {
    /// The last key or common prefix. The next page follows it.
    #[must_use]
    pub fn last(&self) -> &str {
        let key = self.rows.last().map_or("", |row| row.key.as_str());
        key.max(self.prefixes.last().map_or("", String::as_str))
    }

    /// Describes errors within the page, such as a wrong order or repeated keys.
    #[must_use]
    pub fn faults(&self) -> Vec<String> {
        let Asked {
            prefix,
            delimiter,
            after,
            limit,
            ..
        } = &self.asked;
        let keys: Vec<&str> = self.rows.iter().map(|row| row.key.as_str()).collect();
        let prefixes: Vec<&str> = self.prefixes.iter().map(String::as_str).collect();
        let mut all = [keys.as_slice(), prefixes.as_slice()].concat();
        all.sort_unstable();
        let rises = |names: &[&str]| names.is_sorted_by(|one, other| one < other);
        let is_group = |key: &str| {
            let rest = key.strip_prefix(prefix.as_str()).unwrap_or(key);
            !delimiter.is_empty() && rest.contains(delimiter.as_str())
        };
        let is_whole_group = |name: &&str| is_group(name) && name.ends_with(delimiter.as_str());
        let rules = [
            (rises(&keys) && rises(&prefixes) && rises(&all), "order"),
            (all.len() <= *limit, "too many rows"),
            (
                all.iter().all(|name| name.starts_with(prefix)),
                "wrong prefix",
            ),
            (
                all.iter().all(|name| *name > after.as_str()),
                "keys of the previous page",
            ),
            (
                !keys.iter().any(|key| is_group(key)),
                "a key that belongs to a common prefix",
            ),
            (
                prefixes.iter().all(is_whole_group),
                "an invalid common prefix",
            ),
            (
                !self.truncated || !all.is_empty(),
                "an empty truncated page",
            ),
        ];
        let broken = rules.into_iter().filter(|(holds, _)| !holds);
        broken
            .map(|(_, rule)| format!("{rule}: {self:?}"))
            .collect()
    }

    /// The state of a key according to the page, or `None` if the key is outside its range.
    fn sight(&self, key: &str) -> Option<Sight> {
        let Asked { prefix, after, .. } = &self.asked;
        let within = key.starts_with(prefix.as_str())
            && key > after.as_str()
            // If the previous page ended with a common prefix, this one starts after all of its keys.
            && !(self.is_shown_by(after) && key.starts_with(after.as_str()))
            && (!self.truncated || key <= self.last());
        if !within
            || self
                .prefixes
                .iter()
                .any(|group| key.starts_with(group.as_str()))
        {
            return None;
        }
        let row = self.rows.iter().find(|row| row.key == key);
        Some(row.map_or(Sight::Absent, |row| {
            Sight::Present(Like {
                size: Some(row.size),
                ..Like::etag(&row.etag)
            })
        }))
    }

    /// Whether this is a common prefix of the listing.
    fn is_shown_by(&self, name: &str) -> bool {
        let delimiter = &self.asked.delimiter;
        !delimiter.is_empty() && name.ends_with(delimiter.as_str())
    }
}

/// Pairs of key and upload id.
pub(super) type Named = BTreeSet<(String, String)>;

/// All listings of a run.
#[derive(Debug, Clone, Default)]
pub(super) struct Listings {
    /// Pages of objects.
    pub(super) pages: Vec<(Time, Page)>,
    /// Uploads with a prefix, as pairs of key and upload id. All pages of a listing form one entry.
    pub(super) uploads: Vec<(Time, Asked, Named)>,
    /// Names of buckets.
    pub(super) buckets: Vec<(Time, BTreeSet<String>)>,
}

/// Times of upload creations without a response, by bucket and key.
pub(super) type LostCreations = BTreeMap<(String, String), Vec<u64>>;

/// Adds the observed states to the registers. Returns errors for listed names that were never created.
pub(super) fn settle(
    listings: &Listings,
    lost: &LostCreations,
    registers: &mut Registers,
) -> Vec<String> {
    let mut found = Vec::new();
    for (_, page) in &listings.pages {
        for row in &page.rows {
            if !registers.contains_key(&Register::object(&page.asked.bucket, &row.key)) {
                found.push(format!(
                    "{} was listed but never written: {page:?}",
                    row.key
                ));
            }
        }
    }
    for (time, asked, rows) in &listings.uploads {
        for (key, id) in rows {
            let upload = Register::Upload {
                bucket: asked.bucket.clone(),
                key: key.clone(),
                id: id.clone(),
            };
            let place = (asked.bucket.clone(), key.clone());
            let lost = lost.get(&place).into_iter().flatten();
            let is_lost = lost.into_iter().any(|called| *called < time.answered);
            if !registers.contains_key(&upload) && !is_lost {
                found.push(format!("{upload} was listed but never created"));
            }
        }
    }
    for (register, events) in registers.iter_mut() {
        events.extend(looks(listings, register));
    }
    found
}

/// Returns the states of one register in all listings.
fn looks(listings: &Listings, register: &Register) -> Vec<Event> {
    let presence = |is: bool| {
        if is {
            Sight::Present(Like::default())
        } else {
            Sight::Absent
        }
    };
    let sights: Vec<(Time, Sight)> = match register {
        Register::Object { bucket, key } => {
            let pages = listings.pages.iter();
            let pages = pages.filter(|(_, page)| page.asked.bucket == *bucket);
            pages
                .filter_map(|(time, page)| Some((*time, page.sight(key)?)))
                .collect()
        }
        Register::Upload { bucket, key, id } => {
            let covers = |asked: &Asked| asked.bucket == *bucket && key.starts_with(&asked.prefix);
            let lists = listings
                .uploads
                .iter()
                .filter(|(_, asked, _)| covers(asked));
            let is_in = |rows: &BTreeSet<_>| rows.contains(&(key.clone(), id.clone()));
            lists
                .map(|(time, _, rows)| (*time, presence(is_in(rows))))
                .collect()
        }
        Register::Bucket(name) => listings
            .buckets
            .iter()
            .map(|(time, names)| (*time, presence(names.contains(name))))
            .collect(),
        Register::Part { .. } => Vec::new(),
    };
    let event = |(time, sight)| Event {
        time,
        what: What::Read(sight),
    };
    sights.into_iter().map(event).collect()
}

#[cfg(test)]
mod tests;
