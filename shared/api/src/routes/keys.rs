//! The routes for KMS keys and the master key.

use crate::kms_keys;

routes! {
    tag "keys" as KEYS_ROUTES;

    /// Lists the KMS keys
    ListKeys: Get "/v1/keys" -> 200 kms_keys::KmsKeys;
        access Operator(ReadKmsKeys);

    /// Creates a KMS key
    CreateKey: Post "/v1/keys" -> 200 kms_keys::KmsKey;
        access Operator(ManageKmsKeys);
        request kms_keys::NewKmsKey = {"id": "photos"};

    /// Shows a KMS key
    ShowKey: Get "/v1/keys/{*id}" -> 200 kms_keys::KmsKey;
        access Operator(ReadKmsKeys);
        path id = "photos", about("The ID, which can contain slashes.");

    /// Rotates, enables, disables or deletes a KMS key
    ChangeKey: Post "/v1/keys/{*id}" -> 200 kms_keys::KmsKey;
        access Operator(ManageKmsKeys);
        path id = "photos", about("The ID, which can contain slashes.");
        request kms_keys::KmsKeyChange = {"change": "rotate"};

    /// Rotates the master key, or prepares its rotation
    RotateMasterKey: Post "/v1/master-key" -> 200 kms_keys::MasterKeyRotation;
        access Operator(ManageKmsKeys);
        request kms_keys::MasterKeyChange = {"step": "prepare"};
}
