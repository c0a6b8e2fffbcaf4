//! Persons, who sign in at an OpenID provider or in a directory and have no user here.
//!
//! ```text
//!   provider or directory ──> Person ─┬─> session token
//!                                     └─> the record of each personal key, replaced at every sign-in
//!
//!   request ──> Person ── rights ──> its policies as they are now
//! ```
//!
//! A person belongs to the account `root`. Nothing is stored for a person without personal keys.

mod bucket_list;
mod mapping;
mod rights;

use std::fmt::Write as _;

use cairn_digest::Sha256;
use cairn_policy::Account;
use serde::{Deserialize, Serialize};

use crate::caller::LimitedKind;
use crate::iam::letters;
use crate::users::User;

pub use bucket_list::BucketList;
pub use mapping::ClaimMapping;
pub(crate) use mapping::{ConfiguredProvider, provider_of};
pub use rights::{CANNED, substitute_policy_name};

/// The source of the persons of the directory.
pub const DIRECTORY: &str = cairn_policy::LDAP;
/// The maximum length of the subject in an ARN, which the change log stores with every change.
const ARN_SUBJECT_LEN_MAX: usize = 320;

/// What a provider or the directory has said about a person. Session tokens and records contain it, so fields keep their
/// numbers and names.
#[derive(Clone, PartialEq, Eq, prost::Message, Serialize, Deserialize)]
#[serde(default)]
pub struct Person {
    /// The URL of the provider, or [`DIRECTORY`].
    #[prost(string, tag = "1")]
    pub source: String,
    /// The claim `sub`, or the normalised distinguished name.
    #[prost(string, tag = "2")]
    pub subject: String,
    /// The name that is displayed. It can change, and another person can have it too.
    #[prost(string, tag = "3")]
    pub name: String,
    /// The IDs of policies, the ARNs of built-in policies, and `minio:NAME` for those that every MinIO has.
    #[prost(string, repeated, tag = "4")]
    pub policies: Vec<String>,
    /// The IDs of the mappings that give policies to a person of the directory.
    #[prost(string, repeated, tag = "5")]
    pub groups: Vec<String>,
    /// The values of condition keys and policy variables.
    #[prost(message, repeated, tag = "6")]
    pub claims: Vec<Claim>,
    /// Identifies the settings that have admitted the person.
    #[prost(string, tag = "7")]
    pub rule: String,
    /// When the source said this, in milliseconds since 1970.
    #[prost(uint64, tag = "8")]
    pub confirmed_ms: u64,
}

/// One value of a claim.
#[derive(Clone, PartialEq, Eq, prost::Message, Serialize, Deserialize)]
pub struct Claim {
    /// The name, such as `sub`.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The value.
    #[prost(string, tag = "2")]
    pub value: String,
}

impl Claim {
    /// Creates a claim.
    #[must_use]
    pub fn new(name: &str, value: &str) -> Self {
        Self {
            name: name.to_owned(),
            value: value.to_owned(),
        }
    }
}

/// Where a person signs in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source<'a> {
    /// The OpenID provider with this URL.
    Provider(&'a str),
    /// The directory.
    Directory,
}

impl Person {
    /// Returns where the person signs in.
    #[must_use]
    pub fn source(&self) -> Source<'_> {
        match self.source.as_str() {
            DIRECTORY => Source::Directory,
            issuer => Source::Provider(issuer),
        }
    }

    /// Returns the unique ID, which depends only on the source and the subject.
    #[must_use]
    pub fn id(&self) -> String {
        format!("AIDP{}", digest(&[&self.source, &self.subject]))
    }

    /// Returns the ARN by which policies and logs name the person. No federated user can have it, because their names have
    /// no slashes.
    #[must_use]
    pub fn arn(&self, account: Account) -> String {
        let mut subject = escaped(&self.subject);
        if subject.len() > ARN_SUBJECT_LEN_MAX {
            subject = format!("%/{}", self.id());
        }
        let start = format!("arn:aws:sts::{account}:federated-user");
        match self.address() {
            Some(address) => format!("{start}/oidc/{address}/{subject}"),
            None => format!("{start}/{DIRECTORY}/{subject}"),
        }
    }

    /// Returns whether both describe the same person.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        self.source == other.source && self.subject == other.subject
    }

    /// Returns whether both say the same, at whatever time.
    pub(crate) fn says_the_same(&self, other: &Self) -> bool {
        let at_same_time = Self {
            confirmed_ms: other.confirmed_ms,
            ..self.clone()
        };
        at_same_time == *other
    }

    /// Returns the URL of the provider without its scheme, as condition keys and ARNs have it.
    fn address(&self) -> Option<&str> {
        self.source.split_once("://").map(|(_, address)| address)
    }

    /// Returns whether the condition keys that begin with this text are about this person.
    fn answers_for(&self, prefix: &str) -> bool {
        match self.address() {
            Some(address) => prefix == cairn_policy::JWT || address.eq_ignore_ascii_case(prefix),
            None => prefix == DIRECTORY,
        }
    }
}

/// Returns 160 bits of a digest of some texts.
pub(crate) fn digest(texts: &[&str]) -> String {
    let joined: Vec<u8> = texts.iter().flat_map(Sha256::of).collect();
    letters(Sha256::of(&joined).iter())
}

/// Percent-encodes slashes, wildcards and whatever else a principal cannot contain.
fn escaped(subject: &str) -> String {
    let mut escaped = String::with_capacity(subject.len());
    for byte in subject.bytes() {
        if byte.is_ascii_alphanumeric() || b"_+=,.@-|".contains(&byte) {
            escaped.push(byte.into());
        } else {
            write!(escaped, "%{byte:02X}").ok();
        }
    }
    escaped
}

impl User {
    /// Returns the person behind a session or a personal key.
    #[must_use]
    pub fn person(&self) -> Option<&Person> {
        match &self.limited()?.kind {
            LimitedKind::Person(person) | LimitedKind::PersonalKey(person) => Some(person),
            _ => None,
        }
    }

    /// Returns whether a person has signed in for these credentials. That is not so for a personal key and its sessions.
    #[must_use]
    pub fn is_person_session(&self) -> bool {
        self.limited()
            .is_some_and(|limited| matches!(limited.kind, LimitedKind::Person(_)))
    }

    /// Returns a claim about the person behind a session or a personal key.
    #[must_use]
    pub fn claim(&self, name: &str) -> Option<&str> {
        let found = self.claims().iter().find(|claim| claim.name == name);
        found.map(|claim| claim.value.as_str())
    }

    pub(crate) fn claims(&self) -> &[Claim] {
        match self.limited().map(|limited| &limited.kind) {
            Some(LimitedKind::Person(person) | LimitedKind::PersonalKey(person)) => &person.claims,
            Some(LimitedKind::RoleSession {
                claims: Some(claims),
                ..
            }) => claims,
            _ => &[],
        }
    }

    /// Returns a value of the condition key `PREFIX:NAME`. A session of a role has no keys of `jwt`: any account can
    /// register a provider for its roles, and could then claim any name.
    pub(crate) fn value_of_claim(&self, prefix: &str, name: &str, index: usize) -> Option<&str> {
        let is_own = match self.person() {
            Some(person) => person.answers_for(prefix),
            None => {
                let provider = self.limited()?.session.as_ref()?.provider.as_deref()?;
                let (_, address) = provider.split_once(":oidc-provider/")?;
                address.eq_ignore_ascii_case(prefix)
            }
        };
        let claims = self.claims().iter();
        let mut values = claims.filter(|claim| is_own && claim.name.eq_ignore_ascii_case(name));
        values.nth(index).map(|claim| claim.value.as_str())
    }
}

#[cfg(test)]
mod tests {
    use cairn_model::limits::PRINCIPAL_LEN_MAX;

    use super::*;

    fn person(source: &str, subject: &str) -> Person {
        Person {
            source: source.to_owned(),
            subject: subject.to_owned(),
            ..Person::default()
        }
    }

    #[test]
    fn no_subject_can_take_the_name_of_another_person() {
        let account = Account::new(1).unwrap();
        let one = person("https://id.example.com/a", "b");
        let other = person("https://id.example.com", "a/b");
        assert_ne!(one.arn(account), other.arn(account));
        assert_ne!(one.id(), other.id());
        assert_ne!(person("ldap", "b").id(), person("ldapb", "").id());
        assert_eq!(
            person(DIRECTORY, "cn=a *,dc=b").arn(account),
            "arn:aws:sts::000000000001:federated-user/ldap/cn=a%20%2A,dc=b"
        );
        let issuer = format!("https://{}", "a".repeat(247));
        for subject in ["é".repeat(255), "a".repeat(ARN_SUBJECT_LEN_MAX)] {
            assert!(person(&issuer, &subject).arn(account).len() <= PRINCIPAL_LEN_MAX);
        }
    }
}
