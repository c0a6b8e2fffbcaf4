//! The partition tables of all pools, in which a partition is found by its [number](partition_number).

use std::collections::BTreeMap;

use cairn_model::Incarnation;
use cairn_model::incarnation::{index_of, partition_number, pool_of};

use crate::table::{PartitionRow, PartitionTable, TableError};

/// The partition tables of all pools. They have the same number of rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PoolTables {
    bits: u32,
    tables: BTreeMap<u8, PartitionTable>,
}

impl From<PartitionTable> for PoolTables {
    /// The tables of a cluster that has only pool 0.
    fn from(table: PartitionTable) -> Self {
        Self {
            bits: table.bits(),
            tables: BTreeMap::from([(0, table)]),
        }
    }
}

impl PoolTables {
    /// Takes all rows with their numbers, in order.
    ///
    /// # Errors
    /// Those of [`PartitionTable::new`], also if there is no row.
    pub fn new(bits: u32, rows: Vec<(u32, PartitionRow)>) -> Result<Self, TableError> {
        if rows.is_empty() {
            return Err(TableError::Rows { rows: 0, bits });
        }
        let mut by_pool: BTreeMap<u8, Vec<PartitionRow>> = BTreeMap::new();
        for (number, row) in rows {
            by_pool.entry(pool_of(number)).or_default().push(row);
        }
        let mut tables = BTreeMap::new();
        for (pool, rows) in by_pool {
            tables.insert(pool, PartitionTable::new(0, bits, rows)?);
        }
        Ok(Self { bits, tables })
    }

    /// The binary logarithm of the number of partitions in a pool.
    #[must_use]
    pub fn bits(&self) -> u32 {
        self.bits
    }

    /// The highest epoch of any row.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.tables
            .values()
            .map(PartitionTable::epoch)
            .max()
            .unwrap_or(0)
    }

    /// The table of a pool.
    #[must_use]
    pub fn pool(&self, pool: u8) -> Option<&PartitionTable> {
        self.tables.get(&pool)
    }

    /// All pools with their tables.
    pub fn pools(&self) -> impl Iterator<Item = (u8, &PartitionTable)> {
        self.tables.iter().map(|(pool, table)| (*pool, table))
    }

    /// All rows with their numbers, in order.
    pub fn rows(&self) -> impl Iterator<Item = (u32, &PartitionRow)> {
        self.pools()
            .flat_map(|(pool, table)| (partition_number(pool, 0)..).zip(table.rows()))
    }

    /// The row of a partition.
    #[must_use]
    pub fn row(&self, partition: u32) -> Option<&PartitionRow> {
        self.pool(pool_of(partition))?.row(index_of(partition))
    }

    /// The row of an incarnation. `None` if its pool is unknown.
    #[must_use]
    pub fn row_of(&self, incarnation: Incarnation) -> Option<&PartitionRow> {
        self.row(incarnation.partition_number(self.bits))
    }
}
