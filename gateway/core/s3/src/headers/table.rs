//! The table of `x-amz-*` request headers.

use Rule::{Already, ExpectedOwner, Harmless, Missing, OnlyDelete, OnlyRename, Read, Secret};

use crate::error::Code;

/// The rule for a header.
pub(super) enum Rule {
    /// The header is parsed by the operations that use it. Other operations ignore it, as on AWS.
    Read,
    /// The header has no effect on the request.
    Harmless,
    /// The header names the account that must own the bucket.
    ExpectedOwner,
    /// The header has no effect with the values in the first list, in any letter case, because they
    /// describe what is already the case. The second list has values that only AWS supports. Any
    /// other value is refused with the code.
    Already(&'static [&'static str], &'static [&'static str], Code),
    /// The header is allowed in deletions only.
    OnlyDelete,
    /// The header is allowed in renames only. A plain PUT that ignored it would empty the destination.
    OnlyRename,
    /// The header is not supported, whatever its value.
    Missing,
    /// The header is not supported, and its value must not appear in messages or logs.
    Secret,
}

const BOOLEAN: &[&str] = &["true", "false"];

/// The rules by header name, without the common prefix `x-amz-`.
pub(super) const TABLE: &[(&str, Rule)] = &[
    // Signature and framing.
    ("content-sha256", Read),
    ("date", Read),
    ("decoded-content-length", Read),
    ("security-token", Read),
    ("trailer", Read),
    // Checksums.
    ("checksum-algorithm", Read),
    ("checksum-crc32", Read),
    ("checksum-crc32c", Read),
    ("checksum-crc64nvme", Read),
    ("checksum-mode", Read),
    ("checksum-sha1", Read),
    ("checksum-sha256", Read),
    ("checksum-sha512", Read),
    ("checksum-md5", Read),
    ("checksum-xxhash64", Read),
    ("checksum-xxhash3", Read),
    ("checksum-xxhash128", Read),
    ("checksum-type", Read),
    ("mp-object-size", Read),
    ("sdk-checksum-algorithm", Read),
    // Copies and object attributes.
    ("copy-source", Read),
    ("copy-source-if-match", Read),
    ("copy-source-if-modified-since", Read),
    ("copy-source-if-none-match", Read),
    ("copy-source-if-unmodified-since", Read),
    ("copy-source-range", Read),
    ("metadata-directive", Read),
    ("object-annotation-directive", Read),
    ("object-if-match", Read),
    ("source-expected-bucket-owner", Read),
    ("tagging-directive", Read),
    ("website-redirect-location", Read),
    ("max-parts", Read),
    ("object-attributes", Read),
    ("part-number-marker", Read),
    (
        "copy-source-server-side-encryption-customer-algorithm",
        Read,
    ),
    ("copy-source-server-side-encryption-customer-key", Read),
    ("copy-source-server-side-encryption-customer-key-md5", Read),
    // Ownership and access. Only S3 Control reads the account.
    ("account-id", Read),
    ("expected-bucket-owner", ExpectedOwner),
    ("acl", Read),
    (
        // The root user of the account can always replace the policy, so no confirmation is needed.
        "confirm-remove-self-bucket-access",
        Already(BOOLEAN, &[], Code::InvalidArgument),
    ),
    (
        "object-ownership",
        Already(
            // Creating a bucket reads the value.
            &[
                "BucketOwnerEnforced",
                "BucketOwnerPreferred",
                "ObjectWriter",
            ],
            &[],
            Code::InvalidArgument,
        ),
    ),
    ("grant-full-control", Read),
    ("grant-read", Read),
    ("grant-read-acp", Read),
    ("grant-write", Read),
    ("grant-write-acp", Read),
    // The owner always pays.
    (
        "request-payer",
        Already(&["requester"], &[], Code::InvalidArgument),
    ),
    (
        // The operation on notifications reads the value.
        "skip-destination-validation",
        Already(BOOLEAN, &[], Code::InvalidArgument),
    ),
    (
        // The listings read the value.
        "optional-object-attributes",
        Already(&["RestoreStatus"], &[], Code::InvalidArgument),
    ),
    ("storage-class", Read),
    ("transition-default-minimum-object-size", Read),
    (
        "bucket-namespace",
        Already(&["global"], &["account-regional"], Code::InvalidArgument),
    ),
    // Object lock and tags.
    ("bucket-object-lock-enabled", Read),
    (
        // Deletions and changes of retentions read the value.
        "bypass-governance-retention",
        Already(BOOLEAN, &[], Code::InvalidArgument),
    ),
    ("object-lock-legal-hold", Read),
    ("object-lock-mode", Read),
    ("object-lock-retain-until-date", Read),
    ("object-lock-event-hold", Missing),
    ("object-lock-event-hold-duration-days", Missing),
    ("object-lock-event-hold-duration-years", Missing),
    ("bucket-object-lock-token", Secret),
    ("tagging", Read),
    ("mfa", Secret),
    // Encryption. Values are checked after access was decided, because policies test them.
    ("server-side-encryption", Read),
    ("server-side-encryption-aws-kms-key-id", Read),
    ("server-side-encryption-bucket-key-enabled", Read),
    ("server-side-encryption-context", Read),
    ("server-side-encryption-customer-algorithm", Read),
    ("server-side-encryption-customer-key", Read),
    ("server-side-encryption-customer-key-md5", Read),
    // Conditions, appends and renames of directory buckets.
    ("client-token", OnlyRename),
    ("rename-source", OnlyRename),
    ("rename-source-if-match", OnlyRename),
    ("rename-source-if-modified-since", OnlyRename),
    ("rename-source-if-none-match", OnlyRename),
    ("rename-source-if-unmodified-since", OnlyRename),
    ("if-match-initiated-time", Missing),
    ("if-match-last-modified-time", OnlyDelete),
    ("if-match-size", OnlyDelete),
    ("write-offset-bytes", Missing),
    // Information about the client: the C++ SDK sends the version of its API model, and the older
    // Java SDK its accepted encodings.
    ("api-version", Harmless),
    ("te", Harmless),
    ("user-agent", Harmless),
    // Headers that only responses have. Clients such as s3cmd send those of a HEAD request back to change
    // one of them, and AWS ignores the others.
    ("abort-date", Harmless),
    ("abort-rule-id", Harmless),
    ("access-point-alias", Harmless),
    ("archive-status", Harmless),
    ("bucket-arn", Harmless),
    ("bucket-location-name", Harmless),
    ("bucket-location-type", Harmless),
    ("bucket-region", Harmless),
    ("cf-id", Harmless),
    ("cf-pop", Harmless),
    ("copy-source-version-id", Harmless),
    ("delete-marker", Harmless),
    ("error-code", Harmless),
    ("error-message", Harmless),
    ("expiration", Harmless),
    ("id-2", Harmless),
    ("missing-meta", Harmless),
    ("mp-parts-count", Harmless),
    ("multipart-upload-status", Harmless),
    ("object-size", Harmless),
    ("object-version-id", Harmless),
    ("replication-status", Harmless),
    ("request-charged", Harmless),
    ("request-id", Harmless),
    ("restore", Harmless),
    ("restore-output-path", Harmless),
    ("tagging-count", Harmless),
    ("version-id", Harmless),
];
