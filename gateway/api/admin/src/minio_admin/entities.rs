//! `mc admin policy entities`: which users and groups have which policies.

use cairn_identity::iam::Directory;
use cairn_identity::iam::documents::{GroupDocument, UserDocument};
use cairn_s3::Timestamp;
use serde_json::{Value, json};

use super::ask::{Ask, Reply};
use super::error::AdminError;
use super::groups;
use super::users::{self, all_of, policy_names};

fn of_user(all: &Directory, user: &UserDocument) -> Value {
    let groups = all.groups_of(user);
    let groups: Vec<Value> = groups.iter().map(|group| of_group(all, group)).collect();
    json!({
        "user": user.name,
        "policies": policy_names(all, &user.policies),
        "memberOfMappings": groups,
    })
}

fn of_group(all: &Directory, group: &GroupDocument) -> Value {
    json!({ "group": group.name, "policies": policy_names(all, &group.policies) })
}

/// Returns the users and groups that have a policy, or `None` if it is unused.
fn of_policy(all: &Directory, policy: &str) -> Option<Value> {
    let users = all_of(all).filter(|user| {
        policy_names(all, &user.policies)
            .iter()
            .any(|one| one == policy)
    });
    let users: Vec<&str> = users.map(|user| user.name.as_str()).collect();
    let groups = all.named::<GroupDocument>();
    let groups = groups.filter(|group| {
        policy_names(all, &group.policies)
            .iter()
            .any(|one| one == policy)
    });
    let groups: Vec<&str> = groups.map(|group| group.name.as_str()).collect();
    let is_used = !users.is_empty() || !groups.is_empty();
    is_used.then(|| json!({ "policy": policy, "users": users, "groups": groups }))
}

/// Returns the names of all policies in use.
fn attached(all: &Directory) -> Vec<String> {
    let of_users = all_of(all).flat_map(|user| policy_names(all, &user.policies));
    let groups = all.named::<GroupDocument>();
    let mut names: Vec<String> = of_users
        .chain(groups.flat_map(|group| policy_names(all, &group.policies)))
        .collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// `GET idp/builtin/policy-entities?user=NAME&group=NAME&policy=NAME`. Each parameter can be repeated. Without one, all
/// policies are listed.
pub(super) async fn list(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let all = ask.directory().await?;
    let asked = |name: &str| -> Vec<String> {
        let values = ask.head.query().all(name).filter(|value| !value.is_empty());
        values.map(str::to_owned).collect()
    };
    let (of_users, of_groups, mut of_policies) = (asked("user"), asked("group"), asked("policy"));
    if of_users.is_empty() && of_groups.is_empty() && of_policies.is_empty() {
        of_policies = attached(&all);
    }
    let mut shown = json!({
        "timestamp": Timestamp::from_millis(ask.service.identities.stamp().now_ms).to_iso8601(),
    });
    let found = of_users.iter().map(|name| users::find(&all, name));
    let found: Vec<_> = found.collect::<Result<_, _>>()?;
    let groups = of_groups.iter().map(|name| groups::find(&all, name));
    let groups: Vec<_> = groups.collect::<Result<_, _>>()?;
    let lists = [
        (
            "userMappings",
            found.iter().map(|user| of_user(&all, user)).collect(),
        ),
        (
            "groupMappings",
            groups.iter().map(|group| of_group(&all, group)).collect(),
        ),
        (
            "policyMappings",
            of_policies
                .iter()
                .filter_map(|policy| of_policy(&all, policy))
                .collect(),
        ),
    ];
    if let Some(members) = shown.as_object_mut() {
        let lists: [(&str, Vec<Value>); 3] = lists;
        members.extend(lists.map(|(name, list)| (name.to_owned(), json!(list))));
    }
    Ok(Reply::Sealed(shown))
}
