//! Encrypts and decrypts the secret keys of users.
//!
//! The gateway asks the metadata for the master key when it needs the key for the first time, and keeps it in memory.
//! Whatever encrypts or accepts a session asks again after a second, and so follows a rotation.

use std::sync::RwLock;
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_keys::{MasterKey, open_user, seal_user};
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::answer::Answer;
use cairn_wire::metadata::query::Query;
use cairn_world::{read_lock, write_lock};

use super::ForeignKeys;
use crate::Identities;
use crate::cache::Cache;

/// The master key, once the gateway has it.
#[derive(Debug, Default)]
pub(crate) struct KnownKey {
    last: RwLock<Option<MasterKey>>,
    /// Has one entry, without a name.
    recent: Cache<MasterKey>,
}

impl KnownKey {
    fn get(&self) -> Option<MasterKey> {
        let known = read_lock(&self.last);
        known.clone()
    }

    fn set(&self, key: MasterKey) {
        *write_lock(&self.last) = Some(key);
    }
}

/// Returns the owner of a key for another store. No account has this ID, so the encrypted key cannot be mistaken for
/// that of a user.
fn foreign(access_key: &str) -> wire::User {
    wire::User {
        id: "another store".to_owned(),
        access_key: access_key.to_owned(),
        ..Default::default()
    }
}

impl Identities {
    /// Returns the master key of the cluster, as it was up to a second ago.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn master_key(&self) -> Result<MasterKey, S3Error> {
        match self.master_key.recent.get("", self.clock.monotonic()) {
            Some(key) => Ok(key),
            None => self.read_master_key().await,
        }
    }

    /// Returns the master key as it was last read, which may be before a rotation. It must not encrypt or sign.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn known_master_key(&self) -> Result<MasterKey, S3Error> {
        match self.master_key.get() {
            Some(key) => Ok(key),
            None => self.read_master_key().await,
        }
    }

    /// Returns the master key that is or was active at this position, for a signing key that was derived from it.
    ///
    /// # Errors
    /// `ServiceUnavailable`, and `InternalError` if the store never had such a key.
    #[boxed]
    pub async fn master_key_at(&self, position: usize) -> Result<MasterKey, S3Error> {
        let key = match self.master_key().await?.at(position) {
            Some(key) => Some(key),
            None => self.read_master_key().await?.at(position),
        };
        key.ok_or_else(|| S3Error::new(Code::InternalError))
    }

    /// Reads the master key from the metadata. A rotation and a restore can change it.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn read_master_key(&self) -> Result<MasterKey, S3Error> {
        let (begun, read) = (self.clock.monotonic(), wire::MasterKeyRead::Current.into());
        let answer = self
            .metadata
            .master_key(wire::GetMasterKey { read })
            .await?;
        let key = MasterKey::from_message(&answer.key, &answer.ring);
        let key = key.ok_or_else(|| S3Error::new(Code::InternalError))?;
        self.master_key.set(key.clone());
        self.master_key.recent.put("", begun, Some(&key));
        Ok(key)
    }

    /// Returns whether the gateway can check signatures. It cannot if secret keys are encrypted and none of the metadata
    /// nodes that it reaches has the master key.
    #[boxed]
    pub async fn checks_signatures(&self, patience: Duration) -> bool {
        if self.master_key.get().is_some() {
            return true;
        }
        let metadata = &self.metadata;
        let query = Query::GetMasterKey(wire::GetMasterKey::default());
        if let Some(Answer::MasterKey(answer)) = metadata.ask_once(query, patience).await
            && let Some(key) = MasterKey::from_message(&answer.key, &answer.ring)
        {
            self.master_key.set(key);
            return true;
        }
        // During an upgrade from a release without a master key, secret keys are still in clear text.
        let query = Query::ListUsers(wire::ListUsers { sealed: true });
        match metadata.ask_once(query, patience).await {
            Some(Answer::Users(found)) => {
                let mut users = found.users.iter();
                users.all(|user| user.sealed_secret.is_empty())
            }
            _ => false,
        }
    }

    /// Decrypts the secret key of a user. A secret key in clear text stays as it is.
    pub(super) async fn open(&self, mut user: wire::User) -> Result<wire::User, S3Error> {
        if !user.sealed_secret.is_empty() {
            let key = self.known_master_key().await?;
            let mut opened = user.clone();
            if open_user(&key, &mut opened).is_ok() {
                return Ok(opened);
            }
            let key = self.read_master_key().await?;
            open_user(&key, &mut user).map_err(|error| {
                tracing::error!(access_key = user.access_key, %error, "this user cannot sign in");
                S3Error::new(Code::InternalError)
            })?;
        }
        Ok(user)
    }

    /// Encrypts the secrets for another store, to which a job connects.
    ///
    /// # Errors
    /// `NotImplemented` while the feature level is too low for them, and `ServiceUnavailable`.
    #[boxed]
    pub async fn seal_foreign(
        &self,
        access_key: &str,
        keys: &ForeignKeys,
    ) -> Result<Bytes, S3Error> {
        if keys.session_token().or(keys.access_key()).is_some() {
            let what = "Session tokens for other stores, and new keys for a job,";
            self.views
                .require_level(LEVEL_OF_SAFE_DEFAULTS, what, "this request is refused")
                .await?;
        }
        let sealed = self.seal(wire::User {
            secret_key: keys.0.as_str().to_owned(),
            ..foreign(access_key)
        });
        let sealed = sealed.await?.sealed_secret;
        if sealed.is_empty() {
            Err(S3Error::not_implemented("Storing the keys of other stores"))
        } else {
            Ok(sealed)
        }
    }

    /// Decrypts what [`Identities::seal_foreign`] has returned for the same access key.
    ///
    /// # Errors
    /// `InternalError` if it belongs to another access key, and `ServiceUnavailable`.
    #[boxed]
    pub async fn open_foreign(
        &self,
        access_key: &str,
        sealed: Bytes,
    ) -> Result<ForeignKeys, S3Error> {
        let opened = self.open(wire::User {
            sealed_secret: sealed,
            ..foreign(access_key)
        });
        Ok(ForeignKeys(opened.await?.secret_key.into()))
    }

    /// Like [`Identities::seal`], but an unchanged secret key keeps its stored bytes. Sites would take other bytes for a
    /// new secret key, which could replace one that another site has really changed.
    pub(crate) async fn seal_if_changed(&self, user: wire::User) -> Result<wire::User, S3Error> {
        let mut sealed = self.seal(user.clone()).await?;
        if let Some(stored) = self.key_row(&user.access_key).await?
            && stored.id == user.id
            && !stored.sealed_secret.is_empty()
            && self
                .open(stored.clone())
                .await
                .is_ok_and(|opened| opened.secret_key == user.secret_key)
        {
            sealed.sealed_secret = stored.sealed_secret;
        }
        Ok(sealed)
    }

    /// Encrypts the secret key of a user before it is stored.
    pub(crate) async fn seal(&self, mut user: wire::User) -> Result<wire::User, S3Error> {
        let key = self.read_master_key().await?;
        let sealed = seal_user(&key, &mut user, self.entropy.as_ref());
        sealed.map_err(|_| S3Error::new(Code::InternalError))?;
        Ok(user)
    }
}
