//! Restores one version, or edits the metadata of one object, with the copy that the restore of a bucket makes.
//!
//! The caller needs what a `CopyObject` with the same result needs, including the use of the KMS key.

use cairn_boxed::boxed;
use cairn_objects::{Code, ObjectKey, S3Error, VersionId};
use cairn_wire::metadata as wire;

use super::encryption;
use super::step::{InPlaceCopy, copied, copy_conditions, kept_facets};
use crate::access::{BucketRequest, Directives, Existing, Intent, Purpose};
use crate::objects::Version;
use crate::{BucketAccess, Service, attributes};

/// A change of the metadata of an object.
#[derive(Clone, Debug)]
pub struct EditMetadata {
    /// The ETag that the object must have.
    pub if_match: Option<String>,
    /// The new content type. An empty one removes it.
    pub content_type: Option<String>,
    /// The user metadata to set, with distinct names in lower case.
    pub set: Vec<(String, String)>,
    /// The names of the user metadata to remove.
    pub remove: Vec<String>,
}

impl EditMetadata {
    fn apply(&self, row: &mut wire::Attributes) -> Result<(), S3Error> {
        let expected = self.if_match.as_deref();
        if expected.is_some_and(|etag| etag.trim_matches('"') != row.etag) {
            return Err(changed_meanwhile());
        }
        let mut headers = attributes::to_headers(row);
        if let Some(text) = &self.content_type {
            headers.content_type = Some(text.clone()).filter(|text| !text.is_empty());
        }
        for named in self.set.iter().map(|(name, _)| name).chain(&self.remove) {
            headers
                .metadata
                .retain(|(name, _)| !name.eq_ignore_ascii_case(named));
        }
        headers.metadata.extend_from_slice(&self.set);
        headers.metadata.sort_unstable();
        headers.check()?;
        let edited = attributes::from_headers(headers);
        row.headers = edited.headers;
        row.user_metadata = edited.user_metadata;
        Ok(())
    }
}

fn changed_meanwhile() -> S3Error {
    let message =
        "The object has changed in the meantime. Check its current state before you try again.";
    S3Error::because(Code::PreconditionFailed, message)
}

fn explain_conflict(error: S3Error) -> S3Error {
    match error.code() {
        Code::PreconditionFailed | Code::NoSuchKey => changed_meanwhile(),
        _ => error,
    }
}

impl Service {
    /// Makes a copy of a version the current object. `if_latest` names the version or delete marker that it must follow.
    ///
    /// # Errors
    /// As [`Service::copy_object`], and `InvalidBucketState` for `if_latest` unless versioning is enabled.
    #[boxed]
    pub async fn restore_version(
        &self,
        request: &BucketRequest<'_>,
        key: &ObjectKey,
        version: VersionId,
        if_latest: Option<VersionId>,
    ) -> Result<(), S3Error> {
        let (access, source) = self
            .find_original(request, key, Version::Id(version))
            .await?;
        // Without versioning, all writes have the ID `null`, so the condition would protect none of them.
        if if_latest.is_some() && access.bucket().versioning() != wire::Versioning::Enabled {
            let message = "Enable versioning first. Without it, the restored copy could permanently replace another version.";
            return Err(S3Error::because(Code::InvalidBucketState, message));
        }
        self.fetch_missing(&access, key).await?;
        let latest = self.find_row(&access, key, None).await?;
        let latest_id = latest
            .as_ref()
            .map(|row| VersionId::of_row(row.versioned, &row.version));
        if if_latest.is_some() && if_latest != latest_id {
            return Err(changed_meanwhile());
        }
        let copy = InPlaceCopy {
            source: &source,
            row: copied(&source),
            stronger: self.stronger_encryption(&access, key, &source).await?,
            directives: Directives::default(),
            conditions: copy_conditions(&source, latest.as_ref()),
        };
        let outcome = self
            .copy_in_place(&access, key, &copy, Purpose::Access)
            .await;
        outcome.map_err(explain_conflict)
    }

    /// Replaces the current object by a copy that differs only in what `edit` names.
    ///
    /// # Errors
    /// As [`Service::copy_object`], `MetadataTooLarge`, and `InvalidRequest` if the copy would get another retention.
    #[boxed]
    pub async fn edit_metadata(
        &self,
        request: &BucketRequest<'_>,
        key: &ObjectKey,
        edit: &EditMetadata,
    ) -> Result<(), S3Error> {
        let (access, source) = self.find_original(request, key, Version::Newest).await?;
        let mut lock = source
            .attributes
            .as_ref()
            .map(attributes::lock)
            .unwrap_or_default();
        lock.retention = lock
            .retention
            .filter(|one| one.until.millis() > self.clock.wall());
        if lock.retention.is_none() && access.bucket().default_retention.is_some() {
            let message = "An edit would lock the object for the default retention period of the bucket. Set a retention on the object first.";
            return Err(S3Error::because(Code::InvalidRequest, message));
        }
        let mut row = copied(&source);
        row.lock = attributes::lock_row(lock);
        edit.apply(&mut row)?;
        let copy = InPlaceCopy {
            source: &source,
            row,
            stronger: None,
            directives: Directives {
                replaces_metadata: Some(true),
                copies_annotations: None,
            },
            conditions: copy_conditions(&source, Some(&source)),
        };
        let outcome = self
            .copy_in_place(&access, key, &copy, Purpose::Access)
            .await;
        outcome.map_err(explain_conflict)
    }

    /// Finds the version to copy, and decides on reading everything that the copy keeps.
    async fn find_original(
        &self,
        request: &BucketRequest<'_>,
        key: &ObjectKey,
        version: Version,
    ) -> Result<(BucketAccess, wire::Object), S3Error> {
        let (access, found) = self.query_object(request, key, version, 0, false).await?;
        let source = *self.present(&access, key, version, found.object).await?;
        for facet in kept_facets(&source) {
            let read = Intent::read(key, version, facet, Existing::Found(&source));
            self.record(&access, read).await?;
        }
        if let Some(row) = encryption::of_object(&source) {
            self.check_shared_key(&access, row).await?;
        }
        self.check_readable(&access, &source).await?;
        Ok((access, source))
    }
}
