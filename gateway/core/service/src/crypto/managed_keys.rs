//! KMS keys in the metadata, encrypted with the master key.
//!
//! ```text
//!   encrypted data key    number of the version u32, big-endian | form of DataKey::seal with this version
//! ```

use cairn_boxed::boxed;
use cairn_data::key_service::KeyService;
use cairn_data::metadata::CommitError;
use cairn_keys::{CannotDecrypt, DataKey, open_encryption_key, seal_encryption_key};
use cairn_model::kms_key::DEFAULT_KEY;
use cairn_objects::encryption::EncryptionContext;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::change_encryption_key::Change;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{KeyState, Refusal};

use crate::Service;

#[boxed]
impl KeyService for Service {
    async fn generate_data_key(
        &self,
        key: &str,
        context: &EncryptionContext,
    ) -> Result<(DataKey, Vec<u8>), S3Error> {
        let mut row = match key {
            DEFAULT_KEY => self.default_key().await?,
            named => self.usable_key(named).await?,
        };
        // The rotation was interrupted, or the key was disabled during it.
        if self.has_retired_version(&row).await? {
            row = self.renew_key(&row).await?;
        }
        let version = row.versions.last().ok_or(Code::InternalError)?;
        let outer = self.open_version(key, version).await?;
        let data_key = DataKey::generate(self.entropy.as_ref());
        let context = context.to_json();
        let sealed = outer.seal(&data_key, context.as_bytes(), self.entropy.as_ref());
        let sealed = sealed.map_err(|_| S3Error::new(Code::InternalError))?;
        let encrypted = [&version.number.to_be_bytes()[..], &sealed].concat();
        Ok((data_key, encrypted))
    }

    async fn decrypt_data_key(
        &self,
        key: &str,
        encrypted: &[u8],
        context: &EncryptionContext,
    ) -> Result<DataKey, S3Error> {
        let damaged = |_| {
            tracing::error!(
                key,
                "an encrypted data key belongs to another key or was changed"
            );
            S3Error::new(Code::InternalError)
        };
        let (number, sealed) = encrypted
            .split_first_chunk()
            .ok_or(CannotDecrypt)
            .map_err(damaged)?;
        let number = u32::from_be_bytes(*number);
        let context = context.to_json();
        for _ in 0..2 {
            let row = self.usable_key(key).await?;
            // Two sites can have given the same number to different versions.
            for version in row
                .versions
                .iter()
                .filter(|version| version.number == number)
            {
                let outer = self.open_version(key, version).await?;
                if let Ok(data_key) = outer.open(sealed, context.as_bytes()) {
                    return Ok(data_key);
                }
            }
            // Another gateway or another site may just have added the version.
            self.keys.managed.remove(key);
        }
        Err(damaged(CannotDecrypt))
    }
}

impl Service {
    /// Returns the key `aws/s3`, and creates it if the store lacks it.
    pub(super) async fn default_key(&self) -> Result<wire::EncryptionKey, S3Error> {
        match self.usable_key(DEFAULT_KEY).await {
            Err(missing) if missing.code() == Code::KmsNotFound => self.create_default_key().await,
            found => found,
        }
    }

    /// Returns whether an earlier master key opens the version that would encrypt new objects.
    pub(super) async fn has_retired_version(
        &self,
        row: &wire::EncryptionKey,
    ) -> Result<bool, S3Error> {
        let master = self.identities.master_key().await?;
        Ok(row.versions.last().is_some_and(|last| {
            let open = |key| open_encryption_key(&key, &row.id, last.number, &last.sealed);
            master.predecessors().any(|key| open(key).is_ok())
        }))
    }

    /// Gives a key a version that only the active master key opens, and returns the key.
    #[boxed]
    pub(super) async fn renew_key(
        &self,
        row: &wire::EncryptionKey,
    ) -> Result<wire::EncryptionKey, S3Error> {
        let last = row.versions.last().map_or(0, |version| version.number);
        match self.add_version(&row.id, last + 1).await {
            // Another request was faster, or has changed the state of the key.
            Ok(())
            | Err(CommitError::Refused {
                refusal: Refusal::RowChanged | Refusal::InUse,
                ..
            }) => {}
            Err(refused) => return Err(refused.into()),
        }
        let renewed = self.usable_key(&row.id).await?;
        if self.has_retired_version(&renewed).await? {
            let message = format!(
                "The KMS key {} waits for a version under the new master key.",
                row.id
            );
            return Err(S3Error::because(Code::ServiceUnavailable, message));
        }
        Ok(renewed)
    }

    /// Returns a key that may encrypt and decrypt.
    async fn usable_key(&self, id: &str) -> Result<wire::EncryptionKey, S3Error> {
        let row = self.managed_key(id).await?;
        let state = row.as_ref().map(wire::EncryptionKey::state);
        let (code, why) = match (state, row) {
            (Some(KeyState::Enabled), Some(row)) => return Ok(row),
            (Some(KeyState::Disabled), _) => (Code::KmsDisabled, "is disabled"),
            (Some(KeyState::Deleting), _) => (Code::KmsInvalidState, "will be deleted"),
            (Some(KeyState::Deleted), _) => (Code::KmsNotFound, "was deleted"),
            _ => (Code::KmsNotFound, "does not exist"),
        };
        let message = format!("The KMS key {id} {why}.");
        Err(S3Error::because(code, message).with("KeyId", id))
    }

    /// Returns a key, which may have been read up to a second ago.
    pub(super) async fn managed_key(
        &self,
        id: &str,
    ) -> Result<Option<wire::EncryptionKey>, S3Error> {
        let begun = self.clock.monotonic();
        if let Some(row) = self.keys.managed.get(id, begun) {
            return Ok(Some(row));
        }
        let row = self.read_managed_key(id).await?;
        self.keys.managed.put(id, begun, row.as_ref());
        Ok(row)
    }

    /// Reads a key from the metadata.
    pub(super) async fn read_managed_key(
        &self,
        id: &str,
    ) -> Result<Option<wire::EncryptionKey>, S3Error> {
        let query = wire::GetEncryptionKeys {
            id: id.to_owned(),
            ..Default::default()
        };
        Ok(self.path.metadata.encryption_keys(query).await?.keys.pop())
    }

    /// Creates the key `aws/s3`, which exists without a request.
    async fn create_default_key(&self) -> Result<wire::EncryptionKey, S3Error> {
        match self.add_version(DEFAULT_KEY, 1).await {
            // Another gateway was faster.
            Ok(())
            | Err(CommitError::Refused {
                refusal: Refusal::RowChanged,
                ..
            }) => self.usable_key(DEFAULT_KEY).await,
            Err(refused) => Err(refused.into()),
        }
    }

    /// Adds a version to a key. The first one creates the key.
    ///
    /// # Errors
    /// `RowChanged` if the key has a version with this number.
    pub(super) async fn add_version(&self, id: &str, number: u32) -> Result<(), CommitError> {
        let unavailable = |error: S3Error| CommitError::Unavailable(error.message().to_owned());
        let master = self
            .identities
            .read_master_key()
            .await
            .map_err(unavailable)?;
        let entropy = self.entropy.as_ref();
        let material = DataKey::generate(entropy);
        let sealed = seal_encryption_key(&master, id, number, &material, entropy);
        let sealed = sealed.map_err(|_| CommitError::Protocol("a key cannot be encrypted"))?;
        let version = wire::KeyVersion {
            number,
            sealed: sealed.into(),
            ..Default::default()
        };
        self.change_managed_key(id, Change::Add(version)).await
    }

    pub(super) async fn change_managed_key(
        &self,
        id: &str,
        change: Change,
    ) -> Result<(), CommitError> {
        let command = Command::ChangeEncryptionKey(wire::ChangeEncryptionKey {
            origin: None,
            id: id.to_owned(),
            change: Some(change),
        });
        let session = self.sessions.enter().await?;
        let outcome = session.propose(command).await;
        self.keys.managed.remove(id);
        outcome.map(drop)
    }

    /// Decrypts a version of a key.
    async fn open_version(&self, id: &str, version: &wire::KeyVersion) -> Result<DataKey, S3Error> {
        let master = self.identities.known_master_key().await?;
        let opened = open_encryption_key(&master, id, version.number, &version.sealed);
        if let Ok(key) = opened {
            return Ok(key);
        }
        // The cluster may have another master key than before.
        let master = self.identities.read_master_key().await?;
        let opened = open_encryption_key(&master, id, version.number, &version.sealed);
        opened.map_err(|error| {
            tracing::error!(key = id, %error, "the master key does not decrypt this KMS key");
            S3Error::new(Code::InternalError)
        })
    }
}
