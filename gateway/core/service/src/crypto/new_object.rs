//! Decides on the encryption of new objects and creates their keys.
//!
//! The request decides first, then the bucket, then the setting of the store, and last the object that is replaced.

use cairn_boxed::boxed;
use cairn_identity::owner_of;
use cairn_keys::DataKey;
use cairn_model::kms_key::DEFAULT_KEY;
use cairn_objects::encryption::{
    CustomerKey, EncryptionContext, KmsRequest, RequestedEncryption, ShownEncryption,
};
use cairn_objects::{Code, ObjectKey, S3Error};
use cairn_policy::{Account, Resource};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::EncryptionMode;

use super::{ObjectEncryption, bound};
use crate::settings::BucketSettings;
use crate::{BucketAccess, Service};

impl Service {
    /// Returns the encryption of a new object in a bucket with these settings.
    ///
    /// # Errors
    /// `AccessDenied` if the bucket does not accept keys of clients.
    pub(crate) fn chosen_encryption(
        &self,
        settings: &BucketSettings,
        requested: Option<&RequestedEncryption>,
    ) -> Result<Option<RequestedEncryption>, S3Error> {
        let bucket = settings.encryption.as_ref();
        if matches!(requested, Some(RequestedEncryption::Customer(_)))
            && bucket.is_some_and(|bucket| bucket.blocks_customer_keys())
        {
            let message = "The encryption setting of the bucket blocks SSE-C.";
            return Err(S3Error::because(Code::AccessDenied, message));
        }
        let of_store = || {
            self.encryption
                .is_default()
                .then_some(RequestedEncryption::S3)
        };
        let mut chosen = requested
            .cloned()
            .or_else(|| bucket?.by_default())
            .or_else(of_store);
        if let Some(RequestedEncryption::Kms(kms)) = &mut chosen {
            let has_bucket_key = bucket.is_some_and(|bucket| bucket.has_bucket_key());
            kms.bucket_key.get_or_insert(has_bucket_key);
        }
        Ok(chosen)
    }

    /// Creates the keys of a new object or upload. Returns `None` if it is not encrypted.
    ///
    /// # Errors
    /// `AccessDenied`, and the errors of the key service.
    #[boxed]
    pub(crate) async fn new_encryption(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        requested: Option<&RequestedEncryption>,
    ) -> Result<Option<Box<ObjectEncryption>>, S3Error> {
        let Some(chosen) = self.encryption_at(access, key, requested).await? else {
            return Ok(None);
        };
        // Boxed, because only requests with encryption need the memory for it.
        Box::pin(async {
            let data_key = DataKey::generate(self.entropy.as_ref());
            let encryption = self.encrypt_key(access, &chosen, data_key).await?;
            Ok(Some(Box::new(encryption)))
        })
        .await
    }

    /// Encrypts a data key for an object in the bucket of `access`.
    ///
    /// # Errors
    /// As [`Service::new_encryption`].
    pub(crate) async fn encrypt_key(
        &self,
        access: &BucketAccess,
        chosen: &RequestedEncryption,
        data_key: DataKey,
    ) -> Result<ObjectEncryption, S3Error> {
        self.encryption.note_use();
        match chosen {
            RequestedEncryption::S3 => {
                let row = wire::Encryption {
                    mode: EncryptionMode::S3.into(),
                    ..Default::default()
                };
                let context = bound(access, &EncryptionContext::default());
                let sealed_key = self.seal_data_key(&row, &data_key, &context).await?;
                Ok(ObjectEncryption {
                    data_key,
                    row: wire::Encryption { sealed_key, ..row },
                    shown: ShownEncryption::S3,
                })
            }
            RequestedEncryption::Kms(kms) => self.encrypt_with_kms(access, kms, data_key).await,
            RequestedEncryption::Customer(key) => {
                // The existence of a key tells all gateways that the store has encrypted objects.
                self.default_key().await?;
                self.encrypt_with_customer_key(access, key, data_key)
            }
        }
    }

    async fn encrypt_with_kms(
        &self,
        access: &BucketAccess,
        kms: &KmsRequest,
        data_key: DataKey,
    ) -> Result<ObjectEncryption, S3Error> {
        let key = kms.key.as_deref().unwrap_or(DEFAULT_KEY);
        self.check_kms(access, "kms:GenerateDataKey", key)?;
        let context = kms.context.to_json();
        let row = wire::Encryption {
            mode: EncryptionMode::Kms.into(),
            key: key.to_owned(),
            context: context.clone(),
            bucket_key: kms.bucket_key == Some(true),
            ..Default::default()
        };
        let bound = bound(access, &kms.context);
        let sealed_key = self.seal_data_key(&row, &data_key, &bound).await?;
        Ok(ObjectEncryption {
            data_key,
            shown: ShownEncryption::Kms {
                key: self.kms_arn(access, key),
                context: Some(context).filter(|context| !context.is_empty()),
                bucket_key: row.bucket_key,
            },
            row: wire::Encryption { sealed_key, ..row },
        })
    }

    fn encrypt_with_customer_key(
        &self,
        access: &BucketAccess,
        key: &CustomerKey,
        data_key: DataKey,
    ) -> Result<ObjectEncryption, S3Error> {
        let outer = DataKey::from_bytes(key.as_bytes()).ok_or(Code::InternalError)?;
        let context = bound(access, &EncryptionContext::default()).to_json();
        let sealed = outer.seal(&data_key, context.as_bytes(), self.entropy.as_ref());
        let sealed_key = sealed.map_err(|_| S3Error::new(Code::InternalError))?;
        Ok(ObjectEncryption {
            data_key,
            row: wire::Encryption {
                mode: EncryptionMode::Customer.into(),
                sealed_key: sealed_key.into(),
                ..Default::default()
            },
            shown: ShownEncryption::Customer { md5: key.md5() },
        })
    }

    /// Authorizes the use of a KMS key. Everyone may use the default key, as on AWS.
    ///
    /// # Errors
    /// `AccessDenied`.
    pub(super) fn check_kms(
        &self,
        access: &BucketAccess,
        action: &str,
        key: &str,
    ) -> Result<(), S3Error> {
        if key == DEFAULT_KEY {
            return Ok(());
        }
        let account = access.user().account();
        let arn = self.arn_in(account, key);
        self.identities
            .check_own(access.origin(), action, Resource::Other(&arn))
    }

    /// Returns the ARN by which responses name a KMS key, also if the request had its ID. Every account can use every
    /// key, so it is named as one of the owner of the bucket.
    pub(crate) fn kms_arn(&self, access: &BucketAccess, key: &str) -> String {
        let bucket = access.bucket();
        self.arn_in(owner_of(bucket), key)
    }

    fn arn_in(&self, account: Account, key: &str) -> String {
        format!("arn:aws:kms:{}:{account}:key/{key}", self.region)
    }
}
