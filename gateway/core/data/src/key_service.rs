//! Where KMS keys are kept.

use std::fmt::Debug;

use cairn_boxed::boxed;
use cairn_keys::DataKey;
use cairn_objects::S3Error;
use cairn_objects::encryption::EncryptionContext;

/// A service that keeps KMS keys and uses them, but never gives them away. The cluster itself is one: its keys are in
/// the metadata.
#[boxed]
pub trait KeyService: Debug + Send + Sync {
    /// Creates a data key. Returns it, and the same key encrypted with the KMS key `key`. Decrypting it needs the same
    /// context.
    ///
    /// # Errors
    /// `KMS.NotFoundException`, `KMS.DisabledException`, `KMS.KMSInvalidStateException`, `ServiceUnavailable`.
    async fn generate_data_key(
        &self,
        key: &str,
        context: &EncryptionContext,
    ) -> Result<(DataKey, Vec<u8>), S3Error>;

    /// Decrypts a data key.
    ///
    /// # Errors
    /// As [`KeyService::generate_data_key`], and `InternalError` if `encrypted` was changed or belongs to another key or
    /// context.
    async fn decrypt_data_key(
        &self,
        key: &str,
        encrypted: &[u8],
        context: &EncryptionContext,
    ) -> Result<DataKey, S3Error>;
}
