//! The master key and the secret keys in the metadata service.

use std::sync::Arc;

use bytes::Bytes;
use cairn_maintenance::replica::Replica as _;
use cairn_model::format_version::LEVEL_OF_SEALED_SECRETS;
use cairn_rpc::MetadataError;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::cluster::SettingsKey;
use cairn_state::keyspace::master_key::MasterKeyRow;
use cairn_state::query;
use cairn_wire::commands::{self, AccountCommand};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{MasterKeyAnswer, User};
use tokio::sync::RwLockReadGuard;

use crate::keys::Keys;
use crate::raft::RaftHost;
use crate::service::Metadata;

/// Why a process cannot work with its master key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The process has another key than the cluster.
    #[error("this is not the master key of this store: start with its newest key file")]
    Other,
    /// The process has no key, and no other process can have it.
    #[error(
        "the master key of this store is missing: put it into a file and name it with --master-key-file"
    )]
    Missing,
}

fn store_error(error: impl std::fmt::Display) -> MetadataError {
    MetadataError::Unavailable(error.to_string())
}

fn has_secret_in_clear_text(command: &Command) -> bool {
    match commands::account_command(command) {
        Some(AccountCommand::PutUser(put)) => {
            (put.user.as_ref()).is_some_and(|user| !user.secret_key.is_empty())
        }
        Some(AccountCommand::RemoveUser(_) | AccountCommand::ChangeAccount(_)) | None => false,
    }
}

/// The check value of the master key, as far as a member has applied it.
#[must_use]
pub fn recorded_check(host: &RaftHost) -> Option<Bytes> {
    let row = query::master_key_row(host.stale_view().as_ref());
    row.ok().flatten().map(|row| row.check)
}

/// Whether the active master key has a proven copy, as far as a member has applied the log.
#[must_use]
pub fn has_proven_key_copy(host: &RaftHost) -> bool {
    let row = host.stale_view().get(&SettingsKey.encode()).ok().flatten();
    let safeguards = row.and_then(|row| SettingsKey::decode_row(&row).ok()?.safeguards);
    safeguards.is_some_and(|recorded| Some(recorded.copied_master_key) == recorded_check(host))
}

impl Metadata {
    /// Gives the service a place for the master key. Without it this replica neither encrypts secret keys nor passes the
    /// master key on.
    #[must_use]
    pub fn with_keys(mut self, keys: Arc<Keys>) -> Self {
        self.host().keep_keys_in(Arc::clone(&keys));
        self.keys = Some(keys);
        self
    }

    pub(crate) fn keys(&self) -> Option<&Arc<Keys>> {
        self.keys.as_ref()
    }

    /// Compares the key of this process with the check value that this replica has applied.
    ///
    /// # Errors
    /// [`KeyError::Other`], and if `is_alone`, [`KeyError::Missing`]. Other processes could give the key to this one.
    pub fn check_key(&self, is_alone: bool) -> Result<(), KeyError> {
        let row = query::master_key_row(self.host().stale_view().as_ref());
        let Some(row) = row.ok().flatten() else {
            return Ok(());
        };
        let keys = self.keys();
        let is_fixed = keys.is_some_and(|keys| keys.is_fixed());
        match keys.and_then(|keys| keys.held()) {
            Some(held) if held.key.fits(&row.check) => Ok(()),
            // A server that was no voter during a rotation has not read its key file again.
            Some(_)
                if is_fixed
                    && keys.is_some_and(|keys| {
                        keys.confirm(&row.check)
                            .is_ok_and(|held| held.key.fits(&row.check))
                    }) =>
            {
                Ok(())
            }
            // A cluster replaces a key that was not given to this process and never used.
            Some(_) if is_fixed || is_alone => Err(KeyError::Other),
            None if is_alone => Err(KeyError::Missing),
            _ => Ok(()),
        }
    }

    /// Whether the check value of a master key is recorded, as far as this replica has applied the log. True if its
    /// rows cannot be read.
    #[must_use]
    pub fn has_master_key(&self) -> bool {
        let row = query::master_key_row(self.host().stale_view().as_ref());
        !matches!(row, Ok(None))
    }

    /// Whether there are accounts, as far as this replica has applied the log. True if its rows cannot be read.
    #[must_use]
    pub fn has_accounts(&self) -> bool {
        query::has_accounts(self.host().stale_view().as_ref()).unwrap_or(true)
    }

    /// Whether secret keys are stored encrypted, as far as this replica has applied the log.
    pub(crate) fn seals_secrets(&self) -> Result<bool, MetadataError> {
        let cluster = self.cluster_applied()?;
        Ok(cluster.is_some_and(|cluster| cluster.has_level(LEVEL_OF_SEALED_SECRETS)))
    }

    /// Reads what the metadata knows about the master key with a linearizable read.
    pub(crate) async fn master_key_row(&self) -> Result<Option<MasterKeyRow>, MetadataError> {
        let view = self.linearizable_view().await?;
        query::master_key_row(view.as_ref()).map_err(store_error)
    }

    /// Reads up to `limit` users with secret keys in clear text with a linearizable read.
    pub(crate) async fn users_in_clear_text(
        &self,
        limit: usize,
    ) -> Result<Vec<User>, MetadataError> {
        let view = self.linearizable_view().await?;
        query::users_in_clear_text(view.as_ref(), limit).map_err(store_error)
    }

    /// The master key for a gateway or another metadata node. It is given out only after the metadata has recorded its
    /// check value, which happens once a majority of the voters has stored it.
    pub(crate) fn master_key(&self) -> Result<MasterKeyAnswer, MetadataError> {
        let row = query::master_key_row(self.host().stale_view().as_ref()).map_err(store_error)?;
        let held = self.keys().and_then(|keys| keys.held());
        let held = held.zip(row).and_then(|(held, row)| held.resolve(&row));
        match held.zip(self.keys()) {
            Some((held, keys)) => Ok(MasterKeyAnswer {
                key: Bytes::copy_from_slice(held.key.as_bytes()),
                ring: held.key.ring_bytes().into(),
                place: keys.location().place.into(),
                file: keys.location().file.clone(),
                obstacle: String::new(),
            }),
            None => Err(MetadataError::Unavailable(
                "this node does not have the master key yet".to_owned(),
            )),
        }
    }

    /// Refuses a secret key in clear text once they are stored encrypted, because it would be in the log of every voter.
    /// Returns a guard that the caller keeps until the command is in the log.
    pub(crate) async fn admit_secrets(
        &self,
        command: &Command,
    ) -> Result<Option<RwLockReadGuard<'_, ()>>, MetadataError> {
        if !has_secret_in_clear_text(command) {
            return Ok(None);
        }
        let guard = self.clear_text.read().await;
        let view = self.linearizable_view().await?;
        let cluster = query::cluster_row(view.as_ref()).map_err(store_error)?;
        match cluster {
            Some(cluster) if cluster.has_level(LEVEL_OF_SEALED_SECRETS) => {
                // The caller has read the level just before it rose, and encrypts the secret key at the next attempt.
                let why = "secret keys must be encrypted from now on";
                Err(MetadataError::Unavailable(why.to_owned()))
            }
            _ => Ok(Some(guard)),
        }
    }

    /// Waits for the commands with secret keys in clear text that were admitted before.
    pub(crate) async fn no_secrets_under_way(&self) {
        drop(self.clear_text.write().await);
    }
}
