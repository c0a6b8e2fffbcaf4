//! Decides what a recovery does with one key. Nothing here does I/O.
//!
//! A version can only be added on top of its key. So older versions return only where no current object would be hidden,
//! and only together with the backup's newest version. Delete markers are never removed: replicas would not follow, and the
//! uncovered version would keep its age and any later ACL.

use std::collections::{BTreeMap, BTreeSet};

use cairn_wire::metadata::{ListedVersion, Versioning};

pub(super) const DIFFERS: &str = "the current object or its metadata differs from the backup. Use --overwrite to replace it, or --to for another bucket";
pub(super) const LACKS_OLDER: &str =
    "older versions cannot be added here. Use --to with a new bucket to get them";

/// What may happen to the current object of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CurrentObject {
    /// It has the content and the metadata of the backup's current object.
    Matches,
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

/// Returns the copies of the backup's older objects that are on top of a key, the newest first.
pub(super) fn intermediate<'a>(
    saved: &[ListedVersion],
    here: &'a [ListedVersion],
) -> Vec<&'a ListedVersion> {
    let older: BTreeSet<_> = saved.iter().rev().skip(1).map(identity).collect();
    here.iter()
        .rev()
        .take_while(|one| one.versioned && !one.delete_marker && older.contains(&identity(one)))
        .collect()
}

/// Compares the versions of a key in the backup and in the store. Both lists begin with the oldest version.
pub(super) fn plan<'a>(
    saved: &'a [ListedVersion],
    here: &[ListedVersion],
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
    let is_intermediate = rule == CurrentObject::Intermediate;
    if keeps_versions && lacks_newest && (is_intermediate || current(here).is_none()) {
        if lacks_older || is_intermediate || !newest.delete_marker {
            plan.writes = older;
            plan.writes.push(newest);
        }
        return plan;
    }
    plan.caveat = lacks_older.then_some(LACKS_OLDER);
    if newest.delete_marker || rule == CurrentObject::Matches {
        return plan;
    }
    let replaces_null =
        !keeps_versions && here.iter().any(|one| !one.versioned && !one.delete_marker);
    if rule != CurrentObject::Stays || current(here).is_none() && !replaces_null {
        plan.writes.push(newest);
    } else {
        plan.caveat = Some(DIFFERS);
    }
    plan
}

/// Gives the backup's current object a new time if it goes on top of a version that is no older, because clients sort the
/// versions of a key by time.
pub(super) fn dated(
    version: &ListedVersion,
    here: &[ListedVersion],
    versioning: Versioning,
    now_ms: u64,
) -> ListedVersion {
    let staying = here
        .iter()
        .filter(|one| one.versioned || versioning == Versioning::Enabled);
    let mut dated = version.clone();
    if version.latest
        && !version.delete_marker
        && let Some(last_ms) = staying.map(|one| one.modified_ms).max()
        && last_ms >= version.modified_ms
    {
        dated.modified_ms = now_ms.max(last_ms + 1);
    }
    dated
}

#[cfg(test)]
mod tests {
    use super::CurrentObject::{Intermediate, Matches, MayBeReplaced, Stays};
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
    fn the_current_object_has_the_latest_time() {
        let (on, off) = (Versioning::Enabled, Versioning::Suspended);
        let saved = ListedVersion {
            latest: true,
            modified_ms: b'0'.into(),
            ..Default::default()
        };
        for (here, versioning, time) in [
            ("", on, b'0'),
            ("0", off, b'0'),
            ("0", on, b'n'),
            ("0a", off, b'n'),
            ("x1", on, b'y'),
        ] {
            let dated = dated(&saved, &versions(here), versioning, b'n'.into());
            assert_eq!(dated.modified_ms, u64::from(time), "{here}");
        }
    }

    #[test]
    fn only_copies_of_older_objects_are_intermediate() {
        let saved = versions("01a234");
        for (here, count) in [("1a23", 2), ("01", 1), ("192", 1), ("234", 0), ("1a", 0)] {
            assert_eq!(intermediate(&saved, &versions(here)).len(), count, "{here}");
        }
    }

    #[test]
    fn a_recovery_hides_nothing_and_duplicates_nothing() {
        let (on, off) = (Versioning::Enabled, Versioning::Suspended);
        for (saved, here, versioning, rule, writes, caveat) in [
            ("1a2", "", on, Stays, "1a2", None),
            ("1a2", "1a2", on, Matches, "", None),
            ("12", "1x9", on, Matches, "", None),
            ("1", "1", on, Stays, "", Some(DIFFERS)),
            ("1", "1", on, MayBeReplaced, "1", None),
            ("12", "1x", on, Stays, "2", None),
            ("12", "12xy", on, Stays, "2", None),
            ("12", "123x", on, Stays, "2", None),
            ("12", "2", on, Matches, "", Some(LACKS_OLDER)),
            ("12", "1", on, Stays, "", Some(DIFFERS)),
            ("112", "1", on, Intermediate, "12", None),
            ("1a", "1", on, Intermediate, "a", None),
            ("12", "3", on, MayBeReplaced, "2", Some(LACKS_OLDER)),
            ("1a", "1", on, MayBeReplaced, "", None),
            ("1a", "", on, Stays, "1a", None),
            ("a", "", on, Stays, "", None),
            ("12", "", off, Stays, "2", Some(LACKS_OLDER)),
            ("1", "0x", off, Stays, "", Some(DIFFERS)),
        ] {
            let (backup, store) = (versions(saved), versions(here));
            let plan = plan(&backup, &store, versioning, rule);
            let written: String = plan
                .writes
                .iter()
                .map(|one| char::from(one.modified_ms as u8))
                .collect();
            assert_eq!(
                (written.as_str(), plan.caveat),
                (writes, caveat),
                "{saved} onto {here}"
            );
        }
    }
}
