//! Asks the catalog of a store, for `cairn find` and `cairn du`.

use cairn_api::catalog::{CatalogEntry, CatalogPage};
use cairn_api::routes;
use cairn_objects::{Timestamp, VersionId};

use crate::{ObjectName, RemoteStore, Result, TransferError};

/// Returns the time of the commit that a version ID of Cairn contains.
pub(crate) fn commit_time(version_id: Option<&str>) -> Option<Timestamp> {
    VersionId::parse(version_id?).ok()?.commit_time()
}

/// Makes `modified` the time that selects the version, if the entry has the `Last-Modified` of S3 there. Such entries come
/// from searches of the current objects and from backups.
pub fn show_commit_time(entry: &mut CatalogEntry) {
    let of_id = || commit_time(entry.version_id.as_deref()).map(Timestamp::to_iso8601);
    if entry.last_modified.is_none()
        && let Some(time) = entry.as_of.take().or_else(of_id)
    {
        entry.last_modified = Some(std::mem::replace(&mut entry.modified, time));
    }
}

impl RemoteStore<'_> {
    /// Looks up the time that selects a version. Returns `None` if the store does not tell it to this user, or if the version
    /// is not on the first page of the versions of its key.
    pub(crate) fn selecting_time(
        &self,
        object: &ObjectName,
        version_id: &str,
    ) -> Option<Timestamp> {
        let query = routes::Search::new()
            .bucket(&object.bucket)
            .prefix(&object.key)
            .versions(true);
        let mut entries = self.search(query).ok()?.entries.into_iter();
        let entry = entries.find(|entry| {
            entry.key == object.key && entry.version_id.as_deref() == Some(version_id)
        })?;
        Timestamp::from_rfc3339(&entry.modified)
    }

    /// Sends one request of a search.
    ///
    /// # Errors
    /// The store refuses it or does not answer.
    pub fn search(&self, query: routes::Search) -> Result<CatalogPage> {
        let answer = self.request(query)?;
        let mut page: CatalogPage = serde_json::from_slice(&answer.success()?.body)
            .map_err(|error| TransferError::new("the answer", error))?;
        page.entries.iter_mut().for_each(show_commit_time);
        Ok(page)
    }
}
