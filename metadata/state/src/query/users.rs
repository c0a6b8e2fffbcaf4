//! Users by access key, and the records of accounts. The answer about a user combines the rows of the access key and
//! of its account.

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::limits;
use cairn_wire::metadata::{
    AccessKeyPage, AccountAnswer, AccountRecord, ClosedAccount, GetAccount, GetUser, ListUsers,
    ListedAccessKey, User, UsersAnswer,
};

use crate::apply::ApplyError;
use crate::keyspace::KeyKind as _;
use crate::keyspace::cluster::ClusterKey;
use crate::keyspace::user::{AccountKey, RecordKey, RecordRow, UserKey};
use crate::query::bucket_snapshots::stamp_of;
use crate::query::{QueryError, Rows, second};

/// The user with an access key, if there is one.
pub(crate) fn get(rows: &Rows<'_>, query: GetUser) -> Result<UsersAnswer, ApplyError> {
    let user = match rows.get(&UserKey(query.access_key.clone()))? {
        Some(row) => complete(rows, query.access_key, row, query.sealed)?,
        None => None,
    };
    Ok(UsersAnswer {
        users: user.into_iter().collect(),
    })
}

/// The root users of all accounts.
pub(crate) fn list(rows: &Rows<'_>, query: ListUsers) -> Result<UsersAnswer, ApplyError> {
    let mut users = Vec::new();
    for row in rows.scan::<UserKey>(&[UserKey::PREFIX]) {
        let (UserKey(access_key), row) = row?;
        if row.user.is_empty() {
            users.extend(complete(rows, access_key, row, query.sealed)?);
        }
    }
    Ok(UsersAnswer { users })
}

/// Adds the fields of the account to the row of an access key. Returns `None` if the account is closed, and if the
/// secret key is encrypted and the caller cannot read it. Such a caller would take it for an empty secret key.
fn complete(
    rows: &Rows<'_>,
    access_key: String,
    row: User,
    can_open: bool,
) -> Result<Option<User>, ApplyError> {
    if row.sealed_secret.is_empty() {
        // The account can have records before its secret key is encrypted.
        let account = rows.get(&AccountKey(row.id.clone()))?;
        let revision = account.map(|account| account.revision).unwrap_or_default();
        return Ok(Some(User { revision, ..row }));
    }
    if !can_open {
        return Ok(None);
    }
    let account = rows.get(&AccountKey(row.id.clone()))?;
    let account = account.ok_or(ApplyError::Inconsistent(
        "an access key without its account",
    ))?;
    // If two sites have each given the root user of an account a new access key, only the newer one is valid.
    if account.access_key.is_empty() || row.user.is_empty() && account.access_key != access_key {
        return Ok(None);
    }
    Ok(Some(User {
        access_key,
        display_name: account.display_name,
        email: account.email,
        root: account.root,
        domain: account.domain,
        extra: account.extra,
        revision: account.revision,
        number: account.number,
        stamp: Bytes::new(),
        ..row
    }))
}

/// An account, and the records that the query names or a page of one kind. A closed account does not exist,
/// and shows no records.
pub(crate) fn account(rows: &Rows<'_>, query: GetAccount) -> Result<AccountAnswer, QueryError> {
    let limit = limits::RECORDS_PER_ANSWER as usize;
    if query.records.len() > limit {
        return Err(QueryError::Malformed("too many records in one query"));
    }
    let Some(account) = rows.get(&AccountKey(query.account.clone()))? else {
        return Ok(AccountAnswer::default());
    };
    // Without the access key of its root user, an account is closed.
    if account.access_key.is_empty() {
        let extra = account.extra;
        return Ok(AccountAnswer {
            closed: Some(ClosedAccount { extra }),
            ..AccountAnswer::default()
        });
    }
    let mut answer = AccountAnswer {
        exists: true,
        revision: account.revision,
        ..AccountAnswer::default()
    };
    if let Some(after) = query.keys_after
        && rows.get(&ClusterKey)?.is_some_and(|row| row.has_merged())
    {
        answer.keys = Some(access_keys(rows, &query.account, after)?);
    }
    for named in query.records {
        let key = record_key(&query.account, named.kind, named.name)?;
        if let Some(row) = rows.get(&key)? {
            answer.records.push(record(key, row));
        }
    }
    if query.kind != 0 {
        let from = record_key(&query.account, query.kind, query.after)?;
        let prefix = RecordKey::keys_of(&query.account, from.kind);
        let limit = limit.min(query.limit as usize);
        let after = from.encode();
        let after = if from.name.is_empty() {
            Bound::Included(after.as_slice())
        } else {
            Bound::Excluded(after.as_slice())
        };
        for row in rows.scan_from::<RecordKey>(after, &prefix) {
            let (key, row) = row?;
            if answer.records.len() == limit {
                answer.truncated = true;
                break;
            }
            answer.records.push(record(key, row));
        }
    }
    Ok(answer)
}

/// The access keys of the users of an account among the next rows.
fn access_keys(rows: &Rows<'_>, account: &str, after: String) -> Result<AccessKeyPage, ApplyError> {
    let after = UserKey(after).encode();
    let following =
        rows.scan_from::<UserKey>(Bound::Excluded(after.as_slice()), &[UserKey::PREFIX]);
    let mut page = AccessKeyPage::default();
    for (number, row) in (1..=limits::LIST_KEYS_MAX).zip(following) {
        let (UserKey(access_key), row) = row?;
        if number == limits::LIST_KEYS_MAX {
            page.next = Some(access_key.clone());
        }
        if row.id == account && !row.user.is_empty() {
            page.keys.push(ListedAccessKey {
                access_key,
                user: row.user,
                status: row.status,
                changed_ms: stamp_of(&row.stamp).time_ms,
            });
        }
    }
    Ok(page)
}

fn record_key(account: &str, kind: u32, name: String) -> Result<RecordKey, QueryError> {
    let kind = u8::try_from(kind).map_err(|_| QueryError::Malformed("kind of record"))?;
    let account = account.to_owned();
    Ok(RecordKey {
        account,
        kind,
        name,
    })
}

fn record(key: RecordKey, row: RecordRow) -> AccountRecord {
    AccountRecord {
        kind: key.kind.into(),
        name: key.name,
        document: row.document,
    }
}

/// Up to `limit` users whose secret keys are stored in clear text.
pub(crate) fn in_clear_text(rows: &Rows<'_>, limit: usize) -> Result<Vec<User>, ApplyError> {
    let is_sealed =
        |row: &Result<User, ApplyError>| matches!(row, Ok(user) if user.secret_key.is_empty());
    let users = rows.scan::<UserKey>(&[UserKey::PREFIX]).map(second);
    users.filter(|row| !is_sealed(row)).take(limit).collect()
}
