//! Finds the counterparts of versions. Nothing here does I/O.

use cairn_s3::client::StoredVersion;

use crate::history::{Held, Provenance, is_alike};

/// A version of the other store.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Finding<'a> {
    /// It has a counterpart here.
    Pair(&'a StoredVersion, &'a Held),
    /// It is not here.
    Missing(&'a StoredVersion),
    /// It is here, but before or behind other versions than there.
    Misplaced(&'a StoredVersion),
}

impl Finding<'_> {
    pub(super) fn version(&self) -> &StoredVersion {
        match self {
            Self::Pair(there, _) | Self::Missing(there) | Self::Misplaced(there) => there,
        }
    }
}

/// The versions of a key in both stores.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Matched<'a> {
    pub(super) findings: Vec<Finding<'a>>,
    /// The versions that only this store has.
    pub(super) only_here: u64,
}

fn count(number: usize) -> u64 {
    u64::try_from(number).unwrap_or(u64::MAX)
}

/// Matches the versions of a key. Both lists begin with the oldest version.
pub(super) fn match_versions<'a>(
    there: &'a [StoredVersion],
    here: &'a [Held],
    has_versions: bool,
) -> Matched<'a> {
    if !has_versions {
        return match_objects(there, here);
    }
    let mut is_free = vec![true; here.len()];
    let (mut findings, mut last) = (Vec::new(), None);
    for version in there {
        let places = here.iter().zip(&is_free).enumerate();
        let alike = places.filter(|(_, (held, is_free))| **is_free && is_alike(version, held));
        let alike: Vec<(usize, &Held)> = alike.map(|(place, (held, _))| (place, held)).collect();
        // Two versions can have the same time and length.
        let same = alike.iter().find(|(_, held)| held.etag == version.etag);
        let Some((place, held)) = same.or_else(|| alike.first()).copied() else {
            findings.push(Finding::Missing(version));
            continue;
        };
        if let Some(is_free) = is_free.get_mut(place) {
            *is_free = false;
        }
        findings.push(if last < Some(place) {
            Finding::Pair(version, held)
        } else {
            Finding::Misplaced(version)
        });
        last = last.max(Some(place));
    }
    let hides = |newest: &StoredVersion| {
        here.last().is_some_and(|top| {
            let is_older = match top.provenance {
                Provenance::Client => false,
                Provenance::Import(time) => time < newest.modified,
                Provenance::ClampedImport => top.modified < newest.modified,
            };
            is_older && is_free.last() == Some(&true) && !is_alike(newest, top)
        })
    };
    // An older version that stands behind the newest one is what clients read.
    if there.last().is_some_and(hides)
        && let Some(finding) = findings.last_mut()
        && let Finding::Pair(version, _) = *finding
    {
        *finding = Finding::Misplaced(version);
    }
    Matched {
        findings,
        only_here: count(is_free.iter().filter(|is_free| **is_free).count()),
    }
}

/// Returns the versions that may have been imported, and that the other store does not list. The oldest comes first.
pub(super) fn unlisted<'a>(
    there: &[StoredVersion],
    here: &'a [Held],
    has_versions: bool,
) -> Vec<&'a Held> {
    let mut versions: Vec<&Held> = if has_versions {
        here.iter().collect()
    } else if there.is_empty() {
        here.last().into_iter().collect()
    } else {
        Vec::new()
    };
    versions
        .retain(|own| !own.is_delete_marker && !there.iter().any(|listed| is_alike(listed, own)));
    versions
}

/// As [`match_versions`], for a bucket that has only the newest versions in the other store.
fn match_objects<'a>(there: &'a [StoredVersion], here: &'a [Held]) -> Matched<'a> {
    let newest = here.last();
    let mut matched = Matched {
        findings: Vec::new(),
        only_here: 0,
    };
    for version in there {
        match newest {
            Some(held) if is_alike(version, held) => {
                matched.findings.push(Finding::Pair(version, held));
            }
            // The caller reports a conflict.
            Some(held) if !held.is_imported() => matched.only_here += 1,
            _ => matched.findings.push(Finding::Missing(version)),
        }
    }
    if there.is_empty() && newest.is_some_and(|held| !held.is_delete_marker) {
        matched.only_here = 1;
    }
    matched
}

#[cfg(test)]
mod tests {
    use cairn_s3::Timestamp;

    use super::*;
    use crate::history;

    fn there(times: &[u64]) -> Vec<StoredVersion> {
        let version = |time: &u64| StoredVersion {
            key: "a".into(),
            version_id: Some(time.to_string()),
            modified: Timestamp::from_millis(*time),
            etag: String::new(),
            length: 1,
            is_delete_marker: false,
            may_be_archived: false,
        };
        times.iter().map(version).collect()
    }

    /// A client has written the version with the time 9.
    fn here(times: &[u64]) -> Vec<Held> {
        let version = |time: &u64| Held {
            length: 1,
            ..match time {
                9 => history::tests::client(*time, ""),
                _ => history::tests::here(*time, ""),
            }
        };
        times.iter().map(version).collect()
    }

    /// Returns a letter for each finding, and the number of versions that are only here.
    fn matched(one: &[u64], other: &[u64], has_versions: bool) -> (String, u64) {
        let (one, other) = (there(one), here(other));
        let matched = match_versions(&one, &other, has_versions);
        let letter = |finding: &Finding<'_>| match finding {
            Finding::Pair(..) => '=',
            Finding::Missing(_) => '-',
            Finding::Misplaced(_) => '~',
        };
        (
            matched.findings.iter().map(letter).collect(),
            matched.only_here,
        )
    }

    #[test]
    fn every_version_has_its_counterpart_in_the_same_order() {
        for (there, here, findings, only_here) in [
            (&[1, 2, 3][..], &[1, 2, 3][..], "===", 0),
            (&[2, 2], &[2, 2], "==", 0),
            (&[1, 2, 3], &[1, 3], "=-=", 0),
            (&[1, 2], &[], "--", 0),
            // Applications write here since.
            (&[1, 2], &[1, 2, 9], "==", 1),
            // The other store has deleted an old version since.
            (&[2, 3], &[1, 2, 3], "==", 1),
            (&[1, 2, 3], &[2, 1, 3], "=~=", 0),
            // An old version is what clients read.
            (&[1, 2, 5], &[1, 2, 5, 3], "==~", 1),
            (&[], &[1], "", 1),
        ] {
            let expected = (findings.to_owned(), only_here);
            assert_eq!(matched(there, here, true), expected, "{there:?} {here:?}");
        }
    }

    #[test]
    fn without_versions_only_the_newest_ones_are_compared() {
        for (there, here, findings, only_here) in [
            (&[5][..], &[1, 5][..], "=", 0),
            (&[5], &[1], "-", 0),
            (&[5], &[], "-", 0),
            (&[5], &[5, 9], "", 1),
            (&[15], &[9], "", 1),
            (&[], &[9], "", 1),
        ] {
            let expected = (findings.to_owned(), only_here);
            assert_eq!(matched(there, here, false), expected, "{there:?} {here:?}");
        }
    }

    #[test]
    fn versions_of_the_same_time_are_told_apart_by_their_etags() {
        let (mut one, mut other) = (there(&[2, 2]), here(&[2, 2]));
        one[0].etag = "x".to_owned();
        other[1].etag = "x".to_owned();
        let findings = match_versions(&one, &other, true).findings;
        assert_eq!(findings[0], Finding::Pair(&one[0], &other[1]));
        assert_eq!(findings[1], Finding::Misplaced(&one[1]));
    }
}
