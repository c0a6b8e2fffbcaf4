//! Adds, changes and removes accounts and their access keys.

use cairn_model::format_version::{LEVEL_OF_SAFE_DEFAULTS, LEVEL_OF_SEALED_SECRETS};
use cairn_model::{RowVersion, limits};
use cairn_wire::metadata::{
    ChangeEvent, ChangeRecord, Origin, PutUser, Refusal, RemoveUser, Reply, User,
};

use super::{
    Context, Stop, Transaction, audit_events, changes, join_tokens, malformed, refuse, reply_with,
    stamps,
};
use crate::keyspace::deletion::{self, AccountNumberKey, AccountNumberRow};
use crate::keyspace::user::{AccountKey, AccountRow, UserKey};
use crate::sites::hooks::{self, AccountEvent};

/// Adds or replaces a user. An account id always keeps its deduplication domain, and an access key
/// belongs to one account only.
pub(super) fn put(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: PutUser,
) -> Result<Reply, Stop> {
    let is_sealed = context.cluster()?.has_level(LEVEL_OF_SEALED_SECRETS);
    let Some(mut user) = command.user else {
        return malformed("no user");
    };
    if is_sealed {
        check_sealed(&user)?;
    } else {
        check_clear(&mut user)?;
    }
    let key = UserKey(user.access_key.clone());
    let replaced = txn.get(&key)?;
    let is_taken = |other: &User| other.id != user.id || !other.user.is_empty();
    if replaced.as_ref().is_some_and(is_taken) {
        return refuse(Refusal::UserConflict);
    }
    user.replica_of = replaced.as_ref().and_then(|row| row.replica_of.clone());
    let account_key = AccountKey(user.id.clone());
    let mut known = txn.get(&account_key)?;
    let has_same_keys = |old: &User| old.sealed_secret == user.sealed_secret;
    let replaces_root_keys =
        user.root && known.is_some() && !replaced.as_ref().is_some_and(has_same_keys);
    let stamp = changes::stamp(txn, context);
    let mut changed_keys = vec![user.access_key.clone()];
    if let Some(old) = known.as_mut() {
        changed_keys.extend(remove_replaced_key(txn, context, &user, old, stamp)?);
    }
    hooks::on_account(txn, context, AccountEvent::Numbering(&mut user))?;
    user.number = match (&known, context.has_stamps()) {
        (Some(row), _) => row.number,
        (None, true) => draw_number(txn, &user)?,
        (None, false) => 0,
    };
    user.domain = match &known {
        Some(row) => row.domain,
        None => {
            txn.counters_mut().domain += 1;
            txn.counters().domain
        }
    };
    let (domain, id, is_root) = (user.domain, user.id.clone(), user.root);
    if is_sealed {
        user.used_ms = replaced.map_or(0, |row| row.used_ms);
        user.stamp = stamps::stored(stamp);
        put_sealed(txn, user, known.unwrap_or_default());
    } else {
        let account = AccountRow {
            access_key: user.access_key.clone(),
            domain,
            ..AccountRow::default()
        };
        txn.put(&account_key, &account);
        txn.put(&key, &user);
    }
    let (event, origin) = (ChangeEvent::AccountChanged, command.origin.as_ref());
    for access_key in changed_keys {
        hooks::log_key(txn, context, (&id, is_root), access_key, origin)?;
    }
    log(txn, context, (stamp, event, id.clone()), origin)?;
    if replaces_root_keys {
        let revoked = join_tokens::revoke_all(txn, context)?;
        let targets = [("account", id), ("access-key", key.0), revoked];
        audit_events::record(txn, context, "ReplaceRootKeys", &targets)?;
    }
    Ok(reply_with(domain))
}

/// Removes the access key that the root user of an account has had, if it gets another one. Returns the removed one.
fn remove_replaced_key(
    txn: &mut Transaction<'_>,
    context: &Context,
    user: &User,
    account: &mut AccountRow,
    stamp: Option<RowVersion>,
) -> Result<Option<String>, Stop> {
    if account.access_key.is_empty() || account.access_key == user.access_key {
        return Ok(None);
    }
    let key = UserKey(std::mem::take(&mut account.access_key));
    // Another site can have given the same access key to somebody else.
    if txn
        .get(&key)?
        .is_some_and(|row| row.id != user.id || !row.user.is_empty())
    {
        return Ok(None);
    }
    txn.delete(&key);
    let deleted = (deletion::ACCESS_KEY, key.0.clone());
    stamps::note_deletion(txn, context, (&user.id, account), deleted, stamp)?;
    Ok(Some(key.0))
}

/// The number that a new account gets: the drawn one, or the next one that no account has. The root account of a cluster
/// keeps the number 1, which policies and examples name.
fn draw_number(txn: &mut Transaction<'_>, user: &User) -> Result<u64, Stop> {
    let numbers = limits::ACCOUNT_NUMBER_MIN..=limits::ACCOUNT_NUMBER_MAX;
    if user.number == 0 {
        return Ok(0);
    }
    if !numbers.contains(&user.number) {
        return malformed("number of an account");
    }
    let mut number = user.number;
    while txn.get(&AccountNumberKey(number))?.is_some() {
        number = match number {
            limits::ACCOUNT_NUMBER_MAX => limits::ACCOUNT_NUMBER_MIN,
            _ => number + 1,
        };
    }
    let account = user.id.clone();
    txn.put(&AccountNumberKey(number), &AccountNumberRow { account });
    Ok(number)
}

pub(crate) fn log(
    txn: &mut Transaction<'_>,
    context: &Context,
    (stamp, event, account): (Option<RowVersion>, ChangeEvent, String),
    origin: Option<&Origin>,
) -> Result<(), Stop> {
    let record = ChangeRecord {
        event: event.into(),
        account,
        ..ChangeRecord::default()
    };
    changes::log_administration(txn, context, stamp, record, origin)
}

fn has_lengths(user: &User) -> bool {
    let (shortest, longest) = limits::ACCESS_KEY_LEN;
    !user.id.is_empty() && (shortest..=longest).contains(&user.access_key.len())
}

/// Checks a user as builds do that do not know encrypted secret keys. They do not store the fields of
/// later levels.
fn check_clear(user: &mut User) -> Result<(), Stop> {
    user.sealed_secret.clear();
    user.user.clear();
    user.status = 0;
    user.used_ms = 0;
    user.revision.clear();
    let secret = limits::SECRET_KEY_LEN_MIN..=limits::SECRET_KEY_LEN_MAX;
    if !has_lengths(user) || !secret.contains(&user.secret_key.len()) {
        return malformed("user id, access key or secret key has a wrong length");
    }
    Ok(())
}

fn check_sealed(user: &User) -> Result<(), Stop> {
    if !user.secret_key.is_empty() {
        return malformed("the secret key is not encrypted");
    }
    if !has_lengths(user) || !is_sealed_secret(&user.sealed_secret) {
        return malformed("account id, access key or encrypted secret key has a wrong length");
    }
    Ok(())
}

/// Whether these bytes can be an encrypted secret key, by their length.
pub(crate) fn is_sealed_secret(sealed: &[u8]) -> bool {
    let secret = sealed.len().checked_sub(limits::SEALED_SECRET_OVERHEAD);
    let lengths = limits::SECRET_KEY_LEN_MIN..=limits::SECRET_KEY_LEN_MAX;
    secret.is_some_and(|secret| lengths.contains(&secret))
}

/// Writes the rows of an access key and its account. `user` has its domain and an encrypted secret
/// key. `known` is the row of the account so far.
pub(super) fn put_sealed(txn: &mut Transaction<'_>, user: User, known: AccountRow) {
    let key = UserKey(user.access_key.clone());
    let account = AccountRow {
        revision: known.revision,
        forgotten: known.forgotten,
        number: user.number,
        stamp: user.stamp.clone(),
        access_key: user.access_key,
        domain: user.domain,
        display_name: user.display_name,
        email: user.email,
        root: user.root,
        extra: user.extra,
    };
    txn.put(&AccountKey(user.id.clone()), &account);
    let row = User {
        id: user.id,
        sealed_secret: user.sealed_secret,
        user: user.user,
        status: user.status,
        used_ms: user.used_ms,
        stamp: user.stamp,
        replica_of: user.replica_of,
        ..User::default()
    };
    txn.put(&key, &row);
}

/// Removes an access key. Buckets and objects of its account remain. Without the access key of its
/// root user, an account is closed, and its other access keys cannot be used.
pub(super) fn remove(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &RemoveUser,
) -> Result<Reply, Stop> {
    let key = UserKey(command.access_key.clone());
    let Some(user) = txn.get(&key)? else {
        return refuse(Refusal::NoSuchUser);
    };
    txn.delete(&key);
    let stamp = changes::stamp(txn, context);
    let account_key = AccountKey(user.id.clone());
    let known = txn.get(&account_key)?;
    // Only the row of an access key in clear text has a domain of its own.
    let domain = known.as_ref().map_or(user.domain, |row| row.domain);
    let mut account = AccountRow {
        domain,
        ..known.unwrap_or_default()
    };
    let deleted = (deletion::ACCESS_KEY, key.0);
    stamps::note_deletion(txn, context, (&user.id, &mut account), deleted, stamp)?;
    let is_root = user.user.is_empty();
    if is_root {
        account.access_key.clear();
        account.stamp = stamps::stored(stamp);
        if context.has_level(LEVEL_OF_SAFE_DEFAULTS) {
            account = without_contact(account);
        }
    }
    if is_root || stamp.is_some() {
        txn.put(&account_key, &account);
    }
    let origin = command.origin.as_ref();
    let owner = (user.id.as_str(), is_root && account.root);
    hooks::log_key(txn, context, owner, command.access_key.clone(), origin)?;
    let event = if is_root {
        ChangeEvent::AccountClosed
    } else {
        ChangeEvent::AccessKeyDeleted
    };
    log(txn, context, (stamp, event, user.id), origin)?;
    Ok(Reply::default())
}

/// A closed account needs no display name or email address, because reopening the account sets both.
fn without_contact(account: AccountRow) -> AccountRow {
    AccountRow {
        display_name: String::new(),
        email: String::new(),
        ..account
    }
}

/// Erases the display name and the email address of an account that an earlier release has closed. Other sites receive this
/// change like any other, so that a later reopening wins everywhere.
pub(super) fn erase_contact(
    txn: &mut Transaction<'_>,
    context: &Context,
    key: &AccountKey,
    mut account: AccountRow,
) -> Result<(), Stop> {
    hooks::around_account(txn, context, &key.0, |txn| {
        let stamp = changes::stamp(txn, context);
        account.stamp = stamps::stored(stamp);
        txn.put(key, &without_contact(account));
        let change = (stamp, ChangeEvent::AccountClosed, key.0.clone());
        log(txn, context, change, None)
    })
}
