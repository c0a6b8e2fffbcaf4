//! `mc admin accesskey` and `mc admin user svcacct`: further access keys of users.
//!
//! A user of MinIO can have any number of them, each with a policy and an end of its own. Such an access key is a user
//! of its own here, as after `cairn admin import-iam`. Its path names the user to whom it belongs, whose groups and
//! policies it has. Access keys that IAM has created belong to their user directly.

mod change;
mod create;
mod show;

use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_identity::Identity;
use cairn_identity::iam::documents::{Tag, UserDocument};
use cairn_identity::iam::{Directory, IamCode, IamError, Managed, Who};
use cairn_policy::minio;
use serde_json::Value;

use super::ask::Ask;
use super::error::AdminError;
use super::users;

pub(super) use change::{remove, update};
pub(super) use create::create;
pub(super) use show::{info, list, list_bulk, show};

/// The tag with the name of an access key.
const NAME: &str = "minio:name";
/// The tag with the description of an access key.
const DESCRIPTION: &str = "minio:description";
/// The tag of the user that replaces an access key of MinIO, if the key was disabled by itself. It stays so when the
/// user to whom it belongs is enabled.
pub const DISABLED_TAG: &str = "minio:disabled";

/// The end of an access key that has none, as clients of MinIO write it.
const NEVER: &str = "1970-01-01T00:00:00Z";

/// Returns whether an access key was disabled by itself.
pub(super) fn is_off(user: &UserDocument) -> bool {
    let is_key = minio::parent_of(&user.path).is_some();
    is_key && user.tags.iter().any(|tag| tag.key == DISABLED_TAG)
}

/// Returns a tag. Both texts are limited as IAM limits them, with an error that names what the client has sent.
fn tag(key: &str, value: &str) -> Result<Tag, AdminError> {
    let is_allowed = |c: char| c.is_alphanumeric() || " _.:/=+-@".contains(c);
    if value.chars().count() > 256 || !value.chars().all(is_allowed) {
        let message =
            "Names and descriptions have at most 256 letters, digits, spaces and _.:/=+-@";
        return Err(AdminError::invalid(message));
    }
    Ok(Tag {
        key: key.to_owned(),
        value: value.to_owned(),
    })
}

/// An access key that belongs to a user.
struct Key {
    id: String,
    is_inactive: bool,
    /// The user to whom it belongs. An empty name stands for the root user.
    parent: String,
    /// The record that has the access key.
    user: Arc<UserDocument>,
}

impl Key {
    /// Returns whether the access key is a user of its own.
    fn is_user(&self) -> bool {
        minio::parent_of(&self.user.path).is_some()
    }

    /// Returns the owner of the access key.
    fn holder(&self) -> Who {
        match self.user.name.as_str() {
            "" => Who::Root,
            name => Who::Named(name.to_owned()),
        }
    }
}

/// Returns the access keys that belong to users. The one with the name of its user is the user for clients of MinIO.
fn keys(all: &Directory) -> Vec<Key> {
    let names: BTreeMap<_, _> = all
        .named::<UserDocument>()
        .map(|user| (user.id.as_str(), user.name.as_str()))
        .collect();
    let root = all.user(&Who::Root).ok();
    let users = all.named::<UserDocument>().cloned().chain(root);
    let of = |user: Arc<UserDocument>| {
        // The path keeps the old name of a user that was renamed.
        let by_id = user
            .parent
            .as_ref()
            .and_then(|parent| names.get(parent.id.as_str()).copied());
        let parent = by_id.or(minio::parent_of(&user.path)).map(str::to_owned);
        let is_further = parent.is_some();
        let parent = parent.unwrap_or_else(|| user.name.clone());
        let keys = user.keys.clone().into_iter();
        let keys = keys.filter(|key| is_further || key.id != user.name);
        let keys = keys.map(|key| Key {
            id: key.id,
            is_inactive: key.is_inactive,
            parent: parent.clone(),
            user: Arc::clone(&user),
        });
        keys.collect::<Vec<Key>>()
    };
    let mut keys: Vec<Key> = users.flat_map(of).collect();
    keys.sort_by(|one, other| one.id.cmp(&other.id));
    keys
}

fn find(all: &Directory, access_key: &str) -> Result<Key, AdminError> {
    let found = keys(all).into_iter().find(|key| key.id == access_key);
    found.ok_or_else(|| AdminError::no_key(access_key))
}

/// Returns the user that a client names, or the caller for an empty name. An empty text stands for the root user.
fn parent(ask: &Ask<'_>, all: &Directory, name: &str) -> Result<String, AdminError> {
    let caller = &ask.origin.user;
    let is_root = matches!(caller.identity, Identity::Root);
    let is_caller = name.is_empty() || name == caller.access_key;
    let is_account = name == caller.id && users::find(all, name).is_err();
    match (is_caller, is_root) {
        (true, true) => Ok(String::new()),
        (true, false) => Ok(users::find(all, &caller.access_key)?.name.clone()),
        _ if is_account => Ok(String::new()),
        _ => Ok(users::find(all, name)?.name.clone()),
    }
}

/// Returns the name of a user for clients. That of the root user is its access key, if the caller is the root user.
fn shown<'a>(ask: &'a Ask<'_>, parent: &'a str) -> &'a str {
    let caller = &ask.origin.user;
    match (parent, &caller.identity) {
        ("", Identity::Root) => &caller.access_key,
        ("", _) => &caller.id,
        (parent, _) => parent,
    }
}

/// Returns the managed policies of a user and its groups.
fn managed(all: &Directory, user: &UserDocument) -> Vec<Managed> {
    let groups = all.groups_of(user).into_iter();
    let of_groups = groups.flat_map(|group| all.attached(&group.policies));
    let own = all.attached(&user.policies).into_iter();
    own.chain(of_groups).collect()
}

/// Refuses policies that depend on the name of their user, for users that replace access keys. They have other names
/// than the user to whom they belong, so the policies would allow other actions.
pub(super) fn check_inherited(all: &Directory, names: &[String]) -> Result<(), IamError> {
    for name in names {
        let user = all.find::<UserDocument>(name)?;
        let Some(parent) = minio::parent_of(&user.path) else {
            continue;
        };
        let managed = managed(all, user).into_iter();
        let documents = managed.map(|policy| policy.document().to_owned());
        let mut documents = documents.chain(user.policies.inline.values().cloned());
        let depends = |document: String| {
            let policy: Value = serde_json::from_str(&document).unwrap_or_default();
            minio::of_user(&policy, name).is_some()
        };
        if documents.any(depends) {
            let message = format!(
                "A policy of the user {parent} depends on the name of the user, but its access key {name} has another one. \
                 aws iam create-access-key creates a key that has the name of its user."
            );
            return Err(IamError::Refused(IamCode::InvalidInput, message));
        }
    }
    Ok(())
}
