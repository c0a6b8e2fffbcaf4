//! The master key, and the encryption of secret keys that older builds have stored in clear text.

use cairn_model::limits;
use cairn_wire::metadata::{
    PutSafeguards, Refusal, Reply, RotateMasterKey, SealSecrets, UseMasterKey,
};

use super::{
    Context, Stop, Transaction, audit_events, cluster, join_tokens, malformed, refuse, users,
};
use crate::keyspace::KeyKind as _;
use crate::keyspace::master_key::{MasterKeyKey, MasterKeyRow};
use crate::keyspace::user::{AccountKey, UserKey};

/// Records the check value of the master key. Only a rotation replaces it.
pub(super) fn use_master_key(
    txn: &mut Transaction<'_>,
    command: UseMasterKey,
) -> Result<Reply, Stop> {
    if command.check.len() != limits::MASTER_KEY_CHECK_LEN {
        return malformed("a check value has 16 bytes");
    }
    match txn.get(&MasterKeyKey)? {
        Some(known) if known.check != command.check => refuse(Refusal::AlreadyInitialized),
        Some(_) => Ok(Reply::default()),
        None => {
            // No secret key can be encrypted before this entry. So every account had one in clear
            // text, even if it was removed before or is replaced before the leader gets to it.
            let accounts = txn.scan::<AccountKey>(&[AccountKey::PREFIX], 1)?;
            let row = MasterKeyRow {
                check: command.check,
                had_clear_text: !accounts.is_empty(),
                ..MasterKeyRow::default()
            };
            txn.put(&MasterKeyKey, &row);
            Ok(Reply::default())
        }
    }
}

/// Makes another master key active.
pub(super) fn rotate_master_key(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: RotateMasterKey,
) -> Result<Reply, Stop> {
    if command.check.len() != limits::MASTER_KEY_CHECK_LEN || command.predecessors.is_empty() {
        return malformed("a new master key needs a check value of 16 bytes, and its predecessors");
    }
    let known = txn.get(&MasterKeyKey)?;
    let Some(known) = known.filter(|known| known.check == command.replaces) else {
        return refuse(Refusal::RowChanged);
    };
    let row = MasterKeyRow {
        check: command.check.clone(),
        predecessors: command.predecessors,
        ..known
    };
    txn.put(&MasterKeyKey, &row);
    let revoked = join_tokens::revoke_all(txn, context)?;
    audit_events::record(txn, context, "RotateMasterKey", &[revoked])?;
    let safeguards = PutSafeguards {
        copied_master_key: command.is_copied.then_some(command.check),
        origin: command.origin,
        ..PutSafeguards::default()
    };
    cluster::put_safeguards(txn, context, safeguards)
}

/// Encrypts stored secret keys. A user that was changed or removed in the meantime has no secret key
/// in clear text any more, and stays as it is.
pub(super) fn seal(txn: &mut Transaction<'_>, command: SealSecrets) -> Result<Reply, Stop> {
    let Some(row) = txn.get(&MasterKeyKey)? else {
        return refuse(Refusal::NotInitialized);
    };
    for secret in command.secrets {
        if !users::is_sealed_secret(&secret.sealed) {
            return malformed("an encrypted secret key has a wrong length");
        }
        let Some(mut user) = txn.get(&UserKey(secret.access_key.clone()))? else {
            continue;
        };
        if user.secret_key.is_empty() {
            continue;
        }
        user.access_key = secret.access_key;
        user.sealed_secret = secret.sealed;
        // The account may have got records before its secret key was encrypted.
        let account = txn.get(&AccountKey(user.id.clone()))?.unwrap_or_default();
        user.number = account.number;
        users::put_sealed(txn, user, account);
    }
    if command.last && !row.is_sealed {
        let row = MasterKeyRow {
            is_sealed: true,
            ..row
        };
        txn.put(&MasterKeyKey, &row);
    }
    Ok(Reply::default())
}
