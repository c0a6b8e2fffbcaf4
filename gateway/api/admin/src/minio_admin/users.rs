//! `mc admin user`: a user of MinIO is a user of the caller's account whose name is its access key.

use std::sync::Arc;

use cairn_identity::iam::documents::{KeyDocument, PolicySet, UserDocument};
use cairn_identity::iam::{Directory, IamError, Managed, Stamp, Target, Who};
use http::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};

use super::access_keys;
use super::ask::{Ask, Need, Reply};
use super::error::AdminError;

/// The users that one command changes at most. It can contain 64 records and access keys.
pub(super) const PER_CHANGE: usize = 20;

/// The document that creates a user.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct NewUser {
    secret_key: String,
    #[serde(default)]
    policy: String,
    #[serde(default)]
    status: String,
}

/// Finds a user by its name or by one of its access keys.
pub(super) fn find(all: &Directory, name: &str) -> Result<Arc<UserDocument>, AdminError> {
    let mut users = all.named::<UserDocument>();
    let found = users.find(|user| user.name == name).cloned();
    let by_key = || {
        all.owner_of_key(name)
            .ok()
            .filter(|user| !user.name.is_empty())
    };
    let found = found.or_else(|| by_key().map(|user| Arc::new(user.clone())));
    found
        .filter(|user| !user.is_service_account())
        .ok_or_else(|| AdminError::no_user(name))
}

/// Returns the names of the service accounts of a user, and then the name of the user itself.
fn with_keys(all: &Directory, user: &UserDocument) -> Vec<String> {
    let keys = all.service_accounts_of(&user.id);
    let keys = keys.iter().map(|key| key.name.clone());
    keys.chain([user.name.clone()]).collect()
}

/// The same for the service accounts of older releases. They are allowed only what their copies of the user's groups and
/// policies allow too, so these are kept up to date.
pub(super) fn with_copies(all: &Directory, user: &UserDocument) -> Vec<String> {
    let keys = all.service_accounts_of(&user.id);
    let copies = keys.iter().filter(|key| key.is_copy());
    let copies = copies.map(|key| key.name.clone());
    copies.chain([user.name.clone()]).collect()
}

/// Returns the users without the service accounts.
pub(super) fn all_of(all: &Directory) -> impl Iterator<Item = &Arc<UserDocument>> {
    all.named::<UserDocument>()
        .filter(|user| !user.is_service_account())
}

/// Returns whether a service account of a user has access. It outlasts the deletion of the user's active key.
fn has_active_service_account(all: &Directory, user: &UserDocument) -> bool {
    let accounts = all.service_accounts_of(&user.id);
    let mut keys = accounts.iter().flat_map(|account| &account.keys);
    !user.is_disabled() && keys.any(|key| !key.is_inactive)
}

/// Returns whether a user has access.
fn status(all: &Directory, user: &UserDocument, now_ms: u64) -> &'static str {
    if user.keys.is_empty() && has_active_service_account(all, user) {
        return "enabled";
    }
    let mut active = user.keys.iter().filter(|key| !key.is_inactive).peekable();
    if active.peek().is_none() {
        "disabled"
    } else if active.any(|key| {
        user.expiry_of(&key.id)
            .is_none_or(|end| end.millis() > now_ms)
    }) {
        "enabled"
    } else {
        // The service accounts of such a user keep working, unlike those of a disabled user.
        "expired"
    }
}

/// Returns the names of managed policies.
pub(super) fn policy_names(all: &Directory, policies: &PolicySet) -> Vec<String> {
    let attached = all.attached(policies);
    attached
        .iter()
        .map(Managed::name)
        .map(str::to_owned)
        .collect()
}

fn show(all: &Directory, user: &UserDocument, now_ms: u64) -> Value {
    let groups = all.groups_of(user);
    let groups: Vec<&str> = groups.iter().map(|group| group.name.as_str()).collect();
    json!({
        "policyName": policy_names(all, &user.policies).join(","),
        "status": status(all, user, now_ms),
        "memberOf": groups,
    })
}

/// `GET list-users`
pub(super) async fn list(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let all = ask.directory().await?;
    let now_ms = ask.service.clock.wall();
    let users = all_of(&all).map(|user| (user.name.clone(), show(&all, user, now_ms)));
    Ok(Reply::Sealed(users.collect()))
}

/// `GET user-info?accessKey=NAME`
pub(super) async fn info(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let name = ask.need("accessKey")?;
    let all = ask.directory().await?;
    let user = find(&all, name)?;
    Ok(Reply::Plain(show(&all, &user, ask.service.clock.wall())))
}

/// Gives a user an access key, or another secret key for the one that it has.
fn put_key(
    all: &mut Directory,
    who: &Who,
    key: (&str, &str),
    stamp: &Stamp,
) -> Result<(), IamError> {
    let (access_key, secret_key) = key;
    if all
        .user(who)?
        .keys
        .iter()
        .any(|known| known.id == access_key)
    {
        all.replace_secret(who, access_key, secret_key, stamp)
    } else {
        all.import_key(who, access_key, secret_key, stamp).map(drop)
    }
}

/// `PUT add-user?accessKey=NAME`. For a user that exists, the secret key is replaced.
pub(super) async fn add(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let name = ask.need("accessKey")?;
    ask.check_chosen_key()?;
    let new: NewUser = ask.open("a user").await?;
    let is_inactive = is_disabled(&new.status)?;
    if !new.policy.is_empty() {
        let message = "A new user has no policies. mc admin policy attach gives it some.";
        return Err(AdminError::invalid(message));
    }
    let all = ask.directory().await?;
    let known = all.named::<UserDocument>().find(|user| user.name == name);
    if known.is_some_and(|user| user.is_service_account()) {
        let message = "This access key belongs to a user. mc admin accesskey edit changes it.";
        return Err(AdminError::invalid(message));
    }
    let is_new = known.is_none();
    let stamp = ask.service.identities.stamp();
    let user = UserDocument {
        id: stamp.id("AIDA"),
        name: name.to_owned(),
        path: "/".to_owned(),
        created_ms: stamp.now_ms,
        ..UserDocument::default()
    };
    let place = Target::Place("user", "/".to_owned(), name.to_owned());
    let needs = [
        Need::new("iam:CreateUser", place),
        Need::user("iam:CreateAccessKey", name),
    ];
    let who = Who::Named(name.to_owned());
    let changed = ask.change(&needs, |all| {
        if is_new {
            all.create_user(&user, &[])?;
        }
        put_key(all, &who, (name, &new.secret_key), &stamp)
    });
    changed.await?;
    if is_inactive {
        set_all(ask, &[name.to_owned()], name, StatusChange::Disable).await?;
    }
    Ok(Reply::Done(StatusCode::OK))
}

/// Reads the status in a request.
pub(super) fn is_disabled(status: &str) -> Result<bool, AdminError> {
    match status {
        "" | "enabled" | "on" => Ok(false),
        "disabled" | "off" => Ok(true),
        _ => Err(AdminError::invalid(
            "The status must be enabled or disabled.",
        )),
    }
}

/// What happens to the access keys of a user and of its service accounts.
#[derive(Clone, Copy)]
enum StatusChange {
    Disable,
    /// Activates the keys that were deactivated with the user. A key that was deactivated by itself may have leaked.
    Enable,
    /// Enables a user whose keys have no mark, because an older release has deactivated them.
    EnableUnmarked,
}

/// Activates or deactivates the access keys of users, for which the permission on `owner` is needed.
async fn set_all(
    ask: &Ask<'_>,
    names: &[String],
    owner: &str,
    change: StatusChange,
) -> Result<(), AdminError> {
    for names in names.chunks(PER_CHANGE) {
        let need = [Need::user("iam:UpdateAccessKey", owner)];
        let changed = ask.change(&need, |all| {
            names
                .iter()
                .try_for_each(|name| set_status(all, name, change))
        });
        changed.await?;
    }
    Ok(())
}

fn set_status(all: &mut Directory, name: &str, change: StatusChange) -> Result<(), IamError> {
    let user = all.find::<UserDocument>(name)?.clone();
    let who = Who::Named(name.to_owned());
    let activates_all = match change {
        StatusChange::Disable => return all.disable_keys(&who),
        StatusChange::Enable => false,
        StatusChange::EnableUnmarked => {
            !user.is_service_account() || user.is_copy() && !access_keys::is_off(&user)
        }
    };
    user.keys
        .iter()
        .filter(|key| activates_all || key.follows_user)
        .filter(|key| !user.deactivated_keys.contains(&key.id))
        .try_for_each(|key| all.set_key_status(&who, &key.id, false))
}

/// `PUT set-user-status?accessKey=NAME&status=STATUS`
pub(super) async fn change_status(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let is_inactive = is_disabled(ask.need("status")?)?;
    let all = ask.directory().await?;
    let user = find(&all, ask.need("accessKey")?)?;
    let has_service_accounts = !all.service_accounts_of(&user.id).is_empty();
    if user.keys.is_empty() && (!has_service_accounts || user.is_disabled() && !is_inactive) {
        let message = format!("The user {} has no access key.", user.name);
        return Err(AdminError::invalid(message));
    }
    let may_have_leaked =
        |key: &KeyDocument| key.is_inactive && user.deactivated_keys.contains(&key.id);
    let change = if is_inactive {
        StatusChange::Disable
    } else if user.is_disabled() && user.keys.iter().all(may_have_leaked) {
        let message = format!(
            "The user {} stays disabled, because each of its access keys was deactivated by itself and may have leaked. \
             Give the user a new key, or run `cairn admin key activate`.",
            user.name
        );
        return Err(AdminError::invalid(message));
    } else if user.is_disabled() && !user.keys.iter().any(|key| key.follows_user) {
        StatusChange::EnableUnmarked
    } else {
        StatusChange::Enable
    };
    set_all(ask, &with_keys(&all, &user), &user.name, change).await?;
    Ok(Reply::Done(StatusCode::OK))
}

/// Removes a user with its access keys, groups and policies.
pub(super) fn erase(all: &mut Directory, name: &str) -> Result<(), IamError> {
    let who = Who::Named(name.to_owned());
    let user = all.edit::<UserDocument>(name)?;
    user.groups.clear();
    user.policies = PolicySet::default();
    let keys: Vec<String> = user.keys.iter().map(|key| key.id.clone()).collect();
    keys.iter().try_for_each(|key| all.delete_key(&who, key))?;
    all.delete_user(name)
}

/// Returns the permissions that it takes to remove a user.
pub(super) fn needs_to_erase(all: &Directory, user: &UserDocument) -> Vec<Need> {
    let name = user.name.as_str();
    let attached = all.attached(&user.policies);
    let attached = attached.iter().map(|policy| {
        let need = Need::user("iam:DetachUserPolicy", name);
        need.with_policy(&all.arn_of_managed(policy))
    });
    let groups = all.groups_of(user);
    let groups = groups
        .iter()
        .map(|group| Need::group("iam:RemoveUserFromGroup", &group.name));
    let inline = user.policies.named().take(1);
    let inline = inline.map(|_| Need::user("iam:DeleteUserPolicy", name));
    let own = ["iam:DeleteAccessKey", "iam:DeleteUser"].map(|action| Need::user(action, name));
    attached.chain(groups).chain(inline).chain(own).collect()
}

/// `DELETE remove-user?accessKey=NAME`
pub(super) async fn remove(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let all = ask.directory().await?;
    let user = find(&all, ask.need("accessKey")?)?;
    let needs = needs_to_erase(&all, &user);
    // The user itself is the last one, so that a repeated request finds what is left.
    for names in with_keys(&all, &user).chunks(PER_CHANGE) {
        let erased = ask.change(&needs, |all| {
            names.iter().try_for_each(|name| erase(all, name))
        });
        erased.await?;
    }
    Ok(Reply::Done(StatusCode::OK))
}
