//! When access keys expire.
//!
//! The record of the key's user has the time, as a reserved inline policy that denies everything from then on. A site of an
//! older release applies that policy to the whole user, so it never accepts an expired key. If two sites change the time, the
//! merge keeps both denials, and the earlier time counts.

use std::collections::BTreeMap;

use cairn_objects::Timestamp;
use cairn_policy::minio;

use super::directory::{Directory, KeyChange};
use super::documents::{ROOT_ID, UserDocument};
use super::error::{IamCode, IamError};
use super::keys::no_key;
use super::users::Who;

/// Precedes the access key in the name of the inline policy. Without an access key, it applies to all keys of the user.
const PREFIX: &str = "expiry:";
/// Stands for an expiry that was removed. The inline policy stays, because at another site a removal would win over an
/// earlier time.
const NEVER: &str = "9999-12-31T23:59:59.000Z";

/// When the access keys of a user expire.
#[derive(Clone, Debug, Default)]
pub struct Expiries(BTreeMap<String, Timestamp>);

impl Expiries {
    pub(super) fn of(user: &UserDocument) -> Self {
        let mut all = BTreeMap::new();
        for (name, policy) in &user.policies.inline {
            let (access_key, otherwise) = match name.strip_prefix(PREFIX) {
                // A time that cannot be read may have passed.
                Some(access_key) => (access_key, Some(Timestamp::from_millis(0))),
                None if name == minio::END_POLICY && user.is_service_account() => ("", None),
                None => continue,
            };
            let policy: serde_json::Value = serde_json::from_str(policy).unwrap_or_default();
            let ends = minio::ends_of(&policy).filter_map(Timestamp::from_rfc3339);
            let end = ends.min().or(otherwise);
            if let Some(end) = end.filter(|end| Some(*end) != Timestamp::from_rfc3339(NEVER)) {
                let known: &mut Timestamp = all.entry(access_key.to_owned()).or_insert(end);
                *known = end.min(*known);
            }
        }
        Self(all)
    }

    /// Returns when an access key of the user expires.
    #[must_use]
    pub fn get(&self, access_key: &str) -> Option<Timestamp> {
        let both = [self.0.get(access_key), self.0.get("")];
        both.into_iter().flatten().min().copied()
    }
}

/// Returns whether an expiry is later than another one. `None` means never.
pub(super) fn is_later(one: Option<Timestamp>, other: Option<Timestamp>) -> bool {
    other.is_some_and(|other| one.is_none_or(|one| one > other))
}

impl UserDocument {
    /// Returns when an access key of this user expires.
    #[must_use]
    pub fn expiry_of(&self, access_key: &str) -> Option<Timestamp> {
        Expiries::of(self).get(access_key)
    }

    /// Removes the expiry of a deleted access key. That of a service account also holds for its next key.
    pub(super) fn forget_expiry(&mut self, access_key: &str) {
        let inline = &mut self.policies.inline;
        inline.remove(&format!("{PREFIX}{access_key}"));
    }

    fn store_expiry(&mut self, access_key: &str, expires: Option<Timestamp>) {
        let name = if self.is_service_account() {
            self.policies.inline.remove(minio::END_POLICY);
            PREFIX.to_owned()
        } else {
            format!("{PREFIX}{access_key}")
        };
        let policy = match expires {
            Some(end) => minio::ending(&end.to_iso8601()),
            None => minio::denying_from(NEVER),
        };
        self.policies.inline.insert(name, policy.to_string());
    }
}

impl Directory {
    /// Sets or removes the expiry of an access key. For the root user, this can also be the key of its account.
    ///
    /// # Errors
    /// `NoSuchEntity`, `InvalidInput` for a key of the cluster's operator, and `AccessDenied` for a later time than the caller
    /// could give to a new key.
    pub fn set_key_expiry(
        &mut self,
        who: &Who,
        access_key: &str,
        expires: Option<Timestamp>,
    ) -> Result<(), IamError> {
        let user = self.user(who)?;
        let is_listed = user.keys.iter().any(|key| key.id == access_key);
        match who {
            _ if is_listed => {}
            Who::Named(_) => return Err(no_key(access_key)),
            Who::Root => self.key_changes.push(KeyChange::RequireAccountKey {
                access_key: access_key.to_owned(),
            }),
        }
        let before = user.expiry_of(access_key);
        if before == expires {
            return Ok(());
        }
        if *who == Who::Root && self.creator.is_in_root_account {
            let message = "The access keys of the cluster's root user cannot expire, because nobody could be left to renew \
                           them. Give a key that expires to a user or a service account.";
            return Err(IamError::new(IamCode::InvalidInput, message));
        }
        if is_later(expires, before) {
            user.check_personal_expiry(expires)?;
            self.check_creator(&user)?;
            self.creator.check_expiry(expires)?;
        }
        let user = self.edit_user(who)?;
        if user.id == ROOT_ID && !is_listed {
            // The account has had other keys.
            let keys = &user.keys;
            let is_former = |key: &str| keys.iter().all(|listed| listed.id != key);
            let inline = &mut user.policies.inline;
            inline.retain(|name, _| !name.strip_prefix(PREFIX).is_some_and(is_former));
        }
        user.store_expiry(access_key, expires);
        Ok(())
    }
}
