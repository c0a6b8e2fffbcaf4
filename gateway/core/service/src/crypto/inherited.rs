//! Keeps clear text from taking the place of encrypted content.
//!
//! A write that would be unencrypted gets SSE-S3 if it copies or replaces an encrypted object. It does not get the KMS
//! key of that object, because the writer may lack the permission for the key, and would not expect an ETag that is no MD5.

use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_keys::DataKey;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_objects::encryption::RequestedEncryption;
use cairn_objects::{Code, ObjectKey, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;

use crate::objects::{Version, to_bytes};
use crate::{BucketAccess, Service};

impl Service {
    /// Returns the encryption of a new object at `key`: the chosen one, or else SSE-S3 if it replaces an encrypted object.
    ///
    /// # Errors
    /// Those of [`Service::chosen_encryption`], and `ServiceUnavailable`.
    pub(crate) async fn encryption_at(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        requested: Option<&RequestedEncryption>,
    ) -> Result<Option<RequestedEncryption>, S3Error> {
        match self.chosen_encryption(access.settings(), requested)? {
            None if self.replaces_encrypted(access, key).await? => {
                Ok(Some(RequestedEncryption::S3))
            }
            chosen => Ok(chosen),
        }
    }

    /// Returns whether a write to `key` replaces an encrypted object. A store without such objects sends no query.
    pub(crate) async fn replaces_encrypted(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
    ) -> Result<bool, S3Error> {
        Ok(self.encryption.is_in_use() && self.is_encrypted(access, key).await?)
    }

    /// Reads whether the current object at `key` is encrypted.
    #[boxed]
    pub(crate) async fn is_encrypted(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
    ) -> Result<bool, S3Error> {
        let row = self
            .named_row(access, to_bytes(key), Version::Newest)
            .await?;
        let attributes = row.and_then(|row| row.attributes);
        Ok(attributes.is_some_and(|attributes| attributes.encryption.is_some()))
    }

    /// Gives SSE-S3 to an unencrypted upload, before it gets a part from an encrypted object.
    ///
    /// # Errors
    /// `InvalidRequest` if the upload already has a part in clear text, `NoSuchUpload`, `ServiceUnavailable`.
    #[boxed]
    pub(crate) async fn encrypt_upload(
        &self,
        access: &BucketAccess,
        upload: &wire::Upload,
    ) -> Result<(), S3Error> {
        let refusal = || {
            let message = "The source is encrypted, but the upload is not. Start the upload again with server-side encryption, \
                           as `aws s3 cp --sse` does, or give the bucket a default encryption.";
            S3Error::because(Code::InvalidRequest, message)
        };
        if !self.path.views.has_level(LEVEL_OF_SAFE_DEFAULTS).await? {
            return Err(refusal());
        }
        let data_key = DataKey::generate(self.entropy.as_ref());
        let encryption = self.encrypt_key(access, &RequestedEncryption::S3, data_key);
        let command = Command::EncryptUpload(wire::EncryptUpload {
            bucket: access.bucket().id,
            key: upload.key.clone(),
            upload: upload.upload.clone(),
            encryption: Some(encryption.await?.row),
        });
        match self.enter().await?.propose(command).await {
            Ok(_) => Ok(()),
            Err(CommitError::Refused {
                refusal: Refusal::RowChanged,
                ..
            }) => Err(refusal()),
            Err(failed) => Err(failed.into()),
        }
    }
}
