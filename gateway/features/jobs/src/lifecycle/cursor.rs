//! How far the lifecycle job is.

use std::collections::BTreeSet;

use cairn_objects::Timestamp;
use cairn_objects::lifecycle::Day;
use cairn_service::heard_sites::HeardSites;
use cairn_wire::metadata as wire;
use serde::{Deserialize, Serialize};

/// The late buckets that a cursor names.
const LATE_MAX: usize = 200;

/// What the job remembers between its steps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Cursor {
    /// When the last pass over all buckets began.
    last_ms: u64,
    /// The newest settings that a pass has seen, as their revision in hexadecimal.
    seen: String,
    /// The pass that has not ended.
    pub(super) pass: Option<Pass>,
    /// What the last pass has left for later.
    #[serde(skip_serializing_if = "LateBuckets::is_empty")]
    late: LateBuckets,
}

/// The buckets whose rules have not been carried out for the present day, because changes of other sites were missing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct LateBuckets {
    ids: BTreeSet<u64>,
    /// If there are too many, all shared buckets from this id on count as late.
    from: Option<u64>,
}

impl LateBuckets {
    fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    fn contains(&self, bucket: &wire::Bucket) -> bool {
        let is_beyond = !bucket.is_local && self.from.is_some_and(|from| bucket.id >= from);
        is_beyond || self.ids.contains(&bucket.id)
    }

    /// A pass adds its buckets in the order of their ids.
    fn add(&mut self, id: u64) {
        if self.ids.len() < LATE_MAX {
            self.ids.insert(id);
        } else {
            self.from.get_or_insert(id);
        }
    }
}

/// A pass over buckets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Pass {
    began_ms: u64,
    /// The pass looks only at buckets with newer settings than these. `None` means all buckets.
    newer_than: Option<String>,
    /// The newest settings so far.
    seen: String,
    /// The last bucket that is complete.
    pub(super) after: u64,
    /// The place in the next bucket.
    pub(super) place: Place,
    #[serde(default, skip_serializing_if = "LateBuckets::is_empty")]
    late: LateBuckets,
}

/// A place in a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Place {
    pub(super) stage: Stage,
    /// The prefix that is being read, or `None` at the beginning of a stage.
    pub(super) prefix: Option<String>,
    /// The next row with this prefix, or `None` if it is complete.
    pub(super) next: Option<Row>,
}

/// What is read in a bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Stage {
    /// The newest versions.
    #[default]
    Newest,
    /// Older versions and delete markers.
    Older,
    /// The uploads that were not completed.
    Uploads,
}

/// A row where a page begins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Row {
    pub(super) key: String,
    /// The version or the upload, in hexadecimal.
    pub(super) id: String,
    before: u32,
    successor_ms: u64,
}

impl Row {
    pub(super) fn of(cursor: &wire::DueCursor) -> Self {
        Self {
            key: String::from_utf8_lossy(&cursor.key).into_owned(),
            id: hex::encode(&cursor.version),
            before: cursor.before,
            successor_ms: cursor.successor_ms,
        }
    }

    pub(super) fn of_upload(upload: &wire::Upload) -> Self {
        Self {
            key: String::from_utf8_lossy(&upload.key).into_owned(),
            id: hex::encode(&upload.upload),
            ..Self::default()
        }
    }

    pub(super) fn to_query(&self) -> wire::DueCursor {
        wire::DueCursor {
            key: self.key.clone().into_bytes().into(),
            version: hex::decode(&self.id).unwrap_or_default().into(),
            before: self.before,
            successor_ms: self.successor_ms,
        }
    }
}

impl Cursor {
    /// Returns the cursor after a complete pass.
    pub(super) fn after(self, pass: Pass) -> Self {
        Self {
            last_ms: match pass.newer_than {
                None => pass.began_ms,
                Some(_) => self.last_ms,
            },
            seen: self.seen.max(pass.seen),
            pass: None,
            late: pass.late,
        }
    }

    /// Returns whether buckets wait for the changes of other sites.
    pub(super) fn has_late_buckets(&self) -> bool {
        !self.late.is_empty()
    }
}

impl Pass {
    /// Begins a pass: over all buckets if a day has ended, and otherwise over those that have changed.
    pub(super) fn begin(cursor: &Cursor, now: Timestamp, day: Day) -> Self {
        let is_new_day = if day == Day::REAL {
            now.millis() / day.millis() > cursor.last_ms / day.millis()
        } else {
            true
        };
        Self {
            began_ms: now.millis(),
            newer_than: (!is_new_day).then(|| cursor.seen.clone()),
            ..Self::default()
        }
    }

    /// Returns whether the pass looks at a bucket with these settings.
    pub(super) fn concerns(&mut self, settings: &[u8]) -> bool {
        let revision = hex::encode(settings);
        let is_newer = self.newer_than.as_ref().is_none_or(|seen| revision > *seen);
        if revision > self.seen {
            self.seen = revision;
        }
        is_newer
    }

    /// Returns whether the pass carries out the rules of a bucket now, and notes it if it is late.
    pub(super) fn visits(
        &mut self,
        cursor: &Cursor,
        bucket: &wire::Bucket,
        heard: HeardSites,
        day: Day,
    ) -> bool {
        let is_due = self.concerns(&bucket.settings);
        if !is_due && !cursor.late.contains(bucket) {
            return false;
        }
        let is_behind = heard.until.millis() / day.millis() < self.began_ms / day.millis();
        if is_behind || heard.is_one_away {
            self.late.add(bucket.id);
        }
        // A delete marker would hide what an absent site has written since it was heard. A bucket that is always behind
        // still gets its daily pass.
        !heard.is_one_away && (is_due || !is_behind)
    }

    /// Continues after a bucket.
    pub(super) fn leave(&mut self, bucket: u64) {
        self.after = bucket;
        self.place = Place::default();
    }
}

impl Place {
    /// Returns the prefix to read next, one of these sorted ones, and notes it.
    pub(super) fn enter_prefix(&mut self, prefixes: &[&str]) -> Option<String> {
        if self.next.is_none() {
            let last = self.prefix.as_deref();
            let mut left = prefixes
                .iter()
                .filter(|one| last.is_none_or(|last| **one > last));
            self.prefix = left.next().map(|one| (*one).to_owned());
        }
        self.prefix.clone()
    }

    /// Begins a stage.
    pub(super) fn enter_stage(&mut self, stage: Stage) {
        *self = Self {
            stage,
            ..Self::default()
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;

    #[test]
    fn all_buckets_are_due_once_a_day_and_changed_ones_at_any_time() {
        let at = |hours: u64| Timestamp::from_millis(hours * HOUR);
        let mut first = Pass::begin(&Cursor::default(), at(30), Day::REAL);
        assert!(first.concerns(&[1, 5]) && first.concerns(&[1, 2]));
        let cursor = Cursor::default().after(first);
        let mut second = Pass::begin(&cursor, at(31), Day::REAL);
        assert!(!second.concerns(&[1, 5]) && !second.concerns(&[1, 2]));
        assert!(second.concerns(&[1, 6]));
        let cursor = cursor.after(second);
        let mut third = Pass::begin(&cursor, at(47), Day::REAL);
        assert!(!third.concerns(&[1, 6]), "the second pass has seen it");
        let mut fourth = Pass::begin(&cursor, at(48), Day::REAL);
        assert!(fourth.concerns(&[1, 2]), "another day");
        let mut short = Pass::begin(&cursor, at(31), Day::of_millis(10_000));
        assert!(short.concerns(&[1, 2]));
    }

    #[test]
    fn a_late_bucket_is_visited_again_when_it_has_caught_up_and_no_other_one_is() {
        let at = |hours: u64| Timestamp::from_millis(hours * HOUR);
        let mut cursor = Cursor::default();
        // The first bucket is up to date. All others have the changes up to `until`.
        let mut visited = |until, is_one_away| {
            let mut pass = Pass::begin(&cursor, at(30), Day::REAL);
            let visits = |id: &u64| {
                let bucket = wire::Bucket {
                    id: *id,
                    settings: vec![1].into(),
                    ..wire::Bucket::default()
                };
                let heard = HeardSites {
                    now: at(30),
                    until: at(if *id == 1 { 30 } else { until }),
                    is_one_away: is_one_away && *id != 1,
                };
                pass.visits(&cursor, &bucket, heard, Day::REAL)
            };
            let count = (1..=300).filter(visits).count();
            cursor = cursor.clone().after(pass);
            (count, cursor.has_late_buckets())
        };
        assert_eq!(visited(30, true), (1, true));
        assert_eq!(visited(20, false), (0, true));
        assert_eq!(visited(29, false), (299, false));
        assert_eq!(visited(30, false), (0, false));
    }

    #[test]
    fn prefixes_follow_each_other_and_a_page_continues_in_its_own() {
        let prefixes = ["a/", "b/"];
        let mut place = Place::default();
        assert_eq!(place.enter_prefix(&prefixes).as_deref(), Some("a/"));
        place.next = Some(Row::default());
        assert_eq!(place.enter_prefix(&prefixes).as_deref(), Some("a/"));
        place.next = None;
        assert_eq!(place.enter_prefix(&prefixes).as_deref(), Some("b/"));
        assert_eq!(place.enter_prefix(&prefixes), None);
        place.enter_stage(Stage::Older);
        assert_eq!(place.enter_prefix(&[""]).as_deref(), Some(""));
        let json = serde_json::to_string(&place).unwrap();
        assert_eq!(serde_json::from_str::<Place>(&json).unwrap(), place);
    }
}
