//! Decides what a recovery does with one key. Nothing here does I/O.
//!
//! A version can only be added on top of its key. So older versions return only where no current object would be hidden,
//! and only together with the backup's newest version.

use std::collections::BTreeMap;

use cairn_wire::metadata::{ListedVersion, Versioning};

pub(super) const DIFFERS: &str =
    "the key has another object now. Use --overwrite to replace it, or --to for another bucket";
pub(super) const LACKS_OLDER: &str =
    "older versions cannot be added here. Use --to with a new bucket to get them";

/// What may happen to the current object of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CurrentObject {
    Stays,
    MayBeReplaced,
    /// It is an older version on which an interrupted recovery has stopped.
    Intermediate,
}

/// What to do with a key.
#[derive(Debug, Default, PartialEq)]
pub(super) struct KeyPlan<'a> {
    /// The versions of the backup to write, the oldest first.
    pub(super) writes: Vec<&'a ListedVersion>,
    /// The delete markers that hide the backup's current object.
    pub(super) markers: &'a [ListedVersion],
    /// Why the key will still differ from the backup.
    pub(super) caveat: Option<&'static str>,
}

/// What a version has in common with its recovered copy, which gets a new ID.
fn identity(version: &ListedVersion) -> (u64, u64, &str, bool) {
    (
        version.modified_ms,
        version.length,
        &version.etag,
        version.delete_marker,
    )
}

pub(super) fn is_same(one: &ListedVersion, other: &ListedVersion) -> bool {
    identity(one) == identity(other)
}

pub(super) fn current(versions: &[ListedVersion]) -> Option<&ListedVersion> {
    versions.last().filter(|newest| !newest.delete_marker)
}

fn missing<'a>(saved: &'a [ListedVersion], here: &[ListedVersion]) -> Vec<&'a ListedVersion> {
    let mut counts = BTreeMap::<_, i64>::new();
    for version in here {
        *counts.entry(identity(version)).or_default() += 1;
    }
    let mut missing = Vec::new();
    for version in saved {
        let count = counts.entry(identity(version)).or_default();
        *count -= 1;
        if *count < 0 {
            missing.push(version);
        }
    }
    missing
}

/// Compares the versions of a key in the backup and in the store. Both lists begin with the oldest version.
pub(super) fn plan<'a>(
    saved: &'a [ListedVersion],
    here: &'a [ListedVersion],
    versioning: Versioning,
    rule: CurrentObject,
) -> KeyPlan<'a> {
    let mut plan = KeyPlan::default();
    let Some(newest) = saved.last() else {
        return plan;
    };
    let mut older = missing(saved, here);
    let lacks_newest = older
        .pop_if(|last| last.version == newest.version)
        .is_some();
    let lacks_older = older.iter().any(|one| !one.delete_marker);
    let keeps_versions = versioning == Versioning::Enabled;
    let is_intermediate = keeps_versions && rule == CurrentObject::Intermediate;
    if keeps_versions && lacks_newest && (is_intermediate || current(here).is_none()) {
        if lacks_older || is_intermediate || !newest.delete_marker {
            plan.writes = older;
            plan.writes.push(newest);
        }
        return plan;
    }
    plan.caveat = lacks_older.then_some(LACKS_OLDER);
    if newest.delete_marker {
        return plan;
    }
    // A client's object can take the place of a null marker at any time, so that marker is never removed.
    let markers = here
        .iter()
        .rev()
        .take_while(|one| one.delete_marker && one.versioned);
    let (below, markers) = here.split_at(here.len() - markers.count());
    let replaces_null =
        !keeps_versions && here.iter().any(|one| !one.versioned && !one.delete_marker);
    if below.last().is_some_and(|one| is_same(one, newest)) {
        plan.markers = markers;
    } else if rule == CurrentObject::MayBeReplaced || current(here).is_none() && !replaces_null {
        plan.writes.push(newest);
    } else {
        plan.caveat = Some(DIFFERS);
    }
    plan
}

#[cfg(test)]
mod tests {
    use super::CurrentObject::{Intermediate, MayBeReplaced, Stays};
    use super::*;

    /// A digit is an object, of which 0 is the null version. A letter is a delete marker.
    fn versions(text: &str) -> Vec<ListedVersion> {
        let version = |(name, id): (u8, u8)| ListedVersion {
            version: vec![id].into(),
            versioned: name != b'0',
            modified_ms: name.into(),
            delete_marker: !name.is_ascii_digit(),
            ..Default::default()
        };
        text.bytes().zip(0..).map(version).collect()
    }

    #[test]
    fn a_recovery_hides_nothing_and_duplicates_nothing() {
        let (on, off) = (Versioning::Enabled, Versioning::Suspended);
        for (saved, here, versioning, rule, writes, markers, caveat) in [
            ("1a2", "", on, Stays, "1a2", 0, None),
            ("1a2", "1a2", on, MayBeReplaced, "", 0, None),
            ("12", "1x", on, Stays, "2", 0, None),
            ("12", "12xy", on, Stays, "", 2, None),
            ("12", "123x", on, Stays, "2", 0, None),
            ("12", "2", on, Stays, "", 0, Some(LACKS_OLDER)),
            ("12", "1", on, Stays, "", 0, Some(DIFFERS)),
            ("112", "1", on, Intermediate, "12", 0, None),
            ("1a", "1", on, Intermediate, "a", 0, None),
            ("12", "3", on, MayBeReplaced, "2", 0, Some(LACKS_OLDER)),
            ("1a", "1", on, MayBeReplaced, "", 0, None),
            ("1a", "", on, Stays, "1a", 0, None),
            ("a", "", on, Stays, "", 0, None),
            ("12", "", off, Stays, "2", 0, Some(LACKS_OLDER)),
            ("1", "0x", off, Stays, "", 0, Some(DIFFERS)),
        ] {
            let (backup, store) = (versions(saved), versions(here));
            let plan = plan(&backup, &store, versioning, rule);
            let written: String = plan
                .writes
                .iter()
                .map(|one| char::from(one.modified_ms as u8))
                .collect();
            assert_eq!(
                (written.as_str(), plan.markers.len(), plan.caveat),
                (writes, markers, caveat),
                "{saved} onto {here}"
            );
        }
    }
}
