//! The inventories of a bucket: regular reports that list its objects.
//!
//! Clients store and delete one configuration at a time. All of them are one setting.

use cairn_model::limits::{INVENTORY_ID_LEN_MAX, INVENTORY_PREFIX_LEN_MAX, KEY_LEN_MAX};
use serde::{Deserialize, Serialize};

use super::{Check, Document, malformed};
use crate::encryption::{KmsRequest, RequestedEncryption, kms_key_id};
use crate::error::{Code, S3Error};
use crate::names::BucketName;

/// The root element of a configuration.
const ROOT: &str = "InventoryConfiguration";
/// The beginning of the ARN of a bucket.
const ARN: &str = "arn:aws:s3:::";
/// The optional fields of AWS that a report can have.
const FIELDS: [&str; 14] = [
    "BucketKeyStatus",
    "ChecksumAlgorithm",
    "ETag",
    "EncryptionStatus",
    "IntelligentTieringAccessTier",
    "IsMultipartUploaded",
    "LastModifiedDate",
    "ObjectLockLegalHoldStatus",
    "ObjectLockMode",
    "ObjectLockRetainUntilDate",
    "ObjectOwner",
    "ReplicationStatus",
    "Size",
    "StorageClass",
];
/// The others.
const OTHER_FIELDS: [&str; 2] = ["LifecycleExpirationDate", "ObjectAccessControlList"];

/// The inventories of a bucket, sorted by their IDs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Inventories {
    /// The inventories.
    #[serde(rename = "Inventory", default)]
    pub all: Vec<Inventory>,
}

/// A stored inventory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Inventory {
    /// What the client has sent.
    #[serde(rename = "Configuration")]
    pub configuration: InventoryConfiguration,
    /// When it was stored, in milliseconds since 1970. The first report does not wait for the next day.
    #[serde(rename = "StoredMs")]
    pub stored_ms: u64,
}

/// What an inventory lists, how often, and where the reports go.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct InventoryConfiguration {
    #[serde(rename = "Destination")]
    destination: Destination,
    #[serde(rename = "Filter", default, skip_serializing_if = "Option::is_none")]
    filter: Option<Filter>,
    /// The ID, which is unique in the bucket.
    #[serde(rename = "Id")]
    pub id: String,
    #[serde(rename = "IncludedObjectVersions")]
    versions: String,
    #[serde(rename = "IsEnabled")]
    is_enabled: String,
    #[serde(
        rename = "OptionalFields",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    fields: Option<Fields>,
    #[serde(rename = "Schedule")]
    schedule: Frequency,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Destination {
    #[serde(rename = "S3BucketDestination")]
    bucket: BucketDestination,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct BucketDestination {
    #[serde(rename = "AccountId", default, skip_serializing_if = "Option::is_none")]
    account: Option<String>,
    #[serde(rename = "Bucket")]
    arn: String,
    #[serde(
        rename = "Encryption",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    encryption: Option<Encryption>,
    #[serde(rename = "Format")]
    format: String,
    #[serde(rename = "Prefix", default, skip_serializing_if = "Option::is_none")]
    prefix: Option<String>,
}

/// The encryption of the reports. Exactly one field has a value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Encryption {
    #[serde(rename = "SSE-KMS", default, skip_serializing_if = "Option::is_none")]
    kms: Option<Kms>,
    #[serde(rename = "SSE-S3", default, skip_serializing_if = "Option::is_none")]
    s3: Option<S3>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Kms {
    #[serde(rename = "KeyId")]
    key: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct S3 {}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Filter {
    #[serde(rename = "Prefix", default)]
    prefix: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    #[serde(rename = "Field", default, skip_serializing_if = "Vec::is_empty")]
    names: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Frequency {
    #[serde(rename = "Frequency")]
    name: String,
}

/// How often a report is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Schedule {
    /// Every day.
    Daily,
    /// Every Sunday.
    Weekly,
}

/// The format of the files of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Comma-separated values, compressed with gzip.
    Csv,
    /// Apache Parquet.
    Parquet,
}

impl Check for Inventories {
    fn checked(self) -> Result<Self, S3Error> {
        Ok(self)
    }
}

/// Removes the blanks around a text, and checks that it is one of `known`.
fn check_value(element: &str, text: &mut String, known: &[&str]) -> Result<(), S3Error> {
    *text = text.trim().to_owned();
    if known.contains(&text.as_str()) {
        Ok(())
    } else {
        Err(malformed(format_args!(
            "<{element}> is {text:?}, expected one of {}",
            known.join(", ")
        )))
    }
}

impl InventoryConfiguration {
    /// Reads the configuration that a client sends. `id` is the one in the URL.
    ///
    /// # Errors
    /// `MalformedXML`, `IdMismatch`, `InvalidArgument`, `InvalidS3DestinationBucket`, and `NotImplemented` for ORC and
    /// for fields that reports cannot have.
    pub fn read(document: &impl Document, id: &str) -> Result<Self, S3Error> {
        let mut read: Self = document.read(ROOT)?;
        read.id = read.id.trim().to_owned();
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        let has_length = (1..=INVENTORY_ID_LEN_MAX).contains(&read.id.len());
        if !has_length || !read.id.bytes().all(is_allowed) {
            let message = format!(
                "The ID of an inventory has 1 to {INVENTORY_ID_LEN_MAX} letters, digits, hyphens, underscores and dots."
            );
            return Err(S3Error::argument("Id", read.id, message));
        }
        if read.id != id {
            return Err(S3Error::new(Code::IdMismatch));
        }
        check_value(
            "IncludedObjectVersions",
            &mut read.versions,
            &["All", "Current"],
        )?;
        check_value("IsEnabled", &mut read.is_enabled, &["true", "false"])?;
        check_value("Frequency", &mut read.schedule.name, &["Daily", "Weekly"])?;
        if read.prefix().len() > KEY_LEN_MAX {
            let message = format!("The prefix of the filter has more than {KEY_LEN_MAX} bytes.");
            return Err(S3Error::argument("Filter/Prefix", "", message));
        }
        read.fields.take_if(|fields| fields.names.is_empty());
        let mut names = read.fields.iter_mut().flat_map(|fields| &mut fields.names);
        names.try_for_each(check_field)?;
        read.destination.bucket.check()?;
        Ok(read)
    }

    /// Returns whether reports are written.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.is_enabled == "true"
    }

    /// Returns whether older versions and delete markers are listed too.
    #[must_use]
    pub fn has_all_versions(&self) -> bool {
        self.versions == "All"
    }

    /// Returns how often a report is written.
    #[must_use]
    pub fn schedule(&self) -> Schedule {
        if self.schedule.name == "Weekly" {
            Schedule::Weekly
        } else {
            Schedule::Daily
        }
    }

    /// Returns the prefix of the keys that are listed.
    #[must_use]
    pub fn prefix(&self) -> &str {
        self.filter.as_ref().map_or("", |filter| &filter.prefix)
    }

    /// Returns whether a report has an optional field.
    #[must_use]
    pub fn has_field(&self, name: &str) -> bool {
        let mut names = self.fields.iter().flat_map(|fields| &fields.names);
        names.any(|field| field == name)
    }

    /// Returns the name of the bucket that gets the reports.
    #[must_use]
    pub fn target(&self) -> &str {
        let arn = &self.destination.bucket.arn;
        arn.strip_prefix(ARN).unwrap_or(arn)
    }

    /// Returns the number of the account that must own this bucket, if the client has named one.
    #[must_use]
    pub fn target_account(&self) -> Option<&str> {
        self.destination.bucket.account.as_deref()
    }

    /// Returns the beginning of the keys of the reports about a bucket. It ends with a slash.
    #[must_use]
    pub fn target_prefix(&self, bucket: &str) -> String {
        let prefix = self.destination.bucket.prefix.as_deref();
        let prefix = prefix.unwrap_or_default();
        let separator = if prefix.is_empty() || prefix.ends_with('/') {
            ""
        } else {
            "/"
        };
        format!("{prefix}{separator}{bucket}/{}/", self.id)
    }

    /// Returns the format of the reports.
    #[must_use]
    pub fn format(&self) -> Format {
        if self.destination.bucket.format == "Parquet" {
            Format::Parquet
        } else {
            Format::Csv
        }
    }

    /// Returns the encryption of the reports. `None` leaves it to the bucket.
    #[must_use]
    pub fn encryption(&self) -> Option<RequestedEncryption> {
        let encryption = self.destination.bucket.encryption.as_ref()?;
        Some(match &encryption.kms {
            None => RequestedEncryption::S3,
            Some(kms) => RequestedEncryption::Kms(KmsRequest {
                // The name was checked before it was stored.
                key: kms_key_id(&kms.key).unwrap_or_default(),
                ..KmsRequest::default()
            }),
        })
    }
}

fn check_field(name: &mut String) -> Result<(), S3Error> {
    *name = name.trim().to_owned();
    if OTHER_FIELDS.contains(&name.as_str()) {
        return Err(S3Error::not_implemented(format!(
            "The field {name} of inventories"
        )));
    }
    check_value("Field", name, &FIELDS)
}

impl BucketDestination {
    fn check(&mut self) -> Result<(), S3Error> {
        self.arn = self.arn.trim().to_owned();
        let name = self.arn.strip_prefix(ARN).map(BucketName::parse);
        if !matches!(name, Some(Ok(_))) {
            let message = format!("The destination must be the ARN of a bucket, {ARN}NAME.");
            return Err(S3Error::because(Code::InvalidS3DestinationBucket, message));
        }
        if self.format.trim() == "ORC" {
            return Err(S3Error::not_implemented("The format ORC of inventories"));
        }
        check_value("Format", &mut self.format, &["CSV", "Parquet"])?;
        if let Some(account) = &mut self.account {
            *account = account.trim().to_owned();
        }
        let prefix = self.prefix.as_deref().unwrap_or_default();
        if prefix.len() > INVENTORY_PREFIX_LEN_MAX {
            let message = format!(
                "The prefix of the destination has more than {INVENTORY_PREFIX_LEN_MAX} bytes."
            );
            return Err(S3Error::argument("Destination/Prefix", "", message));
        }
        match &self.encryption {
            None => Ok(()),
            Some(encryption) => match (&encryption.kms, &encryption.s3) {
                (Some(kms), None) => kms_key_id(&kms.key).map(drop),
                (None, Some(_)) => Ok(()),
                _ => Err(malformed("<Encryption> needs either <SSE-KMS> or <SSE-S3>")),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::tests::Json;
    use super::*;

    fn document() -> Value {
        json!({
            "Destination": { "S3BucketDestination": { "Bucket": "arn:aws:s3:::reports", "Format": " CSV\n" } },
            "Id": "all", "IncludedObjectVersions": "Current", "IsEnabled": "true",
            "Schedule": { "Frequency": "Daily" },
        })
    }

    fn read(document: Value) -> Result<InventoryConfiguration, Code> {
        let read = InventoryConfiguration::read(&Json(document), "all");
        read.map_err(|refused| refused.code())
    }

    #[test]
    fn a_configuration_says_where_reports_go() {
        let read_with = |prefix: Value| {
            let mut document = document();
            document["Destination"]["S3BucketDestination"]["Prefix"] = prefix;
            read(document).unwrap()
        };
        for (prefix, expected) in [
            (Value::Null, "photos/all/"),
            (json!("a"), "a/photos/all/"),
            (json!("a/"), "a/photos/all/"),
        ] {
            let read = read_with(prefix);
            assert_eq!(read.target_prefix("photos"), expected);
            assert_eq!((read.target(), read.format()), ("reports", Format::Csv));
        }
    }

    #[test]
    fn invalid_configurations_are_refused() {
        for (place, value, code) in [
            ("/Id", json!("other"), Code::IdMismatch),
            ("/Id", json!("a/b"), Code::InvalidArgument),
            ("/IsEnabled", json!("yes"), Code::MalformedXML),
            ("/IncludedObjectVersions", json!("Old"), Code::MalformedXML),
            ("/Schedule/Frequency", json!("Hourly"), Code::MalformedXML),
            (
                "/Destination/S3BucketDestination/Bucket",
                json!("reports"),
                Code::InvalidS3DestinationBucket,
            ),
            (
                "/Destination/S3BucketDestination/Format",
                json!("ORC"),
                Code::NotImplemented,
            ),
            (
                "/Destination/S3BucketDestination/Format",
                json!("TSV"),
                Code::MalformedXML,
            ),
        ] {
            let mut document = document();
            *document.pointer_mut(place).unwrap() = value.clone();
            assert_eq!(read(document), Err(code), "{place} {value}");
        }
        for (field, refused) in [
            ("Size", None),
            ("Colour", Some(Code::MalformedXML)),
            ("LifecycleExpirationDate", Some(Code::NotImplemented)),
        ] {
            let mut document = document();
            document["OptionalFields"] = json!({ "Field": [field] });
            assert_eq!(read(document).err(), refused, "{field}");
        }
    }
}
