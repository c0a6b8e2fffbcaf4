//! The KMS keys that encrypt objects.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::typed;

/// Creates a KMS key.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewKmsKey {
    /// The ID of the key.
    #[schema(max_length = 128)]
    pub id: String,
}

/// Changes a KMS key.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct KmsKeyChange {
    /// What happens to the key.
    pub change: KmsKeyAction,
    /// Only for `delete`: the days until the deletion, 30 by default.
    #[serde(default, deserialize_with = "typed::days")]
    pub after_days: Option<u64>,
}

/// What can be done to a KMS key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum KmsKeyAction {
    /// New objects get a new version of the key.
    Rotate,
    /// The key works again, and is not deleted.
    Enable,
    /// The objects of the key cannot be read.
    Disable,
    /// The key is disabled now and deleted later.
    Delete,
}

impl KmsKeyAction {
    /// Returns the name that the value has in JSON.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Rotate => "rotate",
            Self::Enable => "enable",
            Self::Disable => "disable",
            Self::Delete => "delete",
        }
    }
}

/// Whether a KMS key can be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum KmsKeyStatus {
    /// It works.
    Enabled,
    /// It does not work until it is enabled.
    Disabled,
    /// It is disabled, and will be deleted.
    Deleting,
    /// It is gone permanently.
    Deleted,
}

impl KmsKeyStatus {
    /// Returns the name that the value has in JSON.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Enabled => "enabled",
            Self::Disabled => "disabled",
            Self::Deleting => "deleting",
            Self::Deleted => "deleted",
        }
    }
}

/// A KMS key, without its key material.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct KmsKey {
    /// The ID of the key.
    pub id: String,
    /// Whether it can be used.
    pub status: KmsKeyStatus,
    /// The number of its versions.
    pub versions: usize,
    /// When it got its newest version.
    #[schema(format = DateTime)]
    pub rotated: Option<String>,
    /// When it will be deleted.
    #[schema(format = DateTime)]
    pub deleted_after: Option<String>,
}

/// All KMS keys.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct KmsKeys {
    /// The keys.
    pub keys: Vec<KmsKey>,
}

/// Rotates the master key, or prepares its rotation.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MasterKeyChange {
    /// What happens.
    pub step: RotationStep,
    /// Only for `rotate`: the proof of a copy of the new key, as for backups.
    /// It is required if the key is on a data disk, or the store has a backup target.
    #[serde(default)]
    pub key_proof: Option<String>,
}

/// A step of the rotation of the master key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RotationStep {
    /// Checks that every voter has a new key. A store that keeps its own key generates the new key first.
    Prepare,
    /// Makes the new key active.
    Rotate,
}

/// The master key after a step of its rotation.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct MasterKeyRotation {
    /// The number of the active key. The first key of a store has the number 1.
    pub active_key: usize,
    /// The key file on the leader, if there is one.
    pub file: Option<String>,
    /// Whether a rotation needs the proof of a copy.
    pub needs_copy: bool,
    /// The number of KMS keys that got a new version.
    pub renewed_kms_keys: usize,
    /// The other sites that have not confirmed the new key of this site, and may still accept the old key. It is absent if the
    /// store is no site, and after `prepare`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unconfirmed_sites: Option<Vec<String>>,
}
