//! Groups and their users.

use cairn_identity::iam::documents::{GroupDocument, UserDocument};
use cairn_identity::iam::{Target, Who};
use serde_json::json;

use super::show;
use super::task::{Ask, Task};
use crate::QueryError;

pub(super) fn create(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let group = GroupDocument {
        id: ask.stamp.id("AGPA"),
        name: ask.need("GroupName")?,
        path: ask.path(),
        created_ms: ask.stamp.now_ms,
        ..GroupDocument::default()
    };
    let target = Target::Place("group", group.path.clone(), group.name.clone());
    Ok(Task::new(target, move |all| {
        all.create_group(&group)?;
        Ok(json!({ "Group": show::group(all, &group) }))
    }))
}

pub(super) fn get(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (name, page) = (ask.need("GroupName")?, ask.page()?);
    Ok(Task::new(Target::Group(name.clone()), move |all| {
        let group = all.find::<GroupDocument>(&name)?;
        let users = page.cut(all.members(&group.id), |user| &user.name);
        let mut shown = show::page("Users", users, |user| show::user(all, &user));
        show::set(&mut shown, "Group", show::group(all, group));
        Ok(shown)
    }))
}

pub(super) fn list(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (prefix, page) = (ask.path_prefix(), ask.page()?);
    let target = Target::Place("group", prefix.clone(), String::new());
    Ok(Task::new(target, move |all| {
        let found = all.page::<GroupDocument>(&prefix, &page);
        Ok(show::page("Groups", found, |group| {
            show::group(all, &group)
        }))
    }))
}

pub(super) fn list_of_user(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (name, page) = (ask.need("UserName")?, ask.page()?);
    let target = Target::User(Who::Named(name.clone()));
    Ok(Task::new(target, move |all| {
        let groups = all.groups_of(all.find::<UserDocument>(&name)?);
        let found = page.cut(groups, |group| &group.name);
        Ok(show::page("Groups", found, |group| {
            show::group(all, &group)
        }))
    }))
}

pub(super) fn update(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let name = ask.need("GroupName")?;
    let (new_name, new_path) = (ask.get("NewGroupName"), ask.get("NewPath"));
    Ok(Task::silent(Target::Group(name.clone()), move |all| {
        all.rename::<GroupDocument>(&name, new_name.as_deref(), new_path.as_deref())
    }))
}

pub(super) fn delete(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let name = ask.need("GroupName")?;
    Ok(Task::silent(Target::Group(name.clone()), move |all| {
        all.delete_group(&name)
    }))
}

pub(super) fn add_user(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (group, user) = (ask.need("GroupName")?, ask.need("UserName")?);
    Ok(Task::silent(Target::Group(group.clone()), move |all| {
        all.add_to_group(&user, &group)
    }))
}

pub(super) fn remove_user(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (group, user) = (ask.need("GroupName")?, ask.need("UserName")?);
    Ok(Task::silent(Target::Group(group.clone()), move |all| {
        all.remove_from_group(&user, &group)
    }))
}
