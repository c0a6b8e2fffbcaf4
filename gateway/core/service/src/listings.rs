//! Lists the objects of a bucket, page by page.

mod past;
mod versions;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_objects::digest::Algorithm;
use cairn_objects::results::ListedObject;
use cairn_objects::{Code, S3Error, Timestamp};
use cairn_wire::metadata as wire;

pub use versions::{ListedVersions, VersionMarker, VersionPage, is_imported};

use crate::access::{Intent, ListParameters, Listed, Purpose};
use crate::{BucketAccess, Service, attributes, storage_classes};

/// Input of [`Service::list_objects`] and [`Service::list_object_versions`].
#[derive(Clone, Copy, Debug)]
pub struct ListObjects<'a> {
    /// The prefix of the keys to list. It is empty for all keys.
    pub prefix: &'a str,
    /// The delimiter. Keys that are equal from their beginning through the first delimiter after
    /// the prefix are listed as one common prefix.
    pub delimiter: Option<&'a str>,
    /// The key or common prefix after which the page begins. It is empty for the first page.
    pub after: &'a str,
    /// The maximum number of keys and common prefixes in the page.
    pub limit: u32,
    /// The time whose objects are listed. `None` means the present. Versions are always listed as they are
    /// now.
    pub as_of: Option<Timestamp>,
    /// Which of these the caller has named.
    pub sent: ListParameters,
}

impl<'a> ListObjects<'a> {
    fn intent(self, of: Listed) -> Intent<'a> {
        Intent::List(
            self.sent
                .listing(of, self.prefix, self.delimiter, self.limit),
        )
    }
}

/// A page of objects and common prefixes.
#[derive(Clone, Debug, Default)]
pub struct ObjectPage {
    /// The objects, sorted by key.
    pub objects: ListedObjects,
    /// The common prefixes, sorted.
    pub common_prefixes: Vec<String>,
    /// The last key or common prefix of this page, if another page follows.
    pub next: Option<String>,
}

/// The objects of a page, as the metadata encodes them.
#[derive(Clone, Debug, Default)]
pub struct ListedObjects {
    answer: wire::ListAnswer,
    bucket_owner: String,
}

impl ListedObjects {
    /// Decodes the objects.
    ///
    /// # Errors
    /// `InternalError` if the metadata sent an invalid page.
    pub fn decode(&self) -> Result<impl Iterator<Item = ListedObject<'_>>, S3Error> {
        let listed = self.answer.listed();
        let listed = listed.ok_or_else(|| S3Error::new(Code::InternalError))?;
        Ok(listed.into_iter().map(|row| ListedObject {
            key: row.key,
            last_modified: Timestamp::from_millis(row.modified_ms),
            etag: row.etag,
            size: row.length,
            checksum: Algorithm::from_name(row.checksum_algorithm)
                .map(|algorithm| (algorithm, attributes::kind(row.checksum_composite))),
            storage_class: storage_classes::shown(row.storage_class),
            owner: match row.owner {
                "" => &self.bucket_owner,
                owner => owner,
            },
        }))
    }

    /// Returns the accounts that own the objects, each once.
    #[must_use]
    pub fn owners(&self) -> Vec<&str> {
        match self.answer.owners.as_slice() {
            [] if self.answer.objects.is_empty() => Vec::new(),
            [] => vec![&self.bucket_owner],
            owners => owners.iter().map(String::as_str).collect(),
        }
    }
}

impl Service {
    /// Lists the objects of a bucket. A page of the past can have fewer objects than the limit although
    /// another page follows.
    ///
    /// # Errors
    /// `AccessDenied`, `ServiceUnavailable`, and `InvalidArgument` for a time that the bucket does not know.
    #[boxed]
    pub async fn list_objects(
        &self,
        access: &BucketAccess,
        list: ListObjects<'_>,
    ) -> Result<ObjectPage, S3Error> {
        self.list_by(access, list, false).await
    }

    /// As [`Service::list_objects`], but with the times at which the versions were committed here. Clients see an
    /// earlier time if an object was imported.
    ///
    /// # Errors
    /// As [`Service::list_objects`].
    #[boxed]
    pub async fn list_commits(
        &self,
        access: &BucketAccess,
        list: ListObjects<'_>,
    ) -> Result<ObjectPage, S3Error> {
        self.list_by(access, list, true).await
    }

    async fn list_by(
        &self,
        access: &BucketAccess,
        list: ListObjects<'_>,
        commit_times: bool,
    ) -> Result<ObjectPage, S3Error> {
        let of = list.as_of.map_or(Listed::Objects, |_| Listed::Past);
        self.decide(access, &list.intent(of), Purpose::Access)
            .await?;
        if list.limit == 0 {
            return Ok(ObjectPage::default());
        }
        let bytes = |text: &str| Bytes::copy_from_slice(text.as_bytes());
        let query = wire::ListObjects {
            bucket: access.bucket().id,
            prefix: bytes(list.prefix),
            delimiter: bytes(list.delimiter.unwrap_or("")),
            after: bytes(skip_group(list.prefix, list.delimiter, list.after)),
            limit: list.limit,
            commit_times,
            snapshot: access.snapshot(),
            ..Default::default()
        };
        let is_present = list.as_of.is_none() && query.snapshot.is_none();
        let mut answer = if is_present {
            self.path.metadata.objects(query).await?
        } else {
            // Boxed, because requests rarely take this path and would all reserve the memory for it.
            Box::pin(self.past_objects(access, query, list.as_of)).await?
        };
        if let Some(source) = &access.settings().import_source
            && is_present
            && !commit_times
        {
            // Boxed for the same reason.
            answer =
                Box::pin(self.add_old_objects(&access.for_store(), source, list, answer)).await?;
        }
        let prefixes = std::mem::take(&mut answer.common_prefixes).into_iter();
        let next = std::mem::take(&mut answer.next_after);
        if !self.has_acls(access.settings()).await? {
            // The owner of the bucket then owns all of its objects, also those of other writers.
            answer.owners.clear();
        }
        Ok(ObjectPage {
            common_prefixes: prefixes.map(to_text).collect::<Result<_, _>>()?,
            next: answer.truncated.then(|| to_text(next)).transpose()?,
            objects: ListedObjects {
                answer,
                bucket_owner: access.bucket().owner.clone(),
            },
        })
    }
}

/// Returns the key or common prefix after which a page begins, if the client asked for the keys
/// after `after`. If `after` belongs to a common prefix, the page omits this prefix with all its
/// keys, so the page begins after the prefix.
pub(crate) fn skip_group<'a>(prefix: &str, delimiter: Option<&str>, after: &'a str) -> &'a str {
    group_of(prefix, delimiter, after).unwrap_or(after)
}

/// Returns the common prefix that a key belongs to, if there is one.
fn group_of<'a>(prefix: &str, delimiter: Option<&str>, key: &'a str) -> Option<&'a str> {
    let delimiter = delimiter?;
    let rest = key.strip_prefix(prefix)?;
    let end = prefix.len() + rest.find(delimiter)? + delimiter.len();
    key.get(..end)
}

/// Converts a key or common prefix from the metadata. The gateway stores only keys in UTF-8.
///
/// # Errors
/// `InternalError` for other bytes.
pub(crate) fn to_text(bytes: Bytes) -> Result<String, S3Error> {
    String::from_utf8(bytes.into()).map_err(|_| S3Error::new(Code::InternalError))
}

#[cfg(test)]
mod tests;
