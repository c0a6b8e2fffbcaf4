//! Roles.

use cairn_identity::iam::Target;
use cairn_identity::iam::documents::RoleDocument;
use serde_json::json;

use super::show;
use super::task::{Ask, Task};
use crate::QueryError;

/// The maximum duration of a session in seconds, unless a role has another one.
const SESSION_SECS: u32 = 3_600;

pub(super) fn create(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let duration = ask.parameters.parsed("MaxSessionDuration")?;
    let role = RoleDocument {
        id: ask.stamp.id("AROA"),
        name: ask.need("RoleName")?,
        path: ask.path(),
        created_ms: ask.stamp.now_ms,
        description: ask.get("Description").unwrap_or_default(),
        max_session_secs: duration.unwrap_or(SESSION_SECS),
        trust: ask.need("AssumeRolePolicyDocument")?,
        ..RoleDocument::default()
    };
    let tags = ask.tags();
    let target = Target::Place("role", role.path.clone(), role.name.clone());
    Ok(Task::new(target, move |all| {
        all.create_role(&role, &tags)?;
        let shown = match duration {
            Some(_) => show::role(all, &role),
            None => show::new_role(all, &role),
        };
        Ok(json!({ "Role": show::with_tags(shown, &tags) }))
    }))
}

pub(super) fn get(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let name = ask.need("RoleName")?;
    Ok(Task::new(Target::Role(name.clone()), move |all| {
        let role = all.find::<RoleDocument>(&name)?;
        let mut shown = show::role(all, role);
        // The last use of a role is not recorded. Clients expect the element nevertheless.
        show::set(&mut shown, "RoleLastUsed", json!({}));
        Ok(json!({ "Role": show::with_tags(shown, &role.tags) }))
    }))
}

pub(super) fn list(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (prefix, page) = (ask.path_prefix(), ask.page()?);
    let target = Target::Place("role", prefix.clone(), String::new());
    Ok(Task::new(target, move |all| {
        let found = all.page::<RoleDocument>(&prefix, &page);
        Ok(show::page("Roles", found, |role| show::role(all, &role)))
    }))
}

pub(super) fn update(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let name = ask.need("RoleName")?;
    // An empty description removes the present one.
    let description = ask.parameters.given("Description").map(str::to_owned);
    let duration = ask.parameters.parsed("MaxSessionDuration")?;
    Ok(Task::new(Target::Role(name.clone()), move |all| {
        all.update_role(&name, description.as_deref(), duration)?;
        Ok(json!({}))
    }))
}

/// Sets the description alone. Terraform still uses this older operation.
pub(super) fn update_description(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let name = ask.need("RoleName")?;
    let description = ask.parameters.given("Description").unwrap_or_default();
    let description = description.to_owned();
    Ok(Task::new(Target::Role(name.clone()), move |all| {
        all.update_role(&name, Some(&description), None)?;
        let role = all.find::<RoleDocument>(&name)?;
        Ok(json!({ "Role": show::role(all, role) }))
    }))
}

pub(super) fn set_trust(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (name, document) = (ask.need("RoleName")?, ask.need("PolicyDocument")?);
    Ok(Task::silent(Target::Role(name.clone()), move |all| {
        all.set_trust(&name, &document)
    }))
}

pub(super) fn delete(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let name = ask.need("RoleName")?;
    Ok(Task::silent(Target::Role(name.clone()), move |all| {
        all.delete_role(&name)
    }))
}
