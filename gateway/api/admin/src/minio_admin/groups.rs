//! `mc admin group`

use std::sync::Arc;

use cairn_identity::iam::documents::{GroupDocument, PolicySet, UserDocument};
use cairn_identity::iam::{Directory, Managed, Target};
use http::StatusCode;
use serde::Deserialize;
use serde_json::json;

use super::ask::{Ask, Need, Reply};
use super::error::AdminError;
use super::users::{self, PER_CHANGE, policy_names};

/// The document that changes the members of a group.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Members {
    group: String,
    members: Option<Vec<String>>,
    #[serde(default)]
    group_status: String,
    #[serde(default)]
    is_remove: bool,
}

/// Finds a group by its name.
pub(super) fn find(all: &Directory, name: &str) -> Result<Arc<GroupDocument>, AdminError> {
    let found = all
        .named::<GroupDocument>()
        .find(|group| group.name == name);
    found.cloned().ok_or_else(|| AdminError::no_group(name))
}

/// Returns the names of the members without the service accounts.
fn members(all: &Directory, group: &GroupDocument) -> Vec<String> {
    let members = all.members(&group.id).into_iter();
    let members = members.filter(|user| !user.is_service_account());
    let mut names: Vec<String> = members.map(|user| user.name.clone()).collect();
    names.sort_unstable();
    names
}

/// `GET groups`
pub(super) async fn list(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let all = ask.directory().await?;
    let mut names: Vec<&str> = all
        .named()
        .map(|group: &Arc<GroupDocument>| group.name.as_str())
        .collect();
    names.sort_unstable();
    Ok(Reply::Plain(json!(names)))
}

/// `GET group?group=NAME`
pub(super) async fn info(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let all = ask.directory().await?;
    let group = find(&all, ask.need("group")?)?;
    Ok(Reply::Plain(json!({
        "name": group.name,
        "status": "enabled",
        "members": members(&all, &group),
        "policy": policy_names(&all, &group.policies).join(","),
    })))
}

/// `PUT set-group-status?group=NAME&status=STATUS`
pub(super) async fn change_status(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let all = ask.directory().await?;
    find(&all, ask.need("group")?)?;
    check_status(ask.need("status")?)?;
    Ok(Reply::Done(StatusCode::OK))
}

fn check_status(status: &str) -> Result<(), AdminError> {
    if users::is_disabled(status)? {
        Err(AdminError::not_implemented(
            "A group cannot be disabled. mc admin policy detach POLICY --group takes the permissions from its members.",
        ))
    } else {
        Ok(())
    }
}

/// `PUT update-group-members`
pub(super) async fn change_members(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let asked: Members = ask.read("the members of a group")?;
    check_status(&asked.group_status)?;
    let all = ask.directory().await?;
    let mut names = Vec::new();
    for name in asked.members.iter().flatten() {
        let user = users::find(&all, name)?;
        names.extend(users::with_copies(&all, &user));
    }
    match (asked.is_remove, names.is_empty()) {
        (true, true) => remove(ask, &all, &asked.group).await?,
        (true, false) => leave(ask, &all, &asked.group, &names).await?,
        (false, _) => join(ask, &all, &asked.group, &names).await?,
    }
    Ok(Reply::Done(StatusCode::OK))
}

/// Adds users to a group, which is created if it does not exist.
async fn join(
    ask: &Ask<'_>,
    all: &Directory,
    group: &str,
    names: &[String],
) -> Result<(), AdminError> {
    if find(all, group).is_err() {
        let stamp = ask.service.identities.stamp();
        let new = GroupDocument {
            id: stamp.id("AGPA"),
            name: group.to_owned(),
            path: "/".to_owned(),
            created_ms: stamp.now_ms,
            ..GroupDocument::default()
        };
        let place = Target::Place("group", "/".to_owned(), group.to_owned());
        let created = ask.change([Need::new("iam:CreateGroup", place)], |all| {
            all.create_group(&new)
        });
        created.await?;
    }
    for names in names.chunks(PER_CHANGE) {
        let joined = ask.change([Need::group("iam:AddUserToGroup", group)], |all| {
            names
                .iter()
                .try_for_each(|name| all.add_to_group(name, group))
        });
        joined.await?;
    }
    Ok(())
}

async fn leave(
    ask: &Ask<'_>,
    all: &Directory,
    group: &str,
    names: &[String],
) -> Result<(), AdminError> {
    let id = find(all, group)?.id.clone();
    for names in names.chunks(PER_CHANGE) {
        let left = ask.change([Need::group("iam:RemoveUserFromGroup", group)], |all| {
            for name in names {
                all.edit::<UserDocument>(name)?
                    .groups
                    .retain(|known| *known != id);
            }
            Ok(())
        });
        left.await?;
    }
    Ok(())
}

/// Removes a group without members. Its policies are detached.
async fn remove(ask: &Ask<'_>, all: &Directory, name: &str) -> Result<(), AdminError> {
    let group = find(all, name)?;
    if !all.members(&group.id).is_empty() {
        let message = format!("The group {name} still has members. Remove them first.");
        return Err(AdminError::new(
            StatusCode::BAD_REQUEST,
            "XMinioAdminGroupNotEmpty",
            message,
        ));
    }
    let attached = all.attached(&group.policies);
    let arns = attached
        .iter()
        .map(|policy: &Managed| all.arn_of_managed(policy));
    let needs = arns.map(|arn| Need::group("iam:DetachGroupPolicy", name).with_policy(&arn));
    let inline = group.policies.inline.keys().take(1);
    let inline = inline.map(|_| Need::group("iam:DeleteGroupPolicy", name));
    let needs: Vec<Need> = needs
        .chain(inline)
        .chain([Need::group("iam:DeleteGroup", name)])
        .collect();
    let removed = ask.change(&needs, |all| {
        all.edit::<GroupDocument>(name)?.policies = PolicySet::default();
        all.delete_group(name)
    });
    removed.await
}
