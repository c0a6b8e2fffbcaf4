//! Prepares copies and renames: finds the source, and authorizes what it brings to the new key.

use cairn_objects::conditions::{EtagMatch, ReadOutcome};
use cairn_objects::{Code, ObjectKey, S3Error, Timestamp};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::commit_operation::Operation;
use cairn_wire::metadata::object::Place;

use super::operation::invalid;
use super::{CommitOperation, CommitSource};
use crate::access::{Existing, Facet, Intent, NewAcl, WritePermit, Writing};
use crate::objects::{Version, to_bytes};
use crate::{BucketAccess, Service, attributes};

/// A source that the caller may read.
struct FoundSource<'a> {
    /// The bucket or the snapshot of the source.
    access: &'a BucketAccess,
    key: &'a ObjectKey,
    object: wire::Object,
}

impl Service {
    pub(super) async fn prepare_copy(
        &self,
        access: &BucketAccess,
        operation: &CommitOperation,
        source: &CommitSource,
    ) -> Result<Operation, S3Error> {
        let found = self
            .find_commit_source(access, source, "x-amz-copy-source")
            .await?;
        let (permit, copy) = self
            .authorize_destination(access, operation, &found, NewAcl::None)
            .await?;
        let row = found.object.attributes.as_ref();
        if let Some(encryption) = row.and_then(|row| row.encryption.as_ref()) {
            self.check_shared_key(access, encryption).await?;
        } else if self.chosen_encryption(access.settings(), None)?.is_some() {
            return Err(invalid(
                "The bucket encrypts new objects, and the source is not encrypted. Copy it with CopyObject.",
            ));
        }
        self.protect_destination(access, operation, &found.object)
            .await?;
        let owner = self.new_object(&permit, None).await?.owner;
        Ok(Operation::Copy(wire::CommitCopy { owner, ..copy }))
    }

    pub(super) async fn prepare_fork(
        &self,
        access: &BucketAccess,
        operation: &CommitOperation,
        snapshot: &BucketAccess,
        source: &CommitSource,
    ) -> Result<Operation, S3Error> {
        let found = self
            .find_commit_source(snapshot, source, "x-amz-copy-source")
            .await?;
        let (permit, copy) = self
            .authorize_destination(access, operation, &found, NewAcl::None)
            .await?;
        // A data key is bound to its bucket.
        let needs_key = found
            .object
            .attributes
            .is_some_and(|row| row.encryption.is_some())
            || self.chosen_encryption(access.settings(), None)?.is_some();
        if needs_key || snapshot.domain() != access.domain() {
            return Err(invalid("The copy needs a key or bytes of its own."));
        }
        Ok(Operation::Copy(wire::CommitCopy {
            owner: self.new_object(&permit, None).await?.owner,
            source_bucket: Some(snapshot.bucket().id),
            keeps_time: access.keeps_source_times(),
            ..copy
        }))
    }

    pub(super) async fn prepare_rename(
        &self,
        access: &BucketAccess,
        operation: &CommitOperation,
        source: &CommitSource,
    ) -> Result<Operation, S3Error> {
        let found = self
            .find_commit_source(access, source, "x-amz-rename-source")
            .await?;
        let delete = Intent::Delete {
            key: found.key,
            version_id: None,
            if_match: source.conditions.if_match.as_ref(),
        };
        self.record(access, delete).await?;
        let row = found.object.attributes.as_ref();
        let acl = row.map_or(NewAcl::None, |row| NewAcl::kept(&found.object.owner, row));
        let (_, copy) = self
            .authorize_destination(access, operation, &found, acl)
            .await?;
        self.protect_destination(access, operation, &found.object)
            .await?;
        Ok(Operation::Rename(wire::CommitCopy {
            reading: self
                .check_reading(access, source, found.key, &operation.key)
                .await?,
            // The listings of a live import show the object of the store in which it has the later time.
            keeps_time: access.settings().import_source.is_none(),
            ..copy
        }))
    }

    async fn protect_destination(
        &self,
        access: &BucketAccess,
        operation: &CommitOperation,
        source: &wire::Object,
    ) -> Result<(), S3Error> {
        // During a live import, the destination may exist only in the old store.
        if access.settings().import_source.is_some()
            && self.check_readable(access, source).await.is_err()
        {
            self.fetch_missing(access, &operation.key).await?;
        }
        let if_none_match = operation.conditions.if_none_match.as_ref();
        self.check_replacement(access, source, &operation.key, if_none_match)
            .await
    }

    /// Refuses a source that cannot be read, if it would replace an object at the key `to`. A damaged object can still get a
    /// free name, and only a replacement asks the key service. Also refuses clear text in place of an encrypted object.
    pub(crate) async fn check_replacement(
        &self,
        access: &BucketAccess,
        source: &wire::Object,
        to: &ObjectKey,
        if_none_match: Option<&EtagMatch>,
    ) -> Result<(), S3Error> {
        if matches!(if_none_match, Some(EtagMatch::Any)) {
            return Ok(());
        }
        let is_plain = source
            .attributes
            .as_ref()
            .is_none_or(|row| row.encryption.is_none());
        if is_plain && self.replaces_encrypted(access, to).await? {
            return Err(invalid(format!(
                "The source is not encrypted, so it does not replace the encrypted object {}. Copy it with `cairn cp` or CopyObject, which encrypt the copy.",
                to.as_str()
            )));
        }
        let is_always_readable = is_plain && matches!(source.place, None | Some(Place::Inline(_)));
        if is_always_readable {
            return Ok(());
        }
        let replaced = self
            .named_row(access, to_bytes(to), Version::Newest)
            .await?;
        if replaced.is_none_or(|row| row.delete_marker) {
            return Ok(());
        }
        self.check_readable(access, source).await.map_err(|error| {
            let message = format!(
                "The source cannot be read, so it does not replace {}. {}",
                to.as_str(),
                error.message()
            );
            S3Error::because(error.code(), message)
        })
    }

    /// Returns the newest version of a key without its bytes, unless that is a delete marker.
    pub(super) async fn newest_row(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
    ) -> Result<Option<wire::Object>, S3Error> {
        // Only a request that may read the object causes its transfer.
        if access.settings().import_source.is_some() && access.snapshot().is_none() {
            self.check(access, reading(key, Facet::Content, Existing::Unknown))
                .await?;
            self.fetch_missing(access, key).await?;
        }
        let row = self
            .named_row(access, to_bytes(key), Version::Newest)
            .await?;
        Ok(row.filter(|row| !row.delete_marker))
    }

    /// Finds a source and checks the conditions on it. The names of their headers begin with `header`.
    async fn find_commit_source<'a>(
        &self,
        access: &'a BucketAccess,
        source: &'a CommitSource,
        header: &str,
    ) -> Result<FoundSource<'a>, S3Error> {
        for key in source.keys() {
            let Some(object) = self.newest_row(access, key).await? else {
                continue;
            };
            self.record(
                access,
                reading(key, Facet::Content, Existing::Found(&object)),
            )
            .await?;
            let etag = object.attributes.as_ref().map_or("", |row| &row.etag);
            // A write must not ignore a date in the future, as a read does.
            let now = source
                .conditions
                .if_modified_since
                .unwrap_or(Timestamp::from_millis(0));
            return match source
                .conditions
                .evaluate(etag, attributes::modified(&object), now)
            {
                ReadOutcome::Proceed => Ok(FoundSource {
                    access,
                    key,
                    object,
                }),
                ReadOutcome::Failed(condition) | ReadOutcome::NotModified(condition) => {
                    let condition = format!("{header}-{condition}");
                    Err(S3Error::new(Code::PreconditionFailed).with("Condition", condition))
                }
            };
        }
        self.check(
            access,
            reading(&source.key, Facet::Content, Existing::Missing),
        )
        .await?;
        let message = format!(
            "The source {} is no object of this bucket.",
            source.key.as_str()
        );
        Err(S3Error::because(Code::NoSuchKey, message).with("Key", source.key.as_str()))
    }

    /// Authorizes the new object, which gets the attributes of the source and the list `acl`.
    async fn authorize_destination<'k>(
        &self,
        access: &BucketAccess,
        operation: &'k CommitOperation,
        source: &FoundSource<'_>,
        acl: NewAcl<'_>,
    ) -> Result<(WritePermit<'k>, wire::CommitCopy), S3Error> {
        let CommitOperation {
            key, conditions, ..
        } = operation;
        if key == source.key && access.bucket().id == source.access.bucket().id {
            return Err(invalid(
                "The source and the destination are the same object.",
            ));
        }
        let none = wire::Attributes::default();
        let row = source.object.attributes.as_ref().unwrap_or(&none);
        let has_annotations = source.object.annotations.is_some();
        let facets = [
            (!row.tags.is_empty()).then_some(Facet::Tags),
            has_annotations.then_some(Facet::Annotation),
        ];
        for facet in facets.into_iter().flatten() {
            let read = reading(source.key, facet, Existing::Found(&source.object));
            self.record(source.access, read).await?;
        }
        let writing = operation.writing(Writing {
            source: Some((&source.access.bucket().name, source.key.as_str())),
            acl,
            has_annotations,
            ..Writing::new(key).keeping(row)
        });
        let permit = self.permit_write(access, key, writing).await?;
        let copy = wire::CommitCopy {
            source_key: to_bytes(source.key),
            source_version: source.object.version.clone(),
            key: to_bytes(permit.key()),
            conditions: attributes::conditions(&operation.etags()),
            if_modified_since_ms: conditions.if_modified_since.map(Timestamp::millis),
            if_unmodified_since_ms: conditions.if_unmodified_since.map(Timestamp::millis),
            ..Default::default()
        };
        Ok((permit, copy))
    }
}

/// Describes a read of the current version.
pub(super) fn reading<'a>(
    key: &'a ObjectKey,
    facet: Facet<'a>,
    object: Existing<'a>,
) -> Intent<'a> {
    Intent::read(key, Version::Newest, facet, object)
}
