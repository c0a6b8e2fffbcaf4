//! Users, tags, and the summary of an account.

use cairn_identity::iam::documents::{
    GroupDocument, ManagedPolicy, ProviderDocument, Record as _, RoleDocument, Taggable,
    UserDocument,
};
use cairn_identity::iam::{Directory, KEYS_MAX, Kept, Target, Who};
use serde_json::{Value, json};

use super::policies::Owner;
use super::show;
use super::task::{Ask, Task};
use crate::QueryError;

pub(super) fn create(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let user = UserDocument {
        id: ask.stamp.id("AIDA"),
        name: ask.need("UserName")?,
        path: ask.path(),
        created_ms: ask.stamp.now_ms,
        ..UserDocument::default()
    };
    let tags = ask.tags();
    let target = Target::Place("user", user.path.clone(), user.name.clone());
    Ok(Task::new(target, move |all| {
        all.create_user(&user, &tags)?;
        let user = show::with_tags(show::user(all, &user), &tags);
        Ok(json!({ "User": user }))
    }))
}

pub(super) fn get(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (who, is_operator) = (ask.user_or_caller()?, ask.caller.is_none());
    Ok(Task::new(Target::User(who.clone()), move |all| {
        let user = all.user(&who)?;
        let mut shown = match &who {
            Who::Named(_) => show::with_tags(show::user(all, &user), &user.tags),
            Who::Root => json!({
                "UserId": all.account.to_string(),
                "Arn": format!("arn:aws:iam::{}:root", all.account),
                "Path": "/",
                "CreateDate": show::date(0),
            }),
        };
        // AWS has no service accounts, so no operation of IAM reads their policy.
        if is_operator && let Some(policy) = user.own_policy() {
            show::set(&mut shown, "ServiceAccountPolicy", json!(policy));
        }
        Ok(json!({ "User": shown }))
    }))
}

pub(super) fn list(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (prefix, page) = (ask.path_prefix(), ask.page()?);
    let target = Target::Place("user", prefix.clone(), String::new());
    Ok(Task::new(target, move |all| {
        let found = all.page::<UserDocument>(&prefix, &page);
        Ok(show::page("Users", found, |user| show::user(all, &user)))
    }))
}

pub(super) fn update(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let name = ask.need("UserName")?;
    let (new_name, new_path) = (ask.get("NewUserName"), ask.get("NewPath"));
    let target = Target::User(Who::Named(name.clone()));
    Ok(Task::silent(target, move |all| {
        all.rename::<UserDocument>(&name, new_name.as_deref(), new_path.as_deref())
    }))
}

pub(super) fn delete(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let name = ask.need("UserName")?;
    let target = Target::User(Who::Named(name.clone()));
    Ok(Task::silent(target, move |all| all.delete_user(&name)))
}

pub(super) fn tag<T: Owner + Taggable>(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (name, tags) = (ask.need(T::PARAMETER)?, ask.tags());
    Ok(Task::silent(T::target(&name), move |all| {
        all.tag::<T>(&name, &tags)
    }))
}

pub(super) fn untag<T: Owner + Taggable>(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let name = ask.need(T::PARAMETER)?;
    let keys = ask.parameters.list("TagKeys");
    Ok(Task::silent(T::target(&name), move |all| {
        all.untag::<T>(&name, &keys)
    }))
}

pub(super) fn list_tags<T: Owner + Taggable>(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (name, page) = (ask.need(T::PARAMETER)?, ask.page()?);
    Ok(Task::new(T::target(&name), move |all| {
        Ok(show::page_of_tags(&page, all.find::<T>(&name)?.tags()))
    }))
}

pub(super) fn summary(_: &Ask<'_>) -> Result<Task, QueryError> {
    Ok(Task::new(Target::Account, |all| {
        fn count<T: Kept>(all: &Directory) -> Value {
            json!(all.named::<T>().count())
        }
        Ok(json!({ "SummaryMap": {
            "Users": count::<UserDocument>(all),
            "UsersQuota": UserDocument::COUNT_MAX,
            "Groups": count::<GroupDocument>(all),
            "GroupsQuota": GroupDocument::COUNT_MAX,
            "Roles": count::<RoleDocument>(all),
            "RolesQuota": RoleDocument::COUNT_MAX,
            "Policies": count::<ManagedPolicy>(all),
            "PoliciesQuota": ManagedPolicy::COUNT_MAX,
            "Providers": count::<ProviderDocument>(all),
            "AccessKeysPerUserQuota": KEYS_MAX,
        } }))
    }))
}
