//! Requests for a bucket that is still being imported from another store.
//!
//! ```text
//!   read of a missing object ──┬─ short ──> its versions are transferred ──> read
//!                              └─ long ───> the answer of the other store is passed on
//!   other request for one ─────> its versions are transferred ──> request
//!   listing ──> the objects here and there, without those that were deleted here
//! ```
//!
//! The versioning of such a bucket is enabled or suspended. A delete marker therefore shows that an object was deleted here,
//! although it may still exist in the other store.
//!
//! The versions of an object arrive from the oldest to the newest. Until the last one is here, the row says that newer
//! ones follow, and the object counts as missing. One that an earlier import has copied can be outdated, so the old store is
//! asked for it too.

mod changed;
mod deleted;
mod guards;
mod unfinished;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Display};

use cairn_boxed::boxed;
use cairn_objects::settings::ImportSource;
use cairn_objects::{Code, ObjectKey, S3Error, Timestamp};
use cairn_wire::listing::{Listed, ObjectList};
use cairn_wire::metadata as wire;

pub use changed::{ChangedHere, Detail, ImportedVersion};

use crate::access::{BucketRequest, Existing, Facet, Intent, StoreAccess};
use crate::listings::ListObjects;
use crate::objects::{Version, to_bytes};
use crate::{BucketAccess, Service, attributes};

/// Where an object is after a request has asked for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fetched {
    /// Here, unless it exists in neither store.
    Here,
    /// Only in the other store.
    Elsewhere,
}

/// The other stores, which only a protocol can reach.
#[boxed]
pub trait OldStore: Debug + Send + Sync {
    /// Transfers the versions of a key, unless it was written or deleted here. `imported` is when the newest version here was
    /// imported, if it was: one from an earlier import can be outdated. If the request is a read that can be passed on
    /// (`passes_on`), long objects stay where they are.
    ///
    /// # Errors
    /// Those for the client: `ServiceUnavailable`, or a lack of space.
    async fn fetch(
        &self,
        service: &Service,
        source: &ImportSource,
        key: &ObjectKey,
        imported: Option<Timestamp>,
        passes_on: bool,
    ) -> Result<Fetched, S3Error>;

    /// Lists the objects of the bucket in the other store.
    ///
    /// # Errors
    /// Those for the client: `ServiceUnavailable`, `NotImplemented`.
    async fn list(
        &self,
        service: &Service,
        source: &ImportSource,
        list: ListObjects<'_>,
    ) -> Result<OldPage, S3Error>;

    /// Returns whether the other store has versions of a key.
    ///
    /// # Errors
    /// Those of the other store.
    async fn has_key(&self, _: &Service, _: &ImportSource, _: &ObjectKey) -> Result<bool, S3Error> {
        Ok(false)
    }
}

/// A page of a listing of another store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OldPage {
    /// The objects, sorted by key.
    pub objects: Vec<OldObject>,
    /// The common prefixes.
    pub common_prefixes: Vec<String>,
    /// Whether another page follows.
    pub is_truncated: bool,
}

/// An object in another store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OldObject {
    /// The key.
    pub key: String,
    /// When it was written.
    pub modified: Timestamp,
    /// The ETag, without quotes.
    pub etag: String,
    /// The length in bytes.
    pub length: u64,
}

impl OldPage {
    /// Returns the last entry of a page that another one follows. The entries behind it are not known.
    fn end(&self) -> Option<&str> {
        let keys = self.objects.iter().map(|object| object.key.as_str());
        let prefixes = self.common_prefixes.iter().map(String::as_str);
        keys.chain(prefixes).max().filter(|_| self.is_truncated)
    }
}

/// Returns the error for a request that needs the other store.
pub fn away(why: impl Display) -> S3Error {
    let message = "The bucket is being imported from another store, which cannot be read now.";
    S3Error::because(Code::ServiceUnavailable, message).noting(why.to_string())
}

/// Returns whether a transfer has failed because this store has no space for the object.
#[must_use]
pub fn lacks_space(error: &S3Error) -> bool {
    matches!(
        error.code(),
        Code::InsufficientStorage | Code::QuotaExceeded
    )
}

/// Returns whether no newer version of an object can follow from another store.
fn is_settled(newest: &wire::Object) -> bool {
    let may_be_followed = newest.delete_marker && attributes::is_imported(newest);
    !(attributes::awaits_newer(newest) || may_be_followed)
}

impl Service {
    /// Looks for an object in the store from which its bucket is being imported, after a read has not found it. Returns
    /// `None` for all other buckets.
    ///
    /// # Errors
    /// `AccessDenied`, and `ServiceUnavailable` if the other store cannot be read.
    pub(crate) async fn find_in_old_store(
        &self,
        request: &BucketRequest<'_>,
        bucket: &wire::Bucket,
        key: &ObjectKey,
        passes_on: bool,
    ) -> Result<Option<Fetched>, S3Error> {
        let settings = self.settings(bucket).await?;
        let Some(source) = &settings.import_source else {
            return Ok(None);
        };
        // Only a request that may read the object causes its transfer.
        let access = self.open_row(request, Some(bucket.clone()), None).await?;
        let read = Intent::read(key, Version::Newest, Facet::Content, Existing::Unknown);
        self.check(&access, read).await?;
        let fetched = self.fetch(&access, source, key, passes_on);
        fetched.await.map(Some)
    }

    /// Transfers an object that is not imported yet, before a request uses what is stored with it.
    ///
    /// # Errors
    /// `ServiceUnavailable` if the other store cannot be read.
    pub(crate) async fn fetch_missing(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
    ) -> Result<(), S3Error> {
        match &access.settings().import_source {
            // Boxed, because requests rarely take this path and would all reserve the memory for it.
            Some(source) => {
                let fetched = Box::pin(self.fetch(access, source, key, false));
                fetched.await.map(drop)
            }
            None => Ok(()),
        }
    }

    /// As [`Service::fetch_missing`], before an object is replaced or deleted. This needs the old one only if a condition
    /// depends on it, or if it becomes an older version.
    ///
    /// # Errors
    /// As [`Service::fetch_missing`].
    #[boxed]
    pub(crate) async fn fetch_replaced(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        is_conditional: bool,
    ) -> Result<(), S3Error> {
        let source = access.settings().import_source.as_ref();
        if source.is_some_and(|source| is_conditional || source.has_versions()) {
            self.fetch_missing(access, key).await
        } else {
            Ok(())
        }
    }

    async fn fetch(
        &self,
        access: &BucketAccess,
        source: &ImportSource,
        key: &ObjectKey,
        passes_on: bool,
    ) -> Result<Fetched, S3Error> {
        let newest = self.named_row(access, to_bytes(key), Version::Newest);
        let newest = newest.await?.filter(is_settled);
        if newest
            .as_ref()
            .is_some_and(|row| !attributes::is_imported(row))
        {
            return Ok(Fetched::Here);
        }
        let imported = newest.map(|row| Timestamp::from_millis(row.modified_ms));
        let fetched = self.old_store.fetch(self, source, key, imported, passes_on);
        fetched.await
    }

    /// Adds the objects that are not imported yet to a page of a listing.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub(crate) async fn add_old_objects(
        &self,
        access: &StoreAccess,
        source: &ImportSource,
        list: ListObjects<'_>,
        here: wire::ListAnswer,
    ) -> Result<wire::ListAnswer, S3Error> {
        let mut there = self.old_store.list(self, source, list).await?;
        let invalid = || S3Error::new(Code::InternalError);
        let end = there.end().map(str::to_owned);
        let objects = here.listed().ok_or_else(invalid)?;
        self.remove_replaced(access, &objects, &mut there).await?;
        let keys = objects.iter().map(|object| object.key);
        let prefixes = here.common_prefixes.iter();
        let prefixes = prefixes.filter_map(|prefix| std::str::from_utf8(prefix).ok());
        let known: BTreeSet<&str> = keys.chain(prefixes).collect();
        let removed = self.remove_deleted(access, source, list, &known, &mut there);
        removed.await?;
        let limit = usize::try_from(list.limit).unwrap_or(usize::MAX);
        merge(&here, &there, end, limit, &access.bucket().owner).ok_or_else(invalid)
    }
}

/// An entry of a merged page.
enum Entry<'a> {
    Object(Listed<&'a str>),
    Prefix,
}

/// Merges two pages that begin at the same place. `end` is the last entry of the page of the other store, if another page
/// follows it. Returns `None` for an invalid page.
fn merge(
    here: &wire::ListAnswer,
    there: &OldPage,
    end: Option<String>,
    limit: usize,
    owner: &str,
) -> Option<wire::ListAnswer> {
    let end_here = if here.truncated {
        Some(String::from_utf8(here.next_after.to_vec()).ok()?)
    } else {
        None
    };
    // Behind the shorter page, only the entries of one store are known.
    let end = [end, end_here].into_iter().flatten().min();
    let mut entries = BTreeMap::new();
    for object in &there.objects {
        let listed = Listed {
            key: object.key.as_str(),
            length: object.length,
            modified_ms: object.modified.millis(),
            etag: object.etag.as_str(),
            owner,
            ..Listed::default()
        };
        entries.insert(listed.key, Entry::Object(listed));
    }
    for object in here.listed()? {
        // An imported version can be outdated. The keys that clients have replaced are no longer in `there`.
        let is_newer = |entry: &Entry<'_>| match entry {
            Entry::Object(other) => other.modified_ms > object.modified_ms,
            Entry::Prefix => false,
        };
        if !entries.get(object.key).is_some_and(is_newer) {
            entries.insert(object.key, Entry::Object(object));
        }
    }
    for prefix in &here.common_prefixes {
        entries.insert(std::str::from_utf8(prefix).ok()?, Entry::Prefix);
    }
    let prefixes = there.common_prefixes.iter();
    entries.extend(prefixes.map(|prefix| (prefix.as_str(), Entry::Prefix)));
    entries.retain(|key, _| end.as_deref().is_none_or(|end| *key <= end));
    let is_full = entries.len() > limit;
    let (mut list, mut common_prefixes, mut last) = (ObjectList::default(), Vec::new(), None);
    for (key, entry) in entries.into_iter().take(limit) {
        last = Some(key.to_owned());
        match entry {
            Entry::Prefix => common_prefixes.push(key.to_owned().into()),
            Entry::Object(object) => list.push(&as_bytes(&object)),
        }
    }
    let next = if is_full { last } else { end };
    Some(wire::ListAnswer {
        common_prefixes,
        truncated: next.is_some(),
        next_after: next.unwrap_or_default().into(),
        ..list.into_answer()
    })
}

fn as_bytes<'a>(object: &Listed<&'a str>) -> Listed<&'a [u8]> {
    Listed {
        key: object.key.as_bytes(),
        length: object.length,
        modified_ms: object.modified_ms,
        etag: object.etag.as_bytes(),
        storage_class: object.storage_class.as_bytes(),
        checksum_algorithm: object.checksum_algorithm.as_bytes(),
        checksum_composite: object.checksum_composite,
        owner: object.owner.as_bytes(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// When the objects here were written.
    const HERE_MS: u64 = 5;

    fn here(keys: &[&str], truncated: bool) -> wire::ListAnswer {
        let mut list = ObjectList::default();
        for key in keys {
            list.push(&Listed {
                key: key.as_bytes(),
                length: 1,
                modified_ms: HERE_MS,
                ..Listed::default()
            });
        }
        wire::ListAnswer {
            truncated,
            next_after: keys.last().copied().unwrap_or_default().to_owned().into(),
            ..list.into_answer()
        }
    }

    fn there(keys: &[&str], is_truncated: bool) -> OldPage {
        let object = |key: &&str| OldObject {
            key: (*key).to_owned(),
            modified: Timestamp::from_millis(1),
            etag: String::new(),
            length: 2,
        };
        OldPage {
            objects: keys.iter().map(object).collect(),
            common_prefixes: Vec::new(),
            is_truncated,
        }
    }

    /// Returns the keys with their lengths, which tell the store, and where the next page begins.
    fn merged(here: &wire::ListAnswer, there: &OldPage, limit: usize) -> (String, Option<String>) {
        let end = there.end().map(str::to_owned);
        let page = merge(here, there, end, limit, "o").unwrap();
        let listed = page.listed().unwrap().into_iter();
        let keys = listed.map(|one| format!("{}{}", one.key, one.length));
        let next = String::from_utf8(page.next_after.to_vec()).unwrap();
        (keys.collect(), page.truncated.then_some(next))
    }

    #[test]
    fn an_object_here_hides_the_one_there() {
        let page = merged(&here(&["b", "c"], false), &there(&["a", "b"], false), 9);
        assert_eq!(page, ("a2b1c1".to_owned(), None));
    }

    #[test]
    fn an_older_version_does_not_hide_the_newest_one() {
        let mut old = there(&["a", "b"], false);
        old.objects[1].modified = Timestamp::from_millis(HERE_MS + 1);
        let page = merged(&here(&["a", "b"], false), &old, 9);
        assert_eq!(page, ("a1b2".to_owned(), None));
    }

    #[test]
    fn only_the_newest_version_settles_an_object() {
        let row = |delete_marker, original_ms, awaits_newer| wire::Object {
            delete_marker,
            attributes: Some(wire::Attributes {
                original_ms,
                awaits_newer,
                ..Default::default()
            }),
            ..Default::default()
        };
        for (newest, expected) in [
            (row(false, 0, false), true),
            (row(false, 1, false), true),
            (row(false, 1, true), false),
            (row(true, 0, false), true),
            // A newer version can follow a delete marker.
            (row(true, 1, false), false),
        ] {
            assert_eq!(is_settled(&newest), expected, "{newest:?}");
        }
    }

    #[test]
    fn a_page_ends_where_one_of_the_stores_ends() {
        let next = |key: &str| Some(key.to_owned());
        let (short, long) = (here(&["b"], true), there(&["a", "c"], true));
        assert_eq!(merged(&short, &long, 9), ("a2b1".to_owned(), next("b")));
        let rest = here(&["b", "d"], false);
        assert_eq!(merged(&rest, &long, 9), ("a2b1c2".to_owned(), next("c")));
        assert_eq!(merged(&rest, &long, 2), ("a2b1".to_owned(), next("b")));
    }

    #[test]
    fn prefixes_of_both_stores_are_listed_once() {
        let mut old = there(&["c"], false);
        old.common_prefixes = vec!["a/".to_owned(), "b/".to_owned()];
        let mut new = here(&["d"], false);
        new.common_prefixes = vec!["b/".to_owned().into()];
        let page = merge(&new, &old, None, 9, "o").unwrap();
        assert_eq!(page.common_prefixes, ["a/", "b/"]);
        assert_eq!(page.objects.len(), 2);
    }
}
