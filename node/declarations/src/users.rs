//! Writes the root user and the contents of the bootstrap file to the metadata, if they have changed.

use bytes::Bytes;
use cairn_dirs::credentials::{Credentials, KeySource};
use cairn_host::Fatal;
use cairn_identity::users::{KeyHistory, ROOT};
use cairn_keys::{DataKey, open_user, seal_encryption_key, seal_user};
use cairn_membership::startup_calls::{self, ask, command};
use cairn_model::typed;
use cairn_rpc::MetadataService;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::change_encryption_key::Change;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    ChangeEncryptionKey, GetAccount, GetEncryptionKeys, GetUser, KeyVersion, ListUsers,
    PutSettings, PutUser, User,
};
use cairn_world::Entropy;

use crate::bootstrap::Bootstrap;
use crate::buckets;

/// The root users of all accounts, with encrypted secret keys.
async fn accounts(metadata: &dyn MetadataService) -> Result<Vec<User>, Fatal> {
    match ask(metadata, Asked::ListUsers(ListUsers { sealed: true })).await? {
        Kind::Users(found) => Ok(found.users),
        _ => Err(Fatal::new("metadata", "an unexpected response")),
    }
}

async fn is_removed(metadata: &dyn MetadataService, id: &str) -> Result<bool, Fatal> {
    let query = GetAccount {
        account: id.to_owned(),
        ..GetAccount::default()
    };
    match ask(metadata, Asked::GetAccount(query)).await? {
        Kind::Account(found) => Ok(found.closed.is_some()),
        _ => Err(Fatal::new("metadata", "an unexpected response")),
    }
}

/// The root user as the metadata has it.
#[derive(Debug)]
pub struct StoredRoot {
    /// The valid keys.
    pub credentials: Credentials,
    /// What has set the keys.
    pub source: KeySource,
    history: KeyHistory,
}

impl StoredRoot {
    /// Reads the root user. Returns `None` if there is none yet.
    pub async fn read(metadata: &dyn MetadataService) -> Result<Option<Self>, Fatal> {
        let Some(mut root) = accounts(metadata).await?.into_iter().find(|user| user.root) else {
            return Ok(None);
        };
        let history = open(metadata, &mut root).await?;
        Ok(Some(Self {
            credentials: Credentials::typed(&root.access_key, &root.secret_key),
            source: KeySource::of_settings(&root.extra),
            history,
        }))
    }

    /// Returns whether root has had these keys, and has other keys now.
    #[must_use]
    pub fn has_replaced(&self, keys: &Credentials) -> bool {
        *keys != self.credentials && self.history.contains(&keys.access_key, &keys.secret_key)
    }
}

/// The credentials of the root user in the metadata; `None` if there is no root user yet.
pub async fn root(metadata: &dyn MetadataService) -> Result<Option<Credentials>, Fatal> {
    Ok(StoredRoot::read(metadata)
        .await?
        .map(|root| root.credentials))
}

/// The secret of an access key as it is stored, which tells whether it has changed without the master key.
pub async fn sealed_secret(
    metadata: &dyn MetadataService,
    access_key: &str,
) -> Result<Option<Bytes>, Fatal> {
    let query = GetUser {
        access_key: access_key.to_owned(),
        sealed: true,
    };
    let Kind::Users(found) = ask(metadata, Asked::GetUser(query)).await? else {
        return Err(Fatal::new("metadata", "an unexpected response"));
    };
    Ok(found
        .users
        .into_iter()
        .next()
        .map(|user| user.sealed_secret))
}

/// Decrypts the secret key of a user, and returns the history of its account. Asks for the master key only if it is
/// needed, because a store with secret keys in clear text may not have one yet.
async fn open(metadata: &dyn MetadataService, user: &mut User) -> Result<KeyHistory, Fatal> {
    let master = if user.sealed_secret.is_empty() {
        None
    } else {
        Some(startup_calls::master_key(metadata).await?)
    };
    if let Some(key) = &master {
        open_user(key, user).map_err(|error| Fatal::new(&user.access_key, error))?;
    }
    Ok(KeyHistory::read(&user.extra, master))
}

/// Gives the root user these credentials, and records their source and the keys that they replace.
pub async fn ensure_root(
    metadata: &dyn MetadataService,
    credentials: &Credentials,
    source: KeySource,
    entropy: &dyn Entropy,
) -> Result<(), Fatal> {
    let mut extra = source.settings();
    if let Some(mut stored) = StoredRoot::read(metadata).await? {
        let old = &stored.credentials;
        if old != credentials {
            stored.history.add(&old.access_key, &old.secret_key);
        }
        extra.extend(stored.history.setting());
    }
    let user = User {
        id: ROOT.to_owned(),
        display_name: ROOT.to_owned(),
        access_key: credentials.access_key.clone(),
        secret_key: credentials.secret_key.clone(),
        root: true,
        extra,
        ..User::default()
    };
    ensure(metadata, user, entropy).await
}

fn has_same_keys(one: &User, other: &User) -> bool {
    (&one.access_key, &one.secret_key) == (&other.access_key, &other.secret_key)
}

/// Applies a user of the bootstrap file. Each pair of keys is applied once, so that a restart undoes no revocation.
async fn apply_user(
    metadata: &dyn MetadataService,
    mut declared: User,
    mut stored: Option<User>,
    entropy: &dyn Entropy,
) -> Result<(), Fatal> {
    let mut history = match &mut stored {
        Some(stored) => open(metadata, stored).await?,
        None => KeyHistory::read(&[], Some(startup_calls::master_key(metadata).await?)),
    };
    let was_applied = history.contains(&declared.access_key, &declared.secret_key);
    history.add_declared(&declared.access_key, &declared.secret_key);
    if let Some(stored) = stored
        && was_applied
        && !has_same_keys(&stored, &declared)
    {
        tracing::warn!(
            account = declared.id,
            "the keys that the bootstrap file declares for this account were replaced, and stay revoked. Declare the current keys or new keys"
        );
        (declared.access_key, declared.secret_key) = (stored.access_key, stored.secret_key);
    }
    declared.extra.extend(history.setting());
    ensure(metadata, declared, entropy).await
}

/// Returns whether one of the accounts has had the declared keys, and has other keys now.
async fn has_replaced_keys(
    metadata: &dyn MetadataService,
    accounts: &[User],
    declared: &User,
) -> Result<bool, Fatal> {
    let has_history = |account: &&User| {
        account
            .extra
            .iter()
            .any(|one| one.name == KeyHistory::SETTING)
    };
    for mut account in accounts.iter().filter(has_history).cloned() {
        let history = open(metadata, &mut account).await?;
        if history.contains(&declared.access_key, &declared.secret_key)
            && !has_same_keys(&account, declared)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the ID of an existing account for which a bootstrap file declares keys that were never applied.
pub async fn with_unapplied_keys(
    metadata: &dyn MetadataService,
    bootstrap: &Bootstrap,
) -> Result<Option<String>, Fatal> {
    for mut stored in accounts(metadata).await? {
        let Some(declared) = bootstrap.users().find(|user| user.id == stored.id) else {
            continue;
        };
        let history = open(metadata, &mut stored).await?;
        if !has_same_keys(&stored, &declared)
            && !history.contains(&declared.access_key, &declared.secret_key)
        {
            return Ok(Some(stored.id));
        }
    }
    Ok(None)
}

/// Applies a bootstrap file, except for what an operator has revoked.
pub async fn apply_bootstrap(
    metadata: &dyn MetadataService,
    bootstrap: &Bootstrap,
    entropy: &dyn Entropy,
) -> Result<(), Fatal> {
    let accounts = accounts(metadata).await?;
    let mut declared_buckets = bootstrap.buckets.clone();
    for user in bootstrap.users() {
        let stored = accounts.iter().find(|stored| stored.id == user.id).cloned();
        if stored.is_none() && is_removed(metadata, &user.id).await? {
            tracing::warn!(
                "the account {0} of the bootstrap file was removed, and stays removed. Delete its entries from the file, or run `cairn admin user add {0} --reopen`",
                user.id
            );
            declared_buckets.retain(|bucket| bucket.owner() != user.id);
        } else if stored.is_none() && has_replaced_keys(metadata, &accounts, &user).await? {
            tracing::warn!(
                account = user.id,
                "the account is not created, because its keys were replaced in another account, and stay revoked. Declare new keys"
            );
            declared_buckets.retain(|bucket| bucket.owner() != user.id);
        } else {
            apply_user(metadata, user, stored, entropy).await?;
        }
    }
    let now = startup_calls::cluster(metadata).await?;
    let current = PutSettings {
        location_constraints: now.location_constraints,
        extra: now.extra,
        ..PutSettings::default()
    };
    let settings = bootstrap.settings(&current);
    if current != settings {
        command(metadata, Command::PutSettings(settings)).await?;
    }
    for id in bootstrap.kms_keys() {
        ensure_kms_key(metadata, id, entropy).await?;
    }
    buckets::ensure(metadata, &declared_buckets).await
}

/// Creates a KMS key unless there is one with this ID.
async fn ensure_kms_key(
    metadata: &dyn MetadataService,
    id: &str,
    entropy: &dyn Entropy,
) -> Result<(), Fatal> {
    let query = GetEncryptionKeys {
        id: id.to_owned(),
        ..GetEncryptionKeys::default()
    };
    let Kind::EncryptionKeys(found) = ask(metadata, Asked::GetEncryptionKeys(query)).await? else {
        return Err(Fatal::new("metadata", "an unexpected response"));
    };
    if !found.keys.is_empty() {
        return Ok(());
    }
    let master = startup_calls::master_key(metadata).await?;
    let material = DataKey::generate(entropy);
    let sealed = seal_encryption_key(&master, id, 1, &material, entropy);
    let version = KeyVersion {
        number: 1,
        sealed: sealed
            .map_err(|error| Fatal::new("master key", error))?
            .into(),
        ..KeyVersion::default()
    };
    let change = Command::ChangeEncryptionKey(ChangeEncryptionKey {
        origin: None,
        id: id.to_owned(),
        change: Some(Change::Add(version)),
    });
    command(metadata, change).await.map(drop)
}

/// Stores a user unless the metadata has it already.
async fn ensure(
    metadata: &dyn MetadataService,
    mut user: User,
    entropy: &dyn Entropy,
) -> Result<(), Fatal> {
    let query = GetUser {
        access_key: user.access_key.clone(),
        sealed: true,
    };
    let Kind::Users(found) = ask(metadata, Asked::GetUser(query)).await? else {
        return Err(Fatal::new("metadata", "an unexpected response"));
    };
    if let Some(mut stored) = found.users.into_iter().next() {
        check_holder(&stored, &user)?;
        let sealed = stored.clone();
        open(metadata, &mut stored).await?;
        if is_same(stored, &user) {
            // Only the records about the keys can differ. A store that cannot write them, as on a full disk, must still start.
            if sealed.extra != user.extra
                && let Err(error) = put(
                    metadata,
                    User {
                        extra: user.extra,
                        ..sealed
                    },
                )
                .await
            {
                tracing::warn!(account = user.id, %error, "the source or the history of the keys could not be recorded");
            }
            return Ok(());
        }
    }
    let key = startup_calls::master_key(metadata).await?;
    seal_user(&key, &mut user, entropy).map_err(|error| Fatal::new("master key", error))?;
    if !user.root {
        // An account that exists keeps its number.
        user.number = cairn_model::account_number(entropy.next_u64());
    }
    put(metadata, user).await
}

async fn put(metadata: &dyn MetadataService, user: User) -> Result<(), Fatal> {
    let put = Command::PutUser(PutUser {
        user: Some(user),
        origin: None,
    });
    command(metadata, put).await.map(drop)
}

/// Refuses an access key that another user has. Moving it would take the buckets of that user from its clients.
fn check_holder(stored: &User, user: &User) -> Result<(), Fatal> {
    let id = &stored.id;
    let holder = if !stored.user.is_empty() {
        format!("an IAM user of the account {id}. Choose another access key")
    } else if *id == user.id {
        return Ok(());
    } else if stored.root || user.root {
        format!("the user {id}. Choose another access key")
    } else {
        format!(
            "the user {id}. A user cannot be renamed, because buckets belong to its id. Write id = {id:?}, or choose another access key. To move the key, start without this entry and run `cairn admin user remove {id}`"
        )
    };
    let source = if user.root {
        "root credentials".to_owned()
    } else {
        format!("user {} of the bootstrap file", user.id)
    };
    let why = format!("the access key {} belongs to {holder}", user.access_key);
    Err(Fatal::new(source, why))
}

/// Whether the metadata has a user already. The stored secret may have white space around it. Gateways accept it with and
/// without, and replacing it would invalidate the first form.
fn is_same(stored: User, user: &User) -> bool {
    let mut stored = User {
        domain: 0,
        number: 0,
        used_ms: 0,
        revision: Bytes::new(),
        replica_of: None,
        ..stored
    };
    if stored.root && typed::trim(&stored.secret_key) == typed::trim(&user.secret_key) {
        stored.extra.clone_from(&user.extra);
        stored.secret_key.clone_from(&user.secret_key);
    }
    stored
        .extra
        .retain(|setting| setting.name != KeyHistory::SETTING);
    let history = user
        .extra
        .iter()
        .filter(|setting| setting.name == KeyHistory::SETTING);
    stored.extra.extend(history.cloned());
    stored == *user
}
