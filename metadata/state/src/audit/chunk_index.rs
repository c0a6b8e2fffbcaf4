//! Checks the index by incarnation and the totals of partitions against the chunk rows.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_keyspace::KeyKind;
use cairn_keyspace::chunk::ChunkRow;
use cairn_keyspace::chunk_index::{
    ChunkTotal, IncarnationKey, IndexingKey, IndexingRow, TotalKey, TotalRow,
};
use cairn_keyspace::cluster::ClusterKey;
use cairn_keyspace::due_chunk::DueTotalKey;
use cairn_model::ChunkId;
use cairn_model::format_version::LEVEL_OF_GROWTH;
use cairn_store::{StoreError, View};

use super::tally::Item;
use super::{Audit, Discrepancy, Fault, decode};

/// Which chunks must be indexed, and their totals so far.
#[derive(Debug)]
pub(super) struct IndexCheck {
    bits: u32,
    /// `None` if all chunks must be indexed.
    partly: Option<IndexingRow>,
    /// The totals whose rows have not been read yet. They follow the chunk rows.
    counted: BTreeMap<TotalKey, TotalRow>,
    /// Likewise for the chunks that are due.
    counted_due: BTreeMap<DueTotalKey, TotalRow>,
}

impl IndexCheck {
    pub(super) fn begin(view: &dyn View) -> Result<Self, StoreError> {
        let cluster = readable(view, &ClusterKey)?;
        let partly = if cluster.has_level(LEVEL_OF_GROWTH) {
            let position = readable(view, &IndexingKey)?;
            cluster.is_indexing.then_some(position)
        } else {
            Some(IndexingRow::default())
        };
        Ok(Self {
            bits: cluster.partition_bits.max(1),
            partly,
            counted: BTreeMap::new(),
            counted_due: BTreeMap::new(),
        })
    }

    fn covers(&self, chunk: ChunkId) -> bool {
        self.partly.as_ref().is_none_or(|row| row.covers(chunk))
    }
}

/// The row under a key, or an empty one if there is none that can be read.
fn readable<K: KeyKind>(view: &dyn View, key: &K) -> Result<K::Row, StoreError> {
    let value = view.get(&key.encode())?;
    let row = value.and_then(|value| K::decode_row(&value).ok());
    Ok(row.unwrap_or_default())
}

impl Audit {
    /// Counts what the index and the totals must have of a chunk.
    pub(super) fn count_indexed(&mut self, chunk: ChunkId, row: &ChunkRow) -> Result<(), Fault> {
        if !self.index.covers(chunk) {
            return Ok(());
        }
        let key = IncarnationKey::of(chunk, row).ok_or(Fault::Unreadable)?;
        self.tally.count(Item::Indexed(key));
        if let Some(part) = ChunkTotal::of(row, self.index.bits).filter(|_| self.is_first_pass()) {
            let total = self.index.counted.entry(part.key).or_default();
            *total = total.plus(part.row);
            if let Some((key, part)) = DueTotalKey::of(row, self.index.bits) {
                let total = self.index.counted_due.entry(key).or_default();
                *total = total.plus(part);
            }
        }
        Ok(())
    }

    pub(super) fn check_total(&mut self, key: &Bytes, value: &Bytes) -> Result<(), Fault> {
        let (key, recorded) = decode::<TotalKey>(key, value)?;
        let counted = self.index.counted.remove(&key).unwrap_or_default();
        self.compare_total(key, counted, recorded);
        Ok(())
    }

    pub(super) fn check_due_total(&mut self, key: &Bytes, value: &Bytes) -> Result<(), Fault> {
        let (key, recorded) = decode::<DueTotalKey>(key, value)?;
        let counted = self.index.counted_due.remove(&key).unwrap_or_default();
        self.compare_total(key.total, counted, recorded);
        Ok(())
    }

    fn compare_total(&mut self, key: TotalKey, counted: TotalRow, recorded: TotalRow) {
        if counted != recorded {
            self.wrong(Discrepancy::PartitionTotal {
                key,
                counted,
                recorded,
            });
        }
    }

    /// Reports the totals that have no row.
    pub(super) fn end_totals(&mut self) {
        for (key, counted) in std::mem::take(&mut self.index.counted) {
            self.compare_total(key, counted, TotalRow::default());
        }
        for (key, counted) in std::mem::take(&mut self.index.counted_due) {
            self.compare_total(key.total, counted, TotalRow::default());
        }
    }
}
