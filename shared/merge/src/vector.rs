//! Vector clocks whose entries are stamps.

use cairn_model::limits::SITE_NUMBERS_MAX;
use cairn_model::{RowVersion, TimedVersion};

/// The row version of a change. It names its site, and no two changes have the same one. What was written before feature
/// level 8 has the default stamp, which is older than all others.
pub type Stamp = TimedVersion;

/// At most one stamp for each site number.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Vector {
    /// Sorted by site number. There are only a few, so this is smaller and faster than a map.
    stamps: Vec<Stamp>,
}

impl Vector {
    /// Reads a vector. Returns `None` unless the bytes are a limited number of stamps.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        if bytes.len() > SITE_NUMBERS_MAX * RowVersion::LEN {
            return None;
        }
        let stamps = bytes.chunks(RowVersion::LEN);
        stamps
            .map(|stamp| RowVersion::from_bytes(stamp)?.timed())
            .collect()
    }

    /// Returns the stamps as row versions, in the order of their site numbers.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        self.stamps()
            .map(RowVersion::from)
            .flat_map(RowVersion::to_bytes)
            .collect()
    }

    /// Returns the stamp of a site.
    #[must_use]
    pub fn get(&self, site: u32) -> Option<Stamp> {
        self.stamps().find(|stamp| stamp.site == site)
    }

    /// Returns the stamps in the order of their site numbers.
    pub fn stamps(&self) -> impl Iterator<Item = Stamp> {
        self.stamps.iter().copied()
    }

    /// Returns whether the vector has no stamp.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.stamps.is_empty()
    }

    /// Returns the newest stamp of all sites.
    #[must_use]
    pub fn newest(&self) -> Option<Stamp> {
        self.stamps().max()
    }

    /// Returns whether the vector has this stamp or a newer one of its site.
    #[must_use]
    pub fn covers(&self, stamp: Stamp) -> bool {
        self.get(stamp.site).is_some_and(|own| own >= stamp)
    }

    /// Returns whether the vector covers all stamps of another one.
    #[must_use]
    pub fn covers_all(&self, other: &Self) -> bool {
        other.stamps().all(|stamp| self.covers(stamp))
    }

    /// Makes the vector cover a stamp. Returns whether it has changed.
    pub fn include(&mut self, stamp: Stamp) -> bool {
        if self.covers(stamp) {
            return false;
        }
        let place = self.stamps.partition_point(|own| own.site < stamp.site);
        match self.stamps.get_mut(place) {
            Some(own) if own.site == stamp.site => *own = stamp,
            _ => self.stamps.insert(place, stamp),
        }
        true
    }

    /// Makes the vector cover all stamps of another one. Returns whether it has changed.
    pub fn join(&mut self, other: &Self) -> bool {
        let mut is_changed = false;
        for stamp in other.stamps() {
            is_changed |= self.include(stamp);
        }
        is_changed
    }

    /// Returns the vector that covers just what both vectors cover.
    #[must_use]
    pub fn meet(&self, other: &Self) -> Self {
        let older = |own: Stamp| Some(own.min(other.get(own.site)?));
        Self {
            stamps: self.stamps().filter_map(older).collect(),
        }
    }
}

impl FromIterator<Stamp> for Vector {
    fn from_iter<I: IntoIterator<Item = Stamp>>(stamps: I) -> Self {
        let mut vector = Self::default();
        for stamp in stamps {
            vector.include(stamp);
        }
        vector
    }
}

/// Returns the first stamp of a site in a millisecond.
#[cfg(test)]
pub(crate) fn stamp(site: u32, time_ms: u64) -> Stamp {
    Stamp {
        time_ms,
        site,
        ..Stamp::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_vector_covers_only_stamps_of_the_sites_that_it_names() {
        let vector = Vector::from_iter([stamp(1, 5)]);
        assert!(vector.covers(stamp(1, 4)) && vector.covers(stamp(1, 5)));
        assert!(!vector.covers(stamp(1, 6)) && !vector.covers(stamp(2, 1)));
        assert!(!vector.covers(Stamp::default()));
    }

    #[test]
    fn only_whole_stamps_in_a_limited_number_are_a_vector() {
        let vector = Vector::from_iter([Stamp::default(), stamp(7, 5)]);
        let bytes = vector.to_bytes();
        assert_eq!(Vector::from_bytes(&bytes), Some(vector));
        assert_eq!(Vector::from_bytes(&bytes[1..]), None);
        assert_eq!(Vector::from_bytes(&[0; 12]), None);
        assert_eq!(Vector::from_bytes(&bytes.repeat(SITE_NUMBERS_MAX)), None);
    }

    #[test]
    fn a_join_covers_what_either_covers_and_a_meet_what_both_cover() {
        let one = Vector::from_iter([stamp(3, 1), stamp(1, 5), stamp(1, 2)]);
        let other = Vector::from_iter([stamp(1, 4), stamp(2, 9), stamp(3, 7)]);
        let mut joined = one.clone();
        assert!(joined.join(&other) && !joined.join(&one));
        let stamps = |vector: &Vector| vector.stamps().collect::<Vec<_>>();
        assert_eq!(stamps(&joined), [stamp(1, 5), stamp(2, 9), stamp(3, 7)]);
        assert_eq!(stamps(&one.meet(&other)), [stamp(1, 4), stamp(3, 1)]);
        assert_eq!(joined.newest(), Some(stamp(2, 9)));
    }
}
