//! Checks whether a round has all its chunks, and merges its rows.

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_ROUNDS;
use cairn_model::limits;
use cairn_model::planted::{Bug, planted};
use cairn_sites::{Member, SiteVectors, Vector};
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{BucketRound, MergingRound, OwedKind, OwedVersion, SharedVersion};

use super::inbox::OpenInbox;
use super::needs::{self, Effect, Need};
use super::queue::{Queue, name_of, row_of};
use super::receiving::without_chunks;
use crate::apply::manifests::References;
use crate::apply::{Context, Stop, Transaction, stamps};
use crate::keyspace::chunk::ChunkKey;
use crate::keyspace::round::{QueuedKey, QueuedNameKey, QueuedRow};
use crate::sites::encoding::vector;
use crate::sites::progress::{self, Exchange};
use crate::sites::{self, RowOutcome, Source, buckets, forks, names, owed, urgent};

/// The rows that are read at once. A check mostly ends at one of the first.
const CHECK_STEP: usize = 4;
const MERGE_STEP: usize = 64;
/// The waiting rows of one version that are read. A round that was sealed again can have several.
const FORMS_MAX: usize = 16;
/// An entry ends after so many rows even within an entry of the sender. An atomic commit has fewer.
const ENTRY_ROWS_MAX: usize = 8 * limits::SITE_ROUND_ROWS_PER_ENTRY;

/// Whether another entry can go on with a queue now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Work {
    Remains,
    Ended,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Readiness {
    Ready,
    /// More rows must be checked.
    Unknown,
    LacksChunks,
}

/// A round during one entry.
struct RoundMerge<'a> {
    context: &'a Context,
    exchange: Exchange,
    queue: Queue,
    round: BucketRound,
    /// The vector of this site before the entry.
    own: Vector,
    /// The row of the bucket, until it is merged.
    bucket: Option<QueuedRow>,
}

/// Takes the round of a queue as far as one entry can. An abandoned queue is dropped once its round cannot go on.
pub(super) fn advance(
    txn: &mut Transaction<'_>,
    context: &Context,
    queue: Queue,
) -> Result<Work, Stop> {
    let exchange = progress::load(txn)?;
    let inbox = OpenInbox::of_queue(txn, &exchange.progress, &queue)?;
    let Some(round) = queue.row.round.clone() else {
        return match inbox {
            Some(_) => Ok(Work::Ended),
            None => queue.drop_rows(txn),
        };
    };
    // The deletions that a grant follows may be dropped, and the sponsor of a returning site may have forgotten a row.
    let is_unsafe = queue.has_grants() || exchange.progress.returning.is_some();
    if inbox.is_none() && is_unsafe && !round.is_merging {
        return queue.drop_rows(txn);
    }
    let mut merge = RoundMerge {
        context,
        own: exchange.progress.vector.clone(),
        exchange,
        queue,
        round,
        bucket: None,
    };
    let work = match (merge.check(txn)?, &inbox) {
        (Readiness::Ready, _) if merge.must_wait(txn)? => Work::Ended,
        (Readiness::Ready, _) => return merge.complete(txn, inbox),
        (Readiness::Unknown, _) => Work::Remains,
        (Readiness::LacksChunks, None) => return merge.queue.drop_rows(txn),
        (Readiness::LacksChunks, Some(inbox)) if merge.may_merge_part(inbox) => {
            merge.merge_ready_rows(txn)?
        }
        (Readiness::LacksChunks, Some(_)) => Work::Ended,
    };
    merge.store(txn);
    Ok(work)
}

impl RoundMerge<'_> {
    fn store(mut self, txn: &mut Transaction<'_>) {
        self.queue.row.round = Some(self.round);
        self.queue.store(txn);
    }

    /// Moves [`BucketRound::ready`] to the first row that lacks chunks.
    fn check(&mut self, txn: &Transaction<'_>) -> Result<Readiness, Stop> {
        let last = self.queue.row.last_with_chunks.clone();
        let last = last.min(self.round.last.clone());
        // A peer without rounds keeps no chunks, so its busy keys would stop all deletions.
        let level = self.exchange.levels.get(&Member(self.queue.row.member));
        let keeps_for_owed = level.is_none_or(|level| *level >= LEVEL_OF_ROUNDS);
        let (mut checked, mut step) = (0, CHECK_STEP);
        while checked < limits::SITE_ROUND_ROWS_PER_ENTRY {
            let rows = self
                .queue
                .rows_between(txn, &self.round.ready, &last, step)?;
            for (place, row) in &rows {
                match needs::of(txn, row, &self.round)? {
                    Need::Chunks => return Ok(Readiness::LacksChunks),
                    Need::Unreadable => self.round.has_owed |= keeps_for_owed,
                    Need::Nothing => {}
                }
                self.round.ready = stamps::stored(Some(place.position));
            }
            if rows.len() < step {
                self.round.ready = self.round.last.clone();
                return Ok(Readiness::Ready);
            }
            checked += step;
            step *= 2;
        }
        Ok(Readiness::Unknown)
    }

    fn must_wait(&self, txn: &Transaction<'_>) -> Result<bool, Stop> {
        if self.round.is_merging {
            return Ok(false);
        }
        let is_long = self.queue.row.rows > limits::SITE_ROWS_PER_ENTRY as u64;
        let is_crowded = self.exchange.merging.len() >= limits::SITE_MERGING_MAX;
        Ok(is_long && is_crowded || self.queue.awaits_removals(txn)?)
    }

    /// No client sees the buckets of a joining site, and they are complete when it opens. If its only source is lost, the
    /// operator can still take what has arrived.
    fn may_merge_part(&self, inbox: &OpenInbox) -> bool {
        let progress = &self.exchange.progress;
        let is_new = progress.is_joining && progress.returning.is_none();
        let is_hidden = is_new && progress.peers.len() == 1 && inbox.awaits(&self.queue.row.first);
        is_hidden || planted(Bug::ExchangeOrderIgnored)
    }

    /// Merges the next rows of a round that has all its chunks.
    fn complete(
        mut self,
        txn: &mut Transaction<'_>,
        inbox: Option<OpenInbox>,
    ) -> Result<Work, Stop> {
        let work = self.merge_ready_rows(txn)?;
        let name = self.queue.row.name.clone().unwrap_or_default();
        let listed = MergingRound {
            member: self.queue.row.member,
            bucket: name.bucket,
            owner: name.owner,
            inbox: name.inbox,
        };
        if work == Work::Remains {
            if !std::mem::replace(&mut self.round.is_merging, true) {
                self.exchange.merging.push(listed);
                progress::store(txn, &self.exchange)?;
                forks::refresh(txn, &self.queue.key.bucket)?;
            }
            self.store(txn);
            return Ok(Work::Remains);
        }
        self.merge_bucket(txn)?;
        self.exchange.merging.retain(|other| *other != listed);
        let Self {
            context,
            mut exchange,
            mut queue,
            round,
            ..
        } = self;
        let is_abandoned = inbox.is_none();
        if let Some(mut inbox) = inbox {
            inbox.note_round(&queue.row.first, &round.followed);
            inbox.complete(context, &mut exchange)?;
            inbox.store(txn);
        }
        progress::store(txn, &exchange)?;
        buckets::keep_if_needed(txn, context, &exchange.progress, &queue.key.bucket)?;
        forks::refresh(txn, &queue.key.bucket)?;
        if round.followed.is_empty() {
            txn.delete(&queue.key);
            return Ok(Work::Ended);
        }
        queue.row.round = None;
        queue.row.first = round.followed;
        queue.row.done = round.last;
        queue.row.complete = round.vector;
        queue.row.complete_ms = round.time_ms;
        queue.store(txn);
        Ok(if is_abandoned {
            Work::Remains
        } else {
            Work::Ended
        })
    }

    /// Merges rows up to [`BucketRound::ready`], and stops where an entry of the sender has ended.
    fn merge_ready_rows(&mut self, txn: &mut Transaction<'_>) -> Result<Work, Stop> {
        self.bucket = txn.get(&QueuedKey::of_sealed_bucket(self.queue.id))?;
        let (mut count, mut entry) = (0, 0);
        loop {
            let (done, ready) = (&self.queue.row.done, &self.round.ready);
            let rows = self.queue.rows_between(txn, done, ready, MERGE_STEP)?;
            let is_last = rows.len() < MERGE_STEP;
            for (place, row) in rows {
                let belongs_to_previous = match row_of(&row) {
                    Some(Row::Version(version)) => {
                        std::mem::replace(&mut entry, version.entry) == entry && entry != 0
                    }
                    other => matches!(other, Some(Row::Annotation(_))),
                };
                let is_full = || {
                    count >= limits::SITE_ROUND_ROWS_PER_ENTRY
                        || txn.changed_rows::<ChunkKey>() >= limits::ENTRY_CHUNK_COUNTERS_MAX / 2
                };
                if count >= ENTRY_ROWS_MAX || count > 0 && !belongs_to_previous && is_full() {
                    return Ok(Work::Remains);
                }
                if let RowOutcome::Unfinished = self.merge_waiting(txn, &row)? {
                    return Ok(Work::Remains);
                }
                self.queue.row.done = stamps::stored(Some(place.position));
                self.queue.remove(txn, place, row)?;
                count += 1;
            }
            if is_last {
                return Ok(Work::Ended);
            }
        }
    }

    fn source(&self, sender: &Vector) -> Source {
        Source {
            sender: Member(self.queue.row.member),
            newest: sender.newest().unwrap_or_default(),
            references: References::Held,
        }
    }

    fn merge(
        &mut self,
        txn: &mut Transaction<'_>,
        row: Row,
        sender: &Bytes,
    ) -> Result<RowOutcome, Stop> {
        let sender = &vector(sender)?;
        let source = self.source(sender);
        let later = self.later_rows(txn, &row)?;
        let own = &self.own;
        let vectors = SiteVectors { own, sender };
        let outcome =
            sites::merge_row(txn, self.context, &mut self.exchange, source, vectors, row)?;
        // When these rows arrived, this site lacked the grants that they revoke, or the version that they lock.
        for queued in later {
            let sender = &vector(&queued.vector)?;
            let (source, vectors) = (self.source(sender), SiteVectors { own, sender });
            match row_of(&queued) {
                Some(Row::Bucket(bucket)) => {
                    urgent::restrict_bucket(txn, self.context, source, vectors, bucket)?;
                }
                Some(Row::Version(version)) => {
                    urgent::restrict_version(txn, self.context, source, vectors, version)?;
                }
                _ => {}
            }
        }
        Ok(outcome)
    }

    /// The later forms of a bucket or a version, which wait for the next round.
    fn later_rows(&self, txn: &Transaction<'_>, row: &Row) -> Result<Vec<QueuedRow>, Stop> {
        let mut later = Vec::new();
        if self.round.followed.is_empty() {
            return Ok(later);
        }
        let bucket = QueuedKey::of_later_bucket(self.queue.id);
        match (row, name_of(bucket, row)) {
            (Row::Bucket(_), _) => later.extend(txn.get(&bucket)?),
            (Row::Version(_), Some(name)) => {
                for (other, _) in txn.scan::<QueuedNameKey>(&name.keys_of_name(), FORMS_MAX)? {
                    if !self.queue.is_sealed(other.row.position) {
                        later.extend(txn.get(&other.row)?);
                    }
                }
            }
            _ => {}
        }
        Ok(later)
    }

    fn merge_bucket(&mut self, txn: &mut Transaction<'_>) -> Result<(), Stop> {
        if let Some(queued) = self.bucket.take()
            && let Some(row) = queued.row.and_then(|row| row.row)
        {
            txn.delete(&QueuedKey::of_sealed_bucket(self.queue.id));
            self.merge(txn, row, &queued.vector)?;
        }
        Ok(())
    }

    /// The settings of a bucket come last, because they can grant access to what the round deletes. But a new row needs
    /// the bucket in which it was written.
    fn create_bucket(&mut self, txn: &mut Transaction<'_>) -> Result<(), Stop> {
        let Some(Row::Bucket(received)) = self.bucket.as_ref().and_then(row_of) else {
            return Ok(());
        };
        let key = &self.queue.key.bucket;
        let own = txn.get(key)?.and_then(|row| row.bucket).unwrap_or_default();
        if own.stamp != received.stamp || names::find(txn, key)?.is_none() {
            self.merge_bucket(txn)?;
        }
        Ok(())
    }

    fn merge_waiting(
        &mut self,
        txn: &mut Transaction<'_>,
        queued: &QueuedRow,
    ) -> Result<RowOutcome, Stop> {
        let Some(row) = row_of(queued).filter(|_| !needs::is_skipped(queued, &self.round)) else {
            return Ok(RowOutcome::Merged);
        };
        let is_missing = needs::of(txn, queued, &self.round)? != Need::Nothing;
        let mut row = row.clone();
        match &mut row {
            Row::Version(version) if version.owed.is_some() => {
                let (source, complete_ms) =
                    (self.source(&Vector::default()), self.queue.row.complete_ms);
                owed::add_relayed(txn, self.context, source, (**version).clone(), complete_ms)?;
                return Ok(RowOutcome::Merged);
            }
            Row::Version(version) => {
                if version.domain != 0 {
                    self.create_bucket(txn)?;
                }
                if let Some(kind) = self.why_owed(txn, version, is_missing)? {
                    return self.owe(txn, kind, (**version).clone(), false);
                }
                match &queued.attached {
                    Some(content) => version.content = Some(content.clone()),
                    None => row = without_chunks(row),
                }
            }
            Row::Annotation(annotation) => match (&queued.attached, needs::wanted(queued)) {
                (Some(content), _) => annotation.content = Some(content.clone()),
                (None, Some(version)) if is_missing => {
                    return self.owe(txn, OwedKind::Unreadable, version, true);
                }
                // Its version is gone.
                (None, Some(_)) => return Ok(RowOutcome::Merged),
                (None, None) => {}
            },
            Row::BucketSnapshot(snapshot) if snapshot.deleted.is_empty() => {
                self.create_bucket(txn)?;
            }
            _ => {}
        }
        self.merge(txn, row, &queued.vector)
    }

    fn why_owed(
        &self,
        txn: &Transaction<'_>,
        version: &SharedVersion,
        is_missing: bool,
    ) -> Result<Option<OwedKind>, Stop> {
        if is_missing {
            return Ok(Some(OwedKind::Unreadable));
        }
        if !self.round.has_owed {
            return Ok(None);
        }
        Ok(match needs::effect(txn, version)? {
            Effect::Keeps | Effect::Succeeds => None,
            Effect::Replaces => Some(OwedKind::Replacement),
            Effect::Deletes => Some(OwedKind::Deletion),
        })
    }

    fn owe(
        &self,
        txn: &mut Transaction<'_>,
        kind: OwedKind,
        version: SharedVersion,
        lacks_annotations: bool,
    ) -> Result<RowOutcome, Stop> {
        let row = OwedVersion {
            kind: kind.into(),
            version: Some(version),
            member: self.queue.row.member,
            complete_ms: self.queue.row.complete_ms,
            lacks_annotations,
            ..OwedVersion::default()
        };
        owed::add(txn, self.context, self.source(&Vector::default()), row)?;
        Ok(RowOutcome::Merged)
    }
}
