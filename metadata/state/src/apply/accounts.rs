//! The records of accounts: users, groups, roles and policies. Their documents belong to the gateways.
//! This module stores them, together with the access keys of users, and gives them a new revision
//! with every change. A gateway names the revision that it has read, so concurrent changes do not
//! overwrite each other.

use bytes::Bytes;
use cairn_model::format_version::{LEVEL_OF_ACCESS_CONTROL, LEVEL_OF_ROUNDS};
use cairn_model::{RowVersion, limits};
use cairn_wire::metadata::{
    AccountRecord, ChangeAccount, ChangeEvent, ChangeRecord, KeyStatus, Origin, RecordKeyUse,
    Refusal, Reply, User,
};

use super::users::is_sealed_secret;
use super::{Context, Stop, Transaction, changes, malformed, refuse, stamps};
use crate::keyspace::deletion;
use crate::keyspace::user::{AccountKey, AccountRow, RecordKey, RecordRow, UserKey};
use crate::sites::hooks::{self, AccountEvent, Intent};

/// Whether the cluster has reached the level of access control. Below it, the commands have the
/// outcome that builds without them give them.
pub(super) fn exist(context: &Context) -> bool {
    context.has_level(LEVEL_OF_ACCESS_CONTROL)
}

/// Changes records and access keys, or nothing if one of the changes is impossible.
pub(super) fn change(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: ChangeAccount,
) -> Result<Reply, Stop> {
    let changes = command.records.len() + command.keys.len() + command.removed_keys.len();
    if changes > limits::RECORDS_PER_ENTRY {
        return malformed("too many changes for one entry");
    }
    hooks::admit(txn, context, Intent::ChangeAccount)?;
    let key = AccountKey(command.account.clone());
    let Some(mut account) = txn.get(&key)? else {
        return refuse(Refusal::NoSuchUser);
    };
    if account.revision != command.revision {
        return refuse(Refusal::RowChanged);
    }
    let mut owner = Owner {
        id: &command.account,
        row: &mut account,
        origin: command.origin.as_ref(),
    };
    for record in command.records {
        store(txn, context, &mut owner, record)?;
    }
    for access_key in command.removed_keys {
        remove_key(txn, context, &mut owner, access_key)?;
    }
    for user in command.keys {
        put_key(txn, context, &mut owner, user)?;
    }
    let revision = Bytes::copy_from_slice(&txn.next_version().to_bytes());
    let account = AccountRow {
        revision: revision.clone(),
        ..account
    };
    txn.put(&key, &account);
    Ok(Reply {
        version: revision,
        ..Reply::default()
    })
}

/// An account during a change of its records.
struct Owner<'a> {
    id: &'a str,
    row: &'a mut AccountRow,
    origin: Option<&'a Origin>,
}

impl Owner<'_> {
    /// Logs a change at the position `stamp`.
    fn log(
        &self,
        txn: &mut Transaction<'_>,
        context: &Context,
        stamp: Option<RowVersion>,
        event: ChangeEvent,
        (record, name): (u32, String),
    ) -> Result<(), Stop> {
        let record = ChangeRecord {
            event: event.into(),
            account: self.id.to_owned(),
            record,
            name,
            ..ChangeRecord::default()
        };
        hooks::on_account(txn, context, AccountEvent::Logging(&record, stamp))?;
        changes::log_administration(txn, context, stamp, record, self.origin)
    }
}

fn remove_key(
    txn: &mut Transaction<'_>,
    context: &Context,
    owner: &mut Owner<'_>,
    access_key: String,
) -> Result<(), Stop> {
    let key = UserKey(access_key.clone());
    let row = txn.get(&key)?;
    if !row.is_some_and(|row| row.id == owner.id && !row.user.is_empty()) {
        return refuse(Refusal::NoSuchUser);
    }
    txn.delete(&key);
    let stamp = changes::stamp(txn, context);
    let deleted = (deletion::ACCESS_KEY, access_key.clone());
    stamps::note_deletion(txn, context, (owner.id, owner.row), deleted, stamp)?;
    let event = ChangeEvent::AccessKeyDeleted;
    owner.log(txn, context, stamp, event, (0, access_key))
}

fn store(
    txn: &mut Transaction<'_>,
    context: &Context,
    owner: &mut Owner<'_>,
    record: AccountRecord,
) -> Result<(), Stop> {
    let kind = match u8::try_from(record.kind) {
        Ok(kind @ 1..) => kind,
        _ => return malformed("kind of record"),
    };
    if record.name.len() > limits::RECORD_NAME_LEN_MAX {
        return malformed("the name of a record is too long");
    }
    if record.document.len() > limits::RECORD_LEN_MAX {
        return refuse(Refusal::TooLarge);
    }
    let key = RecordKey {
        account: owner.id.to_owned(),
        kind,
        name: record.name,
    };
    let (stamp, named) = (
        changes::stamp(txn, context),
        (record.kind, key.name.clone()),
    );
    let event = if record.document.is_empty() {
        if txn.get(&key)?.is_some() {
            stamps::note_deletion(txn, context, (owner.id, owner.row), named.clone(), stamp)?;
        }
        txn.delete(&key);
        ChangeEvent::RecordDeleted
    } else {
        let row = RecordRow {
            document: record.document,
            stamp: stamps::stored(stamp),
        };
        txn.put(&key, &row);
        ChangeEvent::RecordPut
    };
    owner.log(txn, context, stamp, event, named)
}

/// Creates or replaces an access key of a user. The root user has its access key from `PutUser`.
fn put_key(
    txn: &mut Transaction<'_>,
    context: &Context,
    owner: &mut Owner<'_>,
    user: User,
) -> Result<(), Stop> {
    let (shortest, longest) = limits::ACCESS_KEY_LEN;
    let has_length = (shortest..=longest).contains(&user.access_key.len());
    if !has_length || user.user.is_empty() || !is_sealed_secret(&user.sealed_secret) {
        return malformed("access key, user or encrypted secret key has a wrong length");
    }
    let is_active = user.status() == KeyStatus::Active;
    let key = UserKey(user.access_key);
    let known = txn.get(&key)?;
    let is_own = |row: &User| row.id == owner.id && row.user == user.user;
    if let Some(row) = known.as_ref().filter(|row| !is_own(row))
        && !hooks::is_orphan(txn, context, owner.id, row)?
    {
        return refuse(Refusal::UserConflict);
    }
    let known = known.filter(is_own);
    let mut activated_ms = known.as_ref().map_or(0, |row| row.activated_ms);
    let was_inactive = known
        .as_ref()
        .is_some_and(|row| row.status() == KeyStatus::Inactive);
    if was_inactive && is_active && context.cluster()?.has_level(LEVEL_OF_ROUNDS) {
        activated_ms = context.now_ms.max(activated_ms.saturating_add(1));
    }
    let stamp = changes::stamp(txn, context);
    let row = User {
        id: owner.id.to_owned(),
        user: user.user,
        status: user.status,
        sealed_secret: user.sealed_secret,
        used_ms: known.as_ref().map_or(0, |row| row.used_ms),
        activated_ms,
        replica_of: known.and_then(|row| row.replica_of),
        stamp: stamps::stored(stamp),
        ..User::default()
    };
    txn.put(&key, &row);
    let event = ChangeEvent::AccessKeyPut;
    owner.log(txn, context, stamp, event, (0, key.0))
}

/// Records that access keys were used.
pub(super) fn record_use(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: RecordKeyUse,
) -> Result<Reply, Stop> {
    if command.access_keys.len() > limits::KEY_USES_PER_ENTRY {
        return malformed("too many access keys for one entry");
    }
    for access_key in command.access_keys {
        let key = UserKey(access_key);
        if let Some(row) = txn.get(&key)? {
            let used_ms = context.now_ms;
            txn.put(&key, &User { used_ms, ..row });
        }
    }
    Ok(Reply::default())
}
