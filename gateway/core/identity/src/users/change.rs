//! Lists, creates, changes and removes users.

use cairn_api::accounts::{self, NewUser};
use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_model::limits;
use cairn_objects::S3Error;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;

use super::KeyHistory;
use crate::{Identities, trail};

/// The id of the root user of the cluster.
pub const ROOT: &str = "root";
/// The setting of the root account that records what has set its keys. A server reads it when it starts.
pub const ROOT_KEY_SOURCE: &str = "root_key_source";
/// The maximum length of an id.
const ID_LEN_MAX: usize = 128;
/// The maximum length of a display name and of an email address.
const NAME_LEN_MAX: usize = 256;

/// Why a user was not created, changed or removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UserError {
    /// The request is not valid, for this reason.
    Invalid(&'static str),
    /// No user has this access key.
    NoSuchUser,
    /// Another user has this access key.
    AccessKeyTaken,
    /// The user with this id exists and has other keys, which were not to be replaced.
    HasOtherKeys(String),
    /// The account with this id was removed, and was not to be reopened.
    AccountRemoved(String),
    /// The root user of the cluster has had these keys before.
    FormerRootKeys,
    /// An error that is not specific to users.
    Other(S3Error),
}

impl From<S3Error> for UserError {
    fn from(error: S3Error) -> Self {
        Self::Other(error)
    }
}

impl From<CommitError> for UserError {
    fn from(error: CommitError) -> Self {
        match error {
            CommitError::Refused {
                refusal: Refusal::NoSuchUser,
                ..
            } => Self::NoSuchUser,
            CommitError::Refused {
                refusal: Refusal::UserConflict,
                ..
            } => Self::AccessKeyTaken,
            error => Self::Other(error.into()),
        }
    }
}

/// Describes a user without its secret.
fn describe(row: wire::User) -> accounts::User {
    accounts::User {
        id: row.id,
        display_name: row.display_name,
        email: row.email,
        access_key: row.access_key,
        root: row.root,
    }
}

fn check(new: &NewUser) -> Result<(), UserError> {
    let (shortest, longest) = limits::ACCESS_KEY_LEN;
    let is_visible = |text: &str| text.bytes().all(|byte| byte.is_ascii_graphic());
    let refuse = |reason| Err(UserError::Invalid(reason));
    if !(1..=ID_LEN_MAX).contains(&new.id.len()) || !is_visible(&new.id) {
        return refuse("an id is 1 to 128 visible ASCII characters");
    }
    if new.display_name.len() > NAME_LEN_MAX || new.email.len() > NAME_LEN_MAX {
        return refuse("names and addresses are at most 256 bytes");
    }
    if !(shortest..=longest).contains(&new.access_key.len()) || !is_visible(&new.access_key) {
        return refuse("an access key is 3 to 128 visible ASCII characters");
    }
    let secret = limits::SECRET_KEY_LEN_MIN..=limits::SECRET_KEY_LEN_MAX;
    if !secret.contains(&new.secret_key.len()) {
        return refuse("a secret key is 8 to 1024 bytes");
    }
    Ok(())
}

fn row_of(new: NewUser) -> wire::User {
    wire::User {
        root: new.id == ROOT,
        id: new.id,
        display_name: new.display_name,
        email: new.email,
        access_key: new.access_key,
        secret_key: new.secret_key,
        ..Default::default()
    }
}

fn history_of(settings: &[wire::Header]) -> Option<wire::Header> {
    KeyHistory::read(settings, None).setting()
}

impl Identities {
    /// Lists the users.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn list_users(&self) -> Result<Vec<accounts::User>, S3Error> {
        let users = self.read_users().await?;
        Ok(users.into_iter().map(describe).collect())
    }

    /// Creates or changes a user.
    ///
    /// # Errors
    /// `Invalid`, `AccessKeyTaken`, `HasOtherKeys`, `AccountRemoved`, `FormerRootKeys`.
    #[boxed]
    pub async fn put_user(&self, new: NewUser) -> Result<accounts::User, UserError> {
        trail::target("account", &new.id);
        check(&new)?;
        trail::target("access-key", &new.access_key);
        let (replace_keys, reopen) = (new.replace_keys, new.reopen);
        let mut user = row_of(new);
        if user.root {
            self.require_cluster().await?;
        }
        let known = self.read_users().await?;
        let known = match known.into_iter().find(|known| known.id == user.id) {
            Some(known) => Some(self.open(known).await?),
            None => None,
        };
        if user.root && replace_keys {
            user.extra = vec![wire::Header {
                name: ROOT_KEY_SOURCE.to_owned(),
                value: "other".to_owned(),
            }];
            user.extra
                .extend(known.as_ref().and_then(|known| history_of(&known.extra)));
        } else if let Some(known) = &known {
            user.extra.clone_from(&known.extra);
        } else if let Some(closed) = self.closed_account(&user.id).await? {
            if !reopen {
                return Err(UserError::AccountRemoved(user.id));
            }
            user.extra = Vec::from_iter(history_of(&closed.extra));
        }
        if !replace_keys && let Some(known) = &known {
            if (&known.access_key, &known.secret_key) != (&user.access_key, &user.secret_key) {
                return Err(UserError::HasOtherKeys(user.id));
            }
            user.domain = known.domain;
            user.number = known.number;
            let stored = wire::User {
                used_ms: 0,
                revision: bytes::Bytes::new(),
                ..known.clone()
            };
            if stored == user {
                return Ok(describe(user));
            }
        }
        self.record_keys(known.as_ref(), &mut user).await?;
        if known.is_none() && !user.root {
            user.number = cairn_model::account_number(self.entropy.next_u64());
        }
        let session = self.enter().await?;
        let command = Command::PutUser(wire::PutUser {
            user: Some(Box::pin(self.seal_if_changed(user.clone())).await?),
            origin: None,
        });
        session.propose(command).await?;
        self.owners.clear().await;
        self.users.remove(&user.access_key);
        if let Some(known) = known {
            self.users.remove(&known.access_key);
        }
        Ok(describe(user))
    }

    /// Adds a change of keys to the history of `user`, if that is root or has a history. Refuses former keys of root.
    async fn record_keys(
        &self,
        known: Option<&wire::User>,
        user: &mut wire::User,
    ) -> Result<(), UserError> {
        let is_unchanged = known.is_some_and(|known| {
            (&known.access_key, &known.secret_key) == (&user.access_key, &user.secret_key)
        });
        if is_unchanged || (!user.root && history_of(&user.extra).is_none()) {
            return Ok(());
        }
        let mut history = KeyHistory::read(&user.extra, Some(self.read_master_key().await?));
        if user.root && history.contains(&user.access_key, &user.secret_key) {
            return Err(UserError::FormerRootKeys);
        }
        for keys in known.into_iter().chain([&*user]) {
            history.add(&keys.access_key, &keys.secret_key);
        }
        user.extra
            .retain(|setting| setting.name != KeyHistory::SETTING);
        user.extra.extend(history.setting());
        Ok(())
    }

    /// Returns what remains of the account with this id, if it was removed.
    async fn closed_account(&self, id: &str) -> Result<Option<wire::ClosedAccount>, S3Error> {
        let query = wire::GetAccount {
            account: id.to_owned(),
            ..wire::GetAccount::default()
        };
        Ok(self.metadata.account(query).await?.closed)
    }

    /// Removes the user with this access key.
    ///
    /// # Errors
    /// `Invalid` for the root user of the cluster and for the users of accounts, `NoSuchUser`.
    #[boxed]
    pub async fn remove_user(&self, access_key: &str) -> Result<(), UserError> {
        let found = self.key_row(access_key).await?;
        if let Some(row) = &found {
            trail::target("account", &row.id);
        }
        if found.as_ref().is_some_and(|row| !row.user.is_empty()) {
            return Err(UserError::Invalid(
                "the access key belongs to a user of an account: remove it with cairn admin key remove",
            ));
        }
        if found.is_some_and(|row| row.root) {
            return Err(UserError::Invalid("the root user cannot be removed"));
        }
        let session = self.enter().await?;
        let command = Command::RemoveUser(wire::RemoveUser {
            access_key: access_key.to_owned(),
            origin: None,
        });
        session.propose(command).await?;
        self.users.remove(access_key);
        Ok(())
    }

    /// Reads the rows of all accounts, with encrypted secret keys.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn read_users(&self) -> Result<Vec<wire::User>, S3Error> {
        let answer = self.metadata.users(wire::ListUsers { sealed: true }).await;
        Ok(answer?.users)
    }

    /// Refuses to change the root user of a single server, which sets its keys at every start. A cluster got them when
    /// it was created.
    async fn require_cluster(&self) -> Result<(), UserError> {
        if self.cluster().await?.nodes.is_empty() {
            Err(UserError::Invalid(
                "a server takes the keys of root from its credentials: change those and restart it",
            ))
        } else {
            Ok(())
        }
    }
}
