//! The metadata audit: counts references and compares the counts with those that the rows have. It
//! only reads, and every step uses the same view of the store.
//!
//! ```text
//!  counted                                      compared with
//!    rows that share a manifest                   the `0x40` row of the manifest
//!    references to a chunk                        the `0x50` row of the chunk
//!    pages that a manifest should have            the `0x41` rows that exist
//!    parts of uploads                             the `0x32` rows that exist
//!    small objects                                the `0x34` rows that exist
//!    annotations                                  the `0x37` rows that exist
//!    versions, by bucket and by account           the `0x24` and `0x25` rows
//!    changes                                      the `0x02` and `0x61` rows
//!    chunks without references                    the `0x51` rows that exist
//!    chunks, by partition                         the `0x58` and `0x59` rows
//! ```
//!
//! In addition, each row is checked against the one that belongs to it: the name of a bucket, the
//! end of a lease, the second row of a pin, the account of an access key, the index keys of a chunk
//! with missing shards.
//!
//! # Memory
//!
//! The audit needs the same memory for a store of any size. A
//! [`tally`] only adds up hashes in `2^MARK_GROUP_BITS` groups. If the sum of a group shows a
//! difference, another pass over the rows finds the items that differ. At most these are kept:
//!
//! - `MARK_SHARED_MAX` shared manifests. Further ones are looked up.
//! - `MARK_ITEMS_MAX` items of groups that differ. Groups beyond that are counted as
//!   [`AuditReport::unnamed`].
//! - `MARK_NAMED_MAX` discrepancies.
//!
//! So one pass is enough for a store without discrepancies, and two for any other.
//!
//! # What it cannot find
//!
//! - A condemned incarnation that is not the current one of its chunk. No other row mentions it.
//! - Two rows that share a manifest without a `0x40` row, if both have added references to the
//!   chunks. Each releases its own references later, so nothing is lost. If only one of them has
//!   added references, the audit reports the chunks.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use cairn_keyspace::{KeyKind, RowError};
use cairn_model::limits;
use cairn_store::{StoreError, View};

mod annotations;
mod balances;
mod bucket_snapshots;
mod chunk_index;
mod discrepancy;
mod indexes;
mod references;
mod shared;
mod tally;
mod usage;
mod versions;

pub use discrepancy::Discrepancy;

use chunk_index::IndexCheck;
use references::Run;
use shared::Shared;
use tally::Tally;
use usage::Counted;

/// The number of rows in a step of [`audit`], which does everything at once.
const STEP: usize = 1 << 20;

/// The result of an audit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditReport {
    /// The number of rows of each kind, by the first byte of their keys.
    pub rows: BTreeMap<u8, u64>,
    /// The first `limits::MARK_NAMED_MAX` discrepancies.
    pub discrepancies: Vec<Discrepancy>,
    /// The number of all discrepancies that were found.
    pub total: u64,
    /// The number of groups with a difference that were not examined, because the memory was used
    /// up. Each has at least one more discrepancy.
    pub unnamed: u64,
}

impl AuditReport {
    /// Whether nothing is wrong.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        self.total == 0 && self.unnamed == 0
    }

    /// The number of all rows.
    #[must_use]
    pub fn rows_seen(&self) -> u64 {
        self.rows.values().sum()
    }

    fn note(&mut self, discrepancy: Discrepancy, named_max: usize) {
        self.total += 1;
        if self.discrepancies.len() < named_max {
            self.discrepancies.push(discrepancy);
        }
    }
}

/// Audits all rows of a view.
///
/// # Errors
/// The store fails. A row that cannot be decoded is a discrepancy and not an error.
pub fn audit(view: &dyn View) -> Result<AuditReport, StoreError> {
    let mut audit = Audit::begin(view)?;
    while !audit.step(view, STEP)? {}
    Ok(audit.into_report())
}

/// The most that is kept in memory. Tests use small bounds.
#[derive(Clone, Copy, Debug)]
pub struct AuditBounds {
    /// The items of groups that differ.
    pub items: usize,
    /// The shared manifests.
    pub shared: usize,
    /// The discrepancies that are named.
    pub named: usize,
}

/// Why a row cannot be used.
#[derive(Debug)]
enum Fault {
    Store(StoreError),
    Unreadable,
}

impl From<StoreError> for Fault {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

impl From<RowError> for Fault {
    fn from(_: RowError) -> Self {
        Self::Unreadable
    }
}

/// An audit in progress. Every step must get the view with which it was begun.
#[derive(Debug)]
pub struct Audit {
    bounds: AuditBounds,
    report: AuditReport,
    /// Where the next step begins.
    position: Bound<Bytes>,
    tally: Tally,
    shared: Shared,
    /// The pages that were read last.
    run: Option<Run>,
    /// The bucket of the current objects, and its domain.
    bucket: Option<(u64, Option<u64>)>,
    /// The usage of the bucket whose versions were read last.
    counted: Option<Counted>,
    index: IndexCheck,
    /// The number of rows that this step has read.
    read: usize,
}

impl Audit {
    /// Begins an audit.
    ///
    /// # Errors
    /// The store fails.
    pub fn begin(view: &dyn View) -> Result<Self, StoreError> {
        let bounds = AuditBounds {
            items: limits::MARK_ITEMS_MAX,
            shared: limits::MARK_SHARED_MAX,
            named: limits::MARK_NAMED_MAX,
        };
        Self::within(view, bounds)
    }

    /// Begins an audit with other bounds.
    ///
    /// # Errors
    /// The store fails.
    pub fn within(view: &dyn View, bounds: AuditBounds) -> Result<Self, StoreError> {
        Ok(Self {
            bounds,
            report: AuditReport::default(),
            position: start(),
            tally: Tally::sums(),
            shared: Shared::load(view, bounds.shared)?,
            run: None,
            bucket: None,
            counted: None,
            index: IndexCheck::begin(view)?,
            read: 0,
        })
    }

    /// Reads about `rows` more rows, and returns whether the audit is finished. A step reads more
    /// rows if the last one has many pages.
    ///
    /// # Errors
    /// The store fails.
    pub fn step(&mut self, view: &dyn View, rows: usize) -> Result<bool, StoreError> {
        self.read = 0;
        let from = self.position.clone();
        for row in view.scan(from.as_ref().map(Bytes::as_ref), Bound::Unbounded) {
            let (key, value) = row?;
            self.read += 1;
            self.take(view, &key, &value)?;
            self.position = Bound::Excluded(key);
            if self.read >= rows {
                return Ok(false);
            }
        }
        self.end_pass(view)
    }

    /// The number of rows that the first pass has seen so far.
    #[must_use]
    pub fn rows_seen(&self) -> u64 {
        self.report.rows_seen()
    }

    /// The result so far.
    #[must_use]
    pub fn into_report(self) -> AuditReport {
        self.report
    }

    /// Whether this is the first pass, which also checks each row by itself.
    fn is_first_pass(&self) -> bool {
        matches!(self.tally, Tally::Sums(_))
    }

    /// Reports a discrepancy of the current row, in the first pass only.
    fn wrong(&mut self, discrepancy: Discrepancy) {
        if self.is_first_pass() {
            self.report.note(discrepancy, self.bounds.named);
        }
    }

    /// Reports a discrepancy of a manifest, which each row that shares it may find.
    fn wrong_once(&mut self, discrepancy: Discrepancy) {
        if !self.report.discrepancies.contains(&discrepancy) {
            self.wrong(discrepancy);
        }
    }

    fn take(&mut self, view: &dyn View, key: &Bytes, value: &Bytes) -> Result<(), StoreError> {
        let Some(kind) = key.first().copied() else {
            return Ok(());
        };
        if self.is_first_pass() {
            *self.report.rows.entry(kind).or_default() += 1;
        }
        let mut taken = self.count_references(view, kind, key, value);
        if taken.is_ok() {
            taken = self.record_row(view, kind, key, value);
        }
        if taken.is_ok() && self.is_first_pass() {
            taken = self.check_row(view, kind, key, value);
        }
        if taken.is_ok() && self.is_first_pass() {
            taken = self.check_bucket_snapshots(view, kind, key, value);
        }
        match taken {
            Ok(()) => Ok(()),
            Err(Fault::Store(error)) => Err(error),
            Err(Fault::Unreadable) => {
                self.wrong(Discrepancy::Unreadable { key: key.clone() });
                Ok(())
            }
        }
    }

    /// Ends a pass, and returns whether it was the last.
    fn end_pass(&mut self, view: &dyn View) -> Result<bool, StoreError> {
        self.end_run();
        self.end_usage();
        if self.is_first_pass() {
            self.check_log(view)?;
            self.end_totals();
            for discrepancy in self.shared.differences() {
                self.report.note(discrepancy, self.bounds.named);
            }
        }
        if self.end_tally(view)? {
            return Ok(true);
        }
        self.shared = Shared::load(view, self.bounds.shared)?;
        self.position = start();
        Ok(false)
    }

    /// Begins the search for the items that differ, if any do. Returns whether the audit is
    /// finished.
    fn end_tally(&mut self, view: &dyn View) -> Result<bool, StoreError> {
        match &mut self.tally {
            Tally::Sums(sums) => {
                let groups = sums.differing();
                let done = groups.is_empty();
                self.tally = Tally::items(groups, self.bounds.items);
                Ok(done)
            }
            Tally::Items(items) => {
                self.report.unnamed += items.unnamed();
                for (item, balance) in items.differing() {
                    if let Some(found) = balances::name(view, item, balance)? {
                        self.report.note(found, self.bounds.named);
                    }
                }
                // A sum has differed. No item shows it if rows share a manifest and disagree about its extents.
                if self.report.is_clean() {
                    self.report.unnamed = 1;
                }
                Ok(true)
            }
        }
    }
}

/// The first key after the rows of the Raft host.
fn start() -> Bound<Bytes> {
    Bound::Included(Bytes::from_static(&[0x01]))
}

fn decode<K: KeyKind>(key: &Bytes, value: &Bytes) -> Result<(K, K::Row), Fault> {
    Ok((K::decode(key)?, K::decode_row(value)?))
}

fn get<K: KeyKind>(view: &dyn View, key: &K) -> Result<Option<K::Row>, Fault> {
    match view.get(&key.encode())? {
        Some(value) => Ok(Some(K::decode_row(&value)?)),
        None => Ok(None),
    }
}

fn has<K: KeyKind>(view: &dyn View, key: &K) -> Result<bool, StoreError> {
    Ok(view.get(&key.encode())?.is_some())
}
