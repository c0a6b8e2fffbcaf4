//! The rows of scrubbing: its position, and the queue of records that the pass has yet to verify.
//!
//! No other row depends on these. A release that does not know them never reads them.

use cairn_model::Incarnation;
use cairn_store::StoreError;
use cairn_world::WallMillis;

use super::Index;
use super::rows::{self, Entry};
use crate::format::fields::Fields;

pub(super) const POSITION_KEY: &[u8] = b"p";
const QUEUED: u8 = b'q';
/// The length of the kind, the segment and the unit at the beginning of a key of the queue.
const PLACE_LEN: usize = 13;
/// Must be incremented whenever the meaning of the position changes.
const VERSION: u8 = 1;

/// Where a pass continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ScrubStage {
    /// The live records up to this key of the index are queued or verified.
    Listing(Option<(Incarnation, u8)>),
    /// The queue has no record before this place.
    Checking { segment: u64, unit: u32 },
    /// The pass is complete.
    Resting,
}

/// The position and the findings of the latest pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ScrubRow {
    pub(crate) stage: ScrubStage,
    pub(crate) began: WallMillis,
    /// Every record was verified or written after this time.
    pub(crate) checked_since: WallMillis,
    /// An estimate of the bytes that the pass has yet to read.
    pub(crate) left: u64,
    pub(crate) damaged: u64,
    pub(crate) inaccessible: u64,
}

impl Index {
    /// Returns the position, unless it is missing or has another version.
    pub(crate) fn scrub_row(&self) -> Result<Option<ScrubRow>, StoreError> {
        let value = self.store.view().get(POSITION_KEY)?;
        Ok(value.and_then(|value| position(&value)))
    }

    /// Returns up to `limit` queued records from a place on, in the order of the disk.
    pub(crate) fn queued(
        &self,
        segment: u64,
        unit: u32,
        limit: usize,
    ) -> Result<Vec<Entry>, StoreError> {
        let mut found = Vec::new();
        self.each(QUEUED, &place_prefix(segment, unit), |key, value| {
            let live_key = key.get(PLACE_LEN..).unwrap_or_default();
            found.push(rows::entry(live_key, value)?);
            Ok(found.len() < limit)
        })?;
        Ok(found)
    }
}

fn place_prefix(segment: u64, unit: u32) -> Vec<u8> {
    [&[QUEUED][..], &segment.to_be_bytes(), &unit.to_be_bytes()].concat()
}

/// The key of a queued record. Its value is that of the live row, so that a sound record is
/// verified without a seek to that row.
pub(super) fn queued_key(entry: &Entry) -> Vec<u8> {
    let mut key = place_prefix(entry.place.segment, entry.place.unit);
    key.extend(rows::live_key(entry.shape.incarnation, entry.shape.shard));
    key
}

pub(super) fn position_value(row: &ScrubRow) -> Vec<u8> {
    let mut value = vec![VERSION];
    for number in [
        row.began,
        row.checked_since,
        row.left,
        row.damaged,
        row.inaccessible,
    ] {
        value.extend(number.to_be_bytes());
    }
    match row.stage {
        ScrubStage::Resting => value.push(0),
        ScrubStage::Listing(None) => value.push(1),
        ScrubStage::Listing(Some((incarnation, shard))) => {
            value.push(2);
            value.extend(incarnation.to_bytes());
            value.push(shard);
        }
        ScrubStage::Checking { segment, unit } => {
            value.push(3);
            value.extend(segment.to_be_bytes());
            value.extend(unit.to_be_bytes());
        }
    }
    value
}

fn position(value: &[u8]) -> Option<ScrubRow> {
    let mut fields = Fields(value);
    fields.expect(&[VERSION])?;
    Some(ScrubRow {
        began: fields.u64()?,
        checked_since: fields.u64()?,
        left: fields.u64()?,
        damaged: fields.u64()?,
        inaccessible: fields.u64()?,
        stage: match fields.u8()? {
            0 => ScrubStage::Resting,
            1 => ScrubStage::Listing(None),
            2 => {
                let incarnation = fields.array::<{ Incarnation::LEN }>()?;
                let incarnation = Incarnation::from_bytes(&incarnation)?;
                ScrubStage::Listing(Some((incarnation, fields.u8()?)))
            }
            3 => ScrubStage::Checking {
                segment: fields.u64()?,
                unit: fields.u32()?,
            },
            _ => return None,
        },
    })
}
