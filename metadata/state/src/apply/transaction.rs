//! Collects the row changes of a batch of entries. Later reads see them, and the changes of a
//! refused command are dropped.

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use crate::query::bucket_snapshots::BucketSnapshotBorders;
use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_STAMPS;
use cairn_model::{RowVersion, TimedVersion};
use cairn_store::{Batch, BatchOverlay, Change, Row, StoreError, View, prefix_end};

use super::ApplyError;
use super::history_gaps::LastRemoval;
use crate::keyspace::KeyKind;
use crate::keyspace::bucket::{BucketKey, BucketNameKey};
use crate::keyspace::cluster::{ClusterKey, ClusterRow, CountersKey, CountersRow};
use crate::keyspace::session::SessionKey;
use crate::keyspace::usage::{AccountUsageKey, BucketUsageKey};

type Changes = BTreeMap<Vec<u8>, Change>;

/// Whether most entries of a batch read the same few rows of this kind.
const fn is_hot<K: KeyKind>() -> bool {
    matches!(
        K::PREFIX,
        ClusterKey::PREFIX
            | SessionKey::PREFIX
            | BucketNameKey::PREFIX
            | BucketKey::PREFIX
            | BucketUsageKey::PREFIX
            | AccountUsageKey::PREFIX
    )
}

/// Row changes on top of a view of the store.
pub(crate) struct Transaction<'a> {
    view: &'a dyn View,
    /// The [hot](is_hot) rows that were read, with all changes so far. Each is decoded once per batch.
    decoded: RefCell<BTreeMap<Vec<u8>, Arc<dyn Any + Send + Sync>>>,
    /// The changes of earlier entries.
    past: Changes,
    /// The changes of this entry that are kept.
    kept: Changes,
    /// The changes of the command that is being applied.
    open: Changes,
    counters: CountersRow,
    /// The counters without the changes of the command that is being applied.
    counters_kept: CountersRow,
    counters_stored: CountersRow,
    numbering: Numbering,
    ordinal: u16,
    /// The position of the last change that the command has logged.
    pub(crate) logged: Option<RowVersion>,
    /// The snapshots that the command has read last. It can delete many versions of one bucket.
    pub(crate) borders: Option<BucketSnapshotBorders>,
    pub(super) last_removal: Option<LastRemoval>,
}

/// What the row versions of an entry consist of, besides their ordinals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Numbering {
    /// The generation and a counter of entries.
    Counted { generation: u16 },
    /// The time of the entry and the place where it is applied.
    Timed { site: u32, group: u8 },
}

impl Numbering {
    /// The numbering that the cluster row asks for.
    fn of(cluster: Option<&ClusterRow>) -> Result<Self, ApplyError> {
        let Some(cluster) = cluster else {
            return Ok(Self::Counted { generation: 0 });
        };
        if cluster.has_level(LEVEL_OF_STAMPS) {
            let group = u8::try_from(cluster.group)
                .map_err(|_| ApplyError::Inconsistent("shard group beyond u8"))?;
            let site = cluster.site;
            return Ok(Self::Timed { site, group });
        }
        let generation = u16::try_from(cluster.generation)
            .map_err(|_| ApplyError::Inconsistent("generation beyond u16"))?;
        Ok(Self::Counted { generation })
    }
}

impl<'a> Transaction<'a> {
    /// A transaction without changes.
    ///
    /// # Errors
    /// The store fails, or its rows cannot be read.
    pub(crate) fn new(view: &'a dyn View) -> Result<Self, ApplyError> {
        let mut txn = Self {
            view,
            decoded: RefCell::default(),
            past: Changes::new(),
            kept: Changes::new(),
            open: Changes::new(),
            counters: CountersRow::default(),
            counters_kept: CountersRow::default(),
            counters_stored: CountersRow::default(),
            numbering: Numbering::Counted { generation: 0 },
            ordinal: 0,
            logged: None,
            borders: None,
            last_removal: None,
        };
        txn.counters = txn.get(&CountersKey)?.unwrap_or_default();
        txn.counters_stored = txn.counters;
        txn.counters_kept = txn.counters;
        Ok(txn)
    }

    /// The row under a key, with all changes so far.
    pub(crate) fn get<K: KeyKind>(&self, key: &K) -> Result<Option<K::Row>, ApplyError> {
        if const { is_hot::<K>() } {
            return Ok(self.get_hot(key)?.as_deref().cloned());
        }
        self.get_bytes(&key.encode())?
            .map(|value| K::decode_row(&value))
            .transpose()
            .map_err(Into::into)
    }

    fn get_bytes(&self, key: &[u8]) -> Result<Option<Bytes>, ApplyError> {
        let layers = [&self.open, &self.kept, &self.past];
        match layers.into_iter().find_map(|layer| layer.get(key)) {
            Some(Change::Put(value)) => Ok(Some(value.clone())),
            Some(Change::Delete) => Ok(None),
            None => Ok(self.view.get(key)?),
        }
    }

    fn get_hot<K: KeyKind>(&self, key: &K) -> Result<Option<Arc<K::Row>>, ApplyError> {
        let key = key.encode();
        let mut decoded = self.decoded.borrow_mut();
        if let Some(Ok(row)) = decoded
            .get(&key)
            .map(|row| Arc::clone(row).downcast::<K::Row>())
        {
            return Ok(Some(row));
        }
        let Some(value) = self.get_bytes(&key)? else {
            return Ok(None);
        };
        let row = Arc::new(K::decode_row(&value)?);
        decoded.insert(key, row.clone());
        Ok(Some(row))
    }

    /// The cluster row. It lists every disk, so it is shared instead of copied.
    pub(crate) fn cluster(&self) -> Result<Option<Arc<ClusterRow>>, ApplyError> {
        self.get_hot(&ClusterKey)
    }

    pub(crate) fn put<K: KeyKind>(&mut self, key: &K, row: &K::Row) {
        let key = key.encode();
        if const { is_hot::<K>() }
            && let Some(decoded) = self.decoded.get_mut().get_mut(&key)
        {
            *decoded = Arc::new(row.clone());
        }
        self.open.insert(key, Change::Put(K::encode_row(row)));
    }

    pub(crate) fn delete<K: KeyKind>(&mut self, key: &K) {
        let key = key.encode();
        if const { is_hot::<K>() } {
            self.decoded.get_mut().remove(&key);
        }
        self.open.insert(key, Change::Delete);
    }

    /// Up to `limit` rows of one kind with encoded keys that start with `prefix`, in order.
    pub(crate) fn scan<K: KeyKind>(
        &self,
        prefix: &[u8],
        limit: usize,
    ) -> Result<Vec<(K, K::Row)>, ApplyError> {
        let bounds = (Bound::Included(prefix.to_vec()), prefix_end(prefix));
        self.scan_range(bounds, limit)
    }

    /// Up to `limit` rows of one kind with encoded keys between two bounds, in order.
    pub(crate) fn scan_range<K: KeyKind>(
        &self,
        bounds: (Bound<Vec<u8>>, Bound<Vec<u8>>),
        limit: usize,
    ) -> Result<Vec<(K, K::Row)>, ApplyError> {
        let changed = self.changes_within(&bounds);
        let (from, end) = &bounds;
        let view = BatchOverlay::new(self.view, &changed);
        let rows = view.scan(
            from.as_ref().map(Vec::as_slice),
            end.as_ref().map(Vec::as_slice),
        );
        let decode = |row: Result<Row, StoreError>| {
            let (key, value) = row?;
            Ok((K::decode(&key)?, K::decode_row(&value)?))
        };
        rows.take(limit).map(decode).collect()
    }

    /// The last row of one kind between two bounds.
    pub(crate) fn last_in_range<K: KeyKind>(
        &self,
        bounds: (Bound<Vec<u8>>, Bound<Vec<u8>>),
    ) -> Result<Option<K::Row>, ApplyError> {
        let changed = self.changes_within(&bounds);
        let (from, end) = &bounds;
        let view = BatchOverlay::new(self.view, &changed);
        let mut rows = view.scan_back(
            from.as_ref().map(Vec::as_slice),
            end.as_ref().map(Vec::as_slice),
        );
        let last = rows.next().transpose()?;
        Ok(last.map(|(_, value)| K::decode_row(&value)).transpose()?)
    }

    fn changes_within(&self, bounds: &(Bound<Vec<u8>>, Bound<Vec<u8>>)) -> Batch {
        let mut changed = Batch::default();
        for layer in [&self.past, &self.kept, &self.open] {
            changed.changes.extend(layer.range(bounds.clone()).map(own));
        }
        changed
    }

    /// The number of rows of one kind that the command has changed.
    pub(crate) fn changed_rows<K: KeyKind>(&self) -> usize {
        let bounds = (Bound::Included(vec![K::PREFIX]), prefix_end(&[K::PREFIX]));
        self.open.range(bounds).count()
    }

    /// The highest key that was written, for a kind whose highest row is deleted last.
    pub(crate) fn last_key<K: KeyKind>(&self) -> Result<Option<K>, ApplyError> {
        let (from, end) = (Bound::Included(vec![K::PREFIX]), prefix_end(&[K::PREFIX]));
        let mut rows = self.view.scan_back(
            Bound::Included(&[K::PREFIX]),
            end.as_ref().map(Vec::as_slice),
        );
        let stored = rows.next().transpose()?.map(|(key, _)| key.to_vec());
        let last_of = |layer: &Changes| {
            Some(
                layer
                    .range((from.clone(), end.clone()))
                    .next_back()?
                    .0
                    .clone(),
            )
        };
        let changed = [&self.past, &self.kept, &self.open]
            .into_iter()
            .filter_map(last_of);
        Ok(changed
            .chain(stored)
            .max()
            .map(|key| K::decode(&key))
            .transpose()?)
    }

    pub(crate) fn counters(&self) -> CountersRow {
        self.counters
    }

    pub(crate) fn counters_mut(&mut self) -> &mut CountersRow {
        &mut self.counters
    }

    /// Sets state-machine time, even if the command is refused later.
    pub(crate) fn set_time(&mut self, time_ms: u64, suspended: bool) {
        for counters in [&mut self.counters, &mut self.counters_kept] {
            if counters.time_ms != time_ms {
                counters.entries = 0;
            }
            counters.time_ms = time_ms;
            counters.clock_suspended = suspended;
        }
    }

    /// The next row version. Versions rise within an entry and from entry to entry.
    pub(crate) fn next_version(&mut self) -> RowVersion {
        let is_first = self.counters.sequence == self.counters_kept.sequence;
        if is_first {
            self.counters.sequence += 1;
            self.ordinal = 0;
        } else {
            self.ordinal += 1;
        }
        match self.numbering {
            Numbering::Counted { generation } => RowVersion {
                generation,
                sequence: self.counters.sequence,
                ordinal: self.ordinal,
            },
            Numbering::Timed { site, group } => {
                self.counters.entries += u32::from(is_first);
                // The clock has made room for this entry, so the counter does not overflow.
                let counter = self.counters.entries.saturating_sub(1);
                let version = TimedVersion {
                    time_ms: self.counters.time_ms,
                    counter: u8::try_from(counter).unwrap_or(u8::MAX),
                    site,
                    group,
                    ordinal: self.ordinal,
                };
                version.into()
            }
        }
    }

    /// Begins an entry. The cluster row decides how its row versions are numbered, and another entry of the same batch
    /// may have changed it.
    pub(crate) fn begin_entry(&mut self) -> Result<Option<Arc<ClusterRow>>, ApplyError> {
        let cluster = self.cluster()?;
        self.numbering = Numbering::of(cluster.as_deref())?;
        Ok(cluster)
    }

    /// Numbers the row versions that follow in this entry as a changed cluster row asks for.
    pub(crate) fn number_by(&mut self, cluster: &ClusterRow) -> Result<(), ApplyError> {
        self.numbering = Numbering::of(Some(cluster))?;
        Ok(())
    }

    /// Keeps the changes of the command.
    pub(crate) fn keep(&mut self) {
        let open = std::mem::take(&mut self.open);
        // `append` would build the whole map again for the few changes that follow a command.
        if self.kept.is_empty() {
            self.kept = open;
        } else {
            self.kept.extend(open);
        }
        self.counters_kept = self.counters;
    }

    /// Drops the changes of the command.
    pub(crate) fn discard(&mut self) {
        while let Some((key, _)) = self.open.pop_first() {
            self.decoded.get_mut().remove(&key);
        }
        self.logged = None;
        self.borders = None;
        self.last_removal = None;
        self.counters = self.counters_kept;
    }

    /// Ends an entry. Returns its kept changes, and those of the counters. The next entry sees them after
    /// [`Transaction::see`].
    pub(crate) fn take_entry(&mut self) -> Batch {
        self.discard();
        if self.counters != self.counters_stored {
            let row = CountersKey::encode_row(&self.counters);
            self.kept.insert(CountersKey.encode(), Change::Put(row));
            self.counters_stored = self.counters;
        }
        Batch {
            changes: std::mem::take(&mut self.kept),
        }
    }

    /// Makes the changes of an earlier entry visible.
    pub(crate) fn see(&mut self, earlier: Batch) {
        if self.past.is_empty() {
            self.past = earlier.changes;
        } else {
            self.past.extend(earlier.changes);
        }
    }

    /// The merged changes of all earlier entries.
    pub(crate) fn into_batch(self) -> Batch {
        Batch { changes: self.past }
    }
}

fn own((key, change): (&Vec<u8>, &Change)) -> (Vec<u8>, Change) {
    (key.clone(), change.clone())
}

#[cfg(test)]
mod tests {
    use cairn_store::{MemoryStore, OrderedStore as _};

    use super::*;
    use crate::keyspace::usage::UsageRow;

    #[test]
    fn a_hot_row_follows_puts_deletes_and_refusals() {
        let view = MemoryStore::new().view();
        let mut txn = Transaction::new(view.as_ref()).unwrap();
        let key = BucketUsageKey(1);
        let row = |changes| UsageRow {
            changes,
            ..UsageRow::default()
        };
        txn.put(&key, &row(1));
        txn.keep();
        assert_eq!(txn.get(&key).unwrap(), Some(row(1)));
        txn.put(&key, &row(2));
        assert_eq!(txn.get(&key).unwrap(), Some(row(2)));
        txn.discard();
        assert_eq!(txn.get(&key).unwrap(), Some(row(1)));
        txn.delete(&key);
        assert_eq!(txn.get(&key).unwrap(), None);
        txn.discard();
        assert_eq!(txn.get(&key).unwrap(), Some(row(1)));
    }
}
