//! The access keys of users. A change of an access key and of the record of its user is one command.

use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_model::limits;
use cairn_objects::SecretKey;
use cairn_wire::metadata::{KeyStatus, ListedAccessKey};

use super::directory::{Directory, Kept as _, KeyChange};
use super::documents::{KeyDocument, ROOT_ID, UserDocument};
use super::error::{IamCode, IamError};
use super::expiries::is_later;
use super::names::Stamp;
use super::users::Who;

/// The maximum number of access keys of a user.
pub const KEYS_MAX: usize = 2;

impl Directory {
    /// Creates an access key. Returns it with its secret key, which is shown only once. It expires with the key of the
    /// caller.
    ///
    /// # Errors
    /// `NoSuchEntity`, `LimitExceeded`, and `AccessDenied` for a caller that creates no keys.
    pub fn create_key(
        &mut self,
        who: &Who,
        stamp: &Stamp,
    ) -> Result<(KeyDocument, String), IamError> {
        let (access_key, secret_key) = (stamp.access_key(), stamp.secret_key());
        let key = self.add_key(who, access_key, &secret_key, stamp.now_ms)?;
        Ok((key, secret_key))
    }

    /// Gives a user an access key that it had in another store.
    ///
    /// # Errors
    /// `NoSuchEntity`, `LimitExceeded`, `ValidationError`.
    pub fn import_key(
        &mut self,
        who: &Who,
        access_key: &str,
        secret_key: &str,
        stamp: &Stamp,
    ) -> Result<KeyDocument, IamError> {
        let (shortest, longest) = limits::ACCESS_KEY_LEN;
        let secret = limits::SECRET_KEY_LEN_MIN..=limits::SECRET_KEY_LEN_MAX;
        let is_visible = access_key.bytes().all(|byte| byte.is_ascii_graphic());
        if !(shortest..=longest).contains(&access_key.len()) || !is_visible {
            let message = "An access key has 3 to 128 visible ASCII characters.";
            return Err(IamError::invalid(message));
        }
        if !secret.contains(&secret_key.len()) {
            let message = "A secret key has 8 to 1024 bytes.";
            return Err(IamError::invalid(message));
        }
        self.add_key(who, access_key.to_owned(), secret_key, stamp.now_ms)
    }

    fn add_key(
        &mut self,
        who: &Who,
        access_key: String,
        secret_key: &str,
        now_ms: u64,
    ) -> Result<KeyDocument, IamError> {
        let holder = self.user(who)?;
        self.check_creator(&holder)?;
        if holder.is_service_account() && !holder.is_copy() && !holder.keys.is_empty() {
            let message = "A service account has one access key. Create another service account.";
            return Err(IamError::new(IamCode::LimitExceeded, message));
        }
        let user = self.edit_user(who)?;
        if user.keys.len() >= KEYS_MAX {
            let message = format!("A user has at most {KEYS_MAX} access keys. Delete one first.");
            return Err(IamError::new(IamCode::LimitExceeded, message));
        }
        let key = KeyDocument {
            id: access_key,
            created_ms: now_ms,
            is_inactive: false,
            follows_user: false,
        };
        if user.keys.is_empty() {
            user.deactivated_keys.clear();
        }
        user.keys.push(key.clone());
        let user = user.id.clone();
        self.key_changes.push(KeyChange::Create {
            access_key: key.id.clone(),
            secret_key: SecretKey::new(secret_key),
            user,
        });
        let latest = self.creator.expires;
        if is_later(holder.expiry_of(&key.id), latest) {
            self.set_key_expiry(who, &key.id, latest)?;
        }
        Ok(key)
    }

    /// Gives an access key another secret key, and activates it. Its expiry stays.
    ///
    /// # Errors
    /// `NoSuchEntity`, `ValidationError`, and `AccessDenied` if the caller could not have created the key.
    pub fn replace_secret(
        &mut self,
        who: &Who,
        access_key: &str,
        secret_key: &str,
        stamp: &Stamp,
    ) -> Result<(), IamError> {
        let before = self.user(who)?;
        self.creator.check_expiry(before.expiry_of(access_key))?;
        self.delete_key(who, access_key)?;
        self.edit_user(who)?.policies.clone_from(&before.policies);
        self.import_key(who, access_key, secret_key, stamp)
            .map(drop)
    }

    /// Activates or deactivates one access key. Enabling its user does not undo a deactivation.
    ///
    /// # Errors
    /// `NoSuchEntity`.
    pub fn set_key_status(
        &mut self,
        who: &Who,
        access_key: &str,
        is_inactive: bool,
    ) -> Result<(), IamError> {
        self.switch_key(who, access_key, is_inactive)?.follows_user = false;
        let deactivated = &mut self.edit_user(who)?.deactivated_keys;
        if !is_inactive {
            deactivated.retain(|id| id != access_key);
        } else if !deactivated.iter().any(|id| id == access_key) {
            deactivated.push(access_key.to_owned());
        }
        Ok(())
    }

    /// Deactivates the active access keys of a user or a service account, and marks them as [`KeyDocument::follows_user`].
    ///
    /// # Errors
    /// `NoSuchEntity`.
    pub fn disable_keys(&mut self, who: &Who) -> Result<(), IamError> {
        let before = self.user(who)?;
        for key in before.keys.iter().filter(|key| !key.is_inactive) {
            self.switch_key(who, &key.id, true)?.follows_user = true;
        }
        Ok(())
    }

    fn switch_key(
        &mut self,
        who: &Who,
        access_key: &str,
        is_inactive: bool,
    ) -> Result<&mut KeyDocument, IamError> {
        let before = self.user(who)?;
        let mut keys = before.keys.iter();
        if keys.any(|key| key.id == access_key && key.is_inactive != is_inactive) {
            self.key_changes.push(KeyChange::SetStatus {
                access_key: access_key.to_owned(),
                is_inactive,
            });
        }
        let mut keys = self.edit_user(who)?.keys.iter_mut();
        let key = keys.find(|key| key.id == access_key);
        let key = key.ok_or_else(|| no_key(access_key))?;
        key.is_inactive = is_inactive;
        Ok(key)
    }

    /// Deletes an access key.
    ///
    /// # Errors
    /// `NoSuchEntity`.
    pub fn delete_key(&mut self, who: &Who, access_key: &str) -> Result<(), IamError> {
        let user = self.edit_user(who)?;
        let place = user.keys.iter().position(|key| key.id == access_key);
        let deleted = user.keys.remove(place.ok_or_else(|| no_key(access_key))?);
        user.forget_expiry(access_key);
        user.deactivated_keys.retain(|id| id != access_key);
        if user.keys.is_empty() {
            // A deletion must not start the service accounts that a deactivation has stopped.
            user.deactivated_keys = Vec::from_iter(deleted.is_inactive.then_some(deleted.id));
        }
        self.key_changes.push(KeyChange::Remove {
            access_key: access_key.to_owned(),
        });
        Ok(())
    }

    /// Replaces the access keys of all users by those that have rows. Sites merge a record and the rows of its keys
    /// separately, and only the rows decide which keys work.
    pub(super) fn adopt_keys(&mut self, rows: &[ListedAccessKey]) {
        let mut by_user: BTreeMap<&str, Vec<&ListedAccessKey>> = BTreeMap::new();
        for row in rows {
            by_user.entry(&row.user).or_default().push(row);
        }
        if by_user.contains_key(ROOT_ID) {
            self.edit_root();
        }
        for (id, user) in UserDocument::all_mut(self) {
            let rows = by_user.remove(id.as_str()).unwrap_or_default();
            let mut keys: Vec<_> = rows.into_iter().map(|row| described(user, row)).collect();
            keys.sort_by_key(|key| key.created_ms);
            if user.keys != keys {
                Arc::make_mut(user).keys = keys;
            }
        }
    }

    /// Returns the user of an access key.
    ///
    /// # Errors
    /// `NoSuchEntity`.
    pub fn owner_of_key(&self, access_key: &str) -> Result<&UserDocument, IamError> {
        let mut users = UserDocument::all(self).values();
        let has_key = |user: &&Arc<UserDocument>| user.keys.iter().any(|key| key.id == access_key);
        let found = users.find(has_key).map(AsRef::as_ref);
        found.ok_or_else(|| no_key(access_key))
    }
}

/// Describes an access key. Its row does not say when it was created, so the record is asked first.
fn described(user: &UserDocument, row: &ListedAccessKey) -> KeyDocument {
    let listed = user.keys.iter().find(|key| key.id == row.access_key);
    let is_inactive = row.status() == KeyStatus::Inactive;
    KeyDocument {
        id: row.access_key.clone(),
        created_ms: listed.map_or(row.changed_ms, |key| key.created_ms),
        is_inactive,
        follows_user: is_inactive && listed.is_some_and(|key| key.follows_user),
    }
}

pub(super) fn no_key(access_key: &str) -> IamError {
    let shown: String = access_key.chars().take(128).collect();
    IamError::missing("Access Key", &shown)
}
