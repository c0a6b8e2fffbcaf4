//! Accounts, their records and their access keys as sites share them.
//!
//! The root user of a cluster keeps its own access key, because every start of a server sets it. The records and the other
//! access keys of its account are shared.

use bytes::Bytes;
use cairn_model::RowVersion;
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{
    AccountRecord, ChangeEvent, ChangeRecord, KeyStatus, Origin, Refusal, Reply, SharedAccessKey,
    SharedAccount, SharedRecord, SharedRow, User,
};

use super::{Source, account_row, encoding, tombstones};
use crate::apply::{Context, Stop, Transaction, changes, refuse, stamps, users};
use crate::keyspace::KeyKind as _;
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::deletion::{AccountNumberKey, AccountNumberRow};
use crate::keyspace::site::{RegisterKey, RegisterRow};
use crate::keyspace::user::{AccountKey, AccountRow, RecordKey, RecordRow, UserKey};

/// The kind of the records of users.
const USER_KIND: u8 = 1;
/// The user whose further access keys work without a record.
const ROOT_USER: &str = "root";

/// An account as deltas have it, unless it is that of the root user.
pub(crate) fn account(txn: &Transaction<'_>, id: &str) -> Result<Option<SharedAccount>, Stop> {
    let row = txn.get(&AccountKey(id.to_owned()))?.filter(|row| !row.root);
    Ok(row.map(|row| SharedAccount {
        id: id.to_owned(),
        stamp: row.stamp,
        access_key: row.access_key,
        display_name: row.display_name,
        email: row.email,
        extra: row.extra,
        number: match row.number {
            0 => row.domain,
            number => number,
        },
        history: None,
    }))
}

/// A record or its tombstone.
pub(crate) fn record(txn: &Transaction<'_>, key: &RecordKey) -> Result<Option<SharedRecord>, Stop> {
    if let Some(row) = txn.get(key)? {
        return Ok(Some(shared_record(key, row)));
    }
    Ok(
        match tombstones::register(txn, &RegisterKey::Record(key.clone()))? {
            Some(Row::Record(tombstone)) => Some(tombstone),
            _ => None,
        },
    )
}

fn shared_record(key: &RecordKey, row: RecordRow) -> SharedRecord {
    SharedRecord {
        account: key.account.clone(),
        record: Some(AccountRecord {
            kind: key.kind.into(),
            name: key.name.clone(),
            document: row.document,
        }),
        stamp: row.stamp,
        ..SharedRecord::default()
    }
}

/// An access key or its tombstone, unless only the root user has it.
pub(crate) fn access_key(
    txn: &Transaction<'_>,
    access_key: &str,
) -> Result<Option<SharedAccessKey>, Stop> {
    if let Some(Row::AccessKey(row)) =
        tombstones::register(txn, &RegisterKey::AccessKey(access_key.to_owned()))?
    {
        return Ok(Some(row));
    }
    let row = txn.get(&UserKey(access_key.to_owned()))?;
    if is_of_root(txn, row.as_ref())? {
        return Ok(None);
    }
    Ok(row.map(|row| SharedAccessKey {
        access_key: access_key.to_owned(),
        stamp: row.stamp,
        account: row.id,
        user: row.user,
        status: row.status,
        sealed_secret: row.sealed_secret,
        activated_ms: row.activated_ms,
        history: None,
    }))
}

fn is_of_root(txn: &Transaction<'_>, row: Option<&User>) -> Result<bool, Stop> {
    match row.filter(|row| row.user.is_empty()) {
        Some(row) => Ok(txn
            .get(&AccountKey(row.id.clone()))?
            .is_some_and(|account| account.root)),
        None => Ok(false),
    }
}

/// Leaves or removes the tombstone for a client's change of a record or an access key.
pub(crate) fn note_change(txn: &mut Transaction<'_>, change: &ChangeRecord, position: RowVersion) {
    let (name, stamp) = (change.name.clone(), stamps::stored(Some(position)));
    let (key, tombstone) = match u8::try_from(change.record) {
        Ok(kind @ 1..) => {
            let key = RecordKey {
                account: change.account.clone(),
                kind,
                name,
            };
            let tombstone = shared_record(
                &key,
                RecordRow {
                    stamp,
                    ..RecordRow::default()
                },
            );
            (RegisterKey::Record(key), Row::Record(tombstone))
        }
        _ => {
            let tombstone = SharedAccessKey {
                access_key: name.clone(),
                stamp,
                ..SharedAccessKey::default()
            };
            (RegisterKey::AccessKey(name), Row::AccessKey(tombstone))
        }
    };
    match change.event() {
        ChangeEvent::RecordDeleted | ChangeEvent::AccessKeyDeleted => {
            tombstones::put_register(txn, &key, tombstone, position)
        }
        _ => txn.delete(&key),
    }
}

/// Gives the access key that a command has written or removed together with its account a stamp and a change of its own.
/// `is_root` tells whether it is that of the cluster's root user.
pub(crate) fn log_key(
    txn: &mut Transaction<'_>,
    context: &Context,
    (account, is_root): (&str, bool),
    access_key: String,
    origin: Option<&Origin>,
) -> Result<(), Stop> {
    if !context.is_site() {
        return Ok(());
    }
    let key = UserKey(access_key);
    let row = txn.get(&key)?;
    if is_root {
        // Another site can have the access key that the root user has given up.
        return match self::access_key(txn, &key.0)?
            .filter(|shared| row.is_none() && !shared.account.is_empty())
        {
            Some(shared) => put_access_key(txn, shared, None),
            None => Ok(()),
        };
    }
    let position = txn.next_version();
    let change = key_change(account, &key.0, row.is_some());
    if let Some(row) = row {
        txn.put(
            &key,
            &User {
                stamp: stamps::stored(Some(position)),
                ..row
            },
        );
    }
    note_change(txn, &change, position);
    changes::log_at(txn, context, position, change, origin)
}

fn key_change(account: &str, access_key: &str, exists: bool) -> ChangeRecord {
    let event = if exists {
        ChangeEvent::AccessKeyPut
    } else {
        ChangeEvent::AccessKeyDeleted
    };
    ChangeRecord {
        event: event.into(),
        account: account.to_owned(),
        name: access_key.to_owned(),
        ..ChangeRecord::default()
    }
}

/// Whether a received row replaces the own one, which has the stamp `own`.
pub(super) fn is_newer(source: Source, received: &Bytes, own: Option<Bytes>) -> Result<bool, Stop> {
    source.check([encoding::stamp(received)?])?;
    Ok(own.is_none_or(|own| own < *received))
}

/// Writes an account. One that a joining store has given up begins anew, with another number and domain.
pub(super) fn write_account(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    received: SharedAccount,
) -> Result<(), Stop> {
    let key = AccountKey(received.id);
    let own = txn.get(&key)?;
    let is_given_up = own
        .as_ref()
        .is_some_and(|own| own.access_key.is_empty() && own.stamp.is_empty());
    let own = own
        .filter(|_| !(is_given_up && context.cluster.as_ref().is_some_and(|row| row.serves_own)));
    let own = own.unwrap_or_else(|| {
        txn.counters_mut().domain += 1;
        txn.put(
            &AccountNumberKey(received.number),
            &AccountNumberRow {
                account: key.0.clone(),
            },
        );
        AccountRow {
            domain: txn.counters().domain,
            number: received.number,
            ..AccountRow::default()
        }
    });
    let event = if received.access_key.is_empty() {
        ChangeEvent::AccountClosed
    } else {
        ChangeEvent::AccountChanged
    };
    let row = AccountRow {
        access_key: received.access_key,
        display_name: received.display_name,
        email: received.email,
        extra: received.extra,
        stamp: received.stamp,
        ..own
    };
    txn.put(&key, &row);
    let change = ChangeRecord {
        event: event.into(),
        account: key.0,
        ..ChangeRecord::default()
    };
    source.log(txn, context, change).map(drop)
}

pub(super) fn write_record(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    received: SharedRecord,
) -> Result<(), Stop> {
    let key = account_row::record_key(&received)?;
    let document = received.record.clone().unwrap_or_default().document;
    let event = if document.is_empty() {
        ChangeEvent::RecordDeleted
    } else {
        ChangeEvent::RecordPut
    };
    let change = ChangeRecord {
        event: event.into(),
        account: key.account.clone(),
        record: key.kind.into(),
        name: key.name.clone(),
        ..ChangeRecord::default()
    };
    let position = source.log(txn, context, change)?;
    revise(txn, &key.account, position)?;
    let register = RegisterKey::Record(key.clone());
    if document.is_empty() {
        txn.delete(&key);
        tombstones::put_register(txn, &register, Row::Record(received), position);
    } else {
        txn.delete(&register);
        txn.put(
            &key,
            &RecordRow {
                document,
                stamp: received.stamp,
            },
        );
    }
    Ok(())
}

/// Gives the records of an account a new revision, so that gateways read them again.
fn revise(txn: &mut Transaction<'_>, account: &str, position: RowVersion) -> Result<(), Stop> {
    let key = AccountKey(account.to_owned());
    let Some(row) = txn.get(&key)? else {
        return refuse(Refusal::NoSuchUser);
    };
    txn.put(
        &key,
        &AccountRow {
            revision: stamps::stored(Some(position)),
            ..row
        },
    );
    Ok(())
}

pub(super) fn write_access_key(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    received: SharedAccessKey,
) -> Result<(), Stop> {
    let exists = !received.account.is_empty();
    let key = UserKey(received.access_key.clone());
    let register = RegisterKey::AccessKey(received.access_key.clone());
    let own = txn.get(&key)?;
    let is_shadowed = is_of_root(txn, own.as_ref())?;
    let position = source.log(txn, context, key_change(&received.account, &key.0, exists))?;
    if !exists {
        if !is_shadowed {
            txn.delete(&key);
        }
        tombstones::put_register(txn, &register, Row::AccessKey(received), position);
        return Ok(());
    }
    revise(txn, &received.account, position)?;
    if !is_shadowed {
        return put_access_key(txn, received, own);
    }
    let row = Some(SharedRow {
        row: Some(Row::AccessKey(received)),
    });
    txn.put(
        &register,
        &RegisterRow {
            row,
            position: Bytes::new(),
        },
    );
    Ok(())
}

/// Gives a merged access key the later time of reactivation, so that no site accepts the sessions from before.
pub(super) fn keep_activation(
    txn: &mut Transaction<'_>,
    own: Option<&SharedAccessKey>,
    received: &SharedAccessKey,
) -> Result<(), Stop> {
    let key = UserKey(received.access_key.clone());
    let is_same = |row: &User| row.id == received.account && row.user == received.user;
    let Some(mut row) = txn.get(&key)?.filter(is_same) else {
        return Ok(());
    };
    let was_inactive = own.is_some_and(|own| own.status() == KeyStatus::Inactive);
    let activated_ms = match received.activated_ms {
        // An older release does not note the time.
        0 if was_inactive && row.status() == KeyStatus::Active => {
            encoding::stamp(&received.stamp)?.time_ms
        }
        known => known,
    };
    if activated_ms > row.activated_ms {
        row.activated_ms = activated_ms;
        txn.put(&key, &row);
    }
    Ok(())
}

/// Writes the ordinary row of an access key. The time of its last use and its mark for replication stay those of `own`.
fn put_access_key(
    txn: &mut Transaction<'_>,
    shared: SharedAccessKey,
    own: Option<User>,
) -> Result<(), Stop> {
    let own = own.filter(|own| own.id == shared.account && own.user == shared.user);
    let row = User {
        id: shared.account,
        user: shared.user,
        status: shared.status,
        sealed_secret: shared.sealed_secret,
        stamp: shared.stamp,
        ..own.unwrap_or_default()
    };
    txn.delete(&RegisterKey::AccessKey(shared.access_key.clone()));
    txn.put(&UserKey(shared.access_key), &row);
    Ok(())
}

/// Whether an access key of an account has lost its user, whom another site has deleted. Such a key does not work.
pub(crate) fn is_orphan(
    txn: &Transaction<'_>,
    context: &Context,
    account: &str,
    row: &User,
) -> Result<bool, Stop> {
    if !context.merges_safely() {
        return Ok(false);
    }
    let user = RecordKey {
        account: account.to_owned(),
        kind: USER_KIND,
        name: row.user.clone(),
    };
    let is_of_user = row.id == account && !["", ROOT_USER].contains(&row.user.as_str());
    Ok(is_of_user && txn.get(&user)?.is_none())
}

/// Gives an account the number that it would get at a site, because a store that this one joins has its present one.
pub(super) fn renumber(
    txn: &mut Transaction<'_>,
    context: &Context,
    id: String,
    origin: Option<&Origin>,
) -> Result<Reply, Stop> {
    let key = AccountKey(id.clone());
    let Some(mut row) = txn.get(&key)?.filter(|row| !row.root) else {
        return refuse(Refusal::NoSuchUser);
    };
    row.number = cairn_sites::account_number(&id);
    let number = AccountNumberKey(row.number);
    if context.is_site() || txn.get(&number)?.is_some_and(|other| other.account != id) {
        return refuse(Refusal::UserConflict);
    }
    let stamp = changes::stamp(txn, context);
    // Gateways keep the ARNs of its users until the revision changes.
    row.revision = stamps::stored(stamp);
    txn.put(&key, &row);
    txn.put(&number, &AccountNumberRow { account: key.0 });
    for (key, mut bucket) in txn.scan::<BucketKey>(&[BucketKey::PREFIX], usize::MAX)? {
        if bucket.owner == id {
            bucket.owner_number = row.number;
            txn.put(&key, &bucket);
        }
    }
    users::log(
        txn,
        context,
        (stamp, ChangeEvent::AccountChanged, id),
        origin,
    )?;
    Ok(Reply::default())
}
