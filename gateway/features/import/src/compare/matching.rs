//! Finds the counterparts of versions. Nothing here does I/O.

use cairn_s3::client::StoredVersion;
use cairn_s3::{Timestamp, VersionId};

/// A version that this store has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Own {
    pub(super) id: VersionId,
    /// When it was written, in the other store if it was imported.
    pub(super) modified: Timestamp,
    pub(super) is_imported: bool,
    pub(super) length: u64,
    pub(super) etag: String,
    pub(super) is_delete_marker: bool,
}

/// Returns whether a version may be the same as one here. The ETags can differ.
fn is_alike(there: &StoredVersion, here: &Own) -> bool {
    there.modified == here.modified
        && there.length == here.length
        && there.is_delete_marker == here.is_delete_marker
}

/// A version of the other store.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Finding<'a> {
    /// It has a counterpart here.
    Pair(&'a StoredVersion, &'a Own),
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
    here: &'a [Own],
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
        let alike: Vec<(usize, &Own)> = alike.map(|(place, (held, _))| (place, held)).collect();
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
    let newest = there.last().zip(last);
    let hides = |(newest, place): (&StoredVersion, usize)| {
        let behind = here.iter().zip(&is_free).skip(place + 1);
        let mut own = behind.filter(|(_, is_free)| **is_free);
        own.any(|(held, _)| held.modified < newest.modified)
    };
    // An older version that stands behind the newest one is what clients read.
    if newest.is_some_and(hides)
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
    here: &'a [Own],
    has_versions: bool,
) -> Vec<&'a Own> {
    let mut versions: Vec<&Own> = if has_versions {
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
fn match_objects<'a>(there: &'a [StoredVersion], here: &'a [Own]) -> Matched<'a> {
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
            // It was written or deleted here since.
            Some(held) if !held.is_imported && held.modified > version.modified => {
                matched.only_here += 1
            }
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
    use super::*;

    fn there(times: &[u64]) -> Vec<StoredVersion> {
        let version = |time: &u64| StoredVersion {
            key: "a".into(),
            version_id: Some(time.to_string()),
            modified: Timestamp::from_millis(*time),
            etag: String::new(),
            length: 1,
            is_delete_marker: false,
        };
        times.iter().map(version).collect()
    }

    fn here(times: &[u64]) -> Vec<Own> {
        let version = |time: &u64| Own {
            id: VersionId::Null,
            is_imported: false,
            modified: Timestamp::from_millis(*time),
            length: 1,
            etag: String::new(),
            is_delete_marker: false,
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
