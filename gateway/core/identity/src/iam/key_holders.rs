//! Finds a user for work that goes on after its request, such as a job.
//!
//! The user is found through an access key, in the same way as for a request. So whatever stops or limits the requests of a
//! key also applies to the work, for every kind of key.

use cairn_boxed::boxed;
use cairn_objects::{S3Error, SecretKey};

use super::directory::Kept as _;
use super::documents::{ROOT_ID, UserDocument};
use crate::Identities;
use crate::users::User;

/// Whether a user could send a request now.
#[derive(Clone, Debug)]
pub enum KeyHolder {
    /// It could, with these permissions. The user has no access key.
    Active(Box<User>),
    /// Its access key is inactive, expired or deleted.
    Locked,
    /// The user or its account does not exist any more.
    Gone,
}

impl Identities {
    /// Returns a user if this access key of it works, or without one, if any of its access keys works. `user` is its unique
    /// ID, or empty for the root user of the account.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn key_holder(
        &self,
        account: &str,
        user: &str,
        access_key: Option<&str>,
    ) -> Result<KeyHolder, S3Error> {
        if let Some(access_key) = access_key
            && let Some(found) = self.holder_of(account, user, access_key).await?
        {
            return Ok(found);
        }
        let Some(keys) = self.keys_of(account, user).await? else {
            return Ok(KeyHolder::Gone);
        };
        if access_key.is_none() {
            for key in keys {
                if let Some(found) = self.holder_of(account, user, &key).await? {
                    return Ok(found);
                }
            }
        }
        Ok(KeyHolder::Locked)
    }

    /// Returns the user of an access key that works. A deleted key can have been given to somebody else.
    async fn holder_of(
        &self,
        account: &str,
        user: &str,
        access_key: &str,
    ) -> Result<Option<KeyHolder>, S3Error> {
        let found = match self.read_user(access_key).await {
            Err(refused) if refused.status() < 500 => None,
            found => found?,
        };
        let Some(found) = found else {
            return Ok(None);
        };
        let id = found.limited().map_or("", |limited| &limited.id);
        if found.id != account || id != user {
            return Ok(None);
        }
        Ok(Some(KeyHolder::Active(Box::new(User {
            access_key: String::new(),
            secret: SecretKey::new(""),
            trimmed_secret: None,
            replica_of: None,
            ..User::clone(&found)
        }))))
    }

    /// Returns the access keys of a user, or `None` if there is no such user.
    async fn keys_of(&self, account: &str, user: &str) -> Result<Option<Vec<String>>, S3Error> {
        let known = match self.account(account).await? {
            Some(known) => Some(self.with_stored_keys(account, known).await?),
            None => None,
        };
        let listed = |id: &str| {
            let keys = UserDocument::all(&known.as_ref()?.directory)
                .get(id)?
                .keys
                .iter();
            Some(keys.map(|key| key.id.clone()).collect::<Vec<_>>())
        };
        if !user.is_empty() {
            return Ok(listed(user));
        }
        // The first access key of an account is in no record.
        let mut roots = self.read_users().await?.into_iter();
        let Some(root) = roots.find(|row| row.id == account) else {
            return Ok(None);
        };
        let mut keys = vec![root.access_key];
        keys.extend(listed(ROOT_ID).unwrap_or_default());
        Ok(Some(keys))
    }
}
