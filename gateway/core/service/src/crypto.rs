//! The encryption of objects.
//!
//! ```text
//!   KMS key ─────────> wrapping key ─────────> data key ─────────> one key for each body
//!   in the metadata    of one object, or       of one object       derived, so nothing
//!   (managed_keys)     shared by those of a    or upload           is stored
//!                      bucket (bucket key)
//! ```
//!
//! The row of an object has its data key, encrypted with the wrapping key, and the wrapping key, encrypted with the KMS
//! key. A copy by reference therefore gets a row with the same data key under another KMS key, and no body is written
//! again. With SSE-C, the key of the client encrypts the data key.
//!
//! SSE-S3 uses the key [`DEFAULT_KEY`], which is created when it is needed for the first time. KMS keys can also be in
//! another service, a [`KeyService`](cairn_data::key_service::KeyService).

mod administration;
mod inherited;
mod key_service;
mod managed_keys;
mod master_rotation;
mod new_object;
mod store_default;
mod stored_object;
mod update;
mod wrapping;

use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::stored_form::StoredForm;
use cairn_identity::cache::Cache;
use cairn_keys::{BODY_ID_LEN, BodyCipher, mask_md5, part_digest};
use cairn_model::kms_key::DEFAULT_KEY;
use cairn_objects::digest::etag_digest;
use cairn_objects::encryption::ShownEncryption;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;
use cairn_world::Entropy;

use crate::{BucketAccess, Service};

pub use cairn_keys::DataKey;
pub use cairn_objects::encryption::EncryptionContext;

pub use administration::{KeyChange, KeyError};
pub use master_rotation::proves_active_key;
pub(crate) use store_default::StoreEncryption;
pub(crate) use stored_object::{RecoveredKey, copied_etag};
use wrapping::WrappingKey;

/// The keys that this gateway remembers.
#[derive(Debug)]
pub(crate) struct KnownKeys {
    /// The rows of KMS keys by ID. A key that is disabled is refused within a second.
    managed: Cache<wire::EncryptionKey>,
    /// The bucket keys for new objects, by KMS key and context.
    current: Cache<WrappingKey>,
    /// The bucket keys of stored objects, by their encrypted form.
    stored: Cache<DataKey>,
}

impl Default for KnownKeys {
    fn default() -> Self {
        Self {
            managed: Cache::default(),
            current: Cache::lasting(crate::tuning::BUCKET_KEYS_FOR),
            stored: Cache::lasting(crate::tuning::BUCKET_KEYS_FOR),
        }
    }
}

impl Service {
    /// Returns whether clients may send keys for objects (SSE-C) over unencrypted connections to any gateway of the
    /// cluster.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn allows_customer_keys_over_http(&self) -> Result<bool, S3Error> {
        let view = self.path.views.get().await?;
        Ok(view.customer_keys_over_http)
    }
}

/// The encryption of an object or an upload, with its data key.
#[derive(Clone, Debug)]
pub(crate) struct ObjectEncryption {
    data_key: DataKey,
    /// What the row of the object stores.
    pub(crate) row: wire::Encryption,
    /// What responses say.
    pub(crate) shown: ShownEncryption,
}

impl ObjectEncryption {
    /// Returns the key for readers of the object.
    pub(crate) fn data_key(&self) -> DataKey {
        self.data_key.clone()
    }

    /// Returns the ETag of a body that would have the ETag `plain` without encryption. Only that of SSE-S3 is the same,
    /// as on AWS.
    fn etag(&self, body: &[u8], plain: &str) -> String {
        match self.row.mode() {
            wire::EncryptionMode::S3 => plain.to_owned(),
            _ => masked(&self.data_key, body, plain),
        }
    }
}

/// Returns how a new body is stored. Each one gets a random ID and thereby a key of its own.
pub(crate) fn stored_form(
    encryption: Option<&ObjectEncryption>,
    entropy: &dyn Entropy,
) -> Result<StoredForm, S3Error> {
    let Some(encryption) = encryption else {
        return Ok(StoredForm::Plain);
    };
    let mut body = [0; BODY_ID_LEN];
    entropy.fill(&mut body);
    form_of_body(encryption, body)
}

/// Returns how the body with this ID is stored. One ID must never be used for two contents.
pub(crate) fn form_of_body(
    encryption: &ObjectEncryption,
    body: [u8; BODY_ID_LEN],
) -> Result<StoredForm, S3Error> {
    let cipher = BodyCipher::new(&encryption.data_key, body);
    let cipher = cipher.map_err(|error| {
        tracing::error!(%error, "a body cannot be encrypted");
        S3Error::new(Code::InternalError)
    })?;
    Ok(StoredForm::Encrypted(Arc::new(cipher)))
}

/// Returns the ETag of a new body with this ID, which would be `plain` without encryption.
pub(crate) fn etag(encryption: Option<&ObjectEncryption>, body: &Bytes, plain: String) -> String {
    match encryption {
        Some(encryption) => encryption.etag(body, &plain),
        None => plain,
    }
}

/// Returns the ETag of a new part, which would be `plain` without encryption. A part that is sent again gets the same
/// ETag, so a client can complete the upload with that of either response.
pub(crate) fn part_etag(encryption: Option<&ObjectEncryption>, plain: String) -> String {
    match (encryption, etag_digest(&plain)) {
        (Some(known), Some(md5)) if !has_md5(&known.row) => {
            with_digest(&plain, part_digest(&known.data_key, md5))
        }
        _ => plain,
    }
}

/// Returns whether the ETag of an object with one body is the MD5 of that, although the object is encrypted.
fn has_md5(row: &wire::Encryption) -> bool {
    row.mode() == wire::EncryptionMode::S3 || row.md5_etag
}

/// Returns whether the ETag of an object with this encryption tells nothing about its bytes.
#[must_use]
pub fn hides_md5(row: Option<&wire::Encryption>) -> bool {
    row.is_some_and(|row| !has_md5(row))
}

/// Hides the digest in the ETag of one body, or reveals it. The ETag of another object stays as it is.
fn masked(data_key: &DataKey, body: &[u8], etag: &str) -> String {
    match (etag_digest(etag), body.try_into()) {
        (Some(digest), Ok(body)) => with_digest(etag, mask_md5(data_key, body, digest)),
        _ => etag.to_owned(),
    }
}

/// Returns an ETag of one body with another digest.
fn with_digest(etag: &str, digest: [u8; 16]) -> String {
    let digits = hex::encode(digest);
    let end = etag.get(digits.len()..).unwrap_or_default();
    digits + end
}

/// Returns the context to which the keys of an object are bound: that of the client, and the bucket.
fn bound(access: &BucketAccess, context: &EncryptionContext) -> EncryptionContext {
    bound_to(access.bucket(), context)
}

fn bound_to(bucket: &wire::Bucket, context: &EncryptionContext) -> EncryptionContext {
    let bucket = format!("arn:aws:s3:::{}", bucket.name);
    context.clone().with("aws:s3:arn", bucket)
}

/// Returns the ID of the KMS key of a row.
fn kms_key(row: &wire::Encryption) -> &str {
    match row.mode() {
        wire::EncryptionMode::Kms => row.key.as_str(),
        _ => DEFAULT_KEY,
    }
}
