//! Finds the rows in which two sites differ, without the change log.
//!
//! Both sites cut their rows into ranges at the same names, and the receiver sends its sums. The sender answers page by
//! page with the rows of the ranges that the receiver does not have with the same sum.

use cairn_model::planted::{Bug, planted};

use crate::row::Row;
use crate::sum::{Sum, SumKey};
use crate::vector::Vector;

/// The names of rows between two borders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span<N> {
    /// The last name before the span, or `None` if it begins with the first row.
    pub after: Option<N>,
    /// The last name in the span, or `None` if it reaches to the end.
    pub last: Option<N>,
}

impl<N: AsRef<[u8]>> Span<N> {
    /// Returns the span between two names, of which an empty one is no border.
    pub fn between(after: N, last: N) -> Self {
        let [after, last] =
            [after, last].map(|name| Some(name).filter(|name| !name.as_ref().is_empty()));
        Self { after, last }
    }
}

impl<N: Ord> Span<N> {
    /// Returns whether a name is in the span.
    pub fn contains(&self, name: &N) -> bool {
        self.after.as_ref() < Some(name) && self.last.as_ref().is_none_or(|last| name <= last)
    }
}

/// A span with the sum of its rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range<N> {
    /// The names.
    pub span: Span<N>,
    /// The sum. It includes tombstones, because the vector of the receiver covers them after the comparison.
    pub sum: Sum,
}

impl<N: Ord> Range<N> {
    /// Returns whether the ranges of another site, in their order, show that it has the same rows in this span.
    pub fn is_among(&self, others: &[Self]) -> bool {
        let place = others.partition_point(|other| other.span.after < self.span.after);
        others.get(place) == Some(self)
    }
}

/// Cuts rows into ranges. Whether a range ends at a row depends only on the name of that row, so a row that one site
/// lacks changes only the ranges beside it.
#[derive(Debug)]
pub struct Cutter<'k, N> {
    key: &'k SumKey,
    zero_bits: u32,
    after: Option<N>,
    sum: Sum,
}

impl<'k, N: AsRef<[u8]> + Clone> Cutter<'k, N> {
    /// Begins after a name, or at the first row. On average, a range has 2^`zero_bits` rows.
    pub fn new(key: &'k SumKey, zero_bits: u32, after: Option<N>) -> Self {
        Self {
            key,
            zero_bits,
            after,
            sum: Sum::default(),
        }
    }

    /// Adds the next row in the order of the names. Returns the range that ends with it, if one does.
    pub fn push(&mut self, name: &N, row: &impl Row) -> Option<Range<N>> {
        if row.is_tombstone() && planted(Bug::SiteRangesWithoutTombstones) {
            return None;
        }
        let hash = self.key.hash_row(name.as_ref(), row);
        self.sum.0 = self.sum.0.wrapping_add(hash);
        let is_border = self.key.hash_name(name.as_ref()).trailing_zeros() >= self.zero_bits;
        is_border.then(|| self.end(Some(name.clone())))
    }

    /// Returns the last range, which reaches to the end and can be empty.
    pub fn finish(mut self) -> Range<N> {
        self.end(None)
    }

    fn end(&mut self, last: Option<N>) -> Range<N> {
        let after = std::mem::replace(&mut self.after, last.clone());
        Range {
            span: Span { after, last },
            sum: std::mem::take(&mut self.sum),
        }
    }
}

/// How far a receiver has compared its rows with those of one sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Comparison<N> {
    /// The last name of the pages so far, and what the sender had when it read any of them.
    pub reached: Option<(N, Vector)>,
}

impl<N> Default for Comparison<N> {
    fn default() -> Self {
        Self { reached: None }
    }
}

impl<N: Ord + Clone> Comparison<N> {
    /// Returns the name after which the next page begins.
    pub fn cursor(&self) -> Option<&N> {
        self.reached.as_ref().map(|(name, _)| name)
    }

    /// Notes that the rows of a page are merged. `vector` is the one in its head. After the last page, this returns the
    /// vector for [`Extent::Compared`](crate::Extent::Compared), and the next comparison begins at the first row.
    ///
    /// The sender goes on writing while it is compared, so only what it had for all pages is complete here.
    pub fn advance(&mut self, page: &Span<N>, vector: &Vector) -> Option<Vector> {
        if page.after.as_ref() != self.cursor() && !planted(Bug::SiteComparisonSkipsPages) {
            return None;
        }
        let known = match self.reached.take() {
            Some((_, known)) if !planted(Bug::SiteComparisonTakesLastVector) => known.meet(vector),
            _ => vector.clone(),
        };
        let Some(last) = &page.last else {
            return Some(known);
        };
        self.reached = Some((last.clone(), known));
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::row::Record;
    use crate::vector::stamp;

    fn ranges(numbers: impl Iterator<Item = u32>) -> Vec<Range<[u8; 4]>> {
        let key = SumKey::new([7; 16]);
        let (mut cutter, row) = (
            Cutter::new(&key, 6, None),
            Record::new(stamp(1, 1), Some(())),
        );
        let mut ranges: Vec<_> = numbers
            .filter_map(|number| cutter.push(&number.to_be_bytes(), &row))
            .collect();
        ranges.push(cutter.finish());
        ranges
    }

    #[test]
    fn a_missing_row_changes_only_the_ranges_beside_it() {
        let all = ranges(0..6_400);
        assert!((70..130).contains(&all.len()), "{}", all.len());
        let border = u32::from_be_bytes(all[10].span.last.unwrap());
        for (missing, expected) in [(border, 2), (border + 1, 1), (6_400, 0)] {
            let others = ranges((0..6_400).filter(|number| *number != missing));
            let differing: Vec<_> = all.iter().filter(|own| !own.is_among(&others)).collect();
            assert_eq!(differing.len(), expected);
            let is_inside = |range: &Range<_>| range.span.contains(&missing.to_be_bytes());
            assert!(differing.into_iter().take(1).all(is_inside));
        }
    }

    #[test]
    fn a_comparison_ends_with_what_the_sender_had_for_all_pages() {
        let page = |after, last| Span { after, last };
        let vector = |time_ms| Vector::from_iter([stamp(1, time_ms)]);
        let mut comparison = Comparison::default();
        assert_eq!(comparison.advance(&page(None, Some(1)), &vector(5)), None);
        // This page comes too early, and the next one was read before the first.
        assert_eq!(comparison.advance(&page(Some(2), None), &vector(1)), None);
        assert_eq!(
            comparison.advance(&page(Some(1), Some(2)), &vector(4)),
            None
        );
        assert_eq!(
            comparison.advance(&page(Some(2), None), &vector(9)),
            Some(vector(4))
        );
        assert_eq!(comparison.cursor(), None);
    }
}
