//! Decides which versions in a destination can be the replicas of versions that have no row.
//!
//! A request can take effect although its answer is lost, and the destination gives each version an ID of its own. So
//! versions are recognised by their order, their lengths and their ETags. Somebody else may have written on top of the
//! replicas since. Sending them again would hide that version, so the search goes on below it.

/// The clock of a destination may be behind by this much, and some stores list whole seconds.
pub(super) const CLOCK_ERROR_MS: u64 = 2_000;

/// What a listing tells about a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct VersionOutline<'a> {
    pub(super) is_delete_marker: bool,
    pub(super) length: u64,
    pub(super) etag: &'a str,
    pub(super) modified_ms: u64,
}

impl VersionOutline<'_> {
    /// Returns whether a version in the destination can be the replica of this one. An ETag that none of the sources has
    /// tells nothing, because the destination may compute its ETags in another way.
    pub(super) fn may_be(&self, there: &Self, sources: &[Self]) -> bool {
        if self.is_delete_marker || there.is_delete_marker {
            return self.is_delete_marker == there.is_delete_marker;
        }
        let is_unknown = || sources.iter().all(|source| source.etag != there.etag);
        self.length == there.length && (self.etag == there.etag || is_unknown())
    }
}

/// Returns the versions of the destination that can be replicas if its `foreign` newest ones are not. Each is a pair of a
/// place in `sources` and a place in `there`, the newest first. `sources` begin with the oldest version, and `there` with
/// the newest one.
///
/// A version below that of somebody else counts only if it was written after its source. An older one with the same bytes is
/// no replica, and the source still has to become the current version.
pub(super) fn replicas(
    sources: &[VersionOutline<'_>],
    there: &[VersionOutline<'_>],
    foreign: usize,
) -> Vec<(usize, usize)> {
    let is_later = |(source, replica): &(usize, usize)| {
        let pair = sources.get(*source).zip(there.get(*replica));
        pair.is_some_and(|(source, replica)| {
            replica.modified_ms.saturating_add(CLOCK_ERROR_MS) >= source.modified_ms
        })
    };
    let rest = there.get(foreign..).unwrap_or_default();
    let pairs = newest(sources, rest).into_iter().zip(foreign..);
    pairs
        .take_while(|pair| foreign == 0 || is_later(pair))
        .collect()
}

/// Returns the places of the sources that the first versions of `there` can be.
fn newest(sources: &[VersionOutline<'_>], there: &[VersionOutline<'_>]) -> Vec<usize> {
    let mut from_newest = sources.iter().rev();
    let fitting = there
        .iter()
        .take_while(|one| from_newest.any(|source| source.may_be(one, sources)));
    let fitting: Vec<_> = fitting.collect();
    // Versions are sent from the oldest on, so the oldest sources that fit are the probable ones.
    let mut from_oldest = sources.iter().enumerate();
    let place = |one: &&VersionOutline<'_>| {
        let found = from_oldest.find(|(_, source)| source.may_be(one, sources));
        found.map(|(place, _)| place)
    };
    let mut places: Vec<usize> = fitting.iter().rev().filter_map(place).collect();
    places.reverse();
    places
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is an ETag, whose length is that of the version. `-` is a delete marker, and `o` is an old version
    /// with the bytes of `a`.
    fn outlines(text: &str) -> Vec<VersionOutline<'_>> {
        let outline = |etag| VersionOutline {
            is_delete_marker: etag == "-",
            length: str::len(etag) as u64,
            etag: if etag == "o" { "a" } else { etag },
            modified_ms: if etag == "o" { 0 } else { 10_000 },
        };
        text.split_whitespace().map(outline).collect()
    }

    #[test]
    fn replicas_are_recognised_by_their_order() {
        for (sources, there, expected) in [
            ("a b c", "", &[][..]),
            ("a b c", "b a", &[1, 0]),
            ("a b c", "c", &[2]),
            ("a - c", "- a foreign", &[1, 0]),
            ("a a a", "a a", &[1, 0]),
            ("a", "a a", &[0]),
            ("a b", "a b", &[0]),
            ("a", "-", &[]),
            // The destination encrypts, so its ETags are others.
            ("a b c", "y x", &[1, 0]),
        ] {
            let found = newest(&outlines(sources), &outlines(there));
            assert_eq!(found, expected, "{sources} / {there}");
        }
    }

    #[test]
    fn a_replica_is_found_below_a_foreign_version_unless_it_is_older_than_its_source() {
        for (sources, there, foreign, expected) in [
            ("a b c", "foreign b a", 0, &[][..]),
            ("a b c", "foreign b a", 1, &[(1, 1), (0, 2)]),
            ("a -", "foreign foreign a", 2, &[(0, 2)]),
            ("a", "foreign o", 1, &[]),
            ("a", "o", 0, &[(0, 0)]),
            ("a", "foreign", 1, &[]),
        ] {
            let found = replicas(&outlines(sources), &outlines(there), foreign);
            assert_eq!(found, expected, "{sources} / {there}");
        }
    }
}
