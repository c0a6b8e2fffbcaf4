//! Finds out whether the bucket still has all versions that were current at a point in time.
//!
//! A key without a version from that time looks the same whether it did not exist or whether its version is gone. Only the
//! change log tells them apart, because it has each permanent deletion since then.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_digest::Md5;
use cairn_model::{RowVersion, limits};
use cairn_objects::{Code, ObjectKey, S3Error, Timestamp};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::ChangeEvent;
use cairn_wire::metadata::find_version::Which;
use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};

use crate::listings::to_text;
use crate::{BucketAccess, Service, tuning};

const MISSING: &str =
    "Nothing is deleted, because versions from that time have expired or were deleted.";
const TRIMMED: &str = "Nothing is deleted, because the change log no longer shows whether all versions from that time still exist.";

/// What the change log has shown so far.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct History {
    /// The last change that was read, in hexadecimal digits.
    position: String,
    /// Whether changes since the time are no longer in the log.
    has_gap: bool,
    /// The times of the missing versions, by a hash of their key.
    missing: BTreeMap<String, u64>,
}

impl History {
    /// Returns why an object may have existed although it has no version from the time.
    pub(super) fn doubt(&self) -> Option<&'static str> {
        if self.has_gap {
            Some(TRIMMED)
        } else {
            (!self.missing.is_empty()).then_some(MISSING)
        }
    }

    /// Returns whether further changes cannot remove the doubt.
    fn is_settled(&self) -> bool {
        self.has_gap || self.missing.len() >= tuning::MISSING_VERSIONS_MAX
    }

    /// Notes the deletion of a version or a delete marker, after which its key shows nothing newer at the time.
    fn note(&mut self, change: &wire::ChangeRecord) {
        if self.is_settled() {
            return;
        }
        let (name, written) = (hex::encode(Md5::of(&change.key)), time_of(&change.version));
        let known = self.missing.get(&name).copied();
        let is_marker = change.etag.is_empty();
        if !is_marker {
            self.missing.insert(name, written.max(known.unwrap_or(0)));
        } else if known.is_some_and(|known| known < written) {
            // The missing version was already hidden. Lifecycle rules remove such a marker after its versions.
            self.missing.remove(&name);
        }
    }
}

/// Returns when a version was committed. The IDs of the first releases have no time, and count as old.
fn time_of(version: &[u8]) -> u64 {
    let timed = RowVersion::from_bytes(version).and_then(RowVersion::timed);
    timed.map_or(0, |timed| timed.time_ms)
}

/// Returns whether a change has removed a version that can have been current at `time_ms`.
fn may_matter(change: &wire::ChangeRecord, time_ms: u64, day_ms: u64) -> bool {
    let noncurrent_for = match change.event() {
        ChangeEvent::ObjectDeleted => 0,
        // No rule removes a version within a day after it was replaced.
        ChangeEvent::LifecycleDeleted => day_ms,
        _ => return false,
    };
    time_of(&change.version) <= time_ms && change.time_ms.saturating_sub(noncurrent_for) > time_ms
}

impl Service {
    /// Reads the next changes since `time`. Returns whether `history` is up to date.
    pub(super) async fn read_history(
        &self,
        access: &BucketAccess,
        prefix: &str,
        time: Timestamp,
        history: &mut History,
    ) -> Result<bool, S3Error> {
        let day = self.path.views.get().await?.day;
        let mut looked_up = 0;
        for _ in 0..tuning::HISTORY_PAGES_PER_CALL {
            if history.is_settled() {
                return Ok(true);
            }
            let after = hex::decode(&history.position).map_err(|_| Code::InvalidArgument)?;
            let query = wire::GetChanges {
                after: Bytes::from(after),
                bucket: access.bucket().id,
                limit: limits::CHANGES_PER_ANSWER,
                since_ms: time.millis(),
            };
            let mut page = self.path.metadata.changes(query).await?;
            page.changes.retain(|change| {
                change.key.starts_with(prefix.as_bytes())
                    && may_matter(change, time.millis(), day.millis())
            });
            for changes in page.changes.chunks(tuning::RESTORED_AT_ONCE) {
                let lacking = changes
                    .iter()
                    .map(|change| self.leaves_gap(access, time, change));
                for (change, leaves_gap) in changes.iter().zip(try_join_all(lacking).await?) {
                    if leaves_gap {
                        history.note(change);
                    }
                }
            }
            history.position = hex::encode(&page.position);
            history.has_gap = page.gap;
            looked_up += page.changes.len();
            if !page.more || looked_up >= tuning::RESTORED_PER_CALL as usize {
                return Ok(!page.more);
            }
        }
        Ok(false)
    }

    /// Returns whether the key of a deleted version has no later version from before `time`.
    async fn leaves_gap(
        &self,
        access: &BucketAccess,
        time: Timestamp,
        change: &wire::ChangeRecord,
    ) -> Result<bool, S3Error> {
        let key = ObjectKey::parse(to_text(change.key.clone())?)?;
        let shown = self
            .find_row(access, &key, Some(Which::AsOfMs(time.millis())))
            .await?;
        Ok(shown.is_none_or(|shown| shown.version < change.version))
    }
}

#[cfg(test)]
mod tests {
    use cairn_model::TimedVersion;

    use super::*;

    fn removal(
        event: ChangeEvent,
        etag: &str,
        written_ms: u64,
        time_ms: u64,
    ) -> wire::ChangeRecord {
        let version = RowVersion::from(TimedVersion::last_of(written_ms));
        wire::ChangeRecord {
            event: event.into(),
            key: "a".into(),
            version: version.to_bytes().to_vec().into(),
            etag: etag.to_owned(),
            time_ms,
            ..Default::default()
        }
    }

    #[test]
    fn only_a_version_that_can_have_been_current_matters() {
        for (event, written_ms, removed_ms, expected) in [
            (ChangeEvent::ObjectDeleted, 100, 101, true),
            (ChangeEvent::ObjectDeleted, 101, 102, false),
            (ChangeEvent::ObjectDeleted, 50, 100, false),
            (ChangeEvent::LifecycleDeleted, 50, 110, false),
            (ChangeEvent::LifecycleDeleted, 50, 111, true),
            (ChangeEvent::MarkerCreated, 50, 111, false),
        ] {
            let change = removal(event, "etag", written_ms, removed_ms);
            assert_eq!(may_matter(&change, 100, 10), expected, "{change:?}");
        }
    }

    #[test]
    fn a_version_below_a_removed_marker_is_not_missed() {
        let mut history = History::default();
        history.note(&removal(ChangeEvent::LifecycleDeleted, "etag", 50, 200));
        history.note(&removal(ChangeEvent::LifecycleDeleted, "", 40, 200));
        assert_eq!(history.doubt(), Some(MISSING));
        history.note(&removal(ChangeEvent::LifecycleDeleted, "", 60, 200));
        assert_eq!(history.doubt(), None);
    }
}
