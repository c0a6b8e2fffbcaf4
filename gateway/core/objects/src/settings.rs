//! The settings of buckets: the table of all of them, and one type for each.
//!
//! A setting is stored as JSON with the element names of S3. All values are text, as in XML, so a
//! protocol can read and render every setting with the same code. A field that a build does not know
//! is refused: new fields come with a new feature level.
//!
//! A new setting needs a file with its type, a row in this table, and its operations in the table of
//! the protocol.

mod acl;
mod cors;
mod default_storage_class;
mod encryption;
mod import_source;
mod inventory;
mod lifecycle;
mod logging;
mod notification;
mod ownership_controls;
mod policy;
mod public_access_block;
mod replication;
mod tagging;
mod website;

use std::fmt::Display;

use cairn_model::limits::BUCKET_SETTING_LEN_MAX;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Deserializer, Serialize};

pub use acl::{AclGrant, BucketAcl};
pub use cors::{Cors, CorsRequest, CorsRule};
pub use default_storage_class::DefaultStorageClass;
pub use encryption::{BlockedTypes, BucketEncryption, DefaultEncryption, EncryptionRule};
pub use import_source::ImportSource;
pub use inventory::{Format, Inventories, Inventory, InventoryConfiguration, Schedule};
pub use lifecycle::Lifecycle;
pub use logging::{BucketLogging, LogGrant, LogObject, LogTarget};
pub use notification::{Notification, NotificationRule, ObjectEvent, encoded_key};
pub use ownership_controls::{OwnershipControls, OwnershipRule};
pub use policy::BucketPolicy;
pub use public_access_block::PublicAccessBlock;
pub use replication::{Candidate, DestinationBucket, Replication, ReplicationRule};
pub(crate) use tagging::check_tags;
pub use tagging::{Tag, TagSet, Tagging};
pub use website::{Destination, Website};

use crate::error::{Code, S3Error};

/// A document in the format of a protocol.
pub trait Document {
    /// Parses the document, whose root element is `root`.
    ///
    /// # Errors
    /// `MalformedXML`, with the position.
    fn read<T: DeserializeOwned>(&self, root: &str) -> Result<T, S3Error>;
}

/// The rules of a setting that its type cannot express.
trait Check: Sized {
    /// Returns the setting without meaningless blanks.
    ///
    /// # Errors
    /// The error that S3 has for an invalid value.
    fn checked(self) -> Result<Self, S3Error>;
}

/// Refuses a setting that is too long for its row. `name` is its name in the message.
fn check_length(name: &str, setting: &impl Serialize) -> Result<(), S3Error> {
    let length = serde_json::to_vec(setting).map_or(0, |json| json.len());
    if length <= BUCKET_SETTING_LEN_MAX {
        return Ok(());
    }
    let message = format!(
        "The {name} configuration takes {length} bytes. The maximum is {BUCKET_SETTING_LEN_MAX}."
    );
    Err(S3Error::because(Code::InvalidRequest, message))
}

/// Defines the settings: the number in stored rows, which is never used again, the type, the field
/// of [`Settings`], the query parameter, the root element, and the error for a missing setting.
macro_rules! settings {
    ($($number:literal $kind:ident $field:ident $parameter:literal $root:literal $missing:ident;)*) => {
        /// A kind of setting. The names are those of the types.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Kind {
            $(#[doc = concat!("`?", $parameter, "`.")] $kind,)*
        }

        /// A setting.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Setting {
            $(#[doc = concat!("`?", $parameter, "`.")] $kind($kind),)*
        }

        /// All settings of a bucket.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct Settings {
            $(#[doc = concat!("`?", $parameter, "`.")] pub $field: Option<$kind>,)*
        }

        impl Kind {
            /// Every kind.
            pub const ALL: &'static [Self] = &[$(Self::$kind),*];

            /// Returns the number in stored rows.
            #[must_use]
            pub fn number(self) -> u32 {
                match self { $(Self::$kind => $number,)* }
            }

            /// Returns the query parameter that selects the operations of the setting.
            #[must_use]
            pub fn parameter(self) -> &'static str {
                match self { $(Self::$kind => $parameter,)* }
            }

            /// Returns the name of the root element.
            #[must_use]
            pub fn root(self) -> &'static str {
                match self { $(Self::$kind => $root,)* }
            }

            /// Returns the error code for a bucket without the setting.
            #[must_use]
            pub fn missing(self) -> Code {
                match self { $(Self::$kind => Code::$missing,)* }
            }

            /// Reads a setting that a client sends.
            ///
            /// # Errors
            /// `MalformedXML` with the position, or the error that S3 has for an invalid value.
            pub fn read(self, document: &impl Document) -> Result<Setting, S3Error> {
                match self {
                    $(Self::$kind => {
                        let read: $kind = document.read(self.root())?;
                        read.checked().map(Setting::$kind)
                    })*
                }
            }
        }

        impl Setting {
            /// Returns the kind of the setting.
            #[must_use]
            pub fn kind(&self) -> Kind {
                match self { $(Self::$kind(_) => Kind::$kind,)* }
            }

            /// Returns the setting as it is stored.
            ///
            /// # Errors
            /// The setting cannot be represented in JSON, which is a bug.
            pub fn to_json(&self) -> serde_json::Result<serde_json::Value> {
                match self { $(Self::$kind(setting) => serde_json::to_value(setting),)* }
            }
        }

        impl Settings {
            /// Adds a stored setting.
            ///
            /// # Errors
            /// The document is damaged, or a newer build has written it.
            pub fn add(&mut self, number: u32, json: &[u8]) -> Result<(), Unreadable> {
                match number {
                    $($number => self.$field = Some(parse(number, json)?),)*
                    _ => return Err(Unreadable { number, why: "the kind is unknown".to_owned() }),
                }
                Ok(())
            }

            /// Returns a setting, if the bucket has it.
            #[must_use]
            pub fn get(&self, kind: Kind) -> Option<Setting> {
                match kind { $(Kind::$kind => self.$field.clone().map(Setting::$kind),)* }
            }
        }
    };
}

// One row per line keeps the table readable.
#[rustfmt::skip]
settings! {
    1 Cors cors "cors" "CORSConfiguration" NoSuchCORSConfiguration;
    2 Tagging tagging "tagging" "Tagging" NoSuchTagSet;
    3 OwnershipControls ownership_controls "ownershipControls" "OwnershipControls" OwnershipControlsNotFoundError;
    4 PublicAccessBlock public_access_block "publicAccessBlock" "PublicAccessBlockConfiguration" NoSuchPublicAccessBlockConfiguration;
    5 BucketPolicy policy "policy" "Policy" NoSuchBucketPolicy;
    6 BucketAcl acl "acl" "AccessControlPolicy" InternalError;
    7 Website website "website" "WebsiteConfiguration" NoSuchWebsiteConfiguration;
    8 Notification notification "notification" "NotificationConfiguration" InternalError;
    9 BucketEncryption encryption "encryption" "ServerSideEncryptionConfiguration" ServerSideEncryptionConfigurationNotFoundError;
    10 Lifecycle lifecycle "lifecycle" "LifecycleConfiguration" NoSuchLifecycleConfiguration;
    11 DefaultStorageClass default_class "default-storage-class" "DefaultStorageClassConfiguration" InternalError;
    12 Inventories inventories "inventory" "ListInventoryConfigurationsResult" NoSuchConfiguration;
    13 BucketLogging logging "logging" "BucketLoggingStatus" InternalError;
    14 ImportSource import_source "import-source" "ImportSource" InternalError;
    15 Replication replication "replication" "ReplicationConfiguration" ReplicationConfigurationNotFoundError;
}

/// A stored setting that this build cannot read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unreadable {
    number: u32,
    why: String,
}

impl Display for Unreadable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "bucket setting {}: {}", self.number, self.why)
    }
}

impl std::error::Error for Unreadable {}

fn parse<T: DeserializeOwned>(number: u32, json: &[u8]) -> Result<T, Unreadable> {
    serde_json::from_slice(json).map_err(|error| Unreadable {
        number,
        why: error.to_string(),
    })
}

/// An element that is accepted, but not stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Discarded;

impl<'de> Deserialize<'de> for Discarded {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        IgnoredAny::deserialize(deserializer).map(|_| Self)
    }
}

fn malformed(why: impl Display) -> S3Error {
    let message = Code::MalformedXML.message();
    S3Error::because(Code::MalformedXML, format!("{message}: {why}"))
}

/// Returns why a setting was refused, without the sentence about XML, for documents in other formats.
pub fn fault_of_document(error: &S3Error) -> &str {
    let why = error
        .message()
        .trim_start_matches(Code::MalformedXML.message());
    why.trim_start_matches(": ")
}

/// Removes the blanks around texts that cannot contain any.
fn trim(texts: &mut [String]) {
    for text in texts {
        *text = text.trim().to_owned();
    }
}

#[cfg(test)]
mod tests;
