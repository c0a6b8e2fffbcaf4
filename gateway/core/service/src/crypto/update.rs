//! Gives stored objects another KMS key.
//!
//! Only the encrypted form of the data key changes. The body, the version, the time of the last change and the ETag stay
//! as they are.

use cairn_boxed::boxed;
use cairn_data::error;
use cairn_objects::encryption::{KmsRequest, RequestedEncryption};
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use super::{ObjectEncryption, has_md5};
use crate::access::{About, Change};
use crate::acls::ObjectRequest;
use crate::objects::to_bytes;
use crate::{BucketAccess, Service, tuning};

const UNSUPPORTED: &str =
    "Only objects that are encrypted with SSE-S3 or SSE-KMS can get another KMS key.";

impl Service {
    /// Encrypts the data key of a version with a KMS key.
    ///
    /// # Errors
    /// Those of [`Service::object_tags`]; `InvalidRequest` for an object without encryption or with SSE-C; `AccessDenied`
    /// for a locked version, or if the caller may not use one of the two KMS keys; the errors of the key service;
    /// `OperationAborted`, `ServiceUnavailable`.
    #[boxed]
    pub async fn update_encryption(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
        kms: KmsRequest,
    ) -> Result<(), S3Error> {
        let requested = RequestedEncryption::Kms(kms.clone());
        let about = About::Change(Change::Encryption(&kms));
        for _ in 0..tuning::AMEND_TRIES {
            let row = self.owned_row(access, object, about).await?;
            let stored = row
                .attributes
                .as_ref()
                .and_then(|one| one.encryption.as_ref());
            let known = self.open_without_customer_key(access, stored, UNSUPPORTED);
            let Some(known) = known.await? else {
                return Err(S3Error::because(Code::InvalidRequest, UNSUPPORTED));
            };
            let new = self.encrypt_key(access, &requested, known.data_key());
            let ObjectEncryption { row: new, .. } = new.await?;
            let command = Command::PutObjectEncryption(wire::PutObjectEncryption {
                bucket: access.bucket().id,
                key: to_bytes(object.key),
                version: row.version,
                encryption: Some(wire::Encryption {
                    md5_etag: has_md5(&known.row),
                    ..new
                }),
                ..Default::default()
            });
            let outcome = self.enter().await?.propose(command).await;
            if error::unless_replaced(outcome)?.is_some() {
                return Ok(());
            }
        }
        Err(S3Error::new(Code::OperationAborted))
    }
}
