//! The columns of a report, with the names of AWS, and their values.

use cairn_objects::digest::Algorithm;
use cairn_objects::settings::InventoryConfiguration;
use cairn_objects::{Timestamp, VersionId};
use cairn_service::replication::ReplicationStatus;
use cairn_service::storage_classes;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::{EncryptionMode, RetentionMode};

/// The type of the values of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Type {
    Text,
    Number,
    Time,
    Flag,
}

/// A value of a report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Value<'a> {
    None,
    /// The key of an object, which CSV files contain in encoded form.
    Key(&'a str),
    Text(&'a str),
    Id(VersionId),
    Number(u64),
    Time(Timestamp),
    Flag(bool),
}

/// What a column contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Field {
    Bucket,
    Key,
    VersionId,
    IsLatest,
    IsDeleteMarker,
    Size,
    LastModified,
    Etag,
    StorageClass,
    IsMultipart,
    Replication,
    Encryption,
    RetainUntil,
    LockMode,
    LegalHold,
    AccessTier,
    BucketKey,
    Checksum,
    Owner,
}

/// A column of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Column {
    field: Field,
    /// The name in CSV files and configurations.
    pub(super) name: &'static str,
    /// The name in Parquet files.
    pub(super) parquet: &'static str,
    pub(super) kind: Type,
}

const fn column(field: Field, name: &'static str, parquet: &'static str, kind: Type) -> Column {
    Column {
        field,
        name,
        parquet,
        kind,
    }
}

/// All columns, in the order of AWS.
#[rustfmt::skip]
const COLUMNS: [Column; 19] = [
    column(Field::Bucket, "Bucket", "bucket", Type::Text),
    column(Field::Key, "Key", "key", Type::Text),
    column(Field::VersionId, "VersionId", "version_id", Type::Text),
    column(Field::IsLatest, "IsLatest", "is_latest", Type::Flag),
    column(Field::IsDeleteMarker, "IsDeleteMarker", "is_delete_marker", Type::Flag),
    column(Field::Size, "Size", "size", Type::Number),
    column(Field::LastModified, "LastModifiedDate", "last_modified_date", Type::Time),
    column(Field::Etag, "ETag", "e_tag", Type::Text),
    column(Field::StorageClass, "StorageClass", "storage_class", Type::Text),
    column(Field::IsMultipart, "IsMultipartUploaded", "is_multipart_uploaded", Type::Flag),
    column(Field::Replication, "ReplicationStatus", "replication_status", Type::Text),
    column(Field::Encryption, "EncryptionStatus", "encryption_status", Type::Text),
    column(Field::RetainUntil, "ObjectLockRetainUntilDate", "object_lock_retain_until_date", Type::Time),
    column(Field::LockMode, "ObjectLockMode", "object_lock_mode", Type::Text),
    column(Field::LegalHold, "ObjectLockLegalHoldStatus", "object_lock_legal_hold_status", Type::Text),
    column(Field::AccessTier, "IntelligentTieringAccessTier", "intelligent_tiering_access_tier", Type::Text),
    column(Field::BucketKey, "BucketKeyStatus", "bucket_key_status", Type::Text),
    column(Field::Checksum, "ChecksumAlgorithm", "checksum_algorithm", Type::Text),
    column(Field::Owner, "ObjectOwner", "object_owner", Type::Text),
];

/// A version in a report.
#[derive(Clone, Copy, Debug)]
pub(super) struct Listed<'a> {
    pub(super) bucket: &'a wire::Bucket,
    pub(super) key: &'a str,
    pub(super) version: &'a wire::ListedVersion,
    pub(super) is_latest: bool,
    pub(super) replication: Option<ReplicationStatus>,
}

impl Column {
    /// Returns the columns that a configuration asks for.
    pub(super) fn of(configuration: &InventoryConfiguration) -> Vec<Self> {
        let is_asked = |column: &Self| match column.field {
            Field::Bucket | Field::Key => true,
            Field::VersionId | Field::IsLatest | Field::IsDeleteMarker => {
                configuration.has_all_versions()
            }
            _ => configuration.has_field(column.name),
        };
        COLUMNS.into_iter().filter(is_asked).collect()
    }

    /// Returns whether each row has a value.
    pub(super) fn is_required(self) -> bool {
        matches!(self.field, Field::Bucket | Field::Key)
    }

    /// Returns whether the column needs [`Listed::replication`], which a listing does not tell.
    pub(super) fn is_replication(self) -> bool {
        self.field == Field::Replication
    }

    /// Returns the value of the column for a version.
    pub(super) fn value<'a>(self, listed: &Listed<'a>) -> Value<'a> {
        let version = listed.version;
        match self.field {
            Field::Bucket => Value::Text(&listed.bucket.name),
            Field::Key => Value::Key(listed.key),
            Field::VersionId => Value::Id(VersionId::of_row(version.versioned, &version.version)),
            Field::IsLatest => Value::Flag(listed.is_latest),
            Field::IsDeleteMarker => Value::Flag(version.delete_marker),
            Field::LastModified => Value::Time(Timestamp::from_millis(version.modified_ms)),
            Field::Owner if version.owner.is_empty() => Value::Text(&listed.bucket.owner),
            Field::Owner => Value::Text(&version.owner),
            Field::Replication => match listed.replication {
                Some(status) => Value::Text(status.name()),
                None => Value::None,
            },
            // A delete marker has no other fields.
            _ if version.delete_marker => Value::None,
            Field::Size => Value::Number(version.length),
            Field::Etag => Value::Text(&version.etag),
            Field::StorageClass => Value::Text(storage_classes::shown(&version.storage_class)),
            Field::IsMultipart => Value::Flag(version.multipart),
            Field::Encryption => Value::Text(match version.encryption() {
                EncryptionMode::None => "NOT-SSE",
                EncryptionMode::S3 => "SSE-S3",
                EncryptionMode::Kms => "SSE-KMS",
                EncryptionMode::Customer => "SSE-C",
            }),
            Field::BucketKey => match (version.encryption(), version.bucket_key) {
                (EncryptionMode::Kms, true) => Value::Text("ENABLED"),
                (EncryptionMode::Kms, false) => Value::Text("DISABLED"),
                _ => Value::None,
            },
            Field::Checksum => {
                let algorithm = Algorithm::from_name(&version.checksum_algorithm);
                algorithm.map_or(Value::None, |one| Value::Text(one.name()))
            }
            Field::RetainUntil | Field::LockMode | Field::LegalHold => self.lock(version),
            // Cairn has no access tiers.
            Field::AccessTier => Value::None,
        }
    }

    fn lock(self, version: &wire::ListedVersion) -> Value<'static> {
        let lock = version.lock.as_ref();
        let retention = lock.and_then(|lock| lock.retention.as_ref());
        match (self.field, retention) {
            (Field::LegalHold, _) => {
                if lock.is_some_and(|lock| lock.legal_hold) {
                    Value::Text("On")
                } else {
                    Value::Text("Off")
                }
            }
            (Field::RetainUntil, Some(retention)) => {
                Value::Time(Timestamp::from_millis(retention.until_ms))
            }
            (Field::LockMode, Some(retention)) => match retention.mode() {
                RetentionMode::Governance => Value::Text("Governance"),
                RetentionMode::Compliance => Value::Text("Compliance"),
                RetentionMode::None => Value::None,
            },
            _ => Value::None,
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Returns the columns of a report on current versions with these optional fields.
    pub(in crate::inventory) fn columns(fields: &[&str]) -> Vec<Column> {
        let is_asked = |column: &Column| column.is_required() || fields.contains(&column.name);
        COLUMNS.into_iter().filter(is_asked).collect()
    }

    #[test]
    fn checksums_have_the_names_of_headers() {
        let version = wire::ListedVersion {
            checksum_algorithm: "crc64nvme".to_owned(),
            ..Default::default()
        };
        let listed = Listed {
            bucket: &wire::Bucket::default(),
            key: "a",
            version: &version,
            is_latest: true,
            replication: None,
        };
        let column = columns(&["ChecksumAlgorithm"]).pop().unwrap();
        assert_eq!(column.value(&listed), Value::Text("CRC64NVME"));
    }

    #[test]
    fn a_delete_marker_has_a_time_and_no_size() {
        let bucket = wire::Bucket {
            name: "photos".to_owned(),
            owner: "alice".to_owned(),
            ..Default::default()
        };
        let version = wire::ListedVersion {
            delete_marker: true,
            modified_ms: 5,
            ..Default::default()
        };
        let listed = Listed {
            bucket: &bucket,
            key: "a",
            version: &version,
            is_latest: true,
            replication: None,
        };
        let fields = ["Size", "LastModifiedDate", "ObjectOwner"];
        let values = columns(&fields).into_iter().map(|one| one.value(&listed));
        assert_eq!(
            values.collect::<Vec<_>>(),
            [
                Value::Text("photos"),
                Value::Key("a"),
                Value::None,
                Value::Time(Timestamp::from_millis(5)),
                Value::Text("alice"),
            ]
        );
    }
}
