//! The catalog: finds and counts objects by their names, sizes, times, tags and metadata (`docs/internals/catalog.md`).
//!
//! ```text
//!   request ──> search ── for each bucket: permissions ── for each page of rows: FindObjects ──> progress ──> answer
//!      ^                                                                                            │
//!      └──────────────────────── token, and the best entries of a paused search ────────────────────┘
//! ```
//!
//! A caller learns only what listings, HeadObject and GetObjectTagging would tell it. A caller that may list objects also
//! learns which of them are unencrypted, so that this answer is never partial.

mod answer;
mod details;
mod paused;
mod permissions;
mod progress;
mod request;
mod search;
#[cfg(test)]
mod tests;
mod token;
mod turns;

use std::sync::Arc;
use std::time::Duration;

use cairn_model::limits;
use cairn_service::Service;

pub use details::ListedName;
pub use request::SearchRequest;

use crate::paused::PausedSearches;
use crate::turns::AccountTurns;

/// The catalog of a gateway.
#[derive(Debug)]
pub struct Catalog {
    service: Arc<Service>,
    /// The rows that one query reads.
    page_rows: u32,
    /// How long one request scans.
    scan_time: Duration,
    turns: AccountTurns,
    paused: PausedSearches,
}

impl Catalog {
    /// Creates the catalog. It has no work in the background.
    #[must_use]
    pub fn new(service: Arc<Service>) -> Self {
        Self {
            service,
            page_rows: limits::CATALOG_ROWS_MAX,
            scan_time: Duration::from_secs(limits::CATALOG_SCAN_SECS),
            turns: AccountTurns::default(),
            paused: PausedSearches::default(),
        }
    }
}
