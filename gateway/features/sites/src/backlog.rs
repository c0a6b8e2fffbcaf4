//! The deltas of one sender whose positions are not stored yet.
//!
//! Small versions pass large ones, so rows are merged in any order. The position of a delta is stored only when its rows and
//! those of all earlier deltas are merged. The vector therefore never covers a row that is missing.

use std::collections::VecDeque;

use cairn_model::planted::{Bug, planted};
use cairn_wire::metadata::site_delta::Extent;
use cairn_wire::metadata::{ComparedPage, SiteHead};

use crate::position::vector;

#[derive(Debug, Default)]
pub(crate) struct DeltaBacklog {
    steps: VecDeque<Step>,
    /// The number of the last step.
    last: u64,
}

/// One delta, or several that follow each other.
#[derive(Clone, Debug, PartialEq)]
struct Step {
    number: u64,
    /// The versions that are still being transferred.
    open: usize,
    head: SiteHead,
    extent: Extent,
}

impl DeltaBacklog {
    pub(crate) fn len(&self) -> usize {
        self.steps.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Adds a delta with `open` versions that are not merged yet. Returns the number for [`DeltaBacklog::finish`].
    pub(crate) fn push(&mut self, head: SiteHead, extent: Extent, open: usize) -> u64 {
        self.last += 1;
        self.steps.push_back(Step {
            number: self.last,
            open,
            head,
            extent,
        });
        self.last
    }

    /// Notes that a version of a delta is merged.
    pub(crate) fn finish(&mut self, number: u64) {
        let place = self.steps.partition_point(|step| step.number < number);
        if let Some(step) = self
            .steps
            .get_mut(place)
            .filter(|step| step.number == number)
        {
            step.open -= 1;
        }
    }

    /// Returns the next position that can be stored.
    pub(crate) fn due(&self) -> Option<(SiteHead, Extent)> {
        let first = self
            .steps
            .front()
            .filter(|step| step.open == 0 || planted(Bug::ExchangePositionFirst))?;
        Some((first.head.clone(), first.extent.clone()))
    }

    /// Notes that the position from [`DeltaBacklog::due`] is stored.
    pub(crate) fn stored(&mut self) {
        self.steps.pop_front();
    }

    /// Joins finished deltas to those before them, so that a long transfer does not make the backlog grow.
    pub(crate) fn compact(&mut self) {
        for mut step in std::mem::take(&mut self.steps) {
            while step.open == 0
                && let Some(joined) = self
                    .steps
                    .back()
                    .and_then(|before| before.followed_by(&step))
            {
                self.steps.pop_back();
                step = joined;
            }
            self.steps.push_back(step);
        }
    }
}

impl Step {
    /// Returns one step that has the effect of this one and the next, if there is one.
    fn followed_by(&self, next: &Self) -> Option<Self> {
        // The vector of a sender goes back if it is restored.
        if !vector(&next.head.vector).covers_all(&vector(&self.head.vector)) {
            return None;
        }
        let (head, extent) = match (&self.extent, &next.extent) {
            // A comparison ends with what the sender had for all of its pages.
            (Extent::Page(first), Extent::Page(second))
                if first.last == second.after && !first.last.is_empty() =>
            {
                (
                    &self.head,
                    Extent::Page(ComparedPage {
                        after: first.after.clone(),
                        last: second.last.clone(),
                    }),
                )
            }
            (Extent::Part(_), Extent::Part(_))
            | (Extent::Part(_) | Extent::Whole(_), Extent::Whole(_)) => {
                (&next.head, next.extent.clone())
            }
            _ => return None,
        };
        let head = SiteHead {
            basis: self.head.basis.clone(),
            ..head.clone()
        };
        Some(Self {
            head,
            extent,
            ..*self
        })
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use cairn_sites::{Stamp, Vector};

    use super::*;

    fn at(time_ms: u64) -> Bytes {
        Vector::from_iter([Stamp {
            time_ms,
            site: 1,
            ..Stamp::default()
        }])
        .to_bytes()
        .into()
    }

    fn head(basis: u64, sender: u64) -> SiteHead {
        SiteHead {
            basis: at(basis),
            vector: at(sender),
            ..SiteHead::default()
        }
    }

    fn page(after: &'static str, last: &'static str) -> Extent {
        Extent::Page(ComparedPage {
            after: after.into(),
            last: last.into(),
        })
    }

    #[test]
    fn no_position_is_due_before_all_earlier_versions_are_merged() {
        let mut backlog = DeltaBacklog::default();
        let large = backlog.push(head(0, 9), Extent::Part(at(1)), 1);
        let small = backlog.push(head(1, 9), Extent::Part(at(2)), 1);
        backlog.finish(small);
        backlog.compact();
        assert_eq!(backlog.due(), None);
        backlog.finish(large);
        assert_eq!(backlog.due(), Some((head(0, 9), Extent::Part(at(2)))));
    }

    #[test]
    fn the_backlog_does_not_grow_behind_a_long_transfer() {
        let mut backlog = DeltaBacklog::default();
        backlog.push(head(0, 1), Extent::Whole(true), 1);
        for time in 1..100 {
            backlog.push(head(time, time + 1), Extent::Part(at(time)), 0);
            backlog.compact();
            assert_eq!(
                backlog.len(),
                2,
                "a part must not drop the vector of a whole delta"
            );
            backlog.push(head(time, time + 1), Extent::Whole(true), 0);
            backlog.compact();
        }
        backlog.finish(1);
        assert_eq!(
            (backlog.len(), backlog.due()),
            (1, Some((head(0, 100), Extent::Whole(true))))
        );
    }

    #[test]
    fn pages_are_joined_with_the_vector_of_the_first_unless_the_sender_was_restored() {
        let mut backlog = DeltaBacklog::default();
        backlog.push(head(0, 5), page("", "a"), 0);
        backlog.push(head(0, 6), page("a", "b"), 0);
        backlog.push(head(0, 4), page("b", ""), 0);
        backlog.compact();
        assert_eq!(
            (backlog.len(), backlog.due()),
            (2, Some((head(0, 5), page("", "b"))))
        );
    }
}
