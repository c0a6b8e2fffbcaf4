//! `mc idp ldap policy`: the policies of the users and groups of the LDAP directory.

use std::collections::{BTreeMap, BTreeSet};

use cairn_identity::iam::{Directory, DnMapping, Kept as _, Managed};
use cairn_identity::ldap::{Dn, EntryKind, Ldap, LdapFailure, Member, NO_DIRECTORY};
use cairn_identity::users::ROOT;
use cairn_s3::Timestamp;
use http::StatusCode;
use serde_json::{Value, json};

use super::ask::{Ask, Need, Reply};
use super::error::{AdminError, short};
use super::policies::{self, Association};
use super::users::policy_names;

/// The maximum number of users that one request may name. Each costs searches in the directory.
const USERS_MAX: usize = 100;

impl From<LdapFailure> for AdminError {
    fn from(failure: LdapFailure) -> Self {
        // Clients would repeat a request after a 503, and hide the reason.
        let message = format!(
            "The LDAP directory {}: {}.",
            failure.summary, failure.detail
        );
        Self::new(StatusCode::BAD_REQUEST, "IDPCommunicationError", message)
    }
}

fn directory<'a>(ask: &Ask<'a>) -> Result<&'a Ldap, AdminError> {
    let ldap = ask.service.identities.ldap();
    ldap.ok_or_else(|| AdminError::invalid(NO_DIRECTORY))
}

/// Refuses a caller of another account than `root`.
pub(super) fn check_account(ask: &Ask<'_>) -> Result<(), AdminError> {
    if ask.origin.user.id != ROOT {
        let message = "The users of the LDAP directory belong to the account root.";
        return Err(AdminError::new(
            StatusCode::FORBIDDEN,
            "AccessDenied",
            message,
        ));
    }
    Ok(())
}

/// Returns the records to a caller that may read them. Only such a caller may search the directory.
async fn records(ask: &Ask<'_>) -> Result<Directory, AdminError> {
    check_account(ask)?;
    ask.directory().await
}

/// Finds a user by DN or login name.
pub(super) async fn member(ask: &Ask<'_>, name: &str) -> Result<Member, AdminError> {
    let found = directory(ask)?.find_member(name).await?;
    found.ok_or_else(|| AdminError::no_user(name))
}

/// Returns the values of a parameter that names users.
pub(super) fn named_users<'a>(
    ask: &Ask<'a>,
    parameter: &'a str,
) -> Result<Vec<&'a str>, AdminError> {
    let names = ask.head.query().all(parameter);
    let names: Vec<&str> = names.filter(|name| !name.is_empty()).collect();
    if names.len() > USERS_MAX {
        let message = format!("A request names at most {USERS_MAX} users.");
        return Err(AdminError::invalid(message));
    }
    Ok(names)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    Attach,
    Detach,
}

/// Returns the entry that a request names. Policies can be detached from an entry that is gone, and while the directory is
/// unreachable.
async fn entry(
    ask: &Ask<'_>,
    all: &Directory,
    asked: &Association,
    change: Change,
) -> Result<(EntryKind, Dn), AdminError> {
    let (kind, name) = match (asked.user.as_str(), asked.group.as_str()) {
        (user, "") if !user.is_empty() => (EntryKind::User, user),
        ("", group) if !group.is_empty() => (EntryKind::Group, group),
        _ => return Err(AdminError::invalid("Name a user or a group.")),
    };
    let dn = match (kind, Dn::parse(name)) {
        (_, Some(dn)) if change == Change::Detach && all.dn_mapping(kind, &dn).is_some() => dn,
        (EntryKind::User, _) => member(ask, name).await?.user.dn,
        (EntryKind::Group, Some(dn)) => {
            let found = directory(ask)?.find_group(&dn).await?;
            found.ok_or_else(|| AdminError::no_group(name))?
        }
        (EntryKind::Group, None) => {
            let message = format!(
                "{} is not the DN of a group, such as cn=team,ou=groups,dc=example,dc=com.",
                short(name)
            );
            return Err(AdminError::invalid(message));
        }
    };
    Ok((kind, dn))
}

/// `POST idp/ldap/policy/attach`
pub(super) async fn attach(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    associate(ask, Change::Attach).await
}

/// `POST idp/ldap/policy/detach`
pub(super) async fn detach(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    associate(ask, Change::Detach).await
}

/// Changes all policies in one step, so that a policy that allows never applies without another that denies.
async fn associate(ask: &Ask<'_>, change: Change) -> Result<Reply, AdminError> {
    let mut all = records(ask).await?;
    let asked: Association = ask.open("an association of policies").await?;
    let (kind, dn) = entry(ask, &all, &asked, change).await?;
    if change == Change::Attach {
        all = policies::with_canned(ask, all, &asked.policies).await?;
    }
    let names: BTreeSet<&String> = asked.policies.iter().collect();
    let named = names.into_iter().map(|name| policies::find(&all, name));
    let named: Vec<Managed> = named.collect::<Result<_, _>>()?;
    let known = all.dn_mapping(kind, &dn).map(|one| one.policies.clone());
    let known = known.unwrap_or_default();
    let changed = policies::changes(&all, &known, &named, change == Change::Attach)?;
    let arns: Vec<String> = changed.iter().map(|one| all.arn_of_managed(one)).collect();
    let (action, field) = match (change, kind) {
        (Change::Attach, EntryKind::User) => ("iam:AttachUserPolicy", "policiesAttached"),
        (Change::Attach, EntryKind::Group) => ("iam:AttachGroupPolicy", "policiesAttached"),
        (Change::Detach, EntryKind::User) => ("iam:DetachUserPolicy", "policiesDetached"),
        (Change::Detach, EntryKind::Group) => ("iam:DetachGroupPolicy", "policiesDetached"),
    };
    let need = |arn: &String| Need::new(action, DnMapping::target(kind, &dn)).with_policy(arn);
    let needs: Vec<Need> = arns.iter().map(need).collect();
    let stored = ask.change(needs, |all| {
        arns.iter().try_for_each(|arn| match change {
            Change::Attach => all.attach_to_dn(kind, &dn, arn),
            Change::Detach => all.detach_from_dn(kind, &dn, arn),
        })
    });
    stored.await?;
    let names: Vec<&str> = changed.iter().map(Managed::name).collect();
    Ok(Reply::Sealed(
        json!({ field: names, "updatedAt": now(ask) }),
    ))
}

fn now(ask: &Ask<'_>) -> String {
    Timestamp::from_millis(ask.service.clock.wall()).to_iso8601()
}

fn policies_of(all: &Directory, kind: EntryKind, dn: &Dn) -> Vec<String> {
    let mapping = all.dn_mapping(kind, dn);
    mapping.map_or_else(Vec::new, |mapping| policy_names(all, &mapping.policies))
}

/// Describes the groups that have policies.
fn group_mappings<'d>(all: &Directory, groups: impl IntoIterator<Item = &'d Dn>) -> Vec<Value> {
    let describe = |dn: &Dn| {
        let policies = policies_of(all, EntryKind::Group, dn);
        (!policies.is_empty()).then(|| json!({ "group": dn.as_str(), "policies": policies }))
    };
    groups.into_iter().filter_map(describe).collect()
}

/// Describes the named policies, or all that are attached.
fn policy_mappings(all: &Directory, wanted: Option<&[&str]>) -> Vec<Value> {
    let mut holders: BTreeMap<String, [BTreeSet<String>; 2]> = BTreeMap::new();
    for mapping in DnMapping::all(all).values() {
        let Some((kind, dn)) = mapping.entry() else {
            continue;
        };
        for policy in policy_names(all, &mapping.policies) {
            let [users, groups] = holders.entry(policy).or_default();
            match kind {
                EntryKind::User => users.insert(dn.to_string()),
                EntryKind::Group => groups.insert(dn.to_string()),
            };
        }
    }
    holders.retain(|policy, _| wanted.is_none_or(|wanted| wanted.contains(&policy.as_str())));
    let describe = |(policy, [users, groups]): (String, [BTreeSet<String>; 2])| json!({ "policy": policy, "users": users, "groups": groups });
    holders.into_iter().map(describe).collect()
}

/// `GET idp/ldap/policy-entities?user=NAME&group=DN&policy=NAME`. Each parameter can be repeated. Without any, all policies
/// are listed.
pub(super) async fn entities(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let all = records(ask).await?;
    let users = named_users(ask, "user")?;
    let query = ask.head.query();
    let groups: Vec<Dn> = query.all("group").filter_map(Dn::parse).collect();
    let policies: Vec<&str> = query.all("policy").collect();
    let is_filtered = query.has("user") || query.has("group") || query.has("policy");
    let mut user_mappings = Vec::new();
    for name in users {
        let (dn, groups) = match directory(ask)?.find_member(name).await? {
            Some(member) => (Some(member.user.dn), group_mappings(&all, &member.groups)),
            None => (Dn::parse(name), Vec::new()),
        };
        let Some(dn) = dn else {
            continue;
        };
        let own = policies_of(&all, EntryKind::User, &dn);
        if !own.is_empty() || !groups.is_empty() {
            let user = dn.as_str();
            user_mappings
                .push(json!({ "user": user, "policies": own, "memberOfMappings": groups }));
        }
    }
    Ok(Reply::Sealed(json!({
        "timestamp": now(ask),
        "userMappings": user_mappings,
        "groupMappings": group_mappings(&all, &groups),
        "policyMappings": policy_mappings(&all, is_filtered.then_some(policies.as_slice())),
    })))
}
