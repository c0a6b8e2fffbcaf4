//! Turns what the directory says about a user into a person, and finds the policies of such a person.

use std::collections::BTreeSet;

use super::dn::Dn;
use super::server::{EntryKind, UserEntry};
use crate::iam::documents::PolicySet;
use crate::iam::{Directory, DnMapping, Kept as _};
use crate::person::{Claim, DIRECTORY, Person};

/// The maximum total length of the groups that a session token contains for the condition key `ldap:groups`.
const GROUP_CLAIMS_LEN_MAX: usize = 1_024;
/// Marks a person whose claims lack some groups.
const SOME_GROUPS: &str = "some-groups";

/// A user of the directory with all groups.
#[derive(Clone, Debug)]
pub struct Member {
    /// The user.
    pub user: UserEntry,
    /// The groups.
    pub groups: BTreeSet<Dn>,
    /// When the directory was asked, in milliseconds since 1970.
    pub confirmed_ms: u64,
}

impl Member {
    /// Returns the person. `all` has the records of the account `root`. Users have hundreds of groups, so the person keeps
    /// only the groups that have mappings, and the others only as long as there is room.
    #[must_use]
    pub fn person(&self, all: &Directory) -> Person {
        let UserEntry { dn, name, .. } = &self.user;
        let has_mapping = |group: &&Dn| all.dn_mapping(EntryKind::Group, group).is_some();
        let (mapped, others): (Vec<&Dn>, Vec<&Dn>) = self.groups.iter().partition(has_mapping);
        let mut groups = vec![DnMapping::id_of(EntryKind::User, dn)];
        groups.extend(
            mapped
                .iter()
                .map(|one| DnMapping::id_of(EntryKind::Group, one)),
        );

        let mut claims = vec![
            Claim::new("user", dn.as_str()),
            Claim::new("username", name),
        ];
        let (mut length, mut rule) = (0, "");
        for group in mapped.into_iter().chain(others) {
            length += group.as_str().len();
            if length > GROUP_CLAIMS_LEN_MAX {
                rule = SOME_GROUPS;
                break;
            }
            claims.push(Claim::new("groups", group.as_str()));
        }
        Person {
            source: DIRECTORY.to_owned(),
            subject: dn.to_string(),
            name: name.clone(),
            policies: Vec::new(),
            groups,
            claims,
            rule: rule.to_owned(),
            confirmed_ms: self.confirmed_ms,
        }
    }
}

/// Returns whether `ldap:groups` lacks some groups of a person. A Deny that tests the key then applies.
pub(crate) fn lacks_groups(person: &Person) -> bool {
    person.source == DIRECTORY && person.rule == SOME_GROUPS
}

impl Directory {
    /// Returns the policies that the mappings of a person have now. Deleted policies are left out, because sites keep their
    /// denials.
    pub(crate) fn mapped_policies(&self, person: &Person) -> PolicySet {
        let mut policies = PolicySet::default();
        let all = DnMapping::all(self);
        for mapping in person.groups.iter().filter_map(|id| all.get(id)) {
            let attached = self.attached(&mapping.policies).into_iter();
            policies
                .attached
                .extend(attached.map(|one| one.reference()));
            for (name, document) in &mapping.policies.inline {
                let name = format!("{}/{name}", mapping.name);
                policies.inline.insert(name, document.clone());
            }
        }
        policies.attached.sort_unstable();
        policies.attached.dedup();
        policies
    }
}
