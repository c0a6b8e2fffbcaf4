//! Keeps the best entries of searches that need more than one request for a page. They do not fit into a token.
//!
//! Nothing depends on this memory. A gateway that lacks a search begins its page again, and then has its own copy.

use std::collections::VecDeque;
use std::sync::Mutex;

use cairn_model::limits::CATALOG_PAUSED_LEN_MAX;
use cairn_world::lock;
use prost::Message as _;

use crate::progress::SearchProgress;

/// Who continues which search.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct SearchOwner {
    pub(crate) search: u64,
    pub(crate) access_key: String,
    pub(crate) limit: u32,
}

#[derive(Debug)]
struct PausedSearch {
    owner: SearchOwner,
    /// The encoded progress.
    progress: Vec<u8>,
}

/// The paused searches, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct PausedSearches(Mutex<VecDeque<PausedSearch>>);

impl PausedSearches {
    pub(crate) fn put(&self, owner: SearchOwner, progress: &SearchProgress) {
        let progress = progress.encode_to_vec();
        let mut all = lock(&self.0);
        let mut length = progress.len() + all.iter().map(|one| one.progress.len()).sum::<usize>();
        while length > CATALOG_PAUSED_LEN_MAX
            && let Some(oldest) = all.pop_front()
        {
            length -= oldest.progress.len();
        }
        all.push_back(PausedSearch { owner, progress });
    }

    pub(crate) fn take(&self, owner: &SearchOwner) -> Option<SearchProgress> {
        let mut all = lock(&self.0);
        let index = all.iter().position(|one| one.owner == *owner)?;
        let paused = all.remove(index)?;
        drop(all);
        SearchProgress::decode(paused.progress.as_slice()).ok()
    }
}
