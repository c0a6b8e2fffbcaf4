//! Encrypts and decrypts the secret keys of users.
//!
//! The gateway asks the metadata for the master key when it needs the key for the first time, and keeps it in memory.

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

/// The master key, once the gateway has it.
#[derive(Debug, Default)]
pub(crate) struct KnownKey(RwLock<Option<MasterKey>>);

impl KnownKey {
    fn get(&self) -> Option<MasterKey> {
        let known = read_lock(&self.0);
        known.clone()
    }

    fn set(&self, key: MasterKey) {
        *write_lock(&self.0) = Some(key);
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
    /// Returns the master key of the cluster.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn master_key(&self) -> Result<MasterKey, S3Error> {
        match self.master_key.get() {
            Some(key) => Ok(key),
            None => self.read_master_key().await,
        }
    }

    /// Reads the master key from the metadata. The cluster has another one than before if it was restored from a backup
    /// that is older than its first master key.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn read_master_key(&self) -> Result<MasterKey, S3Error> {
        let answer = self.metadata.master_key(wire::GetMasterKey {}).await;
        let key = MasterKey::from_bytes(&answer?.key);
        let key = key.ok_or_else(|| S3Error::new(Code::InternalError))?;
        self.master_key.set(key.clone());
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
        let query = Query::GetMasterKey(wire::GetMasterKey {});
        if let Some(Answer::MasterKey(answer)) = metadata.ask_once(query, patience).await
            && let Some(key) = MasterKey::from_bytes(&answer.key)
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
            let key = self.master_key().await?;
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
                .require_level(LEVEL_OF_SAFE_DEFAULTS, what, "this request")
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
