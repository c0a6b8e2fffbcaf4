//! Reads the rows by which `cairn_sites::RecordChange` decides whether a record of another site may wait.

use cairn_model::limits;
use cairn_sites::RecordChange;
use cairn_sites::denials::Reference;
use cairn_sites::parts::{self, PartValues};
use cairn_wire::metadata::SharedRecord;

use super::account_row::{self, SharedAccountRow};
use super::encoding::timed;
use super::{Source, denials, histories};
use crate::apply::{Context, Stop, Transaction};
use crate::keyspace::site::HistoryKey;

type Find<'a> = &'a dyn Fn(&Reference) -> Result<Option<PartValues>, Stop>;

/// Whether a record adds rights to those that this site knows, and takes none away.
pub(super) fn only_grants(txn: &Transaction<'_>, received: &SharedRecord) -> Result<bool, Stop> {
    judge(txn, received, |change, find| change.only_grants(find))
}

/// Whether a group or a policy with denials has changed. The records that wait can be those that make it apply.
pub(super) fn may_deny(txn: &Transaction<'_>, received: &SharedRecord) -> Result<bool, Stop> {
    judge(txn, received, |change, find| change.may_deny(find))
}

/// Applies the revocations in a record that also grants, if they can be separated. The rest then only grants.
pub(super) fn revoke_first(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    received: &SharedRecord,
) -> Result<(), Stop> {
    let values = judge(txn, received, |change, find| change.revocations(find))?;
    let values = values.filter(|values| parts::join(values).len() <= limits::RECORD_LEN_MAX);
    let key = HistoryKey::Record(account_row::record_key(received)?);
    let (Some(values), Some(own)) = (values, SharedAccountRow::read(txn, &key)?) else {
        return Ok(());
    };
    let other = histories::parted(&SharedAccountRow::Record(received.clone()))?;
    source.check(other.history.seen.stamps())?;
    let draw = || timed(txn.next_version());
    let Some(interim) = histories::parted(&own)?.until_merge_of(&other, values, draw) else {
        return Ok(());
    };
    histories::store(txn, &key, &interim);
    own.with_parts(&interim)?.write(txn, context, source.own())
}

fn judge<T>(
    txn: &Transaction<'_>,
    received: &SharedRecord,
    rule: fn(RecordChange<'_>, Find<'_>) -> Result<T, Stop>,
) -> Result<T, Stop> {
    let key = account_row::record_key(received)?;
    let own = denials::stored_parts(txn, &key)?;
    let received = denials::parts_of(received);
    let change = RecordChange {
        kind: key.kind.into(),
        id: &key.name,
        own: own.as_ref(),
        received: received.as_ref(),
    };
    rule(change, &|reference| {
        denials::stored_parts(txn, &denials::key_of(&key, reference))
    })
}
