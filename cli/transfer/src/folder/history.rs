//! Keeps a download of the past from deleting the last copy of a file.
//!
//! A key is missing from a listing of the past whether it did not exist or its version is gone. So a file is deleted only if
//! the bucket has its content, or if the store confirms that no version from that time is gone. One such version keeps
//! all other files, because the file can have been renamed.

use cairn_s3::as_of::{ALLOW_INCOMPLETE, AS_OF};
use cairn_s3::client::{ListingKind, Marker};

use super::FolderCopy;
use crate::files::OpenFile;
use crate::listing::listing_path;
use crate::store::{HeaderList, StoreAnswer};
use crate::{RemoteStore, Result, comparison, workers};

/// The number of the newest versions of a key with which a file is compared.
const COMPARED_VERSIONS: &str = "20";
const MISSING: &str = "the store does not confirm that all versions from that time still exist";

impl RemoteStore<'_> {
    /// Lists one object of the past. A store that cannot tell whether the listing is complete refuses this request.
    fn list_complete(&self, bucket: &str, prefix: &str, time: Option<&str>) -> Result<StoreAnswer> {
        let mut headers = HeaderList::from([(ALLOW_INCOMPLETE.into(), "false".into())]);
        headers.extend(time.map(|time| (AS_OF.into(), time.to_owned())));
        let selection = [("max-keys", "1"), ("prefix", prefix)];
        let path = listing_path(bucket, ListingKind::Objects, &selection);
        self.in_present().send("GET", &path, &headers, &[])
    }

    /// Checks the alias of a time. Returns the store's explanation if a part of the bucket is incomplete at that time.
    ///
    /// # Errors
    /// The store does not know the bucket or the time. A user who may list only some folders gets no error.
    pub fn check_alias(&self, alias: &str) -> Result<Option<String>> {
        let answer = self.list_complete(alias, "", None)?;
        match answer.failure() {
            Some(failure) if matches!(&*failure.code, "IncompleteHistory" | "AccessDenied") => {
                Ok(Some(failure.message))
            }
            _ => answer.listing(ListingKind::Objects).map(|_| None),
        }
    }
}

impl FolderCopy<'_> {
    /// Removes the files from `surplus` that can be last copies, and names them.
    pub(super) fn without_last_copies(&self, surplus: Vec<String>) -> Result<Vec<String>> {
        let Some(time) = self.run.store.as_of() else {
            return Ok(surplus);
        };
        let store = self.run.store.in_present();
        let stored = workers::map(surplus.iter(), |name| Ok(self.is_stored(&store, name)))?;
        let is_complete = || {
            let answer = store.list_complete(&self.prefix.bucket, &self.prefix.key, Some(time));
            answer.is_ok_and(|answer| answer.listing(ListingKind::Objects).is_ok())
        };
        if !stored.contains(&false) || is_complete() {
            return Ok(surplus);
        }
        let mut deleted = Vec::new();
        for (name, is_stored) in surplus.into_iter().zip(stored) {
            if is_stored {
                deleted.push(name);
            } else {
                let path = self.root.join(name);
                let text = format!("kept: {}: it can be a last copy: {MISSING}", path.display());
                store.output.note(&text);
            }
        }
        Ok(deleted)
    }

    /// Whether the key of a file is known to have a version with its content.
    fn is_stored(&self, store: &RemoteStore<'_>, name: &str) -> bool {
        let (object, path) = (self.prefix.joined(name), self.root.join(name));
        let selection = [("max-keys", COMPARED_VERSIONS), ("prefix", &object.key)];
        let page = store.versions(&object.bucket, &selection, &Marker::default());
        let (Ok(file), Ok(page)) = (OpenFile::new(&path), page) else {
            return false;
        };
        page.versions.iter().any(|version| {
            version.key == object.key
                && version.size == file.size()
                && comparison::has_etag(&file, &version.etag).unwrap_or(false)
        })
    }
}
