//! Merges the pages of a scan, and decides what an answer shows and how the search goes on.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_model::limits::LIST_KEYS_MAX;
use cairn_wire::metadata::{CatalogAnswer, CatalogEntry, CatalogPlace, CatalogSum, FindObjects};

use crate::SearchRequest;
use crate::token::SearchToken;

/// How far the scan for one page of entries is.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SearchProgress {
    #[prost(message, required, tag = "1")]
    pub(crate) token: SearchToken,
    /// The best entries so far.
    #[prost(message, repeated, tag = "2")]
    pub(crate) best: Vec<CatalogEntry>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FolderName {
    pub(crate) bucket: String,
    pub(crate) prefix: String,
}

/// What one request has found.
#[derive(Debug, Default)]
pub(crate) struct SearchPage {
    pub(crate) entries: Vec<CatalogEntry>,
    pub(crate) folders: BTreeMap<FolderName, CatalogSum>,
    pub(crate) total: CatalogSum,
    pub(crate) scanned: u64,
    /// The scanned buckets that still have objects in another store.
    pub(crate) importing: Vec<String>,
    /// The buckets that the caller may not list.
    pub(crate) denied: Vec<String>,
    /// The buckets that may have open uploads without encryption.
    pub(crate) unencrypted_uploads: Vec<String>,
    pub(crate) is_complete: bool,
    pub(crate) next: Option<SearchToken>,
    /// Entries that later rows can still displace.
    pub(crate) held_back: Vec<CatalogEntry>,
}

/// The scan of one request.
pub(crate) struct RunningScan<'a> {
    request: &'a SearchRequest,
    pub(crate) page: SearchPage,
    token: SearchToken,
    best: Vec<CatalogEntry>,
    query: FindObjects,
}

impl<'a> RunningScan<'a> {
    pub(crate) fn new(request: &'a SearchRequest, progress: SearchProgress) -> Self {
        let SearchProgress { token, best } = progress;
        let query = FindObjects {
            // One more entry tells whether another page follows.
            keep: if request.limit == 0 {
                0
            } else {
                token.offset + request.limit + 1
            },
            after: token.after.clone().map(Box::new),
            ..request.query.clone()
        };
        let mut scan = Self {
            request,
            page: SearchPage::default(),
            token,
            best,
            query,
        };
        if let Some(name) = scan.open_folder()
            && let Some(sum) = scan.token.open_folder.take()
        {
            scan.page.folders.insert(name, sum);
        }
        scan
    }

    pub(crate) fn bucket(&self) -> &str {
        &self.token.from.bucket
    }

    pub(crate) fn is_at_start_of_bucket(&self) -> bool {
        self.token.from.key.is_empty()
    }

    /// Goes to the beginning of a bucket, unless the scan is in it.
    pub(crate) fn enter(&mut self, bucket: &str) {
        if self.bucket() != bucket {
            self.token.from = CatalogPlace {
                bucket: bucket.to_owned(),
                ..CatalogPlace::default()
            };
        }
    }

    pub(crate) fn next_query(&self) -> FindObjects {
        FindObjects {
            from: Some(Box::new(self.token.from.clone())),
            ..self.query.clone()
        }
    }

    fn folder(&self, key: &str) -> Option<FolderName> {
        let prefix = self.request.folder_of(key)?.to_owned();
        Some(FolderName {
            bucket: self.bucket().to_owned(),
            prefix,
        })
    }

    /// Returns the folder that can have rows on both sides of the place of the scan.
    fn open_folder(&self) -> Option<FolderName> {
        self.folder(&self.token.from.key)
    }

    fn add_to_folder(&mut self, key: &str, sum: CatalogSum) {
        if let Some(name) = self.folder(key) {
            self.page.folders.entry(name).or_default().include(sum);
        }
    }

    fn count(&mut self, key: &str, sum: CatalogSum) {
        if self.token.is_counting {
            self.token.total.include(sum);
        }
        self.add_to_folder(key, sum);
    }

    /// Adds a match that the metadata has not counted.
    pub(crate) fn add_match(&mut self, entry: CatalogEntry) {
        self.count(entry.rank().key, CatalogSum::of_one(entry.length));
        self.offer(entry);
    }

    /// Adds what the metadata has counted, and moves behind its page.
    pub(crate) fn add_page(&mut self, answer: CatalogAnswer) {
        self.page.scanned += answer.scanned;
        if let Some(total) = answer.total {
            // The empty key is in a folder only if that is the whole bucket.
            self.count("", total);
        }
        for folder in answer.folders {
            self.add_to_folder(&folder.prefix, folder.sum.unwrap_or_default());
        }
        answer
            .entries
            .into_iter()
            .for_each(|entry| self.offer(entry));
        if let Some(next) = answer.next {
            self.token.from = *next;
        }
    }

    fn offer(&mut self, mut entry: CatalogEntry) {
        if !self.query.wants(entry.rank()) {
            return;
        }
        // Slices would keep their whole answers in memory.
        entry.version = Bytes::copy_from_slice(&entry.version);
        if let Some(place) = &mut entry.place {
            place.version = Bytes::copy_from_slice(&place.version);
        }
        self.best.push(entry);
        if self.best.len() >= 2 * self.query.keep as usize {
            self.trim();
            self.query.before = self
                .best
                .last()
                .and_then(|last| last.place.clone())
                .map(Box::new);
        }
    }

    fn trim(&mut self) {
        self.best
            .sort_by(|one, other| self.query.compare(one.rank(), other.rank()));
        self.best.truncate(self.query.keep as usize);
    }

    /// Returns whether entries can be shown before all rows are read.
    fn is_streaming(&self) -> bool {
        self.request.is_in_scan_order() && !self.token.is_counting
    }

    fn has_all_entries(&self) -> bool {
        self.is_streaming() && self.best.len() >= self.query.keep as usize
    }

    pub(crate) fn is_full(&self) -> bool {
        self.has_all_entries() || self.page.folders.len() > LIST_KEYS_MAX as usize
    }

    /// Ends the request. `is_at_end` says that no row is left.
    pub(crate) fn finish(mut self, is_at_end: bool) -> SearchPage {
        self.trim();
        self.page.total = self.token.total;
        self.page.is_complete = is_at_end || self.has_all_entries();
        if self.page.is_complete || self.is_streaming() {
            let skipped = self.best.len().min(self.token.offset as usize);
            self.token.offset -= skipped as u32;
            self.page.entries = self.best.split_off(skipped);
        } else {
            self.page.held_back = std::mem::take(&mut self.best);
        }
        if !self.page.is_complete {
            self.token.open_folder = self
                .open_folder()
                .and_then(|name| self.page.folders.remove(&name));
            self.page.next = Some(self.token);
        } else if self.page.entries.len() > self.request.limit as usize {
            self.page.entries.pop();
            let last = self.page.entries.last().and_then(|last| last.place.clone());
            let mut next = SearchToken {
                total: self.token.total,
                ..SearchToken::default()
            };
            if self.request.is_in_scan_order() {
                next.from = last.unwrap_or_default();
            } else {
                next.after = last;
            }
            self.page.next = Some(next);
        }
        self.page
    }
}
