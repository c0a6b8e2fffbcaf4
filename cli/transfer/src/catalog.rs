//! Asks the catalog of a store, for `cairn find` and `cairn du`.

use cairn_api::catalog::CatalogPage;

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
