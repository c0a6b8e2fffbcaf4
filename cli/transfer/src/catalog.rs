//! Asks the catalog of a store, for `cairn find` and `cairn du`.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::store::NO_HEADERS;
use crate::{RemoteStore, Result, TransferError, escaped};

/// The parameters of a search.
#[derive(Clone, Debug, Default)]
pub struct CatalogQuery(String);

impl CatalogQuery {
    /// Adds a parameter once for each value.
    #[must_use]
    pub fn with(mut self, name: &str, values: impl IntoIterator<Item = impl ToString>) -> Self {
        for value in values {
            self.0 += &format!("{name}={}&", escaped(&value.to_string()));
        }
        self
    }
}

/// An object or a version that was found.
#[derive(Debug, Deserialize, Serialize)]
pub struct CatalogEntry {
    /// The bucket.
    pub bucket: String,
    /// The key.
    pub key: String,
    /// The length in bytes.
    pub size: u64,
    /// When it was written.
    pub modified: String,
    /// The members that depend on the search.
    #[serde(flatten)]
    pub others: Map<String, Value>,
}

/// The sum of the matches with a prefix.
#[derive(Debug, Deserialize, Serialize)]
pub struct CatalogFolder {
    /// The bucket.
    pub bucket: String,
    /// The prefix.
    pub prefix: String,
    /// The number of matches.
    pub count: u64,
    /// Their length.
    pub bytes: u64,
}

/// An answer of the catalog.
#[derive(Debug, Deserialize)]
pub struct CatalogPage {
    /// The next matches.
    pub entries: Vec<CatalogEntry>,
    /// The next folders.
    pub folders: Vec<CatalogFolder>,
    /// The number of all matches so far.
    pub total_count: Option<u64>,
    /// Their length.
    pub total_bytes: Option<u64>,
    /// The buckets that still have objects in another store.
    pub importing: Vec<String>,
    /// Continues the search.
    pub token: Option<String>,
}

impl RemoteStore<'_> {
    /// Sends one request of a search.
    ///
    /// # Errors
    /// The store refuses it or does not answer.
    pub fn search(&self, query: &CatalogQuery) -> Result<CatalogPage> {
        let answer = self.send("GET", &format!("/v1/catalog?{}", query.0), NO_HEADERS, &[])?;
        if answer.status == 404 && answer.refusal().what == "NotFound" {
            return Err(TransferError::new(
                "the store",
                "its release has no catalog",
            ));
        }
        serde_json::from_slice(&answer.success()?.body)
            .map_err(|error| TransferError::new("the answer", error))
    }
}
