//! The inbox of a peer: how far its rows are received, and when the vector of the site may follow.

use bytes::Bytes;
use cairn_model::RowVersion;
use cairn_model::planted::{Bug, planted};
use cairn_sites::{Comparison, Extent, Head, Member, Progress, Span};
use cairn_wire::metadata::{Inbox, SiteMoment, site_delta};

use super::queue::Queue;
use crate::apply::{ApplyError, Context, Stop, Transaction, malformed, stamps};
use crate::keyspace::round::{InboxKey, QueueKey};
use crate::keyspace::site::SharedBucketKey;
use crate::sites::encoding::{self, vector, vector_bytes};
use crate::sites::joining;
use crate::sites::progress::Exchange;

/// An inbox that is not abandoned.
pub(crate) struct OpenInbox {
    pub(crate) member: u32,
    pub(crate) row: Inbox,
}

/// Reads a position that a row of a round has stored.
pub(in crate::sites) fn position(bytes: &[u8]) -> Result<RowVersion, Stop> {
    RowVersion::from_bytes(bytes)
        .ok_or_else(|| ApplyError::Inconsistent("a position of a round is not 12 bytes").into())
}

/// Draws a position.
pub(in crate::sites) fn draw(txn: &mut Transaction<'_>) -> Bytes {
    stamps::stored(Some(txn.next_version()))
}

impl OpenInbox {
    pub(crate) fn read(
        txn: &Transaction<'_>,
        progress: &Progress,
        member: u32,
    ) -> Result<Option<Self>, Stop> {
        let is_peer = progress.peers.contains_key(&Member(member));
        let row = txn.get(&InboxKey(member))?;
        let row = row.filter(|row| is_peer && row.receiver == progress.member.0);
        Ok(row.map(|row| Self { member, row }))
    }

    /// The inbox that has a queue, unless that is abandoned.
    pub(crate) fn of_queue(
        txn: &Transaction<'_>,
        progress: &Progress,
        queue: &Queue,
    ) -> Result<Option<Self>, Stop> {
        let inbox = Self::read(txn, progress, queue.row.member)?;
        Ok(inbox.filter(|inbox| inbox.row.id == queue.key.inbox.to_bytes()[..]))
    }

    pub(super) fn begin(txn: &mut Transaction<'_>, progress: &Progress, member: u32) -> Self {
        let row = Inbox {
            receiver: progress.member.0,
            id: draw(txn),
            ..Inbox::default()
        };
        Self { member, row }
    }

    pub(super) fn store(&self, txn: &mut Transaction<'_>) {
        txn.put(&InboxKey(self.member), &self.row);
    }

    pub(crate) fn id(&self) -> Result<RowVersion, Stop> {
        position(&self.row.id)
    }

    pub(super) fn queue(
        &self,
        txn: &Transaction<'_>,
        bucket: &SharedBucketKey,
    ) -> Result<Option<Queue>, Stop> {
        if self.row.queues == 0 {
            return Ok(None);
        }
        let (inbox, bucket) = (self.id()?, bucket.clone());
        Queue::read(txn, QueueKey { inbox, bucket })
    }

    /// The vector of the peer at its last moment.
    pub(super) fn latest_vector(&self) -> Bytes {
        let head = self.row.latest.as_ref().and_then(|one| one.head.as_ref());
        head.map(|head| head.vector.clone()).unwrap_or_default()
    }

    /// The moment to which all rows of a queue lead, if there is one and they may become a round.
    pub(crate) fn moment_of(&self, queue: &Queue) -> Option<&SiteMoment> {
        let moment = self.row.latest.as_ref()?;
        let unsettled = &moment.head.as_ref()?.unsettled;
        let is_whole = queue.row.last < moment.position || planted(Bug::ExchangeSealsEarly);
        let is_merging = queue.row.round.as_ref().is_some_and(|one| one.is_merging);
        (is_whole && !is_merging && !unsettled.contains(&queue.key.bucket.name)).then_some(moment)
    }

    /// Notes that the rows of a delta are received.
    pub(super) fn pass(&mut self, head: &Head, extent: site_delta::Extent) -> Result<(), Stop> {
        let mut received = vector(&self.row.received)?;
        let mut comparison = Comparison::default();
        match extent {
            site_delta::Extent::Whole(true) => {
                received.join(&head.vector);
            }
            site_delta::Extent::Whole(false) => return Ok(()),
            site_delta::Extent::Part(end) => {
                let end = encoding::stamp(&end)?;
                if !head.vector.covers(end) {
                    return malformed("a delta ends after the vector of its sender");
                }
                received.include(end);
            }
            site_delta::Extent::Page(page) => {
                if !self.row.cursor.is_empty() {
                    let compared = vector(&self.row.compared)?;
                    comparison.reached = Some((self.row.cursor.clone(), compared));
                }
                let span = Span::between(page.after, page.last);
                if let Some(compared) = comparison.advance(&span, &head.vector) {
                    received.join(&compared);
                }
            }
        }
        let (cursor, compared) = comparison.reached.unwrap_or_default();
        self.row.cursor = cursor;
        self.row.compared = vector_bytes(&compared);
        self.row.received = vector_bytes(&received);
        Ok(())
    }

    /// Notes that all rows up to a moment are received. Only one moment is awaited at a time, so that a long round does
    /// not make the inbox grow.
    pub(super) fn reach(&mut self, moment: SiteMoment) {
        if self.row.awaited.is_none() {
            self.row.awaited = Some(moment.clone());
            self.row.awaited_queues = self.row.queues;
        }
        self.row.latest = Some(moment);
    }

    /// Whether the awaited moment waits for a queue whose oldest change has arrived at `first`.
    pub(super) fn awaits(&self, first: &Bytes) -> bool {
        let awaited = self.row.awaited.as_ref();
        !first.is_empty() && awaited.is_some_and(|moment| *first < moment.position)
    }

    /// Notes that a queue has merged a round. `first` and `next` are the positions of its oldest change before and
    /// afterwards. The queue is gone if `next` is empty.
    pub(super) fn note_round(&mut self, first: &Bytes, next: &Bytes) {
        if self.awaits(first) && !self.awaits(next) {
            self.row.awaited_queues = self.row.awaited_queues.saturating_sub(1);
        }
        if next.is_empty() {
            self.row.queues = self.row.queues.saturating_sub(1);
        }
    }

    /// Moves the vector of the site to the newest moment that no queue holds back.
    pub(super) fn complete(
        &mut self,
        context: &Context,
        exchange: &mut Exchange,
    ) -> Result<(), Stop> {
        let moment = if self.row.queues == 0 || planted(Bug::ExchangePositionFirst) {
            self.row.awaited = None;
            self.row.latest.clone()
        } else {
            let is_due = self.row.awaited_queues == 0;
            self.row.awaited.take_if(|_| is_due)
        };
        let Some(moment) = moment else {
            return Ok(());
        };
        let head = encoding::head(&moment.head.unwrap_or_default())?;
        exchange.progress.applied(&head, &Extent::Whole);
        self.row.complete_ms = self.row.complete_ms.max(moment.time_ms);
        joining::note_caught_up(context, exchange)
    }
}
