//! Imports from other stores.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Another store, and the key with which it is read.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OtherStore {
    /// The URL of the store, such as `https://minio.example:9000`.
    pub from: String,
    /// Its region, `us-east-1` by default.
    #[serde(default = "usual_region")]
    pub region: String,
    /// The SHA-1 fingerprints of certificates that are trusted besides those of public authorities.
    #[serde(default)]
    pub thumbprints: Vec<String>,
    /// The access key.
    pub access_key: String,
    /// The secret key.
    pub secret_key: String,
}

/// Returns the region of a store for which none is named.
#[must_use]
pub fn usual_region() -> String {
    "us-east-1".to_owned()
}

/// The buckets that another store shows to a key.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct OtherBuckets {
    /// Their names.
    pub buckets: Vec<String>,
    /// The buckets in Cairn whose source bucket this store no longer has.
    #[serde(default)]
    pub withdrawn: Vec<String>,
    /// Says how to get a behaviour of the store that is not among the settings of its buckets.
    #[serde(default)]
    pub advice: Option<String>,
}

/// The kinds of IAM records that an import writes, in an order in which they can be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum IamRecordKind {
    /// A user or a service account.
    User,
    /// A group of a user.
    Membership,
    /// A policy of a user.
    UserPolicy,
    /// A policy of a group.
    GroupPolicy,
    /// A policy of an LDAP user.
    LdapUserPolicy,
    /// A policy of an LDAP group.
    LdapGroupPolicy,
    /// A group.
    Group,
    /// A managed policy.
    Policy,
}

/// An IAM record by its names in Cairn.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct IamRecord {
    /// The kind.
    pub kind: IamRecordKind,
    /// The user, group or policy.
    pub name: String,
    /// The member of the group, or the user, group or DN to which the policy is attached. Otherwise empty.
    #[serde(default)]
    pub holder: String,
}

impl IamRecord {
    /// Names a record.
    #[must_use]
    pub fn new(kind: IamRecordKind, name: &str, holder: &str) -> Self {
        Self {
            kind,
            name: name.to_owned(),
            holder: holder.to_owned(),
        }
    }
}

/// All IAM records of another store.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportedIam {
    /// The records.
    pub records: Vec<IamRecord>,
}

/// The records of an account that another store does not have.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct IamDifferences {
    /// The records that an earlier import has named.
    pub withdrawn: Vec<IamRecord>,
    /// All others.
    pub only_here: Vec<IamRecord>,
}
