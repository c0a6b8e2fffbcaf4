//! Managed policies and their versions.

use cairn_identity::iam::documents::{
    GroupDocument, ManagedPolicy, PolicyVersion, RoleDocument, UserDocument,
};
use cairn_identity::iam::{Kept as _, Managed, Target, builtin};
use serde_json::{Value, json};

use super::super::show;
use super::super::task::{Ask, Task};
use crate::QueryError;

pub(crate) fn create(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let policy = ManagedPolicy {
        id: ask.stamp.id("ANPA"),
        name: ask.need("PolicyName")?,
        path: ask.path(),
        created_ms: ask.stamp.now_ms,
        description: ask.get("Description").unwrap_or_default(),
        ..ManagedPolicy::default()
    };
    let (document, tags) = (ask.need("PolicyDocument")?, ask.tags());
    let target = Target::Place("policy", policy.path.clone(), policy.name.clone());
    Ok(Task::new(target, move |all| {
        let policy = all.create_policy(&policy, &document, &tags)?;
        let shown = show::managed(all, &Managed::Own(policy.into()));
        Ok(json!({ "Policy": show::with_tags(shown, &tags) }))
    }))
}

/// Returns the ARN of the policy of a request.
fn arn(ask: &Ask<'_>) -> Result<(String, Target), QueryError> {
    let arn = ask.need("PolicyArn")?;
    let target = Target::Arn(arn.clone());
    Ok((arn, target))
}

/// Returns the number of the version of a request, which is written `v1`.
fn version(ask: &Ask<'_>) -> Result<u32, QueryError> {
    let text = ask.parameters.need("VersionId")?;
    let number = text
        .strip_prefix('v')
        .and_then(|number| number.parse().ok());
    number.ok_or_else(|| QueryError::validation("VersionId must be like v1."))
}

/// Returns the versions of a policy, and the number of the one that applies.
fn versions(policy: &Managed) -> (Vec<PolicyVersion>, u32) {
    match policy {
        Managed::Own(policy) => (policy.versions.clone(), policy.default_version),
        Managed::BuiltIn(policy) => {
            let only = PolicyVersion {
                number: 1,
                created_ms: 0,
                document: policy.document.to_owned(),
            };
            (vec![only], 1)
        }
    }
}

pub(crate) fn get(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (arn, target) = arn(ask)?;
    Ok(Task::new(target, move |all| {
        let policy = all.managed(&arn)?;
        let shown = show::managed(all, &policy);
        let tags = match &policy {
            Managed::Own(policy) => policy.tags.as_slice(),
            Managed::BuiltIn(_) => &[],
        };
        Ok(json!({ "Policy": show::with_tags(shown, tags) }))
    }))
}

pub(crate) fn list(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (prefix, page) = (ask.path_prefix(), ask.page()?);
    let (own, built_in) = match ask.get("Scope").as_deref() {
        None | Some("All") => (true, true),
        Some("Local") => (true, false),
        Some("AWS") => (false, true),
        Some(_) => return Err(QueryError::validation("Scope must be All, AWS or Local.")),
    };
    let only_attached = ask.parameters.parsed("OnlyAttached")?.unwrap_or(false);
    let target = Target::Place("policy", prefix.clone(), String::new());
    Ok(Task::new(target, move |all| {
        let known = ManagedPolicy::all(all).values().cloned().map(Managed::Own);
        let known = known.filter(|_| own);
        let further = builtin::ALL
            .iter()
            .map(Managed::BuiltIn)
            .filter(|_| built_in);
        let mut found: Vec<Managed> = known.chain(further).collect();
        found.retain(|policy| {
            policy.path().starts_with(&prefix) && (!only_attached || all.attachments(policy) > 0)
        });
        let found = page.cut(found, Managed::name);
        Ok(show::page("Policies", found, |policy| {
            show::managed(all, &policy)
        }))
    }))
}

pub(crate) fn tag(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let ((arn, target), tags) = (arn(ask)?, ask.tags());
    Ok(Task::silent(target, move |all| {
        all.tag::<ManagedPolicy>(&all.name_of_own(&arn)?, &tags)
    }))
}

pub(crate) fn untag(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let ((arn, target), keys) = (arn(ask)?, ask.parameters.list("TagKeys"));
    Ok(Task::silent(target, move |all| {
        all.untag::<ManagedPolicy>(&all.name_of_own(&arn)?, &keys)
    }))
}

pub(crate) fn list_tags(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let ((arn, target), page) = (arn(ask)?, ask.page()?);
    Ok(Task::new(target, move |all| {
        Ok(match all.managed(&arn)? {
            Managed::Own(policy) => show::page_of_tags(&page, &policy.tags),
            Managed::BuiltIn(_) => show::page_of_tags(&page, &[]),
        })
    }))
}

pub(crate) fn delete(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (arn, target) = arn(ask)?;
    Ok(Task::silent(target, move |all| all.delete_policy(&arn)))
}

pub(crate) fn create_version(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (arn, target) = arn(ask)?;
    let (document, now_ms) = (ask.need("PolicyDocument")?, ask.stamp.now_ms);
    let is_default = ask.parameters.parsed("SetAsDefault")?.unwrap_or(false);
    Ok(Task::new(target, move |all| {
        let version = all.create_version(&arn, &document, now_ms, is_default)?;
        Ok(json!({ "PolicyVersion": show::version(&version, is_default) }))
    }))
}

pub(crate) fn get_version(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let ((arn, target), number) = (arn(ask)?, version(ask)?);
    Ok(Task::new(target, move |all| {
        let (versions, default) = versions(&all.managed(&arn)?);
        let mut versions = versions.iter();
        let found = versions.find(|version| version.number == number);
        let found = found.ok_or_else(|| cairn_identity::iam::no_version(number))?;
        let mut shown = show::version(found, number == default);
        show::set(&mut shown, "Document", json!(found.document));
        Ok(json!({ "PolicyVersion": shown }))
    }))
}

pub(crate) fn list_versions(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let ((arn, target), page) = (arn(ask)?, ask.page()?);
    Ok(Task::new(target, move |all| {
        let (versions, default) = versions(&all.managed(&arn)?);
        // The page is cut by name, and the versions have none.
        let named = versions
            .into_iter()
            .map(|version| (format!("{:010}", version.number), version));
        let found = page.cut(named.collect(), |(name, _): &(String, _)| name);
        Ok(show::page("Versions", found, |(_, version)| {
            show::version(&version, version.number == default)
        }))
    }))
}

pub(crate) fn set_default(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let ((arn, target), number) = (arn(ask)?, version(ask)?);
    let now_ms = ask.stamp.now_ms;
    Ok(Task::silent(target, move |all| {
        all.set_default_version(&arn, number, now_ms)
    }))
}

pub(crate) fn delete_version(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let ((arn, target), number) = (arn(ask)?, version(ask)?);
    Ok(Task::silent(target, move |all| {
        all.delete_version(&arn, number)
    }))
}

pub(crate) fn list_entities(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let ((arn, target), page) = (arn(ask)?, ask.page()?);
    let (prefix, filter) = (ask.path_prefix(), ask.get("EntityFilter"));
    Ok(Task::new(target, move |all| {
        let policy = all.managed(&arn)?;
        let wants = |kind: &str| filter.as_deref().is_none_or(|filter| filter == kind);
        let mut found: Vec<(String, &str, Value)> = Vec::new();
        let mut add = |list, kind: &str, path: &str, name: &String, id: &String| {
            if wants(kind) && path.starts_with(&prefix) {
                let shown = json!({ format!("{kind}Name"): name, format!("{kind}Id"): id });
                // Records of different kinds can have the same name.
                found.push((format!("{kind}/{name}"), list, shown));
            }
        };
        for user in all.holders::<UserDocument>(&policy) {
            add("PolicyUsers", "User", &user.path, &user.name, &user.id);
        }
        for group in all.holders::<GroupDocument>(&policy) {
            add("PolicyGroups", "Group", &group.path, &group.name, &group.id);
        }
        for role in all.holders::<RoleDocument>(&policy) {
            add("PolicyRoles", "Role", &role.path, &role.name, &role.id);
        }
        let page = page.cut(found, |(name, _, _)| name);
        let mut shown = json!({ "IsTruncated": page.marker.is_some() });
        if let Some(marker) = &page.marker {
            show::set(&mut shown, "Marker", json!(marker));
        }
        for list in ["PolicyUsers", "PolicyGroups", "PolicyRoles"] {
            let of_list = page.items.iter().filter(|(_, kind, _)| *kind == list);
            show::set(
                &mut shown,
                list,
                of_list.map(|(_, _, entity)| entity.clone()).collect(),
            );
        }
        Ok(shown)
    }))
}
