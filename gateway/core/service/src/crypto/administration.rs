//! Creates and changes KMS keys for an administrator.

use cairn_api::kms_keys::{KmsKey, KmsKeyStatus};
use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_model::kms_key::{DEFAULT_KEY, is_in_vault, is_key_id};
use cairn_model::limits;
use cairn_objects::encryption::KMS_ALIAS;
use cairn_objects::{S3Error, Timestamp};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::change_encryption_key::Change;
use cairn_wire::metadata::{KeyState, Refusal};

use crate::Service;

const DAY_MS: u64 = 24 * 3_600 * 1_000;

/// A change of a KMS key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyChange {
    /// Encrypts new objects with a new version. Older versions still decrypt.
    Rotate,
    /// Makes the key usable, and cancels its deletion.
    Enable,
    /// Makes the key unusable.
    Disable,
    /// Disables the key and deletes it after this number of days.
    Delete(u64),
}

/// Why a KMS key was not created or changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyError {
    /// The request is not valid, for this reason.
    Invalid(String),
    /// There is no such key.
    NoSuchKey,
    /// There is a key with this ID, or there was one.
    Exists,
    /// A key must be enabled to be rotated.
    NotEnabled,
    /// An error that is not specific to keys.
    Other(S3Error),
}

impl From<S3Error> for KeyError {
    fn from(error: S3Error) -> Self {
        Self::Other(error)
    }
}

impl From<CommitError> for KeyError {
    fn from(error: CommitError) -> Self {
        let CommitError::Refused { refusal, .. } = &error else {
            return Self::Other(error.into());
        };
        match refusal {
            Refusal::NoSuchKey => Self::NoSuchKey,
            Refusal::RowChanged => Self::Exists,
            Refusal::InUse => Self::NotEnabled,
            Refusal::TooMany => Self::Invalid(format!(
                "a cluster has at most {} keys, and a key at most {} versions",
                limits::ENCRYPTION_KEYS_MAX,
                limits::ENCRYPTION_KEY_VERSIONS_MAX
            )),
            _ => Self::Other(error.into()),
        }
    }
}

/// Describes a key without its secret.
fn describe(row: wire::EncryptionKey) -> KmsKey {
    let time = |millis| Timestamp::from_millis(millis).to_iso8601();
    KmsKey {
        status: match row.state() {
            KeyState::Enabled => KmsKeyStatus::Enabled,
            KeyState::Disabled => KmsKeyStatus::Disabled,
            KeyState::Deleting => KmsKeyStatus::Deleting,
            KeyState::Deleted => KmsKeyStatus::Deleted,
        },
        versions: row.versions.len(),
        rotated: row.versions.last().map(|version| time(version.created_ms)),
        deleted_after: (row.state() == KeyState::Deleting).then(|| time(row.delete_at_ms)),
        id: row.id,
    }
}

impl Service {
    /// Lists the KMS keys.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn list_keys(&self) -> Result<Vec<KmsKey>, S3Error> {
        let mut all: Vec<KmsKey> = Vec::new();
        loop {
            let query = wire::GetEncryptionKeys {
                id: String::new(),
                after: all.last().map_or_else(String::new, |last| last.id.clone()),
                limit: limits::ENCRYPTION_KEYS_PER_ANSWER,
            };
            let answer = self.path.metadata.encryption_keys(query).await?;
            let is_last = !answer.truncated || answer.keys.is_empty();
            all.extend(answer.keys.into_iter().map(describe));
            if is_last {
                return Ok(all);
            }
        }
    }

    /// Returns a KMS key.
    ///
    /// # Errors
    /// `NoSuchKey`.
    #[boxed]
    pub async fn show_key(&self, id: &str) -> Result<KmsKey, KeyError> {
        let row = self.read_managed_key(id).await?;
        row.map(describe).ok_or(KeyError::NoSuchKey)
    }

    /// Creates a KMS key.
    ///
    /// # Errors
    /// `Invalid`, `Exists`.
    #[boxed]
    pub async fn create_key(&self, id: &str) -> Result<KmsKey, KeyError> {
        if !is_key_id(id) {
            let most = limits::ENCRYPTION_KEY_ID_LEN_MAX;
            let message = format!("the id of a key has 1 to {most} letters, digits and -_./");
            return Err(KeyError::Invalid(message));
        }
        if let Some(key) = id.strip_prefix(KMS_ALIAS) {
            let message = format!("{id} is another name of the key {key}: create {key}");
            return Err(KeyError::Invalid(message));
        }
        if is_in_vault(id) {
            let message = "the keys whose ids begin with vault/ are in Vault: create the key there";
            return Err(KeyError::Invalid(message.to_owned()));
        }
        match self.add_version(id, 1).await {
            // A deleted key keeps its ID.
            Err(CommitError::Refused {
                refusal: Refusal::NoSuchKey | Refusal::InUse,
                ..
            }) => return Err(KeyError::Exists),
            added => added?,
        }
        self.show_key(id).await
    }

    /// Changes a KMS key.
    ///
    /// # Errors
    /// `Invalid`, `NoSuchKey`, `NotEnabled`.
    #[boxed]
    pub async fn change_key(&self, id: &str, change: KeyChange) -> Result<KmsKey, KeyError> {
        if id == DEFAULT_KEY && matches!(change, KeyChange::Disable | KeyChange::Delete(_)) {
            let message = format!(
                "{DEFAULT_KEY} encrypts the objects for which nobody names a key: it can only be rotated"
            );
            return Err(KeyError::Invalid(message));
        }
        let change = match change {
            KeyChange::Rotate => {
                let known = self
                    .read_managed_key(id)
                    .await?
                    .ok_or(KeyError::NoSuchKey)?;
                let last = known.versions.last().map_or(0, |version| version.number);
                return match self.add_version(id, last + 1).await.map_err(KeyError::from) {
                    // Another request has rotated the key at the same time.
                    Ok(()) | Err(KeyError::Exists) => self.show_key(id).await,
                    Err(refused) => Err(refused),
                };
            }
            KeyChange::Enable => Change::Set(KeyState::Enabled.into()),
            KeyChange::Disable => Change::Set(KeyState::Disabled.into()),
            KeyChange::Delete(days) if days <= limits::ENCRYPTION_KEY_DELETION_DAYS_MAX => {
                Change::DeleteAfterMs(days * DAY_MS)
            }
            KeyChange::Delete(_) => {
                let most = limits::ENCRYPTION_KEY_DELETION_DAYS_MAX;
                let message = format!("a key is deleted after at most {most} days");
                return Err(KeyError::Invalid(message));
            }
        };
        self.change_managed_key(id, change).await?;
        self.show_key(id).await
    }
}
