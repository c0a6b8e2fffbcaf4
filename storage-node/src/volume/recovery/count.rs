//! Computes the ledger's counts of live records and needed tombstones from the index rows.

use std::collections::BTreeMap;

use cairn_store::StoreError;

use super::{IndexProblem, Recovered};
use crate::tuning::CLEAR_ROWS;
use crate::volume::index::{Entry, Index, TombstoneRow};
use crate::volume::is_punched;

/// Fills in the ledger's counts and the list of records to punch, if the disk supports that. A
/// clean index has the counts already.
pub(super) fn count(
    index: &Index,
    found: &mut Recovered,
    clean: bool,
    can_punch: bool,
) -> Result<(), IndexProblem> {
    let gone = dead(index, found, can_punch)?;
    remove_dead(index, &gone)?;
    if clean {
        return Ok(());
    }
    live(index, found)?;
    tombstones(index, found)
}

/// Reads the dead records. Adds large ones to the list of records to punch, and returns those in
/// segments that no longer exist.
fn dead(index: &Index, found: &mut Recovered, can_punch: bool) -> Result<Vec<Entry>, StoreError> {
    let mut gone = Vec::new();
    index.each_dead(|entry| {
        if !found.ledger.segments.contains_key(&entry.place.segment) {
            gone.push(entry);
        } else if can_punch && is_punched(&entry.place) {
            found.ledger.queue_punch(entry.place);
            found.punches.insert(entry.place, entry);
        }
    })?;
    // The records of an unreadable segment still exist.
    gone.retain(|entry| !found.ledger.unreadable.contains(&entry.place.segment));
    Ok(gone)
}

fn remove_dead(index: &Index, gone: &[Entry]) -> Result<(), StoreError> {
    for batch in gone.chunks(CLEAR_ROWS) {
        index.edit(|edit| {
            batch.iter().for_each(|entry| edit.remove_dead(entry));
            Ok(())
        })?;
    }
    Ok(())
}

fn live(index: &Index, found: &mut Recovered) -> Result<(), IndexProblem> {
    let mut live: BTreeMap<u64, u64> = BTreeMap::new();
    let mut is_cut = false;
    index.each_live(None, |entry| {
        let segment = found.ledger.segments.get(&entry.place.segment);
        let end = u64::from(entry.place.unit) + u64::from(entry.place.units);
        is_cut |= segment.is_some_and(|segment| end > segment.units.into());
        *live.entry(entry.place.segment).or_default() += u64::from(entry.place.units);
        true
    })?;
    // The disk would go on listing such records, so no check would miss them.
    if is_cut {
        return Err(IndexProblem::Loss(
            "it names a record after the end of its segment",
        ));
    }
    for segment in found.ledger.segments.values_mut() {
        segment.live = 0;
    }
    for (number, units) in live {
        match found.ledger.segments.get_mut(&number) {
            Some(segment) => segment.live = units,
            None if found.ledger.unreadable.contains(&number) => {}
            None => {
                return Err(IndexProblem::Loss(
                    "it names a record in a segment that does not exist",
                ));
            }
        }
    }
    Ok(())
}

/// Removes tombstones that are no longer needed, unless some region could not be read.
fn tombstones(index: &Index, found: &mut Recovered) -> Result<(), IndexProblem> {
    let mut rows: Vec<TombstoneRow> = Vec::new();
    index.each_tombstone(|row| rows.push(row))?;
    for segment in found.ledger.segments.values_mut() {
        segment.tombstones = 0;
    }
    for batch in rows.chunks(CLEAR_ROWS) {
        index.edit(|edit| {
            for row in batch {
                if !found.has_unreadable && edit.dead_of(row.incarnation)?.is_empty() {
                    edit.remove_tombstone(row);
                } else if let Some(segment) = found.ledger.segments.get_mut(&row.segment) {
                    segment.tombstones += 1;
                }
            }
            Ok(())
        })?;
    }
    Ok(())
}
