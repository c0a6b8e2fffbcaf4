//! Decides which versions in a destination can be the replicas of versions that have no row.
//!
//! A request can take effect although its answer is lost, and the destination gives each version an ID of its own. So
//! versions are recognised by their order, their lengths and their ETags. Only the newest versions of the destination
//! count: if anything else lies on top, sending again is the safe choice.

/// What a listing tells about a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Outline<'a> {
    pub(super) is_delete_marker: bool,
    pub(super) length: u64,
    pub(super) etag: &'a str,
}

impl Outline<'_> {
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

/// Returns the sources that the newest versions of the destination can be: their places in `sources`, for the newest version
/// first. `sources` begin with the oldest version, and `there` with the newest one.
pub(super) fn newest(sources: &[Outline<'_>], there: &[Outline<'_>]) -> Vec<usize> {
    let mut from_newest = sources.iter().rev();
    let fitting = there
        .iter()
        .take_while(|one| from_newest.any(|source| source.may_be(one, sources)));
    let fitting: Vec<_> = fitting.collect();
    // Versions are sent from the oldest on, so the oldest sources that fit are the probable ones.
    let mut from_oldest = sources.iter().enumerate();
    let place = |one: &&Outline<'_>| {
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

    /// Each word is an ETag, whose length is that of the version. `-` is a delete marker.
    fn outlines(text: &str) -> Vec<Outline<'_>> {
        let outline = |etag| Outline {
            is_delete_marker: etag == "-",
            length: str::len(etag) as u64,
            etag,
        };
        text.split_whitespace().map(outline).collect()
    }

    #[test]
    fn only_the_newest_versions_of_the_destination_can_be_replicas() {
        for (sources, there, expected) in [
            ("a b c", "", &[][..]),
            ("a b c", "b a", &[1, 0]),
            ("a b c", "c", &[2]),
            ("a - c", "- a foreign", &[1, 0]),
            ("a b c", "foreign b a", &[]),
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
}
