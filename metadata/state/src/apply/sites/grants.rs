//! Reads the rows by which `cairn_sites::RecordChange` decides whether a record of another site may wait.

use cairn_sites::RecordChange;
use cairn_sites::denials::Reference;
use cairn_sites::parts::PartValues;
use cairn_wire::metadata::SharedRecord;

use super::{account_row, denials};
use crate::apply::{Stop, Transaction};

type Find<'a> = &'a dyn Fn(&Reference) -> Result<Option<PartValues>, Stop>;

/// Whether a record adds rights to those that this site knows, and takes none away.
pub(super) fn only_grants(txn: &Transaction<'_>, received: &SharedRecord) -> Result<bool, Stop> {
    judge(txn, received, |change, find| change.only_grants(find))
}

/// Whether a group or a policy may deny more than before. The records that wait can be those that make it apply.
pub(super) fn may_deny(txn: &Transaction<'_>, received: &SharedRecord) -> Result<bool, Stop> {
    judge(txn, received, |change, find| change.may_deny(find))
}

fn judge(
    txn: &Transaction<'_>,
    received: &SharedRecord,
    rule: fn(RecordChange<'_>, Find<'_>) -> Result<bool, Stop>,
) -> Result<bool, Stop> {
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
