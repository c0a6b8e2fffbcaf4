//! Selects the candidates among the incarnations that the index lacks. This module does no I/O.

use std::collections::{BTreeMap, VecDeque};

use cairn_model::{ChunkId, DiskId, Incarnation, limits};
use cairn_rpc::StoredForm;
use cairn_wire::metadata::{Chunk, ClusterAnswer};
use cairn_wire::pools::PoolCoding;
use cairn_wire::successors::is_unreadable;

use crate::inventory::{self, ComparedRange};

/// Another incarnation of a live chunk that cannot be read.
#[derive(Clone, Debug)]
pub(super) struct FoundCandidate {
    pub(super) chunk: ChunkId,
    pub(super) incarnation: Incarnation,
    pub(super) places: Vec<(u8, DiskId)>,
    /// The row of the chunk.
    pub(super) row: Chunk,
}

impl FoundCandidate {
    pub(super) fn stored_as(&self, form: &StoredForm) -> PoolCoding {
        PoolCoding {
            pool: self.incarnation.pool(),
            coding: form.coding,
        }
    }
}

/// The candidates in a range. `rows` are those of its surplus chunks.
pub(super) fn select(
    cluster: &ClusterAnswer,
    range: &ComparedRange,
    rows: &[Chunk],
) -> VecDeque<FoundCandidate> {
    let is_older = |stamp: Incarnation| {
        u32::from(stamp.group) == cluster.group && u32::from(stamp.generation) < cluster.generation
    };
    let needy = rows
        .iter()
        .filter(|row| row.live && is_unreadable(row.coding, &row.missing));
    let needy: BTreeMap<ChunkId, &Chunk> = needy
        .filter_map(|row| {
            let (own, chunk) = inventory::incarnation_of(row)?;
            is_older(own).then_some((chunk, row))
        })
        .collect();
    let candidates = range
        .surplus
        .iter()
        .filter_map(|(&(incarnation, chunk), places)| {
            let row = *needy.get(&chunk)?;
            let is_other = row.incarnation != incarnation.to_bytes().as_slice();
            (is_older(incarnation) && is_other).then(|| FoundCandidate {
                chunk,
                incarnation,
                places: places
                    .iter()
                    .copied()
                    .take(limits::REBUILD_SOURCES_MAX)
                    .collect(),
                row: row.clone(),
            })
        });
    candidates.collect()
}
