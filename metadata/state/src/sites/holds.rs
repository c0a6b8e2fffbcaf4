//! Keeps the contents that another site still needs for a round, after clients have deleted or replaced them.

use cairn_model::limits;
use cairn_model::planted::{Bug, planted};
use cairn_sites::{Row as _, Stamp};
use cairn_wire::metadata::{Bucket, HoldRound};

use super::encoding::{optional_stamp, stamp, timed, vector};
use super::rounds::inbox::{draw, position};
use super::{buckets, names, version_row};
use crate::apply::{Stop, Transaction, manifests};
use crate::keyspace::annotation::AnnotationRow;
use crate::keyspace::object::ObjectRow;
use crate::keyspace::round::{Hold, HoldsKey, HoldsRow, KeptKey, KeptRow};

/// Begins, renews or ends the hold of a peer.
pub(super) fn put(txn: &mut Transaction<'_>, command: &HoldRound) -> Result<(), Stop> {
    vector(&command.known)?;
    let duration = match optional_stamp(&command.newest)? {
        Some(_) => limits::SITE_HOLD_MS,
        None => limits::SITE_OPEN_HOLD_MS,
    };
    let key = buckets::checked_key(&command.bucket, &command.owner)?;
    let Some(bucket) = names::find(txn, &key)? else {
        return Ok(());
    };
    let now_ms = txn.counters().time_ms;
    let mut holds = txn.get(&HoldsKey(bucket.id))?.unwrap_or_default().holds;
    let is_asked = |hold: &Hold| {
        hold.member == command.member && hold.id == command.id && hold.end_ms > now_ms
    };
    if command.id != 0 && !holds.iter().any(is_asked) {
        holds.push(Hold {
            position: draw(txn),
            member: command.member,
            id: command.id,
            end_ms: u64::MAX,
            ..Hold::default()
        });
    }
    for hold in &mut holds {
        if is_asked(hold) {
            hold.known = command.known.clone();
            hold.newest = command.newest.clone();
            hold.end_ms = now_ms.saturating_add(duration);
        } else if hold.member == command.member {
            hold.end_ms = 0;
        }
    }
    release_ended(txn, bucket.id, holds)
}

pub(super) fn end_all(txn: &mut Transaction<'_>, bucket: u64) -> Result<(), Stop> {
    let mut holds = txn.get(&HoldsKey(bucket))?.unwrap_or_default().holds;
    for hold in &mut holds {
        hold.end_ms = 0;
    }
    release_ended(txn, bucket, holds)
}

pub(super) fn release(txn: &mut Transaction<'_>, bucket: u64) -> Result<(), Stop> {
    let holds = txn.get(&HoldsKey(bucket))?.unwrap_or_default().holds;
    release_ended(txn, bucket, holds)
}

/// Releases as many contents of ended holds as one entry can, and stores the holds that are left.
fn release_ended(txn: &mut Transaction<'_>, bucket: u64, mut holds: Vec<Hold>) -> Result<(), Stop> {
    let now_ms = txn.counters().time_ms;
    let mut left = limits::SITE_ROWS_PER_ENTRY;
    for hold in holds.iter_mut().filter(|hold| hold.end_ms <= now_ms) {
        while hold.contents > 0 && left > 0 {
            let key = KeptKey {
                hold: position(&hold.position)?,
                number: hold.contents,
            };
            let row = txn.get(&key)?.unwrap_or_default();
            txn.delete(&key);
            if let Some(content) = &row.content {
                manifests::release(txn, row.domain, content)?;
            }
            if !row.annotations.is_empty() {
                manifests::release_annotations(txn, row.domain, &row.annotations)?;
            }
            hold.bytes = hold.bytes.saturating_sub(row.length);
            hold.contents -= 1;
            left -= 1;
        }
    }
    holds.retain(|hold| hold.end_ms > now_ms || hold.contents > 0);
    let key = HoldsKey(bucket);
    let (before, after) = (txn.get(&key)?.is_some(), !holds.is_empty());
    if after {
        txn.put(&key, &HoldsRow { holds });
    } else if before {
        txn.delete(&key);
    }
    let counters = txn.counters_mut();
    counters.held_buckets =
        (counters.held_buckets + u64::from(after)).saturating_sub(before.into());
    Ok(())
}

/// Keeps the chunks of a version that is being removed.
pub(crate) fn keep_version(
    txn: &mut Transaction<'_>,
    bucket: &Bucket,
    row: &ObjectRow,
) -> Result<(), Stop> {
    let version = version_row::read(row)?;
    let annotations = row.annotations.clone().unwrap_or_default();
    let kept = KeptRow {
        domain: bucket.domain,
        content: row.content.clone(),
        annotations: annotations.manifest,
        length: row.length.saturating_add(annotations.length),
    };
    keep(txn, bucket.id, timed(version.id), &version.stamps(), kept)
}

/// Keeps the chunks of an annotation that is being replaced or deleted.
pub(crate) fn keep_annotation(
    txn: &mut Transaction<'_>,
    bucket: &Bucket,
    row: &AnnotationRow,
) -> Result<(), Stop> {
    let written = stamp(&row.stamp)?;
    let kept = KeptRow {
        domain: bucket.domain,
        content: row.content.clone(),
        length: row.length,
        ..KeptRow::default()
    };
    keep(txn, bucket.id, written, &[written], kept)
}

/// Gives a reference to each hold whose round can have a content that was written at `written`. `stamps` are those of its row.
fn keep(
    txn: &mut Transaction<'_>,
    bucket: u64,
    written: Stamp,
    stamps: &[Stamp],
    mut kept: KeptRow,
) -> Result<(), Stop> {
    kept.content
        .take_if(|content| manifests::manifest_of(content).is_none());
    if kept.content.is_none() && kept.annotations.is_empty() || planted(Bug::ExchangeHoldIgnored) {
        return Ok(());
    }
    let Some(mut row) = txn.get(&HoldsKey(bucket))? else {
        return Ok(());
    };
    let now_ms = txn.counters().time_ms;
    for hold in row.holds.iter_mut().filter(|hold| hold.end_ms > now_ms) {
        let known = vector(&hold.known)?;
        let is_later = optional_stamp(&hold.newest)?.is_some_and(|newest| written > newest);
        if is_later || stamps.iter().all(|stamp| known.covers(*stamp)) {
            continue;
        }
        if let Some(content) = &kept.content {
            manifests::share(txn, content)?;
        }
        if !kept.annotations.is_empty() {
            manifests::share_manifest(txn, &kept.annotations)?;
        }
        hold.contents += 1;
        hold.bytes = hold.bytes.saturating_add(kept.length);
        let key = KeptKey {
            hold: position(&hold.position)?,
            number: hold.contents,
        };
        txn.put(&key, &kept);
    }
    txn.put(&HoldsKey(bucket), &row);
    Ok(())
}
