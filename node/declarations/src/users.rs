//! Writes the root user and the contents of the bootstrap file to the metadata, if they have changed.

use bytes::Bytes;
use cairn_dirs::credentials::{Credentials, KeySource};
use cairn_host::Fatal;
use cairn_identity::users::ROOT;
use cairn_keys::{DataKey, open_user, seal_encryption_key, seal_user};
use cairn_membership::startup_calls::{self, ask, command};
use cairn_model::format_version::LEVEL_OF_ENCRYPTION;
use cairn_model::typed;
use cairn_rpc::MetadataService;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::change_encryption_key::Change;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    ChangeEncryptionKey, GetEncryptionKeys, GetUser, KeyVersion, ListUsers, PutSettings, PutUser,
    User,
};
use cairn_world::Entropy;

use crate::bootstrap::Bootstrap;
use crate::buckets;

async fn root_row(metadata: &dyn MetadataService) -> Result<Option<User>, Fatal> {
    let all = Asked::ListUsers(ListUsers { sealed: true });
    let Kind::Users(found) = ask(metadata, all).await? else {
        return Err(Fatal::new("metadata", "an unexpected response"));
    };
    Ok(found.users.into_iter().find(|user| user.root))
}

/// What has set the credentials of the root user, according to the metadata.
pub async fn root_key_source(metadata: &dyn MetadataService) -> Result<KeySource, Fatal> {
    let root = root_row(metadata).await?.unwrap_or_default();
    Ok(KeySource::of_settings(&root.extra))
}

/// The credentials of the root user in the metadata; `None` if there is no root user yet.
pub async fn root(metadata: &dyn MetadataService) -> Result<Option<Credentials>, Fatal> {
    let Some(mut root) = root_row(metadata).await? else {
        return Ok(None);
    };
    open(metadata, &mut root).await?;
    Ok(Some(Credentials::typed(&root.access_key, &root.secret_key)))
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

/// Decrypts the secret key of a user. Asks for the master key only if it is needed, because a store with secret keys in
/// clear text may not have one yet.
async fn open(metadata: &dyn MetadataService, user: &mut User) -> Result<(), Fatal> {
    if user.sealed_secret.is_empty() {
        return Ok(());
    }
    match startup_calls::master_key(metadata).await? {
        Some(key) => open_user(&key, user).map_err(|error| Fatal::new(&user.access_key, error)),
        None => Ok(()),
    }
}

/// Gives the root user these credentials, and records their source.
pub async fn ensure_root(
    metadata: &dyn MetadataService,
    credentials: &Credentials,
    source: KeySource,
    entropy: &dyn Entropy,
) -> Result<(), Fatal> {
    let user = User {
        id: ROOT.to_owned(),
        display_name: ROOT.to_owned(),
        access_key: credentials.access_key.clone(),
        secret_key: credentials.secret_key.clone(),
        root: true,
        extra: source.settings(),
        ..User::default()
    };
    ensure(metadata, user, entropy).await
}

/// Applies a bootstrap file.
pub async fn apply_bootstrap(
    metadata: &dyn MetadataService,
    bootstrap: &Bootstrap,
    entropy: &dyn Entropy,
) -> Result<(), Fatal> {
    for user in bootstrap.users() {
        ensure(metadata, user, entropy).await?;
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
    buckets::ensure(metadata, &bootstrap.buckets).await
}

/// Creates a KMS key unless there is one with this ID.
async fn ensure_kms_key(
    metadata: &dyn MetadataService,
    id: &str,
    entropy: &dyn Entropy,
) -> Result<(), Fatal> {
    if startup_calls::cluster(metadata).await?.feature_level < LEVEL_OF_ENCRYPTION {
        tracing::warn!(
            key = id,
            "a KMS key of the bootstrap file can only be created at a later start, because the build of another \
             process is older"
        );
        return Ok(());
    }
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
    let Some(master) = startup_calls::master_key(metadata).await? else {
        return Err(Fatal::new("metadata", "the cluster has no master key"));
    };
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
            // Only the source of root's keys can differ. A store that cannot record it, as on a full disk, must still start.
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
                tracing::warn!(%error, "the source of the root credentials could not be recorded");
            }
            return Ok(());
        }
    }
    if let Some(key) = startup_calls::master_key(metadata).await? {
        seal_user(&key, &mut user, entropy).map_err(|error| Fatal::new("master key", error))?;
    }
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
    stored == *user
}
