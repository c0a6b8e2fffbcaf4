//! Requests and deltas, as the gateways of two sites would make and apply them.

use std::ops::Bound;

use cairn_sites::{
    Cutter, Extent, Head, Member, Plan, Range, Refusal, Request, Row as _, Span, Stamp,
};

use crate::rows::{AnyRow, Name};
use crate::site::Site;

/// A range has two rows on average, so that a small site has several.
const ZERO_BITS: u32 = 1;

/// The sums of the receiver, from the name after which the next page begins.
#[derive(Clone, Debug)]
pub(crate) struct Sums {
    after: Option<Name>,
    ranges: Vec<Range<Name>>,
}

#[derive(Clone, Debug)]
pub(crate) enum Reach {
    Log(Extent),
    Page(Span<Name>),
}

#[derive(Clone, Debug)]
pub(crate) struct Delta {
    head: Head,
    reach: Reach,
    rows: Vec<(Name, AnyRow)>,
    may_know: u128,
}

#[derive(Clone, Debug)]
pub(crate) enum Message {
    Request(Request, Option<Sums>),
    /// The log of this sender does not reach back, so the receiver must send sums.
    SumsNeeded(Member),
    Delta(Delta),
}

impl Site {
    pub(crate) fn request(&self, peer: Member, compares: bool) -> Message {
        let sums = compares.then(|| {
            let after = self
                .comparisons
                .get(&peer)
                .and_then(|one| one.cursor().copied());
            let ranges = self.ranges(after);
            Sums { after, ranges }
        });
        Message::Request(self.progress.request(), sums)
    }

    /// Deals with a message, and returns the answer with its receiver. An answer covers up to `limit` changes or ranges.
    pub(crate) fn receive(
        &mut self,
        message: &Message,
        limit: usize,
    ) -> Result<Option<(Member, Message)>, Refusal> {
        Ok(match message {
            Message::Request(request, sums) => {
                Some((request.from, self.answer(request, sums.as_ref(), limit)?))
            }
            Message::SumsNeeded(peer) => Some((*peer, self.request(*peer, true))),
            Message::Delta(delta) => self.apply(delta).map(|()| None)?,
        })
    }

    fn ranges(&self, after: Option<Name>) -> Vec<Range<Name>> {
        let mut cutter = Cutter::new(&self.key, ZERO_BITS, after);
        let rows = self.rows.range((
            after.map_or(Bound::Unbounded, Bound::Excluded),
            Bound::Unbounded,
        ));
        let mut ranges: Vec<_> = rows
            .filter_map(|(name, stored)| cutter.push(name, &stored.row))
            .collect();
        ranges.push(cutter.finish());
        ranges
    }

    fn answer(
        &self,
        request: &Request,
        sums: Option<&Sums>,
        limit: usize,
    ) -> Result<Message, Refusal> {
        let (head, plan) = self.progress.plan(request)?;
        let (reach, names) = match (sums, plan) {
            (Some(sums), _) => self.page(sums, limit),
            (None, Plan::Log(after)) => self.changes(after, limit),
            (None, Plan::Compare) => return Ok(Message::SumsNeeded(self.member)),
        };
        let rows = names
            .into_iter()
            .filter_map(|name| Some((name, self.get(name)?)));
        let rows = rows.filter(|(_, row)| !row.is_known_to(&request.vector));
        let bucket = |name: Name, row: &AnyRow| match row {
            AnyRow::Version(version) if !version.is_tombstone() => {
                self.bucket(name.number())
                    .filter(|one| one.goes_with_versions(&request.vector))?;
                let name = Name::bucket(name.number());
                Some((name, self.get(name)?))
            }
            _ => None,
        };
        let rows = rows.flat_map(|(name, row)| bucket(name, row).into_iter().chain([(name, row)]));
        Ok(Message::Delta(Delta {
            head,
            reach,
            rows: rows.map(|(name, row)| (name, row.clone())).collect(),
            may_know: self.may_know,
        }))
    }

    fn changes(&self, after: Stamp, limit: usize) -> (Reach, Vec<Name>) {
        let mut rest = self.log.iter().filter(|(position, _)| *position > after);
        let read: Vec<_> = rest.by_ref().take(limit).collect();
        let extent = match (read.last(), rest.next()) {
            (Some((position, _)), Some(_)) => Extent::Part(*position),
            _ => Extent::Whole,
        };
        (
            Reach::Log(extent),
            read.iter().map(|(_, name)| *name).collect(),
        )
    }

    fn page(&self, sums: &Sums, limit: usize) -> (Reach, Vec<Name>) {
        let mut ranges = self.ranges(sums.after);
        ranges.truncate(limit);
        let span = Span {
            after: sums.after,
            last: ranges.last().and_then(|range| range.span.last),
        };
        ranges.retain(|range| !range.is_among(&sums.ranges));
        let differs = |name: &Name| ranges.iter().any(|range| range.span.contains(name));
        (
            Reach::Page(span),
            self.rows.keys().copied().filter(differs).collect(),
        )
    }

    fn apply(&mut self, delta: &Delta) -> Result<(), Refusal> {
        let newest = self.progress.admit(&delta.head, self.now_ms)?;
        self.raise_clock(newest);
        self.may_know |= delta.may_know;
        for (name, received) in &delta.rows {
            let merged = match self.get(*name).cloned() {
                Some(mut own) => own.merge(received).then_some(own),
                None => Some(received.clone()),
            };
            if let Some(row) = merged {
                let position = self.tick();
                self.write(*name, row, position);
            }
        }
        let extent = match &delta.reach {
            Reach::Log(extent) => Some(extent.clone()),
            Reach::Page(span) => {
                let comparison = self.comparisons.entry(delta.head.from).or_default();
                comparison
                    .advance(span, &delta.head.vector)
                    .map(Extent::Compared)
            }
        };
        if let Some(extent) = extent {
            self.progress.applied(&delta.head, &extent);
        }
        Ok(())
    }
}
