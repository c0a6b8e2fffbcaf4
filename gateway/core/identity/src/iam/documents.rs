//! The stored records of an account. Each is a JSON document, whose name in the metadata is the unique ID of
//! the record. Other records refer to it by this ID, so that it can be renamed.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::person::Person;

/// A kind of record.
pub trait Record: Clone + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The number of the kind in the metadata. It never changes.
    const KIND: u32;
    /// What error messages call a record of this kind.
    const NOUN: &'static str;
    /// The beginning of the resource part of the ARN.
    const ARN: &'static str;
    /// The maximum number of records in an account.
    const COUNT_MAX: usize;

    /// Returns the unique ID.
    fn id(&self) -> &str;
    /// Returns the name, which is unique within the kind without regard to letter case.
    fn name(&self) -> &str;
    /// Returns the path. It begins and ends with a slash.
    fn path(&self) -> &str;
    /// Returns the tags.
    fn tags(&self) -> &[Tag];
}

/// A record to which policies belong: a user, a group or a role.
pub trait Holder: Record {
    /// The maximum length of all inline policies together, in characters without blanks.
    const INLINE_LEN_MAX: usize;

    /// Returns the policies.
    fn policies(&self) -> &PolicySet;
    /// Returns the policies, to be changed.
    fn policies_mut(&mut self) -> &mut PolicySet;
}

/// A record with tags.
pub trait Taggable: Record {
    /// Returns the tags, to be changed.
    fn tags_mut(&mut self) -> &mut Vec<Tag>;
}

/// A tag.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tag {
    /// The key, which is unique without regard to letter case.
    pub key: String,
    /// The value.
    pub value: String,
}

/// The policies of a user, a group or a role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PolicySet {
    /// The inline policies by name.
    pub inline: BTreeMap<String, String>,
    /// The attached policies: IDs of policies of the account, and ARNs of built-in policies.
    pub attached: Vec<String>,
}

impl PolicySet {
    /// Returns whether an inline policy stores an expiry or the limits of a service account. IAM accepts no such name.
    #[must_use]
    pub fn is_reserved(name: &str) -> bool {
        name.contains(':')
    }

    /// Returns the inline policies that administrators have named, with their names.
    pub fn named(&self) -> impl Iterator<Item = (&String, &String)> {
        let inline = self.inline.iter();
        inline.filter(|(name, _)| !Self::is_reserved(name))
    }
}

/// An access key of a user. Its secret key is in the row of the access key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KeyDocument {
    /// The access key ID.
    pub id: String,
    /// When it was created, in milliseconds since 1970.
    pub created_ms: u64,
    /// Whether requests cannot be signed with it.
    pub is_inactive: bool,
    /// Whether it is inactive only because its user was disabled. Enabling the user then activates it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub follows_user: bool,
}

/// A user. The record with the ID [`ROOT_ID`] belongs to the root user of the account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct UserDocument {
    /// The unique ID.
    pub id: String,
    /// The name.
    pub name: String,
    /// The path.
    pub path: String,
    /// When it was created, in milliseconds since 1970.
    pub created_ms: u64,
    /// The tags.
    pub tags: Vec<Tag>,
    /// The policies.
    pub policies: PolicySet,
    /// The IDs of the groups that the user belongs to.
    pub groups: Vec<String>,
    /// The access keys.
    pub keys: Vec<KeyDocument>,
    /// The access keys that were deactivated by themselves, and so may have leaked. Enabling the user does not activate them.
    /// The list is apart from `keys`, so that it survives if another site disables the user at the same time.
    /// A user without keys has its last key here, if that key was inactive when it was deleted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub deactivated_keys: Vec<String>,
    /// The owner, if this is a service account.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent: Option<ParentUser>,
    /// Whether the owner has created this service account itself. Only then can it replace the secret key.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_from_owner: bool,
    /// The owner of a personal key, as of the latest sign-in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub person: Option<Person>,
    /// The persons whose earlier sign-ins no longer count. Only the root user of the account `root` has any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub revoked_subjects: Vec<String>,
    /// The promotions that another site may not have yet. Only the root user of the account `root` has any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub promotions: Vec<PromotionMark>,
}

/// Protects a record like that of an administrator, from before it gets operator actions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PromotionMark {
    /// The unique ID.
    pub id: String,
    /// The member number of the site that promotes.
    pub site: u32,
    /// When the promotion began, in milliseconds since 1970.
    pub begun_ms: u64,
    /// The announced grant.
    pub grant: Grant,
}

/// One way in which a record leads to operator actions.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct Grant {
    /// The kind of the record.
    pub kind: u32,
    /// The ID of the record.
    pub record: String,
    /// The policy or the group that gives the actions. Policies and providers have none.
    pub source: String,
}

/// The owner of a service account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ParentUser {
    /// The unique ID, which can have a prefix. See [`UserDocument::owner_id`].
    pub id: String,
    /// The groups, attached policies and inline policies that an older release has copied from the owner.
    pub copied: Vec<String>,
}

/// The ID of the record of the root user. It exists once the root user has further access keys.
pub const ROOT_ID: &str = "root";

/// A group of users.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupDocument {
    /// The unique ID.
    pub id: String,
    /// The name.
    pub name: String,
    /// The path.
    pub path: String,
    /// When it was created, in milliseconds since 1970.
    pub created_ms: u64,
    /// The policies, which apply to all users of the group.
    pub policies: PolicySet,
}

/// A role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RoleDocument {
    /// The unique ID.
    pub id: String,
    /// The name.
    pub name: String,
    /// The path.
    pub path: String,
    /// When it was created, in milliseconds since 1970.
    pub created_ms: u64,
    /// The description.
    pub description: String,
    /// The maximum duration of a session in seconds.
    pub max_session_secs: u32,
    /// The trust policy, which names the callers that may assume the role.
    pub trust: String,
    /// The tags.
    pub tags: Vec<Tag>,
    /// The policies.
    pub policies: PolicySet,
}

/// A managed policy of the account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ManagedPolicy {
    /// The unique ID.
    pub id: String,
    /// The name.
    pub name: String,
    /// The path.
    pub path: String,
    /// When it was created, in milliseconds since 1970.
    pub created_ms: u64,
    /// When it was last changed, in milliseconds since 1970.
    pub updated_ms: u64,
    /// The description.
    pub description: String,
    /// The number of the version that applies.
    pub default_version: u32,
    /// The number of the newest version that was ever created.
    pub last_version: u32,
    /// The versions.
    pub versions: Vec<PolicyVersion>,
    /// The tags.
    pub tags: Vec<Tag>,
}

/// A version of a managed policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PolicyVersion {
    /// The number, which is written `v1`.
    pub number: u32,
    /// When it was created, in milliseconds since 1970.
    pub created_ms: u64,
    /// The policy document as the client sent it.
    pub document: String,
}

impl ManagedPolicy {
    /// Returns the version that applies.
    #[must_use]
    pub fn current(&self) -> Option<&PolicyVersion> {
        self.version(self.default_version)
    }

    /// Returns a version.
    #[must_use]
    pub fn version(&self, number: u32) -> Option<&PolicyVersion> {
        self.versions
            .iter()
            .find(|version| version.number == number)
    }
}

/// An OpenID Connect identity provider, whose tokens can be exchanged for credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProviderDocument {
    /// The address without its scheme, which is also the ID.
    pub address: String,
    /// Whether the provider is reached over http.
    pub is_plain: bool,
    /// When it was created, in milliseconds since 1970.
    pub created_ms: u64,
    /// The accepted audiences.
    pub client_ids: Vec<String>,
    /// The SHA-1 fingerprints of the certificates of the provider.
    pub thumbprints: Vec<String>,
    /// The tags.
    pub tags: Vec<Tag>,
    /// Whether persons sign in without a role. If one site removes this field while another changes the rule, the removal wins.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub maps_claims: bool,
    /// The rule that gives persons their policies. Sites that set different rules at the same time end up with all of them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub claim_rules: Vec<ClaimRule>,
    /// When the rule was set, in milliseconds since 1970. Setting an earlier rule again does not revive its sessions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mapped_ms: Option<u64>,
}

/// How a token of a provider names policies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClaimRule {
    /// A digest of the other fields.
    pub id: String,
    /// The claim with the names of policies.
    pub claim: String,
    /// Only names that begin with this text count.
    pub prefix: String,
    /// The names of the policies of everybody. If there are any, the claim is not read.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub policies: Vec<String>,
}

macro_rules! records {
    ($($name:ident $kind:literal $noun:literal $arn:literal $max:literal;)*) => {$(
        impl Record for $name {
            const KIND: u32 = $kind;
            const NOUN: &'static str = $noun;
            const ARN: &'static str = $arn;
            const COUNT_MAX: usize = $max;

            fn id(&self) -> &str {
                &self.id
            }

            fn name(&self) -> &str {
                &self.name
            }

            fn path(&self) -> &str {
                &self.path
            }

            fn tags(&self) -> &[Tag] {
                records!(@tags self $name)
            }
        }
    )*};
    (@tags $this:ident GroupDocument) => { &[] };
    (@tags $this:ident $name:ident) => { &$this.tags };
}

records! {
    UserDocument 1 "user" "user" 5_000;
    GroupDocument 2 "group" "group" 300;
    RoleDocument 3 "role" "role" 1_000;
    ManagedPolicy 4 "policy" "policy" 1_500;
}

impl Record for ProviderDocument {
    const KIND: u32 = 5;
    const NOUN: &'static str = "OpenID Connect provider";
    const ARN: &'static str = "oidc-provider";
    const COUNT_MAX: usize = 100;

    fn id(&self) -> &str {
        &self.address
    }

    fn name(&self) -> &str {
        &self.address
    }

    fn path(&self) -> &'static str {
        "/"
    }

    fn tags(&self) -> &[Tag] {
        &self.tags
    }
}

macro_rules! holders {
    ($($name:ident $max:literal;)*) => {$(
        impl Holder for $name {
            const INLINE_LEN_MAX: usize = $max;

            fn policies(&self) -> &PolicySet {
                &self.policies
            }

            fn policies_mut(&mut self) -> &mut PolicySet {
                &mut self.policies
            }
        }
    )*};
}

holders! {
    UserDocument 2_048;
    GroupDocument 5_120;
    RoleDocument 10_240;
}

impl Taggable for UserDocument {
    fn tags_mut(&mut self) -> &mut Vec<Tag> {
        &mut self.tags
    }
}

impl Taggable for RoleDocument {
    fn tags_mut(&mut self) -> &mut Vec<Tag> {
        &mut self.tags
    }
}

impl Taggable for ManagedPolicy {
    fn tags_mut(&mut self) -> &mut Vec<Tag> {
        &mut self.tags
    }
}

impl Taggable for ProviderDocument {
    fn tags_mut(&mut self) -> &mut Vec<Tag> {
        &mut self.tags
    }
}
