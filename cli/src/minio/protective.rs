//! The variables of MinIO that protect data or restrict access, and that Cairn does not read.

use cairn_model::typed;

/// The values with which a variable protects something.
#[derive(Clone, Copy)]
enum Protects {
    WhenSet,
    WhenOff,
}

const KMS_REMEDY: &str = "Remove the variable. Cairn protects its keys with a master key, which stays off the data disks if you supply it: set CAIRN_MASTER_KEY to the output of `openssl rand -hex 32` before the first start";
const POLICY_REMEDY: &str =
    "Remove the variable, and write the plugin's rules as IAM policies or bucket policies";
const AUDIT_REMEDY: &str = "Remove the variable, and set CAIRN_AUDIT_LOG";

/// The beginnings of the names, because MinIO appends `_FILE` or the name of a target, and what the operator can do.
const VARIABLES: [(&str, Protects, &str); 8] = [
    ("MINIO_KMS_SECRET_KEY", Protects::WhenSet, KMS_REMEDY),
    ("MINIO_KMS_KES_ENDPOINT", Protects::WhenSet, KMS_REMEDY),
    ("MINIO_KMS_SERVER", Protects::WhenSet, KMS_REMEDY),
    ("MINIO_POLICY_PLUGIN_URL", Protects::WhenSet, POLICY_REMEDY),
    ("MINIO_POLICY_OPA_URL", Protects::WhenSet, POLICY_REMEDY),
    (
        "MINIO_AUDIT_WEBHOOK_ENDPOINT",
        Protects::WhenSet,
        AUDIT_REMEDY,
    ),
    ("MINIO_AUDIT_KAFKA_BROKERS", Protects::WhenSet, AUDIT_REMEDY),
    (
        "MINIO_API_ROOT_ACCESS",
        Protects::WhenOff,
        "Remove the variable, and keep the root credentials secret, because Cairn cannot disable them",
    ),
];

/// MinIO's image sets `MINIO_KMS_SECRET_KEY_FILE` to this name of a file that need not exist. Tools that recreate a
/// container with another image keep the variable.
const DEFAULT_KEY_FILE: &str = "kms_master_key";

/// Returns what the operator can do, if MinIO would protect something with this value of a variable.
pub(super) fn remedy(name: &str, value: &str) -> Option<&'static str> {
    let (_, protects, remedy) = VARIABLES
        .iter()
        .find(|(start, ..)| name.starts_with(start))?;
    let is_protective = match protects {
        Protects::WhenSet => value != DEFAULT_KEY_FILE,
        Protects::WhenOff => typed::switch(value) == Ok(false),
    };
    is_protective.then_some(*remedy)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_values_that_protect_something_count() {
        for (name, value, is_protective) in [
            ("MINIO_KMS_SECRET_KEY", "key:AAAA", true),
            ("MINIO_KMS_SECRET_KEY_FILE", "/run/secrets/kms", true),
            ("MINIO_KMS_SECRET_KEY_FILE", DEFAULT_KEY_FILE, false),
            ("MINIO_AUDIT_WEBHOOK_ENDPOINT_SIEM", "https://siem", true),
            ("MINIO_API_ROOT_ACCESS", "off", true),
            ("MINIO_API_ROOT_ACCESS", "on", false),
            ("MINIO_UPDATE", "off", false),
        ] {
            assert_eq!(
                remedy(name, value).is_some(),
                is_protective,
                "{name}={value}"
            );
        }
    }
}
