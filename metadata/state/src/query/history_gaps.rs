//! Tells whether a read of the past may lack a version that was removed.

use cairn_wire::metadata::IncompletePeriod;

use super::Rows;
use crate::apply::ApplyError;
use crate::history_gaps::{BUCKET_SLOT, HashedPath};
use crate::keyspace::cluster::CountersKey;
use crate::keyspace::history_gap::{HistoryGap, HistoryGapsKey, HistorySeedKey, STORE_GAPS};

type Incomplete = Option<Box<IncompletePeriod>>;

/// Returns the period around `time_ms` in which a key may have had a version that is gone.
pub(super) fn of_key(
    rows: &Rows<'_>,
    bucket: u64,
    key: &[u8],
    time_ms: u64,
) -> Result<Incomplete, ApplyError> {
    let gaps = gaps_of(rows, &HashedPath::of_key(bucket, key))?;
    period_around(rows, gaps, time_ms)
}

/// As [`of_key`], for all keys with a prefix.
pub(super) fn of_prefix(
    rows: &Rows<'_>,
    bucket: u64,
    prefix: &[u8],
    time_ms: u64,
) -> Result<Incomplete, ApplyError> {
    if let Some(folder) = HashedPath::of_folder(bucket, prefix) {
        return period_around(rows, gaps_of(rows, &folder)?, time_ms);
    }
    let mut gaps = Vec::new();
    for slot in rows.scan::<HistoryGapsKey>(&HistoryGapsKey::slots_of(bucket)) {
        gaps.extend(slot?.1.gaps);
    }
    period_around(rows, gaps, time_ms)
}

fn gaps_of(rows: &Rows<'_>, path: &HashedPath) -> Result<Vec<HistoryGap>, ApplyError> {
    let mut gaps = rows.get(&path.row)?.unwrap_or_default().gaps;
    gaps.retain(|gap| path.meets(gap));
    let of_bucket = HistoryGapsKey {
        slot: BUCKET_SLOT,
        ..path.row
    };
    gaps.extend(rows.get(&of_bucket)?.unwrap_or_default().gaps);
    Ok(gaps)
}

/// Joins the gaps that touch each other, so that a read at the end of the period succeeds.
fn period_around(
    rows: &Rows<'_>,
    mut gaps: Vec<HistoryGap>,
    time_ms: u64,
) -> Result<Incomplete, ApplyError> {
    let seed = rows.get(&HistorySeedKey)?.unwrap_or_default();
    let mut period = IncompletePeriod {
        from_ms: 0,
        until_ms: seed.known_from_ms(),
    };
    for mut lost in rows.get(&STORE_GAPS)?.unwrap_or_default().gaps {
        let now_ms = rows.get(&CountersKey)?.unwrap_or_default().time_ms;
        lost.until_ms = lost.until_ms.min(now_ms);
        gaps.push(lost);
    }
    gaps.sort_unstable_by_key(|gap| gap.from_ms);
    for gap in gaps {
        if gap.from_ms > period.until_ms {
            if gap.from_ms > time_ms {
                break;
            }
            period.from_ms = gap.from_ms;
        }
        period.until_ms = period.until_ms.max(gap.until_ms);
    }
    Ok((time_ms < period.until_ms).then(|| Box::new(period)))
}
