//! Applies the restrictions of a change at once, while its grants wait for their round.
//!
//! ```text
//!   own value        stamp b    read for alice and bob
//!   interim value    stamp s-   read for alice             what both values allow
//!   received value   stamp s    read for alice and eve     replaces the interim value in its round
//! ```
//!
//! The interim value has the stamp just before the received stamp, so all sites and releases take it for an earlier change
//! of the sender: it is relayed, it conflicts with nothing that the sender knew, and it stays if the sender is lost. Two
//! sites can derive different interim values with one stamp. They then keep what both values allow.

use std::collections::BTreeMap;

use crate::bucket::Bucket;
use crate::row::Stamped;
use crate::settings::CREATION;
use crate::uniting::{BucketSide, MergedBucket};
use crate::vector::Stamp;

/// Returns a stamp between a change and all earlier entries of its site. No entry has enough changes to assign it.
#[must_use]
pub fn interim_stamp(change: Stamp) -> Stamp {
    if change.ordinal == u16::MAX {
        return change;
    }
    let (counter, is_first) = change.counter.overflowing_sub(1);
    Stamp {
        time_ms: change.time_ms.saturating_sub(u64::from(is_first)),
        counter,
        ordinal: u16::MAX,
        ..change
    }
}

/// Returns the value that replaces two values with one stamp, in whatever order a site has them. `stricter` returns its
/// second argument if that needs no change.
#[must_use]
pub fn break_tie<V: Ord>(one: &V, other: &V, stricter: impl Fn(&V, &V) -> V) -> V {
    let (low, high) = (one.min(other), one.max(other));
    let combined = stricter(low, high);
    if combined == *high {
        return combined;
    }
    let reversed = stricter(high, low);
    if reversed == *low { reversed } else { combined }
}

impl<V: Clone + Default + Ord> BucketSide<V> {
    /// Gives the result of a [merge](Self::merge) the stricter value of each setting that has one stamp at both sites.
    pub fn break_ties(
        &self,
        other: &Self,
        merged: &mut MergedBucket<V>,
        stricter: impl Fn(u32, Option<&V>, &V) -> Option<V>,
    ) {
        for (kind, setting) in &mut merged.row.settings {
            if let Some(own) = self.row.settings.get(kind)
                && let Some(received) = other.row.settings.get(kind)
                && own.stamp == received.stamp
                && own.value != received.value
                && *kind != CREATION
            {
                setting.value = break_tie(&own.value, &received.value, |earlier, later| {
                    stricter(*kind, Some(earlier), later).unwrap_or_default()
                });
            }
        }
    }

    /// Reduces the result of a [merge](Self::merge) to the restrictions of these kinds of settings, or returns `None` if
    /// it has none. `stricter` gets the kind and two values, each of which a bucket can lack, and returns its last argument
    /// if that needs no change.
    ///
    /// A stamp in the row claims that the site knows all earlier changes of the sender. The result therefore advances all of
    /// these kinds together, with the corrections of their conflicts.
    #[must_use]
    pub fn restrictions(
        &self,
        other: &Self,
        merged: MergedBucket<V>,
        kinds: &[u32],
        stricter: impl Fn(u32, Option<&V>, Option<&V>) -> Option<V>,
    ) -> Option<MergedBucket<V>> {
        let is_replaced = self.is_replaced_by(other);
        let cleared = merged.row.cleared.map(|cleared| cleared.value);
        let mut row: Bucket<V> = self.row.clone();
        let mut corrections = BTreeMap::new();
        let mut restricts = false;
        for &kind in kinds {
            let own = self.row.settings.get(&kind);
            let newest = merged.row.settings.get(&kind);
            let correction = merged.corrections.get(&kind);
            let present = own.map(|setting| &setting.value);
            let coming = correction.or(newest.map(|setting| &setting.value));
            restricts |= stricter(kind, coming, present).as_ref() != present;
            let removed = present.map(|_| V::default());
            let Some(value) = stricter(kind, present, coming).or(removed) else {
                continue;
            };
            if correction.is_some() {
                corrections.insert(kind, value);
                continue;
            }
            let stamp = match newest.filter(|_| !is_replaced) {
                Some(newest) if newest.value == value => Some(newest.stamp),
                Some(newest) => Some(interim_stamp(newest.stamp)),
                // The value ends when the new bucket clears the settings of this bucket.
                None => cleared,
            };
            if let Some(stamp) = stamp.max(own.map(|setting| setting.stamp)) {
                row.settings.insert(kind, Stamped::new(stamp, value));
            }
        }
        let mut creations = self.creations.clone();
        if !is_replaced {
            creations = merged.creations;
            if let Some(creation) = merged.row.settings.get(&CREATION) {
                row.settings.insert(CREATION, creation.clone());
            }
        }
        restricts.then_some(MergedBucket {
            row,
            creations,
            corrections,
            conflicts: merged.conflicts,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::vector::stamp;

    #[test]
    fn an_interim_stamp_lies_between_two_entries_of_a_site() {
        let first = stamp(1, 5);
        let second = Stamp {
            counter: 1,
            ..first
        };
        for (before, change) in [(stamp(1, 4), first), (first, second)] {
            let interim = interim_stamp(change);
            assert!(before < interim && interim < change && interim.site == 1);
            assert_eq!(interim_stamp(interim), interim);
        }
    }

    #[test]
    fn a_tie_has_one_result_in_both_orders() {
        let both = |one: &u8, other: &u8| one & other;
        assert_eq!((break_tie(&6, &3, both), break_tie(&3, &6, both)), (2, 2));
    }
}
