//! Makes a *promotion* safe among several sites.
//!
//! Each site [protects](super::administrators) the administrators that it knows. A site that has not heard of a promotion lets
//! any user with IAM permissions create a key for the promoted user, or join the promoted group, and the merge adds both changes
//! up. So a promotion has two phases:
//!
//! ```text
//!   this site    store a mark ───────────────┐    ┌──> receive all earlier changes ──> store the grant
//!   other sites                protect the record, and confirm the mark
//! ```
//!
//! A mark never expires at another site, because the grant may be on its way. This file finds the grants, `marks` has the
//! rules for marks, and `exchange` stores them and waits.

mod exchange;
mod marks;

use std::collections::{BTreeMap, BTreeSet};

use cairn_policy::{Place, Policy};
use cairn_wire::metadata::AccountRecord;

pub(super) use self::exchange::{Confirmation, PendingMarks};
use super::administrators::grants;
use super::directory::{Directory, Kept};
use super::dn_mappings::DnMapping;
use super::documents::{
    Grant, GroupDocument, Holder, ManagedPolicy, ProviderDocument, Record, RoleDocument,
    UserDocument,
};

/// A new grant, with the noun and the name of its record.
pub(super) type Promoted = (Grant, String);

/// The grants of the root account, with the nouns and names of their records. Denials are no part of them, so a restriction never waits.
#[derive(Debug, Default)]
pub(super) struct Grants(BTreeMap<Grant, String>);

impl Grants {
    /// `granting` has the managed policies that allow an operator action, as other records refer to them.
    pub(super) fn of(directory: &Directory, granting: &BTreeSet<String>) -> Self {
        let mut all = Self::default();
        for policy in ManagedPolicy::all(directory).values() {
            if granting.contains(&policy.id) {
                all.add(policy.as_ref(), "");
            }
        }
        all.add_holders::<UserDocument>(directory, granting);
        all.add_holders::<DnMapping>(directory, granting);
        let groups = all.add_holders::<GroupDocument>(directory, granting);
        let groups: BTreeSet<&String> = groups.into_iter().map(|group| &group.id).collect();
        for user in UserDocument::all(directory).values() {
            for group in user.groups.iter().filter(|id| groups.contains(id)) {
                all.add(user.as_ref(), group);
            }
        }
        // Another site can have registered a provider that this site lacks.
        for role in all.add_holders::<RoleDocument>(directory, granting) {
            let trust = Policy::parse(&role.trust, Place::Trust);
            for grantee in trust.iter().flat_map(Policy::grantees) {
                match grantee.split_once(":oidc-provider/") {
                    Some((_, address)) => all.add_provider(address),
                    None if grantee == "*" => all.add(role, "*"),
                    None => {}
                }
            }
        }
        for provider in ProviderDocument::all(directory).values() {
            if provider.maps_claims {
                all.add_provider(&provider.address);
            }
        }
        all
    }

    fn add<T: Record>(&mut self, record: &T, source: &str) {
        let grant = Grant {
            kind: T::KIND,
            record: record.id().to_owned(),
            source: source.to_owned(),
        };
        self.0
            .insert(grant, format!("{} {}", T::NOUN, record.name()));
    }

    fn add_provider(&mut self, address: &str) {
        let provider = ProviderDocument {
            address: address.to_owned(),
            ..ProviderDocument::default()
        };
        self.add(&provider, "");
    }

    /// Adds the records of a kind that have a policy with operator actions, and returns them.
    fn add_holders<'d, T: Kept + Holder>(
        &mut self,
        directory: &'d Directory,
        granting: &BTreeSet<String>,
    ) -> Vec<&'d T> {
        let mut holders = Vec::new();
        for holder in T::all(directory).values() {
            let holder: &T = holder;
            let policies = holder.policies();
            let attached = policies.attached.iter().filter(|id| granting.contains(*id));
            let inline = policies.named().filter(|(_, text)| grants(text));
            let sources: Vec<&String> = attached.chain(inline.map(|(name, _)| name)).collect();
            if !sources.is_empty() {
                holders.push(holder);
            }
            for source in sources {
                self.add(holder, source);
            }
        }
        holders
    }

    fn contains(&self, grant: &Grant) -> bool {
        self.0.contains_key(grant)
    }

    /// Returns the further grants of the `changed` records that another site can have too. The protection of these records
    /// extends to their members and holders. `known` has the records with the grants `before`.
    pub(super) fn promoted(
        &self,
        before: &Self,
        known: &Directory,
        changed: &[AccountRecord],
    ) -> Vec<Promoted> {
        let needs_mark = |Grant { kind, record, .. }: &Grant| {
            let is_changed = changed
                .iter()
                .any(|one| one.kind == *kind && one.name == *record);
            // The IDs of providers and mappings follow from their names, so two sites can create the same record.
            let may_be_elsewhere = DnMapping::has_id(record)
                || UserDocument::all(known).contains_key(record)
                || GroupDocument::all(known).contains_key(record)
                || RoleDocument::all(known).contains_key(record)
                || ManagedPolicy::all(known).contains_key(record);
            *kind == ProviderDocument::KIND || is_changed && may_be_elsewhere
        };
        let all = self.0.iter();
        all.filter(|(grant, _)| !before.contains(grant) && needs_mark(grant))
            .map(|(grant, name)| (grant.clone(), name.clone()))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ldap::{Dn, EntryKind};

    const ADMINISTRATOR: &str = "arn:aws:iam::aws:policy/CairnAdministrator";
    const OPERATE: &str =
        r#"{"Statement":{"Effect":"Allow","Action":"cairn.admin:*","Resource":"*"}}"#;
    const DENY: &str = r#"{"Statement":{"Effect":"Deny","Action":"*","Resource":"*"}}"#;

    fn record<T: Kept>(id: &str, policies: &[&str]) -> T {
        let document = serde_json::json!({
            "id": id, "name": id, "path": "/", "policies": { "attached": policies },
        });
        serde_json::from_value(document).unwrap()
    }

    /// Returns what a change promotes. Before it, `anna`, `ops` and `viewer` have operator actions.
    fn promoted(change: impl Fn(&mut Directory)) -> Option<String> {
        let mut old = Directory::default();
        for (name, policies) in [("anna", [ADMINISTRATOR]), ("bert", ["plain"])] {
            old.add(record::<UserDocument>(name, &policies)).unwrap();
        }
        for (name, policies) in [("ops", [ADMINISTRATOR]), ("staff", ["plain"])] {
            old.add(record::<GroupDocument>(name, &policies)).unwrap();
        }
        old.add(record::<RoleDocument>("viewer", &[ADMINISTRATOR]))
            .unwrap();
        let mut new = old.clone();
        change(&mut new);
        let granting = BTreeSet::from([ADMINISTRATOR.to_owned()]);
        let (before, changed) = (
            Grants::of(&old, &granting),
            new.changes_since(&old).unwrap(),
        );
        let mut promoted = Grants::of(&new, &granting).promoted(&before, &old, &changed);
        assert!(promoted.len() <= 1, "{promoted:?}");
        promoted.pop().map(|(_, name)| name)
    }

    #[test]
    fn every_further_way_to_operator_actions_is_a_promotion() {
        let attach = promoted(|all| all.attach::<GroupDocument>("staff", ADMINISTRATOR).unwrap());
        assert_eq!(attach.unwrap(), "group staff");
        let join = promoted(|all| all.add_to_group("bert", "ops").unwrap());
        assert_eq!(join.unwrap(), "user bert");
        // Another site may have demoted her, and then let anybody create her keys.
        let again = promoted(|all| {
            let inline = &mut all.edit::<UserDocument>("anna").unwrap().policies.inline;
            inline.insert("more".to_owned(), OPERATE.to_owned());
        });
        assert_eq!(again.unwrap(), "user anna");
        let dn = Dn::parse("cn=ops").unwrap();
        let map = promoted(|all| {
            all.attach_to_dn(EntryKind::Group, &dn, ADMINISTRATOR)
                .unwrap()
        });
        assert_eq!(map.unwrap(), "LDAP mapping group:cn=ops");
        let trust = promoted(|all| {
            let statement = serde_json::json!({ "Statement": {
                "Effect": "Allow",
                "Action": "sts:AssumeRoleWithWebIdentity",
                "Principal": { "Federated": "arn:aws:iam::000000000001:oidc-provider/id.example.com" },
            }});
            all.edit::<RoleDocument>("viewer").unwrap().trust = statement.to_string();
        });
        assert_eq!(trust.unwrap(), "OpenID Connect provider id.example.com");
    }

    #[test]
    fn restrictions_and_records_that_no_other_site_has_are_no_promotions() {
        let changes: [fn(&mut Directory); 5] = [
            |all| all.detach::<UserDocument>("anna", ADMINISTRATOR).unwrap(),
            |all| all.add_to_group("anna", "staff").unwrap(),
            |all| {
                let inline = &mut all.edit::<UserDocument>("anna").unwrap().policies.inline;
                inline.insert("stop".to_owned(), DENY.to_owned());
            },
            |all| all.edit::<UserDocument>("anna").unwrap().name = "anne".to_owned(),
            |all| {
                all.add(record::<UserDocument>("carl", &[ADMINISTRATOR]))
                    .unwrap()
            },
        ];
        for change in changes {
            assert_eq!(promoted(change), None);
        }
    }
}
