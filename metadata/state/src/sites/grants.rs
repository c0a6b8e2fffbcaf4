//! Reads the rows by which `cairn_sites::RecordChange` decides whether a record of another site may wait.

use cairn_model::limits;
use cairn_sites::denials::Reference;
use cairn_sites::parts::{self, PartValues};
use cairn_sites::{RecordChange, RecordTiming};
use cairn_wire::metadata::SharedRecord;

use super::account_row::{self, SharedAccountRow};
use super::encoding::timed;
use super::{Source, denials, histories};
use crate::apply::{Context, Stop, Transaction};
use crate::keyspace::site::HistoryKey;

type Find<'a> = &'a dyn Fn(&Reference) -> Result<Option<PartValues>, Stop>;

/// Whether a group or a policy with denials has changed. The records that wait can be those that make it apply.
pub(super) fn may_deny(txn: &Transaction<'_>, received: &SharedRecord) -> Result<bool, Stop> {
    judge(txn, received, |change, find| change.may_deny(find))
}

/// Applies the revocations in a record that also grants. Returns whether the record may wait, because only grants are left.
pub(super) fn may_wait(
    txn: &mut Transaction<'_>,
    context: &Context,
    source: Source,
    received: &SharedRecord,
) -> Result<bool, Stop> {
    let values = match judge(txn, received, |change, find| change.timing(find))? {
        RecordTiming::AtOnce => return Ok(false),
        RecordTiming::Waits => return Ok(true),
        RecordTiming::WaitsAfter(values) => values,
    };
    let key = HistoryKey::Record(account_row::record_key(received)?);
    let fits = parts::join(&values).len() <= limits::RECORD_LEN_MAX;
    let Some(own) = SharedAccountRow::read(txn, &key)?.filter(|_| fits) else {
        return Ok(false);
    };
    let other = histories::parted(&SharedAccountRow::Record(received.clone()))?;
    source.check(other.history.seen.stamps())?;
    let draw = || timed(txn.next_version());
    let Some(interim) = histories::parted(&own)?.until_merge_of(&other, values, draw) else {
        return Ok(false);
    };
    histories::store(txn, &key, &interim);
    own.with_parts(&interim)?
        .write(txn, context, source.own())?;
    Ok(true)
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
