//! Chooses the service that keeps a KMS key.

use cairn_data::key_service::KeyService;
use cairn_model::kms_key::is_in_vault;
use cairn_objects::encryption::{EncryptionContext, kms_key_id};
use cairn_objects::{Code, S3Error};

use crate::Service;

impl Service {
    /// Checks that a KMS key, which is named as in a request, can encrypt new objects.
    ///
    /// # Errors
    /// `InvalidArgument`, and the errors of [`KeyService::generate_data_key`].
    pub async fn check_kms_key(&self, name: &str) -> Result<(), S3Error> {
        if let Some(key) = kms_key_id(name)? {
            let context = EncryptionContext::default();
            let service = self.key_service(&key)?;
            service.generate_data_key(&key, &context).await?;
        }
        Ok(())
    }

    /// Returns the service that keeps a KMS key.
    ///
    /// # Errors
    /// `ServiceUnavailable` if the key is in Vault, and this gateway is not connected to it. Another one may be.
    pub(super) fn key_service(&self, key: &str) -> Result<&dyn KeyService, S3Error> {
        if !is_in_vault(key) {
            return Ok(self);
        }
        let missing = "The KMS key is in Vault, and this gateway has no --vault-url.";
        let missing = || S3Error::because(Code::ServiceUnavailable, missing);
        self.vault.as_deref().ok_or_else(missing)
    }
}
