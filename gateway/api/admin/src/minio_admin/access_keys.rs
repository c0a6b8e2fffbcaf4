//! `mc admin accesskey` and `mc admin user svcacct`: the service accounts of users.
//!
//! Every user manages its own service accounts unless a policy denies that. Those of other users need the permissions that IAM
//! demands for the same steps. The access keys that IAM has created are listed too, and always need these permissions.

mod change;
mod create;
pub(super) mod ldap;
mod show;

use std::sync::Arc;

use cairn_identity::iam::documents::{ROOT_ID, Tag, UserDocument};
use cairn_identity::iam::{Directory, IamError, Target, Who};
use cairn_identity::person::{Person, Source};
use cairn_identity::{Identity, LimitedKind};
use cairn_policy::minio::{self, DISABLED_TAG};
use cairn_s3::{Code, S3Error};
use http::StatusCode;

use super::ask::{Ask, Need};
use super::error::AdminError;
use super::users;

pub(super) use change::{remove, update};
pub(super) use create::create;
pub(super) use show::{info, list, list_bulk, list_openid, show};

/// The tag with the name of an access key.
const NAME: &str = "minio:name";
/// The tag with the description of an access key.
const DESCRIPTION: &str = "minio:description";

/// The end of an access key that has none, as clients of MinIO write it.
const NEVER: &str = "1970-01-01T00:00:00Z";

/// Returns whether an access key was disabled by itself.
pub(super) fn is_off(user: &UserDocument) -> bool {
    user.is_service_account() && user.tags.iter().any(|tag| tag.key == DISABLED_TAG)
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

/// The user to whom access keys belong.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Owner {
    /// The unique ID. It is empty if a service account names a user that no longer exists.
    id: String,
    /// The name, which is empty for the root user.
    name: String,
}

impl Owner {
    fn root() -> Self {
        Self {
            id: ROOT_ID.to_owned(),
            name: String::new(),
        }
    }

    /// As in MinIO, the name is the distinguished name, or a digest for a person of an identity provider.
    fn of_person(person: &Person) -> Self {
        let name = match person.source() {
            Source::Directory => person.subject.clone(),
            Source::Provider(_) => person.id(),
        };
        Self {
            id: person.id(),
            name,
        }
    }

    /// Returns the user itself, or the owner if it is a service account.
    fn of(all: &Directory, user: &UserDocument) -> Self {
        if let Some(person) = &user.person {
            return Self::of_person(person);
        }
        let owner = all.owner_of(user);
        let (id, name) = match (&owner, user.is_service_account()) {
            (Some(owner), _) => (owner.id.as_str(), owner.name.as_str()),
            (None, false) => (user.id.as_str(), user.name.as_str()),
            (None, true) => (
                user.owner_id().unwrap_or_default(),
                minio::parent_of(&user.path).unwrap_or_default(),
            ),
        };
        Self {
            id: id.to_owned(),
            name: name.to_owned(),
        }
    }

    /// Returns the name for clients. That of the root user is its access key, if the caller is the root user.
    fn shown<'a>(&'a self, ask: &'a Ask<'_>) -> &'a str {
        let caller = &ask.origin.user;
        match (self.id.as_str(), &caller.identity) {
            (ROOT_ID, Identity::Root) => &caller.access_key,
            (ROOT_ID, _) => &caller.id,
            _ => &self.name,
        }
    }

    /// Returns whether this is the caller, with a permanent access key of its own.
    fn is_caller(&self, ask: &Ask<'_>) -> bool {
        own_id(ask) == Some(self.id.as_str())
    }
}

/// Returns the unique ID of the caller, if it is a user or a person that can have service accounts.
fn own_id<'a>(ask: &'a Ask<'_>) -> Option<&'a str> {
    let user = &ask.origin.user;
    if user.key_owner().is_some() {
        return user.limited().map(|person| person.id.as_str());
    }
    let is_owner = !user.is_temporary() && !user.is_service_account();
    let limited = user.limited().filter(|_| is_owner)?;
    matches!(limited.kind, LimitedKind::User).then_some(limited.id.as_str())
}

/// An access key that belongs to a user.
struct Key {
    id: String,
    is_inactive: bool,
    owner: Owner,
    /// The record that has the access key: a service account, or the owner.
    user: Arc<UserDocument>,
}

impl Key {
    /// Returns the record that has the access key.
    fn holder(&self) -> Who {
        match self.user.name.as_str() {
            "" => Who::Root,
            name => Who::Named(name.to_owned()),
        }
    }

    /// Returns whether this is a service account of the caller.
    fn is_own(&self, ask: &Ask<'_>) -> bool {
        self.user.is_service_account() && self.owner.is_caller(ask)
    }

    /// Fails if another record has taken the name since the request was authorized.
    fn check_current(&self, all: &Directory) -> Result<(), IamError> {
        if all.user(&self.holder())?.id == self.user.id {
            Ok(())
        } else {
            Err(S3Error::new(Code::OperationAborted).into())
        }
    }
}

/// The records of the account, and how many of them the caller may see.
struct Visible {
    all: Directory,
    /// Whether it may see only its own keys.
    is_limited: bool,
}

impl Visible {
    /// Reads the records. A caller that may not read all of them still sees its own keys, unless `action` is denied to it.
    async fn read(ask: &Ask<'_>, action: &'static str) -> Result<Self, AdminError> {
        let (all, is_limited) = match ask.directory().await {
            Err(refused) if refused.status == StatusCode::FORBIDDEN && own_id(ask).is_some() => {
                let need = Need::new(action, Target::OwnKeys);
                (ask.change([need], |all| Ok(all.clone())).await?, true)
            }
            read => (read?, false),
        };
        Ok(Self { all, is_limited })
    }

    /// Returns the access keys that belong to users. The one with the name of its user is the user for clients of MinIO.
    fn keys(&self, ask: &Ask<'_>) -> Vec<Key> {
        let all = &self.all;
        let root = all.user(&Who::Root).ok();
        let mut keys = Vec::new();
        for user in all.named::<UserDocument>().chain(&root) {
            let owner = Owner::of(all, user);
            if self.is_limited && !owner.is_caller(ask) {
                continue;
            }
            let own = user.keys.iter();
            let own = own.filter(|key| user.is_service_account() || key.id != user.name);
            keys.extend(own.map(|key| Key {
                id: key.id.clone(),
                is_inactive: key.is_inactive,
                owner: owner.clone(),
                user: Arc::clone(user),
            }));
        }
        keys.sort_by(|one, other| one.id.cmp(&other.id));
        keys
    }

    /// Returns the key that the parameter `accessKey` names.
    fn key(&self, ask: &Ask<'_>) -> Result<Key, AdminError> {
        let access_key = ask.need("accessKey")?;
        let found = self.keys(ask).into_iter().find(|key| key.id == access_key);
        found.ok_or_else(|| AdminError::no_key(access_key))
    }

    /// Returns the person that a client names: the caller, or one that has keys.
    fn person(&self, ask: &Ask<'_>, name: &str) -> Option<Person> {
        let is_named = |person: &Person| Owner::of_person(person).name == name;
        let caller = &ask.origin.user;
        // mc names the caller by its access key, which a session does not know.
        let is_caller = name.is_empty()
            || name == caller.access_key
            || caller.is_temporary() && name.starts_with("ASIA");
        let own = caller
            .person()
            .filter(|person| is_caller || is_named(person));
        let others = || {
            self.all
                .personal_keys()
                .into_iter()
                .map(|key| key.person)
                .rfind(is_named)
        };
        own.cloned().or_else(others)
    }

    /// Returns the user that a client names. An empty name stands for the caller, or for the owner of a service account.
    fn owner(&self, ask: &Ask<'_>, name: &str) -> Result<Owner, AdminError> {
        let (all, caller) = (&self.all, &ask.origin.user);
        let is_caller = name.is_empty() || name == caller.access_key;
        let found = if let Some(person) = self.person(ask, name) {
            Ok(Owner::of_person(&person))
        } else if is_caller && caller.is_account_root() {
            Ok(Owner::root())
        } else if is_caller {
            let holder = all.owner_of_key(&caller.access_key);
            let holder = holder.map_err(|_| AdminError::no_user(&caller.access_key));
            holder.map(|holder| Owner::of(all, holder))
        } else {
            match users::find(all, name) {
                Err(_) if name == caller.id => Ok(Owner::root()),
                found => found.map(|user| Owner::of(all, &user)),
            }
        };
        if self.is_limited && !found.as_ref().is_ok_and(|owner| owner.is_caller(ask)) {
            let message = "The access keys of other users need the permission iam:GetAccountAuthorizationDetails.";
            return Err(AdminError::new(
                StatusCode::FORBIDDEN,
                "AccessDenied",
                message,
            ));
        }
        found
    }
}
