//! What does the same as the operations of MinIO's admin API that do not exist here.

use super::error::{AdminError, short};

/// The beginnings of operations, with what does the same. The first one that fits counts.
const INSTEAD: [(&[&str], &str); 24] = [
    (
        &["heal", "background-heal"],
        "damaged and missing data is repaired by itself. cairn admin cluster shows the disks, and cairn admin job submit \
         verify reads and checks objects",
    ),
    (
        &[
            "config",
            "get-config",
            "set-config",
            "del-config",
            "help-config",
            "clear-config",
            "list-config",
            "restore-config",
        ],
        "the options of cairn server configure it, and cairn server --help lists them",
    ),
    (
        &["service", "update"],
        "systemd or Kubernetes restarts and updates the servers",
    ),
    (
        &["log"],
        "the servers write their log to the standard error output",
    ),
    (
        &["top"],
        "the metrics at /metrics count the requests in progress, and there are no locks",
    ),
    (
        &["scanner", "metrics"],
        "the metrics are at /metrics, and cairn admin bucket usage shows what buckets contain",
    ),
    (
        &["rebalance"],
        "data moves to new disks by itself. cairn admin cluster shows what is moving",
    ),
    (
        &["pools"],
        "cairn admin disk leave empties a disk, and cairn admin node remove removes a node",
    ),
    (
        &["site-replication"],
        "cairn site token and cairn site join connect sites that share buckets, users and settings, and cairn site list \
         shows their state",
    ),
    (
        &[
            "replication",
            "set-remote-target",
            "list-remote-targets",
            "remove-remote-target",
        ],
        "cairn admin target add names another store, aws s3api put-bucket-replication replicates a bucket to it, and \
         cairn admin replication shows the progress",
    ),
    (
        &["tier"],
        "objects stay in the cluster. cairn admin storage-class gives storage classes a coding of their own",
    ),
    (
        &["idp/ldap", "idp-config/ldap"],
        "--ldap-url and the other LDAP options of cairn server configure the directory",
    ),
    (
        &["idp/openid", "idp-config"],
        "identity providers are managed with aws iam create-open-id-connect-provider",
    ),
    (
        &[
            "start-job",
            "list-jobs",
            "status-job",
            "describe-job",
            "cancel-job",
        ],
        "cairn admin job submits, shows and cancels jobs",
    ),
    (&["kms"], "cairn admin kms-key manages the KMS keys"),
    (
        &["export-iam"],
        "cairn admin backup copies all metadata, with users and policies",
    ),
    (
        &["import-iam"],
        "cairn admin import-iam creates the users of a MinIO deployment",
    ),
    (
        &["export-bucket-metadata"],
        "cairn admin backup copies all metadata, with the settings of buckets",
    ),
    (
        &["import-bucket-metadata"],
        "cairn admin import --all copies buckets with their settings",
    ),
    (
        &["healthinfo", "obdinfo", "inspect-data", "storageinfo"],
        "cairn doctor and cairn admin cluster describe the state of the servers",
    ),
    (
        &["profile", "profiling", "speedtest"],
        "the metrics at /metrics show how long requests take",
    ),
    (&["force-unlock"], "there are no locks that could be left"),
    (
        &["revoke-tokens", "temporary-account-info"],
        "temporary credentials end when their user is disabled or removed",
    ),
    (
        &["accountinfo"],
        "aws sts get-caller-identity tells who calls, and GET /v1/permissions what the caller may do",
    ),
];

/// Returns the error for an operation that does not exist.
pub(super) fn refusal(operation: &str) -> AdminError {
    let fits = |start: &&str| {
        let rest = operation.strip_prefix(*start);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '-']))
    };
    let mut known = INSTEAD.iter();
    let instead = known.find(|(starts, _)| starts.iter().any(&fits));
    let instead = instead.map_or(
        "cairn admin --help lists what can be administered",
        |(_, instead)| instead,
    );
    let operation = short(operation);
    AdminError::not_implemented(format!(
        "Cairn does not have the operation {operation} of MinIO: {instead}."
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_names_what_does_the_same() {
        for (operation, expected) in [
            ("heal/", "cairn admin cluster"),
            ("heal/photos/2026", "cairn admin cluster"),
            ("get-config-kv", "cairn server"),
            ("pools/decommission", "cairn admin disk leave"),
            ("site-replication/add", "cairn site join"),
            ("set-remote-target", "cairn admin target add"),
            ("import-iam-v2", "cairn admin import-iam"),
            ("log", "log"),
            ("invented", "cairn admin --help"),
        ] {
            let message = refusal(operation).message;
            assert!(message.contains(expected), "{operation}: {message}");
        }
    }
}
