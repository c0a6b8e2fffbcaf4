//! Brings back the denials of a deleted group or policy that another site has given to somebody (`cairn_sites::denials`).
//!
//! The tombstone carries the remnant and the vector of the deleting site. A site that has both the tombstone and a membership or
//! attachment that this vector does not cover writes the remnant, in the entry that brings the second of them.

use cairn_model::format_version::LEVEL_OF_ROUNDS;
use cairn_model::limits;
use cairn_sites::denials::{self, Reference};
use cairn_sites::parts::{self, GROUP, POLICY, PartValues, ROLE, USER};
use cairn_sites::{PartedRow, Vector};
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{RestrictionKind, SharedRecord, SiteRestriction};
use prost::Message as _;

use super::account_row::{self, SharedAccountRow};
use super::encoding::{timed, vector, vector_bytes};
use super::{Source, accounts, histories, progress, restrictions};
use crate::apply::{Context, Stop, Transaction, malformed};
use crate::keyspace::site::{HistoryKey, RegisterKey};
use crate::keyspace::user::RecordKey;

/// What a tombstone knows about the deletion of a group or a policy.
#[derive(Default)]
struct RecordDeletion {
    /// The deleting sites had removed the memberships and attachments that this vector covers.
    knew: Vector,
    remnant: Option<PartValues>,
}

impl RecordDeletion {
    /// Adds what one form of the record knows, be it a tombstone or not.
    fn include(&mut self, txn: &Transaction<'_>, row: &SharedRecord) -> Result<(), Stop> {
        if row.remnant.len() > limits::RECORD_LEN_MAX {
            return malformed("the remnant of a record");
        }
        self.knew.join(&vector(&row.knew)?);
        let remnant = match parts_of(row) {
            Some(values) => remnant_of(txn, &account_row::record_key(row)?, &values)?,
            None => remnant_in(row),
        };
        self.remnant = match (self.remnant.take(), remnant) {
            (Some(one), Some(other)) => Some(denials::with_denials(one, &other)),
            (one, other) => one.or(other),
        };
        Ok(())
    }

    /// Stores this in the tombstone.
    fn store(&self, txn: &mut Transaction<'_>, key: &RecordKey) -> Result<(), Stop> {
        let key = RegisterKey::Record(key.clone());
        if let Some(mut register) = txn.get(&key)?
            && let Some(Row::Record(row)) = register.row.as_mut().and_then(|one| one.row.as_mut())
        {
            let remnant = self.remnant.as_ref().map(parts::join);
            row.knew = vector_bytes(&self.knew);
            row.remnant = remnant.unwrap_or_default().into();
            txn.put(&key, &register);
        }
        Ok(())
    }

    /// Whether a record got the deleted one without the deleting sites knowing it.
    fn has_missed(&self, holder: &PartedRow, deleted: &Reference) -> bool {
        let added = holder.additions_of(&deleted.part());
        added.is_some_and(|added| !self.knew.covers_all(&added))
    }
}

/// The parts of a record, or `None` for a tombstone.
pub(super) fn parts_of(row: &SharedRecord) -> Option<PartValues> {
    let record = row.record.as_ref().filter(|one| !one.document.is_empty())?;
    Some(parts::split(record.kind, &record.document))
}

/// The parts of a record that this site has.
pub(super) fn stored_parts(
    txn: &Transaction<'_>,
    key: &RecordKey,
) -> Result<Option<PartValues>, Stop> {
    let row = txn.get(key)?;
    Ok(row.map(|row| parts::split(key.kind.into(), &row.document)))
}

/// The key of a record that `holder` names.
pub(super) fn key_of(holder: &RecordKey, reference: &Reference) -> RecordKey {
    RecordKey {
        account: holder.account.clone(),
        kind: u8::try_from(reference.kind).unwrap_or_default(),
        name: reference.id.clone(),
    }
}

/// How other records name this one, if it is a group or a policy.
fn reference_to(key: &RecordKey) -> Option<Reference> {
    let (kind, id) = (key.kind.into(), key.name.clone());
    [GROUP, POLICY]
        .contains(&kind)
        .then_some(Reference { kind, id })
}

fn remnant_in(tombstone: &SharedRecord) -> Option<PartValues> {
    let kind = tombstone.record.as_ref()?.kind;
    (!tombstone.remnant.is_empty()).then(|| parts::split(kind, &tombstone.remnant))
}

fn remnant_of(
    txn: &Transaction<'_>,
    key: &RecordKey,
    values: &PartValues,
) -> Result<Option<PartValues>, Stop> {
    let mut attached = Vec::new();
    for reference in denials::references(values) {
        let row = accounts::record(txn, &key_of(key, &reference))?;
        attached.extend(row.and_then(|row| parts_of(&row).or_else(|| remnant_in(&row))));
    }
    Ok(denials::remnant(values, &attached))
}

fn read(txn: &Transaction<'_>, key: &RecordKey) -> Result<Option<SharedAccountRow>, Stop> {
    SharedAccountRow::read(txn, &HistoryKey::Record(key.clone()))
}

fn parted(row: &SharedRecord) -> Result<PartedRow, Stop> {
    histories::parted(&SharedAccountRow::Record(row.clone()))
}

/// Completes the tombstone of a record that a client has deleted. `before` has its last parts.
pub(super) fn note_deletion(
    txn: &mut Transaction<'_>,
    context: &Context,
    key: &RecordKey,
    before: &PartValues,
) -> Result<(), Stop> {
    if !context.cluster()?.has_level(LEVEL_OF_ROUNDS) || reference_to(key).is_none() {
        return Ok(());
    }
    let deletion = RecordDeletion {
        knew: progress::load(txn)?.progress.vector,
        remnant: remnant_of(txn, key, before)?,
    };
    deletion.store(txn, key)
}

/// Keeps the denials that the merge of a record would lose.
pub(super) struct DenialKeeper<'a> {
    pub(super) context: &'a Context,
    pub(super) source: Source,
    /// The vector of the sender.
    pub(super) sender: &'a Vector,
}

impl DenialKeeper<'_> {
    /// Corrects the result of a merge. `own` is the record as this site had it before.
    pub(super) fn after_merge(
        &self,
        txn: &mut Transaction<'_>,
        own: Option<&SharedRecord>,
        received: &SharedRecord,
    ) -> Result<(), Stop> {
        let key = account_row::record_key(received)?;
        let Some(merged) = read(txn, &key)? else {
            return Ok(());
        };
        let merged = histories::parted(&merged)?;
        let Some(values) = &merged.values else {
            return self.after_deletion(txn, &key, own, received);
        };
        for reference in denials::references(values) {
            let named = key_of(&key, &reference);
            if txn.get(&named)?.is_none()
                && let Some(tombstone) = accounts::record(txn, &named)?
            {
                let mut deletion = RecordDeletion::default();
                deletion.include(txn, &tombstone)?;
                if deletion.has_missed(&merged, &reference) {
                    self.bring_back(txn, &named, deletion)?;
                }
            }
        }
        match own {
            Some(own) if reference_to(&key).is_some() => {
                self.complete_remnant(txn, &key, values, [own, received])
            }
            _ => Ok(()),
        }
    }

    /// Keeps the denials of a record that is now deleted here.
    pub(super) fn after_deletion(
        &self,
        txn: &mut Transaction<'_>,
        key: &RecordKey,
        own: Option<&SharedRecord>,
        received: &SharedRecord,
    ) -> Result<(), Stop> {
        let Some(deleted) = reference_to(key) else {
            return Ok(());
        };
        let mut deletion = RecordDeletion::default();
        for row in own.into_iter().chain([received]) {
            deletion.include(txn, row)?;
        }
        if deletion.knew.is_empty() && parts_of(received).is_none() {
            // The tombstone has passed through an older release, or was purged.
            deletion.knew.clone_from(self.sender);
        }
        deletion.store(txn, key)?;
        if deletion.remnant.is_some() && has_missed_holder(txn, key, &deleted, &deletion)? {
            self.bring_back(txn, key, deletion)?;
        }
        Ok(())
    }

    /// Deals with a remnant that another site has written. It lacks the denials that were added before the deletion arrived.
    fn complete_remnant(
        &self,
        txn: &mut Transaction<'_>,
        key: &RecordKey,
        merged: &PartValues,
        [own, received]: [&SharedRecord; 2],
    ) -> Result<(), Stop> {
        let (own, received) = (parted(own)?, parted(received)?);
        let mut values = merged.clone();
        for (row, other) in [(&own, &received), (&received, &own)] {
            if let Some(replaced) = &row.values
                && other.has_missed_changes_of(row)
                && let Some(remnant) = remnant_of(txn, key, replaced)?
            {
                values = denials::with_denials(values, &remnant);
            }
        }
        if values != *merged {
            self.write(txn, key, values)
        } else if !own.outlives(&received) {
            self.report(txn, key, merged)
        } else {
            Ok(())
        }
    }

    fn bring_back(
        &self,
        txn: &mut Transaction<'_>,
        key: &RecordKey,
        deletion: RecordDeletion,
    ) -> Result<(), Stop> {
        match deletion.remnant {
            Some(remnant) => {
                self.write(txn, key, denials::created_at(remnant, self.context.now_ms))
            }
            None => Ok(()),
        }
    }

    /// Writes a record as a change of this site.
    fn write(
        &self,
        txn: &mut Transaction<'_>,
        key: &RecordKey,
        values: PartValues,
    ) -> Result<(), Stop> {
        let Some(row) = read(txn, key)? else {
            return Ok(());
        };
        self.report(txn, key, &values)?;
        let mut changed = histories::parted(&row)?;
        changed.write(timed(txn.next_version()), Some(values));
        histories::store(txn, &HistoryKey::Record(key.clone()), &changed);
        let row = row.with_parts(&changed)?;
        row.write(txn, self.context, self.source.own())
    }

    fn report(
        &self,
        txn: &mut Transaction<'_>,
        key: &RecordKey,
        values: &PartValues,
    ) -> Result<(), Stop> {
        let restriction = SiteRestriction {
            kind: RestrictionKind::DenialsKept.into(),
            account: key.account.clone(),
            name: parts::name_of(values).unwrap_or_else(|| key.name.clone()),
            ..SiteRestriction::default()
        };
        restrictions::report(txn, self.context, restriction)
    }
}

/// Searches the users, groups and roles of an account, whose number is limited, for one that has a deleted record.
fn has_missed_holder(
    txn: &Transaction<'_>,
    key: &RecordKey,
    deleted: &Reference,
    deletion: &RecordDeletion,
) -> Result<bool, Stop> {
    for kind in [USER, GROUP, ROLE] {
        let holders = RecordKey::keys_of(&key.account, u8::try_from(kind).unwrap_or_default());
        for (holder, row) in txn.scan::<RecordKey>(&holders, usize::MAX)? {
            if String::from_utf8_lossy(&row.document).contains(&deleted.id)
                && let Some(holder) = read(txn, &holder)?
                && deletion.has_missed(&histories::parted(&holder)?, deleted)
            {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// The groups and policies that should precede a record in a delta, as far as they fit into half of one. Otherwise its user
/// would work without their denials until the next delta, which a lost site never sends.
pub(crate) fn needed_by(
    txn: &Transaction<'_>,
    row: &SharedAccountRow,
    receiver: &Vector,
) -> Result<Vec<RecordKey>, Stop> {
    let SharedAccountRow::Record(row) = row else {
        return Ok(Vec::new());
    };
    let holder = account_row::record_key(row)?;
    let named_by = |values: Option<PartValues>| {
        let references = denials::references(&values.unwrap_or_default());
        let keys = references.iter().map(|one| key_of(&holder, one));
        keys.collect::<Vec<_>>()
    };
    let mut length = row.encoded_len();
    let mut needed = Vec::new();
    for named in named_by(parts_of(row)) {
        let policies = named_by(stored_parts(txn, &named)?);
        for key in policies.into_iter().chain([named]) {
            let Some(other) = read(txn, &key)? else {
                continue;
            };
            if needed.contains(&key) || other.is_known_to(receiver)? {
                continue;
            }
            length += Row::from(other).encoded_len();
            if length > limits::SITE_DELTA_LEN / 2
                || needed.len() >= limits::SITE_ROWS_PER_ENTRY / 2
            {
                return Ok(needed);
            }
            needed.push(key);
        }
    }
    Ok(needed)
}
