//! Stores the histories by which accounts, records and access keys are merged part by part (`cairn_sites::PartedRow`).

use cairn_model::format_version::{LEVEL_OF_ORGANISATIONS, LEVEL_OF_ROUNDS};
use cairn_model::limits;
use cairn_sites::parts::{self, PartValues};
use cairn_sites::{MergedRow, PartHistory, PartStamps, PartedRow, SiteVectors};
use cairn_wire::commands::{self, AccountCommand};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{self as wire, RestrictionKind, SiteRestriction};
use prost::Message as _;

use super::account_row::SharedAccountRow;
use super::denials::{self, DenialKeeper};
use super::encoding::{stamp, stamp_bytes, timed, vector, vector_bytes};
use super::{Source, accounts, restrictions};
use crate::apply::{Context, Stop, Transaction};
use crate::keyspace::site::HistoryKey;
use crate::keyspace::user::{AccountKey, RecordKey, UserKey};

/// A row as it was before the command of a client.
pub(crate) struct RowBefore {
    key: HistoryKey,
    row: PartedRow,
}

/// Reads the rows that a command is about to change, for [`note_changes`].
pub(crate) fn before(
    txn: &Transaction<'_>,
    context: &Context,
    command: &Command,
) -> Result<Vec<RowBefore>, Stop> {
    if !context.merges_safely() {
        return Ok(Vec::new());
    }
    let keys = changed_by(txn, command)?.into_iter();
    keys.map(|key| row_before(txn, key)).collect()
}

/// Reads the row of an account that is about to change, for [`note_changes`].
pub(crate) fn account_before(
    txn: &Transaction<'_>,
    context: &Context,
    id: &str,
) -> Result<Option<RowBefore>, Stop> {
    let read = || row_before(txn, HistoryKey::Account(id.to_owned()));
    context.merges_safely().then(read).transpose()
}

fn row_before(txn: &Transaction<'_>, key: HistoryKey) -> Result<RowBefore, Stop> {
    let row = SharedAccountRow::read(txn, &key)?;
    let row = row.as_ref().map(parted).transpose()?.unwrap_or_default();
    Ok(RowBefore { key, row })
}

fn changed_by(txn: &Transaction<'_>, command: &Command) -> Result<Vec<HistoryKey>, Stop> {
    let mut keys = Vec::new();
    let Some(command) = commands::account_command(command) else {
        return Ok(keys);
    };
    match command {
        AccountCommand::PutUser(wire::PutUser { user: None, .. }) => {}
        AccountCommand::PutUser(wire::PutUser {
            user: Some(user), ..
        }) => {
            keys.push(HistoryKey::Account(user.id.clone()));
            keys.push(HistoryKey::AccessKey(user.access_key.clone()));
            let account = txn.get(&AccountKey(user.id.clone()))?;
            keys.extend(account.map(|row| HistoryKey::AccessKey(row.access_key)));
        }
        AccountCommand::RemoveUser(command) => {
            keys.push(HistoryKey::AccessKey(command.access_key.clone()));
            let user = txn.get(&UserKey(command.access_key.clone()))?;
            keys.extend(user.map(|row| HistoryKey::Account(row.id)));
        }
        AccountCommand::ChangeAccount(command) => {
            let written = command.keys.iter().map(|key| &key.access_key);
            let access_keys = written.chain(&command.removed_keys).cloned();
            keys.extend(access_keys.map(HistoryKey::AccessKey));
            keys.extend(command.records.iter().filter_map(|record| {
                Some(HistoryKey::Record(RecordKey {
                    account: command.account.clone(),
                    kind: record.kind.try_into().ok()?,
                    name: record.name.clone(),
                }))
            }));
        }
    }
    Ok(keys)
}

/// Gives the parts that a command has changed its stamps.
pub(crate) fn note_changes(
    txn: &mut Transaction<'_>,
    context: &Context,
    rows: Vec<RowBefore>,
) -> Result<(), Stop> {
    for RowBefore { key, mut row } in rows {
        if let Some(now) = SharedAccountRow::read(txn, &key)?
            && stamp(now.stamp())? != row.stamp
        {
            let values = now.values();
            report_renaming(txn, context, &key, row.values.as_ref(), values.as_ref())?;
            if let (HistoryKey::Record(record), Some(before), None) = (&key, &row.values, &values) {
                denials::note_deletion(txn, context, record, before)?;
            }
            row.write(stamp(now.stamp())?, values);
            store(txn, &key, &row);
        }
    }
    Ok(())
}

/// Merges a row of another site.
pub(super) fn merge(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    vectors: SiteVectors<'_>,
    received: SharedAccountRow,
) -> Result<(), Stop> {
    if !context.cluster()?.has_level(LEVEL_OF_ROUNDS) {
        return merge_parts(txn, context, source, vectors, received);
    }
    let own = SharedAccountRow::read(txn, &received.checked_key()?)?;
    merge_parts(txn, context, source, vectors, received.clone())?;
    match &received {
        SharedAccountRow::Account(_) => Ok(()),
        SharedAccountRow::Record(received) => {
            let keeper = DenialKeeper {
                context,
                source,
                sender: vectors.sender,
            };
            keeper.after_merge(
                txn,
                own.as_ref().and_then(SharedAccountRow::record),
                received,
            )
        }
        SharedAccountRow::AccessKey(received) => {
            let own = own.as_ref().and_then(SharedAccountRow::access_key);
            accounts::keep_activation(txn, own, received)
        }
    }
}

fn merge_parts(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    vectors: SiteVectors<'_>,
    received: SharedAccountRow,
) -> Result<(), Stop> {
    let key = received.checked_key()?;
    if let HistoryKey::Account(id) = &key
        && txn
            .get(&AccountKey(id.clone()))?
            .is_some_and(|own| own.root)
    {
        return Ok(());
    }
    let own = SharedAccountRow::read(txn, &key)?;
    let own_stamp = own.as_ref().map(|own| own.stamp().clone());
    let is_newer = accounts::is_newer(source, received.stamp(), own_stamp)?;
    if !context.merges_safely() {
        return if is_newer {
            received.write(txn, context, source)
        } else {
            Ok(())
        };
    }
    let other = parted(&received)?;
    source.check(other.history.seen.stamps())?;
    let Some(own) = own else {
        store(txn, &key, &other);
        return received.write(txn, context, source);
    };
    let before = parted(&own)?;
    let MergedRow {
        mut row,
        is_restricted,
    } = merge_within_limit(txn, &key, &before, &other, vectors);
    if let HistoryKey::Record(record) = &key
        && context.cluster()?.has_level(LEVEL_OF_ROUNDS)
    {
        row.keep_interim(&before, &other, || timed(txn.next_version()));
        if u32::from(record.kind) == parts::POLICY {
            row.keep_versions(&before, &other, || timed(txn.next_version()));
        }
        if context.cluster()?.has_level(LEVEL_OF_ORGANISATIONS) {
            row.keep_revoked_subjects(&before, &other, vectors, || timed(txn.next_version()));
        }
    }
    if row == before {
        return Ok(());
    }
    if is_restricted {
        report_conflict(txn, context, &key, row.values.as_ref())?;
    }
    report_renaming(
        txn,
        context,
        &key,
        before.values.as_ref(),
        row.values.as_ref(),
    )?;
    store(txn, &key, &row);
    let newer = if is_newer { received } else { own };
    if row.stamp == stamp(newer.stamp())? {
        newer.write(txn, context, source)
    } else {
        newer.with_parts(&row)?.write(txn, context, source.own())
    }
}

/// Two records can together be longer than a record may be, and no site would accept the result.
fn merge_within_limit(
    txn: &mut Transaction<'_>,
    key: &HistoryKey,
    own: &PartedRow,
    received: &PartedRow,
    vectors: SiteVectors<'_>,
) -> MergedRow {
    let is_too_long = |merged: &MergedRow| {
        let length = merged
            .row
            .values
            .as_ref()
            .map(|values| parts::join(values).len());
        matches!(key, HistoryKey::Record(_)) && length > Some(limits::RECORD_LEN_MAX)
    };
    let mut merged = own.merge(received, vectors, || timed(txn.next_version()));
    if is_too_long(&merged) {
        merged = own.intersect(received, || timed(txn.next_version()));
        merged.is_restricted = true;
    }
    if is_too_long(&merged) {
        merged.row = std::cmp::max_by_key(own, received, |row| row.stamp).clone();
    }
    merged
}

fn report_conflict(
    txn: &mut Transaction<'_>,
    context: &Context,
    key: &HistoryKey,
    values: Option<&PartValues>,
) -> Result<(), Stop> {
    let mut restriction = SiteRestriction::default();
    match key {
        HistoryKey::AccessKey(_) => return Ok(()),
        HistoryKey::Account(id) => {
            restriction.set_kind(RestrictionKind::Closed);
            restriction.account.clone_from(id);
        }
        HistoryKey::Record(record) => {
            restriction.set_kind(RestrictionKind::Policy);
            restriction.account.clone_from(&record.account);
            let name = values
                .and_then(parts::name_of)
                .filter(|name| !name.is_empty());
            restriction.name = name.unwrap_or_else(|| record.name.clone());
        }
    }
    restrictions::report(txn, context, restriction)
}

/// Gateways rename records, because only they know all names of an account.
fn report_renaming(
    txn: &mut Transaction<'_>,
    context: &Context,
    key: &HistoryKey,
    before: Option<&PartValues>,
    now: Option<&PartValues>,
) -> Result<(), Stop> {
    if let HistoryKey::Record(record) = key
        && let Some(name) = now.and_then(parts::name_of)
        && name.contains(parts::RENAMED)
        && before
            .and_then(parts::name_of)
            .is_some_and(|before| before != name)
    {
        let restriction = SiteRestriction {
            kind: RestrictionKind::Renamed.into(),
            account: record.account.clone(),
            name,
            ..SiteRestriction::default()
        };
        restrictions::report(txn, context, restriction)?;
    }
    Ok(())
}

pub(crate) fn parted(row: &SharedAccountRow) -> Result<PartedRow, Stop> {
    let Some(history) = row.history() else {
        return Ok(PartedRow::whole(stamp(row.stamp())?, row.values()));
    };
    let part = |part: &wire::PartStamps| {
        let stamps = PartStamps {
            added: vector(&part.added)?,
            changed: vector(&part.changed)?,
        };
        Ok((part.name.clone(), stamps))
    };
    Ok(PartedRow {
        stamp: stamp(row.stamp())?,
        values: row.values(),
        history: PartHistory {
            floor: stamp(&history.floor)?,
            seen: vector(&history.seen)?,
            created: vector(&history.created)?,
            parts: history
                .parts
                .iter()
                .map(part)
                .collect::<Result<_, Stop>>()?,
        },
    })
}

pub(super) fn store(txn: &mut Transaction<'_>, key: &HistoryKey, row: &PartedRow) {
    let parts = row
        .history
        .parts
        .iter()
        .map(|(name, stamps)| wire::PartStamps {
            name: name.clone(),
            added: vector_bytes(&stamps.added),
            changed: vector_bytes(&stamps.changed),
        });
    let history = wire::PartHistory {
        stamp: stamp_bytes(row.stamp),
        floor: stamp_bytes(row.history.floor),
        seen: vector_bytes(&row.history.seen),
        created: vector_bytes(&row.history.created),
        parts: parts.collect(),
    };
    if history.encoded_len() <= limits::SITE_HISTORY_LEN_MAX {
        txn.put(key, &history);
    } else {
        txn.delete(key);
    }
}
