//! The document in the row of a destination: what its gateway is doing besides reading the change log.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_digest::Sha256;
use cairn_objects::settings::Replication;
use serde::{Deserialize, Serialize};

use crate::rows::{self, DestinationSnapshot};
use crate::tuning;

/// The room in the document for the counts of skipped versions.
const SKIPPED_LEN_MAX: usize = 2 << 10;

/// A position in the change log, or a version. The document contains it in hexadecimal.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct LogPosition {
    pub(crate) bytes: Bytes,
}

impl TryFrom<String> for LogPosition {
    type Error = hex::FromHexError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        hex::decode(text).map(|bytes| Self {
            bytes: bytes.into(),
        })
    }
}

impl From<LogPosition> for String {
    fn from(position: LogPosition) -> Self {
        hex::encode(position.bytes)
    }
}

/// Which of the versions from before a pass it copies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ExistingVersions {
    /// None of them.
    #[default]
    No,
    /// Those of rules with `ExistingObjectReplication`.
    ByRule,
    /// Those of all rules.
    All,
}

/// A walk over all keys of the bucket, which copies existing objects, replaces a lost part of the change log, catches up
/// with rules of another site, or repairs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct BucketPass {
    /// All versions after this position are copied.
    pub(crate) since: LogPosition,
    /// Which older ones are.
    pub(crate) existing: ExistingVersions,
    /// Whether the changes after `since` are missing in the log.
    pub(crate) is_comparison: bool,
    /// Whether another site has stored the rules at `since`, and this site has heard of them later.
    pub(crate) is_catch_up: bool,
    /// Whether the destination is asked for each replica, and gets those that it lacks.
    pub(crate) is_repair: bool,
    /// The versions up to this position count as progress.
    pub(crate) until: LogPosition,
    /// All keys up to this one are done.
    pub(crate) after: String,
    /// The versions that are done, with delete markers, and their length.
    pub(crate) versions: u64,
    pub(crate) bytes: u64,
    /// What the bucket contained when the pass began.
    pub(crate) total_versions: u64,
    pub(crate) total_bytes: u64,
    /// For how long gateways have worked on it.
    pub(crate) worked_ms: u64,
    /// When it ended, or 0.
    pub(crate) ended_ms: u64,
}

impl BucketPass {
    /// Returns whether the pass has a purpose besides a repair.
    pub(crate) fn copies(&self) -> bool {
        self.is_comparison || self.is_catch_up || self.existing != ExistingVersions::No
    }

    /// Returns whether keys without a version after `since` need no work.
    pub(crate) fn only_catches_up(&self) -> bool {
        self.is_catch_up
            && !self.is_comparison
            && !self.is_repair
            && self.existing == ExistingVersions::No
    }

    /// Returns how long the rest takes at the speed so far, by versions or by bytes, whichever is longer.
    pub(crate) fn remaining_ms(&self) -> Option<u64> {
        let by = |done: u64, total: u64| {
            let rest = u128::from(total.saturating_sub(done)) * u128::from(self.worked_ms);
            u64::try_from(rest.checked_div(done.into())?).ok()
        };
        let by_bytes = by(self.bytes, self.total_bytes).unwrap_or(0);
        Some(by(self.versions, self.total_versions)?.max(by_bytes))
    }
}

/// What a rule copies in a second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CopyRate {
    pub(crate) versions: u64,
    pub(crate) bytes: u64,
}

/// A failed version for which delete markers wait.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BlockingVersion {
    /// It is stored in hexadecimal, so that no character makes it longer.
    pub(crate) key: LogPosition,
    pub(crate) version: LogPosition,
    /// The code of its failure.
    pub(crate) code: String,
}

/// The document.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct StoredProgress {
    /// The last pass.
    pub(crate) pass: Option<BucketPass>,
    /// Identifies the rules with `ExistingObjectReplication` for which a pass was begun.
    existing_rules: String,
    /// The requests to copy existing objects for which a pass was begun.
    copies: u64,
    /// The stamp of the shared rules when passes were last planned.
    shared_rules: LogPosition,
    /// The version for which delete markers wait, as long as its key has not changed since it was checked.
    pub(crate) blocking: Option<BlockingVersion>,
    /// The requests to repeat the failures that were served.
    pub(crate) retries: u64,
    /// When the failures were last repeated, or when there were none.
    pub(crate) retried_ms: u64,
    /// Changes up to this position have had their event if they waited for too long.
    pub(crate) reported: LogPosition,
    /// Why versions wait.
    pub(crate) problem: Option<String>,
    /// Whether the latest problem was that the credentials of the target have expired.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_expired_keys: bool,
    /// The rates of the rules at work, by their IDs.
    pub(crate) rates: BTreeMap<String, CopyRate>,
    /// The versions that rules have left out, by their IDs. Rules for which there is no room share the empty ID.
    pub(crate) skipped: BTreeMap<String, u64>,
}

/// Identifies the rules of a destination that copy existing objects. Without such rules, the text is empty.
fn existing_rules(rules: &Replication, arn: &str) -> String {
    let rules = rules.enabled(arn).filter(|rule| rule.copies_existing());
    let filters: Vec<_> = rules
        .map(|rule| {
            (
                rule.prefix(),
                rule.tags().collect::<Vec<_>>(),
                rule.kms_key(),
            )
        })
        .collect();
    if filters.is_empty() {
        String::new()
    } else {
        hex::encode(Sha256::of(serde_json::to_vec(&filters).unwrap_or_default()))
    }
}

impl StoredProgress {
    /// Reads the document of a destination. A new one has none.
    pub(crate) fn of(snapshot: &DestinationSnapshot) -> Self {
        serde_json::from_slice(&snapshot.reading.progress).unwrap_or_default()
    }

    pub(crate) fn to_bytes(&self) -> Bytes {
        serde_json::to_vec(self).unwrap_or_default().into()
    }

    pub(crate) fn count_skipped(&mut self, mut rule: String) {
        if !self.skipped.contains_key(&rule) {
            let used = serde_json::to_vec(&self.skipped).unwrap_or_default().len();
            if used >= SKIPPED_LEN_MAX {
                rule.clear();
            }
        }
        *self.skipped.entry(rule).or_default() += 1;
    }

    pub(crate) fn forget_removed_rules(&mut self, rules: &Replication) {
        let exists = |id: &str| rules.rules().iter().any(|rule| rule.id() == id);
        self.skipped.retain(|id, _| id.is_empty() || exists(id));
    }

    /// Returns the pass that is under way.
    pub(crate) fn open_pass(&self) -> Option<&BucketPass> {
        self.pass.as_ref().filter(|pass| pass.ended_ms == 0)
    }

    /// Begins a pass. It takes over the work of one that is under way.
    pub(crate) fn begin_pass(
        &mut self,
        snapshot: &DestinationSnapshot,
        since: &Bytes,
        existing: ExistingVersions,
        is_comparison: bool,
    ) {
        let mut pass = BucketPass {
            since: LogPosition {
                bytes: since.clone(),
            },
            existing,
            is_comparison,
            until: LogPosition {
                bytes: snapshot.end.position.clone(),
            },
            total_versions: snapshot.usage.versions + snapshot.usage.delete_markers,
            total_bytes: snapshot.usage.bytes,
            ..BucketPass::default()
        };
        if let Some(open) = self.open_pass() {
            pass.since = pass.since.min(open.since.clone());
            pass.existing = pass.existing.max(open.existing);
            pass.is_comparison |= open.is_comparison;
            pass.is_catch_up |= open.is_catch_up;
            pass.is_repair |= open.is_repair;
        }
        self.pass = Some(pass);
    }

    /// Begins a pass that repairs, unless one is under way. Returns whether it has.
    pub(crate) fn begin_repair(&mut self, snapshot: &DestinationSnapshot) -> bool {
        if self.open_pass().is_some_and(|pass| pass.is_repair) {
            return false;
        }
        self.begin_pass(
            snapshot,
            &snapshot.reading.position,
            ExistingVersions::No,
            false,
        );
        if let Some(pass) = &mut self.pass {
            pass.is_repair = true;
        }
        true
    }

    /// Begins a pass if another site has changed the rules. The reader has passed the versions that were written or merged
    /// before the change arrived, and that site may be lost before it has sent them. Returns whether it has begun one.
    fn plan_catch_up(&mut self, snapshot: &DestinationSnapshot) -> bool {
        let stamp = &snapshot.shared_rules;
        if !rows::is_shared(&snapshot.row) || stamp.is_empty() {
            return false;
        }
        let known = std::mem::replace(&mut self.shared_rules.bytes, stamp.clone());
        // An earlier release has worked with these rules.
        let is_upgrade = known.is_empty() && !snapshot.reading.progress.is_empty();
        if known == stamp || is_upgrade || rows::have_same_site(stamp, &snapshot.end.position) {
            return false;
        }
        self.begin_pass(snapshot, stamp, ExistingVersions::No, false);
        if let Some(pass) = &mut self.pass {
            pass.is_catch_up = true;
        }
        true
    }

    /// Begins a pass if the rules or an operator ask for versions that no pass has looked for. Returns whether it has.
    pub(crate) fn plan_pass(
        &mut self,
        snapshot: &DestinationSnapshot,
        rules: &Replication,
        position: &Bytes,
    ) -> bool {
        let wanted = existing_rules(rules, &snapshot.row.arn);
        let existing = if snapshot.row.copies > self.copies {
            ExistingVersions::All
        } else if !wanted.is_empty() && wanted != self.existing_rules {
            ExistingVersions::ByRule
        } else {
            ExistingVersions::No
        };
        self.existing_rules = wanted;
        self.copies = snapshot.row.copies;
        if existing != ExistingVersions::No {
            self.begin_pass(snapshot, position, existing, false);
        }
        self.plan_catch_up(snapshot) || existing != ExistingVersions::No
    }

    /// Returns whether delete markers are listed as waiting, and no reason is known.
    pub(crate) fn wants_release(&self, snapshot: &DestinationSnapshot) -> bool {
        snapshot.waiting_deletions() != 0 && (self.blocking.is_none() || snapshot.failures() == 0)
    }

    /// Returns whether a requested retry has yet to end, or a requested copy of existing objects has yet to begin.
    pub(crate) fn has_open_request(&self, snapshot: &DestinationSnapshot) -> bool {
        snapshot.row.retries > self.retries || snapshot.row.copies > self.copies
    }

    /// Returns whether the failures are to be repeated now.
    pub(crate) fn wants_retry(&self, snapshot: &DestinationSnapshot, now_ms: u64) -> bool {
        let is_due = now_ms >= self.retried_ms.saturating_add(tuning::RETRY_EVERY_MS);
        snapshot.row.retries > self.retries || is_due && snapshot.failures() != 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(prefix: &str, existing: &str) -> Replication {
        let rule = serde_json::json!({
            "Status": "Enabled", "Prefix": prefix, "Destination": {"Bucket": ""},
            "ExistingObjectReplication": {"Status": existing},
        });
        serde_json::from_value(serde_json::json!({"Rule": [rule]})).unwrap()
    }

    #[test]
    fn existing_objects_are_copied_once_for_each_filter_and_request() {
        let mut progress = StoredProgress::default();
        let mut snapshot = DestinationSnapshot::default();
        let at = Bytes::from_static(b"5");
        assert!(!progress.plan_pass(&snapshot, &rules("a", "Disabled"), &at));
        assert!(progress.plan_pass(&snapshot, &rules("a", "Enabled"), &at));
        snapshot.reading.progress = progress.to_bytes();
        let mut progress = StoredProgress::of(&snapshot);
        assert!(!progress.plan_pass(&snapshot, &rules("a", "Enabled"), &at));
        assert!(progress.plan_pass(&snapshot, &rules("b", "Enabled"), &at));
        snapshot.row.copies = 1;
        assert!(progress.plan_pass(&snapshot, &rules("b", "Enabled"), &at));
        assert_eq!(
            progress.open_pass().unwrap().existing,
            ExistingVersions::All
        );
    }

    #[test]
    fn a_new_pass_takes_over_the_work_of_an_open_one() {
        let mut progress = StoredProgress::default();
        let snapshot = DestinationSnapshot::default();
        progress.begin_pass(
            &snapshot,
            &Bytes::from_static(b"3"),
            ExistingVersions::No,
            true,
        );
        progress.begin_pass(
            &snapshot,
            &Bytes::from_static(b"7"),
            ExistingVersions::ByRule,
            false,
        );
        let pass = progress.open_pass().unwrap();
        assert_eq!(
            (&pass.since.bytes[..], pass.existing, pass.is_comparison),
            (&b"3"[..], ExistingVersions::ByRule, true)
        );
    }

    #[test]
    fn the_end_is_estimated_by_versions_or_bytes_whichever_is_later() {
        let mut pass = BucketPass {
            total_versions: 100,
            total_bytes: 1_000,
            worked_ms: 10,
            ..BucketPass::default()
        };
        assert_eq!(pass.remaining_ms(), None);
        pass.versions = 50;
        pass.bytes = 100;
        assert_eq!(pass.remaining_ms(), Some(90));
        pass.bytes = 900;
        assert_eq!(pass.remaining_ms(), Some(10));
    }
}
