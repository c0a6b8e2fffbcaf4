//! What a person may do now.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_objects::{Code, S3Error};
use cairn_policy::{Place, Policy, minio};

use super::{Person, Source, digest};
use crate::Identities;
use crate::caller::{Limited, LimitedKind, Session};
use crate::iam::documents::{ManagedPolicy, ProviderDocument};
use crate::iam::{DENY_ALL, Directory, Kept as _, Managed, builtin};
use crate::users::ROOT;

/// Precedes the name of a policy that every MinIO has, while the account has no policy of that name.
pub const CANNED: &str = "minio:";

/// Returns the name of the policy that a claim gets if no policy is called `name`. An import creates such a substitute for a
/// policy with a `Deny` that it has to rename or leave out.
#[must_use]
pub fn substitute_policy_name(name: &str) -> String {
    format!("claim-{}", digest(&[name]))
}

impl Directory {
    /// Returns how a person refers to the policy with exactly this name. The built-in policies of AWS are left out, because
    /// a group such as `ReadOnlyAccess` gave no access in MinIO.
    #[must_use]
    pub fn policy_named(&self, name: &str) -> Option<String> {
        let find = |name: &str| {
            self.named::<ManagedPolicy>()
                .find(|policy| policy.name == name)
        };
        match find(name).or_else(|| find(&substitute_policy_name(name))) {
            Some(policy) => Some(policy.id.clone()),
            None => minio::canned_names()
                .any(|canned| canned == name)
                .then(|| format!("{CANNED}{name}")),
        }
    }

    /// Returns the name and the document of a policy of a person, or `None` if the policy was deleted.
    #[must_use]
    pub fn policy_of_person(&self, reference: &str) -> Option<(String, String)> {
        let canned = reference.strip_prefix(CANNED);
        let own = match canned {
            Some(name) => self.named::<ManagedPolicy>().find(|own| own.name == name),
            None => ManagedPolicy::all(self).get(reference),
        };
        let policy = match (own, canned) {
            (Some(own), _) => Managed::Own(Arc::clone(own)),
            (None, Some(name)) => return Some((name.to_owned(), minio::canned(name)?.to_string())),
            (None, None) => Managed::BuiltIn(builtin::find(reference)?),
        };
        Some((policy.name().to_owned(), policy.document().to_owned()))
    }
}

impl Identities {
    /// Returns the records of the account `root`. Nobody is authorized.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn root_directory(&self) -> Result<Directory, S3Error> {
        let known = self.account(ROOT).await?;
        let known = known.ok_or_else(|| S3Error::new(Code::ServiceUnavailable))?;
        Ok(known.directory.clone())
    }

    /// Returns the policies of a person, or `None` if the person was revoked, or the settings that admitted the person
    /// no longer apply.
    fn present_policies(&self, all: &Directory, person: &Person) -> Option<Vec<String>> {
        if all.is_revoked(person) {
            return None;
        }
        match person.source() {
            Source::Provider(issuer) => {
                let provider = self.mapped_provider(all, issuer)?;
                let is_same = provider.admission(provider.claim_rule()?) == person.rule;
                is_same.then(|| person.policies.clone())
            }
            Source::Directory => {
                let mapped = all.mapped_policies(person).attached;
                Some([person.policies.clone(), mapped].concat())
            }
        }
    }

    /// Returns the names and documents of the policies of a person. Returns `None` if the person has no access. That is also so
    /// if one policy was deleted, because it may have denied what the others allow.
    #[must_use]
    pub fn policies_of_person(
        &self,
        all: &Directory,
        person: &Person,
    ) -> Option<Vec<(String, String)>> {
        let references = self.present_policies(all, person)?;
        let policies = references.iter().map(|one| all.policy_of_person(one));
        let mut policies: Vec<_> = policies.collect::<Option<_>>()?;
        if policies.is_empty() {
            return None;
        }
        policies.extend(all.mapped_policies(person).inline);
        Some(policies)
    }

    /// Returns the identity of a person, or `None` if the person has no access.
    pub(crate) fn identity_of_person(&self, all: &Directory, person: &Person) -> Option<Limited> {
        let parse = |text: &str| Policy::parse(text, Place::Identity);
        let mut policies = Vec::new();
        for (name, document) in self.policies_of_person(all, person)? {
            let parsed = parse(&document).or_else(|fault| {
                tracing::error!(policy = name, %fault, "the policy of a person cannot be read");
                parse(DENY_ALL)
            });
            policies.push(Arc::new(parsed.ok()?.named(&name)));
        }
        let address = person.address();
        Some(Limited {
            arn: person.arn(all.account),
            kind: LimitedKind::Person(Arc::new(person.clone())),
            id: person.id(),
            // With a value for `aws:username`, a person would get what policies give to the user of the same name.
            name: None,
            policies,
            session: Some(Session {
                provider: address.map(|address| all.arn_of::<ProviderDocument>("/", address)),
                ..Session::default()
            }),
            ..Limited::default()
        })
    }
}
