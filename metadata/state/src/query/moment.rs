//! A point in time, and the search for the versions that existed then.
//!
//! Versions never have earlier times than those before them, whatever their keys are. One border
//! therefore separates all versions that existed from those that did not:
//!
//! ```text
//!   entries   1 ............ existed ....... | ....... too_new ............ newest
//!                            known to have existed     known not to have existed
//! ```
//!
//! Timed row versions contain their time, so the first look for a key is the last one. For older
//! versions, each look narrows the border down. A listing needs several looks for its first keys with many
//! such versions, and one for most of the others.

use std::ops::Bound;

use cairn_model::format_version::LEVEL_OF_STAMPS;
use cairn_model::planted::{Bug, planted};
use cairn_model::{RowVersion, TimedVersion};
use cairn_store::prefix_end;

use super::Rows;
use crate::apply::ApplyError;
use crate::keyspace::KeyKind as _;
use crate::keyspace::cluster::ClusterKey;
use crate::keyspace::object::ObjectRow;
use crate::keyspace::version::VersionKey;

/// A point in state-machine time, and what is known about the entries around it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moment {
    pub(super) time_ms: u64,
    /// Versions of this entry and of earlier ones existed.
    existed: u128,
    /// Versions of this entry and of later ones did not exist yet.
    too_new: u128,
}

impl Moment {
    pub(super) fn new(rows: &Rows<'_>, time_ms: u64) -> Result<Self, ApplyError> {
        let cluster = rows.get(&ClusterKey)?;
        let has_timed = cluster.is_some_and(|cluster| cluster.has_level(LEVEL_OF_STAMPS));
        let last = TimedVersion::last_of(time_ms.min(TimedVersion::TIME_MAX));
        Ok(Self {
            time_ms,
            existed: 0,
            too_new: if has_timed {
                RowVersion::from(last).entry() + 1
            } else {
                1 << 80
            },
        })
    }

    /// Notes the time of a version. Returns whether the version existed.
    pub(super) fn learn(&mut self, version: RowVersion, modified_ms: u64) -> bool {
        let entry = version.entry();
        let existed = if planted(Bug::PastBorderOffByOne) {
            modified_ms < self.time_ms
        } else {
            modified_ms <= self.time_ms
        };
        if existed {
            self.existed = self.existed.max(entry);
        } else {
            self.too_new = self.too_new.min(entry);
        }
        existed
    }

    /// The newest among the `0x35` rows of a key that existed. It can be a delete marker.
    pub(super) fn newest_of(
        &mut self,
        rows: &Rows<'_>,
        bucket: u64,
        key: &[u8],
    ) -> Result<Option<ObjectRow>, ApplyError> {
        let prefix = VersionKey::versions_of(bucket, key);
        if self.existed == 0 {
            self.learn_oldest(rows, &prefix)?;
        }
        // The version is in an entry from `low` on and before `too_new`, unless it was found.
        let (mut low, mut found) = (0, None);
        // The first look decides if no version of the key is near the border.
        let mut at = self.too_new.saturating_sub(1);
        while low < self.too_new {
            let start = VersionKey {
                bucket,
                key: key.to_vec(),
                version: RowVersion::of_entry(at, u16::MAX),
            };
            let first = rows
                .scan_from::<VersionKey>(Bound::Included(&start.encode()), &prefix)
                .next()
                .transpose()?;
            match first {
                None => low = at + 1,
                Some((place, row)) => {
                    if self.learn(place.version, row.modified_ms) {
                        found = Some(row);
                        low = at + 1;
                    }
                }
            }
            let from = low.max(self.existed);
            at = from + self.too_new.saturating_sub(from) / 2;
        }
        Ok(found)
    }

    /// Notes the time of the oldest version of a key, so that the search does not begin at the first
    /// entry of all.
    fn learn_oldest(&mut self, rows: &Rows<'_>, prefix: &[u8]) -> Result<(), ApplyError> {
        let end = prefix_end(prefix);
        let (from, to) = (Bound::Included(prefix), end.as_ref().map(Vec::as_slice));
        if let Some((key, value)) = rows.0.scan_back(from, to).next().transpose()? {
            let modified_ms = VersionKey::decode_row(&value)?.modified_ms;
            self.learn(VersionKey::decode(&key)?.version, modified_ms);
        }
        Ok(())
    }
}
