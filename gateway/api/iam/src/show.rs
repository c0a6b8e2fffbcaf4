//! The records of an account as IAM describes them.

use cairn_identity::iam::documents::{
    GroupDocument, ManagedPolicy, PolicyVersion, ROOT_ID, RoleDocument, Tag, UserDocument,
};
use cairn_identity::iam::{Directory, Managed, Page, PageRequest};
use cairn_objects::Timestamp;
use serde_json::{Map, Value, json};

/// Sets a member of a description.
pub(super) fn set(shown: &mut Value, name: &str, value: Value) {
    if let Value::Object(members) = shown {
        members.insert(name.to_owned(), value);
    }
}

/// Writes a point in time.
pub(super) fn date(millis: u64) -> String {
    Timestamp::from_millis(millis).whole_second().to_iso8601()
}

pub(super) fn tags(tags: &[Tag]) -> Value {
    tags.iter()
        .map(|tag| json!({ "Key": tag.key, "Value": tag.value }))
        .collect()
}

/// Describes a user in a list. Lists have no tags.
pub(super) fn user(all: &Directory, user: &UserDocument) -> Value {
    let mut shown = json!({
        "Path": user.path,
        "UserName": user.name,
        "UserId": user.id,
        "Arn": all.arn(user),
        "CreateDate": date(user.created_ms),
    });
    // The path does not identify the owner, who can have been renamed, or replaced by a namesake.
    if user.is_service_account() {
        let owner = all.owner_of(user);
        let id = owner.as_ref().map(|owner| owner.id.as_str());
        let id = match id.or(user.owner_id()).unwrap_or_default() {
            ROOT_ID => all.account.to_string(),
            id => id.to_owned(),
        };
        set(&mut shown, "OwnerId", json!(id));
        // The key of the service account stays active, but does not work.
        if owner.is_some_and(|owner| owner.is_disabled()) {
            set(&mut shown, "OwnerDisabled", json!(true));
        }
    }
    shown
}

pub(super) fn group(all: &Directory, group: &GroupDocument) -> Value {
    json!({
        "Path": group.path,
        "GroupName": group.name,
        "GroupId": group.id,
        "Arn": all.arn(group),
        "CreateDate": date(group.created_ms),
    })
}

/// Describes a role without the maximum duration of its sessions. AWS tells a client that creates a role only the
/// duration that it asked for.
pub(super) fn new_role(all: &Directory, role: &RoleDocument) -> Value {
    let mut shown = json!({
        "Path": role.path,
        "RoleName": role.name,
        "RoleId": role.id,
        "Arn": all.arn(role),
        "CreateDate": date(role.created_ms),
        "AssumeRolePolicyDocument": role.trust,
    });
    if !role.description.is_empty() {
        set(&mut shown, "Description", json!(role.description));
    }
    shown
}

pub(super) fn role(all: &Directory, role: &RoleDocument) -> Value {
    let mut shown = new_role(all, role);
    set(
        &mut shown,
        "MaxSessionDuration",
        json!(role.max_session_secs),
    );
    shown
}

/// Describes a page of tags.
pub(super) fn page_of_tags(wanted: &PageRequest, tags: &[Tag]) -> Value {
    let found = wanted.cut(tags.to_vec(), |tag| &tag.key);
    page(
        "Tags",
        found,
        |tag| json!({ "Key": tag.key, "Value": tag.value }),
    )
}

/// Adds the tags to a description, if there are any.
pub(super) fn with_tags(mut shown: Value, own: &[Tag]) -> Value {
    if !own.is_empty() {
        set(&mut shown, "Tags", tags(own));
    }
    shown
}

pub(super) fn managed(all: &Directory, policy: &Managed) -> Value {
    let built_in = ManagedPolicy::default();
    let (own, id, description) = match policy {
        Managed::Own(own) => (own.as_ref(), own.id.as_str(), own.description.as_str()),
        Managed::BuiltIn(policy) => (&built_in, policy.name, policy.description),
    };
    let mut shown = json!({
        "PolicyName": policy.name(),
        "PolicyId": id,
        "Arn": all.arn_of_managed(policy),
        "Path": policy.path(),
        "DefaultVersionId": format!("v{}", own.default_version.max(1)),
        "AttachmentCount": all.attachments(policy),
        "PermissionsBoundaryUsageCount": 0,
        "IsAttachable": true,
        "CreateDate": date(own.created_ms),
        "UpdateDate": date(own.updated_ms),
    });
    if !description.is_empty() {
        set(&mut shown, "Description", json!(description));
    }
    shown
}

/// Describes a version of a managed policy, without its document.
pub(super) fn version(version: &PolicyVersion, is_default: bool) -> Value {
    json!({
        "VersionId": format!("v{}", version.number),
        "IsDefaultVersion": is_default,
        "CreateDate": date(version.created_ms),
    })
}

/// Describes a page of a list.
pub(super) fn page<T>(name: &str, page: Page<T>, show: impl Fn(T) -> Value) -> Value {
    let mut shown = Map::new();
    shown.insert(name.to_owned(), page.items.into_iter().map(show).collect());
    shown.insert("IsTruncated".to_owned(), json!(page.marker.is_some()));
    if let Some(marker) = page.marker {
        shown.insert("Marker".to_owned(), json!(marker));
    }
    Value::Object(shown)
}
