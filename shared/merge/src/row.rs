//! What all replicated rows have in common, and the rule that the newest stamp wins.

use std::collections::BTreeMap;

use cairn_model::planted::{Bug, planted};

use crate::vector::{Stamp, Vector};

/// A row that sites exchange.
pub trait Row {
    /// Merges the same row of another site into this one. Returns whether this one has changed. Neither the order nor the
    /// repetition of merges affects the result.
    fn merge(&mut self, other: &Self) -> bool;

    /// Returns the stamps of all changes that still have an effect on the row. Equal rows return them in the same order.
    fn stamps(&self) -> Vec<Stamp>;

    /// Returns whether the row only remembers a deletion. Clients do not see it.
    fn is_tombstone(&self) -> bool;

    /// Returns the ETag of the content, if the row has one.
    fn etag(&self) -> &[u8] {
        &[]
    }

    /// Returns whether a site with this vector has nothing to learn from the row.
    fn is_known_to(&self, vector: &Vector) -> bool {
        self.stamps().into_iter().all(|stamp| vector.covers(stamp))
    }
}

/// A value with the stamp of the change that has written it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamped<T> {
    /// The stamp of the change.
    pub stamp: Stamp,
    /// The value.
    pub value: T,
}

impl<T: Clone> Stamped<T> {
    /// Gives a value its stamp.
    pub fn new(stamp: Stamp, value: T) -> Self {
        Self { stamp, value }
    }

    /// Takes the other value if it is newer. Returns whether it is.
    pub(crate) fn keep_newer(&mut self, other: &Self) -> bool {
        let is_newer = other.stamp > self.stamp
            || planted(Bug::SiteLastArrivalWins) && other.stamp != self.stamp;
        if is_newer {
            self.clone_from(other);
        }
        is_newer
    }
}

/// Keeps the newer of two values, either of which may never have been written. Returns whether the own one has changed.
pub(crate) fn keep_newer<T: Clone>(
    own: &mut Option<Stamped<T>>,
    other: Option<&Stamped<T>>,
) -> bool {
    match (own, other) {
        (_, None) => false,
        (Some(own), Some(other)) => own.keep_newer(other),
        (own, other) => {
            *own = other.cloned();
            true
        }
    }
}

/// Keeps the greater of two values, and of equal ones the newer. Returns whether the own one has changed.
pub(crate) fn keep_greater<T: Copy + Ord>(
    own: &mut Option<Stamped<T>>,
    other: Option<Stamped<T>>,
) -> bool {
    let rank = |one: Option<Stamped<T>>| one.map(|one| (one.value, one.stamp));
    let is_greater = rank(other) > rank(*own);
    if is_greater {
        *own = other;
    }
    is_greater
}

/// Keeps the newer value under each name. Returns whether the own values have changed.
pub(crate) fn keep_each_newer<'o, K: Ord + Clone + 'o, T: Clone + 'o>(
    own: &mut BTreeMap<K, Stamped<T>>,
    others: impl IntoIterator<Item = (&'o K, &'o Stamped<T>)>,
) -> bool {
    let mut is_changed = false;
    for (name, other) in others {
        is_changed |= match own.get_mut(name) {
            Some(own) => own.keep_newer(other),
            None => own.insert(name.clone(), other.clone()).is_none(),
        };
    }
    is_changed
}

/// A row that is replaced as a whole. It has no value after its deletion.
pub type Record<T> = Stamped<Option<T>>;

impl<T: Clone> Row for Record<T> {
    fn merge(&mut self, other: &Self) -> bool {
        self.keep_newer(other)
    }

    fn stamps(&self) -> Vec<Stamp> {
        vec![self.stamp]
    }

    fn is_tombstone(&self) -> bool {
        self.value.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::vector::stamp;

    #[test]
    fn the_site_number_decides_between_changes_of_one_millisecond() {
        let written = Record::new(stamp(1, 5), Some("key"));
        let deleted = Record::new(stamp(2, 5), None);
        let (mut here, mut there) = (written, deleted);
        assert!(here.merge(&deleted) && !there.merge(&written));
        assert!(here == there && here.is_tombstone());
    }

    #[test]
    fn a_position_does_not_cover_a_row_from_before_stamps() {
        let vector = Vector::from_iter([stamp(1, 5)]);
        assert!(Record::new(stamp(1, 5), Some(1)).is_known_to(&vector));
        assert!(!Record::new(Stamp::default(), Some(1)).is_known_to(&vector));
    }
}
