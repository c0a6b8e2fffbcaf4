//! Decides for each row of a delta whether it is merged at once or waits in a queue.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_model::limits;
use cairn_model::planted::{Bug, planted};
use cairn_sites::{Head, Row as _, SiteVectors, Vector};
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::site_delta::Extent;
use cairn_wire::metadata::{ReceiveDelta, Refusal, Reply, SharedRecord, SiteHead, SiteMoment};

use super::inbox::{self, OpenInbox};
use super::queue::{self, Queue};
use super::{needs, staging};
use crate::apply::{Context, Stop, Transaction, malformed};
use crate::keyspace::round::InboxKey;
use crate::keyspace::site::SharedBucketKey;
use crate::sites::encoding::{self, vector};
use crate::sites::progress::{self, Exchange};
use crate::sites::{
    self, Source, annotations, buckets, grants, returning, urgent, version_row, versions, withheld,
};

/// The rows of a delta, in the order in which they are dealt with.
#[derive(Default)]
struct SortedRows {
    /// Members, accounts and keys, which the other rows need.
    urgent: Vec<Row>,
    buckets: BTreeMap<SharedBucketKey, Vec<Row>>,
    records: Vec<SharedRecord>,
}

impl SortedRows {
    fn of(rows: impl IntoIterator<Item = Option<Row>>) -> Result<Self, Stop> {
        let mut sorted = Self::default();
        for row in rows {
            let Some(row) = row else {
                return malformed(sites::UNKNOWN_ROW);
            };
            let bucket = match &row {
                Row::Bucket(one) => buckets::checked_key(&one.name, &one.owner)?,
                Row::Version(one) => buckets::checked_key(&one.bucket, &one.bucket_owner)?,
                Row::BucketSnapshot(one) => buckets::checked_key(&one.bucket, &one.bucket_owner)?,
                Row::Annotation(one) => annotations::version_of(one)?.bucket,
                Row::Record(record) => {
                    sorted.records.push(record.clone());
                    continue;
                }
                Row::Member(_)
                | Row::Account(_)
                | Row::AccessKey(_)
                | Row::EncryptionKey(_)
                | Row::LocalBucket(_)
                | Row::Forgotten(_) => {
                    sorted.urgent.push(row);
                    continue;
                }
            };
            sorted.buckets.entry(bucket).or_default().push(row);
        }
        Ok(sorted)
    }
}

/// A delta while its rows are received.
struct Reception<'a> {
    context: &'a Context,
    exchange: Exchange,
    head: Head,
    message: SiteHead,
    /// The vector of this site before the delta.
    own: Vector,
    /// The time up to which a bucket without a queue is complete.
    complete_ms: u64,
    /// The queues that the delta has begun.
    begun: Vec<SharedBucketKey>,
}

pub(super) fn receive(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: ReceiveDelta,
) -> Result<Reply, Stop> {
    let mut delta = command.delta.unwrap_or_default();
    if delta.rows.len() > limits::SITE_ROWS_PER_ENTRY {
        return malformed("too many rows for one entry");
    }
    // A row can wait in a queue before it is merged.
    for row in &mut delta.rows {
        if let Some(Row::Version(version)) = &mut row.row {
            versions::drop_later_attributes(context, version)?;
        }
    }
    let exchange = progress::load(txn)?;
    let message = delta.head.unwrap_or_default();
    let mut head = encoding::head(&message)?;
    // The rows that the delta leaves out may still be in the inbox.
    let basis = std::mem::take(&mut head.basis);
    sites::admit(txn, context, &exchange, &head, &message)?;
    returning::check_delta(&exchange, &delta.rows, true)?;
    let rows = SortedRows::of(delta.rows.into_iter().map(|row| row.row))?;
    let mut reception = Reception {
        context,
        own: exchange.progress.vector.clone(),
        exchange,
        head,
        message,
        complete_ms: command.previous_ms,
        begun: Vec::new(),
    };
    if command.only_urgent {
        reception.take_urgent(txn, rows)?;
        if delta.extent.is_some() {
            let positions = vector(&reception.message.positions)?;
            reception.exchange.hear(&reception.head, positions);
        }
        return progress::store(txn, &reception.exchange).map(|()| Reply::default());
    }
    let Some(mut inbox) = reception.open_inbox(txn, &command.revision, &basis)? else {
        return Ok(Reply::default());
    };
    let is_whole = delta.extent == Some(Extent::Whole(true));
    let merged = reception.take(txn, &mut inbox, rows, is_whole)?;
    inbox.row.revision = inbox::draw(txn);
    if let Some(extent) = delta.extent {
        reception.pass(&mut inbox, extent)?;
    }
    if is_whole {
        reception.reach_moment(txn, &mut inbox, command.time_ms)?;
    }
    inbox.store(txn);
    progress::store(txn, &reception.exchange)?;
    for bucket in &merged {
        buckets::keep_if_needed(txn, context, &reception.exchange.progress, bucket)?;
    }
    Ok(Reply {
        version: inbox.row.revision,
        ..Reply::default()
    })
}

impl Reception<'_> {
    /// Returns the inbox for which the delta was requested. It is abandoned instead if the peer has gone back to an
    /// earlier state, because the peer no longer has the chunks of the waiting rows.
    fn open_inbox(
        &mut self,
        txn: &mut Transaction<'_>,
        revision: &Bytes,
        basis: &Vector,
    ) -> Result<Option<OpenInbox>, Stop> {
        let (progress, member) = (&self.exchange.progress, self.head.from.0);
        let inbox = match OpenInbox::read(txn, progress, member)? {
            Some(inbox) => inbox,
            None => OpenInbox::begin(txn, progress, member),
        };
        let mut received = vector(&inbox.row.received)?;
        if inbox.row.revision != *revision {
            let why = "the delta was requested for another state of the inbox";
            return Err(Stop::Refused(Refusal::RowChanged, why.to_owned()));
        }
        if !self.head.vector.covers_all(&received) {
            txn.delete(&InboxKey(member));
            return Ok(None);
        }
        received.join(&self.own);
        if !received.covers_all(basis) && !planted(Bug::SiteGapAccepted) {
            return Err(sites::refusal(cairn_sites::Refusal::Gap));
        }
        // An inbox that has just begun does not know what the previous moment has brought.
        let latest_ms = inbox.row.latest.as_ref().map(|moment| moment.time_ms);
        self.complete_ms = match latest_ms {
            Some(latest_ms) => self.complete_ms.max(latest_ms),
            None => vector(&self.message.positions)?
                .meet(&self.own)
                .newest()
                .map_or(0, |stamp| stamp.time_ms),
        };
        Ok(Some(inbox))
    }

    fn merge(&mut self, txn: &mut Transaction<'_>, row: Row) -> Result<(), Stop> {
        let vectors = SiteVectors {
            own: &self.own,
            sender: &self.head.vector,
        };
        let source = Source::of(&self.head);
        sites::merge_row(txn, self.context, &mut self.exchange, source, vectors, row).map(drop)
    }

    /// Applies the revocations and locks in a row that is merged later.
    fn restrict(&self, txn: &mut Transaction<'_>, row: &Row) -> Result<(), Stop> {
        let vectors = SiteVectors {
            own: &self.own,
            sender: &self.head.vector,
        };
        let source = Source::of(&self.head);
        match row {
            Row::Bucket(bucket) => {
                source.check(buckets::of_message(bucket)?.stamps())?;
                withheld::supersede(txn, source, bucket)?;
                urgent::restrict_bucket(txn, self.context, source, vectors, bucket)
            }
            Row::Version(version) => {
                let (_, stored) = versions::of_message((**version).clone())?;
                source.check(version_row::read(&stored)?.stamps())?;
                urgent::restrict_version(txn, self.context, source, vectors, version)
            }
            _ => Ok(()),
        }
    }

    /// Applies the revocations in a record, and returns whether only grants are left.
    fn may_wait(&self, txn: &mut Transaction<'_>, record: &SharedRecord) -> Result<bool, Stop> {
        grants::may_wait(txn, self.context, Source::of(&self.head), record)
    }

    /// Applies the revocations in the waiting records of an account again. A new denial in a group or a policy can apply
    /// through a membership or an attachment that waits.
    fn revisit_records(
        &mut self,
        txn: &mut Transaction<'_>,
        account: &SharedBucketKey,
    ) -> Result<(), Stop> {
        let inbox = OpenInbox::read(txn, &self.exchange.progress, self.head.from.0)?;
        let queue = inbox.map(|inbox| inbox.queue(txn, account)).transpose()?;
        let Some(mut queue) = queue.flatten() else {
            return Ok(());
        };
        let most = limits::COUNT_OBJECTS_PER_ENTRY;
        let mut rows = queue.rows_between(txn, &queue.row.done, &queue.row.last, most)?;
        // Groups pass the denials of their policies on to users, so the higher kinds come first.
        rows.sort_by_key(|(_, queued)| match queue::row_of(queued) {
            Some(Row::Record(row)) => row.record.as_ref().map(|one| Reverse(one.kind)),
            _ => None,
        });
        for (place, queued) in rows {
            if let Some(Row::Record(record)) = queue::row_of(&queued).cloned()
                && !self.may_wait(txn, &record)?
            {
                let vectors = SiteVectors {
                    own: &self.own,
                    sender: &vector(&queued.vector)?,
                };
                let (source, row) = (Source::of(&self.head), Row::Record(record));
                sites::merge_row(txn, self.context, &mut self.exchange, source, vectors, row)?;
                queue.remove(txn, place, queued)?;
            }
        }
        queue.store(txn);
        Ok(())
    }

    fn take_urgent(&mut self, txn: &mut Transaction<'_>, rows: SortedRows) -> Result<(), Stop> {
        for row in rows.urgent {
            self.merge(txn, row)?;
        }
        for row in rows.buckets.values().flatten() {
            self.restrict(txn, row)?;
        }
        for record in rows.records {
            let (account, may_deny) = (account_of(&record), grants::may_deny(txn, &record)?);
            if !self.may_wait(txn, &record)? {
                self.merge(txn, Row::Record(record))?;
            }
            if may_deny {
                self.revisit_records(txn, &account)?;
            }
        }
        Ok(())
    }

    /// Merges or stores all rows. Returns the buckets whose rows are merged.
    fn take(
        &mut self,
        txn: &mut Transaction<'_>,
        inbox: &mut OpenInbox,
        rows: SortedRows,
        is_whole: bool,
    ) -> Result<Vec<SharedBucketKey>, Stop> {
        if inbox.row.queues == 0 {
            inbox.row.complete_ms = inbox.row.complete_ms.max(self.complete_ms);
        }
        for row in rows.urgent {
            self.merge(txn, row)?;
        }
        let mut merged = Vec::new();
        for (bucket, rows) in rows.buckets {
            let is_round = is_whole
                && !self.message.unsettled.contains(&bucket.name)
                && inbox.queue(txn, &bucket)?.is_none();
            if is_round && fit_into_entry(txn, &rows)? {
                for row in rows {
                    self.merge(txn, without_chunks(row))?;
                }
                merged.push(bucket);
            } else {
                self.enqueue(txn, inbox, bucket, rows)?;
            }
        }
        for record in rows.records {
            let (account, now) = (account_of(&record), inbox::draw(txn));
            let may_deny = inbox.row.queues > 0 && grants::may_deny(txn, &record)?;
            let must_wait = inbox.row.queues > 0
                && queue::has_removals(txn, inbox.id()?, &account.owner, &now)?
                && self.may_wait(txn, &record)?;
            if must_wait {
                self.enqueue(txn, inbox, account.clone(), vec![Row::Record(record)])?;
            } else {
                self.merge(txn, Row::Record(record))?;
            }
            if may_deny {
                // The queues that this delta has begun must be found.
                inbox.store(txn);
                self.revisit_records(txn, &account)?;
            }
        }
        Ok(merged)
    }

    fn enqueue(
        &mut self,
        txn: &mut Transaction<'_>,
        inbox: &mut OpenInbox,
        bucket: SharedBucketKey,
        rows: Vec<Row>,
    ) -> Result<(), Stop> {
        let mut queue = match inbox.queue(txn, &bucket)? {
            Some(queue) => queue,
            None => {
                self.begun.push(bucket.clone());
                Queue::begin(txn, inbox, bucket, self.complete_ms)?
            }
        };
        let progress = &self.exchange.progress;
        let is_first_copy =
            progress.is_joining && progress.returning.is_none() && inbox.row.latest.is_none();
        for row in rows {
            // The clients of a store that joins with data must learn that the name is taken. The bucket stays closed.
            if is_first_copy && matches!(row, Row::Bucket(_)) {
                self.merge(txn, row.clone())?;
            }
            if planted(Bug::ExchangeDeletionPassesCopy)
                && matches!(&row, Row::Version(version) if version.domain == 0)
            {
                self.merge(txn, row.clone())?;
            }
            self.restrict(txn, &row)?;
            staging::add(txn, &mut queue, row, &self.message.vector)?;
        }
        queue.store(txn);
        Ok(())
    }

    fn pass(&mut self, inbox: &mut OpenInbox, extent: Extent) -> Result<(), Stop> {
        let (exchange, head) = (&mut self.exchange, &self.head);
        exchange.hear(head, vector(&self.message.positions)?);
        exchange.levels.insert(head.from, self.message.sender_level);
        inbox.pass(head, extent)
    }

    /// Notes the end of the sender's log. New queues are sealed at once, which saves the gateway an entry.
    fn reach_moment(
        &mut self,
        txn: &mut Transaction<'_>,
        inbox: &mut OpenInbox,
        time_ms: u64,
    ) -> Result<(), Stop> {
        inbox.reach(SiteMoment {
            head: Some(self.message.clone()),
            position: inbox.row.revision.clone(),
            time_ms,
        });
        for bucket in &self.begun {
            if let Some(mut queue) = inbox.queue(txn, bucket)?
                && let Some(moment) = inbox.moment_of(&queue)
            {
                queue.seal(txn, moment)?;
                queue.store(txn);
            }
        }
        inbox.complete(self.context, &mut self.exchange)
    }
}

/// The name of the queue in which a record waits.
fn account_of(record: &SharedRecord) -> SharedBucketKey {
    SharedBucketKey {
        name: String::new(),
        owner: record.account.clone(),
    }
}

/// Whether the rows can be merged in this entry. An annotation can need several.
fn fit_into_entry(txn: &Transaction<'_>, rows: &[Row]) -> Result<bool, Stop> {
    for row in rows {
        let is_owed = matches!(row, Row::Version(version) if version.owed.is_some());
        if is_owed || matches!(row, Row::Annotation(_)) || needs::missing_bytes(txn, row)?.is_some()
        {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Leaves out the chunks of a version that this site does not need.
pub(super) fn without_chunks(mut row: Row) -> Row {
    if let Row::Version(version) = &mut row {
        let content = &mut version.content;
        content.take_if(|content| crate::apply::manifests::manifest_of(content).is_some());
    }
    row
}
