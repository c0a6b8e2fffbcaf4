//! Creates policies and groups, and gives them to users.
//!
//! MinIO has no limits on the groups and policies of a user, but Cairn has. So whatever denies something comes first, and a user
//! who still lacks such a policy is disabled.

use cairn_api::imports::IamRecordKind;
use cairn_host::Fatal;
use cairn_identity::person::substitute_policy_name;
use cairn_policy::minio::{self as policies, of_user};
use serde_json::{Value, json};

use super::differences::document_tag;
use super::export::{Mapping, names as listed};
use super::{EXISTS, Import, NOTHING, Subject, renamed};

/// A user or a group, by its name in Cairn.
#[derive(Clone, Copy)]
enum PolicyHolder<'a> {
    User(&'a str),
    Group(&'a str),
}

fn mapped(mapping: Option<&Mapping>) -> impl Iterator<Item = &str> {
    mapping
        .into_iter()
        .flat_map(|mapping| listed(&mapping.policy))
}

/// IAM accepts a repeated attachment or membership, so only a listing tells that it exists. If the listing fails, it is repeated.
fn check_new(existing: &[Value], field: &str, name: &str) -> Result<(), Fatal> {
    if existing
        .iter()
        .any(|item| item.get(field).and_then(Value::as_str) == Some(name))
    {
        return Err(Fatal::refused(EXISTS, name));
    }
    Ok(())
}

impl<'a> Import<'a> {
    pub(super) fn policies(&mut self) {
        for (name, converted) in self.policies.clone() {
            let new_name = self.names.policies.of(name);
            if let Some(fault) = &converted.fault {
                if self.admit(IamRecordKind::Policy, &new_name, "") {
                    self.note(Subject::Policy, name, Err(Fatal::new("a statement", fault)));
                }
                self.deny_claims(name);
            } else if let Some(document) = &converted.policy {
                // The removal of a policy must not disable its former users, and no new user can get it.
                let Some(exists) = self.create_policy(name, &new_name, document) else {
                    continue;
                };
                if policies::denies(document) {
                    if !exists {
                        self.missing.insert(name);
                        self.deny_claims(name);
                    } else if new_name != name {
                        self.create_policy(name, &substitute_policy_name(name), document);
                    }
                }
                self.show_left(name, &converted.left);
            } else {
                self.left(
                    Subject::Policy,
                    name,
                    converted
                        .refused_statement()
                        .unwrap_or("it is not about buckets"),
                );
                self.omit_parts(name, &converted.left);
            }
        }
    }

    /// Denies everything to the OpenID users whose claim names a missing policy. A claim may name unknown groups, so they would
    /// otherwise keep their other policies without the restriction.
    fn deny_claims(&mut self, policy: &str) {
        let substitute = substitute_policy_name(policy);
        if !self.admit(IamRecordKind::Policy, &substitute, "") {
            return;
        }
        let created = self.account.call(
            "CreatePolicy",
            &json!({ "PolicyName": substitute, "PolicyDocument": NOTHING }),
        );
        self.note(
            Subject::Policy,
            &format!("{substitute}, which locks out OpenID users of {policy}"),
            created,
        );
    }

    /// Returns whether the policy exists now, or `None` if it was removed in Cairn.
    fn create_policy(&mut self, name: &'a str, new_name: &str, document: &Value) -> Option<bool> {
        self.admit(IamRecordKind::Policy, new_name, "")
            .then_some(())?;
        let new = json!({ "PolicyName": new_name, "PolicyDocument": document.to_string(), "Tags": [document_tag(document)] });
        let created = self.account.call("CreatePolicy", &new);
        let is_new = created.is_ok();
        let exists = self.note(Subject::Policy, &renamed(name, new_name), created);
        if exists && !is_new {
            let compared = self.compare_policy(new_name, document);
            if !compared.unwrap_or_else(|error| self.note(Subject::Policy, name, Err(error))) {
                self.outdated.insert(name);
            }
        }
        Some(exists)
    }

    pub(super) fn denies(&self, policy: &str) -> bool {
        let document = self
            .policies
            .get(policy)
            .and_then(|converted| converted.policy.as_ref());
        self.missing.contains(policy) || document.is_some_and(policies::denies)
    }

    /// Returns whether a policy has no statement about buckets.
    pub(super) fn is_empty(&self, policy: &str) -> bool {
        self.policies
            .get(policy)
            .is_some_and(|converted| converted.policy.is_none() && converted.fault.is_none())
    }

    /// Attaches policies, each with its names in MinIO and in Cairn. Returns a policy that denies something and could not be
    /// attached. No policy is attached after such a failure.
    fn attach(
        &mut self,
        holder: PolicyHolder<'_>,
        mut policies: Vec<(&'a str, String)>,
    ) -> Option<&'a str> {
        let (kind, operation, listing, parameter, name) = match holder {
            PolicyHolder::User(name) => (
                IamRecordKind::UserPolicy,
                "AttachUserPolicy",
                "ListAttachedUserPolicies",
                "UserName",
                name,
            ),
            PolicyHolder::Group(name) => (
                IamRecordKind::GroupPolicy,
                "AttachGroupPolicy",
                "ListAttachedGroupPolicies",
                "GroupName",
                name,
            ),
        };
        policies.retain(|(policy, _)| !self.is_empty(policy));
        policies.sort_by_key(|(policy, _)| !self.denies(policy));
        let mut lacking = policies
            .iter()
            .map(|(policy, _)| *policy)
            .find(|policy| self.missing.contains(policy));
        let before = self
            .account
            .list(listing, &json!({ parameter: name }), "AttachedPolicies")
            .unwrap_or_default();
        for (policy, new_policy) in policies {
            if !self.admit(kind, &new_policy, name) {
                continue;
            }
            let attached = match lacking {
                Some(denying) => Err(lacks_restriction(denying)),
                None => self.arn(&new_policy).and_then(|arn| {
                    check_new(&before, "PolicyArn", &arn)?;
                    self.account
                        .call(operation, &json!({ parameter: name, "PolicyArn": arn }))
                }),
            };
            if !self.note(Subject::Attachment, &format!("{name}: {policy}"), attached)
                && self.denies(policy)
            {
                lacking.get_or_insert(policy);
            }
        }
        lacking
    }

    fn with_new_names(&self, mapping: Option<&'a Mapping>) -> Vec<(&'a str, String)> {
        mapped(mapping)
            .map(|policy| (policy, self.names.policies.of(policy)))
            .collect()
    }

    pub(super) fn groups(&mut self) {
        let export = self.export;
        for (name, group) in &export.groups {
            let new_name = self.names.groups.of(name);
            if !self.admit(IamRecordKind::Group, &new_name, "") {
                continue;
            }
            let created = if group.is_active() {
                self.account
                    .call("CreateGroup", &json!({ "GroupName": new_name }))
            } else {
                Err(Fatal::new("MinIO", "the group is disabled"))
            };
            let policies = self.with_new_names(export.group_policies.get(name));
            if self.note(Subject::Group, &renamed(name, &new_name), created)
                && let Some(policy) = self.attach(PolicyHolder::Group(&new_name), policies)
            {
                self.unrestricted.extend(
                    group
                        .members
                        .iter()
                        .flatten()
                        .map(|member| (member.as_str(), policy)),
                );
            }
        }
    }

    /// Gives a user its groups and policies.
    pub(super) fn permissions(&mut self, user: &'a str, new_user: &str) {
        let export = self.export;
        let uses_name = export
            .policies_of(user)
            .iter()
            .any(|policy| self.policy_for(policy, user).is_some());
        let policies = if new_user != user && uses_name {
            self.policies_with_name(user)
        } else {
            self.join_groups(user, new_user);
            self.with_new_names(export.user_policies.get(user))
        };
        if let Some(policy) = self.attach(PolicyHolder::User(new_user), policies) {
            self.unrestricted.insert(user, policy);
        }
    }

    fn join_groups(&mut self, user: &'a str, new_user: &str) {
        let export = self.export;
        let denial = |group: &str| {
            mapped(export.group_policies.get(group)).find(|policy| self.denies(policy))
        };
        let mut groups: Vec<_> = export
            .groups_of(user)
            .map(|group| (group, denial(group)))
            .collect();
        groups.sort_by_key(|(_, denial)| denial.is_none());
        let before = self
            .account
            .list(
                "ListGroupsForUser",
                &json!({ "UserName": new_user }),
                "Groups",
            )
            .unwrap_or_default();
        for (group, denial) in groups {
            let new_group = self.names.groups.of(group);
            if !self.admit(IamRecordKind::Membership, &new_group, new_user) {
                continue;
            }
            let joined = check_new(&before, "GroupName", &new_group).and_then(|()| {
                self.account.call(
                    "AddUserToGroup",
                    &json!({ "GroupName": new_group, "UserName": new_user }),
                )
            });
            if !self.note(Subject::Membership, &format!("{group}: {new_user}"), joined)
                && let Some(policy) = denial
            {
                self.unrestricted.insert(user, policy);
            }
        }
    }

    /// Returns a policy as it is for one user, if it depends on the name of the user.
    fn policy_for(&self, policy: &str, user: &str) -> Option<Value> {
        of_user(self.policies.get(policy)?.policy.as_ref()?, user)
    }

    /// Returns all policies of a user that has another name in Cairn, including those of its groups. A policy that depends on the
    /// name is replaced by a copy with the old name.
    fn policies_with_name(&mut self, user: &'a str) -> Vec<(&'a str, String)> {
        let mut all = Vec::new();
        for policy in self.export.policies_of(user) {
            match self.policy_for(policy, user) {
                None => all.push((policy, self.names.policies.of(policy))),
                // Nothing in the policy is about this user.
                Some(document) if policies::statements(&document).is_empty() => {}
                Some(document) => {
                    let copy = self.names.policies.of_new(&format!("{policy}-{user}"));
                    self.create_policy(policy, &copy, &document);
                    all.push((policy, copy));
                }
            }
        }
        all
    }
}

pub(super) fn lacks_restriction(policy: &str) -> Fatal {
    Fatal::new(
        policy,
        "this policy could not be applied, and without it the user could do more than before",
    )
}
