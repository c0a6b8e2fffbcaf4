//! Imports from other stores.

use std::collections::BTreeSet;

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
    /// The session token of temporary credentials. An empty token means "not set".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session_token: Option<String>,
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
    /// With `all=true`: the buckets of other accounts, and what the key may not inspect.
    #[serde(default)]
    pub omissions: Vec<Omission>,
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
    /// An access key of a user.
    AccessKey,
}

/// An IAM record by its names in Cairn.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct IamRecord {
    /// The kind.
    pub kind: IamRecordKind,
    /// The user, group, policy or access key.
    pub name: String,
    /// The member of the group, the owner of the key, or the user, group or DN to which the policy is attached. Otherwise empty.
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
    /// The records that have to be removed, so that the next import can create them again.
    #[serde(default)]
    pub outdated: Vec<IamRecord>,
}

/// The imported IAM records that were removed from an account.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RemovedIam {
    /// The digests of their kinds and names.
    pub digests: BTreeSet<String>,
    /// Whether records are missing that release 0.4.0 imported. Their names are unknown.
    pub has_unnamed: bool,
}

/// The records of an account that another store does not have.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct IamDifferences {
    /// The records that an earlier import has named.
    pub withdrawn: Vec<IamRecord>,
    /// All others.
    pub only_here: Vec<IamRecord>,
}

/// What a move has left behind.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum OmissionKind {
    /// A whole bucket.
    #[default]
    Bucket,
    /// Objects that could not be copied.
    Objects,
    /// Versions that were not copied because a client has written or deleted their keys in Cairn.
    Conflicts,
    /// A whole setting.
    Setting,
    /// A rule or tag of a setting, or a part of a rule.
    Rule,
    /// A user.
    User,
    /// A group or a membership.
    Group,
    /// A policy, a part of a policy, or an attachment.
    Policy,
    /// An access key.
    AccessKey,
    /// Something that a comparison has found to differ between the stores.
    Difference,
    /// The entries that do not fit into the list.
    More,
}

/// Whether an omission needs the operator.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum OmissionState {
    /// The move is incomplete.
    #[default]
    Open,
    /// The source did not show whether anything is missing.
    Unknown,
    /// The operator has accepted the omission.
    Accepted,
}

/// What ends an omission as soon as it exists in Cairn.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum OmissionRepair {
    /// A setting of the entry's bucket, by its query parameter.
    Setting(String),
    /// An IAM record of the account `root`.
    Iam(IamRecord),
}

/// An entry in the list of what moves have left behind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Omission {
    /// Set by the server. An entry with another reason has another ID, and so has to be accepted again.
    pub id: String,
    /// The state.
    pub state: OmissionState,
    /// The kind.
    pub kind: OmissionKind,
    /// The URL of the other store, `minio-volume` or `iam-export`.
    pub source: String,
    /// The bucket in Cairn. The entry ends when this bucket is deleted.
    pub bucket: Option<String>,
    /// What is missing.
    pub name: String,
    /// Why it is missing.
    pub reason: String,
    /// What the operator can do.
    pub remedy: String,
    /// The job that has last found the omission.
    pub job: Option<String>,
    /// How many failures of that job the entry stands for.
    pub count: u64,
    /// The part of the move that the entry belongs to. A repetition of that part replaces its entries.
    pub scope: String,
    /// What ends the entry without a repetition.
    pub repair: Option<OmissionRepair>,
}

impl Omission {
    /// The scope of MinIO's variables that a server ignores, with or without an import.
    pub const SCOPE_OF_VARIABLES: &str = "minio-settings/variables";

    /// Creates an open entry.
    #[must_use]
    pub fn new(kind: OmissionKind, name: &str, reason: &str, remedy: &str) -> Self {
        Self {
            kind,
            name: name.to_owned(),
            reason: reason.to_owned(),
            remedy: remedy.to_owned(),
            ..Self::default()
        }
    }

    /// Returns whether the entry makes a move incomplete.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.state == OmissionState::Open
    }
}

/// Entries of the list of what moves have left behind.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct OmissionList {
    /// The entries, beginning with those that are open.
    pub omissions: Vec<Omission>,
}

/// What a part of a move has left behind.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FoundOmissions {
    /// The source of all entries.
    pub source: String,
    /// The entries replace those whose scopes begin with this text. It is also the scope of entries that name none.
    pub scope: String,
    /// The entries.
    pub omissions: Vec<Omission>,
}

/// Accepts omissions.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AcceptedOmissions {
    /// The IDs of the entries.
    pub ids: Vec<String>,
}
