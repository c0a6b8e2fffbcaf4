//! Finds an upload by its key and id.

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::planted::{Bug, planted};
use cairn_objects::digest::{Algorithm, MultipartChecksum};
use cairn_objects::{ObjectKey, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::find_version::Which;
use cairn_wire::metadata::object::Place;

use super::id;
use crate::access::{Encrypted, Intent, Purpose, Stage, Writing};
use crate::objects::to_bytes;
use crate::{BucketAccess, Service, attributes, storage_classes};

/// A multipart upload that has been neither completed nor aborted. Other crates get it only from
/// [`Service::find_upload`], as the proof that the caller may add a part to it.
#[derive(Clone, Debug)]
pub struct Upload {
    pub(crate) row: wire::Upload,
}

impl Upload {
    /// Returns the checksum settings of the upload. They apply to each of its parts.
    #[must_use]
    pub fn checksum(&self) -> MultipartChecksum {
        checksum(&self.row)
    }

    /// Returns the encryption of the upload, which is that of each of its parts.
    pub(crate) fn encryption(&self) -> Option<&wire::Encryption> {
        self.row.attributes.as_ref()?.encryption.as_ref()
    }

    /// Returns whether the upload is that of an import.
    pub(super) fn is_imported(&self) -> bool {
        is_imported(&self.row)
    }

    /// Returns the storage class of the upload in the form of rows.
    pub(crate) fn class(&self) -> &str {
        let attributes = self.row.attributes.as_ref();
        attributes.map_or("", |row| &row.storage_class)
    }
}

/// Returns whether an upload is that of an import.
pub(super) fn is_imported(row: &wire::Upload) -> bool {
    let attributes = row.attributes.as_ref();
    attributes.is_some_and(|row| row.original_ms != 0)
}

/// Returns the checksum settings of an upload.
pub(super) fn checksum(row: &wire::Upload) -> MultipartChecksum {
    let kind = attributes::kind(row.checksum_composite);
    match Algorithm::from_name(&row.checksum_algorithm) {
        Some(algorithm) => MultipartChecksum::stored(algorithm, kind, true),
        None => MultipartChecksum::stored(Algorithm::Crc64Nvme, attributes::kind(false), false),
    }
}

/// Returns the storage class that the object of an upload will have.
pub(super) fn storage_class(row: &wire::Upload) -> &str {
    let attributes = row.attributes.as_ref();
    storage_classes::shown(attributes.map_or("", |row| &row.storage_class))
}

/// Returns whether the parts of an object are those of this upload. A copy of the object has them too.
pub(super) fn is_from(object: &wire::Object, upload: &Bytes) -> bool {
    matches!(&object.place, Some(Place::PartPages(list)) if list.manifest == upload)
}

impl Service {
    /// Finds an upload, and decides on a new part of it.
    ///
    /// # Errors
    /// `AccessDenied`, `NoSuchUpload`, `ServiceUnavailable`.
    #[boxed]
    pub async fn find_upload(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        upload_id: &str,
    ) -> Result<Upload, S3Error> {
        let part = Writing {
            stage: Stage::Part,
            ..Writing::new(key)
        };
        self.open_upload(access, part, upload_id).await
    }

    /// As [`Service::decided_upload`], for an upload that must exist.
    pub(crate) async fn open_upload(
        &self,
        access: &BucketAccess,
        asked: Writing<'_>,
        upload_id: &str,
    ) -> Result<Upload, S3Error> {
        let upload = self.decided_upload(access, asked, upload_id, Purpose::Access);
        upload.await?.ok_or_else(|| id::no_such_upload(upload_id))
    }

    /// Finds an upload, and decides on a request that continues it. The request counts with the attributes of the upload,
    /// because clients name them only when they create it.
    ///
    /// # Errors
    /// `AccessDenied`, and those of [`Service::upload`].
    #[boxed]
    pub(crate) async fn decided_upload(
        &self,
        access: &BucketAccess,
        asked: Writing<'_>,
        upload_id: &str,
        purpose: Purpose,
    ) -> Result<Option<Upload>, S3Error> {
        let found = self.upload(access, asked.key, upload_id).await;
        let completed;
        let writing = match &found {
            Ok(Some(upload)) if planted(Bug::AccessPartForgetsEncryption) => Writing {
                encryption: Encrypted::None,
                ..asked.continuing(&upload.row)
            },
            Ok(Some(upload)) => asked.continuing(&upload.row),
            // A client that has missed the response repeats the completion.
            Ok(None) if asked.stage == Stage::Completion => {
                let upload = id::from_text(upload_id)?;
                let object = self.object_row(access, to_bytes(asked.key)).await?;
                completed = object.filter(|object| is_from(object, &upload));
                let row = completed.as_ref().and_then(|one| one.attributes.as_ref());
                row.map_or(asked, |row| asked.keeping(row))
            }
            Err(failed) if failed.status() >= 500 => return found,
            Ok(None) | Err(_) => asked,
        };
        self.decide(access, &Intent::Write(writing), purpose)
            .await?;
        found
    }

    /// Finds an upload without a decision. Returns `None` if it does not exist or no longer exists.
    ///
    /// # Errors
    /// `NoSuchUpload` if the text is not an upload id of this site, `ServiceUnavailable`.
    pub(crate) async fn upload(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        upload_id: &str,
    ) -> Result<Option<Upload>, S3Error> {
        let query = wire::GetUpload {
            bucket: access.bucket().id,
            key: to_bytes(key),
            upload: id::from_text(upload_id)?,
        };
        let answer = self.path.metadata.upload(query).await;
        let row = answer?.uploads.into_iter().next();
        if row.is_none() {
            Box::pin(self.refuse_foreign_upload(upload_id)).await?;
        }
        Ok(row.map(|row| Upload { row }))
    }

    /// Finds the version that a completed upload has become.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub(super) async fn completed_version(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        upload: Bytes,
    ) -> Result<Option<wire::Object>, S3Error> {
        let bucket = access.bucket();
        let query = wire::FindVersion {
            bucket: bucket.name.clone(),
            key: to_bytes(key),
            chunks: 0,
            bare: true,
            which: Some(Which::Upload(upload)),
        };
        let answer = self.path.metadata.find_version(query).await?;
        // Another bucket may have got the name.
        let is_same = answer.bucket.is_some_and(|found| found.id == bucket.id);
        Ok(answer.object.filter(|_| is_same).map(|object| *object))
    }
}
