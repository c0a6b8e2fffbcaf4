//! The policies of users, groups and roles.

pub(super) mod managed;

use cairn_identity::iam::documents::{GroupDocument, Holder, RoleDocument, UserDocument};
use cairn_identity::iam::{Kept, Managed, Target, Who};
use serde_json::json;

use super::show;
use super::task::{Ask, Task};
use crate::QueryError;

/// A kind of record to which policies belong.
pub(super) trait Owner: Kept + Holder + 'static {
    /// The parameter with the name.
    const PARAMETER: &'static str;

    /// Returns the record with a name as the target of a request.
    fn target(name: &str) -> Target;
}

impl Owner for UserDocument {
    const PARAMETER: &'static str = "UserName";

    fn target(name: &str) -> Target {
        Target::User(Who::Named(name.to_owned()))
    }
}

impl Owner for GroupDocument {
    const PARAMETER: &'static str = "GroupName";

    fn target(name: &str) -> Target {
        Target::Group(name.to_owned())
    }
}

impl Owner for RoleDocument {
    const PARAMETER: &'static str = "RoleName";

    fn target(name: &str) -> Target {
        Target::Role(name.to_owned())
    }
}

pub(super) fn put<T: Owner>(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (owner, name) = (ask.need(T::PARAMETER)?, ask.need("PolicyName")?);
    let document = ask.need("PolicyDocument")?;
    Ok(Task::silent(T::target(&owner), move |all| {
        all.put_inline::<T>(&owner, &name, &document)
    }))
}

pub(super) fn get<T: Owner>(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (owner, name) = (ask.need(T::PARAMETER)?, ask.need("PolicyName")?);
    Ok(Task::new(T::target(&owner), move |all| {
        let document = all.inline::<T>(&owner, &name)?;
        Ok(json!({ T::PARAMETER: owner, "PolicyName": name, "PolicyDocument": document }))
    }))
}

pub(super) fn delete<T: Owner>(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (owner, name) = (ask.need(T::PARAMETER)?, ask.need("PolicyName")?);
    Ok(Task::silent(T::target(&owner), move |all| {
        all.delete_inline::<T>(&owner, &name)
    }))
}

pub(super) fn list<T: Owner>(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (owner, page) = (ask.need(T::PARAMETER)?, ask.page()?);
    Ok(Task::new(T::target(&owner), move |all| {
        let names = all
            .find::<T>(&owner)?
            .policies()
            .named()
            .map(|(name, _)| name.clone())
            .collect();
        let found = page.cut(names, |name: &String| name);
        Ok(show::page("PolicyNames", found, |name| json!(name)))
    }))
}

pub(super) fn attach<T: Owner>(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (owner, arn) = (ask.need(T::PARAMETER)?, ask.need("PolicyArn")?);
    Ok(Task::silent(T::target(&owner), move |all| {
        all.attach::<T>(&owner, &arn)
    }))
}

pub(super) fn detach<T: Owner>(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (owner, arn) = (ask.need(T::PARAMETER)?, ask.need("PolicyArn")?);
    Ok(Task::silent(T::target(&owner), move |all| {
        all.detach::<T>(&owner, &arn)
    }))
}

pub(super) fn list_attached<T: Owner>(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (owner, page) = (ask.need(T::PARAMETER)?, ask.page()?);
    let prefix = ask.path_prefix();
    Ok(Task::new(T::target(&owner), move |all| {
        let mut attached = all.attached(all.find::<T>(&owner)?.policies());
        attached.retain(|policy| policy.path().starts_with(&prefix));
        let found = page.cut(attached, Managed::name);
        Ok(show::page(
            "AttachedPolicies",
            found,
            |policy| json!({ "PolicyName": policy.name(), "PolicyArn": all.arn_of_managed(&policy) }),
        ))
    }))
}
