//! Decrypts the keys of stored objects.

use cairn_boxed::boxed;
use cairn_keys::DataKey;
use cairn_objects::encryption::{
    CustomerKey, EncryptionContext, KmsRequest, RequestedEncryption, ShownEncryption,
    wrong_customer_key,
};
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::EncryptionMode;

use super::{ObjectEncryption, bound, bound_to, has_md5, masked};
use crate::{BucketAccess, Service};

/// The data key of an object in a backup, and the request that gives a new object the same encryption.
#[derive(Debug)]
pub(crate) struct RecoveredKey {
    pub(crate) data_key: DataKey,
    pub(crate) requested: RequestedEncryption,
}

fn context_of(row: &wire::Encryption) -> Result<EncryptionContext, S3Error> {
    if row.context.is_empty() {
        return Ok(EncryptionContext::default());
    }
    EncryptionContext::parse(row.context.as_bytes())
}

fn surplus_key() -> S3Error {
    let message = "The encryption parameters are not applicable to this object.";
    S3Error::because(Code::InvalidRequest, message)
}

fn open_with_customer_key(
    access: &BucketAccess,
    row: &wire::Encryption,
    key: &CustomerKey,
) -> Result<DataKey, S3Error> {
    let outer = DataKey::from_bytes(key.as_bytes()).ok_or(Code::InternalError)?;
    let context = bound(access, &EncryptionContext::default()).to_json();
    let opened = outer.open(&row.sealed_key, context.as_bytes());
    opened.map_err(|_| wrong_customer_key(Some(key)))
}

/// Returns the ETag of a copy that refers to the body of its source.
pub(crate) fn copied_etag(
    source: &ObjectEncryption,
    copy: &ObjectEncryption,
    body: &[u8],
    etag: &str,
) -> String {
    if has_md5(&source.row) == has_md5(&copy.row) {
        etag.to_owned()
    } else {
        masked(&source.data_key, body, etag)
    }
}

impl Service {
    /// Returns what responses to reads say about the encryption of an object. With SSE-C, the key must fit, even if no
    /// byte is decrypted.
    ///
    /// # Errors
    /// `InvalidRequest` for a missing, wrong or surplus key.
    pub fn shown_encryption(
        &self,
        access: &BucketAccess,
        row: Option<&wire::Encryption>,
        customer: Option<&CustomerKey>,
    ) -> Result<Option<ShownEncryption>, S3Error> {
        let Some(row) = row else {
            return match customer {
                None => Ok(None),
                Some(_) => Err(surplus_key()),
            };
        };
        match (row.mode(), customer) {
            (EncryptionMode::Customer, key) => {
                let key = key.ok_or_else(|| wrong_customer_key(None))?;
                open_with_customer_key(access, row, key)?;
                Ok(Some(ShownEncryption::Customer { md5: key.md5() }))
            }
            (_, Some(_)) => Err(surplus_key()),
            (EncryptionMode::S3, None) => Ok(Some(ShownEncryption::S3)),
            (EncryptionMode::Kms, None) => Ok(Some(ShownEncryption::Kms {
                key: self.kms_arn(access, &row.key),
                context: None,
                bucket_key: row.bucket_key,
            })),
            (EncryptionMode::None, None) => {
                tracing::error!("an object is encrypted in a way that this version does not know");
                Err(S3Error::new(Code::InternalError))
            }
        }
    }

    /// Returns the key that decrypts the bytes of an object, or `None` if it is not encrypted.
    ///
    /// # Errors
    /// As those of reading the object. An object with SSE-C cannot be decrypted without its client.
    #[boxed]
    pub async fn object_key(
        &self,
        access: &BucketAccess,
        row: Option<&wire::Encryption>,
    ) -> Result<Option<DataKey>, S3Error> {
        let opened = self.open_encryption(access, row, None).await?;
        Ok(opened.map(|opened| opened.data_key()))
    }

    /// Decrypts the data key of an object or an upload. Returns `None` if it is not encrypted.
    ///
    /// # Errors
    /// `InvalidRequest` for a missing, wrong or surplus key of the client, `AccessDenied` if the caller may not use the
    /// KMS key, and the errors of the key service.
    #[boxed]
    pub(crate) async fn open_encryption(
        &self,
        access: &BucketAccess,
        row: Option<&wire::Encryption>,
        customer: Option<&CustomerKey>,
    ) -> Result<Option<Box<ObjectEncryption>>, S3Error> {
        let shown = self.shown_encryption(access, row, customer)?;
        let (Some(shown), Some(row)) = (shown, row) else {
            return Ok(None);
        };
        // Boxed, because only requests with encryption need the memory for it.
        let data_key = Box::pin(async {
            match customer {
                Some(key) => open_with_customer_key(access, row, key),
                None => self.decrypt_with_kms(access, row).await,
            }
        });
        Ok(Some(Box::new(ObjectEncryption {
            data_key: data_key.await?,
            row: row.clone(),
            shown,
        })))
    }

    /// As [`Service::open_encryption`], for requests in which clients cannot send a key. `refused` says so about an object
    /// with SSE-C.
    ///
    /// # Errors
    /// As [`Service::open_encryption`].
    pub(crate) async fn open_without_customer_key(
        &self,
        access: &BucketAccess,
        row: Option<&wire::Encryption>,
        refused: &'static str,
    ) -> Result<Option<Box<ObjectEncryption>>, S3Error> {
        if row.is_some_and(|row| row.mode() == EncryptionMode::Customer) {
            Err(S3Error::because(Code::InvalidRequest, refused))
        } else {
            self.open_encryption(access, row, None).await
        }
    }

    /// Authorizes a copy that gets the encrypted data key of its source as it is.
    ///
    /// # Errors
    /// Those that a copy with the same encryption would have, and `InvalidRequest` for SSE-C.
    pub(crate) async fn check_shared_key(
        &self,
        access: &BucketAccess,
        row: &wire::Encryption,
    ) -> Result<(), S3Error> {
        let refused = "An object with SSE-C can only be copied with its key. Use CopyObject, or `cairn cp --version-id` with --sse-c-key.";
        self.open_without_customer_key(access, Some(row), refused)
            .await?;
        self.check_kms(access, "kms:GenerateDataKey", super::kms_key(row))
    }

    async fn decrypt_with_kms(
        &self,
        access: &BucketAccess,
        row: &wire::Encryption,
    ) -> Result<DataKey, S3Error> {
        self.check_kms(access, "kms:Decrypt", super::kms_key(row))?;
        self.open_row_key(access, row).await
    }

    /// Checks that the KMS key of a row still decrypts its data key. This needs no permission, because the caller does not
    /// get the key. Only its client can check a row with SSE-C.
    ///
    /// # Errors
    /// Those of the key service.
    pub(crate) async fn check_key_works(
        &self,
        access: &BucketAccess,
        row: &wire::Encryption,
    ) -> Result<(), S3Error> {
        if row.mode() == EncryptionMode::Customer {
            return Ok(());
        }
        // A cached bucket key works for some minutes after its KMS key was disabled.
        let uncached = wire::Encryption {
            bucket_key: false,
            ..row.clone()
        };
        self.open_row_key(access, &uncached).await.map(drop)
    }

    /// Checks that the caller could give an object another encryption, without creating the default key.
    ///
    /// # Errors
    /// Those that the copy would have because of its keys.
    pub(crate) async fn check_key_change(
        &self,
        access: &BucketAccess,
        from: Option<&wire::Encryption>,
        to: &RequestedEncryption,
    ) -> Result<(), S3Error> {
        self.open_encryption(access, from, None).await?;
        if let RequestedEncryption::Kms(kms) = to
            && kms
                .key
                .as_deref()
                .is_some_and(|key| key != super::DEFAULT_KEY)
        {
            self.encrypt_key(access, to, DataKey::generate(self.entropy.as_ref()))
                .await?;
        }
        Ok(())
    }

    async fn open_row_key(
        &self,
        access: &BucketAccess,
        row: &wire::Encryption,
    ) -> Result<DataKey, S3Error> {
        self.open_data_key(row, &bound(access, &context_of(row)?))
            .await
    }

    /// Decrypts the data key of an object in a backup. The KMS keys in the backup are not used, because that would undo
    /// the deletion of a key.
    #[boxed]
    pub(crate) async fn recover_key(
        &self,
        bucket: &wire::Bucket,
        row: &wire::Encryption,
    ) -> Result<RecoveredKey, S3Error> {
        let context = context_of(row)?;
        let bound = bound_to(bucket, &context);
        let requested = match row.mode() {
            EncryptionMode::S3 => RequestedEncryption::S3,
            EncryptionMode::Kms => RequestedEncryption::Kms(KmsRequest {
                key: Some(row.key.clone()),
                context,
                bucket_key: Some(row.bucket_key),
            }),
            EncryptionMode::Customer | EncryptionMode::None => {
                let message = "The object is encrypted with a client's key (SSE-C). Only `cairn backup restore` brings it back.";
                return Err(S3Error::because(Code::InvalidRequest, message));
            }
        };
        // As in `check_key_works`.
        let uncached = wire::Encryption {
            bucket_key: false,
            ..row.clone()
        };
        match self.open_data_key(&uncached, &bound).await {
            Ok(data_key) => Ok(RecoveredKey {
                data_key,
                requested,
            }),
            Err(error) if error.code() == Code::InternalError => {
                let message = format!(
                    "The store's KMS key {} is not the key that encrypted the object.",
                    super::kms_key(row)
                );
                Err(S3Error::because(Code::KmsInvalidState, message))
            }
            Err(error) => Err(error),
        }
    }
}
