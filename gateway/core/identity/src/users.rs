//! Looks users up by access key, and changes them.

mod change;
mod foreign_keys;
mod key_history;
mod key_use;
mod secrets;
mod transient_keys;

pub use transient_keys::TransientKeys;

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_model::{DomainId, typed};
use cairn_objects::{S3Error, SecretKey, Timestamp};
use cairn_policy::Policy;
use cairn_rpc::read_index;
use cairn_wire::metadata as wire;

use crate::Identities;
use crate::caller::Identity;
use crate::rates::RateLimits;

pub use change::{ROOT, ROOT_KEY_SOURCE, UserError};
pub use foreign_keys::ForeignKeys;
pub use key_history::KeyHistory;
pub(crate) use key_use::KeyUses;
pub(crate) use secrets::KnownKey;

/// The user of an access key, with its account.
#[derive(Clone, Debug)]
pub struct User {
    /// The id of the account.
    pub id: String,
    /// The name that listings show.
    pub display_name: String,
    /// Whether the account administers the cluster. Its root user has access to all buckets.
    pub root: bool,
    /// The deduplication domain of its chunks.
    pub domain: DomainId,
    /// The drawn number of the account, or 0 if its number is the domain.
    pub number: u64,
    /// The access key. It is empty for a session, which has one of its own.
    pub access_key: String,
    /// The secret of the access key.
    pub secret: SecretKey,
    /// The secret without white space at its ends, if it has any. Only root's secret can have white space there,
    /// because older releases stored it with its line end. Clients sign with or without it.
    pub trimmed_secret: Option<SecretKey>,
    /// When the use of the access key was last recorded, in milliseconds since 1970.
    pub used_ms: u64,
    /// When the access key was last reactivated, or 0.
    pub activated_ms: u64,
    /// The policies that an administrator gave to the root user of the account. They can deny it something in its own
    /// account, and give it access to others.
    pub policies: Vec<Arc<Policy>>,
    /// Whether the account may manage the policies of the root users of other accounts.
    pub manages_policies: bool,
    /// The identity within the account.
    pub identity: Identity,
    /// When the session began, if temporary credentials sign the requests.
    pub session_began: Option<Timestamp>,
    /// When the access key expires. A session has the time of the key that it comes from.
    pub expires: Option<Timestamp>,
    /// The rate limits of the account and the access key.
    pub limits: RateLimits,
    /// The store that replicates with this access key, if one does. Its name is empty if it is not known.
    pub replica_of: Option<String>,
}

impl From<wire::User> for User {
    fn from(row: wire::User) -> Self {
        let trimmed = Some(typed::trim(&row.secret_key));
        let trimmed = trimmed.filter(|trimmed| row.root && *trimmed != row.secret_key);
        let is_admin = |extra: &wire::Header| extra.name == "admin" && extra.value == "true";
        Self {
            policies: Vec::new(),
            manages_policies: row.extra.iter().any(is_admin),
            trimmed_secret: trimmed.map(SecretKey::new),
            id: row.id,
            display_name: row.display_name,
            root: row.root,
            domain: DomainId(row.domain),
            number: row.number,
            access_key: row.access_key,
            secret: SecretKey::new(row.secret_key),
            used_ms: row.used_ms,
            activated_ms: row.activated_ms,
            identity: Identity::Root,
            session_began: None,
            expires: None,
            limits: RateLimits::default(),
            replica_of: row.replica_of,
        }
    }
}

impl Identities {
    /// Returns the user with this access key, if it is cached.
    #[must_use]
    pub fn cached_user(&self, access_key: &str) -> Option<Arc<User>> {
        let user = self.users.get(access_key, self.clock.monotonic());
        user.filter(|user| !self.has_passed(user.expires))
    }

    fn has_passed(&self, expires: Option<Timestamp>) -> bool {
        expires.is_some_and(|expires| expires.millis() <= self.clock.wall())
    }

    /// Forgets the cached user of an access key that this gateway has changed.
    pub fn forget_user(&self, access_key: &str) {
        self.users.remove(access_key);
    }

    /// Reads the user with this access key from the metadata. An inactive or expired key has none.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn read_user(&self, access_key: &str) -> Result<Option<Arc<User>>, S3Error> {
        let begun = read_index::age_from(self.clock.monotonic());
        let query = wire::GetUser {
            access_key: access_key.to_owned(),
            sealed: true,
        };
        let stored = self.metadata.user(query).await?.users.pop();
        let is_secret_unknown = stored.is_none() && self.accepts_any_key();
        let found = match stored {
            Some(stored) => Some(stored),
            None => self.transient_user(access_key).await?,
        };
        let found = match found.filter(|row| row.status() == wire::KeyStatus::Active) {
            Some(row) => {
                let identity = self.identity_of(&row).await?;
                let policies = self.root_policies(&row).await?;
                let limits = self.limits_of(&row, &identity).await?;
                let expires = self.expiry_of(&row, &identity).await?;
                let mut user = User::from(self.open(row).await?);
                if is_secret_unknown {
                    user.secret = user.secret.accepting_any_signature();
                }
                Some(Arc::new(User {
                    identity,
                    policies,
                    expires,
                    limits,
                    ..user
                }))
            }
            None => None,
        };
        let found = found.filter(|user| !self.has_passed(user.expires));
        self.users.put(access_key, begun, found.as_ref());
        Ok(found)
    }
}
