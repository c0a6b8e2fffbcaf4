//! Completes a multipart upload.
//!
//! The gateway reads the stored parts and compares them with the client's list. The command
//! contains the revision of the upload and a digest of the selected parts. The state machine
//! refuses it if a part has changed since, and the gateway tries again. The length of the command
//! therefore does not depend on the descriptions of the parts.
//!
//! A client that did not receive the answer completes the upload again. This succeeds as long as
//! the object exists.

use std::collections::BTreeMap;

use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_objects::conditions::WriteConditions;
use cairn_objects::digest::{Algorithm, ChecksumType};
use cairn_objects::encryption::{CustomerKey, ShownEncryption};
use cairn_objects::parts::CompletedPart;
use cairn_objects::results::CompletedUpload;
use cairn_objects::{Code, ObjectKey, S3Error, Timestamp, VersionId};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{EncryptionMode, Refusal};

use super::find::is_from;
use super::selection::{Selection, combined_etag};
use super::{Upload, id};
use crate::access::{Intent, Purpose, Stage, Writing};
use crate::copies::OnTransfer;
use crate::objects::{to_bytes, written_id};
use crate::{BucketAccess, Service, acls, attributes, lifecycle, tuning};

/// An upload to be completed, and what the client expects of the object.
#[derive(Clone, Copy, Debug)]
pub struct CompleteUpload<'a> {
    /// The key of the object.
    pub key: &'a ObjectKey,
    /// The id of the upload.
    pub upload_id: &'a str,
    /// The parts of the object, sorted by number.
    pub parts: &'a [CompletedPart],
    /// The conditions under which the object is written.
    pub conditions: &'a WriteConditions,
    /// The expected checksum: base64, followed by `-` and the number of parts if it is composite.
    pub checksum: Option<(Algorithm, &'a str)>,
    /// The expected checksum type.
    pub checksum_type: Option<ChecksumType>,
    /// The expected length in bytes.
    pub size: Option<u64>,
    /// The key of the client. As on AWS, it can be missing for an upload with SSE-C that was created without a checksum
    /// algorithm, because no part is decrypted.
    pub customer_key: Option<&'a CustomerKey>,
}

impl CompleteUpload<'_> {
    /// Returns how the object is encrypted, as responses describe it.
    fn shown(
        &self,
        service: &Service,
        access: &BucketAccess,
        row: Option<&wire::Encryption>,
        needs_key: bool,
    ) -> Result<Option<ShownEncryption>, S3Error> {
        let has_key = row.is_some_and(|row| row.mode() == EncryptionMode::Customer);
        if has_key && self.customer_key.is_none() && !needs_key {
            Ok(None)
        } else {
            service.shown_encryption(access, row, self.customer_key)
        }
    }
}

/// Describes a completion without the attributes of its upload.
fn completing<'a>(key: &'a ObjectKey, conditions: &'a WriteConditions) -> Writing<'a> {
    Writing {
        stage: Stage::Completion,
        ..Writing::new(key).only_if(conditions)
    }
}

impl Service {
    /// Refuses a completion before its list of parts is read.
    ///
    /// # Errors
    /// `AccessDenied`, `NoSuchUpload` for a text that is no upload ID of this site, and `ServiceUnavailable`.
    #[boxed]
    pub async fn check_completion(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        upload_id: &str,
        conditions: &WriteConditions,
    ) -> Result<(), S3Error> {
        let asked = completing(key, conditions);
        if self.is_unlimited(access, Intent::Write(asked)) {
            return Ok(());
        }
        let upload = self.decided_upload(access, asked, upload_id, Purpose::Precheck);
        upload.await.map(drop)
    }

    /// Makes the listed parts of an upload the object of its key.
    ///
    /// # Errors
    /// `AccessDenied`, `NoSuchUpload`, `InvalidPart`, `EntityTooSmall`, `EntityTooLarge`. `InvalidRequest` and
    /// `BadDigest` if the object is not the expected one. `PreconditionFailed`, `NoSuchKey` if a
    /// condition requires an object. `OperationAborted` if parts are being replaced all the time.
    /// `ServiceUnavailable`. `on_transfer` is called if the parts have to be read, which can take long.
    #[boxed]
    pub async fn complete_multipart_upload(
        &self,
        access: &BucketAccess,
        complete: CompleteUpload<'_>,
        on_transfer: OnTransfer<'_>,
    ) -> Result<CompletedUpload, S3Error> {
        let CompleteUpload { key, upload_id, .. } = complete;
        for _ in 0..tuning::COMPLETE_TRIES {
            let asked = completing(key, complete.conditions);
            let upload = self.decided_upload(access, asked, upload_id, Purpose::Access);
            let Some(upload) = upload.await? else {
                return self.completed_before(access, complete).await;
            };
            if !upload.is_imported() {
                let is_conditional = !complete.conditions.is_empty();
                self.fetch_replaced(access, key, is_conditional).await?;
            }
            let needs_key = upload.checksum().is_explicit();
            let encryption = complete.shown(self, access, upload.encryption(), needs_key)?;
            let parts = self.all_parts(&upload).await?;
            let selected = self.select(access, &complete, &upload, &parts, on_transfer);
            let (selection, mut command) = match selected.await {
                Ok(selected) => selected,
                Err(error) => match self.upload(access, key, upload_id).await? {
                    // The upload was completed or aborted while its parts were read.
                    None => return self.completed_before(access, complete).await,
                    Some(now) if now.row.revision != upload.row.revision => continue,
                    Some(_) => return Err(error),
                },
            };
            let attributes = upload.row.attributes.unwrap_or_default();
            if let Some(new) = &command.attributes {
                access.prepare_imported_commit(new, &mut command.conditions);
            }
            let session = self.enter().await?;
            #[cfg(debug_assertions)]
            self.simulate_late_complete().await;
            match session.propose(Command::CompleteUpload(command)).await {
                Ok(reply) => {
                    let written = Timestamp::from_millis(reply.modified_ms);
                    let (key, length) = (key.as_str(), selection.length);
                    return Ok(CompletedUpload {
                        expiry: lifecycle::expiry(access, key, &attributes, length, written),
                        etag: selection.etag,
                        checksum: Some(selection.checksum),
                        version_id: written_id(&reply),
                        encryption,
                    });
                }
                Err(CommitError::Refused {
                    refusal: Refusal::PartSetChanged,
                    ..
                }) => {}
                Err(CommitError::Refused {
                    refusal: Refusal::NoSuchUpload,
                    ..
                }) => return self.completed_before(access, complete).await,
                Err(other) => {
                    let refused = S3Error::from(other);
                    return Err(attributes::refused_write(key, complete.conditions, refused));
                }
            }
        }
        Err(S3Error::new(Code::OperationAborted))
    }

    /// Decides on a completion, and returns the command that completes an upload as a part of a commit.
    pub(crate) async fn completion(
        &self,
        access: &BucketAccess,
        complete: &CompleteUpload<'_>,
    ) -> Result<wire::CompleteUpload, S3Error> {
        let asked = completing(complete.key, complete.conditions);
        let upload = self.open_upload(access, asked, complete.upload_id).await?;
        let parts = self.all_parts(&upload).await?;
        let (_, command) = self
            .select(access, complete, &upload, &parts, &|| ())
            .await?;
        Ok(command)
    }

    /// Selects the parts that the client lists, and checks that they are the object that it expects. Also returns the
    /// command that completes the upload.
    async fn select<'p>(
        &self,
        access: &BucketAccess,
        complete: &CompleteUpload<'_>,
        upload: &Upload,
        parts: &'p BTreeMap<u32, wire::Part>,
        on_transfer: OnTransfer<'_>,
    ) -> Result<(Selection<'p>, wire::CompleteUpload), S3Error> {
        let selection = Selection::new(complete, upload, parts)?;
        self.check_other_checksum(access, complete, upload, parts, on_transfer)
            .await?;
        let controls = self.ownership_of(Some(access)).await?;
        let new = acls::of_upload(&controls, &access.bucket().owner, &upload.row);
        let mut command =
            selection.to_command(access.bucket().id, complete, upload.row.clone(), new)?;
        if let Some(new) = &mut command.attributes {
            self.drop_inherited_md5(access, complete, upload, new, on_transfer)
                .await?;
        }
        Ok((selection, command))
    }

    /// Answers the completion of an upload that no longer exists. It succeeds if the object of the
    /// key was made by this upload from the same parts. The ETag alone does not prove this, because
    /// another upload of the same parts has the same one. The part list of the object contains the
    /// id of its upload.
    async fn completed_before(
        &self,
        access: &BucketAccess,
        complete: CompleteUpload<'_>,
    ) -> Result<CompletedUpload, S3Error> {
        let missing = || id::no_such_upload(complete.upload_id);
        let etag = combined_etag(complete.parts.iter().map(|part| part.etag.as_str()));
        let etag = etag.ok_or_else(missing)?;
        let object = self.object_row(access, to_bytes(complete.key)).await?;
        let object = object.ok_or_else(missing)?;
        let is_from_upload = is_from(&object, &id::from_text(complete.upload_id)?);
        let version_id = object
            .versioned
            .then(|| VersionId::of_row(true, &object.version));
        let written = Timestamp::from_millis(object.modified_ms);
        let row = object.attributes.ok_or_else(missing)?;
        if !is_from_upload || row.etag != etag {
            return Err(missing());
        }
        let key = complete.key.as_str();
        Ok(CompletedUpload {
            expiry: lifecycle::expiry(access, key, &row, object.length, written),
            checksum: attributes::shown(&row),
            encryption: complete.shown(self, access, row.encryption.as_ref(), false)?,
            etag: row.etag,
            version_id,
        })
    }
}
