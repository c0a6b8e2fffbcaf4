//! The chunks with a cell table that is proven to describe the body that was uploaded.
//!
//! The cell table is computed from the buffers that are encoded, and the CRC-64/NVME of the chunk row together with the
//! digests that verified the body. If bytes change between the two, through a bit that flips in memory or a bug, then
//! the table, its digest and all shards agree with each other, and only the CRC-64/NVME shows that they are wrong.
//!
//! A table that was correct once stays correct, because the chunk row has its digest. So a gateway computes the
//! CRC-64/NVME when it reads a whole chunk for the first time. After that the cell table alone vouches for the cells.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard};

use cairn_model::Incarnation;
use cairn_world::lock;

use crate::tuning;

/// The incarnations of chunks with a proven cell table.
#[derive(Debug, Default)]
pub(crate) struct ProvenTables(Mutex<BTreeSet<Incarnation>>);

impl ProvenTables {
    fn all(&self) -> MutexGuard<'_, BTreeSet<Incarnation>> {
        lock(&self.0)
    }

    /// Whether the table of this incarnation is proven.
    pub(crate) fn has(&self, incarnation: Incarnation) -> bool {
        self.all().contains(&incarnation)
    }

    /// Adds an incarnation. A full set is emptied, because it is cheap to prove the tables again.
    pub(crate) fn add(&self, incarnation: Incarnation) {
        let mut all = self.all();
        if all.len() >= tuning::PROVEN_TABLES {
            all.clear();
        }
        all.insert(incarnation);
    }
}
