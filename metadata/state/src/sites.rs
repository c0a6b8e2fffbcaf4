//! The commands and queries of a cluster that is one of several sites. `cairn_sites` decides, and these modules read and write
//! the rows (`docs/internals/sites.md`).
//!
//! The rest of the crate sees only the [`hooks`], and the functions that carry out these commands and answer these queries.

mod access;
mod account_row;
mod accounts;
mod annotations;
mod bucket_snapshots;
mod buckets;
mod conflicts;
mod denials;
mod encoding;
mod forgotten;
mod forks;
mod grants;
mod histories;
mod holds;
pub(crate) mod hooks;
mod joining;
mod kms_keys;
mod leaving;
mod local_buckets;
mod losers;
mod members;
mod names;
mod null_versions;
mod owed;
mod progress;
pub(crate) mod query;
mod restrictions;
mod returning;
mod rounds;
mod serving;
mod sums;
mod tombstones;
mod uniting;
mod urgent;
mod version_row;
mod versioning;
mod versions;
mod withheld;

use std::collections::BTreeSet;

use cairn_model::format_version::LEVEL_OF_SAFE_MERGES;
use cairn_model::{RowVersion, limits};
use cairn_sites::{Extent, Head, Member, SiteVectors, Span, Stamp};
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{
    Bucket, ChangeRecord, MergeDelta, Refusal, Reply, SharedRow, SiteHead, site_delta,
};

use self::account_row::SharedAccountRow;
use self::progress::Exchange;
use crate::apply::manifests::References;
use crate::apply::{Context, Stop, Transaction, changes, malformed, reply_with};
use crate::keyspace::site::SharedBucketKey;

pub(crate) use buckets::put_options;
pub(crate) use members::change as change_members;
pub(crate) use rounds::change as change_rounds;
pub(crate) use tombstones::purge as purge_tombstones;

// These are private, so that ordinary commands cannot branch on them.
impl Context {
    /// Whether the cluster is one of several sites. Then deletions leave tombstones.
    fn is_site(&self) -> bool {
        self.cluster.as_ref().is_some_and(|cluster| cluster.is_site)
    }

    /// Whether other sites get the changes of a bucket.
    fn shares(&self, bucket: &Bucket) -> bool {
        self.is_site() && !bucket.is_local
    }

    /// Whether a bucket can have versions of other sites. A key can then have several, also without versioning.
    fn has_merged(&self, bucket: &Bucket) -> bool {
        let cluster = self.cluster.as_ref();
        self.shares(bucket) || cluster.is_some_and(|cluster| !cluster.former_numbers.is_empty())
    }

    /// Whether the cluster is a site that has reached [`LEVEL_OF_SAFE_MERGES`].
    fn merges_safely(&self) -> bool {
        self.is_site() && self.has_level(LEVEL_OF_SAFE_MERGES)
    }
}

/// Where a row that is being merged comes from.
#[derive(Clone, Copy)]
struct Source {
    sender: Member,
    /// The newest stamp that the sender had.
    newest: Stamp,
    /// How the content of the row refers to its chunks.
    references: References,
}

impl Source {
    /// The source of the rows of a delta.
    fn of(head: &Head) -> Self {
        Self {
            sender: head.from,
            newest: head.vector.newest().unwrap_or_default(),
            references: References::New,
        }
    }

    /// The source of a row that this site has made from two conflicting ones.
    fn own(self) -> Self {
        Self {
            sender: Member(0),
            ..self
        }
    }

    /// Refuses a row with a stamp that its sender cannot have had. The clock would stay below it.
    fn check(self, stamps: impl IntoIterator<Item = Stamp>) -> Result<(), Stop> {
        if stamps.into_iter().all(|stamp| stamp <= self.newest) {
            Ok(())
        } else {
            malformed("a row is newer than the vector of its sender")
        }
    }

    /// Logs a change that the delta makes, and returns its position.
    fn log(
        self,
        txn: &mut Transaction<'_>,
        context: &Context,
        record: ChangeRecord,
    ) -> Result<RowVersion, Stop> {
        let (position, sender) = (txn.next_version(), self.sender.0);
        changes::log_at(
            txn,
            context,
            position,
            ChangeRecord { sender, ..record },
            None,
        )?;
        Ok(position)
    }
}

/// Merges the rows of a delta, and notes how far it reaches.
pub(crate) fn merge(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: MergeDelta,
) -> Result<Reply, Stop> {
    let delta = command.delta.unwrap_or_default();
    if delta.rows.len() > limits::SITE_ROWS_PER_ENTRY {
        return malformed("too many rows for one entry");
    }
    let mut exchange = progress::load(txn)?;
    let message = delta.head.unwrap_or_default();
    let head = encoding::head(&message)?;
    admit(txn, context, &exchange, &head, &message)?;
    returning::check_delta(&exchange, &delta.rows, delta.extent.is_some())?;
    let MergedRows {
        touched,
        is_complete,
    } = merge_rows(txn, context, &mut exchange, &head, delta.rows)?;
    if let Some(reached) = delta.extent.filter(|_| is_complete) {
        exchange.hear(&head, encoding::vector(&message.positions)?);
        if bucket_snapshots::exist(context) {
            exchange.levels.insert(head.from, message.sender_level);
        }
        if let Some(extent) = extent(&mut exchange, &head, reached)? {
            exchange.progress.applied(&head, &extent);
            joining::note_caught_up(context, &mut exchange)?;
        }
    }
    progress::store(txn, &exchange)?;
    for key in &touched {
        buckets::keep_if_needed(txn, context, &exchange.progress, key)?;
    }
    Ok(reply_with(u64::from(!is_complete)))
}

/// Refuses a delta whose rows must not be merged. Otherwise the clock of this site passes all their stamps.
fn admit(
    txn: &mut Transaction<'_>,
    context: &Context,
    exchange: &Exchange,
    head: &Head,
    message: &SiteHead,
) -> Result<(), Stop> {
    if message.level > context.cluster()?.level {
        let why = format!(
            "the other site sends rows of feature level {}, so this one must be upgraded",
            message.level
        );
        return Err(Stop::Refused(Refusal::TooSoon, why));
    }
    // The stamp of the entry is the wall time. State-machine time can have followed other sites.
    let newest = exchange
        .progress
        .admit(head, context.stamp_ms)
        .map_err(refusal)?;
    if newest.time_ms >= txn.counters().time_ms {
        txn.set_time(newest.time_ms + 1, txn.counters().clock_suspended);
    }
    returning::check_age(
        txn,
        &exchange.progress,
        head.vector.newest().unwrap_or_default(),
    )
}

struct MergedRows {
    /// The buckets of the rows.
    touched: BTreeSet<SharedBucketKey>,
    /// Whether no row needs another entry.
    is_complete: bool,
}

fn merge_rows(
    txn: &mut Transaction<'_>,
    context: &Context,
    exchange: &mut Exchange,
    head: &Head,
    rows: Vec<SharedRow>,
) -> Result<MergedRows, Stop> {
    let source = Source::of(head);
    let vectors = SiteVectors {
        own: &exchange.progress.vector.clone(),
        sender: &head.vector,
    };
    let mut touched = BTreeSet::new();
    let mut is_complete = true;
    for row in rows {
        match row.row {
            // Only one row of an entry may copy shared annotations.
            Some(Row::Annotation(_)) if !is_complete => {}
            Some(Row::Forgotten(row)) if exchange.progress.is_checking() => {
                is_complete = is_complete && forgotten::drop_row(txn, context, source, head, &row)?;
            }
            Some(row) => match merge_row(txn, context, exchange, source, vectors, row)? {
                RowOutcome::Merged => {}
                RowOutcome::InBucket(key) => touched.extend([key]),
                RowOutcome::Unfinished => is_complete = false,
            },
            None => return malformed(UNKNOWN_ROW),
        }
    }
    Ok(MergedRows {
        touched,
        is_complete,
    })
}

const UNKNOWN_ROW: &str = "a row of an unknown kind";

enum RowOutcome {
    Merged,
    /// The row is merged, and may decide whether its bucket stays.
    InBucket(SharedBucketKey),
    /// The row needs another entry.
    Unfinished,
}

fn merge_row(
    txn: &mut Transaction<'_>,
    context: &Context,
    exchange: &mut Exchange,
    source: Source,
    vectors: SiteVectors<'_>,
    row: Row,
) -> Result<RowOutcome, Stop> {
    let merge_parts =
        |txn: &mut Transaction<'_>, row| histories::merge(txn, context, source, vectors, row);
    match row {
        Row::Bucket(row) => {
            return withheld::merge_bucket(txn, context, source, vectors, row)
                .map(RowOutcome::InBucket);
        }
        Row::Version(row) => {
            return versions::merge(txn, context, source, vectors, *row).map(RowOutcome::InBucket);
        }
        Row::BucketSnapshot(row) if bucket_snapshots::exist(context) => {
            return bucket_snapshots::merge(txn, context, source, *row).map(RowOutcome::InBucket);
        }
        Row::Member(row) => members::merge(txn, context, exchange, source, &row)?,
        Row::LocalBucket(row) => local_buckets::merge(txn, context, source, row)?,
        Row::Account(row) => merge_parts(txn, SharedAccountRow::Account(row))?,
        Row::Record(row) => merge_parts(txn, SharedAccountRow::Record(row))?,
        Row::AccessKey(row) => merge_parts(txn, SharedAccountRow::AccessKey(row))?,
        Row::EncryptionKey(row) => kms_keys::merge(txn, context, source, row)?,
        Row::Annotation(row) => {
            if !annotations::merge(txn, context, source, *row)? {
                return Ok(RowOutcome::Unfinished);
            }
        }
        Row::BucketSnapshot(_) | Row::Forgotten(_) => return malformed(UNKNOWN_ROW),
    }
    Ok(RowOutcome::Merged)
}

/// Returns how far a delta reaches, unless it is a page of a comparison that goes on.
fn extent(
    exchange: &mut Exchange,
    head: &Head,
    extent: site_delta::Extent,
) -> Result<Option<Extent>, Stop> {
    Ok(match extent {
        site_delta::Extent::Whole(is_whole) => is_whole.then_some(Extent::Whole),
        site_delta::Extent::Part(position) => match encoding::stamp(&position)? {
            position if head.vector.covers(position) => Some(Extent::Part(position)),
            _ => return malformed("a delta ends after the vector of its sender"),
        },
        site_delta::Extent::Page(page) => {
            let comparison = exchange.comparisons.entry(head.from).or_default();
            comparison
                .advance(&Span::between(page.after, page.last), &head.vector)
                .map(Extent::Compared)
        }
    })
}

fn refusal(refusal: cairn_sites::Refusal) -> Stop {
    let kind = match refusal {
        cairn_sites::Refusal::Ahead { .. } | cairn_sites::Refusal::Joining => Refusal::TooSoon,
        _ => Refusal::RowChanged,
    };
    Stop::Refused(kind, refusal.to_string())
}

/// Goes on with the work that follows when a cluster becomes a site, shares a bucket or leaves.
pub(crate) fn visit_versions(txn: &mut Transaction<'_>, context: &Context) -> Result<Reply, Stop> {
    let cluster = context.cluster()?;
    if !cluster.site_rows_from.is_empty() {
        return leaving::delete_next(txn);
    }
    if cluster.is_summing {
        return sums::add_next(txn);
    }
    let has_more = joining::visit_buckets(txn, context)?;
    let mut reply = local_buckets::stamp_next(txn, context)?;
    reply.number |= u64::from(has_more);
    Ok(reply)
}
